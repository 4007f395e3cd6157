//! Defines `Trim`, the program that removes the expired fields of hashes that no client uses.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};

use super::hash::Hash;
use crate::error::Result;
use crate::execution::draft::{Draft, version_of};
use crate::execution::program::Program;
use crate::interface::kind::Kind;
use crate::interface::operation::Outcome;
use crate::interface::text::Key;

/// The number of fields that one trim removes. Each changes another page, and a leader serves no client meanwhile.
pub const TRIMMED_FIELDS: u64 = 32;

/// Removes some expired fields of these stored keys. It also runs on a full disk.
#[derive(Debug, Clone)]
pub struct Trim(pub Vec<Vec<u8>>);

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Json {
    trim: Vec<Key>,
}

impl Trim {
    /// The outcome if expired fields are left.
    pub(crate) const UNFINISHED: Outcome = Outcome::Stored(false);
    /// The number of keys that a trim should have. Each repetition reads them again.
    pub(crate) const MAX_KEYS: usize = 32;

    /// Decodes the JSON that members exchange; `None` for another program.
    #[must_use]
    pub fn from_json(json: &RawValue) -> Option<Self> {
        let Json { trim } = serde_json::from_str(json.get()).ok()?;
        Some(Self(trim.into_iter().map(|Key(key)| key).collect()))
    }

    /// The inverse of [`from_json`](Self::from_json).
    pub(crate) fn to_json(&self) -> Box<RawValue> {
        to_raw_value(&Json { trim: self.0.iter().cloned().map(Key).collect() }).expect("keys can be written as JSON")
    }

    fn trim(&self, draft: &mut Draft<'_>) -> Result<Outcome> {
        let mut allowed = TRIMMED_FIELDS;
        for key in &self.0 {
            if draft.peek(key)?.is_some_and(|held| held.kind == Kind::Hash) {
                let mut hash = Hash::open(draft, key)?;
                allowed -= hash.trim(allowed)?;
                if hash.has_hidden() {
                    return Ok(Self::UNFINISHED);
                }
            }
        }
        Ok(Outcome::Done)
    }
}

impl Program for Trim {
    fn keys(&self) -> Option<Vec<Cow<'_, [u8]>>> {
        Some(self.0.iter().map(|key| Cow::Borrowed(&key[..])).collect())
    }

    fn is_read_only(&self) -> bool {
        false
    }

    fn run(&self, draft: &mut Draft<'_>) -> Result<Outcome> {
        draft.atomically(|draft| self.trim(draft))
    }
}

/// The version of a key after a trim. So a field that expires between two calls changes the version.
///
/// # Errors
/// The errors of the draft.
pub fn trimmed_version(draft: &mut Draft<'_>, key: &[u8]) -> Result<u64> {
    let mut held = draft.stored(key)?;
    if held.as_ref().is_some_and(|held| held.has_expired_fields(draft.now())) {
        Trim(vec![key.to_vec()]).run(draft)?;
        held = draft.stored(key)?;
    }
    Ok(version_of(held.as_ref()))
}
