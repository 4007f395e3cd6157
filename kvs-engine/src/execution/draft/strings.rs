//! Shows a string to the users of a draft in one way, whether it is one record or
//! [paged](crate::pages::head::paged_string).
//!
//! Invariants:
//! * only a change of a part, or of an existing expiry, turns a long string into pages. Storing a whole value always
//!   writes one record;
//! * after an error, the draft may hold a part of a change, which the caller must undo.

use std::ops::Range;
use std::rc::Rc;

use super::{Draft, Held, Writing, parts};
use crate::error::{Error, Measure, Result};
use crate::interface::kind::Kind;
use crate::interface::limits::check;
use crate::pages::head::paged_string::PART_BYTES;
use crate::pages::head::{Head, parse_head};

/// The start of a HyperLogLog counter. Its commands rewrite it whole, so it stays one record.
const COUNTER_MAGIC: &[u8] = b"HYLL";

impl Draft<'_> {
    /// The value and expiry of a key; `None` if the key is missing or has expired.
    ///
    /// # Errors
    /// The errors of the [`Source`](super::Source), and [`Error::Corruption`](crate::Error::Corruption) if a page of a
    /// string is missing.
    pub fn get(&mut self, key: &[u8]) -> Result<Option<Held>> {
        match self.stored(key)? {
            Some(head) if head.is_paged() => self.join(key, &head).map(Some),
            held => Ok(held),
        }
    }

    /// Like [`get`](Self::get), for a key that many requests of a round read. The source is asked only once.
    ///
    /// # Errors
    /// As [`get`](Self::get).
    pub fn get_shared(&mut self, key: &[u8]) -> Result<Option<Rc<Held>>> {
        if self.changes.get(key).is_some() {
            return Ok(self.get(key)?.map(Rc::new));
        }
        if self.shared.as_ref().is_none_or(|(known, _)| known != key) {
            self.shared = self.get(key)?.map(|held| (key.to_vec(), Rc::new(held)));
        }
        Ok(self.shared.as_ref().map(|(_, held)| Rc::clone(held)))
    }

    /// Like [`get`](Self::get), for a key that must be a string.
    ///
    /// # Errors
    /// [`Error::WrongType`], and as [`get`](Self::get).
    pub(crate) fn get_string(&mut self, key: &[u8]) -> Result<Option<Held>> {
        match self.get(key)? {
            Some(held) if held.kind != Kind::String => Err(Error::WrongType),
            held => Ok(held),
        }
    }

    /// The whole string of a [paged](Held::is_paged) head.
    pub(crate) fn join(&mut self, key: &[u8], held: &Held) -> Result<Held> {
        let head = parse_head(&held.value)?;
        let value = parts::read(self, key, &head, 0..head.string_length.unwrap_or(0))?;
        Ok(Held::new(value, held.expires_at))
    }

    /// Like [`get`](Self::get), between two requests of a round. A failure concerns neither of them.
    pub(crate) fn get_between_requests(&mut self, key: &[u8]) -> Option<Held> {
        let held = self.get(key);
        self.request.failure = None;
        held.ok()?
    }

    /// Gives a key of any type another expiry. `stored` is its [stored](Self::stored) content.
    pub(super) fn set_expiry(&mut self, key: Vec<u8>, stored: Held, expires_at: Option<u64>) -> Result<()> {
        if stored.kind == Kind::String {
            return OpenString::of(self, key, Some(stored))?.set_expiry(expires_at);
        }
        let head = Held { expires_at, ..stored };
        if head.is_expired(self.now) {
            return self.replace(key, head);
        }
        self.store(key, Some(head));
        Ok(())
    }

    fn may_page(&self, value: &[u8]) -> bool {
        value.len() > PART_BYTES && self.trees.writing == Writing::Patches && !value.starts_with(COUNTER_MAGIC)
    }
}

/// A string of which a command needs only the length, some bytes or the expiry. A missing key is an empty string.
pub struct OpenString<'a, 's> {
    draft: &'a mut Draft<'s>,
    key: Vec<u8>,
    form: Form,
    expires_at: Option<u64>,
    exists: bool,
}

enum Form {
    Whole(Vec<u8>),
    Paged(Head),
}

impl<'a, 's> OpenString<'a, 's> {
    /// Opens the string of a key.
    ///
    /// # Errors
    /// [`Error::WrongType`], and the errors of the [`Source`](super::Source).
    pub fn open(draft: &'a mut Draft<'s>, key: &[u8]) -> Result<Self> {
        let stored = draft.stored(key)?;
        Self::of(draft, key.to_vec(), stored)
    }

    fn of(draft: &'a mut Draft<'s>, key: Vec<u8>, stored: Option<Held>) -> Result<Self> {
        let exists = stored.is_some();
        let expires_at = stored.as_ref().and_then(|held| held.expires_at);
        let form = match stored {
            None => Form::Whole(Vec::new()),
            Some(held) if held.kind == Kind::String => Form::Whole(held.value),
            Some(held) if held.is_paged() => Form::Paged(parse_head(&held.value)?),
            Some(_) => return Err(Error::WrongType),
        };
        Ok(Self { draft, key, form, expires_at, exists })
    }

    /// Whether the key existed when it was opened.
    #[must_use]
    pub fn exists(&self) -> bool {
        self.exists
    }

    /// When the key expires.
    #[must_use]
    pub fn expires_at(&self) -> Option<u64> {
        self.expires_at
    }

    /// The number of bytes.
    #[must_use]
    pub fn length(&self) -> usize {
        match &self.form {
            Form::Whole(value) => value.len(),
            Form::Paged(head) => head.string_length.unwrap_or(0),
        }
    }

    /// The bytes in a range, as far as the string has them.
    ///
    /// # Errors
    /// As [`Draft::get`].
    pub fn read(&mut self, range: Range<usize>) -> Result<Vec<u8>> {
        let end = range.end.min(self.length());
        let range = range.start.min(end)..end;
        match &self.form {
            Form::Whole(value) => Ok(value[range].to_vec()),
            Form::Paged(head) => parts::read(self.draft, &self.key, head, range),
        }
    }

    /// Overwrites the bytes from an offset on, and pads the string with zeros up to there. Call [`save`](Self::save)
    /// after the last write.
    ///
    /// # Errors
    /// [`Error::TooLarge`](crate::Error::TooLarge), and as [`Draft::get`].
    pub fn write(&mut self, offset: usize, bytes: &[u8]) -> Result<()> {
        let end = offset.saturating_add(bytes.len());
        check(Measure::Value, end.max(self.length()), self.draft.limits.value_bytes)?;

        match &mut self.form {
            Form::Whole(value) => {
                parts::overwrite(value, offset, bytes);
                Ok(())
            }
            Form::Paged(head) => {
                self.draft.request.has_paged_string = true;
                parts::write(self.draft, &self.key, head, offset, bytes)
            }
        }
    }

    /// Stores the changed string. The caller checks the length of the key, and the [size](Draft::check_size) of the draft.
    ///
    /// # Errors
    /// As [`write`](Self::write).
    pub fn save(self) -> Result<()> {
        let Self { draft, key, form, expires_at, .. } = self;
        let head = match form {
            Form::Paged(head) => head,
            Form::Whole(value) if draft.may_page(&value) => {
                let mut head = Head { string_length: Some(0), ..Head::default() };
                draft.request.has_paged_string = true;
                parts::write(draft, &key, &mut head, 0, &value)?;
                head
            }
            Form::Whole(value) => {
                draft.store(key, Some(Held::new(value, expires_at)));
                return Ok(());
            }
        };
        draft.store(key, Some(Held::of_kind(Kind::List, head.to_text(), expires_at)));
        Ok(())
    }

    /// Stores the string with another expiry. A time in the past removes the key.
    ///
    /// # Errors
    /// As [`write`](Self::write).
    pub fn set_expiry(self, expires_at: Option<u64>) -> Result<()> {
        if expires_at.is_some_and(|at| at <= self.draft.now) {
            return self.draft.remove(&self.key).map(drop);
        }
        match self.form {
            // Many clients set a value and then its expiry, and never change either.
            Form::Whole(value) if self.expires_at.is_none() => {
                self.draft.store(self.key, Some(Held::new(value, expires_at)));
                Ok(())
            }
            _ => Self { expires_at, ..self }.save(),
        }
    }
}
