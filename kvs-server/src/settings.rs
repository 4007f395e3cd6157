//! Builds and checks the server's `Settings` from the flags, the environment variables and the configuration file.

pub(crate) mod arguments;
pub(crate) mod cache;
mod config;
pub(crate) mod fields;
pub(crate) mod files;
pub(crate) mod limits;
pub(crate) mod programs;
mod protections;
pub(crate) mod queues;
pub(crate) mod replication;
pub(crate) mod shards;
mod tls;

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use kvs_commands::limits::DEFAULT_SCRIPT_TIME;
use kvs_commands::{Channels, Scripts};
use kvs_engine::cache::Cache;
use kvs_engine::limits::ProgramLimits;
use kvs_engine::{Observer, Options, SyncPolicy};
use kvs_protocol::config::{
    CLIENT_PORT, CacheConfig, LimitsConfig, LogConfig, MemberList, ReplicationConfig, ServerConfig, ShardsConfig,
    TlsConfig,
};
use kvs_protocol::names::{ClientCertificates, EngineName, PoolStrategy, SyncMode};
use kvs_protocol::secrets::shown;

use crate::error::ServerError;
use crate::limits::Limits;
use crate::logging::{self, DEFAULT_LOG_LEVEL};
use crate::pool::MAX_THREADS;
use crate::process_memory;

use limits::limit_settings;
pub(crate) use replication::DEFAULT_ROUND_TRIP_MS;
pub use replication::ReplicationSettings;
use replication::replication_settings;
pub use tls::TlsSettings;
use tls::tls_settings;

/// Default of `syncIntervalMs`.
pub(crate) const DEFAULT_SYNC_INTERVAL_MS: u64 = 1000;
/// Default of `compactionDeadPercent`. It is higher than the engine's default, because fewer compactions leave more CPU
/// time for requests. At 50%, the log doubles in size before a compaction, like the append-only file of Redis.
const DEFAULT_COMPACTION_DEAD_PERCENT: u8 = 50;

/// The settings of a server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    /// Address for client connections; port 0 selects a free port.
    pub addr: SocketAddr,
    /// Address for health checks and metrics, if enabled.
    pub admin_addr: Option<SocketAddr>,
    /// The configured engine. With `None`, the server detects the engine from existing data, and defaults to `kvs`.
    pub engine: Option<EngineName>,
    /// The configured data directory; `None` is `./kvs` or `./sled`.
    pub data_dir: Option<PathBuf>,
    /// The thread pool for requests.
    pub pool: PoolStrategy,
    /// Worker threads of the pool, 1 to 1,024.
    pub threads: u32,
    /// When the log is fsynced.
    pub sync: SyncMode,
    /// With [`SyncMode::Interval`], the maximum time between a write and its fsync, in milliseconds.
    pub sync_interval_ms: u64,
    /// Minimum reclaimable space that starts a compaction, in bytes; `None` is the engine's default.
    pub compaction_threshold_bytes: Option<u64>,
    /// Minimum reclaimable share of the log that starts a compaction, in percent. The reclaimable space must also reach
    /// `compaction_threshold_bytes`.
    pub compaction_dead_percent: u8,
    /// Page cache of sled, in bytes; `None` is the engine's default.
    pub sled_cache_bytes: Option<u64>,
    /// The memory that the server may use, in bytes; `None` is the limit of its cgroup.
    pub memory_limit_bytes: Option<u64>,
    /// Maximum size of a value, in bytes.
    pub max_value_bytes: usize,
    /// Maximum size of the changes of one Redis request, in bytes; `None` derives it from the memory limit.
    pub max_change_bytes: Option<u64>,
    /// Maximum time of a script, in milliseconds; `None` is 5,000.
    pub max_script_ms: Option<u64>,
    /// Whether busy collections log patches instead of whole pages; `None` is true.
    pub journals: Option<bool>,
    /// `namespace/name` of the `KvsStore` that this server belongs to.
    pub store: Option<String>,
    /// The file in which the server records why it exited with an error.
    pub termination_log: Option<PathBuf>,
    /// Whether clients without authentication are allowed on addresses other than loopback.
    pub allow_unauthenticated: bool,
    /// Whether clients may flush; `None` is true.
    pub allow_flush: Option<bool>,
    /// The classes of keyspace notifications that are always on.
    pub notify_keyspace_events: Option<String>,
    /// The keys whose lengths are metrics.
    pub queues: Option<MemberList>,
    /// Further queues whose popped jobs return unless they reach a worker.
    pub redeliver: Option<MemberList>,
    /// The file of tokens, if authentication is enabled.
    pub auth_tokens: Option<PathBuf>,
    /// TLS for clients, if enabled.
    pub tls: Option<TlsSettings>,
    /// Whether a port with TLS also serves clients without it; `None` is false.
    pub tls_allow_plain: Option<bool>,
    /// The members of a replicated store, if the server is one of them.
    pub replication: Option<ReplicationSettings>,
    /// The shards, if the store serves cluster clients.
    pub shards: Option<ShardsConfig>,
    /// The keys that may be evicted, if any are named.
    pub cache: Option<CacheConfig>,
    /// Limits for clients.
    pub limits: Limits,
    /// How the server logs.
    pub log: LogConfig,
}

impl Settings {
    /// Fills in defaults and checks the values.
    ///
    /// # Errors
    /// [`ServerError::Configuration`] names the setting, its bounds and the rejected value.
    pub fn from_config(config: ServerConfig) -> Result<Self, ServerError> {
        let cores = std::thread::available_parallelism().map_or(1, |cores| u32::try_from(cores.get()).unwrap_or(1));
        let is_replicated = config.replication.as_ref().is_some_and(|replication| replication.members.is_some());
        let memory_bytes = process_memory::assigned_bytes(config.memory_limit_bytes);
        let max_value_bytes = config
            .max_value_bytes
            .and_then(|bytes| usize::try_from(bytes).ok())
            .unwrap_or_else(|| limits::default_value_bytes(config.limits.as_ref(), memory_bytes, is_replicated));
        fields::check_bounds(&config, max_value_bytes)?;
        let settings = Self {
            addr: config.addr.unwrap_or_else(|| (Ipv4Addr::LOCALHOST, CLIENT_PORT).into()),
            admin_addr: config.admin_addr,
            engine: config.engine,
            data_dir: config.data_dir,
            pool: config.pool.unwrap_or_default(),
            threads: config.threads.unwrap_or(cores.min(MAX_THREADS)),
            sync: config.sync.unwrap_or_default(),
            sync_interval_ms: config.sync_interval_ms.unwrap_or(DEFAULT_SYNC_INTERVAL_MS),
            compaction_threshold_bytes: config.compaction_threshold_bytes,
            compaction_dead_percent: config
                .compaction_dead_percent
                .and_then(|percent| u8::try_from(percent).ok())
                .unwrap_or(DEFAULT_COMPACTION_DEAD_PERCENT),
            sled_cache_bytes: config.sled_cache_bytes,
            memory_limit_bytes: config.memory_limit_bytes,
            max_value_bytes,
            max_change_bytes: config.max_change_bytes,
            max_script_ms: config.max_script_ms,
            journals: config.journals,
            allow_unauthenticated: config.allow_unauthenticated.unwrap_or(false),
            allow_flush: config.allow_flush,
            notify_keyspace_events: config.notify_keyspace_events,
            queues: config.queues,
            redeliver: config.redeliver,
            store: config.store,
            termination_log: config.termination_log,
            auth_tokens: config.auth_tokens,
            tls_allow_plain: config.tls.as_ref().and_then(|tls| tls.allow_plain),
            tls: tls_settings(config.tls.unwrap_or_default()).map_err(ServerError::Configuration)?,
            replication: replication_settings(config.replication.unwrap_or_default())
                .map_err(ServerError::Configuration)?,
            shards: config.shards,
            cache: config.cache.and_then(cache::named),
            limits: limit_settings(
                &config.limits.unwrap_or_default(),
                max_value_bytes,
                config.max_value_bytes.is_none(),
            ),
            log: config.log.unwrap_or_default(),
        };
        if let Some(mistake) = settings.mistake() {
            return Err(ServerError::Configuration(mistake));
        }
        queues::parse(settings.queues.as_ref()).map_err(ServerError::Configuration)?;
        settings.redelivered()?;
        logging::check(&settings.log)?;
        Ok(settings)
    }

    /// The names in the setting `redeliver`.
    pub(crate) fn redelivered(&self) -> Result<queues::Queues, ServerError> {
        queues::parse_redeliver(self.redeliver.as_ref(), self.shards.is_some()).map_err(ServerError::Configuration)
    }

    /// Describes the first setting that is invalid, or that conflicts with another one.
    fn mistake(&self) -> Option<String> {
        let Self { addr, sync, .. } = self;
        let is_protected = addr.ip().is_loopback() || self.needs_authentication();
        if let Some(store) = self.store.as_ref().filter(|store| !is_store_name(store)) {
            Some(format!("store '{}' is not of the form NAMESPACE/NAME", shown(store)))
        } else if self.data_dir.as_ref().is_some_and(|directory| directory.as_os_str().is_empty()) {
            Some("data-dir is empty; set it to a directory".to_owned())
        } else if self.notify_keyspace_events.as_ref().is_some_and(|classes| !Channels::are_classes(classes)) {
            Some("notify-keyspace-events has an unknown class; use letters of Ag$lshzxeKEtdn".to_owned())
        } else if self.admin_addr == Some(*addr) && addr.port() != 0 {
            // Both addresses may have port 0, because each then gets its own free port.
            Some(format!("admin-addr must differ from addr, and both are {addr}"))
        } else if !is_protected && !self.allow_unauthenticated {
            Some(format!(
                "addr {addr} can be reached from other machines, and clients need not authenticate; set --auth-tokens \
                 (KVS_AUTH_TOKENS) to a file with a token, listen on 127.0.0.1, or set --allow-unauthenticated \
                 (KVS_ALLOW_UNAUTHENTICATED=true) to let every client read and write"
            ))
        } else if self.replication.is_some() && self.engine == Some(EngineName::Sled) {
            Some("replication-members needs the engine kvs, not sled".to_owned())
        } else if self.replication.is_some() && *sync != SyncMode::Always {
            // With another sync policy, the member could lose acknowledged votes or log entries in a crash.
            Some(format!("replication-members needs sync always, not {sync}"))
        } else if self.cache.is_some() && self.engine == Some(EngineName::Sled) {
            Some(cache::NEEDS_KVS.to_owned())
        } else if let Some(Err(mistake)) = self.cache.as_ref().map(|config| cache::cache_of(config, 0)) {
            Some(mistake)
        } else {
            shards::check(self.shards.as_ref()?, self.replication.as_ref()).err()
        }
    }

    /// Whether clients must authenticate.
    #[must_use]
    pub(crate) fn needs_authentication(&self) -> bool {
        let by_certificate =
            matches!(&self.tls, Some(TlsSettings { clients: Some((_, ClientCertificates::Required)), .. }));
        self.auth_tokens.is_some() || by_certificate
    }

    /// The complete configuration, including defaults. Paths that are not valid UTF-8 are converted with replacement
    /// characters.
    #[must_use]
    pub(crate) fn to_config(&self) -> ServerConfig {
        let limits = &self.limits;
        let count = |count: usize| Some(count as u64);
        let time_ms = |time: Duration| Some(u64::try_from(time.as_millis()).unwrap_or(u64::MAX));
        let name = |path: &PathBuf| PathBuf::from(path.to_string_lossy().into_owned());
        ServerConfig {
            addr: Some(self.addr),
            admin_addr: self.admin_addr,
            engine: self.engine,
            data_dir: self.data_dir.as_ref().map(name),
            pool: Some(self.pool),
            threads: Some(self.threads),
            sync: Some(self.sync),
            sync_interval_ms: Some(self.sync_interval_ms),
            compaction_threshold_bytes: Some(
                self.compaction_threshold_bytes.unwrap_or(Options::default().compaction_threshold_bytes),
            ),
            compaction_dead_percent: Some(self.compaction_dead_percent.into()),
            sled_cache_bytes: Some(self.sled_cache_bytes.unwrap_or(Options::default().sled_cache_bytes)),
            memory_limit_bytes: self.memory_limit_bytes,
            max_value_bytes: count(self.max_value_bytes),
            max_change_bytes: count(self.program_limits().change_bytes),
            max_script_ms: time_ms(self.script_time()),
            journals: Some(self.journals != Some(false)),
            store: self.store.clone(),
            termination_log: self.termination_log.as_ref().map(name),
            allow_unauthenticated: Some(self.allow_unauthenticated),
            allow_flush: Some(self.allow_flush != Some(false)),
            notify_keyspace_events: self.notify_keyspace_events.clone(),
            queues: self.queues.clone(),
            redeliver: self.redeliver.clone(),
            auth_tokens: self.auth_tokens.as_ref().map(name),
            tls: self.tls.as_ref().map(|TlsSettings { cert, key, clients }| TlsConfig {
                cert: Some(name(cert)),
                key: Some(name(key)),
                client_ca: clients.as_ref().map(|(ca, _)| name(ca)),
                client_certificates: clients.as_ref().map(|(_, mode)| *mode),
                allow_plain: self.tls_allow_plain,
            }),
            replication: self.replication.as_ref().map(
                |ReplicationSettings { members, own, secret_file, is_founded, round_trip_ms, domain, archived }| {
                    ReplicationConfig {
                        members: Some(MemberList(members.clone())),
                        own: Some(own.clone()),
                        secret_file: secret_file.as_ref().map(name),
                        founded: Some(*is_founded),
                        round_trip_ms: Some(round_trip_ms.unwrap_or(DEFAULT_ROUND_TRIP_MS)),
                        domain: domain.clone(),
                        archived: Some(*archived == Some(true)),
                    }
                },
            ),
            shards: self.shards.clone(),
            cache: self.cache.clone(),
            limits: Some(LimitsConfig {
                connections: count(limits.connections),
                pipeline_requests: count(limits.pipeline_requests),
                pipeline_bytes: count(limits.pipeline_bytes),
                output_bytes: count(limits.output_bytes),
                in_flight_bytes: count(limits.in_flight_bytes),
                queue_jobs: count(limits.queue_jobs),
                frame_deadline_ms: time_ms(limits.frame_deadline),
                write_deadline_ms: time_ms(limits.write_deadline),
                idle_deadline_ms: time_ms(limits.idle_deadline),
                auth_deadline_ms: time_ms(limits.auth_deadline),
                handshake_deadline_ms: time_ms(limits.handshake_deadline),
                drain_deadline_ms: time_ms(limits.drain_deadline),
                slow_request_ms: time_ms(limits.slow_request),
            }),
            log: Some(LogConfig {
                level: Some(self.log.level.clone().unwrap_or_else(|| DEFAULT_LOG_LEVEL.to_owned())),
                format: Some(self.log.format.unwrap_or_default()),
            }),
        }
    }

    /// The memory limit from which defaults follow: the setting or that of the cgroup; very high if there is none.
    #[must_use]
    pub fn memory_bytes(&self) -> usize {
        process_memory::assigned_bytes(self.memory_limit_bytes)
    }

    fn program_limits(&self) -> ProgramLimits {
        programs::limits(self.max_change_bytes, self.memory_bytes(), self.replication.is_some())
    }

    fn script_time(&self) -> Duration {
        self.max_script_ms.map_or(DEFAULT_SCRIPT_TIME, Duration::from_millis)
    }

    /// An empty cache of scripts, with the limits of Redis requests.
    pub(crate) fn scripts(&self) -> Arc<Scripts> {
        let budget = programs::memory_budget(self.replication.is_some());
        Arc::new(Scripts::with_limits(self.script_time(), self.program_limits()).with_memory_budget(budget))
    }

    /// The options to open the engine with.
    #[must_use]
    pub(crate) fn engine_options(&self, observer: Arc<dyn Observer>) -> Options {
        let mut options = Options { observer, ..Options::default() };
        options.limits.value_bytes = self.max_value_bytes;
        options.sync = match self.sync {
            SyncMode::Always => SyncPolicy::Always,
            SyncMode::Interval => SyncPolicy::Interval(Duration::from_millis(self.sync_interval_ms)),
            SyncMode::Os => SyncPolicy::Os,
        };
        options.compaction_dead_percent = self.compaction_dead_percent;
        options.compaction_threshold_bytes =
            self.compaction_threshold_bytes.unwrap_or(options.compaction_threshold_bytes);
        options.sled_cache_bytes = self.sled_cache_bytes.unwrap_or(options.sled_cache_bytes);
        options.journals = self.journals;
        options.scrub_interval = Some(crate::limits::SCRUB_INTERVAL);
        options.cache = self.engine_cache();
        options
    }

    fn engine_cache(&self) -> Option<Cache> {
        let cache = cache::cache_of(self.cache.as_ref()?, self.memory_bytes()).ok()?;
        let mut names = queues::parse(self.queues.as_ref()).unwrap_or_default();
        names.extend(self.redelivered().unwrap_or_default());
        Some(Cache { keeps: Some(cache::keep_queues(names)), ..cache })
    }

    /// The warning for a cache that covers a named queue.
    pub(crate) fn cache_warning(&self) -> Option<String> {
        cache::queue_warning(self.cache.as_ref()?, [self.queues.as_ref(), self.redeliver.as_ref()])
    }
}

fn is_store_name(text: &str) -> bool {
    let is_word = |word: &str| {
        !word.is_empty()
            && word.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"-.".contains(&byte))
    };
    text.split_once('/').is_some_and(|(namespace, name)| is_word(namespace) && is_word(name))
}

#[cfg(test)]
mod tests {
    use std::os::unix::ffi::OsStrExt as _;
    use std::path::Path;

    use super::*;

    #[test]
    fn empty_configuration_uses_the_defaults() {
        let settings = Settings::from_config(ServerConfig::default()).unwrap();
        assert_eq!(settings.addr.to_string(), "127.0.0.1:4000");
        assert_eq!((settings.pool, settings.sync), (PoolStrategy::default(), SyncMode::Always));
        assert!(settings.max_value_bytes >= 5 * 1024 * 1024 && settings.cache.is_none());
        assert!(settings.threads >= 1 && settings.admin_addr.is_none());
    }

    #[test]
    fn sled_cache_size_is_passed_to_the_engine() {
        let options = |sled_cache_bytes| {
            let config = ServerConfig { sled_cache_bytes, ..ServerConfig::default() };
            Settings::from_config(config).unwrap().engine_options(Options::default().observer).sled_cache_bytes
        };
        assert_eq!((options(None), options(Some(8 << 20))), (64 << 20, 8 << 20));
    }

    #[test]
    fn sync_settings_select_the_sync_policy() {
        let policy = |sync, sync_interval_ms| {
            let config = ServerConfig { sync, sync_interval_ms, ..ServerConfig::default() };
            Settings::from_config(config).unwrap().engine_options(Options::default().observer).sync
        };
        let interval = |time_ms| SyncPolicy::Interval(Duration::from_millis(time_ms));
        assert_eq!([policy(None, None), policy(Some(SyncMode::Always), Some(250))], [SyncPolicy::Always; 2]);
        assert_eq!(policy(Some(SyncMode::Interval), None), interval(DEFAULT_SYNC_INTERVAL_MS));
        assert_eq!(policy(Some(SyncMode::Interval), Some(250)), interval(250));
        assert_eq!(policy(Some(SyncMode::Os), None), SyncPolicy::Os);
    }

    #[test]
    fn errors_name_the_invalid_setting_and_its_bounds() {
        for (text, names) in [
            ("threads: 0", &["threads", "1 to 1024"][..]),
            ("threads: 2000", &["threads", "1 to 1024", "2000"]),
            ("syncIntervalMs: 0", &["sync-interval-ms", "1 to 60000"]),
            ("sledCacheBytes: 1", &["sled-cache-bytes", "1048576 to 1099511627776"]),
            ("maxValueBytes: 1099511627776", &["max-value-bytes", "1 to 67108864", "1099511627776"]),
            ("{maxValueBytes: 18446744073709551615, limits: {inFlightBytes: 1}}", &["max-value-bytes"]),
            ("limits: {inFlightBytes: 1048576}", &["limits-in-flight-bytes", "1048576"]),
            ("limits: {connections: 0}", &["limits-connections", "1 to 1048576"]),
            ("store: quickstart", &["store", "quickstart", "NAMESPACE/NAME"]),
            ("dataDir: ''", &["data-dir"]),
            ("adminAddr: 127.0.0.1:4000", &["admin-addr", "127.0.0.1:4000"]),
            ("cache: {databases: [1, 16]}", &["cache-databases", "0 to 15", "16"]),
            ("cache: {maxDataBytes: 100000000}", &["cache-max-data-bytes", "cache-prefixes"]),
            ("cache: {databases: 1, maxDataBytes: 100}", &["cache-max-data-bytes", "33554432"]),
            ("cache: {prefixes: 'a,'}", &["cache-prefixes", "empty"]),
            ("cache: {prefixes: ['views/*']}", &["cache-prefixes", "views/*"]),
            ("{engine: sled, cache: {databases: 1}}", &["cache-databases", "sled"]),
            ("tls: {allowPlain: true}", &["tls-allow-plain", "tls-cert"]),
            ("tls: {cert: a, key: b, clientCa: c, allowPlain: true}", &["tls-allow-plain", "optional"]),
            ("tls: {cert: a}", &["tls-cert", "tls-key"]),
            ("{engine: sled, replication: {members: '[::1]:1', self: '[::1]:1'}}", &["replication-members", "sled"]),
            ("replication: {roundTripMs: 1001}", &["replication-round-trip-ms", "1 to 1000"]),
            ("{sync: os, replication: {members: '[::1]:1', self: '[::1]:1'}}", &["replication-members", "sync"]),
        ] {
            let error = Settings::from_config(ServerConfig::from_yaml(text).unwrap()).unwrap_err();
            let ServerError::Configuration(cause) = error else { panic!("{text}: {error}") };
            assert!(names.iter().all(|name| cause.contains(name)), "{text}: {cause}");
        }
    }

    #[test]
    fn public_address_needs_authentication_or_explicit_permission() {
        let at = |addr: &str| ServerConfig { addr: Some(addr.parse().unwrap()), ..Default::default() };
        for addr in ["127.0.0.1:4000", "127.8.0.1:1", "[::1]:4000"] {
            Settings::from_config(at(addr)).unwrap();
        }
        for addr in ["0.0.0.0:4000", "[::]:4000", "192.168.0.1:4000"] {
            let error = Settings::from_config(at(addr)).unwrap_err().to_string();
            assert!(error.contains(addr) && error.contains("--allow-unauthenticated"), "{error}");
            assert!(error.contains("KVS_AUTH_TOKENS") && error.contains("KVS_ALLOW_UNAUTHENTICATED=true"), "{error}");
            Settings::from_config(ServerConfig { allow_unauthenticated: Some(true), ..at(addr) }).unwrap();
            Settings::from_config(ServerConfig { auth_tokens: Some("tokens".into()), ..at(addr) }).unwrap();
            let member = ServerConfig { store: Some("shop/orders".into()), ..at(addr) };
            Settings::from_config(member).unwrap_err();
            let tls = |mode| TlsConfig {
                allow_plain: None,
                cert: Some("cert".into()),
                key: Some("key".into()),
                client_ca: Some("ca".into()),
                client_certificates: mode,
            };
            Settings::from_config(ServerConfig { tls: Some(tls(None)), ..at(addr) }).unwrap();
            let optional = Some(tls(Some(ClientCertificates::Optional)));
            Settings::from_config(ServerConfig { tls: optional, ..at(addr) }).unwrap_err();
        }
    }

    #[test]
    fn settings_round_trip_through_the_configuration() {
        let settings = Settings::from_config(ServerConfig::default()).unwrap();
        let again = Settings::from_config(settings.to_config()).unwrap();
        assert_eq!(again.to_config(), settings.to_config());
        assert_eq!(again.limits, settings.limits);
    }

    /// A reload compares the old and new configurations as text. If that conversion failed on a non-UTF-8 path, the
    /// server could not reload until its next restart.
    #[test]
    fn non_utf8_data_directory_can_be_printed() {
        let name = std::ffi::OsStr::from_bytes(b"data-\xff");
        let config = ServerConfig { data_dir: Some(name.into()), ..ServerConfig::default() };
        let settings = Settings::from_config(config).unwrap();
        assert_eq!(settings.data_dir.as_deref(), Some(Path::new(name)));
        assert!(fields::flat(&settings.to_config())["dataDir"].contains("data-"));
    }
}
