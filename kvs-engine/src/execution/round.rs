//! Runs a *round*: waiting requests run one after another on one [`Draft`], and their changes are stored together. A
//! single server appends them as one batch, and a leader as one entry. So a busy collection writes each of its pages
//! once for the round, not once for each command.
//!
//! Invariants:
//! * a round changes nothing but its draft, so its owner can discard it, and run the requests again;
//! * a request that is refused, or that panics, leaves no effect, and the other requests continue;
//! * the events keep the order of the requests. Only consecutive changes of a collection's elements become one event,
//!   and those of a [paged string](paged_strings) in a group without watchers;
//! * in an entry of a group's log, the event of a paged string has the bytes that its key has after the whole entry. So
//!   each member can join the value for its watchers from its store.

mod paged_strings;
mod sets;

use std::any::Any;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

use paged_strings::PagedStrings;

use crate::error::{Error, Result};
use crate::execution::draft::{CacheUpdate, Change, Content, ContentChange, Draft, Request, Sealed};
use crate::execution::feed::Event;
use crate::execution::flushes::DraftFlushes;
use crate::execution::program::{Program, run_within_limits};
use crate::execution::stamps::DraftStamps;
use crate::execution::write_counts::WrittenDatabases;
use crate::interface::kind::Kind;
use crate::interface::operation::{Operation, Outcome};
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
            Self::Operation(operation) => matches!(operation, Operation::Get { .. }),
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
    changes: &'a [ContentChange],
}

impl<'a> Admission<'a> {
    fn new(needs_space: bool, granted: Option<ReserveShare>, changes: &'a [ContentChange]) -> Self {
        let contents = || changes.iter().flat_map(|(_, content)| content);
        let is_long_string =
            |content: &Content| content.is_paged() || !is_head(content) && content.bytes() > MAX_SHORT_STRING_BYTES;
        let share = match granted {
            _ if !needs_space => granted.unwrap_or(ReserveShare::All),
            _ if contents().any(is_long_string) => ReserveShare::Nothing,
            Some(share) => share,
            None if contents().any(is_head) => ReserveShare::Producer,
            None => ReserveShare::Nothing,
        };
        Self { share, changes }
    }

    /// The changed keys of clients, each with its new type as it is stored; `None` for a removal.
    pub fn keys(&self) -> impl Iterator<Item = (&[u8], Option<Kind>)> {
        self.changes.iter().map(|(key, content)| (&key[..], content.as_ref().map(Content::kind)))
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
    pub changes: Vec<Change>,
    /// The changes of the clients' keys, and the messages.
    pub history: History,
    /// The keys among the changes that have no event, because only their journal has changed.
    pub silent_keys: Vec<Vec<u8>>,
    /// The keys among the changes that have only lost expired fields, or whose consumers have only asked for entries.
    pub upkeep_keys: Vec<Vec<u8>>,
    /// The databases with other changes than expiry and upkeep.
    pub written: WrittenDatabases,
    /// What the cache must learn if the round is kept.
    pub cache_update: CacheUpdate,
    /// The writes of watched keys, to be committed if the round is kept.
    pub stamps: DraftStamps,
    /// What the flushes must learn if the round is kept.
    pub flushes: DraftFlushes,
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
        works: impl IntoIterator<Item = &'w Work>,
        mut admit: impl FnMut(&Admission<'_>) -> Result<()>,
        is_late: impl Fn(&Work) -> bool,
    ) -> Self {
        let mut ran = Vec::new();
        let mut history = History::default();
        let mut panic = None;
        let mut result_bytes = 0;
        let mut written = WrittenDatabases::default();
        let mut strings = PagedStrings::of(&draft);

        let mut works = works.into_iter().peekable();
        while let Some(work) = works.next() {
            // The event of an expired key can't be replaced.
            let merges_strings = strings.may_merge() && history.expired_keys == 0;
            let mut needs_next_round = false;
            let admit = |&Request { needs_space, granted, .. }: &Request, changes: &[ContentChange]| {
                needs_next_round = strings.are_replaced_by(changes, merges_strings);
                // No client sees this error.
                if needs_next_round {
                    Err(Error::Closed)
                } else {
                    admit(&Admission::new(needs_space, granted, changes))
                }
            };

            match draft.run_request(|draft| work.run_catching(draft, &mut panic), admit) {
                Err(_) if needs_next_round => break,
                Err(refusal) => ran.push(Ran { result: Err(refusal), has_effect: false, is_refused: true }),
                Ok((result, request, mut changes)) => {
                    if merges_strings {
                        history.drop_replaced_strings(&changes);
                    }
                    for (key, _) in changes.iter().filter(|(key, _)| request.is_changed && draft.is_written(key)) {
                        written.add(key);
                    }
                    strings.add(&mut draft, &mut changes);
                    result_bytes += result.as_ref().map_or(0, Outcome::value_bytes);
                    ran.push(Ran { result, has_effect: request.has_effect(), is_refused: false });
                    history.add(request, changes);
                }
            }

            let bytes = result_bytes + history.bytes.max(draft.changed_bytes());
            if works.peek().is_some() && (bytes >= MAX_BYTES || is_late(work)) {
                break;
            }
        }

        let has_missed = draft.has_missed();
        let upkeep_keys = draft.upkeep_keys();
        let stamps = std::mem::take(&mut draft.stamps);
        let flushes = draft.take_flushes();
        let Sealed { changes, heads, update: cache_update } = draft.seal();
        let silent_keys =
            heads.into_iter().filter_map(|(key, head)| (!history.amend(&key, head)).then_some(key)).collect();
        Self {
            ran,
            changes,
            history,
            silent_keys,
            upkeep_keys,
            written,
            cache_update,
            stamps,
            flushes,
            has_missed,
            panic,
        }
    }
}

/// The changes of the clients' keys and the messages of a round, in the order of its requests.
#[derive(Default)]
pub struct History {
    /// `None` for a change that a later one has replaced.
    steps: Vec<Option<Step>>,
    /// The position of the last change of each collection, if a later one may replace it.
    heads: BTreeMap<Vec<u8>, usize>,
    /// The size of the keys, values and messages, in bytes.
    bytes: usize,
    expired_keys: u64,
}

enum Step {
    Change { key: Vec<u8>, content: Option<Content>, has_expired: bool },
    Message { channel: Vec<u8>, payload: Vec<u8> },
}

impl History {
    /// All events, each with its value.
    pub fn into_events(self) -> impl Iterator<Item = Event> {
        self.steps.into_iter().flatten().map(|step| step.into_event(true))
    }

    /// The events for a [`Feed`](crate::execution::feed::Feed), as [`events_of`](crate::execution::feed::Feed::events_of) chooses them.
    pub(crate) fn into_feed_events(self, wants_strings: bool) -> Vec<Event> {
        let is_wanted = |step: &Step| match step {
            Step::Change { content, .. } => wants_strings || content.as_ref().is_some_and(is_collection),
            Step::Message { .. } => true,
        };
        self.steps.into_iter().flatten().filter(is_wanted).map(|step| step.into_event(false)).collect()
    }

    /// The number of keys that the requests found expired.
    pub(crate) fn expired_keys(&self) -> u64 {
        self.expired_keys
    }

    fn add(&mut self, mut request: Request, changes: Vec<ContentChange>) {
        let messages = request.take_messages();
        let mut expired = request.expired;
        expired.sort_unstable();
        self.expired_keys += expired.len() as u64;
        for (key, content) in changes {
            let has_expired = expired.binary_search(&key).is_ok();
            self.replace_head(&key, content.as_ref().filter(|content| is_collection(content) && !has_expired));
            self.push(Step::Change { key, content, has_expired });
        }
        messages.into_iter().for_each(|(channel, payload)| self.push(Step::Message { channel, payload }));
    }

    /// Gives the last change of a key the head that is stored. Returns `false` if no request has changed the key.
    fn amend(&mut self, key: &[u8], head: Content) -> bool {
        let last = self.steps.iter_mut().flatten().rev().find_map(|step| match step {
            Step::Change { key: changed, content, .. } if changed == key => Some(content),
            _ => None,
        });
        let Some(content) = last else { return false };
        // A joined string keeps its value.
        if content.as_ref().is_some_and(is_head) {
            *content = Some(head);
        }
        true
    }

    /// Drops the last change of a key, if the next step only changes the elements of the same collection again.
    fn replace_head(&mut self, key: &[u8], head: Option<&Content>) {
        let Some(head) = head else {
            self.heads.remove(key);
            return;
        };
        let is_alike = |step: &mut Step| {
            matches!(step, Step::Change { content: Some(old), .. }
                if old.kind() == head.kind() && old.expires_at() == head.expires_at())
        };
        if let Some(last) = self.heads.insert(key.to_vec(), self.steps.len())
            && let Some(replaced) = self.steps[last].take_if(is_alike)
        {
            self.bytes -= replaced.bytes();
        }
    }

    /// Drops the last change of each paged string that `changes` change again.
    fn drop_replaced_strings(&mut self, changes: &[ContentChange]) {
        for (key, _) in changes.iter().filter(|(_, content)| content.as_ref().is_some_and(Content::is_paged)) {
            let is_of_key = |step: &Step| matches!(step, Step::Change { key: changed, .. } if changed == key);
            let is_paged = |step: &mut Step| matches!(step, Step::Change { content: Some(old), .. } if old.is_paged());

            let last = self.steps.iter_mut().rfind(|step| step.as_ref().is_some_and(is_of_key));
            if let Some(replaced) = last.and_then(|last| last.take_if(is_paged)) {
                self.bytes -= replaced.bytes();
            }
        }
    }

    fn push(&mut self, step: Step) {
        self.bytes += step.bytes();
        self.steps.push(Some(step));
    }
}

impl Step {
    fn bytes(&self) -> usize {
        match self {
            Self::Change { key, content, .. } => key.len() + content.as_ref().map_or(0, Content::bytes),
            Self::Message { channel, payload } => channel.len() + payload.len(),
        }
    }

    fn into_event(self, wants_heads: bool) -> Event {
        let held_of = |content: Content| match wants_heads || !is_head(&content) {
            true => content.into_held(),
            false => content.to_held(false),
        };
        match self {
            Self::Change { key, content, has_expired } => {
                Event::Change { key, held: content.map(held_of), has_expired }
            }
            Self::Message { channel, payload } => Event::Message { channel, payload },
        }
    }
}

fn is_collection(content: &Content) -> bool {
    is_head(content) && !content.is_paged()
}

/// Whether the content is the head of a collection or of a paged string.
fn is_head(content: &Content) -> bool {
    content.kind() != Kind::String
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::execution::draft::Held;

    #[test]
    fn each_kind_of_request_has_its_part_of_the_reserve() {
        // The number of quarters in which a request is accepted.
        let quarters = |(needs_space, granted), kind, bytes| {
            let changes = &[(b"key".to_vec(), Some(Held::of_kind(kind, vec![0; bytes], None).into()))];
            let request = Admission::new(needs_space, granted, changes);
            (0..=4).filter(|used| request.share.fits(|| Some(*used))).count()
        };
        let (stranger, on_credit) = ((true, None), (true, Some(ReserveShare::Credit)));
        let (take, worker) = ((false, Some(ReserveShare::Handout)), (false, None));
        assert_eq!([stranger, on_credit, take, worker].map(|it| quarters(it, Kind::List, 9_000)), [1, 2, 3, 5]);
        assert_eq!([stranger, on_credit, worker].map(|it| quarters(it, Kind::String, 10)), [0, 2, 5]);
        assert_eq!([stranger, on_credit, worker].map(|it| quarters(it, Kind::String, 600)), [0, 0, 5]);
    }
}
