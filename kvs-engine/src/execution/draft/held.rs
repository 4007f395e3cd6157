//! Defines `Held`, the content of a key as its record has it.

use crate::interface::kind::Kind;
use crate::pages::head::field_times::{self, FieldTimes};
use crate::pages::head::paged_length;

/// The value and expiry of a key.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Held {
    /// The value. It may be empty if the reader did not request it, unless it has [`FieldTimes`] or
    /// [is paged](Self::is_paged).
    pub value: Vec<u8>,
    /// When the key expires, in milliseconds since 1970; `None` if the key never expires.
    pub expires_at: Option<u64>,
    /// The type of the value.
    pub kind: Kind,
}

impl Held {
    /// A string.
    #[must_use]
    pub fn new(value: Vec<u8>, expires_at: Option<u64>) -> Self {
        Self::of_kind(Kind::String, value, expires_at)
    }

    /// A value of any type.
    #[must_use]
    pub fn of_kind(kind: Kind, value: Vec<u8>, expires_at: Option<u64>) -> Self {
        Self { value, expires_at, kind }
    }

    /// A copy, as [`Source::read`](crate::Source::read) returns it.
    #[must_use]
    pub fn copy(&self, wants_value: bool) -> Self {
        let has_value = wants_value || self.field_times().is_some() || self.is_paged();
        Self { value: if has_value { self.value.clone() } else { Vec::new() }, ..*self }
    }

    /// Whether this is the head of a string that is stored as a list of its parts. [`Draft::get`](crate::Draft::get)
    /// joins them.
    #[inline]
    #[must_use]
    pub fn is_paged(&self) -> bool {
        paged_length(self.kind, &self.value).is_some()
    }

    /// The type that clients see.
    #[inline]
    #[must_use]
    pub fn client_kind(&self) -> Kind {
        if self.is_paged() { Kind::String } else { self.kind }
    }

    /// The length of a string in either form; `None` for a collection.
    #[must_use]
    pub fn string_length(&self) -> Option<usize> {
        if self.kind == Kind::String { Some(self.value.len()) } else { paged_length(self.kind, &self.value) }
    }

    #[inline]
    pub(crate) fn field_times(&self) -> Option<FieldTimes> {
        FieldTimes::of(self.kind, &self.value)
    }

    /// When the key or the first of its fields expires.
    #[inline]
    #[must_use]
    pub fn first_expiry(&self) -> Option<u64> {
        field_times::first_expiry(self.expires_at, self.field_times())
    }

    /// When the key or the last of its fields expires.
    #[inline]
    #[must_use]
    pub(crate) fn ends_at(&self) -> Option<u64> {
        field_times::ends_at(self.expires_at, self.field_times())
    }

    /// Whether the key, or each of its fields, has expired.
    #[inline]
    pub(crate) fn has_ended(&self, now: u64) -> bool {
        self.ends_at().is_some_and(|at| at <= now)
    }

    pub(crate) fn has_expired_fields(&self, now: u64) -> bool {
        self.field_times().is_some_and(|times| times.first <= now)
    }

    pub(crate) fn is_expired(&self, now: u64) -> bool {
        self.expires_at.is_some_and(|at| at <= now)
    }
}

/// A key and its new value; `None` removes the key.
pub type Change = (Vec<u8>, Option<Held>);
