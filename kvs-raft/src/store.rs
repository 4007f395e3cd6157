//! `CurrentStore`: a member's store, which a snapshot of another member can replace.
//!
//! Invariant: the old store stays until the new one is complete on the disk.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use arc_swap::ArcSwap;
use kvs_engine::backup::GROUP_KEYS;
use kvs_engine::{Error, KvStore, KvsEngine as _, Options, Result};

use crate::group_id::GroupId;
use crate::home::Home;
use crate::machine::{self, random};

/// Directories of received stores begin with this.
const PREFIX: &str = "store-";
/// Holds the [`GroupId`], which all members get from the first one with its data.
pub(crate) const GROUP: &[u8] = GROUP_KEYS[2];

/// The name of a directory for another store.
pub(crate) fn new_name() -> String {
    format!("{PREFIX}{:013x}", random())
}

/// The store, and how to open the next one.
pub(crate) struct CurrentStore {
    current: ArcSwap<KvStore>,
    /// The data directory, which has the first store.
    pub(crate) data: PathBuf,
    /// The directory of the replication, which has all others.
    raft: PathBuf,
    pub(crate) options: Options,
    pub(crate) home: Arc<Home>,
}

impl CurrentStore {
    /// Opens the store, and removes what an interrupted replacement left.
    ///
    /// # Errors
    /// As [`KvStore::open_with`].
    pub(crate) fn open(data: &Path, raft: &Path, options: Options, home: Arc<Home>) -> Result<Self> {
        let current = home.facts().store;
        let failed = |error| Error::io(format!("reading {}", raft.display()), error);
        for entry in fs::read_dir(raft).map_err(failed)? {
            let name = entry.map_err(failed)?.file_name().to_string_lossy().into_owned();
            if name.starts_with(PREFIX) && Some(&name) != current.as_ref() {
                fs::remove_dir_all(raft.join(name)).map_err(failed)?;
            }
        }
        if current.is_some() {
            KvStore::remove_from(data)?;
        }
        let folder = current.map_or_else(|| data.to_owned(), |name| raft.join(name));
        let store = KvStore::open_with(folder, options.clone())?;
        Ok(Self { current: ArcSwap::from_pointee(store), data: data.to_owned(), raft: raft.to_owned(), options, home })
    }

    pub(crate) fn get(&self) -> arc_swap::Guard<Arc<KvStore>> {
        self.current.load()
    }

    /// The group whose data the store has; `None` also if the store can't be read.
    pub(crate) fn group(&self) -> Option<GroupId> {
        let name = self.home.checked(self.get().get(GROUP)).ok()??;
        Some(GroupId(String::from_utf8_lossy(&name).into_owned()))
    }

    /// A new, empty directory for a store that another member sends, or for one that is sent.
    ///
    /// # Errors
    /// I/O errors.
    pub(crate) fn new_folder(&self) -> io::Result<Temporary> {
        let folder = self.raft.join(new_name());
        kvs_engine::storage::create_directory(&folder, &self.raft)?;
        Ok(Temporary(Some(folder)))
    }

    /// Replaces the store by a received one.
    ///
    /// # Errors
    /// As [`KvStore::open_with`]; the old store stays.
    pub(crate) fn replace(&self, received: Temporary) -> Result<()> {
        let folder = received.path().to_owned();
        let failed = |error| Error::io(format!("replacing the store by {}", folder.display()), error);
        let store = KvStore::open_with(&folder, self.options.clone())?;
        File::open(&self.raft).and_then(|folder| folder.sync_all()).map_err(failed)?;
        let name = folder.file_name().map(|name| name.to_string_lossy().into_owned());
        let before = self.home.facts().store;
        self.home.change(|facts| (facts.store, facts.needs_rebuild) = (name, false)).map_err(failed)?;
        received.keep();
        let old = self.current.swap(Arc::new(store));
        // Its content does not matter any more. What stays behind is removed at the next start.
        let _ = old.close();
        let removed = match before {
            None => KvStore::remove_from(&self.data),
            Some(name) => fs::remove_dir_all(self.raft.join(name)).map_err(failed),
        };
        if let Err(error) = removed {
            tracing::warn!(%error, "can't remove the old store yet");
        }
        Ok(())
    }
}

/// A directory that is removed when this is dropped.
#[derive(Debug)]
pub(crate) struct Temporary(Option<PathBuf>);

impl Temporary {
    pub(crate) fn path(&self) -> &Path {
        self.0.as_deref().expect("it is taken only at the end")
    }

    fn keep(mut self) {
        self.0 = None;
    }
}

impl Drop for Temporary {
    fn drop(&mut self) {
        if let Some(folder) = self.0.take() {
            // Thousands of files would delay heartbeats. The next start removes what is left.
            machine::in_background(move || drop(fs::remove_dir_all(folder)));
        }
    }
}
