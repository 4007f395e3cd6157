//! Stores a member's Raft log on disk in a [`FramedLog`], and caches the newest entries in memory. The vote and the
//! purge position are written to `member.json`. Raft indexes start at 0 and the sequence numbers of a `FramedLog`
//! start at 1, so `sequence = index + 1`.
//!
//! Invariant: an entry, and the first vote of a term, are durable before they are reported to openraft.

use std::collections::VecDeque;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::{Arc, Mutex};

use futures::{Stream, TryStreamExt as _, stream};
use kvs_engine::Error;
use kvs_engine::log::{FramedLog, ReadLimits};
use openraft::storage::{IOFlushed, LogState, RaftLogStorage};
use openraft::{EntryPayload, OptionalSend, RaftLogReader};

use crate::base::lock::Lock as _;
use crate::base::platform;
use crate::storage::entry;
use crate::storage::leadership::Leadership;
use crate::storage::local_state::LocalState;
use crate::storage::proposal::Proposal;
use crate::storage::stalls::Attempts;
use crate::storage::types::{Entry, LogId, Types, Vote, entry_id, proposed_bytes};

/// Size of the cache of the newest entries, in bytes. Followers that keep up are served from this cache alone.
const CACHE_BYTES: usize = 4 * 1024 * 1024;
/// Maximum size of the entries that are read or sent together, in bytes.
const CHUNK_BYTES: usize = 1024 * 1024;
/// The largest payload that waits in memory until its entry is applied, in bytes.
const MAX_PREFETCHED_BYTES: usize = 16 * 1024;

/// The Raft log. Clones share the same log.
#[derive(Clone)]
pub(crate) struct RaftLog {
    log: FramedLog,
    local: Arc<LocalState>,
    leadership: Arc<Leadership>,
    cache: Arc<Mutex<EntryCache>>,
}

/// The cache of the newest entries. Their indexes are consecutive.
#[derive(Default)]
struct EntryCache {
    entries: VecDeque<Entry>,
    bytes: usize,
}

impl EntryCache {
    fn push(&mut self, entry: Entry) {
        if self.entries.back().is_some_and(|last| last.log_id.index() + 1 != entry.log_id.index()) {
            *self = Self::default();
        }
        self.bytes += bytes_of(&entry);
        self.entries.push_back(entry);
        // Keep the newest entry even if it is large, because it is about to be sent and applied.
        while self.bytes > CACHE_BYTES
            && self.entries.len() > 1
            && let Some(oldest) = self.entries.pop_front()
        {
            self.bytes -= bytes_of(&oldest);
        }
    }

    /// Returns the first entries in `start..end`, up to about `CHUNK_BYTES`; `None` if entry `start` is not cached.
    fn read(&self, start: u64, end: u64) -> Option<Vec<Entry>> {
        let first = self.entries.front()?.log_id.index();
        let skipped = usize::try_from(start.checked_sub(first)?).ok()?;
        let mut bytes = 0;
        let fits = |entry: &&Entry| {
            let is_first = bytes == 0;
            bytes += bytes_of(entry);
            entry.log_id.index() < end && (is_first || bytes <= CHUNK_BYTES)
        };
        let entries: Vec<Entry> = self.entries.iter().skip(skipped).take_while(fits).cloned().collect();
        (!entries.is_empty()).then_some(entries)
    }
}

fn bytes_of(entry: &Entry) -> usize {
    size_of::<Entry>() + proposed_bytes(entry)
}

impl RaftLog {
    pub(crate) fn new(log: FramedLog, local: Arc<LocalState>, leadership: Arc<Leadership>) -> Self {
        Self { log, local, leadership, cache: Arc::default() }
    }

    /// Reads the first entries in `start..end`, up to about `CHUNK_BYTES`. Returns at least one entry unless the range
    /// is empty.
    fn read(&self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        if start >= end {
            return Ok(Vec::new());
        }
        if let Some(entries) = self.cache.locked().read(start, end) {
            return Ok(entries);
        }
        let records = usize::try_from(end - start).unwrap_or(usize::MAX);
        let lines = self.log.read_appended(start + 1, ReadLimits { records, bytes: CHUNK_BYTES });
        let lines = self.local.fail_on_corruption(lines).map_err(io::Error::other)?;
        lines.into_iter().map(|line| entry::decode(line.sequence - 1, &line.payload)).collect()
    }

    /// Reads the entries in `start..end`, one chunk at a time.
    fn stream(&self, (start, end): (u64, u64)) -> impl Stream<Item = io::Result<Entry>> + Send {
        let chunks = stream::try_unfold(start, move |start| async move {
            let chunk = self.read(start, end)?;
            let next = chunk.last().map(|last| last.log_id.index() + 1);
            io::Result::Ok(next.map(|next| (stream::iter(chunk.into_iter().map(Ok)), next)))
        });
        chunks.try_flatten()
    }

    /// Replaces a large payload by one that reads the entry again when it is applied.
    fn defer_if_large(&self, entry: Entry) -> Entry {
        let (log_id, bytes) = (entry.log_id, proposed_bytes(&entry));
        if bytes <= MAX_PREFETCHED_BYTES {
            return entry;
        }
        let log = self.clone();
        let read = move || match log.read(log_id.index(), log_id.index() + 1)?.pop() {
            Some(Entry { log_id: found, payload: EntryPayload::Normal(proposal) }) if found == log_id => Ok(proposal),
            _ => Err(io::Error::other(format!("entry {log_id} has left the log before it was applied"))),
        };
        Entry { log_id, payload: EntryPayload::Normal(Proposal::deferred(bytes, read)) }
    }

    /// Prepares the log so that the next appended entry gets the Raft index `index`. An empty log can begin at any
    /// index.
    fn begin_at(&self, index: u64) -> io::Result<()> {
        let (first, next) = (self.log.first_sequence(), self.log.last_sequence() + 1);
        if next == index + 1 {
            return Ok(());
        }
        if first < next {
            let cause = format!("entry {index} can't follow entry {}", next - 2);
            return Err(io::Error::new(io::ErrorKind::InvalidInput, cause));
        }
        self.log.purge_before(index + 1).map_err(io::Error::other)
    }

    /// Limits a range to the entries in the log. Returns the first index and the exclusive end.
    fn clamp(&self, range: &impl RangeBounds<u64>) -> (u64, u64) {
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
        // Some purged entries are still on disk, because the log deletes only whole files.
        let purged_end = self.local.metadata().purged().map_or(0, |last| last.index() + 1);
        (start.max(purged_end).max(self.log.first_sequence() - 1), end.min(self.log.last_sequence()))
    }

    /// Appends a line, and retries while the disk is full. Meanwhile the group continues without this member, which
    /// catches up later.
    async fn append_line(&self, line: &[u8]) -> io::Result<u64> {
        let mut attempts = Attempts::default();
        loop {
            match self.log.enqueue(line) {
                Err(refusal @ (Error::NoSpace | Error::TooManyFiles)) => {
                    self.local.stalls.wait(&mut attempts, refusal).await
                }
                result => return result.map_err(io::Error::other),
            }
        }
    }
}

impl RaftLogReader<Types> for RaftLog {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + std::fmt::Debug + OptionalSend>(
        &mut self,
        range: R,
    ) -> io::Result<Vec<Entry>> {
        self.stream(self.clamp(&range)).try_collect().await
    }

    /// The entries to apply. openraft collects the whole stream, and up to 1,024 further entries, before it applies the
    /// first one. So the payloads of large entries stay in the log until they are applied.
    async fn entries_stream<R>(&mut self, range: R) -> impl Stream<Item = io::Result<Entry>> + OptionalSend
    where
        R: RangeBounds<u64> + Clone + std::fmt::Debug + OptionalSend,
    {
        let log = &*self;
        log.stream(log.clamp(&range)).map_ok(|entry| log.defer_if_large(entry))
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        self.read(start, end)
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.local.metadata().vote())
    }
}

impl RaftLogStorage<Types> for RaftLog {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        let last_purged_log_id = self.local.metadata().purged();
        if let Some(purged) = last_purged_log_id
            && self.log.last_sequence() < purged.index() + 1
        {
            // The member crashed after it recorded the purge, and before it removed the entries.
            self.log.purge_before(purged.index() + 2).map_err(io::Error::other)?;
        }
        let end = self.log.last_sequence();
        let last = match end.checked_sub(1) {
            Some(index) if self.log.first_sequence() <= end => self.read(index, end)?.pop(),
            _ => None,
        };
        let last_log_id = last.map(|entry| entry.log_id).max(last_purged_log_id);
        self.leadership.record_logged(last_log_id.map(entry_id));
        Ok(LogState { last_purged_log_id, last_log_id })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        // Within a term, a vote changes only when the winner becomes known. Raft does not need that to be durable, and
        // the new leader would wait for two more fsyncs.
        if vote.is_committed() && vote.leader_id().term == self.local.term() {
            self.local.remember_vote(vote);
            return Ok(());
        }
        let (log, local, vote) = (self.log.clone(), Arc::clone(&self.local), *vote);
        platform::blocking(move || {
            // openraft requires that earlier entries reach the disk before a later vote.
            log.flush().map_err(io::Error::other)?;
            local.change(|metadata| metadata.set_vote(&vote))
        })
        .await
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Types>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        for entry in entries {
            self.begin_at(entry.log_id.index())?;
            self.append_line(&entry::encode(&entry)).await?;
            self.leadership.record_logged(Some(entry_id(entry.log_id)));
            self.cache.locked().push(entry);
        }
        let durable =
            move |result: kvs_engine::Result<u64>| callback.io_completed(result.map(drop).map_err(io::Error::other));
        platform::sync_log(&self.log, durable).map_err(io::Error::other)
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        *self.cache.locked() = EntryCache::default();
        self.leadership.record_logged(last.map(entry_id));
        self.log.truncate_after(last.map_or(0, |last| last.index() + 1)).map_err(io::Error::other)
    }

    async fn purge(&mut self, last: LogId) -> io::Result<()> {
        // Record the purge before deleting the entries. Otherwise, after a crash between the two steps, the deleted
        // entries would look like lost data.
        self.local.change(|metadata| metadata.set_purged(&last))?;
        self.log.purge_before(last.index() + 2).map_err(io::Error::other)
    }
}

#[cfg(test)]
mod tests {
    use kvs_engine::log::LogOptions;
    use kvs_engine::{Operation, Options};
    use openraft::StorageError;
    use openraft::storage::RaftLogStorageExt as _;
    use openraft::testing::log::{StoreBuilder, Suite};
    use tempfile::TempDir;

    use super::*;
    use crate::storage::element::Element;
    use crate::storage::proposal::Batch;
    use crate::storage::state::State;
    use crate::storage::store::CurrentStore;

    struct Stores;

    impl StoreBuilder<Types, RaftLog, State, TempDir> for Stores {
        async fn build(&self) -> Result<(TempDir, RaftLog, State), StorageError<Types>> {
            let directory = tempfile::tempdir().unwrap();
            let local = Arc::new(LocalState::new(directory.path().to_owned(), None));
            let log = FramedLog::open(directory.path().join("log"), LogOptions::default()).unwrap();
            let data = directory.path().join("data");
            let store =
                CurrentStore::open(&data, directory.path(), Options::default(), Arc::clone(&local), Arc::default())
                    .unwrap();
            let state = State::open(Arc::new(store), Arc::default()).unwrap();
            Ok((directory, RaftLog::new(log, local, Arc::default()), state))
        }
    }

    #[test]
    fn the_log_and_the_store_pass_the_storage_suite_of_openraft() {
        platform::simulate(0, Suite::test_all(Stores)).unwrap();
    }

    #[test]
    fn a_large_payload_stays_in_the_log_until_it_is_applied() {
        let batch = |bytes| {
            let operations = vec![Element::Operation(Operation::Set { key: b"key".into(), value: vec![b'v'; bytes] })];
            Batch { max_value_bytes: bytes, operations, raw: false, ..Batch::raw([]) }
        };
        platform::simulate(0, async {
            let ((_directory, mut log, _), sizes) = (Stores.build().await.unwrap(), [1, MAX_PREFETCHED_BYTES]);
            for (index, bytes) in (0..).zip(sizes) {
                let payload = EntryPayload::Normal(Proposal::new(batch(bytes)));
                log.blocking_append([Entry { log_id: LogId::new_term_index(1, index), payload }]).await.unwrap();
            }
            let entries: Vec<Entry> = log.entries_stream(..).await.try_collect().await.unwrap();
            let read = |index: usize| match &entries[index].payload {
                EntryPayload::Normal(proposal) => proposal.batch().ok(),
                _ => None,
            };
            *log.cache.locked() = EntryCache::default();
            assert_eq!([0, 1].map(read), sizes.map(|bytes| Some(batch(bytes))));
            assert!(proposed_bytes(&entries[1]) > MAX_PREFETCHED_BYTES);
            log.truncate_after(None).await.unwrap();
            assert_eq!([0, 1].map(read), [Some(batch(1)), None], "only the small payload is in memory");
        });
    }
}
