//! Tracks the timeouts of a connection with one timer, which wakes the connection at the earliest deadline. An
//! expired deadline closes the connection, or frees the spare memory of an idle connection.
//!
//! Invariants:
//! * every wait for the client has a deadline. The client has no deadline while it waits for the server;
//! * an idle connection frees its spare memory once. After that, only a deadline or a shortage of memory wakes it.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use kvs_protocol::{ErrorCode, WireError};
use tokio::net::TcpStream;
use tokio::sync::futures::OwnedNotified;
use tokio::time::Sleep;

use super::buffers::Buffers;
use super::client::Client;
use super::clock;
use super::intake::Intake;
use super::stalled_reader;
use crate::close_reason::CloseReason;
use crate::limits::{
    IN_FLIGHT_DEADLINE, IN_FLIGHT_RETRY, NO_IDLE_DEADLINE, RESP_MEMORY_DEADLINE, UNTAKEN_RETRY, transfer_time,
};

/// Idle time after which a connection frees the spare memory that a burst of requests has left.
const TRIM_AFTER: Duration = Duration::from_secs(1);

/// The deadlines of one connection.
pub(super) struct Deadlines {
    client: Arc<Client>,
    timer: Pin<Box<Sleep>>,
    /// Whether the timer has been polled since its last reset, and so wakes the task of the connection.
    is_armed: bool,
    /// When the client last sent or read something.
    last_progress: Instant,
    /// Whether the spare memory was freed since then.
    is_trimmed: bool,
    /// Completes when memory runs short. It is renewed at each check, so many shortages cause one check.
    shortage: Option<Pin<Box<OwnedNotified>>>,
    /// The time by which the client must authenticate; `None` while it is authenticated.
    authenticate_by: Option<Instant>,
}

impl Deadlines {
    pub(super) fn new(client: Arc<Client>, now: Instant) -> Self {
        let timer = Box::pin(tokio::time::sleep_until((now + client.limits.idle_time()).into()));
        Self {
            client,
            timer,
            is_armed: false,
            last_progress: now,
            is_trimmed: false,
            shortage: None,
            authenticate_by: None,
        }
    }

    /// Records that the client has sent or read something.
    pub(super) fn record_progress(&mut self, now: Instant) {
        self.last_progress = now;
        self.is_trimmed = false;
    }

    /// Starts the authentication deadline if the client is unauthenticated, and cancels it otherwise. Returns `true` if
    /// the deadline has expired.
    pub(super) fn check_authentication(&mut self) -> bool {
        if !self.client.session.is_unauthenticated() {
            self.authenticate_by = None;
            return false;
        }
        let now = clock::now();
        now >= *self.authenticate_by.get_or_insert(now + self.client.limits.auth_deadline)
    }

    /// Whether the client's authentication state has changed since the last check, through `auth` or a revoked token.
    pub(super) fn has_authentication_changed(&self) -> bool {
        self.client.session.is_unauthenticated() != self.authenticate_by.is_some()
    }

    /// Waits until [`check`](Self::check) is due, until `retry_job_at`, until a blocking command times out, or until a
    /// job can be confirmed.
    pub(super) fn poll_timer(
        &mut self,
        context: &mut Context<'_>,
        intake: &Intake,
        buffers: &Buffers,
        retry_job_at: Option<Instant>,
    ) -> Poll<()> {
        let is_unread = !buffers.writer.output.is_empty();
        // The client has no deadline while it only waits for the engine, which is the usual case.
        let has_deadline = is_unread || !buffers.owes_responses() || self.authenticate_by.is_some();
        let deadline = has_deadline.then(|| self.next(intake, buffers).0);
        // A shortage of memory shortens the write deadline, and ends a large transaction.
        let holds_memory = is_unread || buffers.reader.has_large_transaction();
        let depends_on_pool = holds_memory && (self.poll_shortage(context, buffers) || intake.lacks_memory());
        let check_pool_at = depends_on_pool.then(|| clock::now() + UNTAKEN_RETRY);
        let trim_at = self.trim_at(intake, buffers);
        let overflow_at = overflow_at(&self.client, intake, buffers);
        let retry_read_at = intake.starved_since().map(|_| clock::now() + IN_FLIGHT_RETRY);
        let unblock_at = buffers.blocking.as_ref().and_then(|blocking| blocking.deadline());
        let confirm_at = buffers.writer.deliveries.as_ref().and_then(|deliveries| deliveries.deadline());
        let times =
            [deadline, check_pool_at, trim_at, overflow_at, retry_read_at, retry_job_at, unblock_at, confirm_at];

        // Reset the timer only if the new deadline is earlier. A reset for each request would cost more than an
        // occasional early wake-up.
        if let Some(earliest) = times.into_iter().flatten().min()
            && earliest < self.timer.deadline().into_std()
        {
            self.timer.as_mut().reset(earliest.into());
            self.is_armed = false;
        }
        if std::mem::replace(&mut self.is_armed, true) && !self.timer.is_elapsed() {
            return Poll::Pending;
        }
        // A task that has used up its budget would otherwise leave no waker.
        Pin::new(&mut tokio::task::unconstrained(self.timer.as_mut())).poll(context)
    }

    /// Whether memory is short, or was short since the last check. Otherwise, the next shortage wakes the connection.
    fn poll_shortage(&mut self, context: &mut Context<'_>, buffers: &Buffers) -> bool {
        let shortage = self.shortage.get_or_insert_with(|| Box::pin(buffers.memory.pool().next_shortage()));
        shortage.as_mut().poll(context).is_ready() || buffers.is_memory_short() || buffers.holds_scarce_messages()
    }

    /// When to [trim](Buffers::trim) the buffers; `None` if the connection is busy, or has nothing to free.
    fn trim_at(&self, intake: &Intake, buffers: &Buffers) -> Option<Instant> {
        let awaits_no_result = buffers.pipeline.is_empty() || buffers.is_blocked();
        if !awaits_no_result || !buffers.writer.output.is_empty() || intake.request_began().is_some() {
            return None;
        }

        let has_spare_memory = !self.is_trimmed && buffers.has_spare_memory();
        let blocks_others = buffers.reader.has_large_transaction() && buffers.is_memory_short();
        (has_spare_memory || blocks_others).then(|| self.last_progress + TRIM_AFTER)
    }

    /// The deadline for the client's next action, and the close reason that applies if the client misses the deadline.
    fn next(&self, intake: &Intake, buffers: &Buffers) -> (Instant, CloseReason) {
        let limits = &self.client.limits;
        let read_by = buffers.writer.output.deadline(stalled_reader::write_deadline(&self.client, buffers));
        let (deadline, reason) = if let Some(deadline) = read_by {
            (deadline, CloseReason::Unread)
        } else if buffers.owes_responses() {
            (clock::now() + limits.idle_time(), CloseReason::Timeout)
        } else if let Some(began) = intake.request_began() {
            (began + limits.frame_deadline + transfer_time(buffers.reader.pending_bytes()), CloseReason::Timeout)
        } else {
            (self.last_progress + self.idle_time(buffers), CloseReason::Timeout)
        };
        match self.authenticate_by {
            Some(authenticate_by) if authenticate_by <= deadline => (authenticate_by, CloseReason::Unauthenticated),
            _ => (deadline, reason),
        }
    }

    /// How long the client may send nothing. A subscriber has no limit.
    fn idle_time(&self, buffers: &Buffers) -> Duration {
        if buffers.is_listening() { NO_IDLE_DEADLINE } else { self.client.limits.idle_time() }
    }

    /// Handles expired deadlines and restarts the timer. Returns the reason if the connection must be closed at once.
    pub(super) fn check(
        &mut self,
        intake: &mut Intake,
        buffers: &mut Buffers,
        socket: Option<&TcpStream>,
        now: Instant,
    ) -> Option<CloseReason> {
        self.shortage = None;
        if buffers.is_memory_short() {
            buffers.memory.pool().follow_account();
        }
        if self.trim_at(intake, buffers).is_some_and(|trim_at| trim_at <= now) {
            buffers.trim();
            self.is_trimmed = true;
        }

        let (deadline, reason) = self.next(intake, buffers);
        self.timer.as_mut().reset(deadline.max(now + IN_FLIGHT_RETRY).into());
        self.is_armed = false;
        let client = &*self.client;
        if let Some(since) = intake.starved_since() {
            let waited = now.duration_since(since);
            if buffers.memory.waits_in_vain() && waited > IN_FLIGHT_DEADLINE {
                let message = "the request does not fit into the free memory; send it in parts, or raise the server's \
                               memory limit; the connection is closed";
                intake.fail(buffers, CloseReason::Busy, WireError::new(ErrorCode::TooLarge, message), now);
            } else if waited > if buffers.is_resp() { RESP_MEMORY_DEADLINE } else { IN_FLIGHT_DEADLINE } {
                let message = "too many bytes in flight for a line of this length; the connection is closed";
                intake.fail(buffers, CloseReason::Busy, WireError::new(ErrorCode::Busy, message), now);
            }
            return None;
        }
        if overflow_at(client, intake, buffers).is_some_and(|overflow_at| overflow_at <= now) {
            intake.fail(buffers, CloseReason::Unread, stalled_reader::report_overflow(client, socket), now);
            return None;
        }
        if now < deadline {
            return None;
        }
        match reason {
            CloseReason::Unread => {
                stalled_reader::abandon_responses(client, buffers, socket);
                Some(reason)
            }
            CloseReason::Timeout if intake.request_began().is_some() => {
                let limit = format_duration(client.limits.frame_deadline);
                let message = format!("a line must end within {limit}; the connection is closed");
                intake.fail(buffers, reason, WireError::new(ErrorCode::Timeout, message), now);
                None
            }
            _ => Some(reason),
        }
    }
}

/// See [`stalled_reader::overflow_at`]. A connection that is closing has got its error already.
fn overflow_at(client: &Client, intake: &Intake, buffers: &Buffers) -> Option<Instant> {
    stalled_reader::overflow_at(client, buffers).filter(|_| intake.close_reason().is_none())
}

/// Formats a time in seconds, or in milliseconds if it is not a whole number of seconds.
fn format_duration(time: Duration) -> String {
    match time.subsec_millis() {
        0 => format!("{} s", time.as_secs()),
        _ => format!("{} ms", time.as_millis()),
    }
}
