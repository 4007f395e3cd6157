//! Holds the state that all connections of a server share, such as the request handler, the thread pool and the limits.

mod absence;
pub(crate) mod connections;
pub(crate) mod redelivery;

use std::sync::{Arc, OnceLock, PoisonError, RwLock};

use kvs_commands::{Batch, Clients, Scripts};
use kvs_engine::{Completion, Error, LogThrottle, Outcome};
use tokio::sync::{Notify, oneshot};

use crate::diagnostics::failed_requests::FailedRequests;
use crate::diagnostics::unsupported::UnsupportedCommands;
use crate::handler::Handler;
use crate::limits::{IN_FLIGHT_RETRY, Limits};
use crate::memory::MemoryPool;
use crate::metrics::Metrics;
use crate::pool::ChosenPool;
use crate::responses::ResponseQueue;
use crate::responses::commit_groups::CommitGroups;

use connections::Connections;
use redelivery::Redelivery;

/// The state that every connection uses.
pub(crate) struct Shared {
    pub(crate) handler: Arc<Handler>,
    pub(crate) pool: ChosenPool,
    pub(crate) connections: Connections,
    /// The limits for new connections. A reload replaces them as a whole, and an open connection keeps the limits with
    /// which it started. The lock is held only to clone or swap the `Arc`.
    limits: RwLock<Arc<Limits>>,
    pub(crate) memory: Arc<MemoryPool>,
    commit_groups: Arc<CommitGroups>,
    pub(crate) metrics: Arc<Metrics>,
    /// Notified when a request gets a fatal error, so that the server checks at once whether the engine has failed.
    pub(crate) fatal_error: Notify,
    pub(crate) failed_requests: FailedRequests,
    pub(crate) unsupported: UnsupportedCommands,
    /// Throttles the log message about disconnecting a client that did not read its responses in time.
    pub(crate) unread_closed: LogThrottle,
    /// Throttles the log message about disconnecting a subscriber that has missed messages.
    pub(crate) lagged_closed: LogThrottle,
    /// The connections that use RESP.
    pub(crate) resp_clients: Arc<Clients>,
    /// This is set before the first client connects, except in a scratch store.
    pub(crate) redelivery: OnceLock<Arc<Redelivery>>,
}

impl Shared {
    pub(crate) fn new(
        handler: Handler,
        pool: ChosenPool,
        limits: Limits,
        metrics: Arc<Metrics>,
        commit_groups: Arc<CommitGroups>,
    ) -> Arc<Self> {
        let resp_clients = Arc::clone(&handler.waiting().clients);
        let connections =
            if handler.deployment.forwards_requests { Connections::of_member() } else { Connections::default() };
        Arc::new(Self {
            handler: Arc::new(handler),
            pool,
            connections,
            memory: MemoryPool::new(limits.in_flight_bytes),
            commit_groups,
            limits: RwLock::new(Arc::new(limits)),
            metrics,
            fatal_error: Notify::new(),
            failed_requests: FailedRequests::default(),
            unsupported: UnsupportedCommands::default(),
            unread_closed: LogThrottle::default(),
            lagged_closed: LogThrottle::default(),
            resp_clients,
            redelivery: OnceLock::new(),
        })
    }

    /// Commits this thread's writes outside of a job. A round counts as a job of the pool `inline`.
    pub(crate) fn commit(&self) {
        if self.pool.is_inline() && self.handler.writes.has_queued() {
            self.pool.run_here(|| self.handler.writes.commit());
        } else {
            self.handler.writes.commit();
        }
    }

    /// Runs the writes that a round has left, so that other clients have a turn between two rounds. Never ends.
    pub(crate) async fn run_leftovers(self: Arc<Self>) {
        loop {
            self.handler.writes.leftovers.notified().await;
            tokio::task::yield_now().await;
            if !self.memory.admits_reply(0) {
                tokio::time::sleep(IN_FLIGHT_RETRY).await;
            }
            let job = || {
                let handler = Arc::clone(&self.handler);
                move || handler.writes.commit_leftovers()
            };
            while self.pool.spawn(job()).is_err() {
                tokio::time::sleep(IN_FLIGHT_RETRY).await;
            }
        }
    }

    /// Runs a batch of the server's own. It takes the way of a client's request, and so shares a commit with others.
    pub(crate) async fn run_own(&self, batch: impl FnOnce(Arc<Scripts>) -> Batch) -> Result<Outcome, Error> {
        let (sender, result) = oneshot::channel();
        let (handler, is_inline) = (Arc::clone(&self.handler), self.pool.is_inline());
        let batch = batch(handler.scripts());
        // A full pool drops the job, and with it the sender.
        let _ = self.pool.spawn(move || {
            handler.submit_own(batch, Completion::call(move |result| drop(sender.send(result))));
            if !is_inline {
                handler.writes.commit();
            }
        });
        result.await.unwrap_or(Err(Error::Closed))
    }

    /// The response queue of a new connection.
    pub(crate) fn new_responses(&self) -> Arc<ResponseQueue> {
        ResponseQueue::new(Arc::clone(&self.memory), self.limits().output_bytes, Arc::clone(&self.commit_groups))
    }

    /// The current limits, for new connections.
    pub(crate) fn limits(&self) -> Arc<Limits> {
        Arc::clone(&self.limits.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// Changes the limits for new connections. The limit of the memory pool changes for open connections too.
    pub(crate) fn set_limits(&self, limits: Limits) {
        self.memory.set_limit(limits.in_flight_bytes);
        *self.limits.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(limits);
    }
}
