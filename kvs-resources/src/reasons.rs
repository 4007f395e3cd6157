//! Defines the reasons and types of conditions that the operator writes and `kubectl kvs` reads. A newer operator may
//! have further reasons, so a reader must accept unknown ones. [`ConditionType`](crate::crd::ConditionType) has the types
//! that every store has.

/// Whether the archive keeps up. It is also the reason if it does.
pub const ARCHIVING: &str = "Archiving";
/// Whether a standby keeps up. It is also the reason if it does.
pub const FOLLOWING: &str = "Following";
/// Whether a KvsBackup is complete.
pub const COMPLETE: &str = "Complete";
/// Whether a KvsBackup has failed.
pub const FAILED: &str = "Failed";

/// The first words of a message of [`ARCHIVING`] whose cause is not in the archiver's log.
pub const ARCHIVER_NOT_RUNNING: &str = "The archiver's pod does not run";

/// A write to the API server has failed.
pub const APPLY_FAILED: &str = "ApplyFailed";
/// The archive lacks the present data.
pub const ARCHIVE_HALTED: &str = "ArchiveHalted";
/// The archive lacks the last writes.
pub const ARCHIVE_LATE: &str = "ArchiveLate";
/// The archiver of the present spec has not reported yet, or is about to catch up.
pub const ARCHIVER_STARTING: &str = "ArchiverStarting";
/// Several backups or points of an archive could be meant.
pub const BACKUP_AMBIGUOUS: &str = "BackupAmbiguous";
/// The backup to restore is damaged.
pub const BACKUP_DAMAGED: &str = "BackupDamaged";
/// The target already had the backup.
pub const BACKUP_FOUND: &str = "BackupFound";
/// The backup has shards, and the store has none.
pub const BACKUP_HAS_SHARDS: &str = "BackupHasShards";
/// The certificate has expired.
pub const CERTIFICATE_EXPIRED: &str = "CertificateExpired";
/// The private key is that of another certificate.
pub const CERTIFICATE_MISMATCH: &str = "CertificateMismatch";
/// The certificate can't be read.
pub const CERTIFICATE_UNUSABLE: &str = "CertificateUnusable";
/// A server refuses its settings.
pub const CONFIGURATION_REFUSED: &str = "ConfigurationRefused";
/// A node can't start a container.
pub const CONTAINER_NOT_STARTED: &str = "ContainerNotStarted";
/// A container keeps crashing without a known cause.
pub const CRASH_LOOP: &str = "CrashLoop";
/// The CRD is older than the operator.
pub const DEFINITION_OLD: &str = "DefinitionOld";
/// A volume has grown, but its file system has not.
pub const FILE_SYSTEM_RESIZE_PENDING: &str = "FileSystemResizePending";
/// A volume can't grow.
pub const GROWTH_REFUSED: &str = "GrowthRefused";
/// The store is sealed.
pub const HANDED_OVER: &str = "HandedOver";
/// No member runs, as the spec requires.
pub const HIBERNATED: &str = "Hibernated";
/// A node can't pull an image.
pub const IMAGE_PULL_FAILED: &str = "ImagePullFailed";
/// The operator does not support the release of a store's image.
pub const IMAGE_TOO_OLD: &str = "ImageTooOld";
/// Acknowledged data is damaged.
pub const LOG_CORRUPTED: &str = "LogCorrupted";
/// Most members run in one zone.
pub const MAJORITY_IN_ONE_ZONE: &str = "MajorityInOneZone";
/// The store has no `auth.mode`, and has stayed open because it existed before.
pub const NO_AUTHENTICATION: &str = "NoAuthentication";
/// Most members have lost their data.
pub const MAJORITY_LOST: &str = "MajorityLost";
/// Most members run on one node.
pub const MAJORITY_ON_ONE_NODE: &str = "MajorityOnOneNode";
/// The store is not paused.
pub const MANAGED: &str = "Managed";
/// Members can't reach each other.
pub const MEMBER_UNREACHABLE: &str = "MemberUnreachable";
/// The Secret of the members was deleted.
pub const MEMBERS_SECRET_MISSING: &str = "MembersSecretMissing";
/// A move of slots makes no progress.
pub const MOVE_STUCK: &str = "MoveStuck";
/// Slots move between shards.
pub const MOVING_SLOTS: &str = "MovingSlots";
/// The certificate lacks a name of the store.
pub const NAME_NOT_IN_CERTIFICATE: &str = "NameNotInCertificate";
/// The archive has no time that can be restored yet.
pub const NO_BASE: &str = "NoBase";
/// The group has no leader.
pub const NO_LEADER: &str = "NoLeader";
/// A PVC has no storage class.
pub const NO_STORAGE_CLASS: &str = "NoStorageClass";
/// A deleted pod is on a node that does not respond.
pub const NODE_LOST: &str = "NodeLost";
/// The node of a pod does not respond.
pub const NODE_SILENT: &str = "NodeSilent";
/// Clients outside of the cluster need no authentication.
pub const OPEN_TO_NETWORK: &str = "OpenToNetwork";
/// A container was killed at its memory limit.
pub const OUT_OF_MEMORY: &str = "OutOfMemory";
/// A deleted pod outlives its grace period.
pub const POD_NOT_STOPPING: &str = "PodNotStopping";
/// The API server rejects a pod.
pub const POD_REFUSED: &str = "PodRefused";
/// A restore in place has lost its annotation.
pub const RESTORE_ANNOTATION_LOST: &str = "RestoreAnnotationLost";
/// No command continues a restore in place.
pub const RESTORE_INTERRUPTED: &str = "RestoreInterrupted";
/// A Job of a restore in place has failed, or can't run.
pub const RESTORE_STUCK: &str = "RestoreStuck";
/// The members are stopped while their data is replaced.
pub const RESTORING_IN_PLACE: &str = "RestoringInPlace";
/// A Secret lacks a key.
pub const SECRET_KEY_MISSING: &str = "SecretKeyMissing";
/// A Secret does not exist.
pub const SECRET_MISSING: &str = "SecretMissing";
/// A server has exited with an error.
pub const SERVER_FAILED: &str = "ServerFailed";
/// A further shard is degraded.
pub const SHARD_DEGRADED: &str = "ShardDegraded";
/// The Secret of the shards was deleted.
pub const SHARDS_SECRET_MISSING: &str = "ShardsSecretMissing";
/// No shard serves some slots.
pub const SLOTS_WITHOUT_OWNER: &str = "SlotsWithoutOwner";
/// The store makes no progress.
pub const STALLED: &str = "Stalled";
/// A standby can't follow.
pub const STANDBY_FAILING: &str = "StandbyFailing";
/// A standby lacks the last writes.
pub const STANDBY_LATE: &str = "StandbyLate";
/// An fsync has failed.
pub const STORE_POISONED: &str = "StorePoisoned";
/// The store does not continue the data in its archive or its backups.
pub const STORE_REPLACED: &str = "StoreReplaced";
/// The archive can't restore the time.
pub const TIME_NOT_ARCHIVED: &str = "TimeNotArchived";
/// The token can't be used.
pub const TOKEN_UNUSABLE: &str = "TokenUnusable";
/// All members have loaded the tokens. It is also the type of that condition.
pub const TOKENS_LOADED: &str = "TokensLoaded";
/// No node can run a pod.
pub const UNSCHEDULABLE: &str = "Unschedulable";
/// A volume is full.
pub const VOLUME_FULL: &str = "VolumeFull";
/// A PVC has another class or size than the spec asks for.
pub const VOLUMES_DIFFER: &str = "VolumesDiffer";
/// The data is that of another engine.
pub const WRONG_ENGINE: &str = "WrongEngine";
