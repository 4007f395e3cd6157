//! `LeaderLink` opens forwarding connections to one leader, receives their responses, and finds out what became of the
//! requests whose responses are lost.

use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use kvs_engine::Operation;
use openraft::async_runtime::watch::WatchReceiver as _;
use serde_json::value::to_raw_value;

use super::connection::{Connection, Reader, receive, unexpected};
use super::in_flight::InFlight;
use super::local_member::LocalMember;
use super::network::Network;
use super::read_link::ReadLink;
use super::{Request, Response};
use crate::base::keys::POSITION_KEY;
use crate::base::lock::Lock as _;
use crate::base::tasks::{sleep, timeout};
use crate::requests::frontend::Frontend;
use crate::storage::state::Position;
use crate::storage::types::Metrics;
use crate::storage::wire_result::WireResult;

/// How often the forwarder checks whether its leader is still the leader.
pub(super) const LEADER_CHECK: Duration = Duration::from_millis(25);
/// How often it checks for memory, and for the entry that ends a failover.
const SHORT_CHECK: Duration = Duration::from_millis(2);

#[derive(Clone)]
pub(super) struct LeaderLink {
    pub(super) own: Arc<LocalMember>,
    pub(super) network: Arc<Network>,
    pub(super) frontend: Arc<Frontend>,
    pub(super) metrics: Metrics,
    pub(super) leader: u64,
    pub(super) address: String,
}

impl LeaderLink {
    /// Opens a connection, which ends the permits of the earlier ones. Also returns its term, if it gets receipts.
    pub(super) async fn open(&self, receipts: Option<u64>) -> io::Result<(Connection, Option<u64>)> {
        let node = self.metrics.borrow_watched().id;
        let mut connection = self.connect().await?;
        let term = timeout(self.own.timing.patience(), connection.begin_forwarding(node, receipts)).await??;
        Ok((connection, term))
    }

    /// Receives responses until the connection breaks or the leader is replaced. Then settles the remaining requests.
    pub(super) async fn receive_all(
        self,
        reader: Reader,
        receipts_term: Option<u64>,
        in_flight: Arc<Mutex<InFlight>>,
        reads: Arc<ReadLink>,
    ) {
        tokio::select! {
            biased;
            () = self.receive(reader, receipts_term.is_some(), &in_flight) => {}
            () = self.lost(&in_flight) => {}
            () = self.keep_open(&reads, &in_flight) => {}
        }
        in_flight.locked().is_broken = true;
        reads.close();
        let is_settled = match receipts_term {
            Some(term) => self.await_receipts(term, &in_flight).await,
            None => false,
        };
        in_flight.locked().settle(is_settled);
    }

    /// Keeps a second connection open, for reads. Never ends.
    async fn keep_open(&self, reads: &ReadLink, in_flight: &Mutex<InFlight>) {
        loop {
            if let Ok(connection) = self.connect().await {
                drop(reads.run(connection, in_flight).await);
            }
            reads.close();
            sleep(LEADER_CHECK).await;
        }
    }

    async fn connect(&self) -> io::Result<Connection> {
        self.network.take(&self.address, self.leader).await?.keep().await
    }

    async fn receive(&self, mut reader: Reader, has_receipts: bool, in_flight: &Mutex<InFlight>) {
        let (mut line, queue) = (Vec::new(), &self.frontend.queue);
        loop {
            let mut results = match receive(&mut reader, &mut line).await {
                Ok(Response::Submit(results) | Response::Part(results)) => results,
                // Any other response is a refusal: no request in flight has had an effect.
                Ok(_) => return in_flight.locked().requeue_all(),
                Err(_) => return,
            };
            // A leader that has lost its term can't tell the outcome, but the receipts can.
            let is_open = |result: &WireResult| {
                has_receipts && matches!(result, WireResult::OutcomeUnknown | WireResult::NoLeader)
            };
            if let Some(first_open) = results.iter().position(is_open) {
                results.truncate(first_open);
                return in_flight.locked().complete(results);
            }
            in_flight.locked().complete(results);
            // A write may have waited for one of these reads.
            queue.wake();
            queue.restart_timeouts(Duration::ZERO);
            // The leader's outbox fills meanwhile, and then holds back the requests of this member.
            while !in_flight.locked().has_memory() {
                sleep(SHORT_CHECK).await;
                queue.restart_timeouts(Duration::ZERO);
            }
        }
    }

    /// Waits until no more responses can be expected: a write has failed, or the leader has become silent, or has had a
    /// successor for a while. A leader that has handed over still responds to the batches in progress.
    async fn lost(&self, in_flight: &Mutex<InFlight>) {
        let (own, mut replaced_for) = (&self.own, Duration::ZERO);
        let silences = own.liveness.silences();
        while own.liveness.silences() == silences
            && replaced_for < own.timing.silence()
            && !in_flight.locked().is_broken
        {
            let tick = own.ticker.tick(LEADER_CHECK).await;
            if self.metrics.borrow_watched().current_leader.is_some_and(|current| current != self.leader) {
                replaced_for += tick.min(LEADER_CHECK);
                own.ticker.record_activity();
            }
        }
    }

    /// Waits until this member has applied every entry that can contain a request of a broken connection of `term`:
    /// up to an entry of a later term, or up to a fence. Returns `false` if all requests time out first.
    async fn await_receipts(&self, term: u64, in_flight: &Mutex<InFlight>) -> bool {
        let (leadership, timing) = (&self.frontend.leadership, self.own.timing);
        if !in_flight.locked().is_awaited() {
            return false;
        }
        // An unknown outcome is worse than a wait, so these requests wait longer for a leader than queued ones.
        self.frontend.queue.restart_timeouts(timing.outage() - timing.patience());
        let ended = async {
            while leadership.applied_term() <= term && in_flight.locked().is_awaited() {
                sleep(SHORT_CHECK).await;
            }
            leadership.applied_term() > term
        };
        let fenced = async {
            loop {
                sleep(LEADER_CHECK).await;
                if self.own.liveness.is_usable(term)
                    && let Ok(Ok(index)) = timeout(timing.patience(), self.fence()).await
                {
                    return leadership.wait_until_applied(index).await;
                }
            }
        };
        tokio::select! {
            biased;
            is_settled = ended => is_settled,
            () = fenced => true,
        }
    }

    /// Makes a leader that has stayed refuse the old connection. Returns the index of an entry after which the log has
    /// no request of that connection.
    async fn fence(&self) -> io::Result<u64> {
        let read = Request::Submit(vec![to_raw_value(&Operation::Get { key: POSITION_KEY.to_vec() })?]);
        match self.open(None).await?.0.call(&read).await? {
            // The read returns the position before its own entry.
            Response::Submit(ref results) if let [WireResult::Value(position)] = &results[..] => {
                Ok(serde_json::from_slice::<Position>(position)?.index + 1)
            }
            other => Err(unexpected(other)),
        }
    }
}
