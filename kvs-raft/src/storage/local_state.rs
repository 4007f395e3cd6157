//! Stores a member's node id and its Raft vote in the file `member.json`, and holds the member's fatal error in memory.
//!
//! A change overwrites the file's single sector, which disks write atomically. That takes one fsync instead of the two
//! of a rename, and elections wait for it. A checksum detects damage.
//!
//! Invariant: the first vote of a term is durable before it is sent to another member.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, OnceLock};

use kvs_engine::Error;
use kvs_engine::storage::{RealStorage, Storage as _, write_file};
use serde::{Deserialize, Serialize};

use crate::base::group_id::GroupId;
use crate::base::lock::Lock as _;
use crate::base::platform::random;
use crate::storage::birth::Birth;
use crate::storage::diverged;
use crate::storage::mark::Mark;
use crate::storage::stalls::Stalls;
use crate::storage::types::{LogId, Vote};

/// The subdirectory of the data directory that holds the Raft log, `member.json` and received snapshots.
pub(crate) const DIRECTORY: &str = "raft";
pub(crate) const METADATA_FILE: &str = "member.json";
/// The subdirectory of `DIRECTORY` that holds the Raft log.
pub(crate) const LOG_DIRECTORY: &str = "log";
/// `member.json` is padded with spaces to the size of a sector, in bytes.
const SECTOR_BYTES: usize = 512;

/// The content of `member.json`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Metadata {
    /// The Raft node id. A member that starts with an empty data directory gets a new id.
    pub(crate) node: u64,
    /// The name of the store's directory inside `raft`, after a snapshot or a rebuild has replaced the original store.
    /// `None` while the store is in the data directory itself.
    pub(crate) store: Option<String>,
    vote: Option<StoredVote>,
    /// The last entry that was removed from the log: its term and its index.
    purged: Option<(u64, u64)>,
    /// Whether the next start must replace the data with a snapshot from the leader. The flag is stored on disk,
    /// because the member reads only part of its data at startup and might not detect the corruption again.
    #[serde(default)]
    pub(crate) needs_rebuild: bool,
    /// The group that the member left with `recover`.
    pub(crate) former_group: Option<GroupId>,
    /// Whether the member has lost entries that it had acknowledged. It must never vote with this node id again.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_outdated: bool,
    /// The CRC-32C of the JSON text of the other fields. It is missing in files of level 1, and `None` in memory.
    #[serde(skip_serializing_if = "Option::is_none")]
    checksum: Option<u32>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct StoredVote {
    term: u64,
    node: u64,
    /// Whether `node` won the election.
    won: bool,
}

impl Metadata {
    /// Reads the `member.json` in `directory`; `None` if the member is new.
    ///
    /// # Errors
    /// I/O errors, and `InvalidData` if the file is damaged, or is missing although there is a log.
    pub(crate) fn read(directory: &Path) -> io::Result<Option<Self>> {
        let damaged = |cause: &str| io::Error::new(io::ErrorKind::InvalidData, format!("{METADATA_FILE} {cause}"));
        let bytes = match fs::read(directory.join(METADATA_FILE)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return if directory.join(LOG_DIRECTORY).exists() { Err(damaged("is missing")) } else { Ok(None) };
            }
            bytes => bytes?,
        };
        let mut metadata: Self =
            serde_json::from_slice(&bytes).map_err(|error| damaged(&format!("is damaged ({error})")))?;
        match metadata.checksum.take() {
            Some(checksum) if checksum != metadata.compute_checksum() => Err(damaged("is damaged (wrong checksum)")),
            _ => Ok(Some(metadata)),
        }
    }

    fn write(&self, directory: &Path) -> io::Result<()> {
        let text = serde_json::to_string(&Self { checksum: Some(self.compute_checksum()), ..self.clone() })?;
        let (text, path) = (format!("{text:0$}\n", SECTOR_BYTES - 1), directory.join(METADATA_FILE));
        if text.len() == SECTOR_BYTES && fs::metadata(&path).is_ok_and(|file| file.len() == SECTOR_BYTES as u64) {
            let file = OpenOptions::new().write(true).open(path)?;
            return file.write_all_at(text.as_bytes(), 0).and_then(|()| file.sync_data());
        }
        let new = directory.join(format!("{METADATA_FILE}.new"));
        write_file(&new, text.as_bytes())?.sync_all()?;
        fs::rename(&new, path)?;
        File::open(directory)?.sync_all()
    }

    fn compute_checksum(&self) -> u32 {
        crc32c::crc32c(&serde_json::to_vec(self).expect("numbers and texts can be written as JSON"))
    }

    /// Whether the member has, or has had, the data of a group. A learner has a vote before it has any data.
    pub(crate) fn has_group_data(&self) -> bool {
        self.purged.is_some() || self.former_group.is_some() || self.vote.is_some_and(|vote| vote.node == self.node)
    }

    pub(crate) fn vote(&self) -> Option<Vote> {
        let StoredVote { term, node, won } = self.vote?;
        Some(if won { Vote::new_committed(term, node) } else { Vote::new(term, node) })
    }

    pub(crate) fn set_vote(&mut self, vote: &Vote) {
        let leader = vote.leader_id();
        self.vote = Some(StoredVote { term: leader.term, node: leader.voted_for, won: vote.is_committed() });
    }

    pub(crate) fn purged(&self) -> Option<LogId> {
        self.purged.map(|(term, index)| LogId::new_term_index(term, index))
    }

    pub(crate) fn set_purged(&mut self, last: &LogId) {
        self.purged = Some((**last.committed_leader_id(), last.index()));
    }
}

/// The content of `member.json`, the fatal error of the member, and its waits for disk space.
#[derive(Debug)]
pub(crate) struct LocalState {
    directory: PathBuf,
    /// Guards the value in memory. No I/O happens under this lock.
    metadata: Mutex<Metadata>,
    /// Held during a change, from reading the old value to the end of the fsync.
    changing: Mutex<()>,
    failure: OnceLock<Error>,
    pub(crate) stalls: Stalls,
    /// Whether the settings name no other member, so that no copy can replace damaged data.
    pub(crate) is_alone: bool,
    /// Set from the finding of damage until a copy has replaced the data.
    pub(crate) damaged: Mark,
    /// Set while files of the store or the log are missing.
    pub(crate) lacks_files: AtomicBool,
    /// Whether the files were copied here, and no leader has accepted them since.
    pub(crate) birth: Birth,
    /// Set from the finding that the member has [diverged] until it has left its group.
    pub(crate) diverged: Mark,
    /// See [`find_data_aside`](Self::find_data_aside). No I/O happens under this lock, or under the next one.
    pub(crate) data_aside: Mutex<Option<PathBuf>>,
    /// Why the copy of the store does not fit beside that data.
    pub(crate) lack_of_room: Mutex<Option<String>>,
    /// Has a further reference for each snapshot that lies beside the store.
    incoming: Arc<()>,
}

impl LocalState {
    /// The state of a member whose `member.json` has this content. A member without one gets a new node id. Nothing is
    /// written before the first [`change`](Self::change).
    pub(crate) fn new(directory: PathBuf, metadata: Option<Metadata>) -> Self {
        let metadata = Mutex::new(metadata.unwrap_or_else(|| Metadata { node: random(), ..Metadata::default() }));
        Self {
            is_alone: false,
            lacks_files: AtomicBool::new(false),
            birth: Birth::read(&directory, [METADATA_FILE, LOG_DIRECTORY]),
            diverged: Mark::read(&directory, "DIVERGED"),
            data_aside: Mutex::default(),
            lack_of_room: Mutex::default(),
            damaged: Mark::read(&directory, "DAMAGED"),
            directory,
            metadata,
            changing: Mutex::default(),
            failure: OnceLock::new(),
            stalls: Stalls::default(),
            incoming: Arc::default(),
        }
    }

    pub(crate) fn metadata(&self) -> Metadata {
        self.metadata.locked().clone()
    }

    /// The term of the last vote.
    pub(crate) fn term(&self) -> u64 {
        self.metadata.locked().vote.map_or(0, |vote| vote.term)
    }

    /// Records a vote in memory only.
    pub(crate) fn remember_vote(&self, vote: &Vote) {
        self.metadata.locked().set_vote(vote);
    }

    /// Makes [`is_receiving`](Self::is_receiving) true until the result is dropped.
    pub(crate) fn begin_receiving(&self) -> Arc<()> {
        Arc::clone(&self.incoming)
    }

    /// Whether the volume holds a snapshot beside the store. One of the two is about to be deleted.
    pub(crate) fn is_receiving(&self) -> bool {
        Arc::strong_count(&self.incoming) > 1
    }

    /// The free space on the disk; `u64::MAX` if the query fails.
    pub(crate) fn free_bytes(&self) -> u64 {
        RealStorage::create(&self.directory).map_or(u64::MAX, |disk| disk.free_bytes())
    }

    /// The size of the disk; `None` if the query fails.
    pub(crate) fn volume_bytes(&self) -> Option<u64> {
        RealStorage::create(&self.directory).ok().map(|disk| disk.volume_bytes()).filter(|bytes| *bytes > 0)
    }

    /// Leaves the group: erases the vote and all other metadata, and records only `store` and `former_group`. The
    /// member gets a new node id, so that the old group does not recognize it as a member.
    ///
    /// # Errors
    /// As [`change`](Self::change).
    pub(crate) fn leave_group(&self, store: Option<String>, former_group: Option<GroupId>) -> io::Result<()> {
        self.change(|metadata| *metadata = Metadata { node: random(), store, former_group, ..Metadata::default() })
    }

    /// The fatal error, after which the member refuses all operations and its process must exit.
    pub(crate) fn failure(&self) -> Option<&Error> {
        self.failure.get()
    }

    /// Sets the fatal error. If the error is corruption, also requests a rebuild.
    pub(crate) fn fail(&self, error: Error) {
        if matches!(error, Error::Corruption { .. }) && !self.is_alone {
            self.record_damage();
            self.request_rebuild();
        }
        let _ = self.failure.set(error);
    }

    /// Makes this member report damage to the others, and wait for a new copy (see `damage.rs`).
    pub(crate) fn record_damage(&self) {
        if self.tolerates_damage() {
            return;
        }
        tracing::error!("this member has damaged data; it gets a new copy if the other members are intact");
        if let Err(error) = self.damaged.set(true) {
            tracing::error!(%error, "can't record that this member has damaged data");
        }
    }

    /// Whether damage fails only the requests that meet it. An exit would not help a member that can't get a copy, or
    /// already waits for one.
    pub(crate) fn tolerates_damage(&self) -> bool {
        self.is_alone || self.damaged.is_set()
    }

    /// Like [`fail_on_corruption`](Self::fail_on_corruption), for a read without which the member can continue.
    pub(crate) fn check_read<T>(&self, result: kvs_engine::Result<T>) -> kvs_engine::Result<T> {
        if self.tolerates_damage() { result } else { self.fail_on_corruption(result) }
    }

    /// Sets `needs_rebuild`. At its next start, this member then replaces its data with the leader's, provided that the
    /// other members form a majority.
    pub(crate) fn request_rebuild(&self) {
        if self.metadata().needs_rebuild {
            return;
        }
        match self.change(|metadata| metadata.needs_rebuild = true) {
            Ok(()) => {
                tracing::error!("this member needs a new copy of the store; it receives the copy after a restart")
            }
            Err(error) => tracing::error!(%error, "can't record that this member needs a new copy of the store"),
        }
    }

    /// Sets the fatal error, and records that the member has lost entries that it had acknowledged.
    pub(crate) fn fail_as_outdated(&self, data: &Path) {
        if let Err(error) = self.change(|metadata| metadata.is_outdated = true) {
            tracing::error!(%error, "can't record that this member needs a new copy of the store");
        }
        let cause = "it lacks writes that this member has acknowledged, so it is probably an older copy; start the \
                     server again, and it gets a new copy from the leader";
        self.fail(Error::io(data.display().to_string(), io::Error::other(cause)));
    }

    /// Sets the fatal error, and records that the member has applied entries that its leader lacks.
    pub(crate) fn fail_as_diverged(&self, data: &Path) {
        if let Err(error) = self.diverged.set(true) {
            tracing::error!(%error, "can't record that this member must set its data aside");
        }
        let cause = "it has acknowledged writes that the leader lacks, so another member has probably returned with an \
                     old disk; start the server again, and it sets its data aside and gets a new copy";
        self.fail(Error::io(data.display().to_string(), io::Error::other(cause)));
    }

    /// Searches the disk for data that was set aside, and updates `data_aside`.
    pub(crate) fn find_data_aside(&self) {
        let found = diverged::find(&self.directory);
        *self.data_aside.locked() = found;
    }

    /// Calls [`fail`](Self::fail) if a read from the store or the log reports corruption. Returns `result` unchanged.
    pub(crate) fn fail_on_corruption<T>(&self, result: kvs_engine::Result<T>) -> kvs_engine::Result<T> {
        if let Err(error @ Error::Corruption { .. }) = &result {
            self.fail(error.clone());
        }
        result
    }

    /// Changes the metadata durably.
    ///
    /// # Errors
    /// I/O errors. After an error, the metadata in memory is unchanged.
    pub(crate) fn change(&self, change: impl FnOnce(&mut Metadata)) -> io::Result<()> {
        let _changing = self.changing.locked();
        let mut changed = self.metadata();
        change(&mut changed);
        changed.write(&self.directory)?;
        // A member without a vote has acknowledged nothing.
        if changed.vote.is_none() {
            self.birth.accept()
        } else {
            self.birth.follow()
        }
        *self.metadata.locked() = changed;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_node_id_the_vote_and_the_purge_position_survive_a_reopen() {
        let directory = tempfile::tempdir().unwrap();
        let local = LocalState::new(directory.path().to_owned(), None);
        let vote = Vote::new_committed(7, 3);
        local.change(|metadata| metadata.set_vote(&vote)).unwrap();
        assert_eq!(Metadata::read(directory.path()).unwrap().unwrap().vote(), Some(vote));
        local.change(|metadata| metadata.set_purged(&LogId::new_term_index(6, 9))).unwrap();
        let again = Metadata::read(directory.path()).unwrap().unwrap();
        assert_eq!(again, local.metadata());
        assert_eq!((again.vote(), again.purged()), (Some(vote), Some(LogId::new_term_index(6, 9))));
    }

    #[test]
    fn no_flipped_bit_changes_the_metadata_unnoticed() {
        let directory = tempfile::tempdir().unwrap();
        let local = LocalState::new(directory.path().to_owned(), None);
        local.change(|metadata| metadata.store = Some("store-1".to_owned())).unwrap();
        local.change(|metadata| metadata.set_vote(&Vote::new(7, 3))).unwrap();
        let path = directory.path().join(METADATA_FILE);
        let intact = fs::read(&path).unwrap();
        for bit in 0..8 * intact.trim_ascii_end().len() {
            let mut damaged = intact.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            fs::write(&path, damaged).unwrap();
            match Metadata::read(directory.path()) {
                Ok(metadata) => assert_eq!(metadata, Some(local.metadata()), "bit {bit}"),
                Err(error) => assert_eq!(error.kind(), io::ErrorKind::InvalidData),
            }
        }
    }
}
