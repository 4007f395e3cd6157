//! Describes a pod that runs `kvs-client` between a store and a volume or a bucket: the pod of a backup, or the archiver.
//! This module is pure.
//!
//! Invariant: the pod has the labels of a backup, so the store's NetworkPolicy admits it.

use kvs_resources::pods::{Access, JobPod, Size};

use super::validate::ValidStore;
use crate::crd::BackupTarget;
use crate::names;
use crate::pod_layout::{AUTH_FILE, AUTH_MOUNT, CERTIFICATE_KEY, PRIVATE_KEY_KEY, TLS_MOUNT};

/// The path of the client in the server's image.
pub(crate) const CLIENT_BINARY: &str = "/kvs-client";
/// The label with the name of a StatefulSet's pod.
const POD_NAME: &str = "statefulset.kubernetes.io/pod-name";
/// How long the client waits for the server's next response, in seconds.
const RESPONSE_TIMEOUT_SECONDS: u32 = 60;

/// What the client connects.
pub(crate) struct ClientPod<'a> {
    pub(crate) store: &'a ValidStore,
    pub(crate) target: &'a BackupTarget,
    /// The key of the TLS Secret with which the client verifies the server.
    pub(crate) trusted: &'a str,
}

impl<'a> ClientPod<'a> {
    /// The flags with which the client reaches the store.
    pub(crate) fn flags(&self) -> Vec<String> {
        let Self { store, trusted, .. } = self;
        let mut flags = vec![
            format!("--addr={}:{}", store.host(), store.service_port()),
            format!("--timeout={RESPONSE_TIMEOUT_SECONDS}"),
            "--output=json".to_owned(),
        ];
        flags.extend(store.token_secret.iter().map(|_| format!("--token-file={AUTH_MOUNT}/{AUTH_FILE}")));
        if let Some(tls) = store.tls.as_ref().filter(|_| store.requires_tls()) {
            flags.push(format!("--tls-ca={TLS_MOUNT}/{trusted}"));
            flags.push(format!("--tls-server-name={}", store.host()));
            if tls.is_mutual {
                flags.push(format!("--tls-cert={TLS_MOUNT}/{CERTIFICATE_KEY}"));
                flags.push(format!("--tls-key={TLS_MOUNT}/{PRIVATE_KEY_KEY}"));
            }
        }
        flags
    }

    /// A pod with access to the store's Secrets and to the target. `container` is the name of its container.
    pub(crate) fn pod(&self, container: &str, command: Vec<String>, size: Size) -> JobPod<'a> {
        let Self { store, target, trusted } = *self;
        // Without the certificate, the archiver keeps running while the members get TLS.
        let for_client = ValidStore { tls: store.tls.clone().filter(|_| store.requires_tls()), ..store.clone() };
        let secrets = for_client.secret_volumes(&[trusted], &[CERTIFICATE_KEY, PRIVATE_KEY_KEY]);
        let pod = JobPod::new(&store.spec, container, &store.image, command, size)
            .with_labels(names::labels(&store.name))
            .with_labels(names::backup_selector_labels(&store.name))
            .with_volumes(secrets, for_client.secret_mounts())
            .with_target(target, Access::WriteIfPossible);
        if target.object_storage.is_some() {
            return pod;
        }
        // A new PVC is bound where its first pod runs, and a restore in place mounts it with the volume of a member.
        pod.beside(POD_NAME, names::member(&store.name, 0))
    }
}
