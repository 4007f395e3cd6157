//! Asks a member for a page of its Raft log.

use kvs_objects::archive::TimelineId;
use kvs_objects::archive::backlog::Unarchived;
use kvs_objects::origin::whole_store;
use kvs_protocol::archive::{ENTRIES_FILE, EntryName, Event, LogRequest, Page};
use kvs_protocol::{BackupPart, Verb};

use crate::connection::session::Session;
use crate::error::Error;
use crate::recovery::backup::stream;

/// An entry of a timeline.
#[derive(Clone, Copy, Default)]
pub(super) struct Position {
    pub(super) id: TimelineId,
    pub(super) index: u64,
    pub(super) at: u64,
    /// `None` if the content is unknown.
    pub(super) crc32c: Option<u32>,
}

impl Position {
    pub(super) const fn of_head(id: TimelineId, page: &Page) -> Self {
        Self { id, index: page.head.index, at: page.head_at, crc32c: page.head_crc32c }
    }

    pub(super) const fn entry(&self) -> EntryName {
        EntryName { group: self.id.group, index: self.index }
    }

    /// Whether the page after this entry is of the same log. A disk that was put back has a shorter log, or another
    /// entry at this index.
    pub(super) fn is_in(&self, page: &Page) -> bool {
        page.head.group == self.id.group
            && page.head.index >= self.index
            && self.crc32c.zip(page.after_crc32c).is_none_or(|(known, found)| known == found)
    }
}

/// The name of the whole store of a page.
pub(super) fn store(page: &Page, shard: u32) -> Option<&str> {
    page.store.as_deref().map(|store| whole_store(store, shard))
}

/// Passes the bytes of the entries to `write`, and returns their description.
pub(super) async fn fetch(
    session: &mut Session,
    request: LogRequest,
    mut write: impl FnMut(&[u8]),
) -> Result<Page, Error> {
    let (mut is_entries, mut page, mut crc32c) = (false, Vec::new(), 0);
    let receive = |part| {
        match part {
            BackupPart::File(name) => is_entries = name == ENTRIES_FILE,
            BackupPart::Data(bytes) => {
                crc32c = crc32c::crc32c_append(crc32c, &bytes);
                if is_entries { write(&bytes) } else { page.extend(bytes) }
            }
            BackupPart::End(_) => {}
        }
        Ok(())
    };
    let end = stream::receive_parts(session, Verb::Log(Box::new(request)), receive).await?;
    let page = serde_json::from_slice(&page).ok().filter(|_| crc32c == end.crc32c);
    page.ok_or_else(|| Error::Data(format!("the log of {} arrived damaged", session.place())))
}

/// Describes the entries after `index`. Those that one page does not show may have any change.
pub(crate) async fn entries_after(session: &mut Session, index: u64) -> Result<Unarchived, Error> {
    let group = group_of(session).await?;
    let page =
        fetch(session, LogRequest { after: Some(EntryName { group, index }), ..LogRequest::default() }, |_| ()).await?;
    let has_more = index + page.entries < page.head.index;
    let has_flush = has_more || page.marks.iter().any(|mark| matches!(mark.event, Event::Flush(_)));
    Ok(Unarchived { has_changes: has_more || page.has_changes, has_flush, will_be_lost: false })
}

/// The Raft group of a member.
pub(crate) async fn group_of(session: &mut Session) -> Result<u64, Error> {
    Ok(fetch(session, LogRequest::default(), |_| ()).await?.head.group)
}

/// Lets a shard 0 take over the shards of a former one.
pub(crate) async fn consent_to_adoption(session: &mut Session) -> Result<(), Error> {
    fetch(session, LogRequest { adopt_shards: true, ..LogRequest::default() }, |_| ()).await.map(drop)
}

/// Adds a restore of this many keys to the events of a store.
pub(crate) async fn announce_restore(session: &mut Session, keys: u64) -> Result<(), Error> {
    fetch(session, LogRequest { restored: Some(keys), ..LogRequest::default() }, |_| ()).await.map(drop)
}
