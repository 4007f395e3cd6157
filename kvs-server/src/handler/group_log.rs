//! Serves the requests about the Raft log of a group: `log`, which the archiver sends, and `forfeit`. Also writes the
//! notes by which all members learn of them, of a restore, and of a shutdown.

use std::io;
use std::sync::Arc;

use kvs_commands::{Batch, wire_error};
use kvs_engine::storage::Storage;
use kvs_engine::{Backend, Error, Outcome};
use kvs_protocol::archive::{ENTRIES_FILE, EntryName, LogRequest, PAGE_FILE, Page};
use kvs_protocol::channels::{
    ADOPTION_NOTE, FORFEIT_NOTE, PROBE_NOTE, PROGRESS_NOTE, RESTORE_NOTE, SEAL_REQUEST, STOPPING_NOTE,
};
use kvs_protocol::{Answer, ErrorCode, WireError};
use serde::Serialize;
use tokio::sync::Semaphore;

use super::backup_stream;
use super::own_batch::run_batch;
use crate::limits::MAX_LOG_READERS;
use crate::responses::reply::Reply;

/// Waits for all earlier writes, and passes the entries after an entry to a function.
pub(crate) type ReadLog =
    Arc<dyn Fn(Option<&EntryName>, &mut dyn FnMut(&[u8]) -> io::Result<()>) -> kvs_engine::Result<Page> + Send + Sync>;

/// The Raft log of this member.
#[derive(Clone)]
pub(crate) struct GroupLog {
    store: Arc<dyn Backend>,
    read: ReadLog,
    readers: Arc<Semaphore>,
}

impl GroupLog {
    pub(super) fn new(store: &Arc<dyn Backend>, read: ReadLog) -> Self {
        Self { store: Arc::clone(store), read, readers: Arc::new(Semaphore::new(MAX_LOG_READERS)) }
    }

    /// Tells the group that the member with this address takes no more writes. Blocks until this member has applied the
    /// note, and so all earlier entries.
    pub(crate) fn announce_stop(&self, address: &str) -> kvs_engine::Result<()> {
        self.note_if_possible(STOPPING_NOTE, &address)?;
        (self.read)(None, &mut |_| Ok(())).map(drop)
    }

    pub(super) fn forfeit(&self) -> Result<Reply, WireError> {
        let outcome = self.note(FORFEIT_NOTE, &()).map_err(|error| wire_error(&error))?;
        Batch::check(outcome)?;
        tracing::warn!("a client has given up the keys that this shard has lost");
        Ok(Reply::Direct(Answer::Null))
    }

    pub(super) fn stream(&self, request: LogRequest) -> Result<Reply, WireError> {
        let busy = |_| WireError::new(ErrorCode::Busy, "too many clients read the log; try again later");
        let (slot, log) = (Arc::clone(&self.readers).try_acquire_owned().map_err(busy)?, self.clone());
        backup_stream::spawn(slot, move |target| log.send(&request, target).map_err(backup_stream::for_client))
            .map(Reply::Backup)
    }

    /// Writes the files of the response. Returns the index of the last applied entry.
    fn send(&self, request: &LogRequest, target: &dyn Storage) -> kvs_engine::Result<u64> {
        let LogRequest { after, progress, seal, probe, restored, adopt_shards } = request;
        if *adopt_shards {
            self.note(ADOPTION_NOTE, &())?;
        }
        if let Some(probe) = probe {
            self.note(PROBE_NOTE, probe)?;
        }
        seal.iter().try_for_each(|to| self.note(SEAL_REQUEST, to).map(drop))?;
        if let Some(progress) = progress {
            self.note_if_possible(PROGRESS_NOTE, progress)?;
        }
        if let Some(keys) = restored {
            self.note_if_possible(RESTORE_NOTE, keys)?;
        }
        let failed = |error| Error::io("sending the Raft log", error);
        let entries = target.create(ENTRIES_FILE).map_err(failed)?;
        let page = (self.read)(after.as_ref(), &mut |lines| entries.write_at(lines, 0).map(drop))?;
        target.create(PAGE_FILE).and_then(|file| file.write_at(&serde_json::to_vec(&page)?, 0)).map_err(failed)?;
        Ok(page.head.index)
    }

    /// Like [`note`](Self::note), but a full disk is no error.
    fn note_if_possible(&self, channel: &[u8], note: &impl Serialize) -> kvs_engine::Result<()> {
        match self.note(channel, note) {
            Ok(_) | Err(Error::NoSpace | Error::TooManyFiles | Error::MissingFiles) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Blocks until the note is in the log.
    fn note(&self, channel: &[u8], note: &impl Serialize) -> kvs_engine::Result<Outcome> {
        let payload = serde_json::to_vec(note).expect("numbers and texts can be written as JSON");
        run_batch(&*self.store, Batch::of_note(channel, &payload))
    }
}
