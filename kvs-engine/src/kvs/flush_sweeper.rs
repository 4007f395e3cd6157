//! `FlushSweeper` scans the index for the keys that [flushes](crate::execution::flushes) hide, and has them removed. It
//! keeps its place only in memory, so a sweep begins again after a restart.
//!
//! Invariant: a sweep passes a page only when its removals are durable, so the record is removed last.

use std::collections::BTreeMap;

use super::index::spaces_of;
use super::read::Reader;
use super::removals::in_batches;
use super::scan;
use crate::backend::Backend;
use crate::error::Result;
use crate::execution::flush_step::{FlushStep, Removal};
use crate::execution::flushes::Flush;
use crate::execution::round::Work;
use crate::execution::run::Run;
use crate::interface::completion::Completion;
use crate::interface::limits::CLEAR_BATCH_KEYS;
use crate::interface::scan::{Cursor, Scan};
use crate::interface::text::Key;
use crate::system::sync::{Lock as _, Mutex};

#[derive(Default)]
pub(super) struct FlushSweeper {
    /// The next page of each flush, by its id. Held during a step, and taken before every other lock.
    cursors: Mutex<BTreeMap<u64, Cursor>>,
}

impl FlushSweeper {
    /// Sweeps one page of each running flush, so that a small one does not wait for a large one. The changes go to
    /// `writer`.
    pub(super) fn step(&self, reader: &Reader, writer: &dyn Backend) -> Result<()> {
        let mut cursors = self.cursors.locked();
        let flushes = reader.flushes.get();
        cursors.retain(|id, _| flushes.running_in(None).any(|flush| flush.id == *id));

        let mut result = Ok(());
        for flush in flushes.running_in(None) {
            let swept = sweep_page(reader, writer, flush, cursors.get(&flush.id).cloned());
            result = result.and(swept.map(|next| cursors.extend(next.map(|next| (flush.id, next)))));
        }
        result
    }
}

/// Returns the cursor of the next page; `None` if the flush has ended.
fn sweep_page(reader: &Reader, writer: &dyn Backend, flush: &Flush, after: Option<Cursor>) -> Result<Option<Cursor>> {
    let prefix = flush.stored_prefix();
    let scan = Scan { prefix, after, max_keys: CLEAR_BATCH_KEYS, values: false, ..Scan::default() };
    let (page, _) = scan::read_page(reader, None, None, &scan, spaces_of(flush.database), None)?;

    let next = page.next.clone();
    for keys in in_batches(reader, page.into_keys().filter(|key| flush.covers(key)).collect()) {
        run(writer, Removal::Keys(keys.into_iter().map(Key).collect()))?;
    }
    if next.is_none() {
        run(writer, Removal::Record(flush.clone()))?;
    }
    Ok(next)
}

fn run(writer: &dyn Backend, removal: Removal) -> Result<()> {
    let (completion, result) = Completion::awaited();
    writer.begin(Run::now(Work::Program(Box::new(FlushStep(removal))), completion));
    writer.kick();
    result.wait().map(drop)
}
