//! Carries out the step of a move that the record names, and logs the next one.

use std::sync::atomic::Ordering;
use std::time::Duration;

use kvs_protocol::shards::Move;

use super::copy::Copy;
use super::leader::{Failure, Leader, Result};
use super::link::Link;
use super::purge;
use crate::base::tasks::{sleep, timeout};
use crate::ownership::record::{Record, Step};
use crate::peers::shard_messages::Ask;

/// The time before a failed step is tried again.
const RETRY: Duration = Duration::from_millis(100);
/// How often a target asks the source whether the move goes on.
const SOURCE_CHECK: Duration = Duration::from_secs(1);

/// Runs until the task is aborted.
pub(super) async fn run(leader: Leader) {
    loop {
        let done = match leader.record().and_then(|record| record.step) {
            None => {
                let _ = timeout(SOURCE_CHECK, leader.ownership().changed.notified()).await;
                continue;
            }
            // A second copy under the same id would repeat the numbers of the batches.
            Some(Step::Copying { id, plan, term })
                if term == leader.term && leader.ownership().last_copy.swap(id, Ordering::Relaxed) != id =>
            {
                give(&leader, id, &plan).await
            }
            Some(Step::Copying { id, .. }) => abort(&leader, id, None).await,
            Some(Step::Released { id, plan, batches }) => {
                hand_over(&leader, &mut Link::new(&leader, plan.target), id, &plan, batches).await
            }
            Some(Step::Importing { id, plan, .. }) => follow_source(&leader, id, &plan).await,
            Some(Step::Unmarking { purges_next }) => {
                finish(&leader, purge::remove_marks(&leader).await, purges_next.then_some(Step::Purging)).await
            }
            Some(Step::Purging) => finish(&leader, purge::remove_foreign(&leader).await, None).await,
        };
        if let Err(failure) = done {
            tracing::debug!(cause = failure.into_text(), "a step of a move has failed; will retry");
            sleep(RETRY).await;
        }
    }
}

/// Copies the slots to the target, and releases them.
async fn give(leader: &Leader, id: u64, plan: &Move) -> Result<()> {
    tracing::info!(shard = plan.target, slots = plan.slots.len(), "began to move slots to another shard");
    let mut link = Link::new(leader, plan.target);
    let copied = Copy::new(leader, &mut link, id, plan).run().await;
    leader.ownership().note(|notes| notes.copied_records = None);
    let (pause, batches) = match copied {
        Ok(copied) => copied,
        Err(failure) => return abort(leader, id, Some(failure.into_text())).await,
    };
    let release = |record: &mut Record| {
        record.assign(&plan.slots, plan.target, plan.epoch);
        (record.step, record.aborts) = (Some(Step::Released { id, plan: plan.clone(), batches }), None);
        Ok(())
    };
    leader.change(Some(pause.clone()), release).await?;
    // Clients are redirected only when the target serves them, unless the target is slow.
    let told =
        timeout(leader.node.own.timing.silence(), link.send(Ask::Accept { id, epoch: plan.epoch, batches })).await;
    drop((told, pause));
    hand_over(leader, &mut link, id, plan, batches).await
}

/// Ends a copy, unless it was released.
async fn abort(leader: &Leader, id: u64, cause: Option<String>) -> Result<()> {
    let text = cause.clone().unwrap_or_else(|| "the leader has changed".to_owned());
    let abort = |record: &mut Record| {
        if matches!(record.step, Some(Step::Copying { id: current, .. }) if current == id) {
            record.abort(cause);
        }
        Ok(())
    };
    leader
        .change(None, abort)
        .await
        .map(|()| tracing::warn!(cause = text, "aborted a move; this shard keeps its slots"))
}

/// Tells the target that the slots are released. Takes them back if the target will never accept them.
async fn hand_over(leader: &Leader, link: &mut Link, id: u64, plan: &Move, batches: u64) -> Result<()> {
    let rejection = match link.send(Ask::Accept { id, epoch: plan.epoch, batches }).await {
        Ok(()) => None,
        Err(Failure::Rejected(cause)) => Some(format!("shard {}: {cause}", plan.target)),
        Err(failure) => return Err(failure),
    };
    match &rejection {
        None => tracing::info!(shard = plan.target, slots = plan.slots.len(), "moved slots to another shard"),
        Some(cause) => tracing::warn!(cause, "aborted a move; this shard takes its slots back"),
    }
    let end = |record: &mut Record| {
        if rejection.is_some() {
            record.assign(&plan.slots, plan.source, record.map.epoch + 1);
            record.abort(rejection);
        }
        record.step = Some(Step::Purging);
        Ok(())
    };
    leader.change(None, end).await
}

/// Waits until the import has ended. If the source has ended the move without a handover, begins to purge the copy.
async fn follow_source(leader: &Leader, id: u64, plan: &Move) -> Result<()> {
    let is_importing = |record: &Record| matches!(record.step, Some(Step::Importing { id: it, .. }) if it == id);
    let mut link = Link::new(leader, plan.source);
    let source_has_ended = async {
        loop {
            sleep(SOURCE_CHECK).await;
            let record = link.report(&link.members()).await.ok().and_then(|report| report.record);
            if record.is_some_and(|source| source.step.as_ref().and_then(Step::outgoing).is_none_or(|(it, _)| it != id))
            {
                return;
            }
        }
    };
    let import_has_ended = async {
        while leader.record().as_ref().is_some_and(is_importing) {
            leader.ownership().changed.notified().await;
        }
    };
    tokio::select! {
        biased;
        () = import_has_ended => return Ok(()),
        () = source_has_ended => {}
    }
    let purge = |record: &mut Record| {
        if is_importing(record) {
            record.step = Some(Step::Purging);
        }
        Ok(())
    };
    leader.change(None, purge).await
}

async fn finish(leader: &Leader, done: Result<()>, next: Option<Step>) -> Result<()> {
    done?;
    leader
        .change(None, |record| {
            record.step = next;
            Ok(())
        })
        .await
}
