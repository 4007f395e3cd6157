//! Tests that the public names of version 0.6.0 that are defined in kvs-resources still resolve in kvs-operator.
//! cargo-semver-checks does not follow such re-exports. A missing name fails the compilation.
#![allow(unused_imports, reason = "the imports are the test")]

mod crd {
    use kvs_operator::crd::{
        AddressBlock, Archive, Auth, AuthMode, BackupDirectory, BackupRef, BackupTarget, BackupVolume, Bootstrap,
        Cache, ClaimRetention, CommonMetadata, ConcurrencyPolicy, ConditionType, DesiredState, Disruption,
        DisruptionBudget, Endpoints, EngineConfig, ImagePullPolicy, IpFamilyPolicy, IssuerKind, IssuerRef, Keep,
        KvsBackup, KvsBackupSchedule, KvsBackupScheduleSpec, KvsBackupScheduleStatus, KvsBackupSpec, KvsBackupStatus,
        KvsStore, KvsStoreSpec, KvsStoreStatus, Limits, LogLevel, Logging, Member, MemberRole, Monitoring, NetworkPeer,
        NetworkPolicyMode, NetworkPolicyOptions, ObjectStorage, OverlayMetadata, PodMonitorMode, PodTemplateOverlay,
        ReconcilePolicy, Replication, Resources, RestoreInPlace, Restored, RetentionPolicy, RolloutMode, Scheduling,
        SecretKeyRef, SecretRef, ServiceOptions, ServiceType, ShardOf, ShardStatus, ShardsStatus, Spread, Storage,
        StorageProvider, StorageStatus, StoreRef, SyncPolicy, ThreadPool, Tls, TlsMode, TlsStatus, TrafficPolicy,
        UpdateOptions, UpdateStrategy, UserIds, definitions_yaml, find_condition, store_values_schema,
    };
}

mod names {
    use kvs_operator::names::{
        ALL_CHILDREN, APPLIED_HASH, BACKUP, BACKUP_JOB_UID, BACKUP_SCHEDULE, CONFIG_HASH, DATA_VOLUME, FOUNDED,
        INSTANCE, MANAGED_BY, MANAGED_SELECTOR, MEMBERS, MOST_MEMBERS, OPERATOR, RESTORE_CONTAINER, SCHEDULED_AT,
        SERVER_CONTAINER, STORE, TEMPLATE_HASH, backup_selector_labels, claim, claim_of_member, config_map,
        is_object_name, labels, member, owner_reference, peers_secret, peers_service, pod_selector,
        retained_label_patch, retained_labels, selector, selector_labels, service_account, tls_secret,
    };
}

mod pod_layout {
    use kvs_operator::pod_layout::{
        ADMIN_PORT_NAME, AUTH_FILE, AUTH_MOUNT, AUTH_VOLUME, BACKUP_CONTAINER, BACKUP_MOUNT, BACKUP_VOLUME, CA_KEY,
        CERTIFICATE_KEY, CLIENT_PORT_NAME, CONFIG_FILE, CONFIG_MOUNT, CONFIG_VOLUME, DATA_DIRECTORY, DATA_MOUNT,
        DATA_VOLUME, FOUNDED_KEY, PEER_PORT_NAME, PEERS_KEY, PEERS_MOUNT, PEERS_VOLUME, PRIVATE_KEY_KEY,
        RESTORE_CONTAINER, SERVER_BINARY, SERVER_CONTAINER, TERMINATION_LOG, TLS_MOUNT, TLS_VOLUME, backup_volume,
        container_security, mount, mount_read_only, pod_security, secret_volume,
    };
}

mod quantity {
    use kvs_operator::quantity::{Amount, NotAQuantity, capacity};
}

mod group {
    use kvs_operator::store::group::{Group, GroupMember};
}

#[test]
fn the_operator_exports_the_types_of_kvs_resources() {
    assert_eq!(kvs_operator::crd::KvsStoreSpec::default(), kvs_resources::crd::KvsStoreSpec::default());
}
