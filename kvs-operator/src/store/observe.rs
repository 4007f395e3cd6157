//! Reads the existing objects of a store at the start of a reconcile, and polls the admin ports of its members through
//! `MemberPoller`. This module never writes to the API server.
//!
//! Invariant: the StatefulSet, the pods, the PVCs and the Secrets are read from the API server, not from a cache, so
//! that a reconcile always sees the operator's last write.

use std::sync::Arc;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim, Pod, Secret};
use kube::ResourceExt;
use tokio::sync::watch;

pub use super::observed::{KnownKinds, Observed};

use super::group::recorded_pods;
use super::member_poller::MemberPoller;
use super::memory::Memory;
use super::restore::BootstrapSource;
use super::secrets::Secrets;
use super::validate::ValidStore;
use super::{members, restore_if_empty, restore_mark};
use crate::crd::KvsStore;
use crate::error::Error;
use crate::names;
use crate::runtime::cluster::Cluster;

/// Reads the existing objects of a store.
pub struct Observer {
    /// Access to the API server.
    pub cluster: Cluster,
    /// Polls the members for full volumes and for the state of their group.
    pub poller: Arc<MemberPoller>,
    /// The results of earlier reconciles, and the reports of the watches.
    pub memory: Arc<Memory>,
    /// Whether the `Certificate` CRD is installed.
    pub certificates: watch::Receiver<Option<bool>>,
    /// Whether the `PodMonitor` CRD is installed.
    pub pod_monitors: watch::Receiver<Option<bool>>,
}

impl Observer {
    /// Reads the existing objects of a store. If the spec is valid, also reads the store's Secrets, except for a given
    /// `token_secret`.
    ///
    /// # Errors
    /// When the API server does not respond.
    pub async fn observe(
        &self,
        store: &KvsStore,
        valid: Option<&ValidStore>,
        token_secret: Option<Secret>,
    ) -> Result<Observed, Error> {
        let (name, namespace) = (store.name_any(), store.namespace().unwrap_or_default());
        let knows = |kind: &watch::Receiver<Option<bool>>| *kind.borrow() == Some(true);
        let kinds = KnownKinds { certificates: knows(&self.certificates), pod_monitors: knows(&self.pod_monitors) };
        let stateful_set = self.cluster.objects::<StatefulSet>(&namespace).get(&name).await?;
        let mut pods = self.cluster.objects::<Pod>(&namespace).list(&names::selector(&name)).await?;
        pods.retain(|pod| (0..names::MOST_MEMBERS).any(|ordinal| pod.name_any() == names::member(&name, ordinal)));
        let before = stateful_set.as_ref().and_then(recorded_pods).unwrap_or(1);
        let count = valid.map_or(before, |valid| valid.members.max(before));
        let (claims, further_claims) = self.read_claims(store, stateful_set.as_ref(), count).await?;
        let config_map = if stateful_set.is_none() { self.read_config_map(store).await? } else { None };
        let secrets = match valid {
            Some(valid) => Secrets::read(&self.cluster, valid, token_secret, kinds.certificates).await?,
            None => Secrets::default(),
        };
        let reports = self.poller.reports(store, &pods).await;
        let source = BootstrapSource::find(&self.cluster, store, stateful_set.as_ref()).await?;
        let observed = Observed {
            stateful_set,
            config_map,
            pods,
            claims,
            further_claims,
            reports,
            secrets,
            kinds,
            ..Observed::default()
        };

        let source = restore_mark::correct(source, store, &observed);
        let source = restore_if_empty::source(store, &observed).unwrap_or(source);
        let source = members::refuse_former_claims(store, &observed).map_or(source, BootstrapSource::Unavailable);
        let set = observed.stateful_set.as_ref();
        let source = source.check_secrets(&self.cluster, &namespace, set, &observed.pods).await?;
        Ok(Observed { source, ..observed })
    }

    /// Reads the PVCs of the first `count` members, and the further ones that can matter. A group lists its PVCs, which
    /// also finds those of removed members. A PVC that a user has made lacks the label, and is read by its name.
    async fn read_claims(
        &self,
        store: &KvsStore,
        set: Option<&StatefulSet>,
        count: u8,
    ) -> Result<(Vec<PersistentVolumeClaim>, Vec<PersistentVolumeClaim>), Error> {
        let (name, namespace) = (store.name_any(), store.namespace().unwrap_or_default());
        let objects = self.cluster.objects::<PersistentVolumeClaim>(&namespace);
        let listed = match set.and_then(recorded_pods) {
            Some(_) => objects.list(&format!("{}={name}", names::STORE)).await?,
            None => Vec::new(),
        };

        let [.., largest_group] = names::GROUP_SIZES;
        let (mut claims, mut further) = (Vec::new(), Vec::new());
        for ordinal in 0..largest_group.max(count) {
            let (wanted, is_member) = (names::claim(&name, ordinal), ordinal < count);
            let mut claim = listed.iter().find(|claim| claim.name_any() == wanted).cloned();
            // A new StatefulSet must allow for every PVC that a larger group has left.
            if claim.is_none() && (is_member || set.is_none()) {
                claim = objects.get(&wanted).await?;
            }
            if is_member { claims.extend(claim) } else { further.extend(claim) }
        }
        Ok((claims, further))
    }

    /// Reads the ConfigMap, unless Kubernetes is about to delete it with a former store of this name.
    async fn read_config_map(&self, store: &KvsStore) -> Result<Option<ConfigMap>, Error> {
        let objects = self.cluster.objects::<ConfigMap>(&store.namespace().unwrap_or_default());
        let found = objects.get(&names::config_map(&store.name_any())).await?;
        Ok(found.filter(|found| restore_mark::has_no_other_owner(store, found)))
    }
}
