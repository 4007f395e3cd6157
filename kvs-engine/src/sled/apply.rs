//! Applies operations to sled. Other threads see the effect at once, so the results of writes wait for the next fsync.
//! The result of a read that saw such a write waits for that fsync too.
//!
//! Invariants: a writer holds the lock of its key's shard from before the change is visible until its result is queued
//! and the key is marked as pending; a reader checks the shard after it has read the value, or holds the lock during
//! the read.

use std::sync::atomic::Ordering;

use ::sled::transaction::{TransactionError, Transactional as _};

use super::commit::Queued;
use super::{Inner, Opened};
use crate::completion::Completion;
use crate::decide::{Change, Draft, Held};
use crate::error::{Error, Result};
use crate::operation::{Operation, Outcome};

impl Inner {
    /// Applies an operation and delivers its result: at once, or through the queue after the next fsync.
    pub(super) fn submit(&self, operation: Operation, completion: Completion) {
        let mut completion = Some(completion);
        let result = self.apply(operation, &mut completion).transpose();
        // The completion runs code of the caller, so no lock may be held here.
        if let (Some(completion), Some(result)) = (completion, result) {
            completion.complete(result);
        }
    }

    /// Applies an operation to sled. Returns its result, or takes `completion`, queues the result and returns `None`.
    fn apply(&self, operation: Operation, completion: &mut Option<Completion>) -> Result<Option<Outcome>> {
        self.options.limits.check_operation(&operation)?;
        let opened = self.opened();
        let opened = opened.as_ref().ok_or(Error::Closed)?;
        self.queue.check()?;
        match operation {
            Operation::Get { key } if !self.has_expiry() => {
                let (value, is_pending) = self.read(opened, &key)?;
                self.finish_read(is_pending, Ok(Outcome::Value(value.map(|value| value.to_vec()))), completion)
            }
            operation => self.decide(opened, operation, completion),
        }
    }

    /// The value of a key that never expires, and whether the key has a change that is not durable.
    ///
    /// Reads the value first, and locks the shard afterwards. A writer holds that lock from before its change is
    /// visible until it has marked the key as pending. So if this read saw a change, either the key is marked as
    /// pending or the change is durable.
    pub(super) fn read(&self, opened: &Opened, key: &[u8]) -> Result<(Option<::sled::IVec>, bool)> {
        let value = self.guarded(|| opened.db.get(key))?;
        let hash = self.pending.hash(key);
        Ok((value, self.pending.lock(hash).contains(hash, self.queue.visible_generation())))
    }

    /// Locks all keys of an operation, computes the operation's result, and writes its changes atomically. Also removes
    /// the operation's expired keys, so that a key that was reported as missing can't reappear. The return value is the
    /// same as for [`apply`](Self::apply).
    pub(super) fn decide(
        &self,
        opened: &Opened,
        operation: Operation,
        completion: &mut Option<Completion>,
    ) -> Result<Option<Outcome>> {
        let mut keys: Vec<Vec<u8>> = operation.keys().into_iter().map(<[u8]>::to_vec).collect();
        keys.sort_unstable();
        keys.dedup();
        let hashes: Vec<u64> = keys.iter().map(|key| self.pending.hash(key)).collect();
        let mut shards = self.pending.lock_all(&hashes);

        let now = self.options.clock.now();
        let mut draft = Draft::new(self.options.limits, now);
        let mut expired = Vec::with_capacity(keys.len());
        let reads = !only_sets(&operation);
        for key in &keys {
            let held = if reads { self.held(opened, key)? } else { None };
            expired.push(held.as_ref().is_some_and(|held| held.is_expired(now)));
            draft.add(key, held.filter(|held| !held.is_expired(now)));
        }
        let result = draft.apply(operation);
        let changes = draft.changes().into_iter().zip(expired);
        let changes = changes.map(|(change, is_expired)| change.or(is_expired.then_some(Change::Remove)));
        let writes = keys.into_iter().zip(changes).filter_map(|(key, change)| change.map(|change| (key, change)));
        let writes: Vec<(Vec<u8>, Change)> = writes.collect();

        if writes.is_empty() {
            let is_pending =
                hashes.iter().any(|hash| shards.of(*hash).contains(*hash, self.queue.visible_generation()));
            return self.finish_read(is_pending, result, completion);
        }
        self.write(opened, &writes)?;
        let bytes_of = |(key, change): &(Vec<u8>, Change)| match change {
            Change::Set(held) => key.len() + held.value.len(),
            Change::Remove => key.len(),
        };
        let bytes = writes.iter().map(bytes_of).sum::<usize>() as u64;
        self.appended_bytes.fetch_add(bytes, Ordering::Relaxed);
        let generation =
            self.queue.push(completion.take().expect("the result is queued once"), result, &Queued::Write(bytes));
        for hash in writes.iter().map(|(key, _)| self.pending.hash(key)) {
            shards.of(hash).mark(hash, generation);
        }
        Ok(None)
    }

    /// The value and expiry of a key, unless it has expired. Locks the key's shard.
    pub(super) fn unexpired(&self, opened: &Opened, key: &[u8]) -> Result<Option<Held>> {
        let _shard = self.pending.lock(self.pending.hash(key));
        Ok(self.held(opened, key)?.filter(|held| !held.is_expired(self.options.clock.now())))
    }

    /// The value and expiry of a key, even if it has expired. If any key can expire, the caller must hold the lock of
    /// its shard.
    fn held(&self, opened: &Opened, key: &[u8]) -> Result<Option<Held>> {
        let Some(value) = self.guarded(|| opened.db.get(key))? else { return Ok(None) };
        let time = if self.has_expiry() { self.guarded(|| opened.expiry.get(key))? } else { None };
        let expires_at = time.and_then(|time| Some(u64::from_be_bytes(time[..].try_into().ok()?)));
        Ok(Some(Held { value: value.to_vec(), expires_at }))
    }

    fn write(&self, opened: &Opened, writes: &[(Vec<u8>, Change)]) -> Result<()> {
        if writes.iter().any(|(_, change)| matches!(change, Change::Set(Held { expires_at: Some(_), .. }))) {
            self.has_expiry.store(true, Ordering::SeqCst);
        }
        if !self.has_expiry() {
            let mut batch = ::sled::Batch::default();
            for (key, change) in writes {
                match change {
                    Change::Set(held) => batch.insert(&key[..], &held.value[..]),
                    Change::Remove => batch.remove(&key[..]),
                }
            }
            return self.guarded(|| opened.db.apply_batch(batch));
        }
        self.guarded(|| {
            let written = (&*opened.db, &opened.expiry).transaction(|(values, expiry)| {
                for (key, change) in writes {
                    match change {
                        Change::Set(held) => values.insert(&key[..], &held.value[..])?,
                        Change::Remove => values.remove(&key[..])?,
                    };
                    match change {
                        Change::Set(Held { expires_at: Some(at), .. }) => expiry.insert(&key[..], &at.to_be_bytes())?,
                        _ => expiry.remove(&key[..])?,
                    };
                }
                Ok(())
            });
            written.map_err(|(TransactionError::Storage(error) | TransactionError::Abort(error))| error)
        })
    }

    /// Queues the result of a read if it depends on a write that is not durable; otherwise, returns it.
    fn finish_read(
        &self,
        is_pending: bool,
        result: Result<Outcome>,
        completion: &mut Option<Completion>,
    ) -> Result<Option<Outcome>> {
        if !is_pending {
            return result.map(Some);
        }
        self.queue.push(completion.take().expect("the result is queued once"), result, &Queued::Read);
        Ok(None)
    }
}

/// Whether the operation does not depend on the current values of its keys.
fn only_sets(operation: &Operation) -> bool {
    match operation {
        Operation::Set { .. } => true,
        Operation::Batch(mutations) => mutations.iter().all(|mutation| mutation.value().is_some()),
        _ => false,
    }
}
