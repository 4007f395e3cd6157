//! Defines `ValidStore`, which holds a validated spec and the values derived from it. The modules that build manifests
//! take it as their input.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Affinity, Container, PodSpec, Volume, VolumeMount};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::api::ObjectMeta;
use kube::runtime::reflector::ObjectRef;
use kvs_protocol::config::{CLIENT_PORT, ServerConfig};
use kvs_resources::image::pull_policy;
use kvs_resources::pods::base;

use crate::crd::{
    Auth, ClaimRetention, DesiredState, ImagePullPolicy, IssuerRef, KvsStore, KvsStoreSpec, ReconcilePolicy,
    SecretKeyRef,
};
use crate::names;
use crate::pod_layout::{AUTH_FILE, AUTH_MOUNT, AUTH_VOLUME, TLS_MOUNT, TLS_VOLUME, mount_read_only};
use crate::store::pod_overrides::PodOverrides;

/// A store with a valid spec, and the values derived from it.
#[derive(Debug, Clone)]
pub struct ValidStore {
    /// `metadata.name`.
    pub name: String,
    /// `metadata.namespace`.
    pub namespace: String,
    /// The owner reference of every object of the store.
    pub owner: OwnerReference,
    /// The spec.
    pub spec: KvsStoreSpec,
    /// The number of pods.
    pub members: u8,
    /// The number of members in the Raft group; `None` if the store has never had several members, shards or an archive.
    pub group: Option<u8>,
    /// Whether the members have formed their Raft group. Once they have, they must never create a new, empty group.
    pub is_founded: bool,
    /// Whether the store has served. A single server must then never start on an empty volume.
    pub has_data: bool,
    /// Whether the status shows that the StatefulSet was written for this spec.
    pub was_applied: bool,
    /// The server's image: `spec.image` or the operator's default. The existing pods may run an older image.
    pub image: String,
    /// The image pull policy.
    pub image_pull_policy: ImagePullPolicy,
    /// The configuration file of the server.
    pub config: ServerConfig,
    /// The Secret that holds the token; `None` if clients need no token.
    pub token_secret: Option<SecretKeyRef>,
    /// Who has decided which clients the store admits.
    pub access: AccessOrigin,
    /// The certificate; `None` for plain TCP.
    pub tls: Option<ServerTls>,
    /// The affinity of the pods.
    pub affinity: Option<Affinity>,
    /// The user's additions to the pod template.
    pub pod_overrides: PodOverrides,
    /// Settings that are valid but may surprise the user.
    pub warnings: Vec<String>,
}

/// Who has decided which clients a store admits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AccessOrigin {
    /// The user, in the spec.
    User,
    /// The operator, which has given the new store a generated token.
    DefaultToken,
    /// Nobody: the store has never had a token, and its spec has no `auth.mode`.
    LeftOpen,
}

/// The source of the server's certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServerTls {
    /// The Secret with `tls.crt`, `tls.key` and optionally `ca.crt`.
    pub secret: String,
    /// Whether clients must present a certificate signed by a CA in `ca.crt`.
    pub is_mutual: bool,
    /// The issuer that creates the Secret; `None` if the user creates it.
    pub issuer: Option<IssuerRef>,
}

impl ValidStore {
    /// Whether the operator creates the Secret with the token.
    pub(crate) fn generates_token(&self) -> bool {
        self.spec.auth.as_ref().is_some_and(Auth::generates_token)
    }

    /// Returns a copy of the store that uses `image` as its server image.
    #[must_use]
    pub(crate) fn with_image(&self, image: &str) -> Self {
        let image_pull_policy = pull_policy(&self.spec, image);
        Self { image: image.to_owned(), image_pull_policy, ..self.clone() }
    }

    /// The key of the store in the operator's caches.
    pub(crate) fn reference(&self) -> ObjectRef<KvsStore> {
        ObjectRef::new(&self.name).within(&self.namespace)
    }

    /// Whether all clients must use TLS.
    pub(crate) fn requires_tls(&self) -> bool {
        self.spec.tls.as_ref().is_some_and(crate::crd::Tls::is_required)
    }

    /// The metadata for an object of the store.
    #[must_use]
    pub fn metadata(&self, name: String) -> ObjectMeta {
        ObjectMeta {
            name: Some(name),
            namespace: Some(self.namespace.clone()),
            labels: Some(self.labels_with(None)),
            annotations: self.annotations_with(None),
            owner_references: Some(vec![self.owner.clone()]),
            ..ObjectMeta::default()
        }
    }

    /// The labels of `spec.commonMetadata`.
    pub(crate) fn common_labels(&self) -> BTreeMap<String, String> {
        self.spec.common_metadata.as_ref().and_then(|common| common.labels.clone()).unwrap_or_default()
    }

    /// The annotations of `spec.commonMetadata`.
    pub(crate) fn common_annotations(&self) -> BTreeMap<String, String> {
        self.spec.common_metadata.as_ref().and_then(|common| common.annotations.clone()).unwrap_or_default()
    }

    /// The labels of an object: the common ones, overridden by `more`. The operator's labels override both, because
    /// the operator finds its objects by them.
    pub(crate) fn labels_with(&self, more: Option<BTreeMap<String, String>>) -> BTreeMap<String, String> {
        self.common_labels().into_iter().chain(more.into_iter().flatten()).chain(names::labels(&self.name)).collect()
    }

    /// The annotations of an object: the common ones, overridden by `more`.
    pub(crate) fn annotations_with(&self, more: Option<BTreeMap<String, String>>) -> Option<BTreeMap<String, String>> {
        let mut annotations = self.common_annotations();
        annotations.extend(more.into_iter().flatten());
        (!annotations.is_empty()).then_some(annotations)
    }

    /// A volume with keys of a Secret, which the user of the store's pods can read.
    pub(crate) fn secret_volume(&self, name: &str, secret: &str, items: &[(&str, &str)]) -> Volume {
        base::secret_volume(&self.spec, name, secret, items)
    }

    /// The pod spec fields that member pods and backup pods have in common.
    #[must_use]
    pub(crate) fn base_pod(&self) -> PodSpec {
        base::pod(&self.spec)
    }

    /// A container that runs `command` in the server's image, with the resources of the spec.
    #[must_use]
    pub(crate) fn base_container(&self, name: &str, command: Vec<String>) -> Container {
        let image_pull_policy = Some(self.image_pull_policy.as_str().to_owned());
        Container { image_pull_policy, ..base::container(&self.spec, name, &self.image, command) }
    }

    /// The volumes for the store's token Secret and TLS Secret. The entries `tls_keys` of the TLS Secret are always
    /// mounted. The entries `mutual_keys` are mounted only with mutual TLS.
    #[must_use]
    pub(crate) fn secret_volumes(&self, tls_keys: &[&str], mutual_keys: &[&str]) -> Vec<Volume> {
        let token = self.token_secret.as_ref();
        let token = token.map(|token| self.secret_volume(AUTH_VOLUME, &token.name, &[(&token.key, AUTH_FILE)]));
        let tls = self.tls.as_ref().map(|tls| {
            let keys = tls_keys.iter().chain(mutual_keys.iter().filter(|_| tls.is_mutual));
            self.secret_volume(TLS_VOLUME, &tls.secret, &keys.map(|key| (*key, *key)).collect::<Vec<_>>())
        });
        token.into_iter().chain(tls).collect()
    }

    /// The mounts of [`Self::secret_volumes`].
    #[must_use]
    pub(crate) fn secret_mounts(&self) -> Vec<VolumeMount> {
        let token = self.token_secret.as_ref().map(|_| mount_read_only(AUTH_VOLUME, AUTH_MOUNT));
        token.into_iter().chain(self.tls.as_ref().map(|_| mount_read_only(TLS_VOLUME, TLS_MOUNT))).collect()
    }

    /// The host name of the store for kvs-client and clients in other namespaces. The certificate must contain this
    /// name.
    #[must_use]
    pub fn host(&self) -> String {
        format!("{}.{}.svc", self.name, self.namespace)
    }

    /// The name of the store that users address: for a further shard, that of the store that owns it.
    pub(crate) fn whole_name(&self) -> &str {
        self.spec.shard_of.as_ref().map_or(&self.name, |shard| &shard.name)
    }

    /// What happens to the PVCs when the StatefulSet is deleted. Those of a further shard last as long as the whole store.
    pub(crate) fn stateful_set_retention(&self) -> ClaimRetention {
        if self.spec.shard_of.is_some() {
            ClaimRetention::Retain
        } else {
            self.spec.storage.retention_policy.when_deleted
        }
    }

    /// The port of the Service for clients.
    #[must_use]
    pub(crate) fn service_port(&self) -> u16 {
        self.spec.service.port.and_then(|port| u16::try_from(port).ok()).unwrap_or(CLIENT_PORT)
    }

    /// Whether the members should run. False for a hibernated store, which keeps all its objects except the pods.
    #[must_use]
    pub(crate) fn is_running(&self) -> bool {
        self.spec.desired_state == DesiredState::Running
    }

    /// Whether the store is paused. For a paused store, the operator updates only the status.
    #[must_use]
    pub(crate) fn is_paused(&self) -> bool {
        self.spec.reconcile_policy == ReconcilePolicy::Paused
    }
}
