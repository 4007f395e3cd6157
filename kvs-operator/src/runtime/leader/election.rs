//! Decides whether this process is the leader, based on the responses of the API server and the local clock.
//!
//! Invariants:
//! * This module is pure: time and responses are parameters.
//! * There are never two leaders, unless a user deletes the Lease. Leadership ends `RENEW_DEADLINE` after the leader
//!   **sent** its last confirmed write. Another candidate waits at least `LEASE_SECONDS` after it **read** that write,
//!   and `LEASE_SECONDS` is longer than `RENEW_DEADLINE`.
//! * The timestamps in the Lease only inform users. The election never relies on them, because clocks of two machines
//!   may differ.
//! * Each write contains the resource version that was read, so the API server accepts only one of two concurrent
//!   writes.
//! * Only a confirmed write makes a process the leader. A write whose response was lost does not count.
//! * Each renewal changes the Lease, because the API server ignores a write that changes nothing.

use std::time::{Duration, Instant};

use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::api::ObjectMeta;

// The next three durations are the defaults of Kubernetes' own components. A dead leader is replaced within 17 s, and a
// leader survives a network outage of a few seconds.

/// Other candidates may take the Lease if they observe no renewal for this many seconds.
const LEASE_SECONDS: u16 = 15;
/// A leader may act for this long after its last confirmed renewal.
const RENEW_DEADLINE: Duration = Duration::from_secs(10);
/// The interval between renewals, and between retries of a failed call.
const RETRY: Duration = Duration::from_secs(2);
/// How often a standby candidate reads the Lease. A candidate therefore acquires a released Lease within a second.
const POLL: Duration = Duration::from_secs(1);
/// How long to wait after losing a write conflict, so that the next read returns the other candidate's write.
const AFTER_CONFLICT: Duration = Duration::from_millis(100);

/// A call to the API server.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Call {
    /// Read the Lease.
    Read,
    /// Create the Lease.
    Create(Box<Lease>),
    /// Replace the Lease, unless its resource version has changed since it was read.
    Replace(Box<Lease>),
}

/// The result of a call.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Response {
    /// The current Lease, as it was read or written.
    Found(Box<Lease>),
    /// The Lease does not exist.
    Absent,
    /// The write failed, because the Lease has changed or exists already.
    Conflict,
    /// No response arrived, or the response does not show whether the call took effect.
    Lost,
}

/// The state of a process in an election.
#[derive(Debug)]
pub(crate) struct Election {
    identity: String,
    /// The last received Lease; `None` if it did not exist or was never read.
    known: Option<Known>,
    /// Whether `known` is recent enough to base a write on. After a write conflicts or its response is lost, this is
    /// false until the Lease is read again.
    is_current: bool,
    /// When this process sent the last write that confirmed it as the Lease holder.
    confirmed: Option<Instant>,
    /// The time of the next call.
    due: Instant,
}

/// A version of the Lease.
#[derive(Debug)]
struct Known {
    lease: Box<Lease>,
    /// The time at which this version was first received.
    since: Instant,
}

impl Known {
    /// The time at which the Lease expires unless its holder renews it:
    /// `since + max(leaseDurationSeconds, LEASE_SECONDS)`.
    fn expires(&self) -> Instant {
        let seconds = self.lease.spec.as_ref().and_then(|spec| spec.lease_duration_seconds).unwrap_or(0);
        self.since + Duration::from_secs(u64::try_from(seconds).unwrap_or(0).max(LEASE_SECONDS.into()))
    }
}

impl Election {
    /// Creates a candidate that has not read the Lease yet. No other running process may have the same identity.
    #[must_use]
    pub(crate) fn new(identity: String, now: Instant) -> Self {
        Self { identity, known: None, is_current: false, confirmed: None, due: now }
    }

    /// The time of the next call.
    #[must_use]
    pub(crate) const fn due(&self) -> Instant {
        self.due
    }

    /// The time until which this process may act as the leader; `None` if it is not the leader. All writes of this
    /// process must finish by that time.
    #[must_use]
    pub(crate) fn leads_until(&self) -> Option<Instant> {
        self.confirmed.map(|sent| sent + RENEW_DEADLINE)
    }

    /// The holder named in the last Lease that this process received.
    #[must_use]
    pub(crate) fn holder(&self) -> Option<&str> {
        holder(&self.known.as_ref()?.lease)
    }

    /// The API call to make at `now`. `clock` is the wall-clock time, which is written to the Lease only to inform
    /// users.
    #[must_use]
    pub(crate) fn call(&self, now: Instant, clock: &MicroTime) -> Call {
        match &self.known {
            _ if !self.is_current => Call::Read,
            None => Call::Create(Box::new(self.held(&Lease::default(), clock))),
            Some(known) if self.may_write(known, now) => Call::Replace(Box::new(self.held(&known.lease, clock))),
            Some(_) => Call::Read,
        }
    }

    /// The next call needed to release the Lease. If `known` may be outdated, that call is a read. Returns `None` if
    /// this process has no Lease to release.
    #[must_use]
    pub(crate) fn release(&self, clock: &MicroTime) -> Option<Call> {
        let lease = &self.known.as_ref()?.lease;
        if !self.is_current {
            return Some(Call::Read);
        }
        if holder(lease) != Some(self.identity.as_str()) {
            return None;
        }
        let mut released = lease.as_ref().clone();
        let spec = released.spec.get_or_insert_default();
        spec.holder_identity = None;
        // The API server requires a duration of at least 1 second. The value has no effect on a Lease without a holder.
        spec.lease_duration_seconds = Some(1);
        spec.renew_time = Some(different(clock, spec.renew_time.as_ref()));
        Some(Call::Replace(Box::new(released)))
    }

    /// Updates the state with the result of a call. `sent` is the time of the request, and `received` the time of the
    /// response.
    pub(crate) fn answered(&mut self, call: &Call, sent: Instant, received: Instant, response: Response) {
        match response {
            Response::Found(lease) => {
                let is_ours = holder(&lease) == Some(self.identity.as_str());
                match call {
                    Call::Create(_) | Call::Replace(_) if is_ours => self.confirmed = Some(sent),
                    // A read shows this process as the holder in two cases: the response to its write was lost, or the
                    // process held the Lease before it restarted. A read does not start or extend the leadership; only
                    // the next successful write does.
                    Call::Read if is_ours => {}
                    _ => self.confirmed = None,
                }
                let known = Known { since: self.first_received(&lease).unwrap_or(received), lease };
                self.due = match call {
                    Call::Create(_) | Call::Replace(_) => received + RETRY,
                    Call::Read if self.may_write(&known, received) => received,
                    Call::Read => known.expires().min(received + POLL),
                };
                (self.known, self.is_current) = (Some(known), true);
            }
            Response::Absent => {
                // The Lease was deleted, so any candidate can take it.
                self.confirmed = None;
                (self.known, self.is_current) = (None, true);
                self.due = received;
            }
            Response::Conflict => {
                self.is_current = false;
                self.due = received + AFTER_CONFLICT;
            }
            Response::Lost => {
                // If the call was a write, it may have changed the Lease despite the lost response.
                self.is_current &= *call == Call::Read;
                self.due = received + RETRY;
            }
        }
    }

    /// The time at which this version of the Lease was first received; `None` if the version is new. Compares resource
    /// versions instead of contents, because any change may be a renewal.
    fn first_received(&self, lease: &Lease) -> Option<Instant> {
        let known = self.known.as_ref()?;
        let (old, new) = (&known.lease.metadata, &lease.metadata);
        (old.uid == new.uid && old.resource_version == new.resource_version).then_some(known.since)
    }

    /// Whether this process may write the Lease. That is the case if the Lease has no holder, is held by this process,
    /// or has expired.
    fn may_write(&self, known: &Known, now: Instant) -> bool {
        holder(&known.lease).is_none_or(|holder| holder == self.identity || now >= known.expires())
    }

    /// Returns a copy of `lease` with this process as the holder.
    fn held(&self, lease: &Lease, clock: &MicroTime) -> Lease {
        let before = lease.spec.clone().unwrap_or_default();
        let is_renewal = before.holder_identity.as_deref() == Some(self.identity.as_str());
        let transitions = before.lease_transitions.unwrap_or(0).saturating_add(i32::from(!is_renewal));
        let is_new = lease.metadata.resource_version.is_none();
        Lease {
            metadata: ObjectMeta { managed_fields: None, ..lease.metadata.clone() },
            spec: Some(LeaseSpec {
                acquire_time: if is_renewal { before.acquire_time.clone() } else { Some(clock.clone()) },
                holder_identity: Some(self.identity.clone()),
                lease_duration_seconds: Some(LEASE_SECONDS.into()),
                lease_transitions: Some(if is_new { 0 } else { transitions }),
                renew_time: Some(different(clock, before.renew_time.as_ref())),
                ..before
            }),
        }
    }
}

/// The holder of a Lease. An empty name means that there is none.
fn holder(lease: &Lease) -> Option<&str> {
    lease.spec.as_ref()?.holder_identity.as_deref().filter(|holder| !holder.is_empty())
}

/// Returns `clock`. If `clock` equals `before`, adds one microsecond, so that each renewal changes the Lease.
fn different(clock: &MicroTime, before: Option<&MicroTime>) -> MicroTime {
    // A Lease stores times with a precision of microseconds.
    if before.is_none_or(|before| before.0.as_microsecond() != clock.0.as_microsecond()) {
        return clock.clone();
    }
    MicroTime(clock.0.checked_add(SignedDuration::from_micros(1)).unwrap_or(Timestamp::UNIX_EPOCH))
}

#[cfg(test)]
mod tests;
