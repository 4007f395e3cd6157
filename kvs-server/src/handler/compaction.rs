//! Defines `Compaction`, which runs the compaction that a client has asked for, and keeps its result.
//!
//! Invariants: at most one runs on a server. It continues if its client leaves. It counts as failed once the member has got a
//! copy of another member's files, which may have deleted values.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::thread;

use kvs_commands::Batch;
use kvs_engine::{Backend, Error};
use kvs_protocol::channels::UPLOAD_NOTE;
use kvs_protocol::compact::CompactState;
use tokio::sync::watch;

use super::own_batch::run_batch;
use crate::data_dir::set_aside;

pub(super) struct Compaction {
    /// Weak, because the store passes the questions of other members here.
    store: Weak<dyn Backend>,
    data_dir: PathBuf,
    state: watch::Sender<CompactState>,
    /// Counts the copies that have replaced the data since the last compaction began.
    copies: Arc<AtomicU64>,
}

impl Compaction {
    pub(super) fn new(store: &Arc<dyn Backend>, data_dir: PathBuf, copies: Arc<AtomicU64>) -> Self {
        Self { store: Arc::downgrade(store), data_dir, state: watch::Sender::default(), copies }
    }

    pub(super) fn state(&self) -> CompactState {
        let mut state = self.state.borrow().clone();
        if state.run.is_some() && !state.is_running && self.copies.load(Ordering::SeqCst) > 0 {
            state
                .error
                .get_or_insert_with(|| "it has got a copy of another member's files; run compact again".to_owned());
        }
        state
    }

    /// Starts a compaction, unless one is running or the last one had this number.
    pub(super) fn start(&self, run: u64) {
        let begins = self.state.send_if_modified(|state| {
            let is_free = !state.is_running && state.run != Some(run);
            if is_free {
                self.copies.store(0, Ordering::SeqCst);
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

fn compact(store: &Weak<dyn Backend>, data_dir: &Path) -> CompactState {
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

#[cfg(test)]
mod tests {
    use kvs_engine::KvStore;
    use kvs_testing::until;

    use super::*;

    #[test]
    fn a_copy_voids_the_last_compaction_but_not_the_next_one() {
        let here = tempfile::tempdir().unwrap();
        let store: Arc<dyn Backend> = Arc::new(KvStore::open(here.path()).unwrap());
        let copies = Arc::default();
        let compaction = Compaction::new(&store, here.path().to_owned(), Arc::clone(&copies));

        for run in [1, 2] {
            compaction.start(run);
            let state = until("the compaction ends", || Some(compaction.state()).filter(|state| !state.is_running));
            assert_eq!(state.error, None);

            copies.fetch_add(1, Ordering::SeqCst);
            assert!(compaction.state().error.is_some_and(|error| error.contains("copy")));
        }
    }
}
