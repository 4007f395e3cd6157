//! Polls the data directory of a running server for its free space and for missing files, and logs when another program
//! removes or replaces files in it. The store then refuses writes. Writes only one file: if only `identity.json` is missing, it is recreated.
//!
//! Invariants:
//! * reading the last result never blocks. A separate thread queries the file system, because a query can hang while a
//!   network file system is unreachable. If the health probes hung too, Kubernetes would restart the server;
//! * files that the engine itself removes are never reported; see [`Backend::missing_files`](kvs_engine::KvsEngine).

use std::fs::{File, Metadata};
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::thread;
use std::time::Duration;

use kvs_engine::Backend;
use kvs_protocol::names::EngineName;
use rustix::fs::fstatvfs;

use super::DataDir;
use super::identity::{IDENTITY_NAME, Identity};
use crate::error::EXIT_DAMAGED;

/// The time between two queries of the file system.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The text that explains a missing file in errors and log lines.
pub(crate) const MISSING: &str =
    "another program moved, removed, replaced or truncated it while the server ran, and the next start needs it";

/// The result of one query of the file system.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct VolumeState {
    /// Size of the file system, in bytes; zero if unknown.
    pub(crate) capacity_bytes: u64,
    /// Free space of the file system, in bytes; zero if unknown.
    pub(crate) available_bytes: u64,
    /// Files that another program removed, replaced or truncated, although the next start needs them. The list can
    /// include the data directory itself.
    pub(crate) missing: Vec<PathBuf>,
}

/// Monitors the data directory, and caches the result of the last file system query.
pub(crate) struct Volume {
    /// The monitored directory. A query holds this lock while it waits for I/O.
    directory: Mutex<WatchedDataDir>,
    /// The result of the last query. The lock is held only to copy or replace the result.
    state: Mutex<VolumeState>,
}

impl Volume {
    /// Queries the file system now, and then every second on a separate thread. `addr` is the server's address, for the
    /// `kvs-client` command that the log suggests if a file is missing.
    pub(crate) fn watch(
        data_dir: DataDir,
        identity: Option<Identity>,
        store: Weak<dyn Backend>,
        addr: SocketAddr,
    ) -> Arc<Self> {
        let DataDir { path, engine } = data_dir;
        let arguments = if engine == EngineName::Kvs { "backup DIR" } else { "export FILE" };
        let command = format!("kvs-client {arguments} --addr {addr}");
        let opened = File::open(&path).ok();
        let directory =
            WatchedDataDir { path, engine, opened, identity, store, command, was_moved: false, missing: Vec::new() };
        let volume = Arc::new(Self { directory: Mutex::new(directory), state: Mutex::default() });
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
        let mut directory = self.directory.lock().unwrap_or_else(PoisonError::into_inner);
        let state = directory.query();
        *self.state.lock().unwrap_or_else(PoisonError::into_inner) = state;
    }

    /// The result of the last query.
    pub(crate) fn state(&self) -> VolumeState {
        self.state.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

/// The data directory of a running server.
struct WatchedDataDir {
    path: PathBuf,
    engine: EngineName,
    /// The open directory. The handle prevents the reuse of its inode number, and stays valid if the directory is
    /// moved.
    opened: Option<File>,
    /// The content of the identity file when the server started.
    identity: Option<Identity>,
    store: Weak<dyn Backend>,
    /// The `kvs-client` command that copies the data out of the running server. The log suggests it if a file is
    /// missing.
    command: String,
    was_moved: bool,
    /// The files that were missing at the last check.
    missing: Vec<PathBuf>,
}

impl WatchedDataDir {
    /// Checks the directory once, and logs changes.
    fn query(&mut self) -> VolumeState {
        let Some(opened) = &self.opened else { return VolumeState::default() };
        self.was_moved = is_moved(&self.path, opened, self.was_moved);
        // If the store can't list its missing files, for example after a failure, keep the previous list.
        if let Some(store) = self.store.upgrade()
            && let Ok(mut missing) = store.missing_files()
        {
            let has_all_data = missing.is_empty();
            // A move loses nothing, unless the next start finds another store at the path.
            let is_replaced = self.was_moved && DataDir { path: self.path.clone(), engine: self.engine }.has_store();
            store.set_files_missing(!has_all_data || is_replaced);
            let is_missing = |identity: &Identity| !check_or_restore_identity(identity, &self.path, has_all_data);
            if !self.was_moved && self.identity.as_ref().is_some_and(is_missing) {
                missing.push(self.path.join(IDENTITY_NAME));
            }
            self.log_change(&missing);
            self.missing = missing;
        }
        let away = self.was_moved.then(|| self.path.clone());
        let missing = away.into_iter().chain(self.missing.iter().cloned()).collect();
        let (capacity_bytes, available_bytes) =
            fstatvfs(opened).map_or((0, 0), |disk| (disk.f_blocks * disk.f_frsize, disk.f_bavail * disk.f_frsize));
        VolumeState { capacity_bytes, available_bytes, missing }
    }

    fn log_change(&self, missing: &[PathBuf]) {
        match (self.missing.first(), missing.first()) {
            (None, Some(file)) => tracing::error!(
                file = %file.display(),
                missing = missing.len(),
                "{}: {MISSING}; writes are refused; take a backup now, while this server still has the file open: {}",
                file.display(),
                self.command,
            ),
            (Some(_), None) => tracing::info!("all missing data files are back"),
            _ => {}
        }
    }
}

/// Whether the identity file still contains `identity`. If the identity file is the only missing file, recreates it, so
/// that the next start does not give the existing data a new identity.
fn check_or_restore_identity(identity: &Identity, directory: &Path, has_all_data: bool) -> bool {
    match Identity::read(directory) {
        Ok(None) if has_all_data && identity.write(directory).is_ok() => {
            let file = directory.join(IDENTITY_NAME);
            tracing::warn!(file = %file.display(), "another program removed {}; the server has recreated it", file.display());
            true
        }
        Ok(found) => found.as_ref() == Some(identity),
        // Only a damaged file counts as changed, because any other error may be temporary.
        Err(error) => error.exit_code() != EXIT_DAMAGED,
    }
}

/// Whether the opened directory was moved away from `path`. Logs when the directory is moved away or back.
fn is_moved(path: &Path, opened: &File, was_moved: bool) -> bool {
    let number = |found: Metadata| (found.dev(), found.ino());
    let is_moved = match (opened.metadata().map(number), path.metadata().map(number)) {
        (Ok(opened), Ok(there)) => opened != there,
        (_, Err(error)) if error.kind() == ErrorKind::NotFound => true,
        // The file system reports another error, so the previous result is kept.
        _ => was_moved,
    };
    if is_moved && !was_moved {
        tracing::error!(
            folder = %path.display(),
            "this data directory was moved, replaced or removed while the server uses it: move it back \
             before the next start, which would otherwise miss the current writes; if it was removed, export the data"
        );
    } else if was_moved && !is_moved {
        tracing::info!(folder = %path.display(), "this data directory is back at its path");
    }
    is_moved
}

#[cfg(test)]
mod tests {
    use kvs_engine::MemoryEngine;

    use super::*;

    #[test]
    fn hanging_file_system_does_not_block_readers() {
        let here = tempfile::tempdir().unwrap();
        let data_dir = DataDir { path: here.path().join("data"), engine: EngineName::Kvs };
        std::fs::create_dir(&data_dir.path).unwrap();
        let volume = Volume::watch(data_dir.clone(), None, Weak::<MemoryEngine>::new(), ([127, 0, 0, 1], 0).into());
        // Simulate a hung file system query by holding its lock.
        let hanging = volume.directory.lock().unwrap();
        std::fs::remove_dir(&data_dir.path).unwrap();
        let state = volume.state();
        assert!(state.capacity_bytes > 0 && state.missing.is_empty(), "a reader gets the first result: {state:?}");
        drop(hanging);
        volume.refresh();
        assert_eq!(volume.state().missing, [data_dir.path]);
    }
}
