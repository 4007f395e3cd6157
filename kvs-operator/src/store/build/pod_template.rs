//! Builds the pod template of a member. The pod runs the server on its data volume, and has no access to the Kubernetes
//! API.
//!
//! Invariants: without overrides from `spec.podTemplate`, the pod satisfies the Pod Security Standard `restricted` and
//! has a read-only root file system. The template changes only if the pod must restart, because any change restarts the
//! pod.

use k8s_openapi::api::core::v1::{
    ConfigMapKeySelector, ConfigMapVolumeSource, Container, ContainerPort, EnvVar, EnvVarSource, HTTPGetAction,
    KeyToPath, Lifecycle, LifecycleHandler, ObjectFieldSelector, PodSpec, PodTemplateSpec, Probe, SleepAction, Volume,
    VolumeMount,
};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::api::ObjectMeta;
use kvs_protocol::config::{ADMIN_PORT, CLIENT_PORT, HAS_DATA_VARIABLE, PEER_PORT};

use super::{config_map, placement};
use crate::names;
use crate::pod_layout::{
    ADMIN_PORT_NAME, CA_KEY, CERTIFICATE_KEY, CLIENT_PORT_NAME, CONFIG_MOUNT, CONFIG_VOLUME, DATA_MOUNT, DATA_VOLUME,
    FOUNDED_KEY, HAS_DATA_KEY, PEER_PORT_NAME, PEERS_KEY, PEERS_MOUNT, PEERS_VOLUME, PRIVATE_KEY_KEY, SERVER_BINARY,
    SERVER_CONTAINER, mount, mount_read_only,
};
use crate::quantity::Amount;
use crate::store::members::{self, MEMBERS_FLAG};
use crate::store::observe::Observed;
use crate::store::shards;
use crate::store::validate::ValidStore;

/// The time from SIGTERM to SIGKILL, in seconds. In this time the server finishes the requests in progress and closes
/// its log.
const TERMINATION_GRACE_SECONDS: i64 = 60;
/// The environment variable with the name of the pod.
const NAME_VARIABLE: &str = "MEMBER_NAME";
/// How long a terminating pod keeps serving, in seconds, so that all nodes can stop routing new connections to it.
const PRE_STOP_SECONDS: i64 = 3;
/// The maximum number of failed startup probes. At one probe per second, the server has an hour to replay a large log.
const STARTUP_FAILURES: i32 = 3600;
/// The mode of files from a ConfigMap, 0644, which is the API server's default.
const CONFIG_FILE_MODE: i32 = 0o644;

pub(super) fn build(store: &ValidStore, config_hash: &str, observed: &Observed) -> PodTemplateSpec {
    let hash = (names::CONFIG_HASH.to_owned(), config_hash.to_owned());
    let scheduling = &store.spec.scheduling;
    let mut template = PodTemplateSpec {
        metadata: Some(ObjectMeta {
            labels: Some(store.labels_with(None)),
            annotations: store.annotations_with(Some([hash].into())),
            ..ObjectMeta::default()
        }),
        spec: Some(PodSpec {
            service_account_name: Some(names::service_account(&store.name)),
            containers: vec![container(store)],
            volumes: Some(volumes(store, config_volume(store, config_hash), &observed.members_secret(store))),
            affinity: placement::affinity(store),
            priority_class_name: scheduling.priority_class_name.clone(),
            topology_spread_constraints: placement::constraints(store),
            termination_grace_period_seconds: Some(TERMINATION_GRACE_SECONDS),
            restart_policy: Some("Always".to_owned()),
            dns_policy: Some("ClusterFirst".to_owned()),
            scheduler_name: Some("default-scheduler".to_owned()),
            ..store.base_pod()
        }),
    };
    shards::add_to_pod(&mut template, store, observed);
    store.pod_overrides.apply_to(template)
}

fn container(store: &ValidStore) -> Container {
    let mut env = Vec::new();
    if store.group.is_some() {
        let founded = from_config_map(store, "KVS_REPLICATION_FOUNDED", FOUNDED_KEY);
        env.extend([pod_name(), founded].into_iter().chain(round_trip(store)).chain(short_names(store)));
        let archived =
            EnvVar { name: "KVS_REPLICATION_ARCHIVED".to_owned(), value: Some("true".to_owned()), value_from: None };
        env.extend(store.spec.archive.is_some().then_some(archived));
    } else {
        env.push(from_config_map(store, HAS_DATA_VARIABLE, HAS_DATA_KEY));
    }
    env.extend(request_limits(store));
    Container {
        env: (!env.is_empty()).then_some(env),
        ports: Some(vec![
            port(CLIENT_PORT_NAME, CLIENT_PORT),
            port(PEER_PORT_NAME, PEER_PORT),
            port(ADMIN_PORT_NAME, ADMIN_PORT),
        ]),
        startup_probe: Some(probe("/livez", 1, STARTUP_FAILURES)),
        // Probe every two seconds, and fail after two errors. With these values, a member leaves the Service soon after
        // its disk fails, and returns soon after the disk recovers.
        readiness_probe: Some(probe("/readyz", 2, 2)),
        // Tolerate a minute without a response, because a restart would add load to a slow disk.
        liveness_probe: Some(probe("/livez", 10, 6)),
        lifecycle: store.group.map(|_| delayed_stop()),
        volume_mounts: Some(volume_mounts(store)),
        ..store.base_container(SERVER_CONTAINER, command(store))
    }
}

/// Builds the server's command line. The member list is a flag and not a part of the configuration file. A pod with an
/// old template therefore never reads a newer list.
fn command(store: &ValidStore) -> Vec<String> {
    let config = format!("{CONFIG_MOUNT}/{}", shards::config_file(store));
    let mut command = vec![SERVER_BINARY.to_owned(), "--config".to_owned(), config];
    if let Some(count) = store.group {
        command.extend([MEMBERS_FLAG.to_owned(), members::addresses(store, count)]);
        // Kubernetes expands `$(MEMBER_NAME)` to the pod's name. The host name can't be used, because a pod on the host
        // network has the host name of its node.
        let own = members::address(store, &format!("$({NAME_VARIABLE})"));
        command.extend(["--replication-self".to_owned(), own]);
        command.extend(["--replication-secret-file".to_owned(), format!("{PEERS_MOUNT}/{PEERS_KEY}")]);
        if members::has_moved(store) {
            command.extend(["--replication-domain".to_owned(), names::peers_service(&store.name)]);
        }
        // A Raft group must fsync every write. This flag overrides the configuration file, because the spec may set a
        // weaker sync mode after the store is scaled down to one member.
        command.extend(["--sync", "always"].map(str::to_owned));
    }
    command
}

/// The environment variable with the pod's name, which the server's command refers to.
fn pod_name() -> EnvVar {
    let field_ref = ObjectFieldSelector { api_version: Some("v1".to_owned()), field_path: "metadata.name".to_owned() };
    let value_from = Some(EnvVarSource { field_ref: Some(field_ref), ..EnvVarSource::default() });
    EnvVar { name: NAME_VARIABLE.to_owned(), value: None, value_from }
}

/// The environment variable that tells a starting server whether its store already exists. The value comes from
/// the ConfigMap, so that it can change without restarting the pods.
fn from_config_map(store: &ValidStore, variable: &str, key: &str) -> EnvVar {
    let (name, key) = (names::config_map(&store.name), key.to_owned());
    let config_map_key_ref = Some(ConfigMapKeySelector { name, key, optional: Some(true) });
    let value_from = Some(EnvVarSource { config_map_key_ref, ..EnvVarSource::default() });
    EnvVar { name: variable.to_owned(), value: None, value_from }
}

/// The environment variable with the round trip between members.
fn round_trip(store: &ValidStore) -> Option<EnvVar> {
    let milliseconds = store.spec.replication.as_ref()?.round_trip_milliseconds?;
    let name = "KVS_REPLICATION_ROUND_TRIP_MS".to_owned();
    Some(EnvVar { name, value: Some(milliseconds.to_string()), value_from: None })
}

/// The environment variables with the limits of a Redis request, the cache and the queues.
fn request_limits(store: &ValidStore) -> impl Iterator<Item = EnvVar> {
    // A server refuses the size of a cache that names no key.
    let cache = store.spec.cache.clone().filter(|it| it.databases.len() + it.prefixes.len() > 0).unwrap_or_default();
    let [change_bytes, data_bytes] = [&store.spec.max_change_bytes, &cache.max_data_bytes]
        .map(|bytes| Amount::parse(&bytes.as_ref()?.0).ok().map(Amount::ceiling));
    let script_ms = store.spec.max_script_ms.and_then(|time| u64::try_from(time).ok());
    let numbers = [
        ("KVS_MAX_CHANGE_BYTES", change_bytes),
        ("KVS_MAX_SCRIPT_MS", script_ms),
        ("KVS_CACHE_MAX_DATA_BYTES", data_bytes),
    ];
    let numbers = numbers.into_iter().filter_map(|(name, value)| Some((name, value?.to_string())));
    let switches = [
        ("KVS_ALLOW_FLUSH", store.spec.allow_flush),
        ("KVS_JOURNALS", store.spec.journals),
        ("KVS_CACHE_ONLY_EXPIRING", cache.only_expiring),
    ];
    let switches = switches.into_iter().filter_map(|(name, value)| Some((name, value?.to_string())));
    let databases: Vec<_> = cache.databases.iter().map(i32::to_string).collect();
    // Kubernetes would replace `$(NAME)` in a value.
    let texts = [
        (
            "KVS_NOTIFY_KEYSPACE_EVENTS",
            store.spec.notify_keyspace_events.clone().unwrap_or_default().replace('$', "$$"),
        ),
        ("KVS_CACHE_DATABASES", databases.join(",")),
        ("KVS_CACHE_PREFIXES", cache.prefixes.join(",").replace('$', "$$")),
        ("KVS_QUEUES", store.spec.queues.as_deref().unwrap_or_default().join(",").replace('$', "$$")),
        ("KVS_REDELIVER", store.spec.redeliver.as_deref().unwrap_or_default().join(",").replace('$', "$$")),
    ];
    let texts = texts.into_iter().filter(|(_, text)| !text.is_empty());
    numbers.chain(switches).chain(texts).map(|(name, value)| EnvVar {
        name: name.to_owned(),
        value: Some(value),
        value_from: None,
    })
}

/// The environment variable with which the members look each other up by short names, if their addresses are too long.
fn short_names(store: &ValidStore) -> Option<EnvVar> {
    let (name, value) = ("KVS_REPLICATION_DOMAIN".to_owned(), Some(names::peers_service(&store.name)));
    members::has_overlong_addresses(store).then_some(EnvVar { name, value, value_from: None })
}

/// A `preStop` hook that keeps the server running until every node routes new connections to the other members.
fn delayed_stop() -> Lifecycle {
    let sleep = SleepAction { seconds: PRE_STOP_SECONDS };
    Lifecycle {
        pre_stop: Some(LifecycleHandler { sleep: Some(sleep), ..LifecycleHandler::default() }),
        ..Lifecycle::default()
    }
}

fn volume_mounts(store: &ValidStore) -> Vec<VolumeMount> {
    let mut mounts = vec![mount_read_only(CONFIG_VOLUME, CONFIG_MOUNT), mount(DATA_VOLUME, DATA_MOUNT)];
    mounts.extend(store.secret_mounts());
    mounts.extend(store.group.is_some().then(|| mount_read_only(PEERS_VOLUME, PEERS_MOUNT)));
    mounts
}

fn port(name: &str, number: u16) -> ContainerPort {
    ContainerPort {
        name: Some(name.to_owned()),
        container_port: i32::from(number),
        protocol: Some("TCP".to_owned()),
        ..ContainerPort::default()
    }
}

/// A probe of the admin port, with all defaults set explicitly.
fn probe(path: &str, period_seconds: i32, failure_threshold: i32) -> Probe {
    Probe {
        http_get: Some(HTTPGetAction {
            path: Some(path.to_owned()),
            port: IntOrString::String(ADMIN_PORT_NAME.to_owned()),
            scheme: Some("HTTP".to_owned()),
            ..HTTPGetAction::default()
        }),
        period_seconds: Some(period_seconds),
        timeout_seconds: Some(5),
        success_threshold: Some(1),
        failure_threshold: Some(failure_threshold),
        ..Probe::default()
    }
}

/// Builds the pod's volumes. Each volume is mounted as a whole directory, because Kubernetes updates a changed Secret
/// only in directory mounts.
fn volumes(store: &ValidStore, config: Volume, members_secret: &str) -> Vec<Volume> {
    let mut volumes = vec![config];
    volumes.extend(store.secret_volumes(&[CERTIFICATE_KEY, PRIVATE_KEY_KEY], &[CA_KEY]));
    volumes.extend(
        store.group.is_some().then(|| store.secret_volume(PEERS_VOLUME, members_secret, &[(PEERS_KEY, PEERS_KEY)])),
    );
    volumes
}

/// A pod that mounts one key does not start before its node has that key.
fn config_volume(store: &ValidStore, config_hash: &str) -> Volume {
    let file = shards::config_file(store);
    let item = KeyToPath { key: config_map::key(config_hash, file), path: file.to_owned(), mode: None };

    Volume {
        name: CONFIG_VOLUME.to_owned(),
        config_map: Some(ConfigMapVolumeSource {
            name: names::config_map(&store.name),
            items: Some(vec![item]),
            default_mode: Some(CONFIG_FILE_MODE),
            ..ConfigMapVolumeSource::default()
        }),
        ..Volume::default()
    }
}
