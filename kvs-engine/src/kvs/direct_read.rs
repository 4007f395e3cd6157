//! Runs a *direct read*: a request that only reads named keys gets a draft of its own, which is then discarded. This
//! saves the round, the copy of the result, and the completion.
//!
//! Invariants:
//! * the result holds only if each record that was read is durable, and for a missing key the last removal in its shard;
//! * the keys stay locked during the read, so it sees each write completely or not at all;
//! * a direct read changes nothing. If it meets an expired key or field, its result does not hold.

use std::borrow::Cow;

use super::index::KeyHash;
use super::mutate::Writer;
use super::update::Updater;
use crate::error::Error;
use crate::execution::draft::{Draft, Writing};

/// Implements [`Backend::read_confirmed`](crate::Backend::read_confirmed).
pub(super) fn run(updater: &Updater, keys: &[Cow<'_, [u8]>], read: &mut dyn FnMut(&mut Draft<'_>)) -> bool {
    let Writer { reader, key_locks, .. } = &*updater.writer;
    if let [only] = keys {
        let hash = reader.index.hash(only);
        let _lock = key_locks.lock(hash);
        return run_locked(updater, |key| if key == &**only { hash } else { reader.index.hash(key) }, read);
    }

    let hashes: Vec<KeyHash> = keys.iter().map(|key| reader.index.hash(key)).collect();
    let _locks = key_locks.lock_some(&hashes);
    run_locked(updater, |key| reader.index.hash(key), read)
}

fn run_locked(updater: &Updater, hash_of: impl Fn(&[u8]) -> KeyHash, read: &mut dyn FnMut(&mut Draft<'_>)) -> bool {
    let reader = &updater.writer.reader;
    let mut source = |key: &[u8], wants_value| {
        let found = updater.writer.loader().find(hash_of(key), key, wants_value)?;
        // Any error ends the read, and no client sees it.
        if found.sequence <= reader.log.commit.visible_sequence() { Ok(found.content) } else { Err(Error::Closed) }
    };
    // The time is read under the locks, so the requests on a key have ascending times.
    let mut draft = Draft::new(&mut source, updater.limits, reader.clock.now());
    updater.share_cache(&mut draft, Writing::Nothing);

    read(&mut draft);
    draft.has_only_read()
}
