//! `Deliveries` follows the [held jobs](kvs_commands::holds) of one connection, and confirms each when there is evidence
//! that the client has it.
//!
//! | the job came from | evidence |
//! |---|---|
//! | a pop | TCP has acknowledged the reply, and the client sends more, or has not reset the connection after [`CONFIRM_AFTER`] |
//! | a pop of RQ | the client pops again, with no error before it. Otherwise, a pass over the holds finds the job's [`Record`] |
//! | a *poll*, which is a script that takes a scheduled job | the next push or poll succeeds, with no error before it |
//!
//! Invariants:
//! * an orderly close confirms only if the group has stayed whole, and never a job of Celery, which closes in order after
//!   it has dropped a job;
//! * input that arrived before a reply is no evidence for that reply;
//! * while a member is missing, an open connection counts only after [`CONFIRM_AFTER_FAULT`]. The worker may hang on a
//!   second connection to that member, and drop its job when that one fails.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use kvs_commands::holds::{Evidence, Popped, Receipt, Record};
use kvs_commands::{Command, Failure, Request};
use kvs_engine::{Error, Outcome};
use kvs_protocol::ErrorCode;
use tokio::net::TcpStream;

use super::tcp_state::{has_closed, is_broken, unacknowledged_bytes, unread_bytes};
use crate::responses::reply::Reply;
use crate::shared::Shared;
use crate::shared::redelivery::Redelivery;

/// Sidekiq sends nothing while a job runs. With a longer time, each deployment would repeat more running jobs.
const CONFIRM_AFTER: Duration = Duration::from_secs(1);
/// This is longer than the timeouts of a member that is cut off, and shorter than the time after which a job returns.
const CONFIRM_AFTER_FAULT: Duration = Duration::from_secs(12);
/// The time in which a worker passes a job on, for which all members must have stayed.
const HANDLING_TIME: Duration = Duration::from_millis(250);
/// How often a closed connection checks whether the other members have responded.
const PROBE_CHECK: Duration = Duration::from_millis(100);

/// A connection has one from its first request that asks for a hold.
pub(super) struct Deliveries {
    redelivery: Arc<Redelivery>,
    shared: Arc<Shared>,
    /// The pending requests that take or pass on a job, by number.
    pending: VecDeque<(u64, Step)>,
    /// The jobs whose replies are being encoded, each with its source.
    encoded: Vec<(Receipt, Source, Option<Record>)>,
    /// The unconfirmed jobs of each source, oldest first.
    popped: VecDeque<Delivery>,
    unrecorded: VecDeque<Delivery>,
    polled: VecDeque<Delivery>,
    /// How many bytes the connection has read and written since that request.
    received_bytes: u64,
    sent_bytes: u64,
    /// Until when a shutdown waits for evidence.
    stay_until: Option<Instant>,
}

/// What a request does with jobs.
enum Step {
    /// `may_retry` ends when the pop is repeated without a hold.
    Pop {
        command: Command,
        may_retry: bool,
    },
    /// `input_bytes` is what the connection had read with the request.
    Poll {
        input_bytes: u64,
    },
    Push {
        input_bytes: u64,
    },
}

/// The kind of request that has taken a job.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Source {
    Pop,
    /// The client of this pop may drop its job, and then close in order.
    FragilePop,
    PopOfRq,
    Poll,
}

struct Delivery {
    receipt: Receipt,
    source: Source,
    /// Where RQ would record the job, until the client's next request has shown whether it is RQ.
    record: Option<Record>,
    /// Where the reply ends in the connection's output.
    reply_end: u64,
    /// Where the input ends that had arrived before the reply.
    input_end: u64,
    /// When the latest part of the reply was written.
    written_at: Instant,
    /// When to check whether the open connection counts as evidence.
    check_at: Instant,
    /// Whether the last check has found a member missing. A request that hangs there may fail when the member is back.
    has_met_fault: bool,
    /// Whether any check has found a failed probe, and not only a late one.
    has_missed_member: bool,
}

impl Deliveries {
    pub(super) fn new(shared: &Arc<Shared>, redelivery: &Arc<Redelivery>) -> Box<Self> {
        Box::new(Self {
            redelivery: Arc::clone(redelivery),
            shared: Arc::clone(shared),
            pending: VecDeque::new(),
            encoded: Vec::new(),
            popped: VecDeque::new(),
            unrecorded: VecDeque::new(),
            polled: VecDeque::new(),
            received_bytes: 0,
            sent_bytes: 0,
            stay_until: None,
        })
    }

    /// Records a request that has asked for a hold.
    pub(super) fn expect_job(&mut self, number: u64, command: &Command) {
        self.identify_client(&[]);
        if !command.is_pop() {
            return self.pending.push_back((number, Step::Poll { input_bytes: self.received_bytes }));
        }

        while let Some(delivery) = self.unrecorded.pop_front_if(|it| it.input_end < self.received_bytes) {
            self.redelivery.confirm(delivery.receipt);
        }
        self.pending.push_back((number, Step::Pop { command: command.clone(), may_retry: true }));
    }

    /// Records any other request.
    pub(super) fn expect_evidence(&mut self, number: u64, request: &Request) {
        let commands = request.commands();
        self.identify_client(commands);
        if !self.polled.is_empty() && commands.iter().any(|command| command.row.pushes_job()) {
            self.pending.push_back((number, Step::Push { input_bytes: self.received_bytes }));
        }
    }

    /// Whether the next request shows if the client is RQ. That request must not take a shortcut.
    pub(super) fn inspects_next_request(&self) -> bool {
        self.popped.back().is_some_and(|delivery| delivery.record.is_some())
    }

    /// Whether the results of requests don't matter now.
    pub(super) fn ignores_results(&self) -> bool {
        self.pending.is_empty() && self.polled.is_empty() && self.unrecorded.is_empty()
    }

    /// Lets the latest job wait for its record, if the commands of the first request after its reply read it as RQ does.
    fn identify_client(&mut self, commands: &[Command]) {
        let Some(delivery) = self.popped.back_mut().filter(|it| it.input_end < self.received_bytes) else { return };
        delivery.record.take_if(|record| !commands.iter().any(|command| record.is_read_by(command)));

        if let Some(delivery) = self.popped.pop_back_if(|delivery| delivery.record.is_some()) {
            self.unrecorded.push_back(Delivery { source: Source::PopOfRq, record: None, ..delivery });
        }
    }

    /// If a pop was refused for its size or for lack of space, returns it without its hold, so that the queue drains.
    pub(super) fn retry(&mut self, number: u64, reply: &Reply) -> Option<Command> {
        let (first, Step::Pop { command, may_retry }) = self.pending.front_mut()? else { return None };
        let lacks_room = matches!(reply, Reply::Engine(Err(Error::NoSpace | Error::TooLarge { .. })));
        (*first == number && lacks_room && std::mem::take(may_retry)).then(|| command.without_hold())
    }

    /// Records the result of a request before it is encoded. `receipt` is for the job in that result.
    pub(super) fn finish(&mut self, number: u64, receipt: Option<Receipt>, result: &Result<Outcome, Failure>) {
        let step = self.pending.pop_front_if(|(first, _)| *first == number).map(|(_, step)| step);
        let reply = match result {
            Ok(Outcome::Value(Some(reply))) => reply,
            Ok(_) => return,
            Err(_) => return self.give_up_passed_jobs(),
        };
        if let Some(receipt) = &receipt {
            self.shared.metrics.holds.record_protected(&receipt.queue);
        }

        match step {
            Some(Step::Pop { ref command, .. }) if let Some(popped) = Popped::of(command, reply) => {
                self.finish_pop(&popped, receipt);
            }
            Some(Step::Poll { input_bytes }) => {
                self.confirm_polled(input_bytes, usize::MAX);
                self.encoded.extend(receipt.map(|receipt| (receipt, Source::Poll, None)));
            }
            Some(Step::Push { .. }) if is_failed_transaction(reply) => self.give_up_passed_jobs(),
            Some(Step::Push { input_bytes }) => self.confirm_polled(input_bytes, 1),
            Some(Step::Pop { .. }) | None => {}
        }
    }

    fn finish_pop(&mut self, popped: &Popped<'_>, receipt: Option<Receipt>) {
        let Some(receipt) = receipt else {
            if popped.is_job() {
                self.shared.metrics.holds.record_unheld();
            }
            return;
        };
        let (source, record) = match popped.evidence() {
            Evidence::Arrival => (Source::Pop, None),
            Evidence::Stay => (Source::FragilePop, None),
            Evidence::Record => (Source::PopOfRq, None),
            Evidence::RecordIfRead(record) => (Source::Pop, Some(record)),
        };
        self.encoded.push((receipt, source, record));
    }

    /// Lets the jobs return that the client has yet to push or record. It may drop them after an error.
    fn give_up_passed_jobs(&mut self) {
        self.polled.clear();
        self.unrecorded.clear();
    }

    /// Begins to wait for evidence of the jobs that were just encoded. `output_bytes` have not been written yet.
    pub(super) fn begin(&mut self, output_bytes: usize, socket: Option<&TcpStream>, now: Instant) {
        self.confirm_answered(socket);
        for (receipt, source, record) in self.encoded.drain(..) {
            // RQ pops one job at a time.
            if let Some(earlier) = self.popped.back_mut() {
                earlier.record = None;
            }
            let delivery = Delivery {
                receipt,
                source,
                record,
                reply_end: self.sent_bytes + output_bytes as u64,
                input_end: self.received_bytes + socket.map_or(0, unread_bytes),
                written_at: now,
                check_at: now + CONFIRM_AFTER,
                has_met_fault: false,
                has_missed_member: false,
            };
            self.stay_until = Some(delivery.check_at);
            match source {
                Source::Pop | Source::FragilePop => self.popped.push_back(delivery),
                Source::PopOfRq => self.unrecorded.push_back(delivery),
                Source::Poll => self.polled.push_back(delivery),
            }
        }
    }

    pub(super) fn record_sent(&mut self, bytes: usize, now: Instant) {
        for delivery in self.popped.iter_mut().rev().take_while(|delivery| delivery.reply_end > self.sent_bytes) {
            (delivery.written_at, delivery.check_at) = (now, now + CONFIRM_AFTER);
            self.stay_until = Some(delivery.check_at);
        }
        self.sent_bytes += bytes as u64;
    }

    pub(super) fn record_received(&mut self, bytes: usize, socket: Option<&TcpStream>) {
        self.received_bytes += bytes as u64;
        self.confirm_answered(socket);
    }

    /// Confirms the popped jobs after whose reply the client has sent more.
    fn confirm_answered(&mut self, socket: Option<&TcpStream>) {
        let received_bytes = self.received_bytes;
        self.confirm_popped(socket, |delivery| delivery.input_end < received_bytes && delivery.record.is_none());
    }

    /// When to call [`check`](Self::check).
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.popped.front().map(|delivery| delivery.check_at).into_iter().chain(self.stay_until).min()
    }

    /// Confirms the popped jobs whose client has stayed long enough.
    pub(super) fn check(&mut self, socket: Option<&TcpStream>, now: Instant) {
        self.stay_until.take_if(|until| *until <= now);
        let is_due = |delivery: &Delivery| delivery.check_at <= now;
        if !self.popped.front().is_some_and(is_due) {
            return;
        }

        let since_whole = self.shared.handler.server_info().group().time_since_whole;
        let was_whole = |it: &Delivery| since_whole.is_some_and(|time| it.was_handled_before(time, now));
        // A server that stops can't wait for the next probe of the others.
        let is_draining = self.shared.connections.is_draining();
        let is_last_check = is_draining && since_whole.is_some();
        let has_stayed = |it: &Delivery| {
            is_last_check || was_whole(it) && !it.has_met_fault || now - it.written_at >= CONFIRM_AFTER_FAULT
        };
        if !socket.is_some_and(has_closed) {
            self.confirm_popped(socket, |delivery| is_due(delivery) && has_stayed(delivery));
        }
        for delivery in self.popped.iter_mut().take_while(|delivery| is_due(delivery)) {
            (delivery.check_at, delivery.has_met_fault) = (now + CONFIRM_AFTER, !was_whole(delivery));
            delivery.has_missed_member |= since_whole.is_none();
            if !is_draining {
                self.stay_until = Some(delivery.check_at);
            }
        }
    }

    /// Whether a job waits for [`confirm_after_close`](Self::confirm_after_close).
    pub(super) fn awaits_close(&self) -> bool {
        self.popped.iter().any(|delivery| delivery.source == Source::Pop)
    }

    /// Confirms the popped jobs of a client that has left in order. Keep the socket open meanwhile: a client that has not
    /// read its job may shut down first, and reset the connection only when it closes.
    pub(super) async fn confirm_after_close(&mut self, socket: Option<&TcpStream>) {
        self.popped.retain(|delivery| delivery.source == Source::Pop);
        while let Some(delivery) = self.popped.pop_front()
            && !socket.is_some_and(is_broken)
        {
            tokio::time::sleep_until((delivery.written_at + CONFIRM_AFTER).into()).await;
            let has_stayed = self.has_group_stayed(&delivery).await;

            let has_arrived = delivery.reply_end <= self.acknowledged_bytes(socket) && !socket.is_some_and(is_broken);
            if has_stayed && has_arrived {
                self.redelivery.confirm(delivery.receipt);
            }
        }
    }

    /// Whether the group has lost no member since the reply of a job. Waits for late probes.
    async fn has_group_stayed(&self, delivery: &Delivery) -> bool {
        loop {
            let (group, now) = (self.shared.handler.server_info().group(), Instant::now());
            let Some(since_whole) = group.time_since_whole else { return self.redelivery.absence.is_old(&group, now) };
            if delivery.has_missed_member || now - delivery.written_at >= CONFIRM_AFTER_FAULT {
                return false;
            }
            if delivery.was_handled_before(since_whole, now) || self.shared.connections.is_draining() {
                return true;
            }
            tokio::time::sleep(PROBE_CHECK).await;
        }
    }

    /// Whether a shutdown should go on serving the connection, so that its jobs don't run twice.
    pub(super) fn awaits_evidence(&self, is_blocked: bool) -> bool {
        let has_jobs = !self.popped.is_empty() || !self.polled.is_empty();
        let may_get_job = !is_blocked && self.pending.iter().any(|(_, step)| !matches!(step, Step::Push { .. }));
        has_jobs && self.stay_until.is_some() || may_get_job
    }

    fn confirm_popped(&mut self, socket: Option<&TcpStream>, has_evidence: impl Fn(&Delivery) -> bool) {
        if !self.popped.front().is_some_and(&has_evidence) {
            return;
        }
        let acknowledged = self.acknowledged_bytes(socket);
        while let Some(delivery) = self.popped.pop_front_if(|it| it.reply_end <= acknowledged && has_evidence(it)) {
            self.redelivery.confirm(delivery.receipt);
        }
    }

    fn acknowledged_bytes(&self, socket: Option<&TcpStream>) -> u64 {
        self.sent_bytes.saturating_sub(socket.map_or(0, unacknowledged_bytes))
    }

    fn confirm_polled(&mut self, input_bytes: u64, max_jobs: usize) {
        let answered = std::iter::from_fn(|| self.polled.pop_front_if(|delivery| delivery.input_end < input_bytes));
        answered.take(max_jobs).for_each(|delivery| self.redelivery.confirm(delivery.receipt));
    }
}

impl Delivery {
    /// Whether the client has had its [`HANDLING_TIME`] before the moment that lies this long before `now`.
    fn was_handled_before(&self, time: Duration, now: Instant) -> bool {
        time + HANDLING_TIME <= now - self.written_at
    }
}

/// Whether the encoded reply of `EXEC` is null, or may have an error among its results.
fn is_failed_transaction(reply: &[u8]) -> bool {
    matches!(reply, b"*-1\r\n" | b"_\r\n") || reply.windows(2).any(|pair| pair == b"\n-")
}

/// After `LOADING`, Sidekiq would drop a failed job instead of storing its retry. This word makes it connect again and
/// repeat the request once.
pub(super) fn let_sidekiq_retry(shared: &Shared, failure: &mut Failure) {
    let is_loading = failure.code == ErrorCode::NoLeader && failure.text.starts_with("LOADING ");
    if is_loading && shared.redelivery.get().is_some_and(|redelivery| redelivery.holds_jobs()) {
        failure.text.push_str(" (NOREPLICAS)");
    }
}
