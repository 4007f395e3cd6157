//! `HoldIndex` reads the hash `kvs:redeliver` of each database, which lists the queues with holds, and keeps it true.
//!
//! Invariants:
//! * a database without that hash costs one lookup in this server's memory, and no request;
//! * a queue with holds enters the index within a pass, even if a client has written the holds, or has deleted the index;
//! * a queue without holds and abandoned jobs leaves the index within seconds, so the hash does not outlast the holds.

use std::collections::{BTreeMap, BTreeSet};

use futures::future::join_all;
use kvs_commands::holds::{Holds, Page, Queue};
use kvs_commands::{Batch, Failure};
use kvs_engine::database::stored_key;
use kvs_protocol::limits::DATABASES;
use kvs_protocol::queues::{HOLD_INDEX, held_key};

use crate::shared::Shared;
use crate::waiting::written_holds::MAX_QUEUES;

/// A queue leaves the index after this many passes without a hold. The wait saves a busy queue two writes for each job,
/// and lets the followers count its last returns.
const PASSES_UNTIL_REMOVAL: u32 = 3;
/// This many changes are submitted together, so that they share a commit.
const CHANGES_AT_ONCE: usize = 64;

pub(super) struct HoldIndex<'a> {
    shared: &'a Shared,
    /// The queues of the last pass, each with its number of passes without a hold.
    unused_passes: BTreeMap<Queue, u32>,
    /// The queues that the last pass has failed to add.
    missing: BTreeSet<Queue>,
}

impl<'a> HoldIndex<'a> {
    pub(super) fn new(shared: &'a Shared) -> Self {
        Self { shared, unused_passes: BTreeMap::new(), missing: BTreeSet::new() }
    }

    /// The databases that may have an index.
    pub(super) fn databases(&self) -> Vec<u8> {
        (0..DATABASES).filter(|database| self.may_exist(*database, HOLD_INDEX)).collect()
    }

    /// The queues in the index of a database.
    pub(super) async fn list(&self, database: u8) -> Result<Vec<Holds>, Failure> {
        let mut queues = Vec::new();
        let mut cursor = 0;
        loop {
            let page = Page::of(self.shared.run_own(|scripts| Batch::list_holds(database, cursor, scripts)).await?)?;
            queues.extend(page.queues);
            cursor = page.next;
            if cursor == 0 {
                return Ok(queues);
            }
        }
    }

    /// Adds the queues that the `listed` ones lack. The leader also removes the unused ones.
    pub(super) async fn update(&mut self, listed: &[Holds], is_leader: bool) {
        let written = self.shared.handler.waiting().written_holds.take();
        let before = std::mem::take(&mut self.unused_passes);
        for holds in listed {
            let is_unused = holds.is_unused() && !written.contains(&holds.queue);
            let passes = if is_unused { before.get(&holds.queue).map_or(1, |it| it.saturating_add(1)) } else { 0 };
            self.unused_passes.insert(holds.queue.clone(), passes);
        }

        let mut missing = std::mem::take(&mut self.missing);
        missing.extend(written.into_iter().chain(before.into_keys()));
        missing.retain(|it| !self.unused_passes.contains_key(it) && self.may_exist(it.database, &held_key(&it.name)));
        let failed = self.index(missing.into_iter().collect()).await;
        self.missing = failed.into_iter().take(MAX_QUEUES).collect();

        if is_leader {
            let unused = self.unused_passes.iter().filter(|(_, passes)| **passes >= PASSES_UNTIL_REMOVAL);
            let unused = unused.map(|(queue, _)| queue.clone()).collect();
            // After a failure, the next pass lists the queue again.
            self.index(unused).await;
        }
    }

    /// Adds or removes each queue, as its keys require. Returns the queues for which that has failed.
    async fn index(&self, queues: Vec<Queue>) -> Vec<Queue> {
        let mut failed = Vec::new();
        for some in queues.chunks(CHANGES_AT_ONCE) {
            let mut requests = Vec::new();
            for queue in some {
                requests.push(self.shared.run_own(|scripts| Batch::index_queue(queue, scripts)));
            }

            for (queue, result) in some.iter().zip(join_all(requests).await) {
                if result.map_err(Failure::from).and_then(Batch::check).is_err() {
                    failed.push(queue.clone());
                }
            }
        }
        failed
    }

    fn may_exist(&self, database: u8, key: &[u8]) -> bool {
        self.shared.handler.value_bytes(&stored_key(database, key)) > 0
    }
}
