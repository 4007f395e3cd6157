//! `Updater` applies operations that depend on the current values of their keys: conditional sets, takes (get and
//! remove), updates and transactions. It locks the keys' index shards, reads the values, and appends the changes to the
//! log. Before the first write with an expiry, it also raises the format version in the manifest.
//!
//! Invariant: a response that reports an expired key as missing waits until the key's removal is durable. Otherwise,
//! the key could reappear after a crash, if the system clock went backwards.

use super::batch::{EncodedBatch, find_and_lock_all};
use super::index::KeyHash;
use super::mutate::{PENDING, Writer};
use super::record::Write;
use super::response::respond_when_visible;
use crate::completion::Completion;
use crate::decide::Draft;
use crate::error::{Error, Result};
use crate::limits::Limits;
use crate::operation::{Operation, Outcome};
use crate::sync::Arc;

#[derive(Clone)]
pub(super) struct Updater {
    pub(super) writer: Arc<Writer>,
    pub(super) limits: Limits,
    /// Whether the store was opened read-only. A read-only store treats expired keys as missing, but does not remove
    /// them.
    pub(super) is_read_only: bool,
}

impl Updater {
    /// Locks all keys of an operation, computes the operation's result, and writes its changes atomically.
    pub(super) fn decide(&self, operation: Operation, completion: Completion) {
        let mut completion = Some(completion);
        let draft = Draft::new(self.limits, self.writer.reader.clock.now());
        let wants_values = !needs_no_value(&operation);
        let keys = operation.keys().into_iter().map(<[u8]>::to_vec).collect();
        let act = |draft: &mut Draft| draft.apply(operation);
        let decided = self.decide_locked(keys, wants_values, draft, act, false, &mut completion);
        self.writer.refuse(decided, completion);
    }

    /// See [`KvStore::apply`](crate::KvStore::apply).
    pub(super) fn apply(&self, operations: Vec<Operation>, now: u64, limits: Limits) -> Result<Vec<Result<Outcome>>> {
        let wants_values = !operations.iter().all(needs_no_value);
        let keys = operations.iter().flat_map(Operation::keys).map(<[u8]>::to_vec).collect();
        let mut results = Vec::with_capacity(operations.len());
        let act = |draft: &mut Draft| {
            results.extend(operations.into_iter().map(|operation| draft.apply(operation)));
            Ok(Outcome::Done)
        };
        let mut completion = Some(Completion::call(drop));
        self.decide_locked(keys, wants_values, Draft::new(limits, now), act, true, &mut completion)?;
        Ok(results)
    }

    /// Locks the keys, adds their values to `draft` (an in-memory working copy), calls `act` and writes the draft's
    /// changes. If `uses_ballast` is true, the changes may use the space that is reserved for removals. After an error,
    /// nothing is written.
    fn decide_locked(
        &self,
        mut keys: Vec<Vec<u8>>,
        wants_values: bool,
        mut draft: Draft,
        act: impl FnOnce(&mut Draft) -> Result<Outcome>,
        uses_ballast: bool,
        completion: &mut Option<Completion>,
    ) -> Result<()> {
        let reader = &self.writer.reader;
        keys.sort_unstable();
        keys.dedup();
        let keys: Vec<&[u8]> = keys.iter().map(|key| &key[..]).collect();
        let hashes: Vec<KeyHash> = keys.iter().map(|key| reader.index.hash(key)).collect();
        let (mut found, shards) = find_and_lock_all(reader, &keys, &hashes, wants_values)?;

        keys.iter().zip(&mut found).for_each(|(key, found)| draft.add(key, found.held.take()));
        let result = act(&mut draft);
        let (is_changed, changes) = (draft.is_changed(), draft.changes());

        let (mut writes, mut written_hashes, mut places) = (Vec::new(), Vec::new(), Vec::new());
        for (key, held) in &changes {
            let number = keys.binary_search(&&key[..]).expect("an operation changes only its own keys");
            let (value, expires_at) =
                held.as_ref().map_or((None, None), |held| (Some(&held.value[..]), held.expires_at));
            writes.push(Write { key, value, expires_at });
            written_hashes.push(hashes[number]);
            places.push(found[number].place);
        }
        if writes.is_empty() || self.is_read_only {
            drop(shards);
            let sequence = found.iter().map(|found| found.sequence).max().unwrap_or(0);
            respond_when_visible(&reader.log, sequence, result, completion.take().expect(PENDING));
            return Ok(());
        }
        if writes.iter().any(|write| write.expires_at.is_some()) {
            reader.log.allow_expiry()?;
        }
        let batch = EncodedBatch::of(&writes, &written_hashes, uses_ballast);
        match self.writer.write_all(&batch, places.into_iter(), shards, result.clone(), completion) {
            // The only writes were removals of expired keys, and the log has no room for them. The operation still
            // succeeds, and treats these keys as missing.
            Err(Error::NoSpace | Error::TooManyFiles) if !is_changed => {
                completion.take().expect(PENDING).complete(result);
                Ok(())
            }
            written => written,
        }
    }
}

/// Whether the operation does not depend on the value of its key.
fn needs_no_value(operation: &Operation) -> bool {
    matches!(
        operation,
        Operation::Set { .. } | Operation::SetIf { old: false, .. } | Operation::Remove { .. } | Operation::Batch(_)
    )
}
