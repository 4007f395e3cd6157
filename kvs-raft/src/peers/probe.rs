//! Probes another member: keeps a connection to it, requests its `Hello` several times a second, and publishes the
//! result. If that member is the leader, sets the clock of this member by its clock.
//!
//! Each probe has a thread of its own, because the Raft thread blocks on slow disks and large entries. The probes of a
//! leader tell the followers that it is alive meanwhile.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwapOption;
use kvs_protocol::status::{Cause, Unreachable};
use openraft::Instant as _;
use openraft::async_runtime::watch::WatchSender as _;
use openraft::type_config::alias::WatchSenderOf;
use tokio::sync::Notify;

use super::connection::Connection;
use super::dial::{Dialer, unreachable};
use super::hello::Hello;
use super::local_member::LocalMember;
use crate::base::platform::Endpoint;
use crate::base::tasks::{Instant, sleep, timeout};
use crate::base::ticker::IDLE_INTERVAL;
use crate::storage::types::Types;

/// The time between two probes of an active member.
const INTERVAL: Duration = Duration::from_millis(125);
/// The same for an idle leader. Its probes decide about elections, so they are more frequent than its other checks.
const IDLE_LEADER_INTERVAL: Duration = Duration::from_millis(250);
/// The first and the longest time between the starts of two attempts to connect.
pub(super) const FIRST_BACKOFF: Duration = Duration::from_millis(50);
pub(super) const MAX_BACKOFF: Duration = Duration::from_secs(1);
/// The reported round trip is the shortest of this many probes, because a busy member answers late.
const ROUND_TRIP_SAMPLES: usize = 8;

/// The result of the last probe; `None` before the first result.
pub(super) type Report = Option<Result<Arc<Contact>, Unreachable>>;

/// A successful probe.
#[derive(Debug)]
pub(crate) struct Contact {
    pub(crate) hello: Hello,
    /// When the request was sent, and when the response arrived.
    pub(crate) asked_at: Instant,
    pub(crate) at: Instant,
    pub(crate) round_trip: Duration,
    /// The clock of the other machine minus the clock of this one; `None` if the member does not report its time.
    pub(crate) clock_offset_ms: Option<i64>,
    pub(super) endpoint: Endpoint,
    /// Counts the connections of the probe. When one breaks, the other connections to the member are suspect too.
    pub(super) generation: u64,
}

pub(super) struct Probe {
    pub(super) own: Arc<LocalMember>,
    pub(super) reports: WatchSenderOf<Types, Report>,
    /// Ends the wait for the next probe, or for the next attempt to connect.
    pub(super) hurry: Arc<Notify>,
    /// Signals the first successful probe of each connection.
    pub(super) connected: Arc<Notify>,
    /// The last successful probe, however old it is.
    pub(super) last_contact: Arc<ArcSwapOption<Contact>>,
}

impl Probe {
    pub(super) async fn run(self, address: String) {
        let (mut dialer, mut backoff) = (Dialer::new(address), FIRST_BACKOFF);
        for generation in 0..=u64::MAX {
            let began = Instant::now();
            let failure = match dialer.dial(&self.own).await {
                Ok((connection, _, endpoint)) => {
                    let Err(error) = self.repeat(connection, endpoint, generation).await;
                    unreachable(&dialer.address, &error)
                }
                Err(failure) => failure,
            };
            if self.reports.borrow_watched().as_ref().is_some_and(Result::is_ok) {
                backoff = FIRST_BACKOFF;
            }
            if failure.cause == Cause::TooOld {
                self.record_too_old(&failure);
            }
            let _ = self.reports.send(Some(Err(failure)));
            self.own.ticker.record_activity();
            let _ = timeout(backoff.saturating_sub(began.elapsed()), self.hurry.notified()).await;
            // Even in a hurry, wait a little, so that no caller can cause a flood of attempts.
            sleep(FIRST_BACKOFF.saturating_sub(began.elapsed())).await;
            backoff = MAX_BACKOFF.min(2 * backoff);
        }
    }

    /// Forgets the last contact, which was before a downgrade, and logs the refusal once.
    fn record_too_old(&self, failure: &Unreachable) {
        self.last_contact.store(None);
        let is_logged = matches!(&*self.reports.borrow_watched(), Some(Err(last)) if last.cause == Cause::TooOld);
        if !is_logged {
            tracing::warn!(error = failure.message, "this member refuses another one");
        }
    }

    /// Probes until the connection fails.
    async fn repeat(&self, mut connection: Connection, endpoint: Endpoint, generation: u64) -> io::Result<Infallible> {
        let (own, mut round_trips) = (&*self.own, VecDeque::new());
        loop {
            let asked_at = Instant::now();
            let hello = timeout(own.timing.patience(), connection.request_hello(own)).await??;
            let (at, took) = (Instant::now(), asked_at.elapsed());
            round_trips.push_front(took);
            round_trips.truncate(ROUND_TRIP_SAMPLES);
            let round_trip = round_trips.iter().copied().min().unwrap_or(took);
            self.follow_clock(&hello, took);
            // A late response has usually waited before the member read the request, and not on its way back.
            let sent_ms = own.clock.machine_time().saturating_sub(milliseconds(round_trip / 2));
            let clock_offset_ms = hello.time.map(|time| time.machine.wrapping_sub(sent_ms).cast_signed());
            let endpoint = endpoint.clone();
            let before = self.reports.borrow_watched().clone().and_then(Result::ok);
            let has_changed =
                before.as_ref().and_then(|it| it.hello.subscriptions.as_ref()) != hello.subscriptions.as_ref();
            let idle_interval = if own.lead().is_some() { IDLE_LEADER_INTERVAL } else { IDLE_INTERVAL };
            let contact = Arc::new(Contact { hello, asked_at, at, round_trip, clock_offset_ms, endpoint, generation });
            self.last_contact.store(Some(Arc::clone(&contact)));
            let _ = self.reports.send(Some(Ok(contact)));
            if has_changed {
                own.subscriptions_changed.notify_one();
            }
            if before.is_none() {
                self.connected.notify_one();
            }

            if took < INTERVAL {
                tokio::select! {
                    biased;
                    () = self.hurry.notified() => {}
                    _ = own.ticker.tick_or_idle(INTERVAL, idle_interval) => {}
                }
            }
        }
    }

    /// Follows the clock of the leader, which sent its time at some point in the last `took`.
    fn follow_clock(&self, hello: &Hello, took: Duration) {
        let is_leader = hello.lead.as_ref().is_some_and(|lead| lead.has_majority) && self.own.lead().is_none();
        if let Some(time) = hello.time.filter(|_| is_leader) {
            self.own.clock.follow(time.store..=time.store.saturating_add(milliseconds(took) + 1), time.lead_ms);
        }
    }
}

fn milliseconds(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}
