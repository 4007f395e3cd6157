//! Describes both ends of a hand-over: a standby, in the condition `Following`, and a store that was sealed. The operator
//! only tells a standby whether its other members would be admitted, and takes no other part in the hand-over.
//!
//! Invariant: `Following` holds only if the standby has just responded, with a recent entry and without a problem.

use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kvs_protocol::hand_over::{Following, MAX_STANDBY_LAG_MS};
use kvs_resources::reasons;

use super::evidence::Evidence;
use super::member_poller::poll_standby;
use super::observe::Observed;
use super::part::{Part, RETRY};
use super::quota;
use super::restore::BootstrapSource;
use super::validate::ValidStore;
use crate::crd::KvsStore;
use crate::diagnosis::explain;
use crate::problem::{Effect, Problem};
use crate::runtime::cluster::Cluster;
use crate::runtime::condition::ConditionValue;

/// How long a standby that has followed may fail before it is degraded. A restore of the running store interrupts the
/// archive for some seconds.
const INTERRUPTION: SignedDuration = SignedDuration::from_secs(30);

/// The name of a store that waits for a hand-over.
pub(super) fn standby_name<'a>(store: &'a ValidStore, observed: &Observed) -> Option<&'a str> {
    let Observed { source, stateful_set, pods, .. } = observed;
    let name = store.spec.bootstrap.as_ref()?.standby.as_deref()?;
    (*source != BootstrapSource::None && source.restored(stateful_set.as_ref(), pods).is_none()).then_some(name)
}

/// Also returns `status.followedUntil`.
pub(super) async fn reconcile(
    cluster: &Cluster,
    store: &KvsStore,
    valid: &ValidStore,
    observed: &Observed,
) -> (Part, Option<String>) {
    let Some(name) = standby_name(valid, observed).filter(|_| valid.is_running()) else {
        return (Part { fault: sealed(&observed.evidence), ..Part::default() }, None);
    };
    let shortage = quota::check(cluster, valid, observed).await;
    let report = match observed.pods.first() {
        Some(pod) => poll_standby(store, pod, shortage.is_none()).await,
        None => None,
    };
    let applied = report.as_ref().and_then(|report| Timestamp::from_second((report.at_ms? / 1000).cast_signed()).ok());
    let until = applied.or_else(|| store.status.as_ref()?.followed_until.as_ref()?.parse().ok());
    // The condition Degraded reports these causes by itself.
    let of_pod = || explain(observed.pods.first()?, None).filter(|problem| problem.effect != Effect::Waits);
    let own = shortage.or_else(|| problem(report, until));
    let (value, fault) = match (observed.source.problem().cloned().or_else(of_pod), own) {
        (Some(cause), _) => (ConditionValue::because_of(&cause), None),
        (None, Some(own)) => (ConditionValue::because_of(&own), Some(own).filter(|own| is_fault(store, own))),
        (None, None) => {
            let message = format!("The standby {name} keeps up with the archive, and starts after a hand-over to it");
            (ConditionValue::yes(reasons::FOLLOWING, message), None)
        }
    };
    (
        Part { condition: Some((reasons::FOLLOWING, value)), fault, next_reconcile: Some(RETRY) },
        until.map(|it| it.to_string()),
    )
}

/// Whether a problem of a standby needs a user.
fn is_fault(store: &KvsStore, problem: &Problem) -> bool {
    let has_followed = store.status.as_ref().is_some_and(|status| status.followed_until.is_some());
    let following = store.conditions().iter().find(|condition| condition.type_ == reasons::FOLLOWING);
    let failing_since = following.filter(|it| it.status == "False").map(|it| it.last_transition_time.0);
    let is_short = failing_since.is_none_or(|since| Timestamp::now().duration_since(since) < INTERRUPTION);
    let is_interrupted = problem.reason == reasons::STANDBY_FAILING && has_followed && is_short;
    problem.effect != Effect::Waits && !is_interrupted
}

/// Why a standby does not keep up. `until` is the time of the last entry that it has ever reported.
fn problem(report: Option<Following>, until: Option<Timestamp>) -> Option<Problem> {
    let late = until.filter(|until| Timestamp::now().duration_since(*until).as_millis() > MAX_STANDBY_LAG_MS.into());
    let cause = match report {
        Some(Following { problem: Some(problem), .. }) => {
            return Some(Problem::degrades(reasons::STANDBY_FAILING, format!("The standby can't follow: {problem}")));
        }
        Some(Following { at_ms: Some(_), .. }) if late.is_none() => return None,
        Some(Following { at_ms: Some(_), .. }) => "it is catching up, or the running store no longer archives",
        Some(_) => "it is downloading a base",
        None => "its pod does not respond at the admin port",
    };
    Some(match late {
        Some(until) => {
            Problem::degrades(reasons::STANDBY_LATE, format!("The standby lacks the writes since {until}; {cause}"))
        }
        None => Problem::waits("StandbyStarting", format!("The standby does not follow yet; {cause}")),
    })
}

/// The problem of a store that was handed over.
pub(super) fn sealed(evidence: &Evidence) -> Option<Problem> {
    let to = evidence.views.values().find_map(|view| view.sealed_for)?;
    let message = format!(
        "The store was handed over to {to}, and serves no key; when {to} serves, delete this store and its PVCs. If {to} \
         does not start, kubectl kvs restore --in-place --until latest cancels the hand-over"
    );
    Some(Problem::degrades(reasons::HANDED_OVER, message))
}
