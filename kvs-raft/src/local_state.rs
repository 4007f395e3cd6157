//! `Home`: the small file with the number of a member and its vote, and the reason why the member must end.
//!
//! Invariant: a vote is durable before it is sent to another member.

use std::fs::{self, File};
use std::io;
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

use kvs_engine::Error;
use kvs_engine::storage::{RealStorage, Storage as _, write_file};
use serde::{Deserialize, Serialize};

use crate::group_id::GroupId;
use crate::machine::random;
use crate::types::{LogId, Vote};

/// The directory of the replication in the data directory.
pub(crate) const FOLDER: &str = "raft";
pub(crate) const NAME: &str = "member.json";

/// The content of the file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Facts {
    /// The number of the member. It belongs to the data: an empty directory gets a new one.
    pub(crate) node: u64,
    /// The directory of the store, after a snapshot has replaced the first one.
    pub(crate) store: Option<String>,
    vote: Option<StoredVote>,
    /// The last entry that was removed from the log: its term and its index.
    purged: Option<(u64, u64)>,
    /// Whether the next start is to replace the data by a copy from the leader. A start does not read enough to find damage
    /// again.
    #[serde(default)]
    pub(crate) needs_rebuild: bool,
    /// The group that the member left with `recover`.
    pub(crate) former_group: Option<GroupId>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct StoredVote {
    term: u64,
    node: u64,
    /// Whether that member won the election.
    won: bool,
}

impl Facts {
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

/// The file, and its content.
#[derive(Debug)]
pub(crate) struct Home {
    folder: PathBuf,
    facts: Mutex<Facts>,
    failure: OnceLock<Error>,
}

impl Home {
    /// Reads the file, or begins a new one with a new number.
    ///
    /// # Errors
    /// I/O errors, and `InvalidData` if the file is damaged.
    pub(crate) fn open(folder: PathBuf) -> io::Result<Self> {
        let path = folder.join(NAME);
        let facts = match fs::read(&path) {
            Ok(bytes) => serde_json::from_slice(&bytes)
                .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, format!("{}: {error}", path.display())))?,
            Err(error) if error.kind() == io::ErrorKind::NotFound => Facts { node: random(), ..Facts::default() },
            Err(error) => return Err(error),
        };
        let home = Self { folder, facts: Mutex::new(facts), failure: OnceLock::new() };
        home.change(|_| ())?;
        Ok(home)
    }

    fn lock(&self) -> MutexGuard<'_, Facts> {
        self.facts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn facts(&self) -> Facts {
        self.lock().clone()
    }

    /// The free space on the disk; a disk that can't be asked counts as large.
    pub(crate) fn free_bytes(&self) -> u64 {
        RealStorage::create(&self.folder).map_or(u64::MAX, |disk| disk.free_bytes())
    }

    /// Leaves the group with the store in this directory. The member takes a new number, so that members of the old group
    /// can't mistake it.
    ///
    /// # Errors
    /// As [`change`](Self::change).
    pub(crate) fn leave_group(&self, store: Option<String>, former_group: Option<GroupId>) -> io::Result<()> {
        self.change(|facts| *facts = Facts { node: random(), store, former_group, ..Facts::default() })
    }

    /// Why the member refuses all operations. Its process must end.
    pub(crate) fn failure(&self) -> Option<&Error> {
        self.failure.get()
    }

    /// Makes the member refuse all operations. Damage is recorded for the next start.
    pub(crate) fn fail(&self, error: Error) {
        if matches!(error, Error::Corruption { .. }) {
            self.ask_for_rebuild();
        }
        let _ = self.failure.set(error);
    }

    /// Lets the next start replace the data, if the other members have all of it.
    pub(crate) fn ask_for_rebuild(&self) {
        if self.facts().needs_rebuild {
            return;
        }
        match self.change(|facts| facts.needs_rebuild = true) {
            Ok(()) => tracing::error!("this member needs a new copy of the store; it gets one after a restart"),
            Err(error) => tracing::error!(%error, "can't record that this member needs a new copy of the store"),
        }
    }

    /// Returns the result of reading the store or the log, and [fails](Self::fail) if it reports damage.
    pub(crate) fn checked<T>(&self, result: kvs_engine::Result<T>) -> kvs_engine::Result<T> {
        if let Err(error @ Error::Corruption { .. }) = &result {
            self.fail(error.clone());
        }
        result
    }

    /// Changes the facts durably.
    ///
    /// # Errors
    /// I/O errors; the facts in memory are unchanged.
    pub(crate) fn change(&self, change: impl FnOnce(&mut Facts)) -> io::Result<()> {
        let mut facts = self.lock();
        let mut changed = facts.clone();
        change(&mut changed);
        let new = self.folder.join(format!("{NAME}.new"));
        let mut text = serde_json::to_vec(&changed)?;
        text.push(b'\n');
        write_file(&new, &text)?.sync_all()?;
        fs::rename(&new, self.folder.join(NAME))?;
        File::open(&self.folder)?.sync_all()?;
        *facts = changed;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_stores_its_number_and_its_vote() {
        let folder = tempfile::tempdir().unwrap();
        let home = Home::open(folder.path().to_owned()).unwrap();
        let vote = Vote::new_committed(7, 3);
        home.change(|facts| facts.set_vote(&vote)).unwrap();
        home.change(|facts| facts.set_purged(&LogId::new_term_index(6, 9))).unwrap();
        let again = Home::open(folder.path().to_owned()).unwrap().facts();
        assert_eq!(again, home.facts());
        assert_eq!((again.vote(), again.purged()), (Some(vote), Some(LogId::new_term_index(6, 9))));
    }
}
