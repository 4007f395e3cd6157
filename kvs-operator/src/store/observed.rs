//! Defines `Observed`, the actual state of a store at the start of a reconcile.

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod, PodSpec};
use kube::ResourceExt;

use super::evidence::Evidence;
use super::member_poller::Reports;
use super::members_secret;
use super::restore::BootstrapSource;
use super::secrets::Secrets;
use super::validate::ValidStore;

/// Records which optional CRDs of other projects are installed in the cluster.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct KnownKinds {
    /// Whether cert-manager's `Certificate` CRD is installed.
    pub certificates: bool,
    /// Whether the Prometheus operator's `PodMonitor` CRD is installed.
    pub pod_monitors: bool,
}

/// The existing objects of a store, and the reports of its members.
#[derive(Debug, Clone, Default)]
pub struct Observed {
    /// Its StatefulSet.
    pub stateful_set: Option<StatefulSet>,
    /// The pods of its members.
    pub pods: Vec<Pod>,
    /// The PVCs of its members.
    pub claims: Vec<PersistentVolumeClaim>,
    /// The reports of its members.
    pub reports: Reports,
    /// Whether its Secrets are usable.
    pub secrets: Secrets,
    /// The backup that the store is restored from.
    pub source: BootstrapSource,
    /// The optional CRDs that are installed in the cluster.
    pub kinds: KnownKinds,
    /// The views of the members, and the causes of a stall. It is collected last, because it depends on the number of
    /// members that the other fields decide. A store with an invalid spec has none.
    pub evidence: Evidence,
}

impl Observed {
    /// The name of the Secret with which the members authenticate each other.
    pub(super) fn members_secret(&self, store: &ValidStore) -> String {
        members_secret::name(store, self.template(), &self.pods)
    }

    /// The pods that keep running after their StatefulSet was deleted.
    pub(super) fn orphans(&self) -> impl Iterator<Item = &Pod> {
        let is_left = |pod: &&Pod| pod.owner_references().is_empty() && pod.metadata.deletion_timestamp.is_none();
        self.pods.iter().filter(|_| self.stateful_set.is_none()).filter(is_left)
    }

    /// The pod spec of the live StatefulSet.
    pub(super) fn template(&self) -> Option<&PodSpec> {
        self.stateful_set.as_ref()?.spec.as_ref()?.template.spec.as_ref()
    }
}
