//! Builds the batches that a server sends to the leader of its group on its own behalf.

use std::sync::Arc;

use crate::result::reply_of;
use kvs_engine::Outcome;
use kvs_engine::flushes::Flush;
use kvs_protocol::ErrorCode;
use kvs_protocol::resp::Version;

use crate::batch::Batch;
use crate::command::Command;
use crate::holds::sweep::{INDEX_QUEUE, LIST_HOLDS, RETURN_HOLD};
use crate::holds::{Queue, Receipt};
use crate::lua::Scripts;
use crate::table;
use crate::table::flushes::{ALL_DATABASES, FLUSH, during_upgrade};
use crate::table::messages::NOTE;
use crate::value::Result;

impl Batch {
    /// A batch that only publishes a note.
    #[must_use]
    pub fn of_note(channel: &[u8], payload: &[u8]) -> Self {
        let command = Command::new(NOTE, 0, &[NOTE.name.as_bytes(), channel, payload]);
        Self::of_command(command, Version::Two, Arc::default())
    }

    /// A batch that begins a flush. See [`has_flushed`](Self::has_flushed).
    #[must_use]
    pub fn of_flush(Flush { id, database, prefix }: &Flush) -> Self {
        let id = id.cast_signed().to_string();
        let database = database.map_or_else(|| ALL_DATABASES.to_owned(), |number| number.to_string());
        let words = [FLUSH.name.as_bytes(), id.as_bytes(), database.as_bytes(), prefix];
        Self::of_command(Command::new(FLUSH, 0, &words), Version::Two, Arc::default())
    }

    /// Reads the outcome of a flush: `false` if another flush of its databases is running.
    ///
    /// # Errors
    /// The error of the flush.
    pub fn has_flushed(outcome: Outcome) -> Result<bool> {
        match reply_of(outcome) {
            Ok(reply) => Ok(reply == b":1\r\n"),
            // A leader of 0.10.0 lacks the command.
            Err(failure) if failure.code == ErrorCode::NotSupported => Err(during_upgrade()),
            Err(failure) => Err(failure),
        }
    }

    /// A batch that deletes the holds of jobs that have reached their workers. Neighbours of one queue share a command.
    #[must_use]
    pub fn confirm_holds(receipts: &[Receipt], scripts: Arc<Scripts>) -> Self {
        let delete = |of_queue: &[Receipt]| {
            let queue = &of_queue[0].queue;
            let held = queue.held();
            let mut words: Vec<&[u8]> = vec![b"hdel", &held];
            words.extend(of_queue.iter().map(|receipt| receipt.field.as_bytes()));
            Command::new(const { table::named("hdel") }, queue.database, &words)
        };
        Self::of_own(receipts.chunk_by(|one, next| one.queue == next.queue).map(delete), scripts)
    }

    /// A batch that reads one [page](crate::holds::Page) of the holds in a database.
    #[must_use]
    pub fn list_holds(database: u8, cursor: u64, scripts: Arc<Scripts>) -> Self {
        let command = Command::new(LIST_HOLDS, database, &[LIST_HOLDS.name.as_bytes(), cursor.to_string().as_bytes()]);
        Self::of_command(command, Version::Two, scripts)
    }

    /// A batch that returns or abandons a held job. Its outcome has the job's [fate](crate::holds::Fate).
    #[must_use]
    pub fn return_hold(Receipt { queue, field }: &Receipt, abandons: bool, scripts: Arc<Scripts>) -> Self {
        let words = [RETURN_HOLD.name.as_bytes(), &queue.name, field.as_bytes(), if abandons { b"1" } else { b"0" }];
        Self::of_command(Command::new(RETURN_HOLD, queue.database, &words), Version::Two, scripts)
    }

    /// A batch that adds a queue with holds to their index, or removes an [unused](crate::holds::Holds::is_unused) one.
    #[must_use]
    pub fn index_queue(queue: &Queue, scripts: Arc<Scripts>) -> Self {
        let command = Command::new(INDEX_QUEUE, queue.database, &[INDEX_QUEUE.name.as_bytes(), &queue.name]);
        Self::of_command(command, Version::Two, scripts)
    }
}
