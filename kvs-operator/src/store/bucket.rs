//! Gives one container of a pod access to a bucket, and checks the Secrets that this access needs. Backup Jobs and the
//! init container of a restore use it.
//!
//! Invariants: no other container of the pod gets the credentials. Every reference to a Secret is optional, because the
//! init container of a restored store runs again when its node restarts, and the Secret may be deleted by then. The
//! operator therefore calls [`check`] before it creates a pod.

use k8s_openapi::api::core::v1::{
    Container, EnvVar, EnvVarSource, KeyToPath, PodSpec, PodTemplateSpec, Secret, SecretKeySelector,
    SecretVolumeSource, Volume,
};
use kvs_protocol::kubernetes::layout::BUCKET_CA_MOUNT;

use crate::crd::{ObjectStorage, SecretKeyRef};
use crate::error::Error;
use crate::pod_layout::{BACKUP_VOLUME, CA_KEY, mount_read_only, secret_volume};
use crate::problem::Problem;
use crate::runtime::cluster::Cluster;

/// The required keys of the Secret with the credentials. The environment variables have the same names.
const REQUIRED_KEYS: [&str; 2] = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"];
/// The key that only temporary credentials have.
const SESSION_KEY: &str = "AWS_SESSION_TOKEN";
/// The volume and the mount path of the credentials.
const KEYS_VOLUME: &str = "kvs-bucket-keys";
const KEYS_MOUNT: &str = "/etc/kvs-bucket-keys";
/// The pod annotation that lists the containers to which Amazon EKS gives no token of the pod's identity.
const WITHOUT_IDENTITY: &str = "eks.amazonaws.com/skip-containers";

/// Gives `container` access to the bucket. The caller adds the container to `template` afterwards.
pub(crate) fn grant(storage: &ObjectStorage, container: &mut Container, template: &mut PodTemplateSpec) {
    let ObjectStorage {
        bucket: _,
        path: _,
        endpoint,
        region,
        credentials_secret_ref,
        service_account_name,
        ca_secret_ref,
    } = storage;
    let (pod, variables) = (template.spec.get_or_insert_default(), container.env.get_or_insert_default());
    let ca_file = ca_secret_ref.as_ref().map(|_| format!("{BUCKET_CA_MOUNT}/{CA_KEY}"));
    for (name, value) in [("AWS_ENDPOINT_URL", endpoint), ("AWS_REGION", region), ("AWS_CA_BUNDLE", &ca_file)] {
        variables.extend(value.is_some().then(|| EnvVar {
            name: name.to_owned(),
            value: value.clone(),
            value_from: None,
        }));
    }
    if let Some(secret) = credentials_secret_ref {
        variables.extend(REQUIRED_KEYS.into_iter().chain([SESSION_KEY]).map(|key| from_secret(&secret.name, key)));
    }
    if let Some(ca) = ca_secret_ref {
        container.volume_mounts.get_or_insert_default().push(mount_read_only(BACKUP_VOLUME, BUCKET_CA_MOUNT));
        pod.volumes.get_or_insert_default().push(ca_volume(ca));
    }
    let Some(account) = service_account_name else { return };
    pod.service_account_name = Some(account.clone());
    let others = pod.init_containers.iter().flatten().chain(&pod.containers);
    let others: Vec<&str> = others.map(|other| other.name.as_str()).collect();
    if !others.is_empty() {
        let annotations = template.metadata.get_or_insert_default().annotations.get_or_insert_default();
        annotations.insert(WITHOUT_IDENTITY.to_owned(), others.join(","));
    }
}

/// Also gives the only container of `pod` the credentials as files, which Kubernetes updates when the Secret changes.
pub(super) fn mount_keys(storage: &ObjectStorage, pod: &mut PodSpec) {
    let (Some(secret), [container]) = (&storage.credentials_secret_ref, &mut pod.containers[..]) else { return };
    let items: Vec<_> = REQUIRED_KEYS.into_iter().chain([SESSION_KEY]).map(|key| (key, key)).collect();
    let mut volume = secret_volume(KEYS_VOLUME, &secret.name, &items);
    volume.secret.get_or_insert_default().optional = Some(true);
    pod.volumes.get_or_insert_default().push(volume);
    container.volume_mounts.get_or_insert_default().push(mount_read_only(KEYS_VOLUME, KEYS_MOUNT));
    let (name, value) = ("KVS_BUCKET_KEYS_DIR".to_owned(), Some(KEYS_MOUNT.to_owned()));
    container.env.get_or_insert_default().push(EnvVar { name, value, value_from: None });
}

/// Whether a pod has the volume of [`mount_keys`].
pub(super) fn has_keys_mounted(pod: &PodSpec) -> bool {
    pod.volumes.iter().flatten().any(|volume| volume.name == KEYS_VOLUME)
}

fn from_secret(secret: &str, key: &str) -> EnvVar {
    let secret_key_ref = Some(SecretKeySelector { name: secret.to_owned(), key: key.to_owned(), optional: Some(true) });
    let value_from = Some(EnvVarSource { secret_key_ref, ..EnvVarSource::default() });
    EnvVar { name: key.to_owned(), value: None, value_from }
}

fn ca_volume(SecretKeyRef { name, key }: &SecretKeyRef) -> Volume {
    let secret = SecretVolumeSource {
        secret_name: Some(name.clone()),
        items: Some(vec![KeyToPath { key: key.clone(), path: CA_KEY.to_owned(), mode: None }]),
        // Certificates are public.
        default_mode: Some(0o444),
        optional: Some(true),
    };
    Volume { name: BACKUP_VOLUME.to_owned(), secret: Some(secret), ..Volume::default() }
}

/// Returns a problem if a Secret of `storage`, or one of its keys, is missing.
///
/// # Errors
/// When the API server does not respond.
pub(crate) async fn check(
    cluster: &Cluster,
    namespace: &str,
    storage: &ObjectStorage,
) -> Result<Option<Problem>, Error> {
    let credentials = storage.credentials_secret_ref.iter().map(|secret| (&secret.name, REQUIRED_KEYS.to_vec()));
    let ca = storage.ca_secret_ref.iter().map(|secret| (&secret.name, vec![secret.key.as_str()]));
    let wanted: Vec<_> = credentials.chain(ca).collect();
    for (name, keys) in wanted {
        let secret = match cluster.objects::<Secret>(namespace).get(name).await {
            // The kubelet can read the Secret even if the operator can't.
            Err(error) if error.is_refusal() => continue,
            secret => secret?,
        };
        if let Some(problem) = problem_of(name, &keys, secret.as_ref(), &storage.bucket) {
            return Ok(Some(problem));
        }
    }
    Ok(None)
}

fn problem_of(name: &str, keys: &[&str], secret: Option<&Secret>, bucket: &str) -> Option<Problem> {
    let Some(secret) = secret else {
        let keys = keys.join(" and ");
        let message =
            format!("Secret {name} for bucket {bucket} does not exist; create it in this namespace with {keys}");
        return Some(Problem::blocks("SecretMissing", message));
    };
    let has = |key: &str| secret.data.as_ref().and_then(|data| data.get(key)).is_some_and(|value| !value.0.is_empty());
    let key = keys.iter().find(|key| !has(key))?;
    Some(Problem::blocks("SecretKeyMissing", format!("Secret {name} for bucket {bucket} has no key {key}; add it")))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_missing_secret_or_key_is_named() {
        let check = |data| {
            let secret = serde_json::from_value(json!({"metadata": {}, "data": data})).unwrap();
            problem_of("keys", &REQUIRED_KEYS, Some(&secret), "shop")
        };
        assert_eq!(check(json!({"AWS_ACCESS_KEY_ID": "YQ==", "AWS_SECRET_ACCESS_KEY": "Yg=="})), None);
        for data in
            [json!({"AWS_ACCESS_KEY_ID": "YQ=="}), json!({"AWS_ACCESS_KEY_ID": "YQ==", "AWS_SECRET_ACCESS_KEY": ""})]
        {
            let problem = check(data).unwrap();
            assert!(problem.reason == "SecretKeyMissing" && problem.message.contains("AWS_SECRET_ACCESS_KEY"));
        }
        assert_eq!(problem_of("keys", &REQUIRED_KEYS, None, "shop").unwrap().reason, "SecretMissing");
    }
}
