//! `RaftLog`: a member's log, in a [`FramedLog`] and, for the newest entries, in memory.
//!
//! Invariant: an entry and a vote are durable before they are reported to openraft.

use std::collections::VecDeque;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::{Stream, StreamExt as _, stream};
use kvs_engine::Error;
use kvs_engine::log::{FramedLog, ReadLimits};
use openraft::storage::{IOFlushed, LogState, RaftLogStorage};
use openraft::{EntryPayload, OptionalSend, RaftLogReader};

use crate::entry;
use crate::home::Home;
use crate::machine;
use crate::tasks::sleep;
use crate::types::{Entry, LogId, Types, Vote};

/// The newest entries stay in memory up to this many bytes: members that keep up need no others.
const RECENT_BYTES: usize = 4 * 1024 * 1024;
/// The most bytes of entries that are read or sent together.
const PART_BYTES: usize = 1024 * 1024;
/// How long an append waits if the disk is full.
const FULL_PAUSE: Duration = Duration::from_millis(200);

/// The log. Its copies share everything.
#[derive(Clone)]
pub(crate) struct RaftLog {
    log: FramedLog,
    home: Arc<Home>,
    recent: Arc<Mutex<Recent>>,
}

/// The newest entries, without a gap.
#[derive(Default)]
struct Recent {
    entries: VecDeque<Entry>,
    bytes: usize,
}

impl Recent {
    fn push(&mut self, entry: Entry) {
        if self.entries.back().is_some_and(|last| last.log_id.index() + 1 != entry.log_id.index()) {
            *self = Self::default();
        }
        self.bytes += bytes_of(&entry);
        self.entries.push_back(entry);
        while self.bytes > RECENT_BYTES
            && let Some(oldest) = self.entries.pop_front()
        {
            self.bytes -= bytes_of(&oldest);
        }
    }

    /// Some entries from `start` on, or `None` if the first of them is not here.
    fn read(&self, start: u64, end: u64) -> Option<Vec<Entry>> {
        let first = self.entries.front()?.log_id.index();
        let skipped = usize::try_from(start.checked_sub(first)?).ok()?;
        let mut bytes = 0;
        let fits = |entry: &&Entry| {
            let is_first = bytes == 0;
            bytes += bytes_of(entry);
            entry.log_id.index() < end && (is_first || bytes <= PART_BYTES)
        };
        let entries: Vec<Entry> = self.entries.iter().skip(skipped).take_while(fits).cloned().collect();
        (!entries.is_empty()).then_some(entries)
    }
}

fn bytes_of(entry: &Entry) -> usize {
    size_of::<Entry>() + if let EntryPayload::Normal(proposal) = &entry.payload { proposal.bytes() } else { 0 }
}

impl RaftLog {
    pub(crate) fn new(log: FramedLog, home: Arc<Home>) -> Self {
        Self { log, home, recent: Arc::default() }
    }

    fn recent(&self) -> MutexGuard<'_, Recent> {
        self.recent.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Some entries from `start` on, at least one if `start` is below `end`.
    fn read(&self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        if start >= end {
            return Ok(Vec::new());
        }
        if let Some(entries) = self.recent().read(start, end) {
            return Ok(entries);
        }
        let records = usize::try_from(end - start).unwrap_or(usize::MAX);
        let lines = self.log.read_appended(start + 1, ReadLimits { records, bytes: PART_BYTES });
        let lines = self.home.checked(lines).map_err(io_error)?;
        lines.into_iter().map(|line| entry::decode(line.sequence - 1, &line.payload)).collect()
    }

    /// Makes sure that the next line has the sequence of this index. An empty log can begin anywhere.
    fn begin_at(&self, index: u64) -> io::Result<()> {
        let (first, next) = (self.log.first_sequence(), self.log.last_sequence() + 1);
        if next == index + 1 {
            return Ok(());
        }
        if first < next {
            let cause = format!("entry {index} can't follow entry {}", next - 2);
            return Err(io::Error::new(io::ErrorKind::InvalidInput, cause));
        }
        self.log.purge_before(index + 1).map_err(io_error)
    }

    /// The first index of a range that the log has, and the one after its last.
    fn ends_of(&self, range: &impl RangeBounds<u64>) -> (u64, u64) {
        let start = match range.start_bound() {
            Bound::Included(start) => *start,
            Bound::Excluded(before) => before + 1,
            Bound::Unbounded => 0,
        };
        let end = match range.end_bound() {
            Bound::Included(last) => last + 1,
            Bound::Excluded(end) => *end,
            Bound::Unbounded => u64::MAX,
        };
        // Some purged entries are still in the log, because it removes whole files.
        let purged_end = self.home.facts().purged().map_or(0, |last| last.index() + 1);
        (start.max(purged_end).max(self.log.first_sequence() - 1), end.min(self.log.last_sequence()))
    }

    /// Appends a line. Waits while the disk is full: the other members go on, and this one catches up.
    async fn append_line<T>(&self, append: impl Fn(&FramedLog) -> kvs_engine::Result<T>) -> io::Result<T> {
        loop {
            match append(&self.log) {
                Err(Error::NoSpace | Error::TooManyFiles) => sleep(FULL_PAUSE).await,
                result => return result.map_err(io_error),
            }
        }
    }
}

/// The last entry of a log; `None` if it is empty, or can't be read.
pub(crate) fn last_entry(log: &FramedLog) -> Option<LogId> {
    let sequence = log.last_sequence();
    let lines = log.read_appended(sequence, ReadLimits { records: 1, bytes: PART_BYTES }).ok()?;
    let line = lines.into_iter().find(|line| line.sequence == sequence)?;
    Some(entry::decode(sequence - 1, &line.payload).ok()?.log_id)
}

pub(crate) fn io_error(error: Error) -> io::Error {
    io::Error::other(error)
}

impl RaftLogReader<Types> for RaftLog {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + std::fmt::Debug + OptionalSend>(
        &mut self,
        range: R,
    ) -> io::Result<Vec<Entry>> {
        let (mut start, end) = self.ends_of(&range);
        let mut entries = Vec::new();
        while start < end {
            let part = self.read(start, end)?;
            let Some(last) = part.last() else { break };
            start = last.log_id.index() + 1;
            entries.extend(part);
        }
        Ok(entries)
    }

    /// Reads the entries part by part, because a member that starts may have to apply many.
    async fn entries_stream<R>(&mut self, range: R) -> impl Stream<Item = io::Result<Entry>> + OptionalSend
    where
        R: RangeBounds<u64> + Clone + std::fmt::Debug + OptionalSend,
    {
        let (start, end) = self.ends_of(&range);
        let log = self.clone();
        let parts = stream::unfold(start, move |start| {
            let part = log.read(start, end);
            async move {
                match part {
                    Ok(part) => part.last().map(|last| last.log_id.index() + 1).map(|next| (Ok(part), next)),
                    Err(error) => Some((Err(error), end)),
                }
            }
        });
        parts.flat_map(|part| match part {
            Ok(entries) => stream::iter(entries.into_iter().map(Ok).collect::<Vec<_>>()),
            Err(error) => stream::iter(vec![Err(error)]),
        })
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        self.read(start, end)
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.home.facts().vote())
    }
}

impl RaftLogStorage<Types> for RaftLog {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        let last_purged_log_id = self.home.facts().purged();
        if let Some(purged) = last_purged_log_id
            && self.log.last_sequence() < purged.index() + 1
        {
            // The member died before it could remove the entries.
            self.log.purge_before(purged.index() + 2).map_err(io_error)?;
        }
        let end = self.log.last_sequence();
        let last = match end.checked_sub(1) {
            Some(index) if self.log.first_sequence() <= end => self.read(index, end)?.pop(),
            _ => None,
        };
        let last_log_id = last.map(|entry| entry.log_id).max(last_purged_log_id);
        Ok(LogState { last_purged_log_id, last_log_id })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        self.home.change(|facts| facts.set_vote(vote))
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Types>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        for entry in entries {
            self.begin_at(entry.log_id.index())?;
            let line = entry::encode(&entry);
            self.append_line(|log| log.enqueue(&line)).await?;
            self.recent().push(entry);
        }
        let durable = move |result: kvs_engine::Result<u64>| callback.io_completed(result.map(drop).map_err(io_error));
        machine::sync_log(&self.log, durable).map_err(io_error)
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        *self.recent() = Recent::default();
        self.log.truncate_after(last.map_or(0, |last| last.index() + 1)).map_err(io_error)
    }

    async fn purge(&mut self, last: LogId) -> io::Result<()> {
        // Recorded first, so that a crash leaves no unexplained gap.
        self.home.change(|facts| facts.set_purged(&last))?;
        self.log.purge_before(last.index() + 2).map_err(io_error)
    }
}

#[cfg(test)]
mod tests {
    use kvs_engine::Options;
    use kvs_engine::log::LogOptions;
    use openraft::StorageError;
    use openraft::testing::log::{StoreBuilder, Suite};
    use tempfile::TempDir;

    use super::*;
    use crate::leading::Leading;
    use crate::state::State;
    use crate::store::CurrentStore;

    struct Stores;

    impl StoreBuilder<Types, RaftLog, State, TempDir> for Stores {
        async fn build(&self) -> Result<(TempDir, RaftLog, State), StorageError<Types>> {
            let folder = tempfile::tempdir().unwrap();
            let home = Arc::new(Home::open(folder.path().to_owned()).unwrap());
            let log = FramedLog::open(folder.path().join("log"), LogOptions::default()).unwrap();
            let data = folder.path().join("data");
            let store = CurrentStore::open(&data, folder.path(), Options::default(), Arc::clone(&home)).unwrap();
            let state = State::open(Arc::new(store), Arc::new(Leading::default())).unwrap();
            Ok((folder, RaftLog::new(log, home), state))
        }
    }

    #[test]
    fn the_log_and_the_store_pass_the_tests_of_openraft() {
        machine::simulate(0, Suite::test_all(Stores)).unwrap();
    }
}
