//! Removes expired keys in the background, to free their space. Reads treat an expired key as missing even before it is
//! removed.
//!
//! The engine stores the expiry time of each key in a separate sled tree. A thread scans this tree repeatedly. The
//! thread pauses between scans, so that scanning takes about 5 % of its time, or 25 % while it finds expired keys.
//! It scans the tree of the hashes with expiring fields in the same way.

use std::sync::{PoisonError, RwLock};
use std::thread;
use std::time::{Duration, Instant};

use super::database::{Database, time_of};
use crate::execution::round::Work;
use crate::interface::completion::Completion;
use crate::interface::operation::Operation;

/// The minimum pause after a complete scan of the expiry tree.
const PAUSE: Duration = Duration::from_secs(1);
/// After a scan that found no expired key, the thread pauses for at least `scan duration * PAUSE_FACTOR`.
const PAUSE_FACTOR: u32 = 20;
/// Replaces `PAUSE_FACTOR` after a scan that removed keys. The factor is smaller because such a scan is slow: sled
/// takes several times longer to remove a key than to read one, even in batches.
const REMOVAL_PAUSE_FACTOR: u32 = 3;
/// The time limit of one scan. Closing the store waits for a scan in progress.
const MAX_SCAN_TIME: Duration = Duration::from_millis(100);
/// How many keys are removed together.
const KEYS_AT_ONCE: usize = 100;

/// The main loop of the expiry thread. Ends after the store is closed or poisoned.
pub(super) fn run(database: &RwLock<Option<Database>>) {
    let mut pause = PAUSE;
    let mut next_key = None;
    let mut next_hash = None;
    loop {
        thread::sleep(pause);
        let began = Instant::now();
        let database = database.read().unwrap_or_else(PoisonError::into_inner);
        let Some(database) = database.as_ref().filter(|database| database.queue.check().is_ok()) else { return };
        let has_removed = database.has_expiry() && remove_expired(database, &mut next_key);
        let has_trimmed = database.has_field_expiry() && trim_hashes(database, &mut next_hash);
        let factor = if has_removed || has_trimmed { REMOVAL_PAUSE_FACTOR } else { PAUSE_FACTOR };
        let shortest = if next_key.is_some() || next_hash.is_some() { Duration::ZERO } else { PAUSE };
        pause = shortest.max(began.elapsed() * factor);
    }
}

/// Removes expired keys, starting at `begin`. Sets `begin` to the key where the next scan continues, or to `None` at
/// the end of the tree. Returns whether any key had expired. Does not wait until the removals are durable.
fn remove_expired(database: &Database, begin: &mut Option<Vec<u8>>) -> bool {
    // Reading an expired key removes it, so submitting reads is enough. Errors can be ignored here. A fatal error
    // poisons the store, and after any other error the next scan finds the keys again.
    let remove = |reads| drop(database.run(&Work::Operation(Operation::all(reads)), &mut Some(Completion::call(drop))));
    let (began, now) = (Instant::now(), database.options.clock.now());
    let (mut reads, mut has_expired) = (Vec::new(), false);
    for entry in database.expiry.range(begin.take().unwrap_or_default()..) {
        let Ok((key, time)) = entry else { break };
        if began.elapsed() > MAX_SCAN_TIME {
            *begin = Some(key.to_vec());
            break;
        }
        if time_of(&time).is_some_and(|time| time <= now) {
            reads.push(Operation::Get { key: key.to_vec() });
            has_expired = true;
        }
        if reads.len() == KEYS_AT_ONCE {
            remove(std::mem::take(&mut reads));
        }
    }
    remove(reads);
    has_expired
}

/// Like [`remove_expired`], for the fields of hashes.
fn trim_hashes(database: &Database, begin: &mut Option<Vec<u8>>) -> bool {
    let began = Instant::now();
    let mut has_expired = false;
    for key in database.field_expiry.range(begin.take().unwrap_or_default()..).keys().map_while(Result::ok) {
        loop {
            if began.elapsed() > MAX_SCAN_TIME {
                *begin = Some(key.to_vec());
                return has_expired;
            }
            match database.trim(&key) {
                Ok(true) => has_expired = true,
                Ok(false) | Err(_) => break,
            }
        }
    }
    has_expired
}
