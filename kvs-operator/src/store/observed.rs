//! Defines `Observed`, the actual state of a store at the start of a reconcile.

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim, Pod, PodSpec};
use kube::ResourceExt;

use super::evidence::Evidence;
use super::member_poller::Reports;
use super::members_secret;
use super::restore::BootstrapSource;
use super::secrets::Secrets;
use super::validate::ValidStore;
use crate::names;
use crate::pod_layout::{FOUNDED_KEY, HAS_DATA_KEY};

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
    /// Its ConfigMap. It is read only while the StatefulSet is missing, because both have the same marks.
    pub config_map: Option<ConfigMap>,
    /// The pods of its members.
    pub pods: Vec<Pod>,
    /// The PVCs of its members.
    pub claims: Vec<PersistentVolumeClaim>,
    /// The PVCs with higher ordinals, which removed members or a deleted store have left.
    pub further_claims: Vec<PersistentVolumeClaim>,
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
    /// All PVCs, in the order of their ordinals.
    pub(super) fn all_claims(&self) -> impl Iterator<Item = &PersistentVolumeClaim> {
        self.claims.iter().chain(&self.further_claims)
    }

    /// Whether the objects record that the members have formed their group.
    pub(super) fn is_marked_founded(&self) -> bool {
        self.has_mark(names::FOUNDED, FOUNDED_KEY)
    }

    /// Whether the objects record that a single server has served.
    pub(super) fn is_marked_with_data(&self) -> bool {
        self.has_mark(names::HAS_DATA, HAS_DATA_KEY)
    }

    /// Whether this KvsStore has served, as a group or as a single server.
    pub(super) fn has_served(&self) -> bool {
        self.is_marked_founded() || self.is_marked_with_data()
    }

    fn has_mark(&self, annotation: &str, key: &str) -> bool {
        let data = self.config_map.as_ref().and_then(|config_map| config_map.data.as_ref());
        self.stateful_set.as_ref().is_some_and(|set| set.annotations().contains_key(annotation))
            || data.is_some_and(|data| data.contains_key(key))
    }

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
