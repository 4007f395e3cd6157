//! Defines `Proposal`, the payload of a log entry.
//!
//! Invariant: `expired` and `messages` change no data. A member of level 1 ignores these fields, so they need no level.

use std::fmt;
use std::io;
use std::sync::{Arc, Mutex, Weak};

use kvs_engine::limits::HIGHEST_MAX_VALUE_BYTES;
use kvs_engine::{Change, ContentChange, Operation, text};
use kvs_protocol::channels::{LEAD_NOTE, RECEIPTS, UPKEEP};
use kvs_protocol::hand_over::Successor;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::base::level::SHARD_LEVEL;
use crate::base::lock::Lock as _;
use crate::storage::element::Element;
use crate::storage::json::{Reader, Writer};

/// The buffer space for the JSON of a batch or of a message, besides operations and texts.
const ROOM_BYTES: usize = 96;
/// The JSON of few operations is shorter. The list of an entry's operations has room for one in so many bytes.
const USUAL_OPERATION_BYTES: usize = 128;
/// The list grows beyond this length only as needed, because a long entry may have one long value.
const MAX_RESERVED_OPERATIONS: usize = 2048;

/// The JSON text of a [`Batch`]. The leader encodes the batch once, and all members store that text in their logs.
#[derive(Clone, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Proposal {
    text: Arc<Box<RawValue>>,
    /// The decoded text, until the entry is applied.
    #[serde(skip)]
    decoded: Arc<Mutex<Option<Batch<Element>>>>,
    /// Replaces the text, if that has stayed in the log.
    #[serde(skip)]
    deferred: Option<Arc<Deferred>>,
    /// The changes in the overlay of the leader that has run the entry.
    #[serde(skip)]
    contents: Weak<Vec<ContentChange>>,
    #[serde(skip)]
    is_urgent: bool,
}

/// The size of a proposal, and the function that reads the proposal.
struct Deferred {
    bytes: usize,
    read: Box<dyn Fn() -> io::Result<Proposal> + Send + Sync>,
}

/// Operations that are applied together.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct Batch<O> {
    /// The leader's time in milliseconds since 1970. All members use this time for expiry.
    pub(crate) at: u64,
    /// The maximum value size in the leader's configuration, in bytes.
    pub(crate) max_value_bytes: usize,
    pub(crate) operations: Vec<O>,
    /// The ascending indexes of the operations that remove or replace an expired key.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) expired: Vec<usize>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) messages: Vec<Message>,
    /// Whether the operations ignore expiry and make no events, as those of a move between shards do.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) raw: bool,
}

/// A published message.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Message {
    /// The number of operations that precede the message.
    pub(crate) after: usize,
    #[serde(with = "text")]
    pub(crate) channel: Vec<u8>,
    #[serde(with = "text")]
    pub(crate) payload: Vec<u8>,
}

impl Message {
    /// The successor that this message names, if it is on `channel`.
    pub(crate) fn successor_on(&self, channel: &[u8]) -> Option<Successor> {
        (self.channel == channel).then(|| serde_json::from_slice(&self.payload).ok())?
    }

    fn write(&self, json: &mut Writer) {
        let Self { after, channel, payload } = self;
        json.literal(r#"{"after":"#).value(after);
        json.literal(r#","channel":"#).bytes(channel);
        json.literal(r#","payload":"#).bytes(payload).literal("}");
    }

    fn read(json: &mut Reader<'_>) -> Option<Self> {
        let after = json.literal(br#"{"after":"#)?.number()?;
        let channel = json.literal(br#","channel":"#)?.bytes()?;
        let payload = json.literal(br#","payload":"#)?.bytes()?;
        json.skip(b"}").then_some(Self { after, channel, payload })
    }
}

impl Batch<Element> {
    /// A [raw](Self::raw) batch, which stores or removes these keys.
    pub(crate) fn raw(changes: impl IntoIterator<Item = Change>) -> Self {
        let operations = changes.into_iter().map(|(key, held)| Element::of(key, held)).collect();
        let (expired, messages) = Default::default();
        Self { at: 0, max_value_bytes: HIGHEST_MAX_VALUE_BYTES, operations, expired, messages, raw: true }
    }

    /// The level that a member needs for the entry; `None` if every member can apply it.
    pub(crate) fn level(&self) -> Option<u32> {
        self.operations.iter().filter_map(Element::level).chain(self.raw.then_some(SHARD_LEVEL)).max()
    }

    /// The same JSON as serde writes.
    #[expect(unsafe_code, reason = "the safe constructor of `RawValue` would parse the entry again")]
    fn to_json(&self) -> Box<RawValue> {
        let Self { at, max_value_bytes, operations, expired, messages, raw } = self;
        let operation_bytes: usize = operations.iter().map(Element::usual_json_bytes).sum();
        let message_bytes: usize = messages.iter().map(|it| ROOM_BYTES + it.channel.len() + it.payload.len()).sum();
        let mut json = Writer::with_capacity(ROOM_BYTES + operation_bytes + message_bytes);

        json.literal(r#"{"at":"#).value(at);
        json.literal(r#","maxValueBytes":"#).value(max_value_bytes);
        json.literal(r#","operations":"#).array(operations, Element::write);
        if !expired.is_empty() {
            json.literal(r#","expired":"#).value(expired);
        }
        if !messages.is_empty() {
            json.literal(r#","messages":"#).array(messages, Message::write);
        }
        json.literal(if *raw { r#","raw":true}"# } else { "}" });

        // SAFETY: the text is one JSON object without whitespace, because all keys and values are escaped. serde_json
        // checks that in each build with debug assertions.
        unsafe { RawValue::from_string_unchecked(json.into_text()) }
    }

    /// Reads the output of [`to_json`](Self::to_json). `None` for another spelling, and for the operations of older
    /// leaders.
    pub(super) fn read(text: &RawValue) -> Option<Self> {
        let json = &mut Reader::new(text.get());
        let at = json.literal(br#"{"at":"#)?.number()?;
        let max_value_bytes = json.literal(br#","maxValueBytes":"#)?.number()?;
        let mut operations =
            Vec::with_capacity((text.get().len() / USUAL_OPERATION_BYTES).min(MAX_RESERVED_OPERATIONS));
        json.literal(br#","operations":"#)?.array(&mut operations, Element::read)?;

        let mut expired = Vec::new();
        if json.skip(br#","expired":"#) {
            json.array(&mut expired, Reader::number)?;
        }
        let mut messages = Vec::new();
        if json.skip(br#","messages":"#) {
            json.array(&mut messages, Message::read)?;
        }
        let raw = json.skip(br#","raw":true"#);
        json.skip(b"}").then_some(Self { at, max_value_bytes, operations, expired, messages, raw })
    }
}

impl Proposal {
    pub(crate) fn new(batch: Batch<Element>) -> Self {
        let text = Arc::new(batch.to_json());
        let is_urgent = batch.raw
            || matches!(batch.operations.first(), Some(Element::Operation(Operation::Get { .. })))
            || batch
                .messages
                .iter()
                .any(|it| !it.channel.starts_with(RECEIPTS) && it.channel != LEAD_NOTE && it.channel != UPKEEP);
        Self { text, decoded: Arc::new(Mutex::new(Some(batch))), deferred: None, contents: Weak::new(), is_urgent }
    }

    /// Lets the store keep the parsed form of the changes, if the leader still has it when the entry is applied.
    pub(crate) fn with_contents(self, contents: Weak<Vec<ContentChange>>) -> Self {
        Self { contents, ..self }
    }

    pub(crate) fn contents(&self) -> Option<Arc<Vec<ContentChange>>> {
        self.contents.upgrade()
    }

    /// Whether this leader's followers need the entry at once, even without listeners:
    /// * it moves slots;
    /// * it reads the position, so a scan, a backup or the archiver waits for it;
    /// * it has a message, which a later subscriber of an older member must not receive. An eviction has one too, and
    ///   its evictor waits.
    pub(crate) fn is_urgent(&self) -> bool {
        self.is_urgent
    }

    /// A proposal of `bytes` bytes that takes no memory until it is applied. It can't be stored or sent.
    pub(super) fn deferred(bytes: usize, read: impl Fn() -> io::Result<Self> + Send + Sync + 'static) -> Self {
        let deferred = Some(Arc::new(Deferred { bytes, read: Box::new(read) }));
        let text = RawValue::NULL.to_owned().into();
        Self { text, decoded: Arc::default(), deferred, contents: Weak::new(), is_urgent: false }
    }

    /// # Errors
    /// `InvalidData` if the entry can't be decoded, for example because a newer server version wrote it.
    pub(crate) fn batch(&self) -> io::Result<Batch<Element>> {
        if let Some(deferred) = &self.deferred {
            return (deferred.read)()?.batch();
        }
        let decoded = self.decoded.locked().take().or_else(|| Batch::read(&self.text));
        Ok(decoded.map_or_else(|| serde_json::from_str(self.text.get()), Ok)?)
    }

    /// Decodes the batch in advance, and returns the number of its operations and messages.
    ///
    /// # Errors
    /// As [`batch`](Self::batch).
    pub(crate) fn check(&self) -> io::Result<usize> {
        let batch = self.batch()?;
        let items = batch.operations.len() + batch.messages.len();
        *self.decoded.locked() = Some(batch);
        Ok(items)
    }

    pub(crate) fn bytes(&self) -> usize {
        self.deferred.as_ref().map_or(self.text.get().len(), |deferred| deferred.bytes)
    }
}

impl fmt::Display for Proposal {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} bytes", self.bytes())
    }
}

impl fmt::Debug for Proposal {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, formatter)
    }
}
