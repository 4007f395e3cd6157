//! Defines the custom resource `KvsStore`. `KvsBackup` is in `crd/backup.rs`, and `KvsBackupSchedule` is in
//! `crd/schedule.rs`. `kvs-operator crd` generates the CRDs from these types.
//!
//! Invariants: the operator uses every field. Every default satisfies the validation rules of its object. The message
//! of each rule tells the user what to do.

#![allow(unreachable_pub, reason = "the schema derive makes private copies of public types and lints them")]

mod archive;
mod auth;
mod backup;
mod bootstrap;
mod cache;
mod common_metadata;
mod definition;
mod disruption;
mod engine_config;
mod lifecycle;
mod limits;
mod logging;
mod monitoring;
mod network_policy;
mod object_storage;
mod patterns;
mod pod_template;
mod replication;
mod resources;
mod schedule;
mod scheduling;
mod service;
mod shards;
mod status;
mod storage;
mod thread_pool;
mod tls;
mod update;
mod values;
mod values_schema;

use k8s_openapi::api::core::v1::LocalObjectReference;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{CustomResource, KubeSchema, ResourceExt};
use kvs_protocol::names::EngineName;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::reasons::{FOLLOWING, HANDED_OVER};

pub use archive::Archive;
pub use auth::{Auth, AuthMode, SecretKeyRef};
pub use backup::{BackupTarget, BackupVolume, KvsBackup, KvsBackupSpec, KvsBackupStatus, StoreRef};
pub use bootstrap::{BackupDirectory, BackupRef, Bootstrap};
pub use cache::Cache;
pub use common_metadata::CommonMetadata;
pub use definition::definitions_yaml;
pub use disruption::{Disruption, DisruptionBudget};
pub use engine_config::{EngineConfig, SyncPolicy};
pub use lifecycle::{DesiredState, ReconcilePolicy};
pub use limits::Limits;
pub use logging::{LogLevel, Logging};
pub use monitoring::{Monitoring, PodMonitorMode};
pub use network_policy::{AddressBlock, NetworkPeer, NetworkPolicyMode, NetworkPolicyOptions};
pub use object_storage::{ObjectStorage, SecretRef, StorageProvider};
pub use pod_template::{OverlayMetadata, PodTemplateOverlay, UserIds};
pub use replication::Replication;
pub use resources::Resources;
pub use schedule::{ConcurrencyPolicy, Keep, KvsBackupSchedule, KvsBackupScheduleSpec, KvsBackupScheduleStatus};
pub use scheduling::{Scheduling, Spread};
pub use service::{IpFamilyPolicy, ServiceOptions, ServiceType, TrafficPolicy};
pub use shards::{ShardOf, ShardStatus, ShardsStatus};
pub use status::{
    ConditionType, Endpoints, KvsStoreStatus, Member, MemberRole, RestoreInPlace, Restored, StorageStatus, TlsStatus,
    Warning, find_condition,
};
pub use storage::{ClaimRetention, RetentionPolicy, Storage};
pub use thread_pool::ThreadPool;
pub use tls::{IssuerKind, IssuerRef, Tls, TlsMode};
pub use update::{RolloutMode, UpdateOptions, UpdateStrategy};
pub use values_schema::store_values_schema;

/// Desired state of the KvsStore. All fields are optional.
#[derive(CustomResource, KubeSchema, Deserialize, Serialize, Clone, Debug, Default, PartialEq)]
#[cfg_attr(feature = "cel", kube(cel))]
#[kube(
    group = "kvs.aryavarth.io",
    version = "v1alpha1",
    kind = "KvsStore",
    plural = "kvsstores",
    singular = "kvsstore",
    shortname = "kvs",
    category = "aryavarth",
    namespaced,
    status = "KvsStoreStatus",
    derive = "PartialEq",
    doc = "A persistent key-value store served by kvs-server and managed by the Aryavarth KVS operator.",
    scale(
        spec_replicas_path = ".spec.replicas",
        status_replicas_path = ".status.replicas",
        label_selector_path = ".status.selector"
    ),
    selectable = ".spec.engine",
    printcolumn(name = "Engine", type_ = "string", json_path = ".spec.engine"),
    printcolumn(name = "Pool", type_ = "string", json_path = ".spec.threadPool.strategy"),
    printcolumn(name = "Desired", type_ = "integer", json_path = ".spec.replicas"),
    printcolumn(name = "Ready", type_ = "integer", json_path = ".status.readyReplicas"),
    printcolumn(name = "Status", type_ = "string", json_path = r#".status.conditions[?(@.type=="Ready")].reason"#),
    printcolumn(name = "Shards", type_ = "integer", json_path = ".spec.shards", priority = "1"),
    printcolumn(
        name = "Progress",
        type_ = "string",
        json_path = r#".status.conditions[?(@.type=="Progressing")].reason"#,
        priority = "1"
    ),
    printcolumn(name = "Storage", type_ = "string", json_path = ".status.storage.capacity", priority = "1"),
    printcolumn(name = "Version", type_ = "string", json_path = ".status.version", priority = "1"),
    printcolumn(
        name = "Message",
        type_ = "string",
        json_path = r#".status.conditions[?(@.type=="Ready")].message"#,
        priority = "1"
    ),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(name = "Archive", type_ = "string", json_path = r#".status.conditions[?(@.type=="Archiving")].reason"#),
    validation = Rule::new("size(self.metadata.name) <= 48").message(
        "metadata.name must be at most 48 characters, because the names of its pods and Services are made from it"
    ),
    validation = Rule::new("self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')").message(
        "metadata.name must begin with a letter and hold only a-z, 0-9 and '-', because a Service has this name"
    ),
    validation = shards::name_rule(),
    validation = shards::shard_rule(),
    validation = shards::removal_rule(),
    validation = bootstrap::standby_shards_rule(),
    validation = bootstrap::standby_archive_rule(),
    validation = bootstrap::removal_rule()
)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = Rule::new("!has(self.engineConfig) || !has(self.engineConfig.compactionThreshold) || self.engine == 'kvs'")
        .message("engineConfig.compactionThreshold may be set only when engine is kvs; sled compacts by itself")
)]
#[x_kube(
    validation = Rule::new("!has(self.engineConfig) || !has(self.engineConfig.cacheCapacity) || self.engine == 'sled'")
        .message("engineConfig.cacheCapacity may be set only when engine is sled; kvs leaves its cache to the system")
)]
#[x_kube(
    validation = Rule::new("!has(self.cache) || self.engine == 'kvs'").message("cache may be set only when engine is kvs")
)]
#[x_kube(
    validation = Rule::new("!has(self.bootstrap) || self.engine == 'kvs'")
        .message("bootstrap may be set only when engine is kvs; sled has no backup")
)]
#[x_kube(validation = Rule::new(
    "!has(self.archive) || self.engine == 'kvs' && (!has(self.engineConfig) || !has(self.engineConfig.syncPolicy) || self.engineConfig.syncPolicy.mode == 'always')"
).message("archive may be set only when engine is kvs and engineConfig.syncPolicy.mode is always, because it copies the Raft log"))]
#[x_kube(
    validation = Rule::new("self.replicas <= 1 || self.engine == 'kvs'")
        .message("replicas may be above 1 only when engine is kvs; sled has no replication")
)]
#[x_kube(validation = Rule::new(
    "self.replicas <= 1 || !has(self.engineConfig) || !has(self.engineConfig.syncPolicy) || self.engineConfig.syncPolicy.mode == 'always'"
).message("replicas may be above 1 only when engineConfig.syncPolicy.mode is always, so that no member forgets an acknowledged write"))]
#[x_kube(validation = Rule::new(
    "!has(self.shards) || !has(self.service) || !has(self.service.type) || self.service.type == 'ClusterIP'"
).message("shards needs service.type ClusterIP, because cluster clients are sent to the Service's name in the cluster"))]
#[x_kube(
    validation = Rule::new("!has(self.shards) || self.engine == 'kvs'")
        .message("shards may be set only when engine is kvs; sled has no replication")
)]
#[x_kube(validation = Rule::new(
    "!has(self.shards) || !has(self.engineConfig) || !has(self.engineConfig.syncPolicy) || self.engineConfig.syncPolicy.mode == 'always'"
).message("shards may be set only when engineConfig.syncPolicy.mode is always, so that no shard forgets which slots it owns"))]
#[x_kube(validation = Rule::new(
    "!has(self.shards) || !has(self.redeliver) || size(self.redeliver) == 0"
).message("redeliver does not work in a store with shards; remove it, or give the jobs their own store"))]
#[x_kube(validation = Rule::new(
    "has(self.shardOf) == has(oldSelf.shardOf) && (!has(self.shardOf) || self.shardOf.number == oldSelf.shardOf.number)"
).message("shardOf can't be added, removed or renumbered; change shards in the store that owns the shards"))]
#[x_kube(validation = Rule::new(
    "!has(self.bootstrap) || has(oldSelf.bootstrap) && self.bootstrap == oldSelf.bootstrap"
).message("bootstrap is immutable; set it when you create the store"))]
#[x_kube(validation = service::external_rule())]
pub struct KvsStoreSpec {
    /// Storage engine: kvs or sled. Immutable.
    #[serde(default)]
    #[x_kube(validation = Rule::new("self == oldSelf").message(
        "engine is immutable, because the formats on disk differ; create a new store and import the data"
    ))]
    pub engine: EngineName,

    /// Settings of the storage engine. Unset fields have the server's defaults. A change restarts the server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub engine_config: Option<EngineConfig>,

    /// Thread pool of the server. A change restarts the server.
    #[serde(default)]
    pub thread_pool: ThreadPool,

    /// Maximum size of a value, up to 64Mi. Defaults to a sixteenth of the memory limit, or a thirty-second with several
    /// replicas, and to at least 5Mi. A change restarts the server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "limits::max_value_bytes_schema")]
    pub max_value_bytes: Option<Quantity>,

    /// Maximum size of the changes of one Redis command, transaction or script, 1Mi to 128Mi. Defaults to an eighth of
    /// the memory limit, or a sixteenth with several replicas, from 16Mi to 64Mi. A change restarts the server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "limits::max_change_bytes_schema")]
    pub max_change_bytes: Option<Quantity>,

    /// Maximum time of a script, in milliseconds. Defaults to 5000. A change restarts the server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 100, max = 60_000))]
    pub max_script_ms: Option<i32>,

    /// If false, the servers refuse FLUSHALL, FLUSHDB and clear for all clients. A change restarts the server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub allow_flush: Option<bool>,

    /// The classes of keyspace notifications that are always on, as in Redis, such as KEA. A change restarts the server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(regex(pattern = r"^[Ag$lshzxeKEtdn]{1,14}$"))]
    pub notify_keyspace_events: Option<String>,

    /// If false, busy collections log whole pages, and long strings whole values. That is slower. A change restarts
    /// the server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub journals: Option<bool>,

    /// The keys that are evicted, roughly the oldest first, when the volume or the memory runs short. No other key is
    /// ever evicted. Needs the engine kvs. A change restarts the server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cache: Option<Cache>,

    /// The keys whose lengths are metrics, such as queue:default, or db1=celery for database 1. A key has no comma, no
    /// white space and no *. A change restarts the server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(
        length(max = 64),
        inner(length(max = 256), regex(pattern = r"^(db([0-9]|1[0-5])=[^,\s*\x00]+|[^,\s*=\x00]+)$"))
    )]
    pub queues: Option<Vec<String>>,

    /// Further queues whose popped jobs return unless they reach a worker, written as in `queues`. A trailing * names a
    /// prefix. With at most one shard, the jobs of the known libraries return by default; the item none turns that off.
    /// A change restarts the server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(
        length(max = 64),
        inner(
            length(max = 256),
            regex(pattern = r"^(db([0-9]|1[0-5])=[^,\s*\x00]*[^,\s\x00]|[^,\s*=\x00]*[^,\s=\x00])$")
        )
    )]
    pub redeliver: Option<Vec<String>>,

    /// Number of shards, 1 to 32, for clients of Redis Cluster. Each shard has `replicas` members and a part of the
    /// keys. Setting the field restarts the servers once; changing the number moves keys while the store serves.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 32))]
    pub shards: Option<i32>,

    /// Set by the operator in the KvsStores that it creates for the further shards of a store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shard_of: Option<ShardOf>,

    /// Limits for clients. Unset fields have the server's defaults. A change restarts the server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limits: Option<Limits>,

    /// Number of members, each with a full copy of the data: 1, 3 or 5. Three members tolerate the loss of one member,
    /// five members the loss of two.
    #[serde(default = "one_member")]
    #[x_kube(validation = Rule::new("self >= 1").message(
        "replicas must be 1, 3 or 5; to stop a store and keep its data, set desiredState: Hibernated"
    ))]
    #[x_kube(validation = Rule::new("self < 1 || self in [1, 3, 5]").message(
        "replicas must be 1, 3 or 5; an even number is no safer than the odd number below it"
    ))]
    pub replicas: i32,

    /// Replication between the members. Has no effect on a store that never had several members.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replication: Option<Replication>,

    /// Server image with a tag or a digest. Defaults to the image of the operator's version.
    #[serde(default, deserialize_with = "values::optional_name", skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    pub image: Option<String>,

    /// Image pull policy. Defaults to Always for the tag `latest` or no tag, otherwise to IfNotPresent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image_pull_policy: Option<ImagePullPolicy>,

    /// Secrets in the same namespace with the credentials for the image registry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "image_pull_secrets_schema")]
    pub image_pull_secrets: Option<Vec<LocalObjectReference>>,

    /// Storage of the data.
    #[serde(default)]
    pub storage: Storage,

    /// Backup to restore into a new store. It can't be added or changed, but it can be removed after the restore.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bootstrap: Option<Bootstrap>,

    /// Archive of all writes, from which the store can be restored to any second. Adding or removing the field
    /// restarts the servers once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archive: Option<Archive>,

    /// Resource requests and limits of the server container. A memory limit must be at least 32Mi.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resources: Option<Resources>,

    /// Resource requests and limits of the pods beside the members: the archiver, backups, and the Jobs and scratch
    /// stores of kubectl kvs. By default, they request 10m of CPU and 32Mi of memory, and have at most the limits of a member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub job_resources: Option<Resources>,

    /// The Service for clients. It has the name of the store.
    #[serde(default)]
    pub service: ServiceOptions,

    /// Authentication of clients. If a new store has neither this field nor tls.mode Mutual, the operator writes
    /// {mode: Token, generateToken: true} here. {mode: None} admits every client that can reach the store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub auth: Option<Auth>,

    /// TLS for client connections. Unset: plain TCP, with a warning if clients send a token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<Tls>,

    /// Network access to the pods. Needs a cluster network that enforces NetworkPolicies.
    #[serde(default)]
    pub network_policy: NetworkPolicyOptions,

    /// Availability of the store while nodes are drained.
    #[serde(default)]
    pub disruption: Disruption,

    /// Scheduling of the pods.
    #[serde(default)]
    pub scheduling: Scheduling,

    /// Fixed: the pods run as user and group 65532. Platform: the pods name no user and no group, so that a platform
    /// such as OpenShift can assign them. Defaults to Fixed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user_ids: Option<UserIds>,

    /// Labels and annotations of all objects that the operator creates for the store. A change restarts the server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub common_metadata: Option<CommonMetadata>,

    /// Overrides for the pod template. The archiver, backups and the Jobs of kubectl kvs get its labels, annotations,
    /// placement, name resolution and security settings, and the environment variables of the container kvs-server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pod_template: Option<PodTemplateOverlay>,

    /// How changes are rolled out to the pods.
    #[serde(default)]
    pub update: UpdateOptions,

    /// How Prometheus finds the store.
    #[serde(default)]
    pub monitoring: Monitoring,

    /// Settings of the server's log.
    #[serde(default)]
    pub logging: Logging,

    /// Running, or Hibernated to delete the pods and keep the data.
    #[serde(default)]
    pub desired_state: DesiredState,

    /// Whether the condition Ready is True while the store is hibernated. Helm and Flux wait for that condition, so the
    /// default is true for a store with their labels, and false otherwise.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ready_when_hibernated: Option<bool>,

    /// Managed, or Paused to stop the operator from changing the store's objects. The status stays current.
    #[serde(default)]
    pub reconcile_policy: ReconcilePolicy,
}

impl KvsStoreSpec {
    /// Whether `archive.restoreIfEmpty` decides how this store starts. A further shard gets a `bootstrap` instead.
    pub fn restores_if_empty(&self) -> bool {
        let is_wanted = self.archive.as_ref().is_some_and(|archive| archive.restore_if_empty != Some(false));
        is_wanted && self.bootstrap.is_none() && self.shard_of.is_none()
    }

    /// Whether the spec decides who can use the store. A further shard follows its store.
    pub fn names_its_clients(&self) -> bool {
        let has_mode = self.auth.as_ref().is_some_and(|auth| auth.mode.is_some());
        let is_mutual = self.tls.as_ref().is_some_and(Tls::is_mutual);
        has_mode || is_mutual || self.shard_of.is_some()
    }

    /// Whether the store has `shards`, or is one of the further shards of such a store.
    pub fn has_shards(&self) -> bool {
        self.shards.is_some() || self.shard_of.is_some()
    }
}

impl KvsStore {
    /// The conditions of the status; empty if the store has no status yet.
    pub fn conditions(&self) -> &[Condition] {
        self.status.as_ref().map_or(&[], |status| &status.conditions)
    }

    /// Whether a condition of the status is True.
    #[must_use]
    pub fn has(&self, condition: ConditionType) -> bool {
        find_condition(self.conditions(), condition).is_some_and(|found| found.status == "True")
    }

    /// Whether the desired state is Running and the store serves requests.
    #[must_use]
    pub fn is_available(&self) -> bool {
        self.spec.desired_state == DesiredState::Running && self.has(ConditionType::Available)
    }

    /// Whether the store can be backed up. A sealed store serves no key, but may have writes that its successor lacks.
    pub fn serves_backups(&self) -> bool {
        let available = find_condition(self.conditions(), ConditionType::Available);
        self.is_available() || available.is_some_and(|found| found.reason == HANDED_OVER)
    }

    /// Whether the store waits for a hand-over.
    pub fn is_standby(&self) -> bool {
        self.conditions().iter().any(|condition| condition.type_ == FOLLOWING)
    }

    /// `spec.readyWhenHibernated`, or its default.
    pub fn is_ready_when_hibernated(&self) -> bool {
        let is_of_helm = self.labels().get("app.kubernetes.io/managed-by").is_some_and(|tool| tool == "Helm");
        let is_of_flux = self.labels().contains_key("kustomize.toolkit.fluxcd.io/name");
        self.spec.ready_when_hibernated.unwrap_or(is_of_helm || is_of_flux)
    }

    /// The namespace that the store's volumes were created in.
    pub(crate) fn first_namespace(&self) -> String {
        self.spec.storage.moved_from_namespace.clone().or_else(|| self.namespace()).unwrap_or_default()
    }

    /// The store's name as its volumes record it and its servers report it: `namespace/name`.
    pub fn name_on_volumes(&self) -> String {
        format!("{}/{}", self.first_namespace(), self.name_any())
    }

    /// Whether the store names this backup or its directory in `spec.bootstrap`, and has not restored it yet.
    #[must_use]
    pub fn awaits(&self, backup: &KvsBackup) -> bool {
        let has_begun = self.status.as_ref().is_some_and(|status| status.restored.is_some());
        let Some(bootstrap) = self.spec.bootstrap.as_ref().filter(|_| !has_begun) else { return false };
        let is_named = bootstrap.backup_ref.as_ref().is_some_and(|named| named.name == backup.name_any());
        let path = backup.status.as_ref().and_then(|status| status.path.as_ref());
        let target = &backup.spec.target;
        let is_on_volume = bootstrap.persistent_volume_claim.as_ref().is_some_and(|directory| {
            directory.claim_name == target.persistent_volume_claim.claim_name && Some(&directory.path) == path
        });
        let buckets = bootstrap.object_storage.as_ref().zip(target.object_storage.as_ref());
        let is_in_bucket = buckets
            .is_some_and(|(from, to)| from.identity() == to.identity() && path.is_some() && from.path.as_ref() == path);
        self.namespace() == backup.namespace() && (is_named || is_on_volume || is_in_bucket)
    }
}

/// Image pull policy. Defaults to Always for the tag `latest` or no tag, otherwise to IfNotPresent.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum ImagePullPolicy {
    /// Pull the image at each start of a container.
    Always,
    /// Pull the image if the node does not have it.
    IfNotPresent,
    /// Never pull the image.
    Never,
}

impl ImagePullPolicy {
    /// The name of this policy in a PodSpec.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Always => "Always",
            Self::IfNotPresent => "IfNotPresent",
            Self::Never => "Never",
        }
    }
}

/// The default of `replicas`.
const fn one_member() -> i32 {
    1
}

/// The schema of `imagePullSecrets`. The list is keyed by `name`, so that two field managers can each add an item.
fn image_pull_secrets_schema(_generator: &mut schemars::SchemaGenerator) -> schemars::Schema {
    schemars::json_schema!({
        "type": "array",
        "maxItems": 16,
        "items": {
            "type": "object",
            "required": ["name"],
            "properties": {"name": {"type": "string", "minLength": 1, "maxLength": 253}}
        },
        "x-kubernetes-list-type": "map",
        "x-kubernetes-list-map-keys": ["name"]
    })
}
