//! Defines the paths, ports, volumes and security settings that are common to the pods of stores and backups.
//!
//! Caution: changing a value here changes the pod template of every store. Upgrading the operator would then restart
//! all pods.

use k8s_openapi::api::core::v1::{
    Capabilities, KeyToPath, PersistentVolumeClaimVolumeSource, PodSecurityContext, PodSpec, SeccompProfile,
    SecretVolumeSource, SecurityContext, Volume, VolumeMount,
};
use kvs_protocol::kubernetes::layout;

/// The path of the server in its image.
pub const SERVER_BINARY: &str = "/kvs-server";
/// The mount path of the configuration.
pub const CONFIG_MOUNT: &str = "/etc/kvs";
/// The configuration's file name.
pub const CONFIG_FILE: &str = "config.yaml";
/// The name of the volume that holds the configuration.
pub const CONFIG_VOLUME: &str = "config";
/// The mount path of the token file.
pub const AUTH_MOUNT: &str = "/etc/kvs-auth";
/// The name of the token file.
pub const AUTH_FILE: &str = "tokens";
/// The name of the volume that holds the token file.
pub const AUTH_VOLUME: &str = "auth";
/// The mount path of the certificate and private key.
pub const TLS_MOUNT: &str = "/etc/kvs-tls";
/// The name of the volume that holds the certificate and private key.
pub const TLS_VOLUME: &str = "tls";
/// The mount path of the Secret with which the members authenticate each other.
pub const PEERS_MOUNT: &str = "/etc/kvs-peers";
/// The name of the volume that is mounted at `PEERS_MOUNT`.
pub const PEERS_VOLUME: &str = layout::PEERS_VOLUME;
/// The name of the Secret entry that holds the members' shared key. The mounted file has the same name.
pub const PEERS_KEY: &str = "key";
/// The configuration's file name for the members of a shard.
pub const SHARDS_CONFIG_FILE: &str = "shard.yaml";
/// The mount path of the Secret with which the shards authenticate each other. Its entry is `PEERS_KEY`.
pub const SHARDS_MOUNT: &str = "/etc/kvs-shards";
/// The name of the volume that is mounted at `SHARDS_MOUNT`.
pub const SHARDS_VOLUME: &str = "kvs-shards";
/// The key of the token in a Secret that the operator generates.
pub const GENERATED_TOKEN_KEY: &str = "token";
/// The key that `kubectl kvs rotate-token` adds to that Secret. If it exists, the servers load this list of tokens.
pub const TOKEN_LIST_KEY: &str = "tokens";
/// The operator adds this key to the ConfigMap when the members have formed their Raft group.
pub const FOUNDED_KEY: &str = "founded";
/// The key of the ConfigMap that exists once a single server has served.
pub const HAS_DATA_KEY: &str = "has-data";
/// The name of the data volume. The names of the data PVCs start with this name.
pub const DATA_VOLUME: &str = "data";
/// The mount path of the data volume.
pub const DATA_MOUNT: &str = layout::DATA_MOUNT;
/// The data directory. It is not the root of the volume, because a new ext4 file system contains a directory
/// `lost+found` there.
pub const DATA_DIRECTORY: &str = layout::DATA_DIRECTORY;
/// The name of the volume that holds the backups.
pub const BACKUP_VOLUME: &str = "kvs-backups";
/// The mount path of the backups.
pub const BACKUP_MOUNT: &str = layout::BACKUP_MOUNT;
/// The file for a container's termination message.
pub const TERMINATION_LOG: &str = layout::TERMINATION_LOG;

/// The server's container.
pub const SERVER_CONTAINER: &str = layout::SERVER_CONTAINER;
/// The init container that restores a backup.
pub const RESTORE_CONTAINER: &str = "kvs-restore";
/// The flag of that container for `archive.restoreIfEmpty`.
pub const RESTORE_IF_EMPTY_FLAG: &str = "--if-empty";
/// The container of the archiver.
pub const ARCHIVER_CONTAINER: &str = "kvs-archiver";
/// The container that makes a backup.
pub const BACKUP_CONTAINER: &str = "kvs-backup";

/// The name of the port for clients.
pub const CLIENT_PORT_NAME: &str = "client";
/// The name of the port for replication.
pub const PEER_PORT_NAME: &str = "peer";
/// The name of the port for health checks and metrics.
pub const ADMIN_PORT_NAME: &str = "admin";

/// The name of the TLS Secret entry that holds the server's certificate chain.
pub const CERTIFICATE_KEY: &str = "tls.crt";
/// The name of the TLS Secret entry that holds the private key.
pub const PRIVATE_KEY_KEY: &str = "tls.key";
/// The name of the TLS Secret entry that holds the CA certificates.
pub const CA_KEY: &str = "ca.crt";

/// The user id and group id of all images of this project.
pub const USER_ID: i64 = layout::USER_ID;
/// The permissions of files that are mounted from a Secret. The server can read the files because it runs in the pod's
/// group.
const SECRET_FILE_MODE: i32 = 0o440;

/// The security settings of each pod.
#[must_use]
pub(crate) fn pod_security() -> PodSecurityContext {
    PodSecurityContext {
        run_as_non_root: Some(true),
        run_as_user: Some(USER_ID),
        run_as_group: Some(USER_ID),
        fs_group: Some(USER_ID),
        // With the default policy, Kubernetes would change the owner of every file at each pod start. That takes
        // minutes on a large volume.
        fs_group_change_policy: Some("OnRootMismatch".to_owned()),
        seccomp_profile: Some(SeccompProfile { type_: "RuntimeDefault".to_owned(), localhost_profile: None }),
        ..PodSecurityContext::default()
    }
}

/// The security settings of each container.
#[must_use]
pub(crate) fn container_security() -> SecurityContext {
    SecurityContext {
        allow_privilege_escalation: Some(false),
        read_only_root_filesystem: Some(true),
        capabilities: Some(Capabilities { drop: Some(vec!["ALL".to_owned()]), add: None }),
        ..SecurityContext::default()
    }
}

/// Builds a volume that exposes keys of a Secret as files. Mount the whole volume, because Kubernetes does not update
/// files that are mounted individually.
#[must_use]
pub fn secret_volume(name: &str, secret: &str, items: &[(&str, &str)]) -> Volume {
    let item = |(key, path): &(&str, &str)| KeyToPath { key: (*key).to_owned(), path: (*path).to_owned(), mode: None };
    Volume {
        name: name.to_owned(),
        secret: Some(SecretVolumeSource {
            secret_name: Some(secret.to_owned()),
            items: Some(items.iter().map(item).collect()),
            default_mode: Some(SECRET_FILE_MODE),
            optional: None,
        }),
        ..Volume::default()
    }
}

/// Builds the backup volume from the PVC named `claim`.
#[must_use]
pub fn backup_volume(claim: &str) -> Volume {
    Volume {
        name: BACKUP_VOLUME.to_owned(),
        persistent_volume_claim: Some(PersistentVolumeClaimVolumeSource {
            claim_name: claim.to_owned(),
            read_only: None,
        }),
        ..Volume::default()
    }
}

/// A writable mount.
#[must_use]
pub fn mount(volume: &str, path: &str) -> VolumeMount {
    VolumeMount { name: volume.to_owned(), mount_path: path.to_owned(), ..VolumeMount::default() }
}

/// A read-only mount.
#[must_use]
pub fn mount_read_only(volume: &str, path: &str) -> VolumeMount {
    VolumeMount { read_only: Some(true), ..mount(volume, path) }
}

/// Whether a pod has the list of tokens in the generated Secret with this name.
#[must_use]
pub fn mounts_token_list(pod: &PodSpec, name: &str) -> bool {
    let secrets = pod.volumes.iter().flatten().filter_map(|volume| volume.secret.as_ref());
    let generated = secrets.filter(|secret| secret.secret_name.as_deref() == Some(name));
    generated.flat_map(|secret| secret.items.iter().flatten()).any(|item| item.key == TOKEN_LIST_KEY)
}
