//! Runs a *round*: the leader computes the results and the effects of queued requests, one after another. The effects
//! become one log entry, and the results wait until that entry is applied.
//!
//! Invariants:
//! * a round changes neither the store nor the overlay, so the leader can discard it, and run its requests again;
//! * a request that is refused, or that panics, leaves no effect, and the other requests of its round continue.

use std::cell::LazyCell;
use std::time::Duration;

use kvs_engine::{Error, Held, KvsEngine as _, Operation, Outcome, Result};
use openraft::async_runtime::watch::WatchReceiver as _;

use crate::keys::POSITION_KEY;
use crate::level::{OLD_MEMBER, PUT_LEVEL, SILENT_MEMBER, needs_put};
use crate::node::Node;
use crate::overlay::Overlay;
use crate::platform;
use crate::proposal::{Changes, Proposal};
use crate::queue::MAX_BYTES;
use crate::work::Work;

/// A round takes no further request after this time, so that a slow script does not delay the results before it by the
/// scripts behind it.
const MAX_TIME: Duration = Duration::from_millis(50);

/// A round that has run.
pub(crate) struct Round {
    /// The results of the requests that the round has taken. `None` stands for a read of [`POSITION_KEY`]: the rounds
    /// in flight change that key only when they are applied, so the entry answers the read.
    pub(crate) results: Vec<Option<Result<Outcome>>>,
    pub(crate) changes: Changes,
    /// `None` if every request was refused. Refused writes must not use up the reserved space of a full disk.
    pub(crate) proposal: Option<Proposal>,
}

impl Round {
    /// Runs the first of `requests`, up to the limits of a round.
    ///
    /// # Errors
    /// [`Error::Corruption`] if a request has met damaged data.
    pub(crate) fn run<'a>(node: &Node, overlay: &Overlay, requests: impl Iterator<Item = &'a Work>) -> Result<Self> {
        let (store, options) = (node.frontend.store.get(), &node.frontend.store.options);
        let (now, elapsed, has_space) = (options.clock.now(), platform::stopwatch(), node.frontend.has_space());
        let may_put = LazyCell::new(|| check_levels(node));
        let admit = |(key, held): &(Vec<u8>, Option<Held>)| match held {
            Some(_) if !has_space => Err(Error::NoSpace),
            Some(_) if needs_put(key) => (*may_put).clone(),
            _ => Ok(()),
        };
        let (mut results, mut changes, mut bytes, mut refusals) = (Vec::new(), Changes::new(), 0, 0);
        for work in requests {
            let read = |key: &[u8], wants_value| match changes.get(key).or_else(|| overlay.get(key)) {
                Some(changed) => Ok(changed.as_ref().map(|held| held.copy(wants_value))),
                None => store.read(key, wants_value),
            };
            let ran = match work {
                Work::Operation(Operation::Get { key }) if key == POSITION_KEY => {
                    results.push(None);
                    continue;
                }
                // A plain set reads nothing, and is faster without a draft.
                Work::Operation(Operation::Set { key, value }) => {
                    Ok((Ok(Outcome::Done), vec![(key.clone(), Some(Held::new(value.clone(), None)))]))
                }
                work => work.run(read, options.limits, now).map(|(result, effects)| (result, effects.changes)),
            };
            match ran.and_then(|(result, effects)| effects.iter().try_for_each(admit).map(|()| (result, effects))) {
                Ok((result, effects)) => {
                    bytes += bytes_of(&result);
                    for (key, held) in effects {
                        bytes += key.len() + held.as_ref().map_or(0, |held| held.value.len());
                        changes.insert(key, held);
                    }
                    results.push(Some(result));
                }
                Err(damage @ Error::Corruption { .. }) => return Err(damage),
                Err(refusal) => {
                    refusals += 1;
                    results.push(Some(Err(refusal)));
                }
            }
            if bytes >= MAX_BYTES || matches!(work, Work::Program(_)) && elapsed() >= MAX_TIME {
                break;
            }
        }
        let reads_position = results.iter().any(Option::is_none);
        let proposal = (refusals < results.len())
            .then(|| Proposal::new(now, options.limits.value_bytes, reads_position, &changes));
        Ok(Self { results, changes, proposal })
    }
}

/// The size of the values in a result.
fn bytes_of(result: &Result<Outcome>) -> usize {
    match result {
        Ok(Outcome::Value(Some(value))) => value.len(),
        Ok(Outcome::All(results)) => results.iter().map(bytes_of).sum(),
        _ => 0,
    }
}

/// Checks that the group may use `put`. Once it has, no older member can take part, so a missing member blocks nothing.
fn check_levels(node: &Node) -> Result<()> {
    if node.frontend.leadership.used_level() >= PUT_LEVEL {
        return Ok(());
    }
    let metrics = node.raft.metrics().borrow_watched().clone();
    let refusal = match node.lowest_level(&metrics) {
        Some(level) if level >= PUT_LEVEL => return Ok(()),
        Some(_) => OLD_MEMBER,
        None => SILENT_MEMBER,
    };
    // The group may have been founded over a store that had such keys.
    let databases = node.frontend.store.get().database_stats().unwrap_or_default();
    if databases.iter().any(|stats| stats.database != 0) { Ok(()) } else { Err(refusal) }
}
