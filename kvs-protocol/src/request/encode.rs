//! Encodes requests as lines of JSON.

use super::{Action, Change, Condition, Expected, Expiry, Update, Verb, VerbName};
use crate::id::{RequestId, write_id};
use crate::text;

/// Appends a request as one line, including the line end.
pub(crate) fn write_request(
    out: &mut Vec<u8>,
    verb: &Verb,
    id: Option<&RequestId>,
    database: Option<u8>,
    shard: Option<u32>,
) {
    write_verb(out, verb);
    if let Some(database) = database {
        out.extend_from_slice(format!(",\"db\":{database}").as_bytes());
    }
    write_id(out, id);
    if let Some(shard) = shard {
        out.extend_from_slice(format!(",\"shard\":{shard}").as_bytes());
    }
    out.extend_from_slice(b"}\n");
}

/// Appends `{"verb":` and the arguments.
fn write_verb(out: &mut Vec<u8>, verb: &Verb) {
    let name = verb.name();
    match verb {
        Verb::Batch(changes) => return write_batch(out, changes),
        Verb::Log(request) => return text::write_serialized(out, name.as_str(), request),
        Verb::Compact(request) => return text::write_serialized(out, name.as_str(), request),
        Verb::Ping | Verb::Count | Verb::Backup | Verb::Forfeit | Verb::Info { section: None } => write_name(out, name),
        Verb::Info { section: Some(section) } => write_first_field(out, name, "section", section.as_bytes()),
        Verb::Auth { token } => write_first_field(out, name, "token", token.as_bytes()),
        Verb::Clear { prefix } if prefix.is_empty() => write_name(out, name),
        Verb::Clear { prefix } => write_first_field(out, name, "prefix", prefix),
        Verb::Get { key } | Verb::Exists { key } | Verb::Length { key } | Verb::Take { key } | Verb::Remove { key } => {
            write_first_field(out, name, "key", key);
        }
        Verb::Update(update) => write_update(out, update),
        Verb::Set { key, value } => write_set(out, key, value),
        Verb::SetIf { key, value, condition, old } => {
            write_set(out, key, value);
            write_condition(out, &(*condition).into());
            // A request without a condition needs the field `old`, even if it is false. Otherwise the server would
            // decode a plain set, whose response is null.
            if *old || *condition == Condition::Always {
                out.extend_from_slice(if *old { b",\"old\":true" } else { b",\"old\":false" });
            }
        }
        Verb::Scan { prefix, cursor, limit, values } => {
            write_first_field(out, name, "prefix", prefix);
            if let Some(cursor) = cursor {
                out.extend_from_slice(b",\"cursor\":");
                text::write_string(out, cursor);
            }
            if let Some(limit) = limit {
                out.extend_from_slice(format!(",\"limit\":{limit}").as_bytes());
            }
            if !values {
                out.extend_from_slice(b",\"values\":false");
            }
        }
        Verb::Watch(watch) => {
            write_first_field(out, name, "prefix", &watch.prefix);
            if let Some(position) = &watch.after {
                out.extend_from_slice(b",\"after\":");
                text::write_string(out, position);
            }
        }
    }
    out.push(b'}');
}

/// Appends `{"batch":` and the array of changes.
fn write_batch(out: &mut Vec<u8>, changes: &[Change]) {
    out.extend_from_slice(b"{\"batch\":[");
    for (position, change) in changes.iter().enumerate() {
        if position > 0 {
            out.push(b',');
        }
        match change {
            Change::Set { key, value } => write_set(out, key, value),
            Change::Remove { key } => write_first_field(out, VerbName::Remove, "key", key),
            Change::Update(update) => write_update(out, update),
        }
        out.extend_from_slice(b"}}");
    }
    out.push(b']');
}

/// Appends an update, without the two closing braces.
fn write_update(out: &mut Vec<u8>, update: &Update) {
    let Update { key, condition, action } = update;
    match action {
        Action::Set { value, .. } => write_set(out, key, value),
        _ => write_first_field(out, update.name(), "key", key),
    }
    write_condition(out, condition);
    match action {
        Action::Add { by } => out.extend_from_slice(format!(",\"by\":{by}").as_bytes()),
        Action::Expire { expiry: Expiry::Never } => out.extend_from_slice(b",\"ttlMs\":null"),
        Action::Set { expiry, .. } | Action::Expire { expiry } => write_expiry(out, *expiry),
        _ => {}
    }
}

/// Appends `{"verb":{`.
fn write_name(out: &mut Vec<u8>, verb: VerbName) {
    out.extend_from_slice(b"{\"");
    out.extend_from_slice(verb.as_str().as_bytes());
    out.extend_from_slice(b"\":{");
}

/// Appends `{"verb":{"field":..`.
fn write_first_field(out: &mut Vec<u8>, verb: VerbName, field: &str, bytes: &[u8]) {
    write_name(out, verb);
    text::write_field(out, field, bytes);
}

/// Appends `{"set":{"key":..,"value":..`.
fn write_set(out: &mut Vec<u8>, key: &[u8], value: &[u8]) {
    write_first_field(out, VerbName::Set, "key", key);
    out.push(b',');
    text::write_field(out, "value", value);
}

/// Appends `,"if":..`, if there is a condition.
fn write_condition(out: &mut Vec<u8>, condition: &Expected) {
    match condition {
        Expected::Anything => {}
        Expected::Missing => out.extend_from_slice(b",\"if\":\"missing\""),
        Expected::Present => out.extend_from_slice(b",\"if\":\"present\""),
        Expected::Value(value) => {
            out.extend_from_slice(b",\"if\":{");
            text::write_field(out, "is", value);
            out.push(b'}');
        }
    }
}

/// Appends the expiry.
fn write_expiry(out: &mut Vec<u8>, expiry: Expiry) {
    let (field, time) = match expiry {
        Expiry::Never => return,
        Expiry::At(time) => ("expiresAtMs", time),
        Expiry::After(time) => ("ttlMs", time),
    };
    out.extend_from_slice(format!(",\"{field}\":{time}").as_bytes());
}
