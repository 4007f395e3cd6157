//! Runs a *round*: the leader computes the results and the effects of queued requests, one after another. The effects
//! become one log entry, and the results wait until that entry is applied.
//!
//! Invariants:
//! * a round changes neither the store nor the overlay, so the leader can discard it, and run its requests again;
//! * a request that is refused, or that panics, leaves no effect, and the other requests of its round continue.

use std::cell::LazyCell;
use std::time::Duration;

use kvs_engine::{Effects, Error, Held, Kind, KvsEngine as _, Operation, Outcome, Result};
use openraft::async_runtime::watch::WatchReceiver as _;

use crate::base::keys::POSITION_KEY;
use crate::base::level::Feature;
use crate::base::platform;
use crate::execution::collect::{Changes, Collected};
use crate::execution::overlay::Overlay;
use crate::node::Node;
use crate::requests::pending::{MAX_BYTES, PendingBatch};
use crate::requests::work::Work;
use crate::storage::proposal::Proposal;
use crate::storage::receipts::Issued;

/// A round takes no further request after this time, so that a slow script does not delay the results before it by the
/// scripts behind it.
const MAX_TIME: Duration = Duration::from_millis(50);
/// The limit of the log, less a margin. Only over 70 MiB of control characters reach it, through their JSON escapes.
const MAX_ENTRY_BYTES: usize = kvs_engine::limits::HIGHEST_MAX_PAYLOAD_BYTES - 1024;

/// A round that has run.
pub(crate) struct Round {
    /// The results of the requests that the round has taken. `None` stands for a read of [`POSITION_KEY`]: the rounds
    /// in flight change that key only when they are applied, so the entry answers the read.
    pub(crate) results: Vec<Option<Result<Outcome>>>,
    /// For each of these requests, whether it has changed a key or has published a message.
    pub(crate) have_effects: Vec<bool>,
    pub(crate) changes: Changes,
    /// `None` if every request was refused. Refused writes must not use up the reserved space of a full disk.
    pub(crate) proposal: Option<Proposal>,
}

impl Round {
    /// Runs the first requests of a batch, up to the limits of a round.
    ///
    /// # Errors
    /// [`Error::Corruption`] if a request has met damaged data.
    pub(crate) fn run(node: &Node, overlay: &Overlay, batch: &PendingBatch) -> Result<Self> {
        let (store, options) = (node.frontend.store.get(), &node.frontend.store.options);
        let (now, elapsed, has_space) = (options.clock.now(), platform::stopwatch(), node.frontend.has_space());
        let may_use =
            [Feature::Databases, Feature::Collections].map(|it| LazyCell::new(move || check_levels(node, it)));
        let admit_key =
            |key: &[u8], kind| Feature::of(key, kind).map_or(Ok(()), |feature| (*may_use[feature as usize]).clone());
        let admit = |effects: &Effects| match effects.needs_space
            && !(has_space || effects.is_upkeep && store.admits_upkeep())
        {
            true => Err(Error::NoSpace),
            false => effects
                .changes
                .iter()
                .try_for_each(|(key, held)| held.iter().try_for_each(|it| admit_key(key, it.kind))),
        };
        let had_collections = overlay.has_collections() || store.may_have_collections();
        let (mut results, mut have_effects, mut collected) = (Vec::new(), Vec::new(), Collected::default());
        let (mut result_bytes, mut refusals, mut receipts) = (0, 0, Issued::default());
        for (work, ticket) in batch.with_tickets() {
            let may_have_collections = had_collections || collected.has_collections;
            let read = |key: &[u8], wants_value| match collected.changes.get(key).or_else(|| overlay.get(key)) {
                Some(changed) => Ok(changed.as_ref().map(|held| held.copy(wants_value))),
                None => store.read(key, wants_value),
            };
            let list = |database| {
                let unapplied = overlay.keys().chain(collected.changes.keys()).cloned();
                Ok(store.list_keys(database)?.into_iter().chain(unapplied).collect())
            };
            let ran = match work {
                Work::Operation(Operation::Get { key }) if key == POSITION_KEY => Ok((None, false)),
                // Unless it may replace a collection, a plain set reads nothing, and is faster without a draft.
                Work::Operation(Operation::Set { key, value }) if has_space && !may_have_collections => {
                    admit_key(key, Kind::String).map(|()| {
                        collected.add_change(key.clone(), Some(Held::new(value.clone(), None)));
                        (Some(Ok(Outcome::Done)), true)
                    })
                }
                work => {
                    work.run(read, list, may_have_collections, options.limits, now).and_then(|(result, effects)| {
                        admit(&effects)?;
                        let has_effect = effects.is_changed || !effects.messages.is_empty();
                        collected.add(effects);
                        Ok((Some(result), has_effect))
                    })
                }
            };
            let (result, has_effect) = match ran {
                Ok(ran) => ran,
                Err(damage @ Error::Corruption { .. }) => return Err(damage),
                Err(refusal) => {
                    refusals += 1;
                    (Some(Err(refusal)), false)
                }
            };
            result_bytes += result.iter().flatten().map(Outcome::value_bytes).sum::<usize>();
            if let (Some(ticket), Some(result)) = (ticket, &result) {
                receipts.add(ticket, result, has_effect);
            }
            results.push(result);
            have_effects.push(has_effect);
            if result_bytes + collected.bytes >= MAX_BYTES || matches!(work, Work::Program(_)) && elapsed() >= MAX_TIME
            {
                break;
            }
        }
        collected.add_messages(receipts.into_messages());
        let reads_position = results.iter().any(Option::is_none);
        let (proposal, changes) = collected.finish(now, options.limits.value_bytes, reads_position);
        if let bytes @ MAX_ENTRY_BYTES.. = proposal.bytes() {
            results.fill(Some(Err(Error::TooLarge { what: "log entry", bytes, limit_bytes: MAX_ENTRY_BYTES })));
            refusals = results.len();
        }
        let proposal = (refusals < results.len()).then_some(proposal);
        Ok(Self { results, have_effects, changes, proposal })
    }

    /// Whether the entry of the round would have no change and no message.
    pub(crate) fn is_empty(&self) -> bool {
        self.changes.is_empty() && !self.have_effects.contains(&true)
    }
}

/// Checks that the group may use a feature. A missing member counts with the level that it has reported last. Once the
/// group has used the feature, no older member can take part.
fn check_levels(node: &Node, feature: Feature) -> Result<()> {
    if node.frontend.leadership.used_level() >= feature.level() {
        return Ok(());
    }
    let metrics = node.raft.metrics().borrow_watched().clone();
    let refusal = match Node::lowest_level(&metrics, |address| node.network.last_level(address)) {
        Some(level) if level >= feature.level() => return Ok(()),
        Some(_) => feature.old_member(),
        None => feature.silent_member(),
    };
    // The group may have been founded over a store that had such keys.
    let store = node.frontend.store.get();
    let has_databases = || store.database_stats().unwrap_or_default().iter().any(|stats| stats.database != 0);
    if store.may_have_collections() || feature == Feature::Databases && has_databases() { Ok(()) } else { Err(refusal) }
}
