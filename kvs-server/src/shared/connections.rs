//! Tracks the open client connections in `Connections`. The server uses this list to evict idle connections, to
//! announce a shutdown, and to abort the connections that are still open at the shutdown's deadline.
//!
//! Invariant: a client is evicted only after a minimum idle time.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use kvs_engine::LogThrottle;
use tokio::sync::Notify;
use tokio::task::AbortHandle;

use crate::limits::{IDLE_WHEN_FULL, SILENT_DEADLINE};
use crate::responses::ResponseQueue;

/// The number of addresses that the log names at the connection limit.
const NAMED_ADDRESSES: usize = 5;

/// The open connections of one server.
#[derive(Default)]
pub(crate) struct Connections {
    /// The open connections. The lock is held only to add, remove or notify connections.
    open: Mutex<Open>,
    /// Whether the server is shutting down.
    draining: AtomicBool,
    /// Whether the shutdown leaves the connections of the archiver open.
    spares_archiver: AtomicBool,
    /// The Redis clients with lower connection numbers must leave.
    dismissed_below: AtomicU64,
    /// Notified when a connection is removed during a shutdown.
    removed: Notify,
    /// Throttles the log message about evicting an idle client.
    idle_closed: LogThrottle,
    /// Throttles the log message about the clients at the connection limit.
    exhausted: LogThrottle,
}

#[derive(Default)]
struct Open {
    /// The number of the latest connection. On a single server, the first has 1, as in Redis.
    last: u64,
    /// The connections by number. Numbers increase in the order in which the connections were accepted.
    clients: BTreeMap<u64, Entry>,
}

/// An open connection.
struct Entry {
    responses: Arc<ResponseQueue>,
    /// The task that serves the connection; `None` until it is started.
    task: Option<AbortHandle>,
    is_evicted: bool,
}

impl Connections {
    /// The numbers of a member begin at a random billion, so that a number from another member hits no client here. They
    /// stay below 2^53, for clients in JavaScript.
    pub(crate) fn of_member() -> Self {
        let last = (1 + kvs_engine::random_id() % 8_000_000) * 1_000_000_000;
        Self { open: Mutex::new(Open { last, ..Open::default() }), ..Self::default() }
    }

    pub(crate) fn add(&self, responses: &Arc<ResponseQueue>) -> u64 {
        if self.is_draining() {
            responses.activity.set_may_be_archiver();
        }
        let mut open = self.lock();
        open.last += 1;
        let number = open.last;
        let entry = Entry { responses: Arc::clone(responses), task: None, is_evicted: false };
        open.clients.insert(number, entry);
        number
    }

    /// Stores the task that serves a connection, so that the task can be aborted.
    pub(crate) fn set_task(&self, number: u64, task: AbortHandle) {
        // The connection may already have ended.
        if let Some(entry) = self.lock().clients.get_mut(&number) {
            entry.task = Some(task);
        }
    }

    /// Closes at most one connection. Prefers a client that has sent no request within [`SILENT_DEADLINE`] of
    /// connecting. Otherwise, picks the longest-idle client that has no pending requests. That client must have been
    /// idle for at least [`IDLE_WHEN_FULL`].
    pub(crate) fn evict_idle(&self, now: Instant) {
        let mut open = self.lock();
        let idle = open.clients.values_mut().filter_map(|entry| {
            let activity = &entry.responses.activity;
            let (is_silent, idle) = (!activity.has_sent_requests(), activity.idle_time(now));
            let has_expired = if is_silent { idle >= SILENT_DEADLINE } else { idle >= IDLE_WHEN_FULL };
            (has_expired && !entry.is_evicted && (is_silent || entry.responses.is_empty()))
                .then_some((is_silent, idle, entry))
        });
        let Some((is_silent, idle, entry)) = idle.max_by_key(|(is_silent, idle, _)| (*is_silent, *idle)) else {
            return;
        };
        let Some(task) = &entry.task else { return };
        task.abort();
        entry.is_evicted = true;
        if !is_silent && let Some(times) = self.idle_closed.count() {
            let idle_s = idle.as_secs();
            tracing::warn!(
                times,
                idle_s,
                "limits.connections is reached and another client waits: closed the connection that was idle longest"
            );
        }
    }

    /// Logs the addresses with the most connections. At the limit, an administrator can't connect to ask for them.
    pub(crate) fn log_holders(&self) {
        if self.exhausted.count().is_none() {
            return;
        }
        let open = Vec::from_iter(self.lock().clients.values().map(|entry| Arc::clone(&entry.responses)));
        tracing::warn!(
            connections = open.len(),
            clients = holders(&open),
            "limits.connections is reached, and new clients wait; these addresses have the most connections"
        );
    }

    /// Removes a connection that has ended. Returns whether it was evicted.
    pub(crate) fn remove(&self, number: u64) -> bool {
        let mut open = self.lock();
        let removed = open.clients.remove(&number);
        if self.is_draining() {
            self.removed.notify_waiters();
        }
        removed.is_some_and(|entry| entry.is_evicted)
    }

    /// Notifies all connections of the shutdown. Call this after the listener has stopped.
    pub(crate) fn drain(&self) {
        self.draining.store(true, Ordering::SeqCst);
        self.wake_all();
    }

    pub(crate) fn is_draining(&self) -> bool {
        self.draining.load(Ordering::SeqCst)
    }

    /// Chooses whether the next [`drain`](Self::drain) leaves the connections of the archiver open.
    pub(crate) fn spare_archiver(&self, spares: bool) {
        self.spares_archiver.store(spares, Ordering::SeqCst);
    }

    /// Whether a connection stays open during the shutdown.
    pub(crate) fn is_spared(&self, responses: &ResponseQueue) -> bool {
        self.spares_archiver.load(Ordering::SeqCst) && responses.activity.may_be_archiver()
    }

    /// Makes the open connections of Redis clients close after their pending responses.
    pub(crate) fn dismiss(&self) {
        self.dismissed_below.store(self.lock().last + 1, Ordering::SeqCst);
        self.wake_all();
    }

    pub(crate) fn is_dismissed(&self, number: u64) -> bool {
        number < self.dismissed_below.load(Ordering::SeqCst)
    }

    /// Wakes every connection, so that it checks for a shutdown and for a revoked token.
    pub(crate) fn wake_all(&self) {
        for Entry { responses, .. } in self.lock().clients.values() {
            responses.wake();
        }
    }

    /// Aborts the connections that are still open and not spared. Returns how many it aborted.
    pub(crate) fn abort_all(&self) -> usize {
        let open = self.lock();
        let aborted: Vec<_> = open.clients.values().filter(|entry| !self.is_spared(&entry.responses)).collect();
        for task in aborted.iter().filter_map(|entry| entry.task.as_ref()) {
            task.abort();
        }
        aborted.len()
    }

    /// Waits until only spared connections are open. Call this after [`drain`](Self::drain).
    pub(crate) async fn all_closed(&self) {
        loop {
            let removed = self.removed.notified();
            if self.lock().clients.values().all(|entry| self.is_spared(&entry.responses)) {
                return;
            }
            removed.await;
        }
    }

    /// The age of the oldest pending request across all connections.
    pub(crate) fn longest_wait(&self) -> Duration {
        let now = Instant::now();
        let open = self.lock();
        open.clients.values().map(|entry| entry.responses.activity.waiting_time(now)).max().unwrap_or_default()
    }

    fn lock(&self) -> MutexGuard<'_, Open> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Lists the addresses with the most connections, each with their number and the name of one of them.
fn holders(open: &[Arc<ResponseQueue>]) -> String {
    let mut by_address: BTreeMap<Option<IpAddr>, (usize, String)> = BTreeMap::new();
    for peer in open.iter().map(|responses| responses.peer(None)) {
        let (count, name) = by_address.entry(peer.address.map(|address| address.ip())).or_default();
        *count += 1;
        if name.is_empty() {
            *name = peer.name;
        }
    }

    let mut holders = Vec::from_iter(by_address);
    holders.sort_by_key(|(_, (count, _))| Reverse(*count));

    let mut texts = Vec::new();
    for (address, (count, name)) in holders.into_iter().take(NAMED_ADDRESSES) {
        let address = address.map_or_else(|| "clients before their handshake".to_owned(), |it| it.to_string());
        let name = if name.is_empty() { name } else { format!(" (such as {name})") };
        texts.push(format!("{count} of {address}{name}"));
    }
    texts.join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory::MemoryPool;

    #[tokio::test]
    async fn longest_idle_client_is_evicted_after_five_minutes() {
        let connections = Connections::default();
        let began = Instant::now();
        let at = |seconds| began + Duration::from_secs(seconds);
        let clients: Vec<_> = [20, 10, 30]
            .into_iter()
            .map(|active_s| {
                let responses = ResponseQueue::new(MemoryPool::new(0), 0, Arc::default());
                responses.activity.set_active(at(active_s));
                let task = tokio::spawn(std::future::pending::<()>());
                connections.set_task(connections.add(&responses), task.abort_handle());
                task
            })
            .collect();
        let open = async || {
            tokio::task::yield_now().await;
            clients.iter().map(|task| !task.is_finished()).collect::<Vec<_>>()
        };
        connections.evict_idle(at(10) + IDLE_WHEN_FULL - Duration::from_secs(2));
        assert_eq!(open().await, [true; 3]);
        connections.evict_idle(at(12) + IDLE_WHEN_FULL);
        assert_eq!(open().await, [true, false, true]);
        connections.evict_idle(at(12) + IDLE_WHEN_FULL);
        assert_eq!(open().await, [true, false, true], "the next client has not been idle long enough");
    }
}
