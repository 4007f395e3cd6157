//! Replaces a data directory (`DATA`) by a restored one. The restore fills `DATA.replacing`, and the swap renames `DATA`
//! to `DATA.before-restore`. A server deletes these two when it serves.
//!
//! Invariants:
//! * the present data is renamed only when the restored data is complete, and is kept until a server serves;
//! * each step can be repeated, and no server starts between the two renames of a swap;
//! * the store keeps its ids.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use kvs_engine::KvStore;
use kvs_engine::storage::create_directory;

use super::identity::{IDENTITY_NAME, Identity};
use super::replaced::{is_mounted, rename};
use super::restored::{MARKER_NAME, lock_directory};
use super::small_file::{failed, if_exists, with_suffix};
use crate::error::ServerError;

/// The subdirectory of a member with its log, and with the store that it has received from another member.
const RAFT: &str = "raft";
/// The file that only a member of a replicated store has.
pub(super) const MEMBER_FILE: &str = "raft/member.json";

/// A data directory that no server has open.
pub(crate) struct InPlace<'a> {
    data: &'a Path,
    _locks: Vec<Box<dyn Send + Sync>>,
}

impl<'a> InPlace<'a> {
    /// Keeps servers out of the directory.
    pub(crate) fn lock(data: &'a Path) -> Result<Self, ServerError> {
        if data.exists() && is_mounted(data) {
            return Err(ServerError::Configuration(format!(
                "{} is the root of a volume and can't be replaced; restore into another directory, and use that one",
                data.display()
            )));
        }
        let locked = [data.to_owned(), data.join(RAFT).join("log")].into_iter().filter(|directory| directory.exists());
        Ok(Self { data, _locks: locked.map(|directory| lock_directory(&directory)).collect::<Result<_, _>>()? })
    }

    /// Returns the empty directory that the restore must fill.
    pub(crate) fn prepare(&self) -> Result<PathBuf, ServerError> {
        let next = replacing(self.data);
        let create = || {
            // Without its note, a partly deleted directory does not count as complete.
            if_exists(fs::remove_file(next.join(MARKER_NAME)))?;
            if_exists(fs::remove_dir_all(&next))?;
            let Some(present) = self.present() else { return Ok(()) };
            create_directory(&next, &present)?.set_permissions(fs::metadata(present)?.permissions())
        };
        create().map_err(failed("cannot create", &next))?;
        Ok(next)
    }

    /// Gives the restored directory the name and the ids of the present one.
    pub(crate) fn swap(&self) -> Result<(), ServerError> {
        let (next, failed) = (replacing(self.data), failed("cannot replace", self.data));
        if !next.join(MARKER_NAME).exists() {
            let has_swapped = !next.exists() && self.data.join(MARKER_NAME).exists();
            return if has_swapped {
                Ok(())
            } else {
                Err(failed(io::Error::other("no complete restore is beside it")))
            };
        }
        if let Some(present) = self.present() {
            identity_of(&present).iter().try_for_each(|identity| identity.write(&next)).map_err(&failed)?;
            if present.join(MEMBER_FILE).exists() {
                found_at_next_start(&next).map_err(&failed)?;
            }
        }
        self.set_aside()?;
        rename(&next, self.data).map_err(failed)
    }

    /// Leaves no data directory, so that a member gets its data from the others.
    pub(crate) fn set_aside(&self) -> Result<(), ServerError> {
        if !self.data.exists() {
            return Ok(());
        }
        let free = kept(self.data).find(|name| !name.exists()).expect("a directory has fewer than 2^64 entries");
        rename(self.data, &free).map_err(failed("cannot rename", self.data))
    }

    /// The directory with the present data. An interrupted swap may have renamed it, and a service manager may have
    /// created an empty one since.
    fn present(&self) -> Option<PathBuf> {
        let renamed = kept(self.data).take_while(|name| name.exists()).last().filter(|_| !has_data(self.data));
        renamed.or_else(|| self.data.exists().then(|| self.data.to_owned()))
    }
}

fn replacing(data: &Path) -> PathBuf {
    with_suffix(data, ".replacing")
}

/// The names of replaced directories, in the order in which they are used.
fn kept(data: &Path) -> impl Iterator<Item = PathBuf> {
    let number = |number| if number == 1 { String::new() } else { format!(".{number}") };
    (1_u64..).map(move |count| with_suffix(data, &format!(".before-restore{}", number(count))))
}

fn has_data(directory: &Path) -> bool {
    KvStore::is_in(directory) || directory.join(MEMBER_FILE).exists()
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

/// Refuses a data directory whose swap was interrupted.
pub(super) fn refuse_interrupted(data: &Path) -> Result<(), ServerError> {
    if has_data(data) || !replacing(data).exists() || !kept(data).take(1).any(|name| name.exists()) {
        return Ok(());
    }
    let cause = format!("the restore of {} was interrupted; run `kvs-server restore --replace` again", data.display());
    Err(ServerError::Configuration(cause))
}

/// The directories that restores have left beside a data directory, the last one first.
pub(crate) fn leftovers(data: &Path) -> Vec<PathBuf> {
    let replaced = kept(data).take_while(|name| name.exists());
    let mut all: Vec<_> = replaced.chain(Some(replacing(data)).filter(|name| name.exists())).collect();
    all.reverse();
    all
}
