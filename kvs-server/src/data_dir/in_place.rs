//! Replaces a data directory (`DATA`) by a restored one. The restore fills `DATA.replacing`, and the swap renames `DATA`
//! to `DATA.before-restore`. A server deletes these two when it serves.
//!
//! Invariants:
//! * the present data is renamed only when the restored data is complete, and is kept until a server serves;
//! * each step can be repeated;
//! * the store keeps its ids.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use super::identity::{IDENTITY_NAME, Identity};
use super::restored::{MARKER_NAME, lock_directory};
use super::small_file::{failed, if_exists};
use super::swap::{MEMBER_FILE, Swap, has_data};
use crate::error::ServerError;

/// The subdirectory of a member with its log, and with the store that it has received from another member.
const RAFT: &str = "raft";

/// A data directory that no server has open.
pub(crate) struct InPlace<'a> {
    swap: Swap<'a>,
    _locks: Vec<Box<dyn Send + Sync>>,
}

impl<'a> InPlace<'a> {
    /// Keeps servers out of the directory.
    pub(crate) fn lock(data: &'a Path) -> Result<Self, ServerError> {
        let swap = Swap::of_restore(data);
        swap.refuse_mounted("restore into another directory")?;
        let locked = [data.to_owned(), data.join(RAFT).join("log")].into_iter().filter(|directory| directory.exists());
        Ok(Self { swap, _locks: locked.map(|directory| lock_directory(&directory)).collect::<Result<_, _>>()? })
    }

    /// Returns the empty directory that the restore must fill.
    pub(crate) fn prepare(&self) -> Result<PathBuf, ServerError> {
        let next = self.swap.next.clone();
        let create = || {
            // Without its note, a partly deleted directory does not count as complete.
            if_exists(fs::remove_file(next.join(MARKER_NAME)))?;
            if_exists(fs::remove_dir_all(&next))?;
            self.swap.create_next()
        };
        create().map_err(failed("cannot create", &next))?;
        Ok(next)
    }

    /// Gives the restored directory the name and the ids of the present one.
    pub(crate) fn swap(&self) -> Result<(), ServerError> {
        let (next, failed) = (&self.swap.next, failed("cannot replace", self.swap.data));
        if !next.join(MARKER_NAME).exists() {
            let has_swapped = !next.exists() && self.swap.data.join(MARKER_NAME).exists();
            return if has_swapped {
                Ok(())
            } else {
                Err(failed(io::Error::other("no complete restore is beside it")))
            };
        }
        if let Some(present) = self.swap.present() {
            identity_of(&present).iter().try_for_each(|identity| identity.write(next)).map_err(&failed)?;
            if present.join(MEMBER_FILE).exists() {
                found_at_next_start(next).map_err(&failed)?;
            }
        }
        // The former data may have a note too, so a repeated step could not tell the two apart after an exchange.
        self.swap.finish().map_err(failed)
    }

    /// Leaves no data directory, so that a member gets its data from the others.
    pub(crate) fn set_aside(&self) -> Result<(), ServerError> {
        self.swap.keep(self.swap.data).map_err(failed("cannot rename", self.swap.data))
    }
}

/// The ids that the server of a directory reports; `None` if they are damaged.
fn identity_of(directory: &Path) -> Option<Identity> {
    let mut identity = Identity::read(directory).ok()??;
    let stores = fs::read_dir(directory.join(RAFT)).into_iter().flatten().flatten().map(|entry| entry.path());
    if let Some(received) = stores.filter(|store| store.is_dir()).find_map(|store| Identity::read(&store).ok()?) {
        identity.store_id = received.store_id;
    }
    Some(identity)
}

#[cfg(feature = "replication")]
use kvs_raft::found_at_next_start;

#[cfg(not(feature = "replication"))]
fn found_at_next_start(_data: &Path) -> io::Result<()> {
    Err(io::Error::other("it belongs to a member, and this server was built without replication"))
}

/// Refuses a directory with other files than those of a store, because a server would later delete them.
pub(crate) fn require_store(data: &Path) -> Result<(), ServerError> {
    let is_empty = fs::read_dir(data).into_iter().flatten().flatten().all(|entry| entry.file_name() == "LOCK");
    if is_empty || has_data(data) || data.join(IDENTITY_NAME).exists() {
        return Ok(());
    }
    Err(ServerError::Configuration(format!(
        "{} holds no store, so nothing was replaced; check --data-dir",
        data.display()
    )))
}

/// The directories that restores have left beside a data directory, the last one first.
pub(crate) fn leftovers(data: &Path) -> Vec<PathBuf> {
    let swap = Swap::of_restore(data);
    let mut all: Vec<_> = swap.kept().chain(swap.next.exists().then(|| swap.next.clone())).collect();
    all.reverse();
    all
}
