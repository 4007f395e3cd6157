//! Defines `Retire`, the program that replaces the journal of an idle collection by images. So only busy collections
//! have a journal, and the others are read without loading one.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};

use crate::error::Result;
use crate::execution::draft::Draft;
use crate::execution::program::Program;
use crate::interface::operation::Outcome;

/// Retires the oldest records in the journal of this stored key. It changes no element, and makes no event.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Retire {
    /// The key of the collection.
    #[serde(rename = "retire", with = "crate::interface::text")]
    pub key: Vec<u8>,
}

impl Retire {
    /// Decodes the JSON that members exchange; `None` for another program.
    #[must_use]
    pub fn from_json(json: &RawValue) -> Option<Self> {
        serde_json::from_str(json.get()).ok()
    }

    /// The inverse of [`from_json`](Self::from_json).
    pub(crate) fn to_json(&self) -> Box<RawValue> {
        to_raw_value(self).expect("a key can be serialized")
    }
}

impl Program for Retire {
    fn keys(&self) -> Option<Vec<Cow<'_, [u8]>>> {
        Some(vec![Cow::Borrowed(&self.key)])
    }

    fn is_read_only(&self) -> bool {
        false
    }

    fn run(&self, draft: &mut Draft<'_>) -> Result<Outcome> {
        draft.retire_journal(&self.key).map(|()| Outcome::Done)
    }
}
