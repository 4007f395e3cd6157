//! Shows a string to the users of a draft in one way, whether it is one record or
//! [paged](crate::pages::head::paged_string).
//!
//! Invariants:
//! * only a change of a part, or of an existing expiry, turns a long string into pages. Storing a whole value writes one
//!   record, unless it replaces a paged string whose expiry was renewed;
//! * after an error, the draft may hold a part of a change, which the caller must undo.

use std::ops::Range;

use super::{Content, Draft, Held, Pace, Writing, parts};
use crate::error::{Error, Measure, Result};
use crate::interface::kind::Kind;
use crate::interface::limits::check;
use crate::pages::head::paged_string::PART_BYTES;
use crate::pages::head::{Head, damaged_head};

/// A longer string gets pages when its expiry is renewed. Pages must not take the credit of a full disk from a string
/// that has it.
const MAX_RENEWED_RECORD_BYTES: usize = 512;

impl Draft<'_> {
    /// The value and expiry of a key; `None` if the key is missing or has expired.
    ///
    /// # Errors
    /// The errors of the [`Source`](super::Source), and [`Error::Corruption`](crate::Error::Corruption) if a page of a
    /// string is missing.
    pub fn get(&mut self, key: &[u8]) -> Result<Option<Held>> {
        match self.content(key)? {
            Some(head) if head.is_paged() => self.join(key, &head).map(Some),
            content => Ok(content.map(Content::into_held)),
        }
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
    pub(crate) fn join(&mut self, key: &[u8], paged: &Content) -> Result<Held> {
        let head = &paged.to_collection().ok_or_else(damaged_head)?.head;
        let value = parts::read(self, key, head, 0..head.string_length.unwrap_or(0))?;
        Ok(Held::new(value, paged.expires_at))
    }

    /// Like [`get`](Self::get), between two requests of a round. A failure concerns neither of them.
    pub(crate) fn get_between_requests(&mut self, key: &[u8]) -> Option<Held> {
        let held = self.get(key);
        self.request.failure = None;
        held.ok()?
    }

    /// Gives a key of any type another expiry. `stored` is its [content](Self::content).
    pub(super) fn set_expiry(&mut self, key: Vec<u8>, stored: Content, expires_at: Option<u64>) -> Result<()> {
        if expires_at.is_some_and(|at| at <= self.now) {
            return self.remove(&key).map(drop);
        }
        // Many clients set a value and then its expiry, and never change either.
        let is_renewal = stored.expires_at.is_some() && expires_at.is_some();
        let content = match stored.kind == Kind::String && is_renewal && self.may_page_renewed(stored.bytes()) {
            true => self.page(&key, Head::default(), &stored.text())?,
            false => stored,
        };
        self.store_content(key, Some(content.renewed(expires_at)));
        Ok(())
    }

    /// Whether a new value takes over the pages of the old one, because its expiry will probably be renewed too.
    pub(super) fn keeps_pages(&self, old: &Content, new: &Held) -> bool {
        let is_expiring_string = new.kind == Kind::String && new.expires_at.is_some_and(|at| at > self.now);
        old.is_renewed && old.is_paged() && is_expiring_string && self.may_page_renewed(new.value.len())
    }

    /// Stores a string in the pages of an `old` one.
    pub(super) fn replace_pages(&mut self, key: Vec<u8>, old: &Content, new: &Held) -> Result<()> {
        let head = old.to_collection().ok_or_else(damaged_head)?.head.clone();
        let mut content = self.atomically(|draft| draft.page(&key, head, &new.value))?;
        content.expires_at = new.expires_at;

        self.request.has_stored_pages = true;
        self.store_content(key, Some(content));
        Ok(())
    }

    /// Writes a whole string to the pages of a head. Returns the content for its key, without an expiry.
    fn page(&mut self, key: &[u8], mut head: Head, value: &[u8]) -> Result<Content> {
        self.request.has_paged_string = true;
        head.string_length.get_or_insert(0);
        parts::replace(self, key, &mut head, value)?;
        Ok(Content::of_head(Kind::List, head, Pace::default(), None))
    }

    fn may_page_renewed(&self, length: usize) -> bool {
        length > MAX_RENEWED_RECORD_BYTES && self.trees.writing == Writing::Patches
    }

    fn may_page_changed(&self, length: usize) -> bool {
        length > PART_BYTES && self.trees.writing == Writing::Patches
    }
}

/// A string of which a command needs only the length, some bytes or the expiry. A missing key is an empty string.
pub struct OpenString<'a, 's> {
    draft: &'a mut Draft<'s>,
    key: Vec<u8>,
    /// `None` if the key is missing.
    stored: Option<Content>,
    form: Form,
}

enum Form {
    /// The stored record has the bytes.
    Unchanged,
    Changed(Vec<u8>),
    Paged(Head),
}

impl<'a, 's> OpenString<'a, 's> {
    /// Opens the string of a key.
    ///
    /// # Errors
    /// [`Error::WrongType`], and the errors of the [`Source`](super::Source).
    pub fn open(draft: &'a mut Draft<'s>, key: &[u8]) -> Result<Self> {
        let stored = draft.content(key)?;
        let form = match &stored {
            Some(head) if head.is_paged() => Form::Paged(head.to_collection().ok_or_else(damaged_head)?.head.clone()),
            Some(other) if other.kind != Kind::String => return Err(Error::WrongType),
            _ => Form::Unchanged,
        };
        Ok(Self { draft, key: key.to_vec(), stored, form })
    }

    /// Whether the key existed when it was opened.
    #[must_use]
    pub fn exists(&self) -> bool {
        self.stored.is_some()
    }

    /// When the key expires.
    #[must_use]
    pub fn expires_at(&self) -> Option<u64> {
        self.stored.as_ref()?.expires_at
    }

    /// The number of bytes.
    #[must_use]
    pub fn length(&self) -> usize {
        match &self.form {
            Form::Unchanged => self.stored.as_ref().map_or(0, Content::bytes),
            Form::Changed(value) => value.len(),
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
            Form::Unchanged => Ok(self.stored.as_ref().map_or_else(Vec::new, |stored| stored.text()[range].to_vec())),
            Form::Changed(value) => Ok(value[range].to_vec()),
            Form::Paged(head) => parts::read(self.draft, &self.key, head, range),
        }
    }

    /// Whether the key exists, and has this value. A string of another length is not read.
    ///
    /// # Errors
    /// As [`Draft::get`].
    pub fn equals(&mut self, value: &[u8]) -> Result<bool> {
        Ok(self.exists() && self.length() == value.len() && self.read(0..value.len())? == value)
    }

    /// A number that depends only on the bytes of the string, which must not have been written since it was opened. A
    /// hot key keeps the number until it changes, so all callers must `compute` the same.
    ///
    /// # Errors
    /// The error of `compute`.
    pub fn summary<E>(
        &mut self,
        compute: impl FnOnce(&mut Self) -> std::result::Result<i64, E>,
    ) -> std::result::Result<i64, E> {
        let stored = self.stored.clone();
        let place = stored.as_ref().and_then(Content::summary);
        if let Some(known) = place.and_then(|place| place.get()) {
            return Ok(*known);
        }
        let number = compute(self)?;
        Ok(place.map_or(number, |place| *place.get_or_init(|| number)))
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
            Form::Unchanged => {
                let mut value = self.read(0..usize::MAX)?;
                parts::overwrite(&mut value, offset, bytes);
                self.form = Form::Changed(value);
            }
            Form::Changed(value) => parts::overwrite(value, offset, bytes),
            Form::Paged(head) => {
                self.draft.request.has_paged_string = true;
                parts::write(self.draft, &self.key, head, offset, bytes)?;
            }
        }
        Ok(())
    }

    /// Stores the written string. The caller checks the length of the key, and the [size](Draft::check_size) of the draft.
    ///
    /// # Errors
    /// As [`write`](Self::write).
    pub fn save(self) -> Result<()> {
        let expires_at = self.expires_at();
        let Self { draft, key, form, .. } = self;
        let mut content = match form {
            Form::Unchanged => return Ok(()),
            Form::Changed(value) if draft.may_page_changed(value.len()) => draft.page(&key, Head::default(), &value)?,
            Form::Changed(value) => Held::new(value, None).into(),
            Form::Paged(head) => Content::of_head(Kind::List, head, Pace::default(), None),
        };
        content.expires_at = expires_at;
        draft.store_content(key, Some(content));
        Ok(())
    }

    /// Stores the unwritten string with another expiry. A time in the past removes the key.
    ///
    /// # Errors
    /// As [`write`](Self::write).
    pub fn set_expiry(self, expires_at: Option<u64>) -> Result<()> {
        let Self { draft, key, stored, .. } = self;
        stored.map_or(Ok(()), |stored| draft.set_expiry(key, stored, expires_at))
    }
}
