//! Checks the data directory of a running server, and logs when another program removes or replaces files in it.
//!
//! Invariant: files that the engine itself removes are never reported; see
//! [`KvsEngine::missing_files`](kvs_engine::KvsEngine).

use std::fs::{File, Metadata};
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Weak;

use kvs_protocol::names::EngineName;
use rustix::fs::fstatvfs;

use super::DataFolder;
use super::identity::{IDENTITY_NAME, Identity};
use super::volume::{MISSING, VolumeState};
use crate::error::EXIT_DAMAGED;
use crate::store::Store;

/// The data directory of a running server.
pub(crate) struct WatchedDataDir {
    path: PathBuf,
    /// The open directory. The handle prevents the reuse of its inode number, and stays valid if the directory is
    /// moved.
    opened: Option<File>,
    /// The identity as it was written at the start.
    identity: Option<Identity>,
    store: Weak<dyn Store>,
    /// The `kvs-client` command that copies the data out of the running server. The log suggests it if a file is
    /// missing.
    command: String,
    was_moved: bool,
    /// The files that were missing at the last check.
    missing: Vec<PathBuf>,
}

impl WatchedDataDir {
    /// Creates the watcher for the data directory of a server that listens on `addr`.
    pub(crate) fn new(
        data_dir: DataFolder,
        identity: Option<Identity>,
        store: Weak<dyn Store>,
        addr: SocketAddr,
    ) -> Self {
        let DataFolder { path, engine } = data_dir;
        let verb = if engine == EngineName::Kvs { "backup DIR" } else { "export FILE" };
        let opened = File::open(&path).ok();
        let command = format!("kvs-client {verb} --addr {addr}");
        Self { path, opened, identity, store, command, was_moved: false, missing: Vec::new() }
    }

    /// Checks the directory once, and logs changes.
    pub(crate) fn query(&mut self) -> VolumeState {
        let Some(opened) = &self.opened else { return VolumeState::default() };
        self.was_moved = is_moved(&self.path, opened, self.was_moved);
        // A store that is closed or has failed reports nothing, so the previous list is kept.
        if let Some(Ok(mut missing)) = self.store.upgrade().map(|store| store.missing_files()) {
            let has_all_data = missing.is_empty();
            let is_missing = |identity: &Identity| !is_in_place(identity, &self.path, has_all_data);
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
                "{}: {MISSING}; take a backup now, while this server still has the file open: {}",
                file.display(),
                self.command,
            ),
            (Some(_), None) => tracing::info!("all missing data files are back"),
            _ => {}
        }
    }
}

/// Whether the identity file still contains this identity. If only the identity file is missing, this function rewrites
/// it, because otherwise the next start would give the existing data a new identity.
fn is_in_place(identity: &Identity, directory: &Path, has_all_data: bool) -> bool {
    match Identity::read(directory) {
        Ok(None) if has_all_data && identity.write(directory).is_ok() => {
            let file = directory.join(IDENTITY_NAME);
            tracing::warn!(file = %file.display(), "another program removed {}; the server has recreated it", file.display());
            true
        }
        Ok(found) => found.as_ref() == Some(identity),
        // Any other error may be temporary.
        Err(error) => error.exit_code() != EXIT_DAMAGED,
    }
}

/// Whether the opened directory is no longer at its path. Logs when the directory leaves its path or returns to it.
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
