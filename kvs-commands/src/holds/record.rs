//! Describes how RQ records a job. Its queue has only the id of the job. The worker reads the hash of that id, and
//! its child process later sets the status there to `started`. In between, only the worker has the job.
//!
//! The registry of started jobs, which the worker writes earlier, is no record: RQ's clean-up drops an entry whose job is
//! still `queued`.

use kvs_engine::Kind;

use super::libraries::Namespaced;
use crate::args::Key;
use crate::command::Command;
use crate::draft::Draft;
use crate::value::Result;

/// The hash in which RQ keeps one job.
#[derive(Debug)]
pub struct Record {
    key: Vec<u8>,
    queue_name: Vec<u8>,
}

impl Record {
    /// `None` if RQ has no such queue or no such element.
    pub(super) fn of(queue: &[u8], element: &[u8]) -> Option<Self> {
        let Namespaced { prefix, name } = Namespaced::of(queue).filter(|_| !element.starts_with(b"{"))?;
        Some(Self { key: [prefix, b":job:", element].concat(), queue_name: name.to_vec() })
    }

    /// Whether a command reads the hash of the job, as a worker does right after its pop.
    #[must_use]
    pub fn is_read_by(&self, command: &Command) -> bool {
        !command.row.is_write() && command.key_positions().any(|position| command.word(position) == self.key)
    }

    /// Whether the job no longer waits, because its worker has started it.
    pub(super) fn has_left_queue(&self, database: u8, draft: &mut Draft) -> Result<bool> {
        let key = Key::new(database, &self.key);
        if draft.check_key(key.stored()).is_err() || draft.kind(&key)? != Some(Kind::Hash) {
            return Ok(false);
        }

        let mut hash = draft.hash(&key)?;
        let is_of_queue = hash.get(b"origin")?.is_some_and(|origin| origin == self.queue_name);
        Ok(is_of_queue && hash.get(b"status")?.is_some_and(|status| status != b"queued"))
    }
}
