//! Builds a pod that runs `kvs-client` between a store and a volume or a bucket: the pod of a backup, or the archiver.
//! This module is pure.
//!
//! Invariant: the pod has the labels of a backup, so the store's NetworkPolicy admits it.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{
    Affinity, Container, PodAffinity, PodAffinityTerm, PodSpec, PodTemplateSpec, WeightedPodAffinityTerm,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube::api::ObjectMeta;

use super::bucket;
use super::validate::ValidStore;
use crate::crd::{BackupTarget, ObjectStorage};
use crate::pod_layout::{
    AUTH_FILE, AUTH_MOUNT, BACKUP_MOUNT, BACKUP_VOLUME, CERTIFICATE_KEY, PRIVATE_KEY_KEY, TLS_MOUNT, backup_volume,
    mount,
};

/// The path of the client in the server's image.
pub(crate) const CLIENT_BINARY: &str = "/kvs-client";
/// How long the client waits for the server's next response, in seconds.
const RESPONSE_TIMEOUT_SECONDS: u32 = 60;

/// What the client connects.
pub(crate) struct ClientPod<'a> {
    pub(crate) store: &'a ValidStore,
    pub(crate) target: &'a BackupTarget,
    /// The key of the TLS Secret with which the client verifies the server.
    pub(crate) trusted: &'a str,
}

/// The mount path of a target's volume, or the URL of its bucket.
pub(crate) fn root(target: &BackupTarget) -> String {
    target.object_storage.as_ref().map_or_else(|| BACKUP_MOUNT.to_owned(), ObjectStorage::url)
}

/// A new PVC is bound where its first pod runs, and a restore in place mounts it together with the volume of a member.
fn beside_first_member(store: &ValidStore) -> Affinity {
    let name = ("statefulset.kubernetes.io/pod-name".to_owned(), format!("{}-0", store.name));
    let pod_affinity_term = PodAffinityTerm {
        label_selector: Some(LabelSelector { match_labels: Some([name].into()), match_expressions: None }),
        topology_key: "kubernetes.io/hostname".to_owned(),
        ..PodAffinityTerm::default()
    };
    let preferred = Some(vec![WeightedPodAffinityTerm { weight: 100, pod_affinity_term }]);
    let pods =
        PodAffinity { preferred_during_scheduling_ignored_during_execution: preferred, ..PodAffinity::default() };
    Affinity { pod_affinity: Some(pods), ..Affinity::default() }
}

impl ClientPod<'_> {
    /// The flags with which the client reaches the store.
    pub(crate) fn flags(&self) -> Vec<String> {
        let Self { store, trusted, .. } = self;
        let mut flags = vec![
            format!("--addr={}:{}", store.host(), store.service_port()),
            format!("--timeout={RESPONSE_TIMEOUT_SECONDS}"),
            "--output=json".to_owned(),
        ];
        flags.extend(store.token_secret.iter().map(|_| format!("--token-file={AUTH_MOUNT}/{AUTH_FILE}")));
        if let Some(tls) = &store.tls {
            flags.push(format!("--tls-ca={TLS_MOUNT}/{trusted}"));
            flags.push(format!("--tls-server-name={}", store.host()));
            if tls.is_mutual {
                flags.push(format!("--tls-cert={TLS_MOUNT}/{CERTIFICATE_KEY}"));
                flags.push(format!("--tls-key={TLS_MOUNT}/{PRIVATE_KEY_KEY}"));
            }
        }
        flags
    }

    /// The pod of `container`, with access to the store's Secrets and to the target. `labels` override the user's.
    pub(crate) fn template(
        &self,
        container: Container,
        restart_policy: &str,
        labels: BTreeMap<String, String>,
    ) -> PodTemplateSpec {
        let Self { store, target, trusted } = self;
        let mut container = Container { volume_mounts: Some(store.secret_mounts()), ..container };
        let mut volumes = store.secret_volumes(&[trusted], &[CERTIFICATE_KEY, PRIVATE_KEY_KEY]);
        if target.object_storage.is_none() {
            container.volume_mounts.get_or_insert_default().insert(0, mount(BACKUP_VOLUME, BACKUP_MOUNT));
            volumes.insert(0, backup_volume(&target.persistent_volume_claim.claim_name));
        }
        let overlay =
            store.spec.pod_template.as_ref().and_then(|template| template.metadata.clone()).unwrap_or_default();
        let metadata = ObjectMeta {
            labels: Some(store.labels_with(overlay.labels).into_iter().chain(labels).collect()),
            annotations: store.annotations_with(overlay.annotations),
            ..ObjectMeta::default()
        };
        let affinity = target.object_storage.is_none().then(|| beside_first_member(store));
        let pod = PodSpec {
            volumes: Some(volumes),
            restart_policy: Some(restart_policy.to_owned()),
            affinity,
            ..store.base_pod()
        };
        let mut template = PodTemplateSpec { metadata: Some(metadata), spec: Some(pod) };
        if let Some(storage) = &target.object_storage {
            // An older client takes the URL for a relative path. In the image's writable working directory, it would
            // report a complete backup that is deleted with the pod.
            container.working_dir = Some("/".to_owned());
            bucket::grant(storage, &mut container, &mut template);
        }
        template.spec.get_or_insert_default().containers.push(container);
        template
    }
}
