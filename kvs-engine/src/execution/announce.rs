//! Attaches the events of a request to its response, so that the [`Feed`] reports them once the request is durable.

use crate::error::Result;
use crate::execution::feed::{Event, Feed};
use crate::interface::completion::Completion;
use crate::interface::operation::Outcome;
use crate::system::sync::StdArc;

/// Reserves a place for `events` in the feed. Call it under the key locks, once the changes can no longer be refused.
/// Returns the completion and the result to use in place of the given ones.
pub(crate) fn announce(
    feed: &StdArc<Feed>,
    events: Vec<Event>,
    completion: Completion,
    result: Result<Outcome>,
) -> (Completion, Result<Outcome>) {
    match result {
        _ if events.is_empty() => (completion, result),
        Ok(_) => (feed.when_durable(events, completion), result),
        // A request that fails keeps its changes. So the feed must see only whether they became durable.
        Err(error) => {
            let fail = Completion::call(move |committed| completion.complete(committed.and(Err(error))));
            (feed.when_durable(events, fail), Ok(Outcome::Done))
        }
    }
}
