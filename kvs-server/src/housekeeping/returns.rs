//! Lists the holds of jobs once a second, for the metrics and for `/status`, and returns the jobs that no worker has
//! confirmed in time. The settings of the server do not matter, so a restore or a removed name strands no job.

use std::time::Instant;

use kvs_commands::holds::{Fate, Holds, Owner};
use kvs_commands::{Batch, Failure};
use kvs_engine::LogThrottle;
use kvs_protocol::ErrorCode;
use kvs_protocol::group_view::GroupView;
use kvs_protocol::shards::Slots;

use super::hold_ages::{Due, HoldAges, Listing, MAX_RETURNS};
use super::hold_index::HoldIndex;
use super::seconds::next_second;
use crate::shared::Shared;
use crate::shared::redelivery::Redelivery;

/// Runs until the task is aborted.
pub(super) async fn run(shared: &Shared) {
    let Some(redelivery) = shared.redelivery.get() else { return };
    let mut sweeper = Sweeper {
        shared,
        redelivery,
        index: HoldIndex::new(shared),
        ages: HoldAges::new(redelivery.owner),
        failures: LogThrottle::default(),
        has_warned_of_shards: false,
    };
    loop {
        sweeper.pass().await;
        next_second().await;
    }
}

struct Sweeper<'a> {
    shared: &'a Shared,
    redelivery: &'a Redelivery,
    index: HoldIndex<'a>,
    ages: HoldAges,
    failures: LogThrottle,
    has_warned_of_shards: bool,
}

impl Sweeper<'_> {
    async fn pass(&mut self) {
        let server = self.shared.handler.server_info();
        let group = server.group();
        self.redelivery.absence.record(&group, Instant::now());
        if group.has_lost_group() || group.is_sealed() {
            return self.ages.restart();
        }
        if server.shards.as_ref().is_some_and(|shards| shards.is_split() && shards.status().slots != Slots::all()) {
            return self.warn_of_shards();
        }

        let (mut queues, mut is_complete) = (Vec::new(), true);
        for database in self.index.databases() {
            match self.index.list(database).await {
                Ok(listed) => queues.extend(listed),
                Err(failure) => {
                    self.report(database, "cannot read the hash kvs:redeliver, so no held job returns", &failure);
                    is_complete = false;
                }
            }
        }

        let used_keys = queues.iter().flat_map(|holds| holds.used_keys().map(|key| (holds.queue.database, key)));
        self.shared.handler.scripts().job_keys.set_used(used_keys, Instant::now());

        queues.iter().for_each(|holds| self.shared.handler.waiting().changed_queues.recognize(&holds.queue));
        let started = queues.iter().flat_map(Holds::started);
        for receipt in started.filter(|receipt| receipt.owner() == Some(self.redelivery.owner)) {
            self.redelivery.confirm(receipt);
        }

        // The lists may have waited for an election.
        let group = server.group();
        if is_complete {
            self.shared.metrics.holds.set(&queues, group.may_write());
        }

        self.ages.set_follows(!group.may_write());
        let due = self.ages.pass(Self::listing(&queues, &group));
        for of_queue in due.chunk_by(|one, next| one.receipt.queue == next.receipt.queue) {
            self.return_jobs(of_queue).await;
        }
        self.index.update(&queues, group.may_write()).await;
    }

    /// An import can bring an index to a shard that lacks the slots of its queues.
    fn warn_of_shards(&mut self) {
        let shards = self.shared.handler.server_info().shards.as_ref();
        let serves = shards.is_some_and(|shards| !shards.status().slots.is_empty());
        if serves
            && !self.has_warned_of_shards
            && let Some(&database) = self.index.databases().first()
        {
            self.has_warned_of_shards = true;
            tracing::warn!(
                database,
                "held jobs do not return in a store with several shards; for each queue in the hash kvs:redeliver, push \
                 the values of {{KEY}}:held to the queue, and then delete these hashes"
            );
        }
    }

    fn listing(queues: &[Holds], group: &GroupView) -> Listing {
        let unconfirmed = |holds: &Holds| (holds.queue.clone(), holds.returned.saturating_add(holds.abandoned));
        Listing {
            receipts: queues.iter().flat_map(Holds::receipts).collect(),
            unconfirmed: queues.iter().map(unconfirmed).collect(),
            peers: group.peers.iter().map(|peer| Owner::at(peer)).collect(),
        }
    }

    /// Returns the due jobs of one queue, one after the other, which keeps their order.
    async fn return_jobs(&self, due: &[Due]) {
        let queue = &due[0].receipt.queue;
        let (database, key, aside) = (queue.database, queue.name.escape_ascii(), queue.abandoned());
        let (mut returned, mut abandoned, mut has_other_type) = (0, 0, false);
        for Due { receipt, has_returned_too_often } in due {
            if self.redelivery.is_confirmed(receipt) {
                continue;
            }
            let ran =
                self.shared.run_own(|scripts| Batch::return_hold(receipt, *has_returned_too_often, scripts)).await;
            match ran.map_err(Failure::from).and_then(Fate::of) {
                Ok(Fate::Confirmed) => {}
                Ok(Fate::Returned) => returned += 1,
                Ok(Fate::Abandoned) => {
                    abandoned += 1;
                    has_other_type |= !has_returned_too_often;
                }
                Err(failure) if matches!(failure.code, ErrorCode::NoLeader | ErrorCode::OutcomeUnknown) => break,
                Err(failure) => {
                    let message = format!("cannot move a held job to {key} or to {}", aside.escape_ascii());
                    self.report(database, &message, &failure);
                }
            }
        }

        if returned > 0 {
            tracing::info!(database, jobs = returned, "returned jobs to {key}, because no worker has confirmed them");
        }
        if abandoned > 0 {
            let cause = match has_other_type {
                true => format!("{key} has another type now"),
                false => format!("they have returned {MAX_RETURNS} times"),
            };
            tracing::warn!(database, jobs = abandoned, "moved jobs to {}, because {cause}", aside.escape_ascii());
        }
    }

    fn report(&self, database: u8, message: &str, failure: &Failure) {
        if self.shared.handler.server_info().group().may_write()
            && let Some(times) = self.failures.count()
        {
            tracing::warn!(times, database, error = failure.text, "{message}; will retry");
        }
    }
}
