//! Gives the text of an error the lifetime that the engine's errors need.

use std::collections::BTreeSet;
use std::sync::Mutex;

use crate::base::lock::Lock as _;

/// Interns a string for the lifetime of the process. The leak is bounded: the engine has only a few such strings, and a
/// shard has one for each slot and each address that has owned the slot.
pub(crate) fn intern(text: String) -> &'static str {
    static TEXTS: Mutex<BTreeSet<&'static str>> = Mutex::new(BTreeSet::new());
    let mut texts = TEXTS.locked();
    if let Some(known) = texts.get(text.as_str()) {
        return known;
    }
    let text: &'static str = text.leak();
    texts.insert(text);
    text
}
