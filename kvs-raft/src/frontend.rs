//! Accepts operations from client threads. The leader serves most reads directly from its local store. All other
//! operations are queued for the Raft thread.

use std::sync::Arc;

use kvs_engine::log::FramedLog;
use kvs_engine::{Completion, Error, KvStore, KvsEngine as _, Mutation, Operation};
use tokio::sync::Notify;

use crate::leadership::Leadership;
use crate::queue::{DirectRead, Origin, Queue};
use crate::state::POSITION_KEY;
use crate::store::CurrentStore;

/// The state that client threads share with the Raft thread.
pub(crate) struct Frontend {
    pub(crate) store: Arc<CurrentStore>,
    pub(crate) log: FramedLog,
    pub(crate) queue: Arc<Queue>,
    pub(crate) leadership: Arc<Leadership>,
    /// Signals the member to stop.
    pub(crate) stop: Notify,
    /// Counts the direct reads (see `DirectRead`) that wait for a leadership confirmation. Each of them holds a clone
    /// of this `Arc`.
    unconfirmed: Arc<()>,
}

impl Frontend {
    pub(crate) fn new(store: Arc<CurrentStore>, log: FramedLog, queue: Arc<Queue>) -> Self {
        Self { store, log, queue, leadership: Arc::default(), stop: Notify::new(), unconfirmed: Arc::default() }
    }

    /// Submits an operation. The leader reads a key directly from its store if no write of the key is in progress. All
    /// other operations are queued. A read of `POSITION_KEY` is always queued, because every write changes that key. If
    /// the leader's disk is full, the leader refuses operations that need more space.
    pub(crate) fn enqueue(self: &Arc<Self>, operation: Operation, origin: Origin, completion: Completion) {
        if self.store.local.failure().is_some() {
            return completion.complete(Err(Error::NoLeader));
        }
        let store = self.store.get();
        let Some(term) = self.leadership.leader_term() else {
            return self.queue.push(&operation, 0, origin, completion);
        };
        if let Operation::Get { key } = &operation
            && key != POSITION_KEY
            && !self.leadership.has_handed_over(term)
            && self.queue.busy.is_idle(key)
        {
            let write_count = self.queue.busy.write_count(key);
            let (frontend, key, unconfirmed) = (Arc::clone(self), key.clone(), Arc::clone(&self.unconfirmed));
            let read = move |result| DirectRead { term, key, write_count, result, completion, unconfirmed };
            return store.submit(operation, Completion::call(move |result| frontend.confirm_later(read(result))));
        }
        if !is_allowed_on_full_disk(&operation) && !self.has_space() {
            return completion.complete(Err(Error::NoSpace));
        }
        self.queue.push(&operation, stored_bytes(&store, &operation), origin, completion);
    }

    /// Queues the result of a direct read until a majority has confirmed the leader.
    fn confirm_later(&self, read: DirectRead) {
        if let Err(error @ Error::Corruption { .. }) = read.result {
            // The local value is damaged, so this member exits. The client can retry on the next leader.
            self.store.local.fail(error);
            return read.completion.complete(Err(Error::NoLeader));
        }
        self.queue.push_read(read);
    }

    pub(crate) fn has_unconfirmed_reads(&self) -> bool {
        Arc::strong_count(&self.unconfirmed) > 1
    }

    /// Whether the disk of this member has space for writes.
    pub(crate) fn has_space(&self) -> bool {
        !self.store.get().is_read_only() && !self.log.is_read_only()
    }

    /// Whether this member accepts operations.
    pub(crate) fn is_open(&self) -> bool {
        !self.queue.is_closed() && self.store.local.failure().is_none()
    }
}

fn is_allowed_on_full_disk(operation: &Operation) -> bool {
    match operation {
        Operation::Get { .. } | Operation::Remove { .. } | Operation::Take { .. } => true,
        Operation::Batch(mutations) => mutations.iter().all(|mutation| matches!(mutation, Mutation::Remove { .. })),
        _ => false,
    }
}

/// The size of the stored values that an operation may read or rewrite, in bytes.
fn stored_bytes(store: &KvStore, operation: &Operation) -> usize {
    match operation {
        Operation::Set { .. } | Operation::Remove { .. } | Operation::Batch(_) => 0,
        operation => operation.keys().into_iter().map(|key| store.value_bytes_at_most(key)).sum(),
    }
}
