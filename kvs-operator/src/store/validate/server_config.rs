//! Builds the configuration file of a member's server from the spec, and checks the settings of the engine. This module
//! is pure.

use std::ops::RangeInclusive;
use std::path::PathBuf;

use kvs_protocol::config::{ADMIN_PORT, CLIENT_PORT, LogConfig, ServerConfig, TlsConfig};
use kvs_protocol::names::{EngineName, SyncMode};

use super::checks::Checks;
use super::valid_store::ServerTls;
use crate::crd::{EngineConfig, KvsStoreSpec};
use crate::pod_layout::{
    AUTH_FILE, AUTH_MOUNT, CA_KEY, CERTIFICATE_KEY, DATA_DIRECTORY, PRIVATE_KEY_KEY, TERMINATION_LOG, TLS_MOUNT,
};

/// The valid range of sled's cache size, in bytes. The server has the same limits.
const SLED_CACHE_BYTES: RangeInclusive<u64> = 1 << 20..=1 << 40;

/// Builds the configuration without the settings of [`add_access`]. `store` is `namespace/name`.
pub(super) fn build(checks: &mut Checks, store: String, spec: &KvsStoreSpec) -> ServerConfig {
    const THRESHOLD: &str = "spec.engineConfig.compactionThreshold";
    const CACHE: &str = "spec.engineConfig.cacheCapacity";
    let EngineConfig { compaction_threshold, cache_capacity, sync_policy } =
        spec.engine_config.clone().unwrap_or_default();
    if compaction_threshold.is_some() && spec.engine != EngineName::Kvs {
        checks.add(THRESHOLD, "may be set only when engine is kvs");
    }
    let compaction_threshold_bytes = compaction_threshold.and_then(|text| checks.positive(THRESHOLD, &text));
    if cache_capacity.is_some() && spec.engine != EngineName::Sled {
        checks.add(CACHE, "may be set only when engine is sled");
    }
    let sled_cache_bytes = cache_capacity.and_then(|text| checks.positive(CACHE, &text));
    if sled_cache_bytes.is_some_and(|bytes| !SLED_CACHE_BYTES.contains(&bytes)) {
        checks.add(CACHE, "must be 1Mi to 1Ti");
    }
    let sync = sync_policy.as_ref().map(|policy| policy.mode);
    let sync_interval_ms = sync_policy.and_then(|policy| u64::try_from(policy.interval_milliseconds?).ok());
    if (sync == Some(SyncMode::Interval)) != sync_interval_ms.is_some() {
        let problem = "intervalMilliseconds belongs to mode interval: give both or neither";
        checks.add("spec.engineConfig.syncPolicy", problem);
    }
    ServerConfig {
        addr: Some(([0, 0, 0, 0], CLIENT_PORT).into()),
        admin_addr: Some(([0, 0, 0, 0], ADMIN_PORT).into()),
        engine: Some(spec.engine),
        data_dir: Some(PathBuf::from(DATA_DIRECTORY)),
        pool: Some(spec.thread_pool.strategy),
        threads: spec.thread_pool.size.and_then(|size| u32::try_from(size).ok()),
        sync,
        sync_interval_ms,
        compaction_threshold_bytes,
        sled_cache_bytes,
        store: Some(store),
        termination_log: Some(PathBuf::from(TERMINATION_LOG)),
        log: Some(LogConfig { level: Some(spec.logging.level.as_str().to_owned()), format: Some(spec.logging.format) }),
        ..ServerConfig::default()
    }
}

/// Adds the files for the token and for TLS.
///
/// `allow_unauthenticated` stays unset, because a server with a store name accepts unauthenticated clients by default.
/// Setting it would restart all existing pods, and older server images would reject it.
pub(super) fn add_access(config: &mut ServerConfig, has_token: bool, tls: Option<&ServerTls>) {
    let file = |key: &str| Some(PathBuf::from(TLS_MOUNT).join(key));
    config.auth_tokens = has_token.then(|| PathBuf::from(AUTH_MOUNT).join(AUTH_FILE));
    config.tls = tls.map(|tls| TlsConfig {
        cert: file(CERTIFICATE_KEY),
        key: file(PRIVATE_KEY_KEY),
        client_ca: if tls.is_mutual { file(CA_KEY) } else { None },
        client_certificates: None,
    });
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
