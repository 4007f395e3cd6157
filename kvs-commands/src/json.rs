//! Adapts the requests of the JSON protocol. Each verb names a row of the table, which gives it a role and a label. A
//! verb about keys becomes one operation of the engine.

mod answers;
mod operations;
pub(crate) mod rules;
mod words;

use kvs_engine::database::stored_key;
use kvs_protocol::{Action, Change, Expected, Verb, WireError};

pub use answers::{Shape, answer_of};
pub use operations::{batch, operation_of};
pub use words::show_as_commands;

use crate::args::check_name;
use crate::label::Label;
use crate::row::{MANAGE, Pace, READ, Row, Run};
use crate::table::named;

/// A backup needs the role `write`, because it exposes overwritten and removed values and keeps the disk busy.
const BACKUP: &Row = &Row::new("backup", 1, MANAGE, Run::Help, "Streams a backup.").label(Label::Backup);
/// The row of a `watch`. The metrics count its start.
const WATCH: &Row = &Row::new("watch", 1, READ, Run::Help, "Streams changes.").label(Label::Scan);
/// The log exposes as much as a backup.
const LOG: &Row = &Row::new("log", 1, MANAGE, Run::Help, "Streams the Raft log.").label(Label::Backup);
/// A forfeit blocks until it is in the log.
const FORFEIT: &Row = &Row::new("forfeit", 1, MANAGE, Run::Help, "Gives up a shard's keys.").pace(Pace::AllKeys);
/// A compaction removes no key, so it needs the rights of a backup. It blocks until the other members have answered.
const COMPACT: &Row =
    &Row::new("compact", 1, MANAGE, Run::Help, "Compacts the members.").label(Label::Backup).pace(Pace::AllKeys);
/// The row of a `get`.
pub const GET: &Row = named("get");
/// The row of a `set`.
pub const SET: &Row = named("set");

/// The row whose role and label apply to a verb.
#[inline]
#[must_use]
pub(crate) fn row_of(verb: &Verb) -> &'static Row {
    let is_conditional = |change: &Change| matches!(change, Change::Update(it) if it.condition != Expected::Anything);
    match verb {
        Verb::Get { .. } => GET,
        Verb::Set { .. } => SET,
        Verb::Ping => const { named("ping") },
        Verb::Auth { .. } => const { named("auth") },
        Verb::Exists { .. } => const { named("exists") },
        Verb::Length { .. } => const { named("strlen") },
        Verb::SetIf { old: true, .. } => const { named("getset") },
        Verb::SetIf { old: false, .. } => const { named("setnx") },
        Verb::Take { .. } => const { named("getdel") },
        Verb::Remove { .. } => const { named("del") },
        Verb::Batch(changes) if !changes.iter().any(is_conditional) => const { named("mset") },
        Verb::Batch(_) => const { named("msetnx") },
        Verb::Update(update) => match update.action {
            Action::Set { .. } if update.condition == Expected::Anything => SET,
            Action::Set { .. } => const { named("setnx") },
            Action::Remove => const { named("del") },
            Action::Add { .. } => const { named("incrby") },
            Action::Expire { .. } => const { named("pexpire") },
            Action::ReadExpiry => const { named("pttl") },
        },
        Verb::Scan { .. } => const { named("scan") },
        Verb::Count => const { named("dbsize") },
        Verb::Clear { .. } => const { named("flushdb") },
        Verb::Info { .. } => const { named("info") },
        Verb::Backup => BACKUP,
        Verb::Watch(_) => WATCH,
        Verb::Log(_) => LOG,
        Verb::Forfeit => FORFEIT,
        Verb::Compact(_) => COMPACT,
    }
}

/// Replaces the keys of a verb by the keys under which the store keeps them in a database. Prefixes stay as they are.
///
/// # Errors
/// A key begins like a stored key of another database.
#[inline]
pub fn store_keys_in(database: u8, verb: &mut Verb) -> Result<(), WireError> {
    let store = |key: &mut Vec<u8>| {
        check_name(key)?;
        if database != 0 {
            *key = stored_key(database, key).into_owned();
        }
        Ok(())
    };
    match verb {
        Verb::Get { key } | Verb::Exists { key } | Verb::Length { key } | Verb::Take { key } => store(key),
        Verb::Set { key, .. } | Verb::SetIf { key, .. } | Verb::Remove { key } => store(key),
        Verb::Update(update) => store(&mut update.key),
        Verb::Batch(changes) => changes.iter_mut().try_for_each(|change| match change {
            Change::Set { key, .. } | Change::Remove { key } => store(key),
            Change::Update(update) => store(&mut update.key),
        }),
        _ => Ok(()),
    }
}
