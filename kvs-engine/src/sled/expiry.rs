//! Removes expired keys in the background, to free their space. Readers do not depend on this removal.
//!
//! sled keeps the expiry times in a tree of their own, by key. A thread scans this tree repeatedly. The thread pauses
//! between scans, so that scanning takes about 5 % of its time, or 25 % while it finds expired keys.

use std::sync::Weak;
use std::sync::atomic::Ordering;
use std::thread;
use std::time::{Duration, Instant};

use super::{Inner, Opened};
use crate::completion::Completion;
use crate::operation::Operation;

/// The shortest pause after the whole tree was read.
const PAUSE: Duration = Duration::from_secs(1);
/// After a scan that found no expired key, the thread pauses for at least this many times the duration of the scan.
const PAUSE_FACTOR: u32 = 20;
/// Replaces `PAUSE_FACTOR` after a scan that removed keys. Removing a key takes sled several times as long as reading
/// it, however many keys are removed together.
const REMOVAL_PAUSE_FACTOR: u32 = 3;
/// The time limit of one scan. Closing the store waits for a scan in progress.
const MAX_SCAN_TIME: Duration = Duration::from_millis(100);
/// How many keys are removed together.
const KEYS_AT_ONCE: usize = 100;

impl Inner {
    /// The loop of the thread. Ends after the store is closed.
    pub(super) fn remove_expired_keys(store: &Weak<Self>) {
        let (mut pause, mut begin) = (PAUSE, None);
        loop {
            thread::sleep(pause);
            let Some(inner) = store.upgrade() else { return };
            let began = Instant::now();
            let opened = inner.opened();
            let Some(opened) = opened.as_ref().filter(|_| inner.queue.check().is_ok()) else { return };
            let has_removed = inner.has_expiry() && inner.remove_expired(opened, &mut begin);
            let factor = if has_removed { REMOVAL_PAUSE_FACTOR } else { PAUSE_FACTOR };
            let shortest = if begin.is_some() { Duration::ZERO } else { PAUSE };
            pause = shortest.max(began.elapsed() * factor);
        }
    }

    /// Whether the store may have keys that expire.
    pub(super) fn has_expiry(&self) -> bool {
        self.has_expiry.load(Ordering::SeqCst)
    }

    /// Removes expired keys from `begin` on, and sets `begin` to the key at which to continue, or to `None` at the end
    /// of the tree. Returns whether a key had expired.
    fn remove_expired(&self, opened: &Opened, begin: &mut Option<Vec<u8>>) -> bool {
        let (began, now) = (Instant::now(), self.options.clock.now());
        let (mut expired, mut has_expired) = (Vec::new(), false);
        for entry in opened.expiry.range(begin.take().unwrap_or_default()..) {
            let Ok((key, time)) = entry else { break };
            if began.elapsed() > MAX_SCAN_TIME {
                *begin = Some(key.to_vec());
                break;
            }
            if <[u8; 8]>::try_from(&time[..]).is_ok_and(|time| u64::from_be_bytes(time) <= now) {
                expired.push(key.to_vec());
                has_expired = true;
            }
            if expired.len() == KEYS_AT_ONCE {
                self.remove_if_expired(opened, std::mem::take(&mut expired));
            }
        }
        self.remove_if_expired(opened, expired);
        has_expired
    }

    /// Removes those of the keys that have expired. It does so by reading them, because a read removes an expired key.
    /// Does not wait until the removals are durable.
    fn remove_if_expired(&self, opened: &Opened, keys: Vec<Vec<u8>>) {
        // A fatal error poisons the store. After any other error, the next search finds the keys again.
        let _ = self.decide(opened, Operation::get_all(keys), &mut Some(Completion::call(drop)));
    }
}
