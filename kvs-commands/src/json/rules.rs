//! Checks a verb against the rules of a token. A request in JSON needs the Redis commands that match it.

use kvs_engine::database::split;
use kvs_protocol::{Action, Change, Verb, VerbName, WireError};

use crate::rights::{Rights, forbidden_command};
use crate::statistics::CommandId;
use crate::table;

/// `sent_as` is the Redis command that has become the verb; `None` for a request in JSON.
pub(crate) fn check(verb: &Verb, sent_as: Option<CommandId>, rights: &Rights) -> Result<(), WireError> {
    match sent_as {
        None => check_commands(commands_of(verb), rights)?,
        Some(command) if rights.permit_command(command) => {}
        Some(command) => return Err(forbidden_command(table::name_of(command))),
    }

    let check_key = |stored: &[u8]| {
        let (database, name) = split(stored);
        rights.check_key(database, name)
    };
    match verb {
        Verb::Get { key } | Verb::Exists { key } | Verb::Length { key } | Verb::Take { key } => check_key(key),
        Verb::Set { key, .. } | Verb::SetIf { key, .. } | Verb::Remove { key } => check_key(key),
        Verb::Update(update) => check_key(&update.key),
        Verb::Batch(changes) => changes.iter().try_for_each(|change| {
            let (commands, key) = needs_of(change);
            check_commands(commands, rights).and_then(|()| check_key(key))
        }),
        // The server filters their results.
        Verb::Scan { prefix, .. } => rights.check_some_key_with(prefix),
        Verb::Watch(watch) => rights.check_some_key_with(&watch.prefix),
        // A token with `keys` lacks their scope.
        Verb::Clear { .. } | Verb::Backup | Verb::Log(_) | Verb::Forfeit | Verb::Compact(_) => Ok(()),
        Verb::Ping | Verb::Auth { .. } | Verb::Count | Verb::Info { .. } => Ok(()),
    }
}

fn check_commands(names: &[&str], rights: &Rights) -> Result<(), WireError> {
    let denied = names.iter().find(|name| !rights.permit_command(CommandId::of(name)));
    denied.map_or(Ok(()), |name| Err(forbidden_command(name)))
}

/// The commands that a request needs, apart from the changes of a batch.
const fn commands_of(verb: &Verb) -> &'static [&'static str] {
    match verb.name() {
        VerbName::Ping => &["ping"],
        VerbName::Get | VerbName::Watch => &["get"],
        VerbName::Exists => &["exists"],
        VerbName::Length => &["strlen"],
        VerbName::Set => &["set"],
        VerbName::Take => &["getdel"],
        VerbName::Remove => &["del"],
        VerbName::Add => &["incr", "incrby"],
        VerbName::Expire => &["expire", "pexpire"],
        VerbName::Ttl => &["ttl", "pttl"],
        VerbName::Scan if matches!(verb, Verb::Scan { values: true, .. }) => &["scan", "get"],
        VerbName::Scan => &["scan"],
        VerbName::Count => &["dbsize"],
        VerbName::Clear => &["flushdb"],
        VerbName::Info => &["info"],
        VerbName::Backup | VerbName::Log => &["dump"],
        VerbName::Forfeit => &["flushall"],
        VerbName::Auth | VerbName::Batch | VerbName::Compact => &[],
    }
}

/// The commands that a change of a batch needs, and its stored key.
fn needs_of(change: &Change) -> (&'static [&'static str], &[u8]) {
    const SET: &[&str] = &["set", "mset"];
    const REMOVE: &[&str] = &["del"];
    match change {
        Change::Set { key, .. } => (SET, key),
        Change::Remove { key } => (REMOVE, key),
        Change::Update(update) => (if update.action == Action::Remove { REMOVE } else { SET }, &update.key),
    }
}
