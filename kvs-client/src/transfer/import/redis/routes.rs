//! Decides which databases of Redis an import reads, and which database of the store receives each.
//!
//! Invariant: an import that is refused has stored nothing. Without `--db`, it never replaces a key that may have come
//! from another database of Redis.

use kvs_protocol::limits::DATABASES;

use crate::arguments::ImportFlags;
use crate::connection::databases;
use crate::connection::redis::{KeyScan, Redis, Reply};
use crate::connection::shards::Router;
use crate::error::Error;
use crate::escape::excerpt;
use crate::transfer::collection::for_each_key;

/// The databases of one import.
pub(super) struct Routes {
    /// Each database of Redis that is read, with the database of the store that receives its keys.
    pub(super) pairs: Vec<(u32, u8)>,
    /// Whether each database goes into its own.
    pub(super) has_all: bool,
    /// Messages for the end of the import.
    pub(super) notices: Vec<String>,
}

impl Routes {
    /// Routes each database that has keys into its own.
    pub(super) async fn all(redis: &mut Redis) -> Result<Self, Error> {
        let pair = |from| {
            own_database(from).map(|to| (from, to)).ok_or_else(|| {
                Error::Data(format!(
                    "nothing was copied: Redis has keys in database {from}, but a store has the databases 0 to {}; \
                     copy one database at a time, with --db N --from-redis redis://HOST:PORT/{from}",
                    DATABASES - 1
                ))
            })
        };
        let pairs = redis.all_databases().await?.into_iter().map(pair).collect::<Result<_, _>>()?;
        Ok(Self { pairs, has_all: true, notices: Vec::new() })
    }

    pub(super) fn add(&mut self, pairs: impl IntoIterator<Item = (u32, u8)>) {
        self.pairs.extend(pairs);
        self.pairs.sort_unstable();
        self.pairs.dedup();
    }

    /// Routes each database of an RDB file into its own, or its only database into that of `--db`.
    pub(super) async fn of_file(redis: &mut Redis, chosen: Option<u8>) -> Result<Self, Error> {
        let Some(to) = chosen else { return Self::all(redis).await };
        match redis.all_databases().await?[..] {
            [first, second, ..] => Err(Error::Usage(format!(
                "--db {to} would merge the databases {first} and {second} of this file; import without --db and KVS_DB"
            ))),
            ref only => {
                Ok(Self { pairs: only.iter().map(|from| (*from, to)).collect(), has_all: false, notices: Vec::new() })
            }
        }
    }

    /// Routes the database `from` into the database of `--db`, or else into database 0.
    pub(super) async fn one(
        redis: &mut Redis,
        session: &mut Router,
        (from, chosen): (u32, Option<u8>),
        flags: &ImportFlags,
    ) -> Result<Self, Error> {
        let mut others = redis.databases().await?.unwrap_or_default();
        others.retain(|other| *other != from);
        let mut notices: Vec<String> = others.iter().map(|other| not_copied(*other)).collect();
        if from != 0 && chosen.is_none() {
            let own = own_database(from).map_or_else(|| "N".to_owned(), |own| own.to_string());
            let scan = KeyScan::new(from, flags.redis.prefix.as_encoded_bytes());
            // A follower begins on an empty store, and a comparison writes nothing.
            if !(flags.if_missing || flags.redis.follow || flags.redis.verify)
                && let Some((other, key)) = find_shared_key(redis, session, scan, &others).await?
            {
                return Err(Error::Usage(format!(
                    "nothing was copied: the databases {other} and {from} of Redis both have '{}', and the copy would \
                     overwrite that key in database 0 of the store; add --db {own} to keep them apart, or --db 0 to \
                     overwrite it",
                    excerpt(&key)
                )));
            }
            notices.push(format!(
                "the keys are in database 0 of the store, where an import overwrites keys of the same name; if the \
                 application selects {from}, import with --db {own}"
            ));
        }
        Ok(Self { pairs: vec![(from, chosen.unwrap_or(0))], has_all: false, notices })
    }
}

/// The database of a store that has the same number as a database of Redis.
fn own_database(number: u32) -> Option<u8> {
    u8::try_from(number).ok().filter(|number| *number < DATABASES)
}

fn not_copied(database: u32) -> String {
    let advice = match own_database(database) {
        Some(_) => "--all-databases copies each database into its own".to_owned(),
        None => format!("copy it into a free database N with --db N --from-redis redis://HOST:PORT/{database}"),
    };
    format!("database {database} has keys too, and was not copied; {advice}")
}

/// Finds a key of the scan that is also in one of the `others` databases of Redis, and in database 0 of the store.
async fn find_shared_key(
    redis: &mut Redis,
    session: &mut Router,
    mut scan: KeyScan,
    others: &[u32],
) -> Result<Option<(u32, Vec<u8>)>, Error> {
    if others.is_empty() || databases::count(session, 0).await? == 0 {
        return Ok(None);
    }
    while let Some(keys) = scan.next_page(redis).await? {
        let is_stored = databases::has_keys(session, 0, &keys).await?;
        let mut stored: Vec<_> = keys.into_iter().zip(is_stored).filter_map(|(key, is)| is.then_some(key)).collect();
        for &other in others {
            let types = for_each_key(redis, other, b"TYPE", &stored).await?;
            if let Some(index) = types.iter().position(|kind| *kind != Reply::Bytes(b"none".to_vec())) {
                return Ok(Some((other, stored.swap_remove(index))));
            }
        }
    }
    Ok(None)
}
