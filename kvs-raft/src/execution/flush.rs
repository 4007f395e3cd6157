//! Decides whether the leader may begin a [flush](kvs_engine::flushes), and gives the flush its mark for the archive.
//!
//! Invariants:
//! * a flush never overlaps a move of slots, which would number the hidden keys anew;
//! * a flush is announced before the levels are checked. So a member of 0.10.0 either prevents it, or is refused.

use kvs_engine::{Error, Result};
use kvs_protocol::channels::{FLUSH_NOTE, LEAD_NOTE};

use crate::base::level::LEVEL_OF_0_10;
use crate::node::Node;
use crate::storage::element::Element;
use crate::storage::proposal::{Batch, Message};
use crate::storage::store::UnappliedFlush;

/// Announces a flush, unless it must wait.
pub(super) fn admit(node: &Node) -> Result<UnappliedFlush> {
    let store = &node.frontend.store;
    if store.ownership.applied().is_some_and(|applied| applied.record.step.is_some()) {
        return Err(Error::FlushLater {
            reason: "slots are moving between shards; try again when they have arrived".into(),
        });
    }

    let announced = store.announce_flush();
    let contacts = node.network.contacts_within(node.own.timing.outage());
    if contacts.iter().any(|contact| contact.hello.level() <= LEVEL_OF_0_10) {
        return Err(Error::FlushLater {
            reason: "a member still runs 0.10.0; try again when all members are upgraded".into(),
        });
    }
    Ok(announced)
}

/// Moves the note of a flush into an entry that must precede this one, because a mark names the last entry to restore.
pub(super) fn split_off_note(entry: &mut Batch<Element>) -> Option<Batch<Element>> {
    let note = entry.messages.extract_if(.., |message| message.channel == FLUSH_NOTE).next()?;
    let lead = entry.messages.iter().find(|message| message.channel == LEAD_NOTE).cloned();
    let messages = [note].into_iter().chain(lead).map(|message| Message { after: 0, ..message }).collect();
    Some(Batch { operations: Vec::new(), expired: Vec::new(), messages, ..*entry })
}
