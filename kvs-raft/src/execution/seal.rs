//! Turns the request for a *seal* into the note that seals the group. A sealed group has handed its store over to
//! another cluster, and serves no key. The seal is a part of the applied position, so a restore lifts it.
//!
//! Invariant: no entry after that of the seal changes a key, because the next round waits until the seal is applied.

use kvs_protocol::channels::{SEAL_NOTE, SEAL_REQUEST};

use crate::node::Node;
use crate::ownership::fence::Fence;
use crate::storage::proposal::Message;

/// Grants the first request among the messages of an entry, if the group can be sealed. Returns whether it did.
pub(super) fn grant(node: &Node, messages: &mut [Message]) -> bool {
    let request = messages.iter_mut().find(|message| message.successor_on(SEAL_REQUEST).is_some());
    request.filter(|_| is_possible(node)).map(|request| request.channel = SEAL_NOTE.to_vec()).is_some()
}

/// A shard can't be sealed.
fn is_possible(node: &Node) -> bool {
    let ownership = &node.frontend.store.ownership;
    matches!(ownership.fence(), Fence::Open) && !ownership.wants_several()
}
