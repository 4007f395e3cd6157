//! Defines `Element`, one element of the `operations` of a log entry, and converts a change to it.
//!
//! Invariant: the changes of strings in database 0 are written as the operations `set`, `update` and `remove`, which
//! members of every level apply. Entries of older leaders have any kind of operation.

use std::fmt;

use kvs_engine::database::{is_internal, split};
use kvs_engine::head::{FieldTimes, has_groups, has_journal, paged_length};
use kvs_engine::{Action, Change, Expected, Expiry, Held, Kind, Operation, Step, flushes, text};
use serde::de::value::{BorrowedStrDeserializer, MapAccessDeserializer};
use serde::de::{DeserializeSeed, Error as _, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

use crate::base::keys::POSITION_KEY;
use crate::base::level::{
    COLLECTION_LEVEL, CONSUMER_GROUP_LEVEL, DATABASE_LEVEL, FIELD_TIME_LEVEL, JOURNAL_LEVEL, PAGED_STRING_LEVEL,
};
use crate::storage::json::{Reader, Writer};

/// The buffer space for the JSON of an element, besides its key and value.
const ROOM_BYTES: usize = 48;

#[derive(Debug, PartialEq, Serialize)]
#[serde(untagged)]
pub(crate) enum Element {
    Operation(Operation),
    Effect(Effect),
}

/// An element that is not an [`Operation`]. It stops a member that lacks its [level](Element::level).
#[derive(Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Effect {
    Put(Put),
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct Put {
    #[serde(with = "text")]
    key: Vec<u8>,
    /// `None` for a string.
    #[serde(rename = "type", skip_serializing_if = "Option::is_none")]
    kind: Option<Kind>,
    #[serde(with = "text")]
    value: Vec<u8>,
    #[serde(skip_serializing_if = "Option::is_none")]
    expires_at: Option<u64>,
    /// Stops a member that could not read this head.
    #[serde(skip_serializing_if = "Option::is_none")]
    journal: Option<Journal>,
    /// Stops a member, or a reader of the archive, that could not read the times of this hash.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    field_times: bool,
    /// Stops a member, or a reader of the archive, that would take this head for that of a list. An older program
    /// quotes the name in its error, so the name gives the cause.
    #[serde(rename = "needsFormat11", default, skip_serializing_if = "std::ops::Not::not")]
    paged_string: bool,
}

/// Why a head with a journal is stored.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
enum Journal {
    Changed,
    /// Only the journal has become shorter, which makes no event.
    Retired,
}

/// Reads the name of the element, and passes an operation on to its own parser. So an entry is parsed in one pass.
impl<'a> Deserialize<'a> for Element {
    fn deserialize<D: Deserializer<'a>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(ByName)
    }
}

struct ByName;

impl<'a> Visitor<'a> for ByName {
    type Value = Element;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object with one field")
    }

    fn visit_map<A: MapAccess<'a>>(self, mut map: A) -> Result<Element, A::Error> {
        match map.next_key()?.ok_or_else(|| A::Error::invalid_length(0, &self))? {
            "put" => map.next_value().map(|put| Element::Effect(Effect::Put(put))),
            name => Operation::deserialize(MapAccessDeserializer::new(Named { name, map })).map(Element::Operation),
        }
    }
}

/// A map whose only key was read already.
struct Named<'a, A> {
    name: &'a str,
    map: A,
}

impl<'a, A: MapAccess<'a>> MapAccess<'a> for Named<'a, A> {
    type Error = A::Error;

    fn next_key_seed<K: DeserializeSeed<'a>>(&mut self, seed: K) -> Result<Option<K::Value>, A::Error> {
        seed.deserialize(BorrowedStrDeserializer::new(self.name)).map(Some)
    }

    fn next_value_seed<V: DeserializeSeed<'a>>(&mut self, seed: V) -> Result<V::Value, A::Error> {
        self.map.next_value_seed(seed)
    }
}

impl Element {
    /// Whether this is the only operation that changes nothing.
    pub(crate) const fn is_read(&self) -> bool {
        matches!(self, Self::Operation(Operation::Get { .. }))
    }

    /// Whether the element is a change that does not depend on the store, or the read of the position. Only an older
    /// leader writes other elements.
    pub(crate) fn is_effect(&self) -> bool {
        match self {
            Self::Operation(Operation::Get { key }) => key == POSITION_KEY,
            element => element.fields().is_some(),
        }
    }

    /// The element that stores `held` under a key, or removes the key.
    pub(crate) fn of(key: Vec<u8>, held: Option<Held>) -> Self {
        let Some(Held { value, expires_at, kind, .. }) = held else {
            return Self::Operation(Operation::Remove { key });
        };
        if kind != Kind::String || is_internal(&key) || split(&key).0 != 0 {
            let field_times = FieldTimes::of(kind, &value).is_some();
            let paged_string = paged_length(kind, &value).is_some();
            let kind = Some(kind).filter(|kind| *kind != Kind::String);
            let journal = (kind.is_some() && has_journal(&value)).then_some(Journal::Changed);
            return Self::Effect(Effect::Put(Put { key, kind, value, expires_at, journal, field_times, paged_string }));
        }
        let Some(at) = expires_at else { return Self::Operation(Operation::Set { key, value }) };
        let action = Action::Set { value, expiry: Expiry::At(at) };
        Self::Operation(Operation::Update { key, condition: Expected::Anything, action })
    }

    /// The inverse of [`of`](Self::of); `None` for other operations.
    pub(crate) fn into_change(self) -> Option<Change> {
        match self {
            Self::Operation(Operation::Remove { key }) => Some((key, None)),
            Self::Operation(Operation::Set { key, value }) => Some((key, Some(Held::new(value, None)))),
            Self::Operation(Operation::Update {
                key,
                condition: Expected::Anything,
                action: Action::Set { value, expiry: Expiry::At(at) },
            }) => Some((key, Some(Held::new(value, Some(at))))),
            Self::Effect(Effect::Put(Put { key, kind, value, expires_at, .. })) => {
                Some((key, Some(Held::of_kind(kind.unwrap_or_default(), value, expires_at))))
            }
            Self::Operation(_) => None,
        }
    }

    /// The key and the value of a change. The value of a removal is empty.
    fn fields(&self) -> Option<(&[u8], &[u8])> {
        match self {
            Self::Operation(Operation::Remove { key }) => Some((key, &[])),
            Self::Operation(
                Operation::Set { key, value }
                | Operation::Update {
                    key,
                    condition: Expected::Anything,
                    action: Action::Set { value, expiry: Expiry::At(_) },
                },
            )
            | Self::Effect(Effect::Put(Put { key, value, .. })) => Some((key, value)),
            Self::Operation(_) => None,
        }
    }

    /// Like [`of`](Self::of), for a head whose elements have not changed.
    pub(crate) fn retired(key: Vec<u8>, head: Option<Held>) -> Self {
        match Self::of(key, head) {
            Self::Effect(Effect::Put(put)) => Self::Effect(Effect::Put(Put { journal: Some(Journal::Retired), ..put })),
            other => other,
        }
    }

    /// Whether the element stores the record of a flush.
    pub(crate) fn begins_flush(&self) -> bool {
        matches!(self, Self::Effect(Effect::Put(put)) if flushes::is_record(&put.key))
    }

    /// Whether the element changes nothing that clients can see.
    pub(crate) fn is_silent(&self) -> bool {
        match self {
            Self::Operation(Operation::Get { key }) => key == POSITION_KEY,
            Self::Operation(Operation::Remove { key }) => is_internal(key),
            Self::Effect(Effect::Put(put)) => is_internal(&put.key) || put.journal == Some(Journal::Retired),
            Self::Operation(_) => false,
        }
    }

    /// The level that a member needs for the element; `None` if every member can apply it.
    pub(crate) fn level(&self) -> Option<u32> {
        let Self::Effect(Effect::Put(Put { key, kind, value, journal, field_times, paged_string, .. })) = self else {
            return None;
        };
        if *paged_string {
            return Some(PAGED_STRING_LEVEL);
        }
        if *field_times {
            return Some(FIELD_TIME_LEVEL);
        }
        if journal.is_some() {
            return Some(JOURNAL_LEVEL);
        }
        if *kind == Some(Kind::Stream) && has_groups(value) {
            return Some(CONSUMER_GROUP_LEVEL);
        }
        Some(if kind.is_some() || is_internal(key) { COLLECTION_LEVEL } else { DATABASE_LEVEL })
    }

    pub(crate) fn into_step(self) -> Step {
        match self {
            Self::Operation(operation) => Step::Operation(operation),
            Self::Effect(Effect::Put(Put { key, kind, value, expires_at, .. })) => {
                Step::Put(key, Held::of_kind(kind.unwrap_or_default(), value, expires_at))
            }
        }
    }
}

impl Element {
    /// The buffer space that usually suffices for the JSON. Escapes or base64 add up to a third to a long value.
    pub(super) fn usual_json_bytes(&self) -> usize {
        ROOM_BYTES + self.fields().map_or(0, |(key, value)| key.len() + value.len() / 3 * 4)
    }

    /// Appends the same JSON as serde.
    pub(super) fn write(&self, json: &mut Writer) {
        match self {
            Self::Operation(Operation::Set { key, value }) => {
                json.literal(r#"{"set":{"key":"#).bytes(key);
                json.literal(r#","value":"#).bytes(value).literal("}}");
            }
            Self::Operation(Operation::Remove { key }) => {
                json.literal(r#"{"remove":{"key":"#).bytes(key).literal("}}");
            }
            Self::Operation(Operation::Update {
                key,
                condition: Expected::Anything,
                action: Action::Set { value, expiry: Expiry::At(at) },
            }) => {
                json.literal(r#"{"update":{"key":"#).bytes(key);
                json.literal(r#","condition":"anything","action":{"set":{"value":"#).bytes(value);
                json.literal(r#","expiry":{"at":"#).value(at).literal("}}}}}");
            }
            Self::Effect(Effect::Put(put)) => put.write(json),
            Self::Operation(operation) => _ = json.value(operation),
        }
    }

    /// The inverse of [`write`](Self::write), for an [effect](Self::is_effect).
    pub(super) fn read(json: &mut Reader<'_>) -> Option<Self> {
        let element = if json.skip(br#"{"set":{"key":"#) {
            let key = json.bytes()?;
            let value = json.literal(br#","value":"#)?.bytes()?;
            Self::Operation(Operation::Set { key, value })
        } else if json.skip(br#"{"put":{"key":"#) {
            Self::Effect(Effect::Put(Put::read(json)?))
        } else if json.skip(br#"{"remove":{"key":"#) {
            Self::Operation(Operation::Remove { key: json.bytes()? })
        } else if json.skip(br#"{"update":{"key":"#) {
            let key = json.bytes()?;
            let value = json.literal(br#","condition":"anything","action":{"set":{"value":"#)?.bytes()?;
            let expiry = Expiry::At(json.literal(br#","expiry":{"at":"#)?.number()?);
            json.literal(b"}}}")?;
            Self::Operation(Operation::Update {
                key,
                condition: Expected::Anything,
                action: Action::Set { value, expiry },
            })
        } else {
            Self::Operation(Operation::Get { key: json.literal(br#"{"get":{"key":"#)?.bytes()? })
        };
        json.skip(b"}}").then_some(element)
    }
}

impl Put {
    fn write(&self, json: &mut Writer) {
        let Self { key, kind, value, expires_at, journal, field_times, paged_string } = self;
        json.literal(r#"{"put":{"key":"#).bytes(key);
        if let Some(kind) = kind {
            json.literal(r#","type":""#).literal(kind.name()).literal("\"");
        }
        json.literal(r#","value":"#).bytes(value);
        if let Some(at) = expires_at {
            json.literal(r#","expiresAt":"#).value(at);
        }
        if let Some(journal) = journal {
            json.literal(r#","journal":"#).value(journal);
        }
        if *field_times {
            json.literal(r#","fieldTimes":true"#);
        }
        if *paged_string {
            json.literal(r#","needsFormat11":true"#);
        }
        json.literal("}}");
    }

    /// Reads the fields, from the key on.
    fn read(json: &mut Reader<'_>) -> Option<Self> {
        let key = json.bytes()?;
        let kind = if json.skip(br#","type":"#) { Some(Kind::named(json.word()?)?) } else { None };
        let value = json.literal(br#","value":"#)?.bytes()?;
        let expires_at = if json.skip(br#","expiresAt":"#) { Some(json.number()?) } else { None };
        let journal = if json.skip(br#","journal":"changed""#) {
            Some(Journal::Changed)
        } else {
            json.skip(br#","journal":"retired""#).then_some(Journal::Retired)
        };
        let field_times = json.skip(br#","fieldTimes":true"#);
        let paged_string = json.skip(br#","needsFormat11":true"#);
        Some(Self { key, kind, value, expires_at, journal, field_times, paged_string })
    }
}
