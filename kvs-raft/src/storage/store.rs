//! Opens a member's store, and replaces it when the member receives a snapshot from the leader. The original store is
//! in the data directory, and a received store is in `raft/store-*`. `member.json` names the current store, and this
//! module deletes all others.
//!
//! Invariant: the old store stays until the new one is complete on the disk.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use arc_swap::{ArcSwap, ArcSwapOption};
use kvs_engine::backup::GROUP_KEYS;
use kvs_engine::feed::Feed;
use kvs_engine::{Error, KvStore, KvsEngine as _, Options, Result};

use crate::base::group_id::GroupId;
use crate::base::level::LEVEL_OF_0_10;
use crate::base::platform::{self, random};
use crate::ownership::fence::Fence;
use crate::ownership::{Ownership, Wanted};
use crate::storage::last_change::LastChange;
use crate::storage::local_state::LocalState;
use crate::storage::notes::Notes;
use crate::storage::receipts::Receipts;

/// The prefix of the directory names of received stores.
const STORE_PREFIX: &str = "store-";
/// The key of the [`GroupId`]. The founder writes it, and the other members receive it in their first snapshot.
pub(crate) const GROUP_KEY: &[u8] = GROUP_KEYS[2];
/// The file that identifies the store. Snapshots include it, so that all members report the same store id.
pub(crate) const IDENTITY: &str = "identity.json";

/// A random directory name for a new store.
pub(crate) fn random_store_name() -> String {
    format!("{STORE_PREFIX}{:013x}", random())
}

/// The stores on the disk of a member, each as the value of `store` in `member.json` that names it.
pub(crate) fn stores_on_disk(data: &Path, raft: &Path) -> Vec<Option<String>> {
    let names =
        fs::read_dir(raft).into_iter().flatten().flatten().filter_map(|entry| entry.file_name().into_string().ok());
    let received = names.filter(|name| name.starts_with(STORE_PREFIX) && KvStore::is_in(&raft.join(name)));
    received.map(Some).chain(KvStore::is_in(data).then_some(None)).collect()
}

/// The id of the group to which a store belongs.
pub(crate) fn group_of(store: &KvStore) -> Result<Option<GroupId>> {
    Ok(store.get(GROUP_KEY)?.map(|id| GroupId(String::from_utf8_lossy(&id).into_owned())))
}

/// The entry of a flush that this leader has not applied yet.
pub(crate) struct UnappliedFlush {
    _count: Arc<()>,
}

/// The open store, with the paths and options that are needed to open a received snapshot in its place.
pub(crate) struct CurrentStore {
    current: ArcSwap<KvStore>,
    /// The content of the file `IDENTITY` that came with a received store.
    pub(crate) received_identity: ArcSwapOption<Vec<u8>>,
    /// The data directory, which contains the original store.
    pub(crate) data: PathBuf,
    /// The subdirectory `raft` of the data directory, which contains the stores that were received as snapshots.
    raft: PathBuf,
    pub(crate) options: Options,
    pub(crate) local: Arc<LocalState>,
    /// The events of the applied entries. It outlasts a store that is replaced.
    pub(crate) feed: Arc<Feed>,
    pub(crate) receipts: Arc<Receipts>,
    pub(crate) notes: Notes,
    pub(crate) last_change: LastChange,
    pub(crate) ownership: Arc<Ownership>,
    /// See [`announce_flush`](Self::announce_flush).
    unapplied_flush: Arc<()>,
}

impl CurrentStore {
    /// Deletes every store except the one that `member.json` names, and opens that store. Creates it if it is missing.
    ///
    /// # Errors
    /// As [`KvStore::open_with`].
    pub(crate) fn open(
        data: &Path,
        raft: &Path,
        options: Options,
        local: Arc<LocalState>,
        ownership: Arc<Ownership>,
    ) -> Result<Self> {
        let current = local.metadata().store;
        let failed = |error| Error::io(format!("reading {}", raft.display()), error);
        for entry in fs::read_dir(raft).map_err(failed)? {
            let name = entry.map_err(failed)?.file_name().to_string_lossy().into_owned();
            if name.starts_with(STORE_PREFIX) && Some(&name) != current.as_ref() {
                fs::remove_dir_all(raft.join(name)).map_err(failed)?;
            }
        }
        if current.is_some() {
            KvStore::remove_from(data)?;
        }
        let received = current.map(|name| raft.join(name));
        let store = KvStore::open_with(received.as_deref().unwrap_or(data), options.clone())?;
        let (current, received_identity) =
            (ArcSwap::from_pointee(store), received.as_deref().and_then(identity_in).into());
        let feed = Arc::new(Feed::default());
        feed.keep_strings();
        Ok(Self {
            current,
            received_identity,
            data: data.to_owned(),
            raft: raft.to_owned(),
            options,
            local,
            feed,
            receipts: Arc::default(),
            notes: Notes::default(),
            last_change: LastChange::default(),
            ownership,
            unapplied_flush: Arc::default(),
        })
    }

    pub(crate) fn get(&self) -> arc_swap::Guard<Arc<KvStore>> {
        self.current.load()
    }

    /// Decides which keys this member may serve now.
    pub(crate) fn fence(&self) -> Fence {
        self.ownership.fence()
    }

    /// Replaces the shards that the settings ask for.
    pub(crate) fn want_shards(&self, wanted: Option<Wanted>) {
        self.ownership.want(wanted, || self.has_keys());
    }

    /// Announces that this leader is about to append a flush. Drop the result when the entry is applied or discarded.
    pub(crate) fn announce_flush(&self) -> UnappliedFlush {
        UnappliedFlush { _count: Arc::clone(&self.unapplied_flush) }
    }

    pub(crate) fn has_unapplied_flush(&self) -> bool {
        Arc::strong_count(&self.unapplied_flush) > 1
    }

    /// Whether the store may have the record of a flush, now or after the entries that this leader has appended.
    pub(crate) fn is_flushing(&self) -> bool {
        self.has_unapplied_flush() || self.get().has_flush_mark()
    }

    /// Refuses the Raft messages of a member with this level, and those for it, while it would serve flushed keys.
    pub(crate) fn check_flush_level(&self, level: u32) -> std::result::Result<(), &'static str> {
        if level <= LEVEL_OF_0_10 && self.is_flushing() {
            return Err("a member of 0.10.0 takes no part in the group until a running flush has ended");
        }
        Ok(())
    }

    /// Whether the store has a key of a client.
    pub(crate) fn has_keys(&self) -> bool {
        let store = self.get();
        store.stats().keys > store.group_keys()
    }

    /// Reads the group id from the store; `None` if the id is missing or can't be read.
    pub(crate) fn group(&self) -> Option<GroupId> {
        self.local.fail_on_corruption(group_of(&self.get())).ok()?
    }

    /// Creates an empty directory for an incoming snapshot.
    ///
    /// # Errors
    /// I/O errors.
    pub(crate) fn new_directory(&self) -> io::Result<TemporaryDirectory> {
        let directory = self.raft.join(random_store_name());
        kvs_engine::storage::create_directory(&directory, &self.raft)?;
        Ok(TemporaryDirectory { path: Some(directory), receiving: self.local.begin_receiving() })
    }

    /// Replaces the store by a received one, and deletes the old store.
    ///
    /// # Errors
    /// As [`KvStore::open_with`]. After an error, the member keeps the old store.
    pub(crate) fn replace(&self, received: TemporaryDirectory) -> Result<()> {
        let (directory, _receiving) = (received.path().to_owned(), self.local.begin_receiving());
        let failed = |error| Error::io(format!("replacing the store by {}", directory.display()), error);
        let store = KvStore::open_with(&directory, self.options.clone())?;
        File::open(&self.raft).and_then(|directory| directory.sync_all()).map_err(failed)?;
        let name = directory.file_name().map(|name| name.to_string_lossy().into_owned());
        let old_name = self.local.metadata().store;
        // Even after an error, `member.json` may name the new store. The next start deletes the store that is not named.
        received.keep();
        self.local.change(|metadata| (metadata.store, metadata.needs_rebuild) = (name, false)).map_err(failed)?;
        self.received_identity.store(identity_in(&directory));
        let old = self.current.swap(Arc::new(store));
        // Ignore an error from closing, because the old store is deleted next. The next start removes any remaining
        // files.
        let _ = old.close();
        let removed = match old_name {
            None => KvStore::remove_from(&self.data),
            Some(name) => fs::remove_dir_all(self.raft.join(name)).map_err(failed),
        };
        if let Err(error) = removed {
            tracing::warn!(%error, "can't remove the old store yet");
        }
        if let Err(error) = self.local.damaged.set(false) {
            tracing::warn!(%error, "can't record that the damaged store was replaced");
        }
        Ok(())
    }
}

fn identity_in(directory: &Path) -> Option<Arc<Vec<u8>>> {
    fs::read(directory.join(IDENTITY)).ok().map(Arc::new)
}

/// A directory that is deleted on drop.
#[derive(Debug)]
pub(crate) struct TemporaryDirectory {
    path: Option<PathBuf>,
    receiving: Arc<()>,
}

impl TemporaryDirectory {
    pub(crate) fn path(&self) -> &Path {
        self.path.as_deref().expect("only `keep` and `drop` take the path")
    }

    fn keep(mut self) {
        self.path = None;
    }
}

impl Drop for TemporaryDirectory {
    fn drop(&mut self) {
        if let Some(directory) = self.path.take() {
            let receiving = Arc::clone(&self.receiving);
            // Deleting thousands of files on this thread would delay heartbeats. The next start removes any remaining
            // files.
            platform::in_background(move || drop((fs::remove_dir_all(directory), receiving)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::storage::local_state::{METADATA_FILE, Metadata};

    /// The write of `member.json` can fail after it has taken effect, so the file may name either store.
    #[test]
    fn both_stores_stay_until_the_next_start_if_the_metadata_cannot_be_written() {
        let data = tempfile::tempdir().unwrap();
        let raft = data.path().join("raft");
        fs::create_dir(&raft).unwrap();
        let open = || {
            let local = Arc::new(LocalState::new(raft.clone(), Metadata::read(&raft).unwrap()));
            CurrentStore::open(data.path(), &raft, Options::default(), local, Arc::default()).unwrap()
        };
        let store = open();
        store.get().set("key", "old").unwrap();
        let received = store.new_directory().unwrap();
        let (path, obstacle) = (received.path().to_owned(), raft.join(format!("{METADATA_FILE}.new")));
        fs::create_dir(&obstacle).unwrap();
        store.replace(received).unwrap_err();
        assert!(KvStore::is_in(&path));

        drop(store);
        fs::remove_dir(&obstacle).unwrap();
        assert_eq!(open().get().get("key").unwrap(), Some(b"old".to_vec()));
        assert!(!path.exists());
    }
}
