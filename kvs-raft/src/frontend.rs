//! `Front`: how the threads of clients submit operations.

use std::sync::Arc;

use kvs_engine::log::FramedLog;
use kvs_engine::{Completion, Error, KvStore, KvsEngine as _, Mutation, Operation};
use openraft::RaftMetrics;
use tokio::sync::Notify;

use crate::leading::Leading;
use crate::queue::{Queue, Read};
use crate::state::POSITION;
use crate::status::votes;
use crate::store::CurrentStore;
use crate::types::Types;

/// What the threads of clients share with the thread of the replication.
pub(crate) struct Front {
    pub(crate) store: Arc<CurrentStore>,
    pub(crate) log: FramedLog,
    pub(crate) queue: Arc<Queue>,
    pub(crate) leading: Arc<Leading>,
    /// Asks the member to stop.
    pub(crate) stop: Notify,
    /// Each read holds a copy until it is confirmed.
    unconfirmed: Arc<()>,
}

impl Front {
    pub(crate) fn new(store: Arc<CurrentStore>, log: FramedLog, queue: Arc<Queue>) -> Self {
        Self { store, log, queue, leading: Arc::default(), stop: Notify::new(), unconfirmed: Arc::default() }
    }

    /// Reads a value from the store if this member leads and no write of the key is in progress. Puts all other operations
    /// into the queue, and reads of the position too, because every write changes it. On a full disk, the leader refuses operations that need more space.
    pub(crate) fn enqueue(self: &Arc<Self>, operation: Operation, completion: Completion) {
        if self.store.home.failure().is_some() {
            return completion.complete(Err(Error::NoLeader));
        }
        let store = self.store.get();
        let Some(term) = self.leading.term() else { return self.queue.push(&operation, 0, completion) };
        if let Operation::Get { key } = &operation
            && key != POSITION
            && self.leading.reads_in(term)
            && self.queue.busy.is_idle(key)
        {
            let writes = self.queue.busy.writes_so_far(key);
            let (front, key, unconfirmed) = (Arc::clone(self), key.clone(), Arc::clone(&self.unconfirmed));
            let read = move |result| front.has_read(Read { term, key, writes, result, completion, unconfirmed });
            return store.submit(operation, Completion::call(read));
        }
        if !frees_space(&operation) && !self.has_space() {
            return completion.complete(Err(Error::NoSpace));
        }
        self.queue.push(&operation, read_bytes(&store, &operation), completion);
    }

    fn has_read(&self, read: Read) {
        if let Err(error @ Error::Corruption { .. }) = read.result {
            // This member ends, and the next leader has the value.
            self.store.home.fail(error);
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

    /// Whether this member has caught up, takes part in decisions and has not failed.
    pub(crate) fn is_ready(&self, metrics: &RaftMetrics<Types>) -> bool {
        let is_voter = votes(metrics.membership_config.membership(), metrics.id);
        is_voter && self.leading.has_joined() && self.store.home.failure().is_none()
    }

    /// Whether this member leads and serves.
    pub(crate) fn takes_operations(&self) -> bool {
        self.leading.term().is_some() && !self.queue.is_closed() && self.store.home.failure().is_none()
    }
}

fn frees_space(operation: &Operation) -> bool {
    match operation {
        Operation::Get { .. } | Operation::Remove { .. } | Operation::Take { .. } => true,
        Operation::Batch(mutations) => mutations.iter().all(|mutation| matches!(mutation, Mutation::Remove { .. })),
        _ => false,
    }
}

/// The size of the values that an operation may read or write again, although it does not contain them.
fn read_bytes(store: &KvStore, operation: &Operation) -> usize {
    match operation {
        Operation::Set { .. } | Operation::Remove { .. } | Operation::Batch(_) => 0,
        operation => operation.keys().into_iter().map(|key| store.value_bytes_at_most(key)).sum(),
    }
}
