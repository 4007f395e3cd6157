//! Runs the leader election by reading and writing a Lease. Only the operator that holds the Lease reconciles, and a
//! background task renews its Lease. The other operators stand by and write nothing.
//!
//! Invariants: if a leader can't renew its Lease in time, its process exits. On shutdown, a leader releases the Lease
//! after its last write. [`election`] makes the decisions, and [`write_fence`] blocks the writes of a former leader.

pub(crate) mod election;
pub(crate) mod write_fence;

use std::sync::Arc;
use std::time::{Duration, Instant};

use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use k8s_openapi::jiff::Timestamp;
use kube::api::PostParams;
use kube::{Api, Client};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::{sleep_until, timeout};

use crate::names;
use crate::telemetry::metrics::Metrics;

use election::{Call, Election, Response};
use write_fence::WriteDeadline;

/// The timeout of one API call. If a renewal times out, the leader has time for a second attempt before its leadership
/// ends.
const CALL_LIMIT: Duration = Duration::from_secs(2);
/// The maximum number of calls for releasing the Lease. One call is not always enough, because the Lease must be read
/// again after a lost response.
const RELEASE_CALLS: usize = 3;

/// Identifies the Lease and this process.
#[derive(Debug, Clone)]
pub(crate) struct Options {
    /// The namespace of the Lease. This is the namespace in which the operator runs.
    pub namespace: String,
    /// The name of the Lease. Operators that manage the same stores must use the same Lease.
    pub name: String,
    /// The identity of this process, see [`identity`].
    pub identity: String,
}

/// A participant in the election.
pub(crate) struct Candidate {
    leases: Api<Lease>,
    options: Options,
    election: Election,
    write_deadline: Arc<WriteDeadline>,
    metrics: Arc<Metrics>,
    /// The last logged reason for not being the leader, so that each reason is logged once.
    last_logged: String,
}

/// Represents this process's leadership. Dropping a `Term` ends the leadership without releasing the Lease.
pub(crate) struct Term {
    renewals: JoinHandle<Candidate>,
    stop: oneshot::Sender<()>,
}

impl Candidate {
    /// Creates a candidate that has not read the Lease yet. While the candidate is the leader, it extends
    /// `write_deadline` after each renewal.
    #[must_use]
    pub(crate) fn new(
        client: Client,
        options: Options,
        write_deadline: Arc<WriteDeadline>,
        metrics: Arc<Metrics>,
    ) -> Self {
        let election = Election::new(options.identity.clone(), Instant::now());
        let leases = Api::namespaced(client, &options.namespace);
        Self { leases, options, election, write_deadline, metrics, last_logged: String::new() }
    }

    /// Waits until this process is the leader.
    pub(crate) async fn lead(&mut self) {
        while self.election.leads_until().is_none() {
            self.step().await;
            if let Some(holder) = self.election.holder().filter(|holder| *holder != self.options.identity) {
                let holder = holder.to_owned();
                self.log_once(format!("stands by while {holder} leads"));
            }
        }
        tracing::info!(lease = %self.full_name(), identity = self.options.identity, "is the leader");
    }

    /// Renews the Lease in a separate task, so that no reconcile delays a renewal.
    #[must_use]
    pub(crate) fn begin(mut self) -> Term {
        let (stop, stopped) = oneshot::channel();
        let renewals = tokio::spawn(async move {
            tokio::select! {
                () = self.renew() => {}
                // An error means that the `Term` was dropped, so the program is exiting.
                _ = stopped => {}
            }
            self
        });
        Term { renewals, stop }
    }

    /// Releases the Lease if this process holds it. If that fails, the Lease expires.
    pub(crate) async fn release(mut self) {
        self.write_deadline.set(None);
        for _ in 0..RELEASE_CALLS {
            let Some(call) = self.election.release(&time_of_day()) else { break };
            self.send(call).await;
        }
        self.metrics.leader.set(0);
    }

    /// Renews the Lease until it is lost.
    async fn renew(&mut self) {
        while let Some(until) = self.election.leads_until() {
            tokio::select! {
                // Check the deadline first. After the process was suspended, both `select!` branches are ready, but the
                // leadership has already ended.
                biased;
                () = sleep_until(until.into()) => break,
                () = self.step() => {}
            }
        }
        self.write_deadline.set(None);
        self.metrics.leader.set(0);
    }

    /// Waits until the election's next API call is due, and makes that call.
    async fn step(&mut self) {
        sleep_until(self.election.due().into()).await;
        let call = self.election.call(Instant::now(), &time_of_day());
        self.send(call).await;
        let until = self.election.leads_until();
        self.write_deadline.set(until);
        self.metrics.leader.set(i64::from(until.is_some()));
    }

    async fn send(&mut self, call: Call) {
        let sent = Instant::now();
        let parameters = PostParams { field_manager: Some(names::OPERATOR.to_owned()), ..PostParams::default() };
        let name = self.options.name.as_str();
        let request = async {
            match &call {
                Call::Read => self.leases.get(name).await,
                Call::Create(lease) => {
                    let mut lease = lease.as_ref().clone();
                    lease.metadata.name = Some(name.to_owned());
                    self.leases.create(&parameters, &lease).await
                }
                Call::Replace(lease) => self.leases.replace(name, &parameters, lease).await,
            }
        };
        let (response, failure) = match timeout(CALL_LIMIT, request).await {
            Ok(Ok(lease)) => (Response::Found(Box::new(lease)), None),
            Ok(Err(kube::Error::Api(status))) if status.code == 404 && !matches!(call, Call::Create(_)) => {
                (Response::Absent, None)
            }
            Ok(Err(kube::Error::Api(status))) if status.code == 409 => (Response::Conflict, None),
            Ok(Err(error)) => (Response::Lost, Some(error.to_string())),
            Err(_elapsed) => (Response::Lost, Some(format!("no response within {} s", CALL_LIMIT.as_secs()))),
        };
        if let Some(failure) = failure {
            self.log_once(format!("can't read or write the Lease: {failure}"));
        }
        self.election.answered(&call, sent, Instant::now(), response);
    }

    /// Logs a message unless it repeats the last one.
    fn log_once(&mut self, message: String) {
        if self.last_logged != message {
            tracing::info!(lease = %self.full_name(), identity = self.options.identity, "{message}");
            self.last_logged = message;
        }
    }

    /// The namespace and name of the Lease.
    pub(crate) fn full_name(&self) -> String {
        format!("{}/{}", self.options.namespace, self.options.name)
    }
}

impl Term {
    /// Waits until the Lease is lost. This call is cancel-safe.
    pub(crate) async fn lost(&mut self) {
        // An error means that the renewal task panicked, which also ends the renewals.
        let _ = (&mut self.renewals).await;
    }

    /// Stops the renewals and releases the Lease.
    pub(crate) async fn release(self) {
        let Self { renewals, stop } = self;
        // The task may have ended already.
        let _ = stop.send(());
        if let Ok(candidate) = renewals.await {
            candidate.release().await;
        }
    }
}

/// Returns the identity of this process in the election. Outside of a pod, the identity is random. In a pod, it is the
/// pod's name and uid. A restarted container can then take over the Lease at once, which is safe because the previous
/// container has exited.
#[must_use]
pub(crate) fn identity(pod_name: Option<&str>, pod_uid: Option<&str>) -> String {
    match (pod_name, pod_uid) {
        (Some(name), Some(uid)) => format!("{name}_{uid}"),
        (name, _) => format!("{}_{:016x}", name.unwrap_or(names::OPERATOR), fastrand::u64(..)),
    }
}

/// The wall-clock time, for the timestamps in a Lease.
fn time_of_day() -> MicroTime {
    let now = Timestamp::now();
    MicroTime(Timestamp::from_microsecond(now.as_microsecond()).unwrap_or(now))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_identity_is_stable_in_a_pod_and_random_elsewhere() {
        assert_eq!(identity(Some("operator-1"), Some("u")), "operator-1_u");
        assert_ne!(identity(None, None), identity(None, None));
        assert_ne!(identity(Some("operator-1"), None), identity(Some("operator-1"), None), "a pod name can be reused");
    }
}
