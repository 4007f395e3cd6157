//! Defines `Copy`, which sends the keys of the moving slots to the target while the source serves them.
//!
//! The index has no order of slots, and a page does not name its key. So a first scan sends the moving keys and collects
//! the ids in their heads, and a second scan sends the pages and trash with these ids. The [`Tracker`] names everything
//! that changes meanwhile. A large collection therefore does not lengthen the final pause.
//!
//! Invariants:
//! * a key is read after it has left the tracker, and batches are stored in their order. So the target ends with the
//!   last value of each key;
//! * the target gets the mark of a collection no later than any other part of it.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use kvs_engine::moving::{id_in_head, id_in_key, mark_key};
use kvs_engine::{Change, Held, KvStore};
use kvs_protocol::shards::Move;
use openraft::Instant as _;

use super::leader::{BATCH_KEYS, Failure, Leader, Pages, Pause, Result};
use super::link::Link;
use crate::base::lock::Lock as _;
use crate::base::tasks::{Instant, sleep, timeout};
use crate::ownership::tracker::Tracker;
use crate::peers::shard_messages::Ask;
use crate::storage::proposal::{Batch, Proposal};

/// A batch has at most this many bytes, unless it has only one key.
const BATCH_BYTES: usize = 256 * 1024;
/// The limits for the memory of the changed keys: the pause may begin below the first, the scans wait above the
/// second, and the move is aborted above the third.
const FEW_BYTES: usize = 16 * 1024;
const MANY_BYTES: usize = 8 * 1024 * 1024;
const TOO_MANY_BYTES: usize = 64 * 1024 * 1024;
/// The move is aborted if the target does not answer for this long.
const TARGET_TIMEOUT: Duration = Duration::from_secs(15);
const RETRY: Duration = Duration::from_millis(100);
/// After this many pauses that were too short, a pause may take twice as long.
const SHORT_PAUSES: u32 = 3;
/// The move is aborted after this many pauses that were too short.
const MAX_PAUSES: u32 = 10;

/// One attempt of a move. Its state survives a cancelled [`send_queued`](Self::send_queued).
pub(super) struct Copy<'a> {
    leader: &'a Leader,
    link: &'a mut Link,
    id: u64,
    plan: &'a Move,
    tracker: Arc<Tracker>,
    /// The keys to read and send.
    queued: VecDeque<Vec<u8>>,
    /// The batch that the target has not acknowledged yet.
    unacknowledged: Option<Ask>,
    batches: u64,
    records: u64,
}

impl<'a> Copy<'a> {
    /// Begins to track changes.
    pub(super) fn new(leader: &'a Leader, link: &'a mut Link, id: u64, plan: &'a Move) -> Self {
        let tracker = Arc::new(Tracker::new(plan.slots.clone()));
        *leader.ownership().tracker.locked() = Arc::downgrade(&tracker);
        Self { leader, link, id, plan, tracker, queued: VecDeque::new(), unacknowledged: None, batches: 0, records: 0 }
    }

    /// Copies everything. Returns the pause under which the copy is complete, and the number of batches.
    pub(super) async fn run(mut self) -> Result<(Pause, u64)> {
        self.deliver(Ask::Import { id: self.id, plan: self.plan.clone() }).await?;
        for mut pages in [Pages::of_keys(), Pages::of_collections()] {
            while let Some(keys) = pages.next(self.leader).await? {
                self.queued.extend(keys.into_iter().map(|(key, _)| key).filter(|key| self.tracker.is_moving(key)));
                if self.tracker.bytes() > MANY_BYTES {
                    self.queued.extend(self.tracker.take());
                }
                if self.queued.len() >= BATCH_KEYS / 2 {
                    self.send_queued(false).await?;
                }
            }
            self.send_queued(false).await?;
        }
        for attempt in 0..MAX_PAUSES {
            self.send_changes().await?;
            let limit = self.leader.node.own.timing.silence() * if attempt < SHORT_PAUSES { 1 } else { 2 };
            let pause = self.leader.pause().await;
            if timeout(limit, self.send_rest()).await.ok().transpose()?.is_some() {
                return Ok((pause, self.batches));
            }
            drop(pause);
            self.send_queued(false).await?;
            // The clients get at least half of the time.
            sleep(limit).await;
        }
        Err(Failure::Rejected(format!("shard {} stores the changes too slowly for a handover", self.plan.target)))
    }

    /// Sends the changed keys, for as long as they become fewer.
    async fn send_changes(&mut self) -> Result<()> {
        let mut limit_bytes = usize::MAX;
        while let bytes @ FEW_BYTES.. = self.tracker.bytes()
            && bytes < limit_bytes
        {
            limit_bytes = bytes / 4 * 3;
            self.queued.extend(self.tracker.take());
            self.send_queued(false).await?;
        }
        Ok(())
    }

    /// During the pause: applies the rounds in flight, and sends the last changes.
    async fn send_rest(&mut self) -> Result<()> {
        self.leader.commit(Batch::raw([]), ()).await?;
        self.queued.extend(self.tracker.take());
        self.send_queued(true).await
    }

    /// Sends all queued keys. With `ends_copy`, sends at least one batch, and tells the target which is the last.
    async fn send_queued(&mut self, ends_copy: bool) -> Result<()> {
        let mut owes_last = ends_copy;
        loop {
            if let Some(batch) = self.unacknowledged.clone() {
                self.deliver(batch).await?;
                self.unacknowledged = None;
                self.leader.ownership().note(|notes| notes.copied_records = Some(self.records));
            }
            if self.queued.is_empty() && !owes_last {
                return Ok(());
            }
            let keys: Vec<_> = self.queued.iter().take(BATCH_KEYS).cloned().collect();
            let changes = self.leader.read(move |store| read_batch(store, keys)).await?;
            self.queued.drain(..changes.len());
            let is_last = owes_last && self.queued.is_empty();
            (self.batches, self.records) = (self.batches + 1, self.records + changes.len() as u64);
            let keys = Proposal::new(Batch::raw(self.marks_for(&changes).into_iter().chain(changes)));
            self.unacknowledged = Some(Ask::Batch { id: self.id, number: self.batches, is_last, keys });
            owes_last &= !is_last;
        }
    }

    /// The marks that the target lacks for these changes.
    fn marks_for(&self, changes: &[Change]) -> Vec<Change> {
        let ids = changes.iter().filter_map(|(key, held)| id_in_key(key).or_else(|| id_in_head(held.as_ref()?)));
        ids.filter(|id| self.tracker.mark(*id)).map(|id| (mark_key(id), Some(Held::new(Vec::new(), None)))).collect()
    }

    /// Sends a request until the target's leader has answered it.
    async fn deliver(&mut self, request: Ask) -> Result<()> {
        let began = Instant::now();
        loop {
            if self.tracker.bytes() > TOO_MANY_BYTES {
                return Err(Failure::Rejected("the keys change faster than they are copied".to_owned()));
            }
            match self.link.send(request.clone()).await {
                Err(Failure::Interrupted(_)) if began.elapsed() < TARGET_TIMEOUT => sleep(RETRY).await,
                sent => {
                    return sent
                        .map_err(|it| Failure::Rejected(format!("shard {}: {}", self.plan.target, it.into_text())));
                }
            }
        }
    }
}

/// Reads the first keys, up to the size of a batch.
fn read_batch(store: &KvStore, keys: Vec<Vec<u8>>) -> kvs_engine::Result<Vec<Change>> {
    let (mut changes, mut bytes) = (Vec::new(), 0);
    for key in keys {
        let held = store.read(&key, true)?;
        bytes += key.len() + held.as_ref().map_or(0, |held| held.value.len());
        if bytes > BATCH_BYTES && !changes.is_empty() {
            break;
        }
        changes.push((key, held));
    }
    Ok(changes)
}
