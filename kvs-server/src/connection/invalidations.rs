//! Writes the invalidations of a client that caches values.
//!
//! Invariant: an invalidation follows the replies to all commands that were read before it arrived. Otherwise, the client
//! could cache a value that the invalidation was about.

use kvs_commands::Inbox;
use kvs_protocol::resp::Version;

use super::buffers::{Buffers, Held};

pub(super) fn inbox(buffers: &Buffers) -> Option<&Inbox> {
    buffers.pipeline.responses.resp_client.get()?.invalidations()
}

/// Whether a new invalidation would be held now.
pub(super) fn wants_more(buffers: &Buffers) -> bool {
    buffers.invalidations.is_none()
}

/// Holds the new invalidations. Returns whether the held ones may be written.
pub(super) fn are_due(buffers: &mut Buffers) -> bool {
    let Some(inbox) = inbox(buffers) else { return false };
    if wants_more(buffers) {
        let after = buffers.pipeline.last_number();
        buffers.invalidations = Some(Held { after, bytes: inbox.queued_bytes() }).filter(|held| held.bytes > 0);
    }
    let answered = buffers.pipeline.last_number() - buffers.pipeline.len() as u64;
    // A blocked command is the only one without a reply.
    buffers.invalidations.is_some_and(|held| held.after <= answered || buffers.is_blocked())
}

/// Moves the held invalidations to the output, which must end with a whole reply or message.
pub(super) fn write(buffers: &mut Buffers) {
    let Buffers { pipeline, writer, invalidations, .. } = buffers;
    let Some((client, held)) = pipeline.responses.resp_client.get().zip(invalidations.take()) else { return };
    let (unread_bytes, mut dropped) = (writer.output.unread().len(), Vec::new());
    // RESP2 has no pushes.
    let out = if client.version() == Version::Three { writer.output.tail() } else { &mut dropped };
    client.invalidations().inspect(|inbox| inbox.write_some(Version::Three, unread_bytes, held.bytes, out));
}
