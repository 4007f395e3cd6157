//! Finds the queues that already have jobs when the server starts, or when a copy replaces its data. No change reports
//! them, and the index has no names, so the search reads the keys of the segments that have a list or a sorted set.
//!
//! Invariant: a search works for a quarter of its time, and for at most [`MAX_WORK_TIME`]. It therefore does not read
//! all of a store that is much larger than the memory. A queue that it misses is found at its next change.

use std::sync::Weak;
use std::time::{Duration, Instant};

use kvs_engine::limits::MAX_PAGE_KEYS;
use kvs_engine::{Backend, Kind, Scan};

use super::seconds::next_second;
use crate::shared::Shared;

const MAX_WORK_TIME: Duration = Duration::from_secs(60);
/// The pause after a page, as a multiple of its time.
const PAUSE_FACTOR: u32 = 3;

/// Runs until the task is aborted.
pub(super) async fn run(shared: &Shared, store: Weak<dyn Backend>) {
    let mut searched_copy = None;
    loop {
        next_second().await;
        let copy = Some(shared.handler.waiting().copies());
        let is_readable = || !shared.handler.server_info().group().has_lost_group();
        if searched_copy != copy && is_readable() && search(shared, &store).await.is_some() {
            searched_copy = copy;
        }
    }
}

/// `None` if a page has failed.
async fn search(shared: &Shared, store: &Weak<dyn Backend>) -> Option<()> {
    let (mut after, mut work_time) = (None, Duration::ZERO);
    while work_time < MAX_WORK_TIME {
        let (store, began) = (store.upgrade()?, Instant::now());
        let scan = Scan { after, values: false, only_queues: true, max_keys: MAX_PAGE_KEYS, ..Scan::default() };
        let read = tokio::task::spawn_blocking(move || store.scan_kinds(None, &scan)).await.ok()?;
        let (page, kinds) = match read {
            // The scrub reports damage, and a further search would meet it again.
            Err(kvs_engine::Error::Corruption { .. }) => break,
            read => read.ok()?,
        };

        for (entry, kind) in page.entries.iter().zip(kinds) {
            if matches!(kind, Kind::List | Kind::SortedSet) {
                shared.handler.waiting().changed_queues.record(&entry.key, kind);
            }
        }
        after = page.next;
        if after.is_none() {
            break;
        }
        work_time += began.elapsed();
        tokio::time::sleep(PAUSE_FACTOR * began.elapsed()).await;
    }
    Some(())
}
