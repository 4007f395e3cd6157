//! Defines `Loss`, which reports the keys and records that are lost in one damaged range of a file.

use serde::Serialize;

use crate::kvs::verify::Finding;

/// Describes what happens to a key that is still legible in a damaged range.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct KeyLoss {
    /// The key as text. A key that is not UTF-8 is shown as `key64:` followed by its base64. A key of another
    /// database than 0 begins with its number, as in `db3:`. The key was read from damaged bytes, so it may be wrong.
    pub key: String,
    /// Whether the damaged record removed the key.
    pub was_removal: bool,
    /// The state of the key in the repaired store.
    pub then: Then,
}

/// The state of a key in the repaired store if one of its records is damaged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Then {
    /// A newer record is intact, so nothing is lost.
    NothingIsLost,
    /// An older value reappears.
    OlderValue,
    /// A removed key reappears.
    RemovedKeyComesBack,
    /// The key is missing.
    Missing,
}

/// One damaged range of a file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Loss {
    /// The damage, as the verification reported it.
    #[serde(flatten)]
    pub finding: Finding,
    /// The lowest sequence that the range may have contained; 0 if unknown.
    pub first_sequence: u64,
    /// The highest sequence that the range may have contained; 0 if unknown.
    pub last_sequence: u64,
    /// The keys that are still legible in the range, with the effect on each of them.
    pub keys: Vec<KeyLoss>,
    /// Whether the range may also have held records whose keys are illegible. Such a key may lose its newest value, or
    /// reappear although it was removed.
    pub others: bool,
}

impl Loss {
    /// Whether the range may have held the newest record of a key.
    #[must_use]
    pub fn loses_data(&self) -> bool {
        self.others || self.keys.iter().any(|key| key.then != Then::NothingIsLost)
    }
}
