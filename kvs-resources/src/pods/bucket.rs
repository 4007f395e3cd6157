//! Gives one container of a pod access to a bucket.
//!
//! Invariant: no other container of the pod gets the keys.

use k8s_openapi::api::core::v1::{
    Container, EnvVar, EnvVarSource, KeyToPath, PodSpec, PodTemplateSpec, SecretKeySelector, SecretVolumeSource, Volume,
};
use kvs_protocol::kubernetes::layout::BUCKET_CA_MOUNT;

use crate::crd::{ObjectStorage, SecretKeyRef, StorageProvider};
use crate::pod_layout::{BACKUP_VOLUME, CA_KEY, mount_read_only, secret_volume};

/// The volume and the mount path of the credentials.
const KEYS_VOLUME: &str = "kvs-bucket-keys";
const KEYS_MOUNT: &str = "/etc/kvs-bucket-keys";

/// What a pod does with a target.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    /// The pod only reads.
    Read,
    /// The pod reads and writes.
    Write,
    /// The pod starts even if a Secret of the target is missing.
    WriteIfPossible,
}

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

/// The keys that the Secret with the credentials must have.
pub fn required_keys(storage: &ObjectStorage) -> &'static [&'static str] {
    Names::of(storage).required_keys
}

/// Gives `container` access to the bucket. The caller adds the container to `template` afterwards.
pub fn grant(storage: &ObjectStorage, access: Access, container: &mut Container, template: &mut PodTemplateSpec) {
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
    let is_optional = access == Access::WriteIfPossible;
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
        for key in names.keys() {
            variables.push(from_secret(&secret.name, key, is_optional || Some(key) == names.session_key));
        }
    }
    if let Some(ca) = ca_secret_ref {
        container.volume_mounts.get_or_insert_default().push(mount_read_only(BACKUP_VOLUME, BUCKET_CA_MOUNT));
        pod.volumes.get_or_insert_default().push(ca_volume(ca, is_optional));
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
pub fn mount_keys(storage: &ObjectStorage, pod: &mut PodSpec) {
    let (Some(secret), [container]) = (&storage.credentials_secret_ref, &mut pod.containers[..]) else { return };
    let items: Vec<_> = Names::of(storage).keys().map(|key| (key, key)).collect();
    let mut volume = secret_volume(KEYS_VOLUME, &secret.name, &items);
    volume.secret.get_or_insert_default().optional = Some(true);
    pod.volumes.get_or_insert_default().push(volume);
    container.volume_mounts.get_or_insert_default().push(mount_read_only(KEYS_VOLUME, KEYS_MOUNT));
    let (name, value) = ("KVS_BUCKET_KEYS_DIR".to_owned(), Some(KEYS_MOUNT.to_owned()));
    container.env.get_or_insert_default().push(EnvVar { name, value, value_from: None });
}

fn from_secret(secret: &str, key: &str, is_optional: bool) -> EnvVar {
    let optional = Some(is_optional);
    let secret_key_ref = Some(SecretKeySelector { name: secret.to_owned(), key: key.to_owned(), optional });
    let value_from = Some(EnvVarSource { secret_key_ref, ..EnvVarSource::default() });
    EnvVar { name: key.to_owned(), value: None, value_from }
}

fn ca_volume(SecretKeyRef { name, key }: &SecretKeyRef, is_optional: bool) -> Volume {
    let secret = SecretVolumeSource {
        secret_name: Some(name.clone()),
        items: Some(vec![KeyToPath { key: key.clone(), path: CA_KEY.to_owned(), mode: None }]),
        // Certificates are public.
        default_mode: Some(0o444),
        optional: Some(is_optional),
    };
    Volume { name: BACKUP_VOLUME.to_owned(), secret: Some(secret), ..Volume::default() }
}
