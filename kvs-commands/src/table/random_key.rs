//! Chooses the reply to `RANDOMKEY`, inside and outside of transactions.

use std::hash::{BuildHasher as _, RandomState};

use kvs_engine::KeyPage;

use super::collections::DEFAULT_COUNT;
use crate::value::{Result, Value};

/// Chooses one of the offered keys, each with the same chance, however often it is offered.
#[derive(Default)]
pub(super) struct RandomKey {
    hasher: RandomState,
    /// The key with the lowest hash so far.
    chosen: Option<(u64, Vec<u8>)>,
}

impl RandomKey {
    pub(super) fn offer(&mut self, key: Vec<u8>) {
        let hash = self.hasher.hash_one(&key);
        if self.chosen.as_ref().is_none_or(|(lowest, _)| hash < *lowest) {
            self.chosen = Some((hash, key));
        }
    }

    pub(super) fn into_reply(self) -> Value {
        Value::bytes_or_nil(self.chosen.map(|(_, key)| key))
    }
}

/// One of the first keys of a scan that begins at the cursor `start`, and continues at the beginning after its end. The
/// gaps between keys differ, so the very first key would favour those behind long gaps.
pub(super) fn near(start: u64, mut read_page: impl FnMut(u64) -> Result<KeyPage>) -> Result<Value> {
    let mut choice = RandomKey::default();
    let mut offered = 0;
    for mut cursor in [start, 0] {
        while offered < DEFAULT_COUNT {
            let (keys, next) = read_page(cursor)?;
            for key in keys.into_iter().take(DEFAULT_COUNT - offered) {
                choice.offer(key);
                offered += 1;
            }
            if next == 0 {
                break;
            }
            cursor = next;
        }
    }
    Ok(choice.into_reply())
}
