//! Defines `PendingBatch`, the requests that are run or forwarded together, with the receivers of their results.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use kvs_engine::lanes::{Barrier, Choice, Lane, LaneId, Lanes, Place};
use kvs_engine::{Completion, Error, Outcome, Result, Work};
use openraft::Instant as _;

use crate::base::lock::Lock as _;
use crate::base::tasks::Instant;
use crate::requests::busy::{BusyGuard, Counters, WrittenKeys};
use crate::requests::open_reads::{OpenRead, OpenReads};
use crate::requests::outbox::Outbox;
use crate::requests::turns::{Turn, Turns};
use crate::storage::receipts::{Fate, Ticket};

/// Maximum number of requests in a batch.
const MAX_REQUESTS: usize = 1024;
/// A round, or a message with forwarded requests, takes no further request when it has this many bytes.
pub(crate) const MAX_BYTES: usize = 256 * 1024;

/// Requests that are run or forwarded together.
pub(crate) struct PendingBatch {
    waiters: Vec<(Place, Waiter)>,
}

/// A request, and the receiver of its result.
pub(super) struct Waiter {
    work: Work,
    completion: Completion,
    busy: Option<BusyGuard>,
    origin: Origin,
    arrived: Instant,
    /// Keeps direct reads of the lane from passing this request: a read until its round is kept, and a write until it
    /// ends.
    barrier: Option<Barrier>,
    /// Whether the size of a result was reported to the completion.
    is_charged: bool,
    /// Whether the request has run in the round that is in flight, and has had no effect.
    is_harmless: bool,
    /// The turn of a request that has left the queue.
    turn: Option<Turn>,
    /// Set while a follower forwards this read without a receipt.
    open_read: Option<OpenRead>,
}

/// Where an operation comes from.
#[derive(Debug, Clone)]
pub(crate) enum Origin {
    /// A client of this member, or the member itself.
    Local,
    /// Another member has forwarded the operation to this member, with the ticket for its receipt, if it gets one.
    Forwarded(Arc<Forwarding>, Option<Ticket>),
}

/// A request with forwarded operations.
#[derive(Debug)]
pub(crate) struct Forwarding {
    /// The term in which this member has accepted the request, as the leader.
    pub(crate) term: u64,
    pub(crate) outbox: Arc<Outbox>,
    /// Whether that term or the connection ended before an operation of the request was proposed. No later operation
    /// of the connection is proposed either.
    pub(crate) is_too_late: AtomicBool,
}

impl Waiter {
    /// Returns the waiter with its lane.
    pub(super) fn new(work: Work, origin: Origin, completion: Completion, busy: BusyGuard) -> (LaneId, Self) {
        let lane = completion.lane();
        let (id, barrier, arrived) = (lane.map(Lane::id).unwrap_or_default(), lane.map(Lane::barrier), Instant::now());
        let busy = Some(busy);
        (
            id,
            Self {
                work,
                completion,
                busy,
                origin,
                arrived,
                barrier,
                is_charged: false,
                is_harmless: false,
                turn: None,
                open_read: None,
            },
        )
    }

    pub(super) fn is_forwarded(&self) -> bool {
        matches!(self.origin, Origin::Forwarded(..))
    }

    /// Whether the request may leave the queue. That of a client then has a turn.
    fn may_run(&mut self, turns: &Turns, open_reads: &OpenReads) -> bool {
        let follows_open_read = self.completion.lane().is_some_and(|lane| open_reads.hold(lane.id(), &self.work));
        if follows_open_read || !self.completion.has_memory() {
            return false;
        }
        // A forwarded request has had its turn on the follower, and the member's own requests never wait for clients.
        if self.is_forwarded() || self.completion.lane().is_none() {
            return true;
        }
        self.turn = turns.take(self.completion.expected_bytes());
        self.turn.is_some()
    }

    /// The lane of a client's request that only reads the keys that it names.
    fn lane_of_plain_read(&self) -> Option<&Lane> {
        self.completion.lane().filter(|_| is_plain_read(&self.work))
    }

    fn complete(self, result: Result<Outcome>) {
        // Mark the key as idle before completing the operation, because the client may send its next request
        // immediately.
        drop((self.busy, self.barrier, self.turn, self.open_read));
        self.completion.complete(match result {
            Err(Error::OutcomeUnknown) if self.is_harmless || self.work.is_read_only() => Err(Error::NoLeader),
            result => result,
        });
    }
}

impl PendingBatch {
    /// Takes the first requests that need not wait for memory, for a turn or for an open read.
    pub(super) fn take_runnable(queue: &mut Lanes<Waiter>, turns: &Turns, open_reads: &OpenReads) -> Option<Self> {
        // The size of a program is unknown until it is encoded.
        let mut bytes = 0;
        let waiters = queue.take(MAX_REQUESTS, |waiter| {
            if bytes >= MAX_BYTES {
                return Choice::Stop;
            }
            if !waiter.may_run(turns, open_reads) {
                return Choice::Hold;
            }
            bytes += if let Work::Operation(operation) = &waiter.work { operation.payload_bytes() } else { 0 };
            Choice::Take
        });
        (!waiters.is_empty()).then_some(Self { waiters })
    }

    pub(super) fn take_all(queue: &mut Lanes<Waiter>) -> Self {
        let mut waiters = Vec::new();
        while !queue.is_empty() {
            waiters.append(&mut queue.take(usize::MAX, |_| Choice::Take));
        }
        Self { waiters }
    }

    /// Moves the requests after the first `count` into a new batch.
    pub(crate) fn split_off(&mut self, count: usize) -> Option<Self> {
        (count < self.waiters.len()).then(|| Self { waiters: self.waiters.split_off(count) })
    }

    /// Moves out the requests of the clients that have only reads pending. Each client gets a batch, and its later
    /// requests wait until that batch ends.
    pub(crate) fn split_off_readers(&mut self, open_reads: &OpenReads) -> Vec<Self> {
        // For each lane, its pending requests that are not plain reads of this batch.
        let mut others = BTreeMap::new();
        for lane in self.waiters.iter().filter_map(|(_, waiter)| waiter.lane_of_plain_read()) {
            *others.entry(lane.id()).or_insert_with(|| lane.barriers()) -= 1;
        }
        let mut readers: BTreeMap<LaneId, Vec<_>> = BTreeMap::new();
        for (place, mut waiter) in self.waiters.extract_if(.., |(place, _)| others.get(&place.lane()) == Some(&0)) {
            waiter.open_read = Some(open_reads.begin_apart(place.lane()));
            readers.entry(place.lane()).or_default().push((place, waiter));
        }
        readers.into_values().map(|waiters| Self { waiters }).collect()
    }

    /// Chooses the reads that are forwarded without a receipt: those whose keys no later request of their client in this
    /// batch writes. A client that sends scripts keeps all receipts, because each script would wait for such a read.
    pub(crate) fn waive_receipts(&mut self, open_reads: &OpenReads) {
        let mut later: BTreeMap<LaneId, WrittenKeys> = BTreeMap::new();
        let mut earlier_reads = self.waiters.iter().filter(|(_, waiter)| waiter.work.is_read_only()).count();
        for (place, waiter) in self.waiters.iter_mut().rev() {
            let Some(lane) = waiter.completion.lane() else { continue };
            if Counters::of(&waiter.work).is_all() {
                lane.record_script();
            }
            if earlier_reads == 0 || lane.sends_scripts() {
                continue;
            }
            earlier_reads -= usize::from(waiter.work.is_read_only());
            let later = later.entry(place.lane()).or_default();
            if is_plain_read(&waiter.work) && !later.may_affect(&waiter.work) {
                waiter.open_read = Some(open_reads.begin(place.lane(), &waiter.work));
            } else {
                later.add(&waiter.work);
            }
        }
    }

    /// One batch for each request.
    pub(crate) fn into_singles(self) -> impl Iterator<Item = Self> {
        self.waiters.into_iter().map(|waiter| Self { waiters: vec![waiter] })
    }

    /// Prepares the requests for their return to the queue.
    pub(super) fn reset(&mut self) {
        for (_, waiter) in &mut self.waiters {
            waiter.is_harmless = false;
            waiter.turn = None;
            waiter.open_read = None;
            waiter.barrier = waiter.completion.lane().map(Lane::barrier);
            if take(&mut waiter.is_charged) {
                waiter.completion.refund();
            }
        }
    }

    pub(super) fn return_to(self, queue: &mut Lanes<Waiter>) {
        queue.put_back(self.waiters.into_iter());
    }

    /// Whether all lanes of the batch have memory for results.
    fn has_memory(&self) -> bool {
        self.waiters
            .chunk_by(|(one, _), (next, _)| one.lane() == next.lane())
            .all(|run| run[0].1.completion.has_memory())
    }

    /// When each request was queued.
    pub(crate) fn arrivals(&self) -> impl Iterator<Item = Instant> {
        self.waiters.iter().map(|(_, waiter)| waiter.arrived)
    }

    /// Whether one request or its expected result would fill a round.
    pub(crate) fn has_large_request(&self) -> bool {
        self.large_bytes() > 0
    }

    /// The size of such requests, with their expected results.
    pub(super) fn large_bytes(&self) -> usize {
        self.waiters
            .iter()
            .map(|(_, waiter)| waiter.completion.expected_bytes())
            .filter(|bytes| *bytes > MAX_BYTES)
            .sum()
    }

    pub(crate) fn last_lane(&self) -> Option<LaneId> {
        self.waiters.last().map(|(place, _)| place.lane())
    }

    /// The requests, each with the ticket for its receipt.
    pub(crate) fn with_tickets(&self) -> impl Iterator<Item = (&Work, Option<Ticket>)> {
        self.waiters.iter().map(|(_, Waiter { work, origin, .. })| match origin {
            Origin::Forwarded(_, ticket) => (work, *ticket),
            Origin::Local => (work, None),
        })
    }

    /// The requests, each with whether it [waives](Self::waive_receipts) its receipt.
    pub(crate) fn with_waivers(&self) -> impl Iterator<Item = (&Work, bool)> {
        self.waiters.iter().map(|(_, waiter)| (&waiter.work, waiter.open_read.is_some()))
    }

    /// Whether a read of this member has keys, and so would not be queued if the leader could serve it directly.
    pub(crate) fn has_local_read(&self) -> bool {
        self.waiters.iter().any(|(_, waiter)| !waiter.is_forwarded() && is_plain_read(&waiter.work))
    }

    pub(crate) fn requests(&self) -> impl Iterator<Item = &Work> + Clone {
        self.waiters.iter().map(|(_, waiter)| &waiter.work)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.waiters.is_empty()
    }

    /// Handles a forwarded batch whose response is lost. Keeps the requests that can be sent again, and completes the
    /// others. Returns whether one has failed.
    ///
    /// `passed` has the lanes of the later writes that may have run, and gets those of this batch. No request runs after
    /// such a write. The reads behind a lane's last write all run again, so that they keep their order.
    pub(crate) fn settle(&mut self, fates: Vec<Fate>, passed: &mut BTreeSet<LaneId>) -> bool {
        let mut has_failed = false;
        for ((place, waiter), fate) in take(&mut self.waiters).into_iter().zip(fates).rev() {
            let may_have_written = !waiter.work.is_read_only() && !matches!(fate, Fate::NoEffect);
            if may_have_written {
                passed.insert(place.lane());
            }
            if !passed.contains(&place.lane()) {
                self.waiters.push((place, waiter));
                continue;
            }

            let result = match fate {
                Fate::Ran(result) => result,
                _ if may_have_written => Err(Error::OutcomeUnknown),
                _ if waiter.completion.lane().is_some() => Err(Error::Overtaken),
                _ => Err(Error::NoLeader),
            };
            has_failed |= matches!(result, Err(Error::OutcomeUnknown | Error::NoLeader | Error::Overtaken));
            waiter.complete(result);
        }
        self.waiters.reverse();
        has_failed
    }

    /// Records the results of a round, and which requests have had an effect. The others never fail with
    /// `OutcomeUnknown`.
    pub(crate) fn record_round(&mut self, results: &[Option<Result<Outcome>>], have_effects: &[bool]) {
        for (((_, waiter), result), has_effect) in self.waiters.iter_mut().zip(results).zip(have_effects) {
            waiter.is_harmless = !has_effect;
            waiter.is_charged = result.as_ref().is_some_and(|result| waiter.completion.charge(result));
        }
    }

    /// Lets later reads of the same lanes run directly. Call it when the batch can no longer return to the queue.
    pub(crate) fn release_reads(&mut self) {
        for (_, waiter) in &mut self.waiters {
            if waiter.work.is_read_only() {
                waiter.barrier = None;
            }
        }
    }

    /// Completes each request with its result.
    pub(crate) fn complete(self, results: impl IntoIterator<Item = Result<Outcome>>) {
        self.waiters.into_iter().zip(results).for_each(|((_, waiter), result)| waiter.complete(result));
    }

    /// Completes all operations with the same error.
    pub(crate) fn fail(self, error: &Error) {
        self.waiters.into_iter().for_each(|(_, waiter)| waiter.complete(Err(error.clone())));
    }

    /// Whether all operations come from other members.
    pub(crate) fn is_forwarded(&self) -> bool {
        self.waiters.iter().all(|(_, waiter)| waiter.is_forwarded())
    }

    /// Refuses the operations that were forwarded before `term`, or on a connection that has ended.
    pub(crate) fn refuse_forwarded_before(&mut self, term: u64) {
        let is_refused = |(_, waiter): &mut (Place, Waiter)| match &waiter.origin {
            Origin::Forwarded(from, _) if from.term < term || from.outbox.has_ended() => {
                from.is_too_late.store(true, Ordering::Release);
                true
            }
            _ => false,
        };
        self.waiters.extract_if(.., is_refused).for_each(|(_, waiter)| waiter.complete(Err(Error::NoLeader)));
    }
}

/// Whether a request only reads the keys that it names, and names one at least.
fn is_plain_read(work: &Work) -> bool {
    match work {
        Work::Operation(_) => work.is_read_only(),
        Work::Program(program) => program.is_read_only() && program.keys().is_some_and(|keys| !keys.is_empty()),
    }
}

/// A batch that was proposed or forwarded. The response handler and the timeout check both hold this handle. The first
/// of them to take the batch completes it.
#[derive(Clone)]
pub(crate) struct SentBatch(Arc<Mutex<Sent>>);

struct Sent {
    batch: Option<PendingBatch>,
    /// The keys of a batch that has timed out. They stay busy until the response handler ends, because the batch may
    /// still take effect during a direct read.
    busy: Vec<BusyGuard>,
}

impl SentBatch {
    pub(crate) fn new(batch: PendingBatch) -> Self {
        Self(Arc::new(Mutex::new(Sent { batch: Some(batch), busy: Vec::new() })))
    }

    /// Like [`take`](Self::take), for the first `count` requests.
    pub(crate) fn take_first(&self, count: usize) -> Option<PendingBatch> {
        let mut sent = self.0.locked();
        let rest = sent.batch.as_mut()?.split_off(count);
        std::mem::replace(&mut sent.batch, rest)
    }

    /// See [`PendingBatch::release_reads`].
    pub(crate) fn release_reads(&self) {
        if let Some(batch) = &mut self.0.locked().batch {
            batch.release_reads();
        }
    }

    /// See [`PendingBatch::has_memory`].
    pub(crate) fn has_memory(&self) -> bool {
        self.0.locked().batch.as_ref().is_none_or(PendingBatch::has_memory)
    }

    /// Takes the batch to complete it; `None` if it was already taken.
    pub(crate) fn take(&self) -> Option<PendingBatch> {
        self.0.locked().batch.take()
    }

    /// Whether the batch still waits for its results.
    pub(crate) fn is_pending(&self) -> bool {
        self.0.locked().batch.is_some()
    }

    pub(crate) fn take_timed_out(&self) -> Option<PendingBatch> {
        let mut sent = self.0.locked();
        let mut batch = sent.batch.take()?;
        sent.busy = batch.waiters.iter_mut().filter_map(|(_, waiter)| waiter.busy.take()).collect();
        Some(batch)
    }
}
