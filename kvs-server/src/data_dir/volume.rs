//! Polls the data directory for its free space and for missing files.
//!
//! Invariant: reading the last result never blocks. A separate thread queries the file system, because a call can block
//! for as long as a network file system is unreachable, and Kubernetes would restart a server whose probes block.

use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::Duration;

/// The time between two queries.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The text that explains a missing file in errors and log lines.
pub(crate) const MISSING: &str =
    "another program moved, removed, replaced or truncated it while the server ran, and the next start needs it";

/// The result of one query.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct VolumeState {
    /// Size of the file system, in bytes; zero if unknown.
    pub(crate) capacity_bytes: u64,
    /// Free space of the file system, in bytes; zero if unknown.
    pub(crate) available_bytes: u64,
    /// Files that the next start needs and that another program removed, replaced or truncated. This can also be the
    /// data directory itself.
    pub(crate) missing: Vec<PathBuf>,
}

/// Queries the file system.
type Query = Box<dyn FnMut() -> VolumeState + Send>;

/// The query function and its last result.
pub(crate) struct Volume {
    /// The query function. Its lock is held during the query, and therefore during I/O.
    query: Mutex<Query>,
    /// The result of the last query. The lock is held only to copy or replace the result.
    state: Mutex<VolumeState>,
}

impl Volume {
    /// Queries the file system now, and then every second on a separate thread.
    pub(crate) fn watch(query: impl FnMut() -> VolumeState + Send + 'static) -> Arc<Self> {
        let volume = Arc::new(Self { query: Mutex::new(Box::new(query)), state: Mutex::default() });
        volume.refresh();
        let watched = Arc::downgrade(&volume);
        let started = thread::Builder::new().name("kvs-volume".to_owned()).spawn(move || {
            loop {
                thread::sleep(POLL_INTERVAL);
                let Some(volume) = watched.upgrade() else { return };
                volume.refresh();
            }
        });
        if let Err(error) = started {
            tracing::warn!(%error, "cannot start the thread that watches the volume: free space and missing files are not reported");
        }
        volume
    }

    /// Queries the file system now. Blocks this thread until the file system responds.
    pub(crate) fn refresh(&self) {
        let mut query = self.query.lock().unwrap_or_else(PoisonError::into_inner);
        let state = query();
        *self.state.lock().unwrap_or_else(PoisonError::into_inner) = state;
    }

    /// The result of the last query.
    pub(crate) fn state(&self) -> VolumeState {
        self.state.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;

    use super::*;

    #[test]
    fn hanging_file_system_does_not_block_readers() {
        let (answer, answers) = channel();
        let (asked, questions) = channel();
        let state = |available_bytes| VolumeState { available_bytes, ..VolumeState::default() };
        answer.send(state(5)).unwrap();
        let volume = Volume::watch(move || {
            // The receiver may have been dropped.
            let _ = asked.send(());
            answers.recv().unwrap_or_default()
        });
        questions.recv().unwrap();
        questions.recv().unwrap();
        assert_eq!(volume.state(), state(5), "the second query has no result yet");
        answer.send(state(3)).unwrap();
        questions.recv().unwrap();
        assert_eq!(volume.state(), state(3), "the third query begins after the second result is stored");
    }
}
