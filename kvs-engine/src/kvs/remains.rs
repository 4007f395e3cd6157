//! Removes the *remains* of deleted data, which a compaction would copy because their records are live: flushed
//! keys, expired keys and fields, journals with the pages that they patch, and the trash.
//!
//! Invariant: only the remains that exist at the start must go, so the work ends although clients keep writing.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::mpsc;

use super::core::Core;
use super::index::TRASH_SPACE;
use super::record::Part;
use super::{flush_records, scan};
use crate::backend::Backend;
use crate::collection::{Retire, Sweep, Trim};
use crate::error::{Error, Result};
use crate::execution::draft::Held;
use crate::execution::moving::{id_in_key, mark_key};
use crate::execution::program::Program;
use crate::execution::round::Work;
use crate::execution::run::Run;
use crate::interface::completion::Completion;
use crate::interface::kind::Kind;
use crate::interface::operation::Outcome;
use crate::interface::scan::Scan;
use crate::pages::head::{Head, journal_key};
use crate::system::progress::Progress;

/// How often the log is searched. A search misses the journal of a collection that is renamed meanwhile.
const MAX_SEARCHES: usize = 3;
/// The number of trash records whose sweeps share an fsync.
const SWEEPS_AT_ONCE: usize = 16;
/// Writes wait during the listing of a trash with at most this many records.
const MAX_LOCKED_RECORDS: u64 = 256;

/// The journal in the newest head of each collection, by the id of the collection.
type Journals = BTreeMap<u128, Journal>;

#[derive(Default)]
struct Journal {
    sequence: u64,
    key: Vec<u8>,
    /// The number after its last record.
    end: u64,
}

pub(super) struct Remains<'a> {
    pub(super) core: &'a Core,
    pub(super) writer: &'a dyn Backend,
    pub(super) catch_up: &'a dyn Fn() -> Result<()>,
}

impl Remains<'_> {
    pub(super) fn remove(&self) -> Result<()> {
        self.finish_flushes()?;
        let mut left = None::<BTreeSet<u128>>;
        for _ in 0..MAX_SEARCHES {
            let mut journals = self.search()?;
            journals.retain(|id, _| left.as_ref().is_none_or(|left| left.contains(id)));
            journals.iter().try_for_each(|(id, journal)| self.retire(*id, journal))?;
            self.sweep()?;
            let left = left.insert(BTreeSet::new());
            for (id, journal) in journals {
                left.extend(self.read(&journal_key(id, journal.end - 1))?.map(|_| id));
            }
            if left.is_empty() {
                return Ok(());
            }
        }
        Err(failed("the journal of a collection can't be retired; check the free space, and run kvs-server verify"))
    }

    /// Sweeps until the flushes that are running now have ended.
    fn finish_flushes(&self) -> Result<()> {
        let Core { reader, flush_sweeper, .. } = self.core;
        let wanted = reader.flushes.get();
        while reader.flushes.get().running_in(None).any(|flush| wanted.running_in(None).any(|it| it == flush)) {
            flush_sweeper.step(reader, self.writer)?;
            (self.catch_up)()?;
        }
        flush_records::unmark_if_idle(reader, &self.core.writer.key_locks)
    }

    /// Reads the log in file order. Removes what has expired, and returns the journals.
    fn search(&self) -> Result<Journals> {
        let Core { reader, remover, background, .. } = self.core;
        let (now, mut journals) = (reader.clock.now(), Journals::new());
        reader.log.commit.wait_until_synced()?;
        let segments = {
            let _no_compaction = background.begin_job();
            reader.log.segments.all()
        };
        let progress = Progress::new("searching for deleted data", segments.len() as u64);
        for segment in segments {
            let mut expired = BTreeSet::new();
            // A compaction may move the records meanwhile, so the index can't tell which of them are live.
            remover.each_part(&segment, |part, _, sequence| {
                note_journal(&mut journals, &part, sequence);
                if part.element.first_expiry().is_some_and(|at| at <= now) && reader.value_bytes_at_most(&part.key) > 0
                {
                    expired.insert(part.key.into_owned());
                }
                Ok(())
            })?;
            for keys in Vec::from_iter(expired).chunks(Trim::MAX_KEYS) {
                while self.run([Trim(keys.to_vec())])? == [Trim::UNFINISHED] {}
            }
            progress.add(1);
        }
        Ok(journals)
    }

    /// Retires the records of a journal, for as long as its key leads to them and that makes progress.
    fn retire(&self, id: u128, Journal { key, end, .. }: &Journal) -> Result<()> {
        let mut previous = None;
        while let Some(head) = self.read(key)?.and_then(|held| Head::parse(&held.value))
            && head.id == id
            && head.journal.start < *end
            && previous.replace(head.journal.start) != Some(head.journal.start)
        {
            self.run([Retire { key: key.clone() }])?;
        }
        Ok(())
    }

    /// Sweeps the trash of the collections that have any now.
    fn sweep(&self) -> Result<()> {
        let mut wanted = None::<BTreeSet<u128>>;
        loop {
            // The server sweeps too, and moves the rest of a record to a key that a listing may have passed.
            let is_short = self.core.reader.index.entries_in(TRASH_SPACE) <= MAX_LOCKED_RECORDS;
            let locks = is_short.then(|| self.core.writer.key_locks.lock_all());
            let mut keys = self.trash()?;
            drop(locks);
            if is_short {
                let ids = wanted.get_or_insert_with(|| keys.iter().filter_map(|key| id_in_key(key)).collect());
                keys.retain(|key| id_in_key(key).is_some_and(|id| ids.contains(&id)));
                if keys.is_empty() {
                    return Ok(());
                }
            }
            for id in keys.iter().filter_map(|key| id_in_key(key)) {
                if self.read(&mark_key(id))?.is_some() {
                    return Err(failed("slots are moving between shards"));
                }
            }
            for part in keys.chunks(SWEEPS_AT_ONCE) {
                self.run(part.iter().cloned().map(Sweep))?;
            }
        }
    }

    /// The keys of all trash records.
    fn trash(&self) -> Result<Vec<Vec<u8>>> {
        let (mut scan, mut keys) = (Scan { values: false, ..Scan::default() }, Vec::new());
        loop {
            let (page, _) = scan::read_page(&self.core.reader, None, None, &scan, TRASH_SPACE..TRASH_SPACE + 1, None)?;
            scan.after.clone_from(&page.next);
            keys.extend(page.into_keys());
            if scan.after.is_none() {
                return Ok(keys);
            }
        }
    }

    fn read(&self, key: &[u8]) -> Result<Option<Held>> {
        self.core.reader.read_record(key, true)
    }

    /// Runs some programs together, and waits until the store has their changes.
    fn run<P: Program + 'static>(&self, programs: impl IntoIterator<Item = P>) -> Result<Vec<Outcome>> {
        let (sender, results) = mpsc::channel();
        for (program, sender) in programs.into_iter().zip(std::iter::repeat(sender)) {
            self.writer.begin(Run::now(
                Work::Program(Box::new(program)),
                Completion::call(move |result| drop(sender.send(result))),
            ));
        }
        self.writer.kick();
        let outcomes = results.into_iter().collect::<Result<_>>()?;
        (self.catch_up)().map(|()| outcomes)
    }
}

fn note_journal(journals: &mut Journals, Part { key, element }: &Part<'_>, sequence: u64) {
    let value = element.value.filter(|_| element.kind != Kind::String).and_then(|value| value.to_bytes().ok());
    // Only the head of a collection that has had a journal ends with a number.
    let head = value.filter(|value| value.last().is_some_and(u8::is_ascii_digit)).and_then(|value| Head::parse(&value));
    let Some(head) = head.filter(|head| !head.journal.is_empty()) else { return };
    let known = journals.entry(head.id).or_default();
    if known.sequence <= sequence {
        *known = Journal { sequence, key: key.to_vec(), end: head.journal.end };
    }
}

fn failed(cause: &str) -> Error {
    Error::io("removing the remains of deleted data", io::Error::other(cause))
}
