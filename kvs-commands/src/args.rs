//! `Args` gives a command its arguments in order, and parses them with the errors of Redis.
//!
//! Invariant: a word becomes a [`Key`] only if the command's row declares it as a key, or declares computed keys. So a
//! command accesses only keys that are locked, and only those of its database.

use std::borrow::Cow;

use kvs_engine::database::{DATABASES, is_internal, split, stored_key};
use kvs_protocol::resp::{MAX_PATTERN_BYTES, Pattern};
use kvs_protocol::{ErrorCode, WireError};
use smallvec::SmallVec;

use crate::value::{Failure, Result};

/// An error message quotes at most this many bytes of a word.
pub(crate) const QUOTED_BYTES: usize = 64;

/// A list with an item for each word of a command needs no allocation up to this length.
pub(crate) const INLINE_WORDS: usize = 8;

/// Some words of a command.
pub(crate) type WordList<'a> = SmallVec<&'a [u8], INLINE_WORDS>;

/// Where the keys are among the words of a command. The command's name has position 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Keys {
    /// The position of the first key; 0 if the command has no key.
    pub(crate) first: usize,
    /// The position of the last key; -1 is the last word.
    pub(crate) last: isize,
    /// The distance from one key to the next.
    pub(crate) step: usize,
    /// Whether the command computes further keys, so that all keys must be locked.
    pub(crate) are_computed: bool,
}

pub(crate) const NO_KEY: Keys = Keys::at(0, 0, 0);
pub(crate) const ONE_KEY: Keys = Keys::at(1, 1, 1);
pub(crate) const TWO_KEYS: Keys = Keys::at(1, 2, 1);
pub(crate) const ALL_KEYS: Keys = Keys::at(1, -1, 1);

impl Keys {
    pub(crate) const fn at(first: usize, last: isize, step: usize) -> Self {
        Self { first, last, step, are_computed: false }
    }

    pub(crate) const fn and_computed(self) -> Self {
        Self { are_computed: true, ..self }
    }

    /// The positions of the keys in a command with this number of words.
    pub(crate) fn positions(self, words: usize) -> impl ExactSizeIterator<Item = usize> {
        (self.first..self.end(words)).step_by(self.step.max(1))
    }

    fn contains(self, position: usize, words: usize) -> bool {
        (self.first..self.end(words)).contains(&position) && (position - self.first).is_multiple_of(self.step)
    }

    /// The position after the last key.
    fn end(self, words: usize) -> usize {
        match usize::try_from(self.last) {
            Ok(0) => 0,
            Ok(last) => words.min(last + 1),
            Err(_) => words.saturating_add_signed(self.last + 1),
        }
    }
}

/// A key that a command may access.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Key<'a> {
    name: &'a [u8],
    stored: Cow<'a, [u8]>,
}

impl<'a> Key<'a> {
    /// The caller must see that its batch locks the key.
    pub(crate) fn new(database: u8, name: &'a [u8]) -> Self {
        Self { name, stored: stored_key(database, name) }
    }

    /// The key as the client names it.
    pub(crate) fn name(&self) -> &'a [u8] {
        self.name
    }

    /// The key in the store.
    pub(crate) fn stored(&self) -> &[u8] {
        &self.stored
    }
}

/// The arguments of a command that have not been read yet.
#[derive(Debug, Clone)]
pub(crate) struct Args<'a> {
    /// The name of the command's row.
    pub(crate) command: &'static str,
    pub(crate) database: u8,
    words: &'a [&'a [u8]],
    keys: Keys,
    /// The position of the next word.
    at: usize,
}

impl<'a> Args<'a> {
    /// The arguments in `words`, which begin with the name of the command and of its subcommand, if any.
    pub(crate) fn new(command: &'static str, keys: Keys, database: u8, words: &'a [&'a [u8]]) -> Self {
        Self { command, database, words, keys, at: if command.contains('|') { 2 } else { 1 } }
    }

    /// The arguments that are left, without reading them.
    pub(crate) fn rest(&self) -> &'a [&'a [u8]] {
        self.words.get(self.at..).unwrap_or_default()
    }

    /// The next argument, which the row's arity guarantees.
    pub(crate) fn word(&mut self) -> &'a [u8] {
        self.next().expect("the row's arity includes each required argument")
    }

    /// The next argument as a key.
    pub(crate) fn key(&mut self) -> Key<'a> {
        let is_declared = self.keys.contains(self.at, self.words.len());
        assert!(is_declared, "the row of {} must declare word {} as a key", self.command, self.at);
        Key::new(self.database, self.word())
    }

    /// All remaining arguments as keys.
    pub(crate) fn keys(mut self) -> impl Iterator<Item = Key<'a>> {
        std::iter::from_fn(move || (!self.rest().is_empty()).then(|| self.key()))
    }

    /// A key whose position is not fixed, or that is not a word of the command.
    pub(crate) fn computed_key<'k>(&self, name: &'k [u8]) -> Result<Key<'k>> {
        assert!(self.keys.are_computed, "the row of {} must declare computed keys", self.command);
        check_name(name)?;
        Ok(Key::new(self.database, name))
    }

    /// The next `count` arguments as computed keys.
    pub(crate) fn computed_keys(&mut self, count: i64) -> Result<Vec<Key<'a>>> {
        let names =
            usize::try_from(count).ok().and_then(|count| self.rest().get(..count)).ok_or_else(Failure::syntax)?;
        self.at += names.len();
        names.iter().map(|name| self.computed_key(name)).collect()
    }

    /// The key with the same name in another database.
    pub(crate) fn key_in(&self, database: u8, key: &Key<'a>) -> Key<'a> {
        assert!(self.keys.are_computed, "the row of {} must declare computed keys", self.command);
        Key::new(database, key.name)
    }

    /// The next argument in lower case, as the name of an option.
    pub(crate) fn option(&mut self) -> Option<String> {
        self.next().map(lower)
    }

    /// The argument of an option.
    pub(crate) fn value(&mut self) -> Result<&'a [u8]> {
        self.next().ok_or_else(Failure::syntax)
    }

    pub(crate) fn integer(&mut self) -> Result<i64> {
        integer(self.value()?)
    }

    /// The next argument as a whole number of at least `least`. `message` is the error for any other argument.
    pub(crate) fn at_least(&mut self, least: u64, message: &str) -> Result<u64> {
        let number = self.integer().ok().and_then(|number| u64::try_from(number).ok());
        number.filter(|number| *number >= least).ok_or_else(|| Failure::invalid(message))
    }

    /// The next argument as the number of a database.
    pub(crate) fn database_number(&mut self) -> Result<u8> {
        let (min, max) = (i32::MIN, i32::MAX);
        let too_wide = |_| Failure::invalid(format_args!("value is out of range, value must between {min} and {max}"));
        let number = i32::try_from(self.integer()?).map_err(too_wide)?;
        let number = u8::try_from(number).ok().filter(|number| *number < DATABASES);
        number.ok_or_else(|| Failure::invalid("DB index is out of range"))
    }

    /// The next argument as a glob pattern.
    pub(crate) fn pattern(&mut self) -> Result<Pattern> {
        let text = self.value()?;
        Pattern::new(text).ok_or_else(|| {
            let bytes = text.len();
            Failure::too_large(format_args!(
                "pattern of {bytes} bytes is larger than the limit of {MAX_PATTERN_BYTES} bytes"
            ))
        })
    }

    /// Refuses further arguments.
    pub(crate) fn end(&self) -> Result<()> {
        if self.rest().is_empty() { Ok(()) } else { Err(Failure::syntax()) }
    }
}

impl<'a> Iterator for Args<'a> {
    type Item = &'a [u8];

    fn next(&mut self) -> Option<&'a [u8]> {
        let word = self.words.get(self.at)?;
        self.at += 1;
        Some(word)
    }
}

/// Refuses a key that would be a key of another database in the store, or an internal key.
#[inline]
pub(crate) fn check_name(key: &[u8]) -> std::result::Result<(), WireError> {
    let message = match split(key).0 {
        0 if !is_internal(key) => return Ok(()),
        0 => "keys that begin with \\0kvs/page/ or \\0kvs/trash/ are reserved for collections".to_owned(),
        database => format!("keys that begin with \\0kvs/{database}/ are reserved for database {database}"),
    };
    Err(WireError::new(ErrorCode::InvalidRequest, message))
}

/// Parses a whole number like Redis: without leading zeros, spaces or a plus sign.
pub(crate) fn integer(word: &[u8]) -> Result<i64> {
    let is_canonical = matches!(word, b"0" | [b'1'..=b'9', ..] | [b'-', b'1'..=b'9', ..]);
    let number = std::str::from_utf8(word).ok().filter(|_| is_canonical).and_then(|text| text.parse().ok());
    number.ok_or_else(|| Failure::invalid("value is not an integer or out of range"))
}

/// Parses a floating-point number like Redis, which accepts `inf` but not `nan`.
pub(crate) fn float(word: &[u8]) -> Result<f64> {
    let number = std::str::from_utf8(word).ok().and_then(|text| text.parse::<f64>().ok());
    let is_overflow = |number: &f64| number.is_infinite() && word.iter().any(u8::is_ascii_digit);
    number
        .filter(|number| !number.is_nan() && !is_overflow(number))
        .ok_or_else(|| Failure::invalid("value is not a valid float"))
}

/// Truncates a word, and converts it to lower-case text.
pub(crate) fn lower(word: &[u8]) -> String {
    String::from_utf8_lossy(&word[..word.len().min(QUOTED_BYTES)]).to_ascii_lowercase()
}

/// Truncates and escapes a word for an error message.
pub(crate) fn quoted(word: &[u8]) -> String {
    word[..word.len().min(QUOTED_BYTES)].escape_ascii().to_string()
}
