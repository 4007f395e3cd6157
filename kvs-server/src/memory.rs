//! Limits the total memory of all connections with a `MemoryPool`. A `MemoryReservation` is the share of one
//! connection. The limit is the setting `limits.inFlightBytes`, or a share of the [free memory](kvs_memory::Account) if
//! that is lower.
//!
//! The size of most Redis replies is known only after the command has run. So a command waits before it starts while
//! replies hold too much memory, and its own reply is always kept. Only replies count for that wait, because their memory
//! always returns: a client reads them, or is disconnected.
//!
//! Invariants: the pool counts the sum of all reservations; a reservation returns its bytes when it is dropped.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use kvs_memory::{ACCOUNT, caps};
use kvs_protocol::{ErrorCode, WireError};
use tokio::sync::Notify;
use tokio::sync::futures::OwnedNotified;

use crate::limits::{CONNECTION_ALLOWANCE_BYTES, SMALL_SHARE_BYTES};

/// Reservations grow and shrink in steps of this many bytes, so that threads seldom write to the shared counter.
const STEP_BYTES: usize = 16 * 1024;

/// Counts the memory that all connections have reserved (the bytes in flight), and limits it.
#[derive(Debug)]
pub(crate) struct MemoryPool {
    used: AtomicUsize,
    /// The part of `used` that holds replies.
    replies: AtomicUsize,
    /// Whether a connection holds the [overdraft](MemoryReservation::try_overdraw).
    has_overdraft: AtomicBool,
    setting_bytes: AtomicUsize,
    limit_bytes: AtomicUsize,
    /// Wakes the idle connections that hold memory.
    shortage: Arc<Notify>,
}

impl MemoryPool {
    pub(crate) fn new(setting_bytes: usize) -> Arc<Self> {
        Arc::new(Self {
            used: AtomicUsize::new(0),
            replies: AtomicUsize::new(0),
            has_overdraft: AtomicBool::new(false),
            setting_bytes: AtomicUsize::new(setting_bytes),
            limit_bytes: AtomicUsize::new(setting_bytes.min(caps::in_flight(0))),
            shortage: Arc::default(),
        })
    }

    /// Changes the setting. Existing reservations stay valid, even if their total exceeds the new limit.
    pub(crate) fn set_limit(&self, setting_bytes: usize) {
        self.setting_bytes.store(setting_bytes, Ordering::Relaxed);
        self.limit_bytes.store(setting_bytes.min(caps::in_flight(self.used_bytes())), Ordering::Relaxed);
        self.announce_if_short();
    }

    /// Adjusts the limit to the free memory.
    pub(crate) fn follow_account(&self) {
        if ACCOUNT.is_assigned() {
            // The limit falls only as fast as the memory returns. Beyond it, small commands and the overdraft would stop.
            let least_bytes = self.limit_bytes().min(self.used_bytes() / 5 * 4);
            let limit_bytes = caps::in_flight(self.used_bytes()).max(least_bytes);
            self.limit_bytes.store(limit_bytes.min(self.setting_bytes.load(Ordering::Relaxed)), Ordering::Relaxed);
        }
        self.announce_if_short();
    }

    /// Whether there is memory for another connection. The memory of this pool soon returns, so connections may take half
    /// of the kept memory in its place.
    pub(crate) fn admits_connection(&self) -> bool {
        ACCOUNT.has_free(ACCOUNT.kept_bytes() - self.used_bytes().min(ACCOUNT.kept_bytes() / 2))
    }

    /// Completes when memory runs short after this call.
    pub(crate) fn next_shortage(&self) -> OwnedNotified {
        Arc::clone(&self.shortage).notified_owned()
    }

    /// Completes each [`next_shortage`](Self::next_shortage).
    pub(crate) fn announce_shortage(&self) {
        self.shortage.notify_waiters();
    }

    fn announce_if_short(&self) {
        if self.is_short() {
            self.announce_shortage();
        }
    }

    pub(crate) fn used_bytes(&self) -> usize {
        self.used.load(Ordering::Relaxed)
    }

    pub(crate) fn limit_bytes(&self) -> usize {
        self.limit_bytes.load(Ordering::Relaxed)
    }

    /// Whether the pool is nearly used up. Connections then keep no spare buffers, and clients have less time to read
    /// responses.
    pub(crate) fn is_short(&self) -> bool {
        self.used_bytes() >= self.limit_bytes() / 8 * 7
    }

    /// Whether the pool is used up. Each connection may then have only a few pending requests.
    pub(crate) fn is_full(&self) -> bool {
        self.used_bytes() >= self.limit_bytes()
    }

    /// Whether a request may start whose reply is expected to have this size. Short replies wait last, so that a few
    /// stalled readers don't stop them.
    pub(crate) fn admits_reply(&self, bytes: usize) -> bool {
        let halves = if bytes > SMALL_SHARE_BYTES { 1 } else { 3 };
        !self.is_short() || self.replies.load(Ordering::Relaxed) < self.limit_bytes() / 2 * halves
    }

    /// Whether requests alone hold 150 % of the limit. Only open transactions keep that much for long.
    pub(crate) fn is_overrun_by_requests(&self) -> bool {
        self.used_bytes().saturating_sub(self.replies.load(Ordering::Relaxed)) >= self.limit_bytes() / 2 * 3
    }

    /// Reserves `bytes` for an item of size `item_bytes`, if there is room. As an exception, small items may take the
    /// pool 25% over its limit. Otherwise, a few stalled readers could block all other clients.
    fn try_take(&self, bytes: usize, item_bytes: usize) -> bool {
        self.follow_account();
        let limit_bytes = self.limit_bytes();
        let max_bytes = if item_bytes <= SMALL_SHARE_BYTES { limit_bytes + limit_bytes / 4 } else { limit_bytes };
        let has_room = self.used.fetch_add(bytes, Ordering::Relaxed) + bytes <= max_bytes;
        if !has_room {
            self.used.fetch_sub(bytes, Ordering::Relaxed);
        }
        self.announce_if_short();
        has_room
    }
}

/// The memory that one connection uses beyond its allowance, `CONNECTION_ALLOWANCE_BYTES`.
#[derive(Debug)]
pub(crate) struct MemoryReservation {
    pool: Arc<MemoryPool>,
    bytes: usize,
    reply_bytes: usize,
    has_overdraft: bool,
    waits_in_vain: bool,
}

impl MemoryReservation {
    pub(crate) fn new(pool: Arc<MemoryPool>) -> Self {
        Self { pool, bytes: 0, reply_bytes: 0, has_overdraft: false, waits_in_vain: false }
    }

    pub(crate) fn pool(&self) -> &MemoryPool {
        &self.pool
    }

    /// Whether the connection holds more than its allowance.
    pub(crate) fn is_beyond_allowance(&self) -> bool {
        self.bytes > 0
    }

    /// Adjusts the reservation to the total memory that the connection uses. The reservation may exceed the pool's
    /// limit, because the memory is already in use.
    pub(crate) fn set(&mut self, used_bytes: usize) {
        let before = self.bytes;
        adjust(&self.pool.used, &mut self.bytes, used_bytes);
        if self.bytes > before {
            self.pool.follow_account();
        }
    }

    /// Records how much of the used memory holds replies.
    pub(crate) fn set_replies(&mut self, reply_bytes: usize) {
        adjust(&self.pool.replies, &mut self.reply_bytes, reply_bytes);
    }

    /// Lets one connection at a time exceed the limit, to receive the rest of a request. Otherwise, connections with
    /// incomplete requests could fill the pool and wait for each other.
    pub(crate) fn try_overdraw(&mut self, used_bytes: usize) -> bool {
        let pool = &self.pool;
        self.has_overdraft = self.has_overdraft
            || pool.admits_reply(0)
                && !pool.is_overrun_by_requests()
                && !pool.has_overdraft.swap(true, Ordering::Relaxed);
        // The buffer has doubled, and the decoded request will be a copy of it.
        let needed_bytes = used_bytes / 2 * 3;
        let is_granted = self.has_overdraft && ACCOUNT.has_free(needed_bytes);
        let returning_bytes = 2 * pool.used_bytes().saturating_sub(self.bytes);
        self.waits_in_vain = self.has_overdraft && !ACCOUNT.has_free(needed_bytes.saturating_sub(returning_bytes));
        if is_granted {
            self.set(used_bytes);
        }
        is_granted
    }

    /// Whether the request with the overdraft would lack memory even if all other connections returned theirs.
    pub(crate) fn waits_in_vain(&self) -> bool {
        self.has_overdraft && self.waits_in_vain
    }

    pub(crate) fn end_overdraft(&mut self) {
        if std::mem::take(&mut self.has_overdraft) {
            self.pool.has_overdraft.store(false, Ordering::Relaxed);
        }
    }

    /// Grows the reservation to cover `used_bytes`, which includes a new item of size `item_bytes`. Returns `false` if
    /// the pool has no room for the item.
    pub(crate) fn try_set(&mut self, used_bytes: usize, item_bytes: usize) -> bool {
        let bytes = beyond_allowance(used_bytes);
        if bytes > self.bytes && !self.pool.try_take(bytes - self.bytes, item_bytes) {
            return false;
        }
        self.bytes = self.bytes.max(bytes);
        true
    }
}

impl Drop for MemoryReservation {
    fn drop(&mut self) {
        self.set(0);
        self.set_replies(0);
        self.end_overdraft();
    }
}

/// The error for a request whose value does not fit into the memory pool.
pub(crate) fn too_many_bytes() -> WireError {
    WireError::new(ErrorCode::Busy, "too many bytes in flight; try again later")
}

/// Changes one connection's `share` of a `total`.
fn adjust(total: &AtomicUsize, share: &mut usize, used_bytes: usize) {
    let bytes = beyond_allowance(used_bytes);
    if bytes != *share {
        total.fetch_add(bytes.wrapping_sub(std::mem::replace(share, bytes)), Ordering::Relaxed);
    }
}

fn beyond_allowance(used_bytes: usize) -> usize {
    used_bytes.saturating_sub(CONNECTION_ALLOWANCE_BYTES).next_multiple_of(STEP_BYTES)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_memory_above_the_allowance_counts_against_the_limit() {
        let pool = MemoryPool::new(64 * STEP_BYTES);
        let [mut small, mut large] = [0; 2].map(|_| MemoryReservation::new(Arc::clone(&pool)));
        assert!(small.try_set(CONNECTION_ALLOWANCE_BYTES, CONNECTION_ALLOWANCE_BYTES));
        assert_eq!(pool.used_bytes(), 0);
        let all_bytes = CONNECTION_ALLOWANCE_BYTES + 64 * STEP_BYTES;
        assert!(large.try_set(all_bytes, all_bytes) && pool.is_full());
        assert!(!small.try_set(2 * SMALL_SHARE_BYTES, 2 * SMALL_SHARE_BYTES), "the pool is full");
        assert!(small.try_set(2 * SMALL_SHARE_BYTES, SMALL_SHARE_BYTES), "a small item may exceed the limit");
        large.set(0);
        assert!(!pool.is_short() && small.try_set(all_bytes / 2, all_bytes / 2));
        drop((small, large));
        assert_eq!(pool.used_bytes(), 0);
    }
}
