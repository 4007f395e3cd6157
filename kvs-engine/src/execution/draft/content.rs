//! Defines `Content`, what a key holds in memory: text as the store has it, or the parsed head of a collection. Drafts,
//! the unapplied rounds of a leader and the residents of a store all use this type.
//!
//! Invariant: a value is shared and never changes. So an earlier content stays valid without a copy, in any thread.

use std::borrow::Cow;
use std::sync::{Arc, OnceLock};

use super::held::Held;
use super::pace::Pace;
use crate::error::Result;
use crate::interface::kind::Kind;
use crate::pages::head::field_times::{self, FieldTimes};
use crate::pages::head::lazy_leaf::LazyLeaf;
use crate::pages::head::{Head, damaged_head, paged_length};

/// A key and its new content; `None` removes the key.
pub type ContentChange = (Vec<u8>, Option<Content>);

/// The type, the expiry and the value of a key. A copy is cheap.
#[derive(Debug, Clone)]
pub struct Content {
    /// The type of the value, as it is stored.
    pub kind: Kind,
    /// When the key expires, in milliseconds since 1970; `None` if the key never expires.
    pub expires_at: Option<u64>,
    /// Whether the key has got another expiry since its value was stored. The log does not have this.
    pub(super) is_renewed: bool,
    value: Value,
}

#[derive(Debug, Clone)]
enum Value {
    /// An empty string, or a value that the reader did not request.
    Empty,
    Text(Arc<Text>),
    Parsed(Arc<Collection>),
}

#[derive(Debug)]
struct Text {
    bytes: Vec<u8>,
    summary: OnceLock<i64>,
}

/// The value of a collection's key, or of a paged string's.
#[derive(Debug)]
pub(crate) struct Collection {
    pub(crate) head: Head,
    /// The second root, if the head lacks it. Such a collection is only read, and never becomes a [`Content`].
    pub(crate) second_leaf: Option<LazyLeaf>,
    pub(crate) pace: Pace,
    summary: OnceLock<i64>,
}

impl Collection {
    pub(crate) const fn new(head: Head, pace: Pace) -> Self {
        Self { head, second_leaf: None, pace, summary: OnceLock::new() }
    }
}

impl Content {
    /// The content of a key with this head.
    pub(crate) fn of_head(kind: Kind, head: Head, pace: Pace, expires_at: Option<u64>) -> Self {
        Self { kind, expires_at, is_renewed: false, value: Value::Parsed(Arc::new(Collection::new(head, pace))) }
    }

    /// The same content with another expiry.
    pub(super) fn renewed(self, expires_at: Option<u64>) -> Self {
        Self { expires_at, is_renewed: true, ..self }
    }

    /// The same content with another form of its collection.
    pub(super) fn with_collection(&self, collection: Collection) -> Self {
        Self { value: Value::Parsed(Arc::new(collection)), ..*self }
    }

    /// The same content, with its head parsed; `None` if the head is damaged.
    pub(crate) fn decoded(self) -> Option<Self> {
        if self.kind == Kind::String {
            return Some(self);
        }
        Some(Self { value: Value::Parsed(self.to_collection()?), ..self })
    }

    /// The same content, as a reader gets it that has not requested the value.
    #[inline]
    pub(crate) fn without_value(&self) -> Self {
        let is_needed = self.field_times().is_some() || self.is_paged();
        Self { value: if is_needed { self.value.clone() } else { Value::Empty }, ..*self }
    }

    /// Whether the content has a value that is not empty.
    #[inline]
    pub(crate) const fn has_value(&self) -> bool {
        !matches!(self.value, Value::Empty)
    }

    pub(crate) const fn is_parsed(&self) -> bool {
        matches!(self.value, Value::Parsed(_))
    }

    /// Whether both contents are the result of the same write, apart from later changes of the expiry.
    pub(crate) fn shares_value_with(&self, other: &Self) -> bool {
        match (&self.value, &other.value) {
            (Value::Text(own), Value::Text(other)) => Arc::ptr_eq(own, other),
            (Value::Parsed(own), Value::Parsed(other)) => Arc::ptr_eq(own, other),
            _ => false,
        }
    }

    /// The place for a number that is computed from the whole value; `None` if the value is empty.
    pub(super) fn summary(&self) -> Option<&OnceLock<i64>> {
        match &self.value {
            Value::Empty => None,
            Value::Text(text) => Some(&text.summary),
            Value::Parsed(collection) => Some(&collection.summary),
        }
    }

    /// The value as the store has it.
    #[inline]
    #[must_use]
    pub fn text(&self) -> Cow<'_, [u8]> {
        match &self.value {
            Value::Empty => Cow::Borrowed(&[]),
            Value::Text(text) => Cow::Borrowed(&text.bytes),
            Value::Parsed(collection) => Cow::Owned(collection.head.to_text()),
        }
    }

    /// The size of the value, in bytes. For a parsed head, it is an estimate.
    #[inline]
    #[must_use]
    pub fn bytes(&self) -> usize {
        match &self.value {
            Value::Empty => 0,
            Value::Text(text) => text.bytes.len(),
            Value::Parsed(collection) => collection.head.bytes(),
        }
    }

    /// The memory of the value, in bytes.
    pub(crate) fn memory_bytes(&self) -> usize {
        match &self.value {
            Value::Empty => 0,
            Value::Text(text) => size_of::<Text>() + text.bytes.capacity(),
            Value::Parsed(collection) => {
                size_of::<Collection>() + collection.head.roots.iter().map(|root| root.memory_bytes()).sum::<usize>()
            }
        }
    }

    /// The number of parsed elements.
    pub(super) fn elements(&self) -> usize {
        let Value::Parsed(collection) = &self.value else { return 0 };
        collection.head.roots.iter().map(|root| root.len()).sum()
    }

    /// See [`Held::is_paged`].
    #[inline]
    pub(crate) fn is_paged(&self) -> bool {
        self.paged_length().is_some()
    }

    #[inline]
    fn paged_length(&self) -> Option<usize> {
        match &self.value {
            Value::Empty => None,
            Value::Text(text) => paged_length(self.kind, &text.bytes),
            Value::Parsed(collection) => collection.head.string_length,
        }
    }

    /// See [`Held::client_kind`].
    #[inline]
    pub(crate) fn client_kind(&self) -> Kind {
        if self.is_paged() { Kind::String } else { self.kind }
    }

    /// See [`Held::string_length`].
    pub(crate) fn string_length(&self) -> Option<usize> {
        if self.kind == Kind::String { Some(self.bytes()) } else { self.paged_length() }
    }

    #[inline]
    pub(crate) fn field_times(&self) -> Option<FieldTimes> {
        match &self.value {
            Value::Empty => None,
            Value::Text(text) => FieldTimes::of(self.kind, &text.bytes),
            Value::Parsed(collection) => collection.head.field_times,
        }
    }

    /// When the key or the first of its fields expires.
    #[inline]
    #[must_use]
    pub fn first_expiry(&self) -> Option<u64> {
        field_times::first_expiry(self.expires_at, self.field_times())
    }

    /// When the key or the last of its fields expires.
    #[inline]
    pub(crate) fn ends_at(&self) -> Option<u64> {
        field_times::ends_at(self.expires_at, self.field_times())
    }

    /// Whether the key, or each of its fields, has expired.
    #[inline]
    pub(crate) fn has_ended(&self, now: u64) -> bool {
        self.ends_at().is_some_and(|at| at <= now)
    }

    #[inline]
    pub(crate) fn is_expired(&self, now: u64) -> bool {
        self.expires_at.is_some_and(|at| at <= now)
    }

    /// The parsed head; `None` for a string and a damaged head.
    pub(crate) fn to_collection(&self) -> Option<Arc<Collection>> {
        match &self.value {
            Value::Parsed(collection) => Some(Arc::clone(collection)),
            _ if self.kind == Kind::String => None,
            _ => Head::parse(&self.text()).map(|head| Arc::new(Collection::new(head, Pace::default()))),
        }
    }

    /// Like [`to_collection`](Self::to_collection), but parses only as much of a head as every command needs.
    pub(crate) fn into_start_of_collection(self) -> Result<Arc<Collection>> {
        if let Value::Parsed(collection) = self.value {
            return Ok(collection);
        }
        let text = self.text();
        let (head, second_leaf) = Head::parse_start(&text).ok_or_else(damaged_head)?;
        let second_leaf = second_leaf.map(LazyLeaf::new);
        Ok(Arc::new(Collection { second_leaf, ..Collection::new(head, Pace::default()) }))
    }

    /// The content as the store has it. A text that is not shared needs no copy.
    #[must_use]
    pub fn into_held(self) -> Held {
        let value = match self.value {
            Value::Empty => Vec::new(),
            Value::Text(text) => Arc::try_unwrap(text).map_or_else(|shared| shared.bytes.clone(), |own| own.bytes),
            Value::Parsed(collection) => collection.head.to_text(),
        };
        Held::of_kind(self.kind, value, self.expires_at)
    }
}

impl From<Held> for Content {
    #[inline]
    fn from(Held { value: bytes, expires_at, kind }: Held) -> Self {
        let value = match bytes.is_empty() {
            true => Value::Empty,
            false => Value::Text(Arc::new(Text { bytes, summary: OnceLock::new() })),
        };
        Self { kind, expires_at, is_renewed: false, value }
    }
}

impl PartialEq for Content {
    fn eq(&self, other: &Self) -> bool {
        (self.kind, self.expires_at, self.text()) == (other.kind, other.expires_at, other.text())
    }
}
