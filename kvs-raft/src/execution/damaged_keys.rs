//! Refuses the requests that would overwrite a damaged record, on a leader that
//! [tolerates damage](crate::storage::local_state::LocalState::tolerates_damage). Applying a change reads the key's old
//! record, so a committed overwrite would stop the member at each start.

use std::time::Duration;

use kvs_engine::{Result, deadline};

use crate::execution::overlay::Overlay;
use crate::execution::round::Round;
use crate::node::Node;
use crate::requests::pending::PendingBatch;

/// Like [`Round::run`], but a request that changes a damaged key runs alone, and fails.
pub(super) fn run_round(node: &Node, overlay: &Overlay, batch: &PendingBatch, max_time: Duration) -> Result<Round> {
    let mut round = Round::run(node, overlay, batch, usize::MAX, max_time)?;
    while node.local().tolerates_damage()
        && let Err(damage) = read_old_records(node, overlay, &round)
    {
        deadline::check()?;
        if round.results.len() == 1 {
            return Ok(Round { results: vec![Some(Err(damage))], have_effects: vec![false], proposal: None, ..round });
        }
        // The pages of a collection get their keys when the round ends, so the changes don't name their requests.
        round = Round::run(node, overlay, batch, round.results.len() / 2, max_time)?;
    }
    Ok(round)
}

fn read_old_records(node: &Node, overlay: &Overlay, round: &Round) -> Result<()> {
    let store = node.frontend.store.get();
    let mut keys = round.changes.keys().filter(|key| overlay.get(key).is_none());
    keys.try_for_each(|key| deadline::check().and_then(|()| store.read(key, false).map(drop)))
}
