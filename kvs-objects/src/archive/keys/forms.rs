//! Reads the keys in a record of a segment, and in an entry of the log. The archiver has no engine, and needs no values.
//!
//! Invariant: an unknown field or operation gives `None`, because it may change a key.

#![expect(dead_code, reason = "the fields that say nothing about keys are named, so that unknown ones are refused")]

use std::ops::Range;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde::de::{Error as _, IgnoredAny};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::value::RawValue;

/// Where the line of a segment has its sequence, and where its JSON begins.
const SEQUENCE: Range<usize> = 18..34;
const PAYLOAD: usize = 40;

/// A field that may be present, with any value.
type Skipped = Option<IgnoredAny>;

/// A key as entries and lists have it: a string, or `{"base64":"…"}` unless it is UTF-8.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Key(pub(super) Box<[u8]>);

#[derive(Serialize, Deserialize)]
#[serde(untagged, deny_unknown_fields)]
enum KeyText<T> {
    Plain(T),
    Binary { base64: String },
}

impl Serialize for Key {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match str::from_utf8(&self.0) {
            Ok(text) => KeyText::Plain(text),
            Err(_) => KeyText::Binary { base64: BASE64.encode(&self.0) },
        }
        .serialize(serializer)
    }
}

impl<'a> Deserialize<'a> for Key {
    fn deserialize<D: Deserializer<'a>>(deserializer: D) -> Result<Self, D::Error> {
        let bytes = match KeyText::<String>::deserialize(deserializer)? {
            KeyText::Plain(text) => text.into_bytes(),
            KeyText::Binary { base64 } => BASE64.decode(base64).map_err(D::Error::custom)?,
        };
        Ok(Self(bytes.into()))
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Record<'a> {
    Segment(IgnoredAny),
    Group(IgnoredAny),
    Set(Mutation),
    Rm(Mutation),
    #[serde(borrow)]
    Batch(Vec<&'a RawValue>),
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Mutation {
    key: Option<String>,
    key64: Option<String>,
    value: Skipped,
    value64: Skipped,
    r#type: Skipped,
    expires_at_ms: Skipped,
}

/// The sequence and the keys of a segment's line.
pub(super) fn keys_of_record(line: &[u8]) -> Option<(u64, Vec<Key>)> {
    let sequence = u64::from_str_radix(str::from_utf8(line.get(SEQUENCE)?).ok()?, 16).ok()?;
    let mut keys = Vec::new();
    add_keys_of_payload(line.get(PAYLOAD..)?, &mut keys)?;
    Some((sequence, keys))
}

fn add_keys_of_payload(payload: &[u8], keys: &mut Vec<Key>) -> Option<()> {
    if payload.starts_with(b"[") {
        let (key, _value): (Key, IgnoredAny) = serde_json::from_slice(payload).ok()?;
        keys.push(key);
        return Some(());
    }
    match serde_json::from_slice(payload).ok()? {
        Record::Segment(_) | Record::Group(_) => {}
        Record::Set(mutation) | Record::Rm(mutation) => keys.push(mutation.into_key()?),
        Record::Batch(records) => {
            records.iter().try_for_each(|record| add_keys_of_payload(record.get().as_bytes(), keys))?;
        }
    }
    Some(())
}

impl Mutation {
    fn into_key(self) -> Option<Key> {
        let bytes = self.key.map(String::into_bytes).or_else(|| BASE64.decode(self.key64?).ok())?;
        Some(Key(bytes.into()))
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Entry {
    term: IgnoredAny,
    members: Skipped,
    write: Option<Batch>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Batch {
    operations: Vec<Operation>,
    at: Skipped,
    max_value_bytes: Skipped,
    expired: Skipped,
    messages: Skipped,
    raw: Skipped,
}

/// The operations whose effect does not depend on the earlier state of their key.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase", deny_unknown_fields)]
enum Operation {
    Get(IgnoredAny),
    Set { key: Key, value: IgnoredAny },
    Remove { key: Key },
    Update { key: Key, condition: Condition, action: Action },
    Put(Put),
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Put {
    key: Key,
    value: IgnoredAny,
    r#type: Skipped,
    expires_at: Skipped,
    journal: Skipped,
    field_times: Skipped,
    needs_format11: Skipped,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Condition {
    Anything,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase", deny_unknown_fields)]
enum Action {
    Set { value: IgnoredAny, expiry: Expiry },
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Expiry {
    At(u64),
}

/// The keys that an entry stores or removes.
pub(super) fn keys_of_entry(line: &[u8]) -> Option<Vec<Key>> {
    let Entry { write, .. } = serde_json::from_slice(line).ok()?;
    let operations = write.into_iter().flat_map(|batch| batch.operations);
    let key_of = |operation| match operation {
        Operation::Get(_) => None,
        Operation::Set { key, .. } | Operation::Remove { key } | Operation::Update { key, .. } => Some(key),
        Operation::Put(put) => Some(put.key),
    };
    Some(operations.filter_map(key_of).collect())
}
