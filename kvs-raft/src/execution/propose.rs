//! Defines `Proposer`, which turns the batches of the leader into rounds, and appends their effects to the log.
//!
//! Invariants:
//! * an entry is appended only in the term in which its round began. Raft commits a prefix of the entries of a term, so
//!   no round takes effect without the rounds whose effects it has read;
//! * the next round begins only when openraft has appended or refused the entry. It never reads a refused effect;
//! * no round begins until the entry of a flush is applied, because only the store can tell which keys it hides;
//! * the counts of subscribers don't change between the start of a round and the append of its entry.

use std::mem::take;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::requests::programs::Programs;
use kvs_engine::{Error, Result, Work};
use kvs_memory::Loan;
use openraft::Instant as _;
use openraft::errors::ClientWriteError;
use openraft::raft::ClientWriteResult;

use crate::base::platform;
use crate::base::tasks::Instant;
use crate::execution::awaited_reports::AwaitedReports;
use crate::execution::damaged_keys::run_round;
use crate::execution::overlay::Overlay;
use crate::execution::round::Round;
use crate::execution::value_loans::{Decision, ValueLoans};
use crate::node::Node;
use crate::requests::pending::PendingBatch;
use crate::storage::proposal::Proposal;
use crate::storage::types::{Callback, Types};

/// On the Raft thread, a round takes no further request after this time.
const QUICK_TIME: Duration = Duration::from_millis(2);
/// On the Raft thread, a round is discarded after this time. It exceeds a time slice of the kernel, so that a busy
/// machine discards no quick round.
pub(super) const DEADLINE: Duration = Duration::from_millis(10);
/// On another thread, a round takes no further request after this time, so that a slow script does not delay the results
/// before it by the scripts behind it.
const MAX_TIME: Duration = Duration::from_millis(50);

pub(crate) struct Proposer {
    node: Arc<Node>,
    programs: Arc<dyn Programs>,
    overlay: Overlay,
    /// Whether the last round took less than [`QUICK_TIME`].
    was_quick: bool,
    /// The term in which this leader has appended a seal.
    sealed_in: Option<u64>,
    reports: AwaitedReports,
    value_loans: ValueLoans,
}

impl Proposer {
    pub(crate) fn new(node: Arc<Node>, programs: Arc<dyn Programs>) -> Self {
        Self {
            node,
            programs,
            overlay: Overlay::default(),
            was_quick: true,
            sealed_in: None,
            reports: AwaitedReports::default(),
            value_loans: ValueLoans::default(),
        }
    }

    /// The size of the entries that wait to be applied, as of the last round.
    pub(crate) fn unapplied_bytes(&self) -> usize {
        self.overlay.bytes()
    }

    /// Whether the last round could not begin before earlier entries or replies have returned their memory.
    pub(crate) fn awaits_memory(&self) -> bool {
        self.overlay.is_full() || self.value_loans.is_waiting()
    }

    /// Frees the overlay, because another member is the leader.
    pub(crate) fn resign(&mut self) {
        self.overlay = Overlay::default();
    }

    /// Runs one round, and returns the requests that don't fit into it to the queue. The requests of the round complete
    /// when this member has applied its entry. Returns them as the error if the round is not possible now.
    pub(crate) async fn propose(
        &mut self,
        term: u64,
        mut batch: PendingBatch,
    ) -> std::result::Result<(), PendingBatch> {
        self.overlay.trim(term);
        let ownership = Arc::clone(&self.node.frontend.store.ownership);
        if self.sealed_in == Some(term) && ownership.sealed_for().is_none() {
            return Err(batch);
        }
        if self.node.frontend.store.has_unapplied_flush() {
            return Err(batch);
        }
        let counts_subscribers =
            |work: &Work| matches!(work, Work::Program(program) if self.programs.counts_subscribers(&**program));
        if self.reports.are_missing(&self.node, term) && batch.requests().any(counts_subscribers) {
            return Err(batch);
        }
        let node = Arc::clone(&self.node);
        let _fixed_counts = node.round_lock.lock().await;
        let Some(_turn) = ownership.turn.try_lock().ok().filter(|_| !self.overlay.is_full()) else { return Err(batch) };
        let loan = match self.value_loans.decide(&mut batch, &node.frontend.queue) {
            Decision::Run(loan) => loan,
            Decision::Wait => return Err(batch),
            Decision::Refuse(error) => {
                batch.fail(&error);
                return Ok(());
            }
        };
        let (mut batch, round) = self.run(batch).await;
        self.was_quick = round.as_ref().is_ok_and(|round| round.took < QUICK_TIME);
        match round {
            Ok(round) if ownership.must_wait(round.results.iter().flatten()) => Err(batch),
            Ok(round) => {
                self.node.frontend.queue.requeue_after(&mut batch, round.results.len());
                batch
                    .last_lane()
                    .filter(|_| round.took >= MAX_TIME)
                    .inspect(|lane| self.node.frontend.queue.put_last(*lane));
                batch.record_round(&round.results, &round.have_effects);
                if self.needs_entry(term, &batch, &round) {
                    return self.append(term, batch, round, loan).await;
                }
                self.node.frontend.store.feed.write_rules.commit_unstored(round.permit);
                batch.release_reads();
                self.node.frontend.confirm_term(term, |confirmed| match confirmed {
                    Ok(()) => batch.complete(round.results.into_iter().flatten()),
                    Err(error) => batch.fail(&error),
                });
                // Such a round waits for nothing, so a series of them must let the other tasks run.
                tokio::task::yield_now().await;
                Ok(())
            }
            Err(damage) => {
                // The store of a deposed leader may have changed, or may have been replaced, during the round.
                if self.node.frontend.leadership.leader_term() == Some(term) {
                    self.node.local().fail(damage);
                }
                Err(batch)
            }
        }
    }

    /// Tries a round on the Raft thread, which saves two changes of the thread. A slow round runs on another thread, so
    /// that heartbeats continue, and so does the round after it.
    async fn run(&mut self, batch: PendingBatch) -> (PendingBatch, Result<Round>) {
        if self.was_quick
            && !batch.has_large_request()
            && let Some(round) = platform::within(DEADLINE, || run_round(&self.node, &self.overlay, &batch, QUICK_TIME))
        {
            return (batch, round);
        }
        let (node, overlay) = (Arc::clone(&self.node), take(&mut self.overlay));
        self.node.begin_round();
        let (round, batch, overlay) =
            platform::compute(move || (run_round(&node, &overlay, &batch, MAX_TIME), batch, overlay)).await;
        self.overlay = overlay;
        self.node.end_round(round.iter().flat_map(|round| &round.proposal).map(Proposal::bytes).sum());
        (batch, round)
    }

    /// Whether the results of a round must wait for a log entry. Writes that change nothing, such as pops from an empty
    /// list, need only a confirmation of the leader, unless they may have read unapplied effects. A queued read of this
    /// member uses the log, because its confirmation may have failed already.
    fn needs_entry(&self, term: u64, batch: &PendingBatch, round: &Round) -> bool {
        let is_like_direct_read = round.proposal.is_some() && round.is_empty() && self.overlay.is_empty();
        !is_like_direct_read
            || self.node.frontend.leadership.has_handed_over(term)
            || batch.has_local_read()
            || round.results.iter().any(Option::is_none)
    }

    /// Proposes the entry of a round. Returns the batch as the error if openraft refuses the entry.
    async fn append(
        &mut self,
        term: u64,
        batch: PendingBatch,
        round: Round,
        values_loan: Loan,
    ) -> std::result::Result<(), PendingBatch> {
        let (node, Round { results, changes, cache_update, permit, loan, flush, flush_note, proposal, seals, .. }) =
            (&*self.node, round);
        let Some(proposal) = proposal else {
            // A deposed leader may have refused for a reason that its successor does not have.
            if node.frontend.leadership.leader_term() != Some(term) {
                return Err(batch);
            }
            batch.complete(results.into_iter().flatten());
            return Ok(());
        };
        let (bytes, is_applied) = (proposal.bytes(), Arc::new(AtomicBool::new(false)));
        node.own.liveness.record_proposal(bytes);
        let (queue, observer) = (Arc::clone(&node.frontend.queue), Arc::clone(&node.frontend.store.options.observer));
        let (sent, began, applied) = (queue.mark_sent(batch, bytes), Instant::now(), Arc::clone(&is_applied));
        let proposed = sent.clone();
        let (refuse, mut refused) = tokio::sync::oneshot::channel();
        let callback = Callback(Box::new(move |result: ClientWriteResult<Types>| {
            drop((loan, values_loan));
            applied.store(result.is_ok(), Ordering::Release);
            drop(flush);
            match (result, sent.take()) {
                // The entry was not appended, because the term is over or the lease has lapsed.
                (Err(ClientWriteError::ForwardToLeader(_)), batch) => {
                    if let Err(Some(batch)) = refuse.send(batch) {
                        queue.refuse(batch);
                    }
                }
                (Ok(response), Some(batch)) => {
                    observer.replicated(began.elapsed());
                    let position = || response.data.of_operations.first().cloned().unwrap_or(Err(Error::NoLeader));
                    batch.complete(results.into_iter().map(|result| result.unwrap_or_else(position)));
                }
                (Err(_), Some(batch)) => queue.give_up(batch),
                // The batch has timed out.
                (_, None) => {}
            }
        }));
        let decided = async {
            if let Some(note) = flush_note {
                node.raft.write(note).with_leader(term).await?;
            }
            node.raft.write(proposal).with_leader(term).responder(callback).await?;
            // This request queues behind the proposal.
            node.raft.with_raft_state(|_| ()).await
        };
        if let Err(error) = decided.await {
            tracing::error!(%error, "the replication has stopped");
        }
        if let Ok(batch) = refused.try_recv() {
            return batch.map_or(Ok(()), Err);
        }
        proposed.release_reads();
        self.overlay.push(&node.frontend.store.feed.write_rules, permit, changes, bytes, is_applied);
        self.sealed_in = seals.then_some(term);
        cache_update.commit();
        Ok(())
    }
}
