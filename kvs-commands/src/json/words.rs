//! Writes a request in JSON as Redis commands, so that the tools which read `MONITOR` find its keys.

use kvs_engine::database::split;
use kvs_protocol::monitor::HIDDEN;
use kvs_protocol::{Action, Change, Condition, Expected, Expiry, Update, Verb};

/// Takes the words of one command.
type Show<'a> = &'a mut dyn FnMut(&[&[u8]]);

/// Passes the commands for a verb with stored keys to `show`. A verb that Redis lacks gets the prefix `KVS.`.
pub fn show_as_commands(verb: &Verb, show: Show) {
    match verb {
        Verb::Ping => show(&[b"PING"]),
        Verb::Auth { .. } => show(&[b"AUTH", HIDDEN]),
        Verb::Get { key } => show(&[b"GET", name(key)]),
        Verb::Exists { key } => show(&[b"EXISTS", name(key)]),
        Verb::Length { key } => show(&[b"STRLEN", name(key)]),
        Verb::Take { key } => show(&[b"GETDEL", name(key)]),
        Verb::Remove { key } => show(&[b"DEL", name(key)]),
        Verb::Set { key, value } => show(&[b"SET", name(key), value]),
        Verb::SetIf { key, value, condition, old } => show_set_if(key, value, *condition, *old, show),
        Verb::Update(update) => show_update(update, show),
        Verb::Batch(changes) => show_batch(changes, show),
        Verb::Scan { prefix, .. } => show(&[b"KVS.SCAN", prefix]),
        Verb::Count => show(&[b"DBSIZE"]),
        Verb::Clear { prefix } => show(&[b"KVS.CLEAR", prefix]),
        Verb::Info { section: None } => show(&[b"INFO"]),
        Verb::Info { section: Some(section) } => show(&[b"INFO", section.as_bytes()]),
        Verb::Watch(watch) => show(&[b"KVS.WATCH", &watch.prefix]),
        Verb::Backup => show(&[b"KVS.BACKUP"]),
        Verb::Log(_) => show(&[b"KVS.LOG"]),
        Verb::Forfeit => show(&[b"KVS.FORFEIT"]),
        Verb::Compact(_) => show(&[b"KVS.COMPACT"]),
    }
}

fn name(stored: &[u8]) -> &[u8] {
    split(stored).1
}

fn show_set_if(key: &[u8], value: &[u8], condition: Condition, old: bool, show: Show) {
    let condition = condition.into();
    let mut words: Vec<&[u8]> = vec![b"SET", name(key), value];
    words.extend(option_of(&condition));
    if old {
        words.push(b"GET");
    }
    show(&words);
}

fn show_batch(changes: &[Change], show: Show) {
    show(&[b"MULTI"]);
    for change in changes {
        match change {
            Change::Set { key, value } => show(&[b"SET", name(key), value]),
            Change::Remove { key } => show(&[b"DEL", name(key)]),
            Change::Update(update) => show_update(update, show),
        }
    }
    show(&[b"EXEC"]);
}

fn show_update(Update { key, condition, action }: &Update, show: Show) {
    let number = match action {
        Action::Set { expiry: Expiry::After(ms) | Expiry::At(ms), .. }
        | Action::Expire { expiry: Expiry::After(ms) | Expiry::At(ms) } => ms.to_string(),
        Action::Add { by } => by.to_string(),
        _ => String::new(),
    };
    let (key, number) = (name(key), number.as_bytes());

    let mut words: Vec<&[u8]> = match action {
        Action::Set { value, expiry: Expiry::Never } => vec![b"SET", key, value],
        Action::Set { value, expiry: Expiry::After(_) } => vec![b"SET", key, value, b"PX", number],
        Action::Set { value, expiry: Expiry::At(_) } => vec![b"SET", key, value, b"PXAT", number],
        Action::Remove if *condition == Expected::Anything => vec![b"DEL", key],
        Action::Remove => vec![b"DELEX", key],
        Action::Add { .. } => vec![b"INCRBY", key, number],
        Action::Expire { expiry: Expiry::Never } => vec![b"PERSIST", key],
        Action::Expire { expiry: Expiry::After(_) } => vec![b"PEXPIRE", key, number],
        Action::Expire { expiry: Expiry::At(_) } => vec![b"PEXPIREAT", key, number],
        Action::ReadExpiry => vec![b"PTTL", key],
    };
    words.extend(option_of(condition));
    show(&words);
}

fn option_of(condition: &Expected) -> Vec<&[u8]> {
    match condition {
        Expected::Anything => Vec::new(),
        Expected::Missing => vec![b"NX"],
        Expected::Present => vec![b"XX"],
        Expected::Value(value) => vec![b"IFEQ", value],
    }
}
