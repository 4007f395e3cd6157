//! Runs a *round*: waiting requests run one after another on one [`Draft`], and their changes are stored together. A
//! single server appends them as one batch, and a leader as one entry. So a busy collection writes each of its pages
//! once for the round, not once for each command.
//!
//! Invariants:
//! * a round changes nothing but its draft, so its owner can discard it, and run the requests again;
//! * a request that is refused, or that panics, leaves no effect, and the other requests continue;
//! * in an entry of a group's log, the event of a paged string has the bytes that its key has after the whole entry. So
//!   each member can join the value for its watchers from its store.

mod history;
mod paged_strings;
mod sets;

use std::any::Any;
use std::borrow::Cow;
use std::panic::{AssertUnwindSafe, catch_unwind};

use kvs_memory::Loan;

pub use history::History;
use history::{KeyStep, Step};
use paged_strings::PagedStrings;
pub use paged_strings::Watchers;

use crate::error::{Error, Result};
use crate::execution::cause::Cause;
use crate::execution::draft::{CacheUpdate, Changed, Content, ContentChange, Draft, Sealed, SealedHead};
use crate::execution::feed::WatchedKeys;
use crate::execution::flushes::Flush;
use crate::execution::program::{Program, run_within_limits};
use crate::execution::write_counts::WrittenDatabases;
use crate::execution::write_rules::{Permit, WriteRules};
use crate::interface::kind::Kind;
use crate::interface::operation::{Mutation, Operation, Outcome};
use crate::interface::reserve_share::ReserveShare;

/// A round takes no further request when its changes, events and results have this many bytes.
const MAX_BYTES: usize = 256 * 1024;
/// On a full disk, only a worker may store a longer string. Such strings are what a cache consists of, and a client
/// that connects for each request always has credit.
const MAX_SHORT_STRING_BYTES: usize = 512;

/// One request of a client.
pub enum Work {
    /// An operation whose keys and values are within the limits.
    Operation(Operation),
    /// A Redis command, a transaction or a script.
    Program(Box<dyn Program>),
}

impl Work {
    /// Whether the work changes no key and publishes no message, and so can be retried safely.
    #[must_use]
    pub fn is_read_only(&self) -> bool {
        match self {
            Self::Operation(operation) => operation.is_read(),
            Self::Program(program) => program.is_read_only(),
        }
    }

    /// The keys that the work may read or change; `None` for all keys.
    #[must_use]
    pub fn keys(&self) -> Option<Vec<Cow<'_, [u8]>>> {
        match self {
            Self::Operation(operation) => Some(operation.keys().into_iter().map(Cow::Borrowed).collect()),
            Self::Program(program) => program.keys(),
        }
    }

    /// Removes these stored keys, for an engine that carries out a flush at once.
    pub(crate) fn removal_of(keys: impl Iterator<Item = Vec<u8>>) -> Self {
        Self::Operation(Operation::Batch(keys.map(|key| Mutation::Remove { key }).collect()))
    }

    fn run(&self, draft: &mut Draft<'_>) -> Result<Outcome> {
        match self {
            Self::Operation(operation) => draft.apply(operation.clone()),
            Self::Program(program) => run_within_limits(&**program, draft),
        }
    }

    /// Like [`run`](Self::run). A panic becomes an error, and leaves its payload in `panic`.
    fn run_catching(&self, draft: &mut Draft<'_>, panic: &mut Option<Box<dyn Any + Send>>) -> Result<Result<Outcome>> {
        catch_unwind(AssertUnwindSafe(|| self.run(draft))).map_err(|payload| {
            *panic = Some(payload);
            Error::io("running a command", std::io::Error::other("it has panicked; report this bug"))
        })
    }
}

/// What a request has done, before the round keeps it.
pub struct Admission<'a> {
    /// How long a full disk accepts the request.
    pub share: ReserveShare,
    /// Whether the request begins a flush.
    pub is_flush: bool,
    /// Whether the request changes a key, and not only removes those that have ended.
    pub is_write: bool,
    changes: &'a [Changed<'a>],
}

impl<'a> Admission<'a> {
    fn new(needs_space: bool, granted: Option<ReserveShare>, changes: &'a [Changed<'a>]) -> Self {
        let contents = || changes.iter().filter_map(|changed| changed.content);
        let is_head = |content: &Content| content.kind != Kind::String;
        let is_long_string =
            |content: &Content| content.is_paged() || !is_head(content) && content.bytes() > MAX_SHORT_STRING_BYTES;
        let share = match granted {
            _ if !needs_space => granted.unwrap_or(ReserveShare::All),
            _ if contents().any(is_long_string) => ReserveShare::Nothing,
            Some(share) => share,
            None if contents().any(is_head) => ReserveShare::Producer,
            None => ReserveShare::Nothing,
        };
        Self { share, is_flush: false, is_write: true, changes }
    }

    /// The changed keys of clients, each with its new type as it is stored; `None` for a removal.
    pub fn keys(&self) -> impl Iterator<Item = (&[u8], Option<Kind>)> {
        self.changes.iter().map(|changed| (changed.key, changed.content.map(|content| content.kind)))
    }
}

/// How a request of a round has ended.
#[derive(Debug)]
pub struct Ran {
    /// The result, which holds once the changes of the round are durable.
    pub result: Result<Outcome>,
    /// Whether the request has changed a key or has published a message.
    pub has_effect: bool,
    /// Whether the request was undone. Its result is then the reason.
    pub is_refused: bool,
}

/// A round that has run.
pub struct Round {
    /// One for each request that the round has taken.
    pub ran: Vec<Ran>,
    /// The last change of each key, in ascending key order.
    pub changes: Vec<ContentChange>,
    /// The changes of the clients' keys, and the messages.
    pub history: History,
    /// The keys among the changes that have no event, because only their journal has changed.
    pub silent_keys: Vec<Vec<u8>>,
    /// The keys among the changes that have only lost expired fields, or whose consumers have only asked for entries.
    pub upkeep_keys: Vec<Vec<u8>>,
    /// What the cache must learn if the round is kept.
    pub cache_update: CacheUpdate,
    /// To be committed if the round is kept, also if it has no change.
    pub permit: Permit,
    /// The memory for storing the changes. Keep it until they are stored.
    pub loan: Loan,
    /// The flush that the round begins. It then has no other request.
    pub flush: Option<Flush>,
    /// Whether the results are void, because a draft that [writes nothing](crate::Writing::Nothing) lacked a journal.
    pub has_missed: bool,
    /// The payload of a request's panic.
    pub(crate) panic: Option<Box<dyn Any + Send>>,
}

impl Round {
    /// Runs the first of `works`, at least one. `admit` may refuse each request after it has run. `is_late` is asked
    /// before each further request, and gets the previous one.
    pub fn run<'w>(
        mut draft: Draft<'_>,
        rules: &WriteRules,
        watchers: Watchers<'_>,
        works: impl IntoIterator<Item = &'w Work>,
        mut admit: impl FnMut(&Admission<'_>) -> Result<()>,
        is_late: impl Fn(&Work) -> bool,
    ) -> Self {
        draft.stamps = rules.draft_stamps();
        let mut works = works.into_iter().peekable();
        let mut running = Running::new(draft, watchers, works.size_hint().0);
        while let Some(work) = works.next() {
            let is_taken = running.run(work, &mut admit);
            if !is_taken || works.peek().is_some() && (running.is_full() || is_late(work)) {
                break;
            }
        }
        debug_assert!(!running.ran.is_empty(), "a round takes at least one request");
        running.finish()
    }

    /// Runs one request on an engine that has neither paged strings nor a reserve. Its panic reaches the caller.
    pub(crate) fn of_one(
        draft: Draft<'_>,
        rules: &WriteRules,
        work: &Work,
        admit: impl FnMut(&Admission<'_>) -> Result<()>,
    ) -> (Self, Result<Outcome>) {
        let watchers = Watchers { are_of_group: false, keys: &WatchedKeys::default };
        let mut round = Self::run(draft, rules, watchers, [work], admit, |_| false);
        if let Some(payload) = round.panic.take() {
            std::panic::resume_unwind(payload);
        }
        let Ran { result, .. } = round.ran.pop().expect("the round has taken its request");
        (round, result)
    }
}

/// A round while its requests run.
struct Running<'d, 'w> {
    draft: Draft<'d>,
    ran: Vec<Ran>,
    history: History,
    strings: PagedStrings<'w>,
    written: WrittenDatabases,
    flush: Option<Flush>,
    result_bytes: usize,
    panic: Option<Box<dyn Any + Send>>,
}

impl<'d, 'w> Running<'d, 'w> {
    fn new(draft: Draft<'d>, watchers: Watchers<'w>, requests: usize) -> Self {
        Self {
            draft,
            ran: Vec::with_capacity(requests),
            history: History::with_capacity(requests),
            strings: PagedStrings::new(watchers),
            written: WrittenDatabases::default(),
            flush: None,
            result_bytes: 0,
            panic: None,
        }
    }

    /// Runs one request, and keeps or refuses it. Returns `false` if it must wait for the next round instead.
    fn run(&mut self, work: &Work, admit: &mut impl FnMut(&Admission<'_>) -> Result<()>) -> bool {
        self.draft.begin_request();
        let result = work.run_catching(&mut self.draft, &mut self.panic);

        match result.and_then(|result| Ok((result, self.record_changes(admit)?))) {
            Ok((result, true)) => self.keep(result),
            Ok((_, false)) => {
                self.draft.undo_request();
                return false;
            }
            Err(refusal) => {
                self.draft.undo_request();
                self.ran.push(Ran { result: Err(refusal), has_effect: false, is_refused: true });
            }
        }
        true
    }

    /// Admits the changes of the request, and adds them to the history. Returns `false` if they need the next round.
    fn record_changes(&mut self, admit: &mut impl FnMut(&Admission<'_>) -> Result<()>) -> Result<bool> {
        self.draft.request.check()?;
        self.draft.request.ended.sort_unstable_by(|(one, _), (other, _)| one.cmp(other));
        let Self { draft, ran, history, strings, written, .. } = self;
        let request = &draft.request;
        let changes = draft.changes_of_request();
        let is_flush = request.flush.is_some();
        if is_flush && !ran.is_empty() || strings.need_next_round(history, &changes) {
            return Ok(false);
        }
        admit(&Admission {
            is_flush,
            is_write: request.is_changed,
            ..Admission::new(request.needs_space, request.granted, &changes)
        })?;

        for &changed in &changes {
            if request.is_changed && !draft.is_upkeep(changed) {
                written.add(changed.key);
            }
            let cause = request.cause_of(changed);
            let has_expired = cause == Cause::Expiry;
            let is_pinned = changed.content.is_some_and(Content::is_paged)
                && strings.prepare(history, changed, has_expired || request.has_stored_pages);
            let is_replacement = !has_expired && history.only_changes_elements_again(changed);
            let replaced = if is_replacement { history.take_last_change(changed.slot) } else { None };

            let key = replaced.map_or_else(|| changed.key.to_vec(), |replaced| replaced.key);
            history.push_change(changed.slot, KeyStep { key, content: changed.content.cloned(), cause, is_pinned });
        }
        Ok(true)
    }

    fn keep(&mut self, result: Result<Outcome>) {
        let request = &mut self.draft.request;
        self.result_bytes += result.as_ref().map_or(0, Outcome::value_bytes);
        self.ran.push(Ran { result, has_effect: request.has_effect(), is_refused: false });
        self.history.expired_keys += request.expired_keys().count() as u64;
        if let Some(flush) = request.flush.take() {
            self.written.add_all(flush.databases());
            self.flush = Some(*flush);
        }
        for (channel, payload) in request.take_messages() {
            self.history.push(Step::Message { channel, payload });
        }

        self.draft.keep_request();
        self.strings.join(&mut self.history, &mut self.draft);
    }

    fn is_full(&self) -> bool {
        self.flush.is_some() || self.result_bytes + self.history.bytes.max(self.draft.changed_bytes()) >= MAX_BYTES
    }

    fn finish(self) -> Round {
        let Self { mut draft, ran, mut history, written, flush, panic, .. } = self;
        let has_missed = draft.has_missed();
        let upkeep_keys = draft.upkeep_keys();
        let permit = Permit::of_round(std::mem::take(&mut draft.stamps), written);
        let loan = std::mem::take(&mut draft.loan);
        let Sealed { changes, heads, update: cache_update } = draft.seal();
        debug_assert!(changes.is_sorted_by(|(one, _), (next, _)| one < next), "the changed keys ascend strictly");

        let mut silent_keys = Vec::new();
        for SealedHead { slot, key, content } in heads {
            if !history.amend(slot, content) {
                silent_keys.push(key);
            }
        }
        Round { ran, changes, history, silent_keys, upkeep_keys, cache_update, permit, loan, flush, has_missed, panic }
    }
}
