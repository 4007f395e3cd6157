//! `Survey`: the objects of one group and the reports of its members. This module changes nothing.
//!
//! Invariant: each server is asked after its PVC was read, and reports about itself. The leader's report alone could
//! still describe the member from before its replacement.

use futures::future::try_join_all;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::api::ListParams;
use kvs_protocol::config::ADMIN_PORT;
use kvs_protocol::status::{Role, Status};
use kvs_resources::crd::{ConditionType, RolloutMode};
use kvs_resources::group::View;
use kvs_resources::{names, reasons};
use serde_json::Value;

use super::wanted::Wanted;
use crate::cluster::ClusterError;
use crate::connection::api_server::{Cluster, StoreObject, is_pod_ready};
use crate::kubernetes::collect::server_status;
use crate::kubernetes::group::view_of;
use crate::kubernetes::{in_place, standby};

/// The reasons of `Degraded` for a pod that its node does not release.
const NODE_REASONS: [&str; 3] = [reasons::NODE_LOST, reasons::NODE_SILENT, reasons::POD_NOT_STOPPING];

/// One group. An object that does not exist is null.
pub(super) struct Survey {
    pub(super) store: StoreObject,
    /// The store that this one is a shard of, or else the store itself.
    pub(super) whole: StoreObject,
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
        let mut claims =
            cluster.list(cluster.api::<PersistentVolumeClaim>(), named(&names::claim_of_member(&name))).await?;
        let claim = claims.pop().unwrap_or_default();
        if !is_pod_ready(&pod) {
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

    fn view(&self) -> Option<View> {
        view_of(self.status.as_ref().ok()?)
    }

    /// Fails unless both the member and the leader report that the member votes and has the data.
    fn check(&self, leader: Option<&View>) -> Result<(), &str> {
        if !self.has_volume() {
            return Err(if is_gone(&self.claim) { "its PVC is being deleted" } else { "its PVC has no volume yet" });
        }
        self.status.as_ref().map_err(String::as_str)?;
        let leader = leader.ok_or("it has no leader")?;
        let has_data = self.view().is_some_and(|own| own.has_caught_up(&self.name, leader));
        if has_data { Ok(()) } else { Err("it has not caught up with the leader") }
    }
}

impl Survey {
    pub(super) async fn take(cluster: &Cluster, name: &str) -> Result<Self, ClusterError> {
        let store = cluster.store(name).await?;
        let whole = match &store.spec.shard_of {
            Some(whole) => cluster.store(&whole.name).await?,
            None => store.clone(),
        };
        let members = (0..store.member_count()).map(|ordinal| Member::read(cluster, format!("{name}-{ordinal}")));
        let members = try_join_all(members).await?;
        let set = cluster.list(cluster.api::<StatefulSet>(), named(name)).await?.pop().unwrap_or_default();
        Ok(Self { store, whole, set, members })
    }

    /// Fails if the user must change the store first.
    pub(super) fn check_spec(&self) -> Result<(), String> {
        let spec = &self.store.spec;
        let is_refused = self.whole.current(ConditionType::SpecAccepted).is_ok_and(|accepted| !accepted.holds);
        first_cause([
            (standby::is_handed_over(&self.store), "it was handed over, and serves no key"),
            (standby::name(&self.store).is_some(), "it is a standby; delete it with its PVC, and create it again"),
            (spec.replicas < 3, "its only member has the only copy; set spec.replicas to 3 first"),
            (self.store.wants_hibernation(), "it is hibernated; resume it first"),
            (self.store.is_paused(), "it is paused; unpause it first"),
            (
                spec.update.rollout == RolloutMode::Paused,
                "its rollout is paused; set spec.update.rollout to Active first",
            ),
            (in_place::latest(&self.whole).is_some_and(|it| it.is_unfinished()), "finish its restore in place first"),
            (is_refused, "the operator refuses its spec; correct it first"),
        ])
    }

    /// Fails until the status and the StatefulSet reflect the spec.
    pub(super) fn check_processed(&self) -> Result<(), String> {
        self.whole.current(ConditionType::Ready).and(self.store.current(ConditionType::Ready))?;
        let storage = |store| (Wanted::of(store).class, Wanted::of(store).limit_bytes);
        let is_observed = self.set["status"]["observedGeneration"] == self.set["metadata"]["generation"];
        first_cause([
            (storage(&self.store) != storage(&self.whole), "the shard does not have the new spec yet"),
            (is_gone(&self.set), "the operator has not created the StatefulSet yet (is kvs-operator running?)"),
            (!is_observed, "Kubernetes has not processed the StatefulSet yet"),
        ])
    }

    /// Fails while another operation changes the members. A rollout does not count if one of the `replaced` members is
    /// down, because the rollout waits for that member.
    pub(super) fn check_idle(&self, replaced: &[&Member]) -> Result<(), String> {
        let revision = &self.set["status"]["updateRevision"];
        let is_outdated = |pod: &Value| pod["metadata"]["labels"][names::REVISION] != *revision;
        let is_rolling = self.members.iter().any(|it| !it.pod.is_null() && is_outdated(&it.pod));
        let slots_to_move = self.whole.status.shards.as_ref().and_then(|shards| shards.slots_to_move);
        let moves = self.whole.has_reason(ConditionType::Progressing, reasons::MOVING_SLOTS);
        first_cause([
            (self.set["spec"]["replicas"] != self.store.spec.replicas, "it is being restored or scaled"),
            (is_rolling && replaced.iter().all(|it| it.status.is_ok()), "a rollout is in progress"),
            (moves || slots_to_move > Some(0), "slots are moving between its shards"),
        ])
    }

    /// Fails unless all members, except for `spared`, serve with the data.
    pub(super) fn check_members(&self, spared: Option<usize>) -> Result<(), String> {
        let leader = self.members.iter().filter(|it| it.is_leader()).filter_map(Member::view).max_by_key(|it| it.term);
        let mut needed = self.members.iter().enumerate().filter(|(ordinal, _)| Some(*ordinal) != spared);
        let checked =
            needed.try_for_each(|(_, it)| it.check(leader.as_ref()).map_err(|cause| format!("{}: {cause}", it.name)));
        // A pod on a lost node keeps its PVC. The operator names the node, and the taint that releases the pod.
        let lost_node =
            self.store.condition(ConditionType::Degraded).filter(|it| NODE_REASONS.contains(&it.reason.as_str()));
        match (checked, lost_node) {
            (Err(cause), Some(lost_node)) => Err(format!("{cause} ({})", lost_node.summary())),
            (checked, _) => checked,
        }
    }

    /// Fails if the new volume of a member would be too small.
    pub(super) fn check_room(&self, member: &Member) -> Result<(), String> {
        let reports = self.members.iter().flat_map(|member| &member.status);
        let live_bytes = reports.filter_map(|status| status.statistics.get("liveBytes")?.as_u64()).max();
        Wanted::of(&self.store).check_room(&member.claim, live_bytes.unwrap_or(0))
    }
}

fn first_cause<const N: usize>(causes: [(bool, &str); N]) -> Result<(), String> {
    causes.into_iter().find(|(holds, _)| *holds).map_or(Ok(()), |(_, cause)| Err(cause.to_owned()))
}
