//! Reads a page of applied entries from the log of this member, and describes it, so that the archiver never decodes
//! an entry.

use std::io;

use kvs_engine::log::ReadLimits;
use kvs_engine::moving::SHARD_KEY;
use kvs_engine::{Error, Result};
use kvs_protocol::archive::{EntryName, Event, Mark, Page};
use kvs_protocol::channels::FLUSH_NOTE;
use kvs_protocol::shards::Slots;
use serde::Deserialize;
use serde_json::value::RawValue;

use super::group_number;
use crate::ownership::record::Record;
use crate::requests::frontend::Frontend;
use crate::storage::element::Element;
use crate::storage::proposal::Batch;
use crate::storage::state::Position;

/// A page ends after the read that reaches this size, in bytes.
const PAGE_BYTES: usize = 8 * 1024 * 1024;
/// The size of one read of the log, in bytes.
const READ_BYTES: usize = 256 * 1024;
/// The start of the only operation that changes nothing.
const READ_OPERATION: &str = r#"{"get":"#;

/// An entry whose operations are not decoded.
#[derive(Deserialize)]
struct Line<'a> {
    #[serde(borrow)]
    write: Option<Batch<&'a RawValue>>,
}

/// Passes the applied entries after `after` to `send`, some whole lines at a time. If `after` is of another group, no
/// entry is sent.
pub(crate) fn read(
    frontend: &Frontend,
    after: Option<&EntryName>,
    send: &mut dyn FnMut(&[u8]) -> io::Result<()>,
) -> Result<Page> {
    let mut page = head(frontend)?;
    let Some(after) = after.filter(|after| after.group == page.head.group) else { return Ok(page) };
    let mut bytes = 0;
    while let index = after.index.saturating_add(page.entries + 1)
        && index <= page.head.index
        && bytes < PAGE_BYTES
    {
        let records = usize::try_from(page.head.index + 1 - index).unwrap_or(usize::MAX);
        let read = frontend.log.read_appended(index + 1, ReadLimits { records, bytes: READ_BYTES });
        // A file still has some entries that a snapshot has replaced, and these may never have been committed.
        let is_purged = frontend.store.local.metadata().purged().is_some_and(|last| index <= last.index());
        let entries = match frontend.store.local.fail_on_corruption(read) {
            Ok(entries) if !is_purged && !entries.is_empty() => entries,
            Ok(_) | Err(Error::NotInLog { .. }) => return Ok(Page { is_purged: page.entries == 0, ..page }),
            Err(error) => return Err(error),
        };
        let mut lines = Vec::with_capacity(READ_BYTES);
        for entry in entries {
            describe(&mut page, entry.sequence - 1, &entry.payload)
                .map_err(|error| Error::io("decoding an entry of the Raft log", io::Error::from(error)))?;
            lines.extend_from_slice(&entry.payload);
            lines.push(b'\n');
        }
        bytes += lines.len();
        send(&lines).map_err(|error| Error::io("sending the Raft log", error))?;
    }
    Ok(page)
}

/// The state of the store, without entries.
fn head(frontend: &Frontend) -> Result<Page> {
    let (store, is_first) = (frontend.store.get(), frontend.store.ownership.number == 0);
    let unsharded = || if is_first { Slots::all() } else { Slots::default() };
    let read_slots = || Ok::<_, Error>(Record::read(&store)?.map_or_else(unsharded, |record| record.slots));
    loop {
        let (slots, position) = (read_slots()?, Position::of(&store)?.ok_or(Error::NoLeader)?);
        if slots == read_slots()? {
            let head = EntryName { group: group_number(&store)?, index: position.index };
            return Ok(Page { head, head_at: position.at, slots, ..Page::default() });
        }
    }
}

/// Adds an entry to the description of its page.
fn describe(page: &mut Page, index: u64, line: &[u8]) -> serde_json::Result<()> {
    page.entries += 1;
    let Line { write: Some(batch) } = serde_json::from_slice(line)? else { return Ok(()) };
    page.at = page.at.max(batch.at);
    page.has_changes |= batch.operations.iter().any(|operation| !operation.get().starts_with(READ_OPERATION));
    for flush in batch.messages.iter().filter(|message| message.channel == FLUSH_NOTE) {
        page.marks.push(Mark { index, at: page.at, event: Event::Flush(serde_json::from_slice(&flush.payload)?) });
    }
    // The record of a shard is the last operation of its entry.
    let last = batch
        .operations
        .last()
        .filter(|_| batch.raw)
        .map(|last| serde_json::from_str::<Element>(last.get()))
        .transpose()?;
    if let Some((SHARD_KEY, Some(held))) = last.as_ref().and_then(Element::to_change) {
        let event = Event::Slots(serde_json::from_slice::<Record>(&held.value)?.slots);
        if page.marks.last().is_none_or(|before| before.event != event) {
            page.marks.push(Mark { index, at: page.at, event });
        }
    }
    Ok(())
}
