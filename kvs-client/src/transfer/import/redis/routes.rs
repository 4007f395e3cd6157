//! Decides which databases of Redis an import reads, and which database of the store receives each.
//!
//! Invariant: a database keeps its number, unless `--db` names another one. So an import never merges two by itself.

use kvs_protocol::limits::DATABASES;

use crate::arguments::{ImportFlags, Loss};
use crate::connection::redis::Redis;
use crate::error::Error;
use crate::transfer::losses::Finding;

/// The databases of one import.
pub(super) struct Routes {
    /// Each database of Redis that is read, with the database of the store that receives its keys.
    pub(super) pairs: Vec<(u32, u8)>,
    /// Whether each database goes into its own.
    pub(super) has_all: bool,
    /// The databases with keys that should go into their own, but whose numbers a store lacks.
    left_out: Vec<u32>,
}

impl Routes {
    /// The routes for the database `named` in the address, and the database `chosen` with `--db`.
    pub(super) async fn of_server(
        redis: &mut Redis,
        named: Option<u32>,
        chosen: Option<u8>,
        flags: &ImportFlags,
    ) -> Result<Self, Error> {
        let usage = |text| Err(Error::Usage(text));
        match (named, chosen) {
            (None, None) => Self::all(redis).await,
            (Some(from), Some(to)) => Ok(Self::one(from, to)),
            (None, Some(to @ 1..)) if redis.databases().await?.unwrap_or_default().contains(&to.into()) => {
                usage(format!(
                    "Redis has keys in database {to}, but the address stands for database 0; name the database of \
                 Redis, as in redis://HOST:PORT/{to}"
                ))
            }
            (None, Some(to)) => Ok(Self::one(0, to)),
            (Some(from @ 1..), None) if flags.redis.delete_extra => {
                usage(format!("name the database of the store in which --delete-extra deletes, as in --db {from}"))
            }
            (Some(from), None) => match own_database(from) {
                Some(to) => Ok(Self::one(from, to)),
                None => usage(format!("a store has no database {from}; choose a free one with --db")),
            },
        }
    }

    /// Routes each database of an RDB file into its own, or its only database into that of `--db`.
    pub(super) async fn of_file(redis: &mut Redis, chosen: Option<u8>) -> Result<Self, Error> {
        let Some(to) = chosen else { return Self::all(redis).await };
        match redis.all_databases().await?[..] {
            [first, second, ..] => Err(Error::Usage(format!(
                "--db {to} would merge the databases {first} and {second} of this file; import without --db and KVS_DB"
            ))),
            [only] => Ok(Self::one(only, to)),
            [] => Ok(Self::one(0, to)),
        }
    }

    async fn all(redis: &mut Redis) -> Result<Self, Error> {
        // A proxy may list no database, although it has keys.
        let mut routes = Self { has_all: true, ..Self::one(0, 0) };
        routes.update(redis).await?;
        Ok(routes)
    }

    fn one(from: u32, to: u8) -> Self {
        Self { pairs: vec![(from, to)], has_all: false, left_out: Vec::new() }
    }

    /// If each database goes into its own, adds those that have keys now.
    pub(super) async fn update(&mut self, redis: &mut Redis) -> Result<(), Error> {
        if !self.has_all {
            return Ok(());
        }

        self.left_out.clear();
        for from in redis.all_databases().await? {
            match own_database(from) {
                Some(own) => self.add(own),
                None => self.left_out.push(from),
            }
        }
        Ok(())
    }

    /// Routes a database into its own.
    pub(super) fn add(&mut self, database: u8) {
        let pair = (database.into(), database);
        if let Err(index) = self.pairs.binary_search(&pair) {
            self.pairs.insert(index, pair);
        }
    }

    /// The loss of each database that is left out.
    pub(super) fn losses(&self) -> impl Iterator<Item = Finding> {
        self.left_out.iter().map(|from| {
            let cause =
                format!("database {from} was not copied, because a store has the databases 0 to {}", DATABASES - 1);
            let advice = format!("copy it into a free database N with --db N --from-redis redis://HOST:PORT/{from}");
            (Loss::Databases, format!("{cause}; {advice}"))
        })
    }
}

/// The database of a store that has the same number as a database of Redis.
fn own_database(number: u32) -> Option<u8> {
    u8::try_from(number).ok().filter(|number| *number < DATABASES)
}
