//! Defines `Compaction`, which runs the compaction that a client has asked for, and keeps its result.
//!
//! Invariant: at most one runs on a server. It continues if its client leaves.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::thread;

use kvs_commands::Batch;
use kvs_engine::Error;
use kvs_engine::dynamic::Store;
use kvs_protocol::channels::UPLOAD_NOTE;
use kvs_protocol::compact::CompactState;
use tokio::sync::watch;

use super::group_log::run_batch;
use crate::data_dir::set_aside;

pub(super) struct Compaction {
    /// Weak, because the store passes the questions of other members here.
    store: Weak<dyn Store>,
    data_dir: PathBuf,
    state: watch::Sender<CompactState>,
}

impl Compaction {
    pub(super) fn new(store: &Arc<dyn Store>, data_dir: PathBuf) -> Self {
        Self { store: Arc::downgrade(store), data_dir, state: watch::Sender::default() }
    }

    pub(super) fn state(&self) -> CompactState {
        self.state.borrow().clone()
    }

    /// Starts a compaction, unless one is running or the last one had this number.
    pub(super) fn start(&self, run: u64) {
        let begins = self.state.send_if_modified(|state| {
            let is_free = !state.is_running && state.run != Some(run);
            if is_free {
                *state = CompactState { run: Some(run), is_running: true, ..CompactState::default() };
            }
            is_free
        });
        if !begins {
            return;
        }
        let (store, data_dir) = (self.store.clone(), self.data_dir.clone());
        let mut ending = Ending { state: self.state.clone(), result: None };
        // If the thread can't start, dropping `ending` reports the failure.
        let _ = thread::Builder::new().name("kvs-erase".to_owned()).spawn(move || {
            ending.result = Some(compact(&store, &data_dir));
            drop(ending);
        });
    }
}

fn compact(store: &Weak<dyn Store>, data_dir: &Path) -> CompactState {
    let erased = store
        .upgrade()
        .ok_or(Error::Closed)
        .and_then(|store| store.erase(&|| run_batch(&*store, Batch::of_note(UPLOAD_NOTE, b"null")).map(drop)));
    match erased {
        Ok(bytes) => {
            tracing::info!(bytes, "compacted on request; no data file has a value that was deleted before");
            let set_aside = set_aside::list(data_dir).iter().map(|path| path.display().to_string()).collect();
            CompactState { reclaimed_bytes: bytes, set_aside, ..CompactState::default() }
        }
        Err(error) => {
            tracing::warn!(%error, "a compaction on request has failed; no data was lost");
            failure(error.to_string())
        }
    }
}

fn failure(error: String) -> CompactState {
    CompactState { error: Some(error), ..CompactState::default() }
}

/// Publishes the result when it is dropped, also after a panic.
struct Ending {
    state: watch::Sender<CompactState>,
    result: Option<CompactState>,
}

impl Drop for Ending {
    fn drop(&mut self) {
        let result = self.result.take().unwrap_or_else(|| failure("its thread has failed".to_owned()));
        self.state.send_modify(|state| *state = CompactState { run: state.run, ..result });
    }
}
