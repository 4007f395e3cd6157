//! Gives one container of a pod access to a bucket, and checks the Secrets that this access needs. Backup Jobs and the
//! init container of a restore use it.
//!
//! Invariants: no other container of the pod gets the keys. Every reference to a Secret is optional, because the
//! init container of a restored store runs again when its node restarts, and the Secret may be deleted by then. The
//! operator therefore calls [`check`] before it creates a pod.

use k8s_openapi::api::core::v1::{
    Container, EnvVar, EnvVarSource, KeyToPath, PodSpec, PodTemplateSpec, Secret, SecretKeySelector,
    SecretVolumeSource, Volume,
};
use kvs_protocol::kubernetes::layout::BUCKET_CA_MOUNT;

use crate::crd::{ObjectStorage, SecretKeyRef, StorageProvider};
use crate::error::Error;
use crate::pod_layout::{BACKUP_VOLUME, CA_KEY, mount_read_only, secret_volume};
use crate::problem::Problem;
use crate::runtime::cluster::Cluster;

/// The volume and the mount path of the credentials.
const KEYS_VOLUME: &str = "kvs-bucket-keys";
const KEYS_MOUNT: &str = "/etc/kvs-bucket-keys";

/// The names that differ between the providers.
struct Names {
    /// The environment variable with the URL of the service.
    endpoint: &'static str,
    /// The keys of the Secret with the credentials. The environment variables have the same names.
    required_keys: &'static [&'static str],
    /// The key that only temporary credentials have.
    session_key: Option<&'static str>,
    /// The label without which a pod gets no identity.
    identity_label: Option<&'static str>,
    /// The pod annotation that lists the containers that get no token of the identity, and its separator.
    without_identity: Option<(&'static str, &'static str)>,
}

const S3: Names = Names {
    endpoint: "AWS_ENDPOINT_URL",
    required_keys: &["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"],
    session_key: Some("AWS_SESSION_TOKEN"),
    identity_label: None,
    without_identity: Some(("eks.amazonaws.com/skip-containers", ",")),
};
const AZURE: Names = Names {
    endpoint: "AZURE_STORAGE_ENDPOINT",
    required_keys: &["AZURE_STORAGE_ACCOUNT_KEY"],
    session_key: None,
    identity_label: Some("azure.workload.identity/use"),
    without_identity: Some(("azure.workload.identity/skip-containers", ";")),
};
const GOOGLE: Names = Names {
    endpoint: "GOOGLE_BASE_URL",
    required_keys: &["GOOGLE_SERVICE_ACCOUNT_KEY"],
    session_key: None,
    identity_label: None,
    without_identity: None,
};

impl Names {
    fn of(storage: &ObjectStorage) -> Self {
        match storage.provider.unwrap_or_default() {
            StorageProvider::S3 => S3,
            StorageProvider::Azure => AZURE,
            StorageProvider::Google => GOOGLE,
        }
    }

    fn keys(&self) -> impl Iterator<Item = &'static str> {
        self.required_keys.iter().copied().chain(self.session_key)
    }
}

/// Gives `container` access to the bucket. The caller adds the container to `template` afterwards.
pub(crate) fn grant(storage: &ObjectStorage, container: &mut Container, template: &mut PodTemplateSpec) {
    let ObjectStorage {
        provider: _,
        storage_account,
        bucket: _,
        path: _,
        endpoint,
        region,
        credentials_secret_ref,
        service_account_name,
        ca_secret_ref,
    } = storage;
    let names = Names::of(storage);
    let (pod, variables) = (template.spec.get_or_insert_default(), container.env.get_or_insert_default());
    let ca_file = ca_secret_ref.as_ref().map(|_| format!("{BUCKET_CA_MOUNT}/{CA_KEY}"));
    for (name, value) in [
        (names.endpoint, endpoint),
        ("AZURE_STORAGE_ACCOUNT_NAME", storage_account),
        ("AWS_REGION", region),
        ("AWS_CA_BUNDLE", &ca_file),
    ] {
        variables.extend(value.is_some().then(|| EnvVar {
            name: name.to_owned(),
            value: value.clone(),
            value_from: None,
        }));
    }
    if let Some(secret) = credentials_secret_ref {
        variables.extend(names.keys().map(|key| from_secret(&secret.name, key)));
    }
    if let Some(ca) = ca_secret_ref {
        container.volume_mounts.get_or_insert_default().push(mount_read_only(BACKUP_VOLUME, BUCKET_CA_MOUNT));
        pod.volumes.get_or_insert_default().push(ca_volume(ca));
    }
    let Some(account) = service_account_name else { return };
    pod.service_account_name = Some(account.clone());
    let others = pod.init_containers.iter().flatten().chain(&pod.containers);
    let others: Vec<&str> = others.map(|other| other.name.as_str()).collect();
    if let Some(label) = names.identity_label {
        template.metadata.get_or_insert_default().labels.get_or_insert_default().insert(label.into(), "true".into());
    }
    if let Some((annotation, separator)) = names.without_identity.filter(|_| !others.is_empty()) {
        let annotations = template.metadata.get_or_insert_default().annotations.get_or_insert_default();
        annotations.insert(annotation.to_owned(), others.join(separator));
    }
}

/// Also gives the only container of `pod` the credentials as files, which Kubernetes updates when the Secret changes.
pub(super) fn mount_keys(storage: &ObjectStorage, pod: &mut PodSpec) {
    let (Some(secret), [container]) = (&storage.credentials_secret_ref, &mut pod.containers[..]) else { return };
    let items: Vec<_> = Names::of(storage).keys().map(|key| (key, key)).collect();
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
    let credentials =
        storage.credentials_secret_ref.iter().map(|secret| (&secret.name, Names::of(storage).required_keys.to_vec()));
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
            problem_of("keys", S3.required_keys, Some(&secret), "shop")
        };
        assert_eq!(check(json!({"AWS_ACCESS_KEY_ID": "YQ==", "AWS_SECRET_ACCESS_KEY": "Yg=="})), None);
        for data in
            [json!({"AWS_ACCESS_KEY_ID": "YQ=="}), json!({"AWS_ACCESS_KEY_ID": "YQ==", "AWS_SECRET_ACCESS_KEY": ""})]
        {
            let problem = check(data).unwrap();
            assert!(problem.reason == "SecretKeyMissing" && problem.message.contains("AWS_SECRET_ACCESS_KEY"));
        }
        assert_eq!(problem_of("keys", S3.required_keys, None, "shop").unwrap().reason, "SecretMissing");
    }
}
