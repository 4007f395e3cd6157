//! Builds the configuration file of a member's server from the spec. This module is pure.

use std::path::PathBuf;

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use kvs_protocol::config::{ADMIN_PORT, CLIENT_PORT, LimitsConfig, LogConfig, ServerConfig, TlsConfig};
use kvs_protocol::names::SyncMode;

use super::valid_store::ServerTls;
use crate::crd::{EngineConfig, KvsStoreSpec, Limits};
use crate::pod_layout::{
    AUTH_FILE, AUTH_MOUNT, CA_KEY, CERTIFICATE_KEY, DATA_DIRECTORY, PRIVATE_KEY_KEY, TERMINATION_LOG, TLS_MOUNT,
};
use crate::quantity::Amount;

/// Builds the configuration. `store` is `namespace/name`.
///
/// `allow_unauthenticated` stays unset, because it defaults to true in a pod with `store`. Setting the field would
/// restart all existing pods. For the same reason, the addresses are `0.0.0.0`: when `store` is set, the server then listens on IPv6 too, if its node has IPv6.
pub(super) fn build(store: String, spec: &KvsStoreSpec, has_token: bool, tls: Option<&ServerTls>) -> ServerConfig {
    let EngineConfig { compaction_threshold, cache_capacity, sync_policy } =
        spec.engine_config.clone().unwrap_or_default();
    let tls_file = |key: &str| Some(PathBuf::from(TLS_MOUNT).join(key));
    ServerConfig {
        addr: Some(([0, 0, 0, 0], CLIENT_PORT).into()),
        admin_addr: Some(([0, 0, 0, 0], ADMIN_PORT).into()),
        engine: Some(spec.engine),
        data_dir: Some(PathBuf::from(DATA_DIRECTORY)),
        pool: Some(spec.thread_pool.strategy),
        threads: spec.thread_pool.size.and_then(|size| u32::try_from(size).ok()),
        sync: sync_policy.as_ref().map(|policy| policy.mode),
        sync_interval_ms: sync_policy.and_then(|policy| u64::try_from(policy.interval_milliseconds?).ok()),
        compaction_threshold_bytes: bytes(compaction_threshold.map(Quantity)),
        sled_cache_bytes: bytes(cache_capacity.map(Quantity)),
        max_value_bytes: bytes(spec.max_value_bytes.clone()),
        limits: spec.limits.clone().map(limits).filter(|limits| *limits != LimitsConfig::default()),
        auth_tokens: has_token.then(|| PathBuf::from(AUTH_MOUNT).join(AUTH_FILE)),
        tls: tls.map(|tls| TlsConfig {
            cert: tls_file(CERTIFICATE_KEY),
            key: tls_file(PRIVATE_KEY_KEY),
            client_ca: if tls.is_mutual { tls_file(CA_KEY) } else { None },
            client_certificates: None,
            // Writing the default would change the hash of the configuration, and restart the pods.
            allow_plain: spec.tls.as_ref().is_some_and(|tls| !tls.is_required()).then_some(true),
        }),
        store: Some(store),
        termination_log: Some(PathBuf::from(TERMINATION_LOG)),
        log: Some(LogConfig { level: Some(spec.logging.level.as_str().to_owned()), format: Some(spec.logging.format) }),
        ..ServerConfig::default()
    }
}

fn bytes(quantity: Option<Quantity>) -> Option<u64> {
    Amount::parse(&quantity?.0).ok().map(Amount::ceiling)
}

fn limits(limits: Limits) -> LimitsConfig {
    let number = |number: Option<i32>| u64::try_from(number?).ok();
    LimitsConfig {
        connections: number(limits.connections),
        pipeline_requests: number(limits.pipeline_requests),
        pipeline_bytes: bytes(limits.pipeline_bytes),
        output_bytes: bytes(limits.output_bytes),
        in_flight_bytes: bytes(limits.in_flight_bytes),
        queue_jobs: number(limits.queue_jobs),
        frame_deadline_ms: number(limits.frame_deadline_ms),
        write_deadline_ms: number(limits.write_deadline_ms),
        idle_deadline_ms: number(limits.idle_deadline_ms),
        auth_deadline_ms: number(limits.auth_deadline_ms),
        handshake_deadline_ms: number(limits.handshake_deadline_ms),
        drain_deadline_ms: number(limits.drain_deadline_ms),
        slow_request_ms: number(limits.slow_request_ms),
    }
}

/// A warning if a power failure can lose acknowledged writes.
pub(super) fn durability_warning(config: &ServerConfig) -> Option<String> {
    const FIELD: &str = "engineConfig.syncPolicy.mode";
    match config.sync? {
        SyncMode::Always => None,
        SyncMode::Interval => Some(format!(
            "{FIELD} interval: a node that loses power loses up to {} ms of acknowledged writes",
            config.sync_interval_ms.unwrap_or_default()
        )),
        SyncMode::Os => {
            Some(format!("{FIELD} os: a node that loses power can lose 30 s or more of acknowledged writes"))
        }
    }
}
