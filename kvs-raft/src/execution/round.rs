//! Runs a [round](kvs_engine::Round) on the leader, on the store and the effects of unapplied rounds. Its effects become
//! one log entry, and its results wait until that entry is applied.
//!
//! Invariant: a round changes neither the store nor the overlay, so the leader can discard it, and run its requests
//! again.

use std::cell::Cell;
use std::time::Duration;

use kvs_engine::database::{is_internal, split};
use kvs_engine::feed::Event;
use kvs_engine::{
    Admission, CacheUpdate, Content, Error, Measure, Operation, Outcome, Permit, Ran, Result, Work, Writing, deadline,
};
use kvs_memory::Loan;
use kvs_protocol::archive::Lead;
use kvs_protocol::channels::{LEAD_NOTE, UPKEEP};

use crate::base::keys::POSITION_KEY;
use crate::base::platform;
use crate::execution::collect::{Changes, batch_of};
use crate::execution::overlay::Overlay;
use crate::execution::{flush, seal};
use crate::node::Node;
use crate::requests::pending::{MAX_BYTES, PendingBatch};
use crate::requests::work::View;
use crate::storage::element::Element;
use crate::storage::proposal::Proposal;
use crate::storage::receipts::Issued;
use crate::storage::store::UnappliedFlush;

/// The limit of the log, less a margin. Only over 70 MiB of short strings of control characters reach it.
const MAX_ENTRY_BYTES: usize = kvs_engine::limits::HIGHEST_MAX_PAYLOAD_BYTES - 1024;

/// A round that has run.
pub(crate) struct Round {
    /// The results of the requests that the round has taken. `None` stands for a read of [`POSITION_KEY`]: the rounds
    /// in flight change that key only when they are applied, so the entry answers the read.
    pub(crate) results: Vec<Option<Result<Outcome>>>,
    /// For each of these requests, whether it has changed a key or has published a message.
    pub(crate) have_effects: Vec<bool>,
    pub(crate) changes: Changes,
    pub(crate) cache_update: CacheUpdate,
    pub(crate) permit: Permit,
    pub(crate) loan: Loan,
    /// Set if the round begins a flush.
    pub(crate) flush: Option<UnappliedFlush>,
    /// The entry that marks that flush, before its own.
    pub(crate) flush_note: Option<Proposal>,
    /// `None` if every request was refused. Refused writes must not use up the reserved space of a full disk.
    pub(crate) proposal: Option<Proposal>,
    /// Whether the entry seals the group.
    pub(crate) seals: bool,
    pub(crate) took: Duration,
}

impl Round {
    /// Runs up to `count` requests of a batch, within the limits of a round. It takes no further one after `max_time`.
    ///
    /// # Errors
    /// [`Error::Corruption`] if a request has met damaged data, and the errors of a [`deadline`].
    pub(crate) fn run(
        node: &Node,
        overlay: &Overlay,
        batch: &PendingBatch,
        count: usize,
        max_time: Duration,
    ) -> Result<Self> {
        let (store, options) = (node.frontend.store.get(), &node.frontend.store.options);
        let (now, machine_time) = (options.clock.now(), options.clock.machine_time());
        let (elapsed, space) = (platform::stopwatch(), node.frontend.check_space());
        // Missing files refuse writes below, and no read.
        let space = space.or_else(|error| if error == Error::MissingFiles { Ok(()) } else { Err(error) });
        let flush = Cell::new(None);
        let admit = |request: &Admission<'_>| {
            if request.is_write && node.would_lose_writes() {
                return Err(Error::MissingFiles);
            }
            if request.is_flush {
                flush.set(Some(flush::admit(node)?));
            }
            if space.is_err() && !request.share.fits(|| store.used_quarters()) { space.clone() } else { Ok(()) }
        };
        let view = View {
            cache: (&store, if space.is_ok() { Writing::Patches } else { Writing::Images }),
            fence: &node.frontend.store.fence(),
            feed: &node.frontend.store.feed,
            read: |key: &[u8], wants_value| match overlay.get(key) {
                Some(changed) => Ok(changed.clone()),
                None => store.load(key, wants_value),
            },
            list: |database| Ok(store.list_keys(database)?.into_iter().chain(overlay.keys().cloned()).collect()),
            page: &|database, cursor, count| {
                // New keys have no place in the order of the store yet, so the first page has them.
                let is_new = |key: &&Vec<u8>| {
                    split(key).0 == database && !is_internal(key) && matches!(store.read(key, false), Ok(None))
                };
                let new: Vec<_> = overlay.keys().take_while(|_| cursor == 0).filter(is_new).cloned().collect();
                store.page_of_keys(database, cursor, count).map(|(keys, next)| ([keys, new].concat(), next))
            },
            count: &|database| store.count_after(database, overlay.existence()),
            may_have_collections: overlay.has_collections() || store.may_have_collections(),
            tolerates_damage: node.local().tolerates_damage(),
            limits: options.limits,
            now,
        };
        let is_late = |work: &Work| matches!(work, Work::Program(_)) && elapsed() >= max_time;
        let round = view.run(batch.requests().take(count), admit, is_late)?;
        if round.changes.iter().flat_map(|(_, content)| content).map(Content::bytes).sum::<usize>() > 2 * MAX_BYTES {
            deadline::check_unlimited()?;
        }
        let (mut results, mut have_effects) = (Vec::new(), Vec::new());
        let (mut refusals, mut receipts) = (0, Issued::default());
        for ((work, ticket), Ran { result, has_effect, is_refused }) in batch.with_tickets().zip(round.ran) {
            let reads_position = matches!(work, Work::Operation(Operation::Get { key }) if key == POSITION_KEY);
            let result = (!reads_position).then_some(result);
            if let (Some(ticket), Some(result)) = (ticket, &result) {
                receipts.add(ticket, result, has_effect);
            }
            refusals += usize::from(is_refused);
            results.push(result);
            have_effects.push(has_effect);
        }
        let upkeep = round.upkeep_keys.into_iter().map(|key| (UPKEEP.to_vec(), key));
        let hidden = receipts.into_messages().chain(upkeep).chain(lead_note(now.saturating_sub(machine_time)));
        let hidden = hidden.map(|(channel, payload)| Event::Message { channel, payload });
        let (events, changes) = (round.history.into_events().chain(hidden), Changes::new(round.changes));
        let reads_position = results.iter().any(Option::is_none);
        let mut entry = batch_of(events, &changes, now, options.limits.value_bytes, reads_position);
        for key in round.silent_keys {
            let head = changes.get(&key).cloned().flatten().map(Content::into_held);
            entry.operations.push(Element::retired(key, head));
        }
        let seals = seal::grant(node, &mut entry.messages);
        let flush = flush.take();
        let flush_note = flush.as_ref().and_then(|_| flush::split_off_note(&mut entry)).map(Proposal::new);
        let proposal = Proposal::new(entry).with_contents(changes.downgrade());
        if let bytes @ MAX_ENTRY_BYTES.. = proposal.bytes() {
            results.fill(Some(Err(Error::TooLarge { what: Measure::LogEntry, bytes, limit_bytes: MAX_ENTRY_BYTES })));
            refusals = results.len();
        }
        let proposal = (refusals < results.len()).then_some(proposal);
        let kvs_engine::Round { cache_update, permit, loan, .. } = round;
        Ok(Self {
            results,
            have_effects,
            changes,
            cache_update,
            permit,
            loan,
            flush,
            flush_note,
            proposal,
            seals,
            took: elapsed(),
        })
    }

    /// Whether the entry of the round would have no change and no message.
    pub(crate) fn is_empty(&self) -> bool {
        self.changes.all().is_empty() && !self.have_effects.contains(&true)
    }
}

/// The time of the entries never goes back, so it stays ahead of a clock that was set back. This note lets a restore
/// find an entry by the time of that clock. A lead around the threshold must not look like a change in each entry.
fn lead_note(lead_ms: u64) -> Option<(Vec<u8>, Vec<u8>)> {
    (lead_ms >= Lead::TOLERANCE_MS / 2).then(|| (LEAD_NOTE.to_vec(), lead_ms.to_string().into_bytes()))
}
