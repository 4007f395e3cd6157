//! `Survey`: the objects of one group and the reports of its members. This module changes nothing.
//!
//! Invariant: each server is asked after its PVC was read, and reports about itself. The leader's report alone could
//! still describe the member from before its replacement.

use futures::future::try_join_all;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::api::ListParams;
use kvs_protocol::config::ADMIN_PORT;
use kvs_protocol::status::{Replication, Role, Status};
use serde_json::Value;

use super::wanted::{Wanted, bytes};
use crate::cluster::ClusterError;
use crate::connection::api_server::{Cluster, Condition, STORE, member_count};
use crate::kubernetes::collect::server_status;
use crate::kubernetes::group::pod_at;
use crate::kubernetes::{in_place, standby};

/// A member has caught up if it is at most this many log entries behind the leader.
const MAX_LAG: u64 = 100;

/// One group. An object that does not exist is null.
pub(super) struct Survey {
    pub(super) store: Value,
    /// The store that this one is a shard of, or else the store itself.
    pub(super) whole: Value,
    pub(super) set: Value,
    pub(super) members: Vec<Member>,
}

/// One member of the group.
pub(super) struct Member {
    pub(super) name: String,
    pub(super) pod: Value,
    pub(super) claim: Value,
    pub(super) status: Result<Status, String>,
}

/// Whether an object is missing or is being deleted.
pub(super) fn is_gone(object: &Value) -> bool {
    object.is_null() || object["metadata"]["deletionTimestamp"].is_string()
}

fn named(name: &str) -> ListParams {
    ListParams::default().fields(&format!("metadata.name={name}"))
}

impl Member {
    async fn read(cluster: &Cluster, name: String) -> Result<Self, ClusterError> {
        let pod = cluster.list(cluster.api::<Pod>(), named(&name)).await?.pop().unwrap_or_default();
        let mut claims = cluster.list(cluster.api::<PersistentVolumeClaim>(), named(&format!("data-{name}"))).await?;
        let claim = claims.pop().unwrap_or_default();
        let mut conditions = pod["status"]["conditions"].as_array().into_iter().flatten();
        if is_gone(&pod) || !conditions.any(|it| it["type"] == "Ready" && it["status"] == "True") {
            return Ok(Self { name, pod, claim, status: Err("its pod is not ready".to_owned()) });
        }
        let status = server_status(cluster, &name).await;
        if status.is_err()
            && let Err(error @ ClusterError::Forbidden { .. }) = cluster.forward(&name, ADMIN_PORT).await
        {
            return Err(error);
        }
        Ok(Self { name, pod, claim, status })
    }

    /// Whether the member has a PVC that is bound and stays.
    pub(super) fn has_volume(&self) -> bool {
        !is_gone(&self.claim) && self.claim["spec"]["volumeName"].is_string()
    }

    pub(super) fn has_node(&self) -> bool {
        self.pod["spec"]["nodeName"].is_string()
    }

    pub(super) fn is_leader(&self) -> bool {
        self.view().is_some_and(|view| view.role == Role::Leader)
    }

    fn view(&self) -> Option<&Replication> {
        self.status.as_ref().ok()?.replication.as_ref()
    }

    /// Fails unless both the member and the leader report that the member votes and has the data.
    fn check(&self, leader: Option<&Replication>) -> Result<(), &str> {
        if !self.has_volume() {
            return Err(if is_gone(&self.claim) { "its PVC is being deleted" } else { "its PVC has no volume yet" });
        }
        self.status.as_ref().map_err(String::as_str)?;
        let leader = leader.ok_or("it has no leader")?;
        let votes = |own: &Replication| own.role != Role::Learner && own.not_ready.is_none() && own.term == leader.term;
        let lag = leader.voters().find(|it| pod_at(&it.address) == self.name).and_then(|it| it.missing_entries);
        let is_reached = leader.unreachable.iter().all(|it| pod_at(&it.address) != self.name);
        let has_data = self.view().is_some_and(votes) && is_reached && lag.is_some_and(|lag| lag <= MAX_LAG);
        if has_data { Ok(()) } else { Err("it has not caught up with the leader") }
    }
}

impl Survey {
    pub(super) async fn take(cluster: &Cluster, name: &str) -> Result<Self, ClusterError> {
        let store = cluster.get(STORE, name).await?;
        let whole = match store["spec"]["shardOf"]["name"].as_str() {
            Some(whole) => cluster.get(STORE, whole).await?,
            None => store.clone(),
        };
        let members = (0..member_count(&store)).map(|ordinal| Member::read(cluster, format!("{name}-{ordinal}")));
        let members = try_join_all(members).await?;
        let set = cluster.list(cluster.api::<StatefulSet>(), named(name)).await?.pop().unwrap_or_default();
        Ok(Self { store, whole, set, members })
    }

    /// Fails if the user must change the store first.
    pub(super) fn check_spec(&self) -> Result<(), String> {
        let spec = &self.store["spec"];
        let is_refused = Condition::current(&self.whole, "SpecAccepted").is_ok_and(|accepted| !accepted.holds);
        first_cause([
            (standby::is_handed_over(&self.store), "it was handed over, and serves no key"),
            (standby::name(&self.store).is_some(), "it is a standby; delete it with its PVC, and create it again"),
            (spec["replicas"].as_u64() < Some(3), "its only member has the only copy; set spec.replicas to 3 first"),
            (spec["desiredState"] == "Hibernated", "it is hibernated; resume it first"),
            (spec["reconcilePolicy"] == "Paused", "it is paused; unpause it first"),
            (spec["update"]["rollout"] == "Paused", "its rollout is paused; set spec.update.rollout to Active first"),
            (in_place::latest(&self.whole).is_some_and(|it| it.is_unfinished()), "finish its restore in place first"),
            (is_refused, "the operator refuses its spec; correct it first"),
        ])
    }

    /// Fails until the status and the StatefulSet reflect the spec.
    pub(super) fn check_processed(&self) -> Result<(), String> {
        Condition::current(&self.whole, "Ready").and(Condition::current(&self.store, "Ready"))?;
        let storage = |store| (Wanted::of(store).class, Wanted::of(store).limit_bytes);
        let is_observed = self.set["status"]["observedGeneration"] == self.set["metadata"]["generation"];
        first_cause([
            (storage(&self.store) != storage(&self.whole), "the shard does not have the new spec yet"),
            (is_gone(&self.set), "the operator has not created the StatefulSet yet (is kvs-operator running?)"),
            (!is_observed, "Kubernetes has not processed the StatefulSet yet"),
        ])
    }

    /// Fails while another operation changes the members.
    pub(super) fn check_idle(&self) -> Result<(), String> {
        let revision = &self.set["status"]["updateRevision"];
        let is_outdated = |pod: &Value| pod["metadata"]["labels"]["controller-revision-hash"] != *revision;
        let shards = &self.whole["status"]["shards"];
        let moves = Condition::find(&self.whole, "Progressing").is_some_and(|it| it.reason == "MovingSlots");
        first_cause([
            (self.set["spec"]["replicas"] != self.store["spec"]["replicas"], "it is being restored or scaled"),
            (self.members.iter().any(|it| !it.pod.is_null() && is_outdated(&it.pod)), "a rollout is in progress"),
            (moves || shards["slotsToMove"].as_u64() > Some(0), "slots are moving between its shards"),
        ])
    }

    /// Fails unless all members, except for `spared`, serve with the data.
    pub(super) fn check_members(&self, spared: Option<usize>) -> Result<(), String> {
        let leader = self.members.iter().filter(|it| it.is_leader()).filter_map(Member::view).max_by_key(|it| it.term);
        let mut needed = self.members.iter().enumerate().filter(|(ordinal, _)| Some(*ordinal) != spared);
        needed.try_for_each(|(_, member)| member.check(leader).map_err(|cause| format!("{}: {cause}", member.name)))
    }

    /// Fails if the new volume of a member would be too small.
    pub(super) fn check_room(&self, member: &Member) -> Result<(), String> {
        let reports = self.members.iter().flat_map(|member| &member.status);
        let live_bytes = reports.filter_map(|status| bytes(status.statistics.get("liveBytes")?)).max();
        Wanted::of(&self.store).check_room(&member.claim, live_bytes.unwrap_or(0))
    }
}

fn first_cause<const N: usize>(causes: [(bool, &str); N]) -> Result<(), String> {
    causes.into_iter().find(|(holds, _)| *holds).map_or(Ok(()), |(_, cause)| Err(cause.to_owned()))
}
