//! Encodes requests as lines of JSON.

use super::{Action, Change, Condition, Expected, Expiry, Request, Update, Verb, VerbName, write_id};
use crate::text;

/// The verb of a request that has no JSON form. The server refuses it as unknown.
const NOT_IN_JSON: &str = "resp";

impl Request {
    /// Appends the request as one line, including the line end. A verb that exists only in RESP is encoded as a request
    /// that the server refuses.
    pub fn encode(&self, out: &mut Vec<u8>) {
        if let Verb::Batch(changes) = &self.verb {
            out.extend_from_slice(b"{\"batch\":[");
            for (position, change) in changes.iter().enumerate() {
                if position > 0 {
                    out.push(b',');
                }
                change.encode(out);
                out.extend_from_slice(b"}}");
            }
            out.push(b']');
        } else {
            self.verb.encode(out);
            out.push(b'}');
        }
        write_id(out, self.id.as_ref());
        out.extend_from_slice(b"}\n");
    }
}

impl Change {
    /// Appends the change as JSON, without the two closing braces.
    fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Self::Set { key, value } => write_set(out, key, value),
            Self::Remove { key } => write_first_field(out, VerbName::Remove, "key", key),
            Self::Update(update) => update.encode(out),
        }
    }
}

impl Verb {
    /// Appends the verb as `{"verb":{"field":..`, without the two closing braces. [`Request::encode`] handles batches,
    /// which have an array instead of the inner object.
    fn encode(&self, out: &mut Vec<u8>) {
        let name = self.name();
        match self {
            Self::Ping | Self::Count | Self::Backup | Self::Batch(_) | Self::Info { section: None } => {
                write_verb(out, name.as_str());
            }
            Self::Transaction { .. } | Self::Watch { .. } | Self::Unwatch => write_verb(out, NOT_IN_JSON),
            Self::Keys { .. } | Self::ClearMatching { .. } => write_verb(out, NOT_IN_JSON),
            Self::Info { section: Some(section) } => write_first_field(out, name, "section", section.as_bytes()),
            Self::Auth { token } => write_first_field(out, name, "token", token.as_bytes()),
            Self::Clear { prefix } if prefix.is_empty() => write_verb(out, name.as_str()),
            Self::Clear { prefix } => write_first_field(out, name, "prefix", prefix),
            Self::Get { key }
            | Self::Exists { key }
            | Self::Length { key }
            | Self::Take { key }
            | Self::Remove { key } => write_first_field(out, name, "key", key),
            Self::Update(update) => update.encode(out),
            Self::Set { key, value } => write_set(out, key, value),
            Self::SetIf { key, value, condition, old } => {
                write_set(out, key, value);
                write_condition(out, &(*condition).into());
                // A set with neither `if` nor `old` would be decoded as a plain set, whose response is null.
                if *old || *condition == Condition::Always {
                    out.extend_from_slice(if *old { b",\"old\":true" } else { b",\"old\":false" });
                }
            }
            Self::Scan { prefix, cursor, limit, values, numbered: _ } => {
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
        }
    }
}

impl Update {
    /// Appends the update as JSON, without the two closing braces.
    fn encode(&self, out: &mut Vec<u8>) {
        let Self { key, condition, action } = self;
        match action {
            Action::Set { value, .. } => write_set(out, key, value),
            Action::AddDecimal { .. } | Action::Append { .. } => return write_verb(out, NOT_IN_JSON),
            _ => write_first_field(out, self.name(), "key", key),
        }
        write_condition(out, condition);
        match action {
            Action::Add { by } => out.extend_from_slice(format!(",\"by\":{by}").as_bytes()),
            Action::Expire { expiry: Expiry::Never, .. } => out.extend_from_slice(b",\"ttlMs\":null"),
            Action::Set { expiry, .. } | Action::Expire { expiry, .. } => write_expiry(out, *expiry),
            _ => {}
        }
    }
}

/// Appends `{"verb":{`.
fn write_verb(out: &mut Vec<u8>, verb: &str) {
    out.extend_from_slice(b"{\"");
    out.extend_from_slice(verb.as_bytes());
    out.extend_from_slice(b"\":{");
}

/// Appends `{"verb":{"field":..`.
fn write_first_field(out: &mut Vec<u8>, verb: VerbName, field: &str, bytes: &[u8]) {
    write_verb(out, verb.as_str());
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

/// Appends the expiry. An expiry without a JSON form gets a field name that the server refuses.
fn write_expiry(out: &mut Vec<u8>, expiry: Expiry) {
    let (field, time) = match expiry {
        Expiry::Never => return,
        Expiry::At(time) => ("expiresAtMs", time),
        Expiry::After(time) => ("ttlMs", time),
        Expiry::Later(time) => (NOT_IN_JSON, time),
        Expiry::Keep => (NOT_IN_JSON, 0),
    };
    out.extend_from_slice(format!(",\"{field}\":{time}").as_bytes());
}
