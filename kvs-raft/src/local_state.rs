//! Stores a member's node id and its Raft vote in the file `member.json`, and holds the member's fatal error in memory.
//!
//! Invariant: a vote is durable before it is sent to another member.

use std::fs::{self, File};
use std::io;
use std::path::PathBuf;
use std::sync::{Mutex, OnceLock};

use kvs_engine::Error;
use kvs_engine::storage::{RealStorage, Storage as _, write_file};
use serde::{Deserialize, Serialize};

use crate::group_id::GroupId;
use crate::lock::Lock as _;
use crate::platform::random;
use crate::types::{LogId, Vote};

/// The subdirectory of the data directory that holds the Raft log, `member.json` and received snapshots.
pub(crate) const DIRECTORY: &str = "raft";
pub(crate) const METADATA_FILE: &str = "member.json";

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
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct StoredVote {
    term: u64,
    node: u64,
    /// Whether `node` won the election.
    won: bool,
}

impl Metadata {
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

/// The content of `member.json`, and the fatal error of the member.
#[derive(Debug)]
pub(crate) struct LocalState {
    directory: PathBuf,
    metadata: Mutex<Metadata>,
    failure: OnceLock<Error>,
}

impl LocalState {
    /// Reads `member.json`, or creates it with a new node id.
    ///
    /// # Errors
    /// I/O errors, and `InvalidData` if the file is damaged.
    pub(crate) fn open(directory: PathBuf) -> io::Result<Self> {
        let path = directory.join(METADATA_FILE);
        let metadata = match fs::read(&path) {
            Ok(bytes) => serde_json::from_slice(&bytes)
                .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, format!("{}: {error}", path.display())))?,
            Err(error) if error.kind() == io::ErrorKind::NotFound => Metadata { node: random(), ..Metadata::default() },
            Err(error) => return Err(error),
        };
        let local = Self { directory, metadata: Mutex::new(metadata), failure: OnceLock::new() };
        local.change(|_| ())?;
        Ok(local)
    }

    pub(crate) fn metadata(&self) -> Metadata {
        self.metadata.locked().clone()
    }

    /// The free space on the disk; `u64::MAX` if the query fails.
    pub(crate) fn free_bytes(&self) -> u64 {
        RealStorage::create(&self.directory).map_or(u64::MAX, |disk| disk.free_bytes())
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
        if matches!(error, Error::Corruption { .. }) {
            self.request_rebuild();
        }
        let _ = self.failure.set(error);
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
        let mut metadata = self.metadata.locked();
        let mut changed = metadata.clone();
        change(&mut changed);
        let new = self.directory.join(format!("{METADATA_FILE}.new"));
        let mut text = serde_json::to_vec(&changed)?;
        text.push(b'\n');
        write_file(&new, &text)?.sync_all()?;
        fs::rename(&new, self.directory.join(METADATA_FILE))?;
        File::open(&self.directory)?.sync_all()?;
        *metadata = changed;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_node_id_the_vote_and_the_purge_position_survive_a_reopen() {
        let directory = tempfile::tempdir().unwrap();
        let local = LocalState::open(directory.path().to_owned()).unwrap();
        let vote = Vote::new_committed(7, 3);
        local.change(|metadata| metadata.set_vote(&vote)).unwrap();
        local.change(|metadata| metadata.set_purged(&LogId::new_term_index(6, 9))).unwrap();
        let again = LocalState::open(directory.path().to_owned()).unwrap().metadata();
        assert_eq!(again, local.metadata());
        assert_eq!((again.vote(), again.purged()), (Some(vote), Some(LogId::new_term_index(6, 9))));
    }
}
