//! The requests of clients, from their arrival to their results: the queue for the Raft thread, its batches, and direct
//! reads. `execution` takes the requests from the queue.

pub(crate) mod attachments;
pub(crate) mod busy;
pub(crate) mod frontend;
pub(crate) mod open_reads;
pub(crate) mod outbox;
pub(crate) mod pending;
pub(crate) mod programs;
pub(crate) mod queue;
pub(crate) mod turns;
pub(crate) mod work;
