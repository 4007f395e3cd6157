//! Decides whether a pod has shown that its template works: it has been ready for `update.minReadySeconds`, and none of
//! its containers has exited meanwhile. This module is pure.
//!
//! Invariants:
//! * The decision follows from the pod, the recorded evictions and the time, so a new operator process continues the wait.
//! * Each exit of a container doubles the wait, so a container that exits at regular times does not pass between two
//!   exits. The wait has a limit, so a pod that keeps running passes.
//! * An eviction counts as an exit of each later pod with the same revision.

use std::fmt;

use k8s_openapi::api::core::v1::{ContainerStatus, Pod};
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;

use super::eviction::Eviction;
use super::validate::ValidStore;
use crate::diagnosis::exit::Exit;
use crate::diagnosis::{is_on_silent_node, is_ready};
use crate::names;
use crate::problem::Problem;

/// The default of `update.minReadySeconds`.
const DEFAULT_MIN_READY_SECONDS: i32 = 30;
/// How often exits double the wait. With the default, the longest wait is 4 minutes.
const MAX_DOUBLINGS: i32 = 3;

/// The test that the pods of a store must pass, at one moment.
#[derive(Clone, Copy)]
pub(super) struct Probation<'a> {
    evictions: &'a [Eviction],
    min_ready: SignedDuration,
    now: Timestamp,
}

/// Why a pod must wait longer.
#[derive(Clone, Copy)]
pub(super) enum Failure<'a> {
    Exit(Exit<'a>),
    /// The eviction of an earlier pod with its name and its revision.
    Eviction(&'a Eviction),
}

impl Failure<'_> {
    /// The problem that a user must resolve, if any.
    pub(super) fn problem(self) -> Option<Problem> {
        match self {
            Self::Exit(exit) => exit.problem(),
            Self::Eviction(eviction) => {
                let message = format!("{}: the pod exceeds a limit of its own, or of its node", eviction.pod);
                Some(Problem::degrades("PodEvicted", message))
            }
        }
    }
}

impl fmt::Display for Failure<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Exit(exit) => exit.fmt(formatter),
            Self::Eviction(eviction) => eviction.fmt(formatter),
        }
    }
}

impl<'a> Probation<'a> {
    pub(super) fn new(store: &ValidStore, evictions: &'a [Eviction], now: Timestamp) -> Self {
        let seconds = store.spec.update.min_ready_seconds.unwrap_or(DEFAULT_MIN_READY_SECONDS);
        Self { evictions, min_ready: SignedDuration::from_secs(seconds.into()), now }
    }

    /// How long a pod must be ready.
    pub(super) fn wait_of(self, pod: &Pod) -> SignedDuration {
        let exits = Exit::all_of(pod).map(|exit| exit.count).max().unwrap_or(0);
        let evictions = i32::try_from(self.evictions_of_revision(pod).count()).unwrap_or(i32::MAX);
        self.min_ready * (1 << exits.saturating_add(evictions).min(MAX_DOUBLINGS))
    }

    /// Whether a pod has been ready for its whole wait.
    pub(super) fn is_passed_by(self, pod: &'a Pod) -> bool {
        // After a quick restart of a container, the node may never report that the pod was not ready.
        self.has_stayed_ready(pod) && self.failure_of(pod).is_none()
    }

    /// The exit or the eviction after which a pod has not run for the whole wait. A pod that is being deleted has none.
    pub(super) fn failure_of(self, pod: &'a Pod) -> Option<Failure<'a>> {
        if pod.metadata.deletion_timestamp.is_some() || is_on_silent_node(pod) {
            return None;
        }

        let eviction = self.evictions_of_revision(pod).filter(|eviction| eviction.pod == pod.name_any()).last();
        if let Some(eviction) = eviction.filter(|_| !self.has_stayed_ready(pod)) {
            return Some(Failure::Eviction(eviction));
        }

        let recent = Exit::all_of(pod).filter(|exit| !self.has_recovered(pod, exit.container));
        recent.max_by_key(|exit| exit.count).map(Failure::Exit)
    }

    fn evictions_of_revision(self, pod: &Pod) -> impl Iterator<Item = &'a Eviction> {
        self.evictions.iter().filter(|eviction| pod.labels().get(names::REVISION) == Some(&eviction.revision))
    }

    fn has_stayed_ready(self, pod: &Pod) -> bool {
        is_ready(pod) && self.has_waited(pod, ready_since(pod))
    }

    fn has_recovered(self, pod: &Pod, container: &ContainerStatus) -> bool {
        let Some(running) = container.state.as_ref().and_then(|state| state.running.as_ref()) else { return false };
        self.has_waited(pod, running.started_at.as_ref().map(|time| time.0))
    }

    /// Whether the wait of a pod has passed since a time that its node has reported.
    fn has_waited(self, pod: &Pod, since: Option<Timestamp>) -> bool {
        let Some(since) = since else { return true };

        let elapsed = self.now.duration_since(since) - clock_lag(pod);
        elapsed.max(SignedDuration::ZERO) >= self.wait_of(pod)
    }
}

fn ready_since(pod: &Pod) -> Option<Timestamp> {
    let conditions = pod.status.as_ref()?.conditions.as_ref()?;
    let ready = conditions.iter().find(|condition| condition.type_ == "Ready")?;
    Some(ready.last_transition_time.as_ref()?.0)
}

/// How far the clock of a pod's node is at least behind that of the API server. Such a clock would shorten the wait. It
/// shows as a pod that has started before it was created.
fn clock_lag(pod: &Pod) -> SignedDuration {
    let Some(created) = &pod.metadata.creation_timestamp else { return SignedDuration::ZERO };
    let Some(started) = pod.status.as_ref().and_then(|status| status.start_time.as_ref()) else {
        return SignedDuration::ZERO;
    };
    created.0.duration_since(started.0).max(SignedDuration::ZERO)
}
