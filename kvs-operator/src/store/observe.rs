//! Reads the existing objects of a store at the start of a reconcile, and polls the admin ports of its members through
//! `MemberPoller`. This module never writes to the API server.
//!
//! Invariant: the StatefulSet, the pods, the PVCs and the Secrets are read from the API server, not from a cache, so
//! that a reconcile always sees the operator's last write.

use std::sync::Arc;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod, Secret};
use kube::ResourceExt;
use tokio::sync::watch;

pub use super::observed::{KnownKinds, Observed};

use super::group::recorded_pods;
use super::member_poller::MemberPoller;
use super::memory::Memory;
use super::restore::BootstrapSource;
use super::secrets::Secrets;
use super::validate::ValidStore;
use super::{restore_if_empty, restore_mark};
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
        let members = valid.map_or(before, |valid| valid.members.max(before));
        let mut claims = Vec::new();
        for ordinal in 0..members {
            let objects = self.cluster.objects::<PersistentVolumeClaim>(&namespace);
            claims.extend(objects.get(&names::claim(&name, ordinal)).await?);
        }
        let secrets = match valid {
            Some(valid) => Secrets::read(&self.cluster, valid, token_secret, kinds.certificates).await?,
            None => Secrets::default(),
        };
        let reports = self.poller.reports(store, &pods).await;
        let source = BootstrapSource::find(&self.cluster, store, stateful_set.as_ref()).await?;
        let source = restore_mark::correct(source, store, stateful_set.as_ref(), &claims);
        let observed = Observed { stateful_set, pods, claims, reports, secrets, kinds, ..Observed::default() };
        let source = restore_if_empty::source(store, &observed).unwrap_or(source);
        let set = observed.stateful_set.as_ref();
        let source = source.check_secrets(&self.cluster, &namespace, set, &observed.pods).await?;
        Ok(Observed { source, ..observed })
    }
}
