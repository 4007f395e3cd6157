//! Describes how RQ records a job. Its queue has only the id of the job. The worker reads the hash of that id, and
//! later adds the id to its registry of started jobs. In between, only the worker has the job.

use kvs_engine::Kind;

use super::libraries::Namespaced;
use crate::args::Key;
use crate::command::Command;
use crate::draft::Draft;
use crate::value::Result;

/// The keys in which RQ keeps one job.
#[derive(Debug)]
pub struct Record {
    id: Vec<u8>,
    queue_name: Vec<u8>,
    hash: Vec<u8>,
    registry: Vec<u8>,
}

impl Record {
    /// `None` if RQ has no such queue or no such element.
    pub(super) fn of(queue: &[u8], element: &[u8]) -> Option<Self> {
        let Namespaced { prefix, name } = Namespaced::of(queue).filter(|_| !element.starts_with(b"{"))?;
        Some(Self {
            id: element.to_vec(),
            queue_name: name.to_vec(),
            hash: [prefix, b":job:", element].concat(),
            registry: [prefix, b":wip:", name].concat(),
        })
    }

    /// Whether a command uses the hash of the job, as a worker does right after its pop.
    #[must_use]
    pub fn is_read_by(&self, command: &Command) -> bool {
        first_key(command) == Some(&self.hash)
    }

    /// Whether a command adds the job to the registry, as `ID` or `ID:EXECUTION`.
    #[must_use]
    pub fn is_written_by(&self, command: &Command) -> bool {
        let names_job = |word: &&[u8]| matches!(word.strip_prefix(&self.id[..]), Some([] | [b':', ..]));
        command.row.name == "zadd"
            && first_key(command) == Some(&self.registry)
            && command.words().iter().any(names_job)
    }

    /// Whether the job no longer waits. Its worker has then recorded it through another connection.
    pub(super) fn has_left_queue(&self, database: u8, draft: &mut Draft) -> Result<bool> {
        let key = Key::new(database, &self.hash);
        if draft.check_key(key.stored()).is_err() || draft.kind(&key)? != Some(Kind::Hash) {
            return Ok(false);
        }

        let mut hash = draft.hash(&key)?;
        let is_of_queue = hash.get(b"origin")?.is_some_and(|origin| origin == self.queue_name);
        Ok(is_of_queue && hash.get(b"status")?.is_some_and(|status| status != b"queued"))
    }
}

fn first_key(command: &Command) -> Option<&[u8]> {
    command.key_positions().next().map(|position| command.word(position))
}
