//! Defines `FlushStep`, the program that removes what a [flush](super::flushes) has left in a store.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};

use crate::error::Result;
use crate::execution::draft::Draft;
use crate::execution::flushes::{Flush, SWEPT_CHANNEL};
use crate::execution::program::Program;
use crate::interface::operation::Outcome;
use crate::interface::text::Key;

/// One step of a sweep. It also runs on a full disk, and can be repeated at any time.
#[derive(Debug, Clone)]
pub struct FlushStep(pub(crate) Removal);

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum Removal {
    /// Removes the hidden ones among these stored keys.
    #[serde(rename = "removeFlushed")]
    Keys(Vec<Key>),
    /// Removes the record of a flush that hides no more keys.
    #[serde(rename = "endFlush")]
    Record(Flush),
}

impl FlushStep {
    /// Decodes the JSON that members exchange; `None` for another program.
    #[must_use]
    pub fn from_json(json: &RawValue) -> Option<Self> {
        serde_json::from_str(json.get()).ok().map(Self)
    }

    /// The inverse of [`from_json`](Self::from_json).
    pub(crate) fn to_json(&self) -> Box<RawValue> {
        to_raw_value(&self.0).expect("keys and numbers can be written as JSON")
    }
}

impl Program for FlushStep {
    fn keys(&self) -> Option<Vec<Cow<'_, [u8]>>> {
        Some(match &self.0 {
            Removal::Keys(keys) => keys.iter().map(|Key(key)| key.into()).collect(),
            Removal::Record(flush) => vec![flush.record_key().into()],
        })
    }

    fn is_read_only(&self) -> bool {
        false
    }

    fn run(&self, draft: &mut Draft<'_>) -> Result<Outcome> {
        match &self.0 {
            Removal::Keys(keys) => keys.iter().try_for_each(|Key(key)| draft.sweep(key))?,
            Removal::Record(flush) => end(draft, flush)?,
        }
        Ok(Outcome::Done)
    }
}

/// The step of a former leader may arrive when the key already has the record of a later flush.
fn end(draft: &mut Draft<'_>, flush: &Flush) -> Result<()> {
    let key = flush.record_key();
    if draft.stored(&key)?.is_some_and(|record| Flush::of_record(&key, &record.value).as_ref() == Some(flush)) {
        draft.put_head(key, None)?;
        draft.publish(SWEPT_CHANNEL.to_vec(), Vec::new());
    }
    Ok(())
}
