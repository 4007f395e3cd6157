//! Defines the paths and names that both the operator's pods and the Jobs of `kubectl kvs` have.
//!
//! Caution: changing a value here changes the pod template of every store, and so restarts all pods.

/// The server's container.
pub const SERVER_CONTAINER: &str = "kvs-server";
/// The mount path of a member's volume.
pub const DATA_MOUNT: &str = "/var/lib/kvs";
/// The data directory on that volume.
pub const DATA_DIRECTORY: &str = "/var/lib/kvs/data";
/// The mount path of a PVC with backups.
pub const BACKUP_MOUNT: &str = "/backups";
/// The mount path of the CA certificates of a bucket's endpoint.
pub const BUCKET_CA_MOUNT: &str = "/etc/kvs-bucket";
/// The volume with the Secret of the members.
pub const PEERS_VOLUME: &str = "kvs-peers";
/// The file from which Kubernetes reads a container's termination message.
pub const TERMINATION_LOG: &str = "/dev/termination-log";
/// The user id and group id of the images.
pub const USER_ID: i64 = 65532;
