//! `GroupPart`: a consumer group of a stream, one of its consumers, or one of its pending entries. A group precedes its
//! other parts, and all of them follow the entries of the stream.

use std::time::UNIX_EPOCH;

use serde::Deserialize;
use serde_json::{Value, json};

use super::endpoint::{Command, command};
use super::word::{StreamId, word_from_json, word_to_json};
use crate::connection::redis::Reply;

/// A part of a consumer group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum GroupPart {
    Group { group: Vec<u8>, last_id: StreamId, entries_read: Option<u64> },
    Consumer { group: Vec<u8>, consumer: Vec<u8> },
    Pending { group: Vec<u8>, consumer: Vec<u8>, id: StreamId, delivered_at_ms: u64, deliveries: u64 },
}

/// The JSON fields of all three.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct GroupFields {
    group: Value,
    last_id: Option<String>,
    entries_read: Option<u64>,
    consumer: Option<Value>,
    id: Option<String>,
    delivered_at_ms: Option<u64>,
    deliveries: Option<u64>,
}

impl GroupPart {
    /// Returns `None` if the fields fit none of the three forms.
    pub(super) fn from_json(fields: GroupFields) -> Option<Self> {
        let (group, parse) = (word_from_json(fields.group)?, |id: String| StreamId::parse(id.as_bytes()));
        let small = |number: Option<u64>| number.filter(|number| i64::try_from(*number).is_ok());
        Some(match (fields.last_id, fields.consumer.map(word_from_json), fields.id) {
            (Some(id), None, None) => {
                Self::Group { group, last_id: parse(id)?, entries_read: small(fields.entries_read) }
            }
            (None, Some(consumer), None) => Self::Consumer { group, consumer: consumer? },
            (None, Some(consumer), Some(id)) => Self::Pending {
                group,
                consumer: consumer?,
                id: parse(id)?,
                delivered_at_ms: small(fields.delivered_at_ms)?,
                deliveries: small(fields.deliveries)?,
            },
            _ => return None,
        })
    }

    pub(super) fn to_json(&self) -> Value {
        match self {
            Self::Group { group, last_id, entries_read } => {
                json!({"group": word_to_json(group), "lastId": last_id.to_string(), "entriesRead": entries_read})
            }
            Self::Consumer { group, consumer } => {
                json!({"group": word_to_json(group), "consumer": word_to_json(consumer)})
            }
            Self::Pending { group, consumer, id, delivered_at_ms, deliveries } => json!({
                "group": word_to_json(group),
                "consumer": word_to_json(consumer),
                "id": id.to_string(),
                "deliveredAtMs": delivered_at_ms,
                "deliveries": deliveries,
            }),
        }
    }

    /// The name of the group.
    pub(super) fn group(&self) -> &[u8] {
        let (Self::Group { group, .. } | Self::Consumer { group, .. } | Self::Pending { group, .. }) = self;
        group
    }

    /// Parses an element of the reply to XINFO GROUPS.
    pub(super) fn of_group(reply: &Reply) -> Option<Self> {
        let last_id = StreamId::parse(reply.field("last-delivered-id")?.bytes()?)?;
        let entries_read = reply.field("entries-read").and_then(Reply::count).map(|count| count as u64);
        Some(Self::Group { group: reply.field("name")?.bytes()?.into(), last_id, entries_read })
    }

    /// Parses an element of the reply to XINFO CONSUMERS.
    pub(super) fn of_consumer(group: &[u8], reply: &Reply) -> Option<Self> {
        Some(Self::Consumer { group: group.into(), consumer: reply.field("name")?.bytes()?.into() })
    }

    /// Parses an element of the reply to XPENDING.
    pub(super) fn of_pending(group: &[u8], reply: Reply) -> Option<Self> {
        let [id, consumer, idle_ms, deliveries] = reply.into_array()?.try_into().ok()?;
        let now_ms = u64::try_from(UNIX_EPOCH.elapsed().ok()?.as_millis()).ok()?;
        Some(Self::Pending {
            group: group.into(),
            consumer: consumer.into_bytes()?,
            id: StreamId::parse(id.bytes()?)?,
            delivered_at_ms: now_ms.saturating_sub(idle_ms.count().unwrap_or(0) as u64),
            deliveries: deliveries.count()? as u64,
        })
    }

    /// The command that creates this part. Redis counts the entries of a copied stream anew, and would compute a wrong
    /// lag from the number of read entries; so only a store gets that number.
    pub(super) fn command(&self, key: &[u8], is_store: bool) -> Command {
        let word = |value: &dyn ToString| value.to_string().into_bytes();
        match self {
            Self::Group { group, last_id, entries_read } => {
                let mut words = command(&[b"XGROUP", b"CREATE", key, group, &word(last_id), b"MKSTREAM"]);
                words.extend(
                    entries_read.iter().filter(|_| is_store).flat_map(|count| [word(&"ENTRIESREAD"), word(count)]),
                );
                words
            }
            Self::Consumer { group, consumer } => command(&[b"XGROUP", b"CREATECONSUMER", key, group, consumer]),
            Self::Pending { group, consumer, id, delivered_at_ms, deliveries } => {
                let (id, time, count) = (word(id), word(delivered_at_ms), word(deliveries));
                command(&[
                    b"XCLAIM",
                    key,
                    group,
                    consumer,
                    b"0",
                    &id,
                    b"TIME",
                    &time,
                    b"RETRYCOUNT",
                    &count,
                    b"FORCE",
                    b"JUSTID",
                ])
            }
        }
    }
}
