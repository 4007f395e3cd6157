//! Defines the server's YAML configuration file, which users or the operator write.
//!
//! Invariants: fields have the same names as the flags and the fields of the KvsStore; unknown fields are refused;
//! missing fields have the server's default, so a file from an older operator stays valid.

mod values;

use std::net::SocketAddr;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::names::{ClientCertificates, EngineName, LogFormat, PoolStrategy, SyncMode};

/// The port that clients use.
pub const CLIENT_PORT: u16 = 4000;
/// The port for connections between the members of a store.
pub const PEER_PORT: u16 = 4001;
/// The port of health checks and metrics in a pod.
pub const ADMIN_PORT: u16 = 9090;
/// The environment variable with which the operator keeps a server from opening its data. It is set in the pod that
/// restores a store with several members, which would otherwise serve alone until it is replaced.
pub const AWAIT_MEMBERS_VARIABLE: &str = "KVS_AWAIT_MEMBERS";
/// The environment variable with which the operator tells a single server that its store has had data. The server then
/// refuses an empty directory.
pub const HAS_DATA_VARIABLE: &str = "KVS_HAS_DATA";

/// The settings of a configuration file. Flags and `KVS_*` environment variables override them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "YAML lines such as `addr: 127.0.0.1:4000`")]
pub struct ServerConfig {
    /// Address for client connections; default 127.0.0.1:4000. A host name is resolved when the file is parsed.
    #[serde(default, deserialize_with = "values::address", skip_serializing_if = "Option::is_none")]
    pub addr: Option<SocketAddr>,
    /// Address for health checks and metrics; by default disabled.
    #[serde(default, deserialize_with = "values::address", skip_serializing_if = "Option::is_none")]
    pub admin_addr: Option<SocketAddr>,
    /// Storage engine; by default the engine of the data in the directory, or `kvs`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub engine: Option<EngineName>,
    /// Data directory; default `./kvs` or `./sled`, depending on the engine.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub data_dir: Option<PathBuf>,
    /// The thread-pool strategy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pool: Option<PoolStrategy>,
    /// Worker threads of the pool, 1 to 1,024; by default one per core. `inline` and `naive` ignore it.
    #[serde(default, deserialize_with = "values::scalar", skip_serializing_if = "Option::is_none")]
    pub threads: Option<u32>,
    /// When the log is fsynced.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sync: Option<SyncMode>,
    /// With `sync: interval`, the maximum time between a write and its fsync, in milliseconds.
    #[serde(default, deserialize_with = "values::scalar", skip_serializing_if = "Option::is_none")]
    pub sync_interval_ms: Option<u64>,
    /// A compaction starts only if the log has at least this many bytes of reclaimable space.
    #[serde(default, deserialize_with = "values::scalar", skip_serializing_if = "Option::is_none")]
    pub compaction_threshold_bytes: Option<u64>,
    /// A compaction starts only if at least this percentage of the log is reclaimable: 1 to 60, default 50.
    /// `compactionThresholdBytes` must be reached too. A lower value saves disk space but causes more writes.
    #[serde(default, deserialize_with = "values::scalar", skip_serializing_if = "Option::is_none")]
    pub compaction_dead_percent: Option<u32>,
    /// Size of the sled engine's page cache, in bytes. Other engines ignore this setting.
    #[serde(default, deserialize_with = "values::scalar", skip_serializing_if = "Option::is_none")]
    pub sled_cache_bytes: Option<u64>,
    /// The memory that the server may use, in bytes, if no cgroup shows it. A lower limit of a cgroup applies instead.
    #[serde(default, deserialize_with = "values::scalar", skip_serializing_if = "Option::is_none")]
    pub memory_limit_bytes: Option<u64>,
    /// Maximum size of a value in bytes, up to 64 MiB; the default depends on the memory limit.
    #[serde(default, deserialize_with = "values::scalar", skip_serializing_if = "Option::is_none")]
    pub max_value_bytes: Option<u64>,
    /// Maximum size of the changes of one Redis request in bytes, 1 to 128 MiB; the default depends on the memory limit.
    #[serde(default, deserialize_with = "values::scalar", skip_serializing_if = "Option::is_none")]
    pub max_change_bytes: Option<u64>,
    /// Maximum time of a script in milliseconds, 100 to 60,000; default 5,000.
    #[serde(default, deserialize_with = "values::scalar", skip_serializing_if = "Option::is_none")]
    pub max_script_ms: Option<u64>,
    /// Whether busy collections log patches instead of whole pages; default true. Version 0.4.0 can't open such data.
    #[serde(default, deserialize_with = "values::scalar", skip_serializing_if = "Option::is_none")]
    pub journals: Option<bool>,
    /// `namespace/name` of the store that this server belongs to. The server saves this name in the data directory, and
    /// refuses to start with the data directory of another store.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub store: Option<String>,
    /// File for the termination message, such as `/dev/termination-log`. Before the server exits with an error, it
    /// writes the cause there in one line.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub termination_log: Option<PathBuf>,
    /// Whether unauthenticated clients are allowed on addresses other than loopback. By default they are allowed only
    /// if [`store`](Self::store) is set.
    #[serde(default, deserialize_with = "values::scalar", skip_serializing_if = "Option::is_none")]
    pub allow_unauthenticated: Option<bool>,
    /// Whether clients may flush, with `FLUSHALL`, `FLUSHDB` or `clear`; default true.
    #[serde(default, deserialize_with = "values::scalar", skip_serializing_if = "Option::is_none")]
    pub allow_flush: Option<bool>,
    /// The classes of keyspace notifications that are always on, such as `KEA`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub notify_keyspace_events: Option<String>,
    /// The keys whose lengths are metrics, each as `KEY` or `dbN=KEY`; by default none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub queues: Option<MemberList>,
    /// The queues whose popped jobs return unless they reach a worker, each as `KEY`, `PREFIX*` or `dbN=KEY`; by default
    /// none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub redeliver: Option<MemberList>,
    /// File of tokens and their roles. If it is set, clients must authenticate.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub auth_tokens: Option<PathBuf>,
    /// TLS for clients; by default disabled.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tls: Option<TlsConfig>,
    /// The members of a replicated store; by default the store is not replicated.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replication: Option<ReplicationConfig>,
    /// The shards of the store; by default the store does not serve cluster clients.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shards: Option<ShardsConfig>,
    /// The keys that may be evicted; by default none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cache: Option<CacheConfig>,
    /// Limits for clients.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limits: Option<LimitsConfig>,
    /// Level and format of the server's log.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub log: Option<LogConfig>,
}

/// TLS for clients. The server reloads the files when they change.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "indented lines such as `cert: server.pem`")]
pub struct TlsConfig {
    /// PEM file with the server's certificate and its intermediate certificates; needs `key`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cert: Option<PathBuf>,
    /// PEM file with the private key of the certificate.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<PathBuf>,
    /// PEM file with the CA certificates for client certificates; by default clients need no certificate.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_ca: Option<PathBuf>,
    /// Whether clients need a certificate if `clientCa` is set; default `required`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_certificates: Option<ClientCertificates>,
    /// Whether the port also serves clients without TLS; default false.
    #[serde(default, deserialize_with = "values::scalar", skip_serializing_if = "Option::is_none")]
    pub allow_plain: Option<bool>,
}

/// The members of a replicated store.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "indented lines such as `self: db-0:4001`")]
pub struct ReplicationConfig {
    /// The addresses at which the members reach each other: a list, or a comma-separated string.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub members: Option<MemberList>,
    /// The address of this server in `members`.
    #[serde(rename = "self", skip_serializing_if = "Option::is_none")]
    pub own: Option<String>,
    /// File with the secrets that authenticate the members: one per line, each of at least 32 characters.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secret_file: Option<PathBuf>,
    /// Whether the store already exists. If true, members without data refuse to create an empty store.
    #[serde(default, deserialize_with = "values::scalar", skip_serializing_if = "Option::is_none")]
    pub founded: Option<bool>,
    /// The longest usual round trip between members in milliseconds, 1 to 1,000; default 50. The timeouts of heartbeats
    /// and elections grow with it.
    #[serde(default, deserialize_with = "values::scalar", skip_serializing_if = "Option::is_none")]
    pub round_trip_ms: Option<u64>,
    /// The domain in which the members are looked up, in place of the domain in their addresses.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub domain: Option<String>,
    /// Whether `kvs-client archive` should run for the store. If true, a member expects it from its own start on.
    #[serde(default, deserialize_with = "values::scalar", skip_serializing_if = "Option::is_none")]
    pub archived: Option<bool>,
}

/// The shards of a store. Each is a group of members that owns a part of the slots.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "indented lines such as `count: 4`")]
pub struct ShardsConfig {
    /// The number of shards that should own slots, 1 to 32. Only shard 0 acts on it.
    #[serde(default, deserialize_with = "values::scalar", skip_serializing_if = "Option::is_none")]
    pub count: Option<u32>,
    /// The number of this server's shard; default 0.
    #[serde(default, deserialize_with = "values::scalar", skip_serializing_if = "Option::is_none")]
    pub number: Option<u32>,
    /// All shards in the order of their numbers, each as `ADDRESS=MEMBER+MEMBER+MEMBER`: the address for its clients,
    /// and the addresses of its members. Only shard 0 reads it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub groups: Option<MemberList>,
    /// The file with the secrets that authenticate the shards to each other.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secret_file: Option<PathBuf>,
    /// The `HOST:PORT` to which clients are sent without `groups`; by default the address at which a client has arrived.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
}

/// The keys that a store removes, roughly the oldest first, when its volume or its memory runs short.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "indented lines such as `databases: [1]`")]
pub struct CacheConfig {
    /// The numbers of the databases whose keys are all cache.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub databases: Option<MemberList>,
    /// The prefixes of the keys that are cache, in any database.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prefixes: Option<MemberList>,
    /// The size of all data, cache or not, above which the cache is evicted.
    #[serde(default, deserialize_with = "values::scalar", skip_serializing_if = "Option::is_none")]
    pub max_data_bytes: Option<u64>,
    /// Whether only keys with an expiry are evicted. If unset, the strings under `prefixes` are evicted too.
    #[serde(default, deserialize_with = "values::scalar", skip_serializing_if = "Option::is_none")]
    pub only_expiring: Option<bool>,
}

/// A list of addresses or of other texts. It is serialized as a comma-separated string.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MemberList(pub Vec<String>);

impl Serialize for MemberList {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.0.join(","))
    }
}

impl<'a> Deserialize<'a> for MemberList {
    fn deserialize<D: serde::Deserializer<'a>>(deserializer: D) -> Result<Self, D::Error> {
        values::list(deserializer).map(Self)
    }
}

/// Limits for clients. A client that exceeds a limit gets an error or is disconnected.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "indented lines such as `connections: 1000`")]
pub struct LimitsConfig {
    /// Maximum number of client connections; further clients wait in the listen backlog.
    #[serde(default, deserialize_with = "values::scalar", skip_serializing_if = "Option::is_none")]
    pub connections: Option<u64>,
    /// Maximum number of pending requests per connection.
    #[serde(default, deserialize_with = "values::scalar", skip_serializing_if = "Option::is_none")]
    pub pipeline_requests: Option<u64>,
    /// Maximum size of the keys and values in a connection's pending requests, in bytes.
    #[serde(default, deserialize_with = "values::scalar", skip_serializing_if = "Option::is_none")]
    pub pipeline_bytes: Option<u64>,
    /// Maximum size of a connection's unread responses, in bytes. Above this size, the connection's further requests
    /// wait.
    #[serde(default, deserialize_with = "values::scalar", skip_serializing_if = "Option::is_none")]
    pub output_bytes: Option<u64>,
    /// Memory that all connections share for large requests and responses, in bytes. The default is 64 MiB, or room for
    /// two requests of the maximum size if that is more. One connection's unread responses can use a quarter of this
    /// memory.
    #[serde(default, deserialize_with = "values::scalar", skip_serializing_if = "Option::is_none")]
    pub in_flight_bytes: Option<u64>,
    /// Maximum number of jobs that wait for a worker of the pool. When the queue is full, requests fail with the error
    /// `busy`.
    #[serde(default, deserialize_with = "values::scalar", skip_serializing_if = "Option::is_none")]
    pub queue_jobs: Option<u64>,
    /// Maximum time between the first and the last byte of a request, in milliseconds.
    #[serde(default, deserialize_with = "values::scalar", skip_serializing_if = "Option::is_none")]
    pub frame_deadline_ms: Option<u64>,
    /// Maximum time for a client to read its responses, in milliseconds. Under memory pressure, it is capped at 10,000.
    #[serde(default, deserialize_with = "values::scalar", skip_serializing_if = "Option::is_none")]
    pub write_deadline_ms: Option<u64>,
    /// Time after which an idle client is disconnected, in milliseconds; 0, the default, disables the limit.
    #[serde(default, deserialize_with = "values::scalar", skip_serializing_if = "Option::is_none")]
    pub idle_deadline_ms: Option<u64>,
    /// Maximum time for a client to authenticate, in milliseconds.
    #[serde(default, deserialize_with = "values::scalar", skip_serializing_if = "Option::is_none")]
    pub auth_deadline_ms: Option<u64>,
    /// Maximum time for a TLS handshake, in milliseconds.
    #[serde(default, deserialize_with = "values::scalar", skip_serializing_if = "Option::is_none")]
    pub handshake_deadline_ms: Option<u64>,
    /// Maximum time that the server waits for pending requests at shutdown, in milliseconds.
    #[serde(default, deserialize_with = "values::scalar", skip_serializing_if = "Option::is_none")]
    pub drain_deadline_ms: Option<u64>,
    /// Duration above which a request is listed in the slow log, in milliseconds.
    #[serde(default, deserialize_with = "values::scalar", skip_serializing_if = "Option::is_none")]
    pub slow_request_ms: Option<u64>,
}

/// Level and format of the server's log.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "indented lines such as `level: info`")]
pub struct LogConfig {
    /// `error`, `warn`, `info`, `debug`, `trace`, or a filter by module such as `kvs_engine=debug,info`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub level: Option<String>,
    /// Text or JSON.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub format: Option<LogFormat>,
}

impl ServerConfig {
    /// Parses the text of a configuration file.
    ///
    /// # Errors
    /// The line, column and cause of the first mistake, such as an unknown field.
    pub fn from_yaml(text: &str) -> Result<Self, serde_yaml::Error> {
        if text.trim().is_empty() {
            return Ok(Self::default());
        }
        serde_yaml::from_str(text)
    }

    /// The configuration as YAML. Fields are in the order of this struct, and unset fields are omitted.
    #[must_use]
    pub fn to_yaml(&self) -> String {
        serde_yaml::to_string(self).expect("a struct of strings and numbers always has a YAML form")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn config_round_trips_through_yaml() {
        let config = ServerConfig {
            addr: Some(([0, 0, 0, 0], CLIENT_PORT).into()),
            engine: Some(EngineName::Kvs),
            pool: Some(PoolStrategy::SharedQueue),
            threads: Some(4),
            log: Some(LogConfig { level: Some("info".into()), format: Some(LogFormat::Json) }),
            ..ServerConfig::default()
        };
        let text = config.to_yaml();
        assert!(text.contains("pool: sharedQueue"), "{text}");
        assert_eq!(ServerConfig::from_yaml(&text).unwrap(), config);
    }

    #[test]
    fn values_are_read_as_users_write_them() {
        let plain = "{addr: '127.0.0.1:1', adminAddr: '[::1]:2', threads: 4, replication: {members: 'a:1, b:1', founded: true}}";
        let typed = "{addr: 'LocalHost:1', adminAddr: '[::1]:2', threads: '4', replication: {members: ['a:1', 'b:1'], founded: 'true'}}";
        assert_eq!(ServerConfig::from_yaml(typed).unwrap(), ServerConfig::from_yaml(plain).unwrap());
        assert_eq!(ServerConfig::from_yaml("addr:\nthreads:\n").unwrap(), ServerConfig::default());
        for (text, cause) in [
            ("addr: 4000", "HOST:PORT"),
            ("addr: ':4000'", "0.0.0.0:4000"),
            ("addr: http://localhost:4000", "HOST:PORT"),
            ("threads: four", "expected a whole number"),
            ("threads: -1", "expected a whole number"),
            ("allowUnauthenticated: yes", "expected true or false"),
            ("replication: {members: [[a]]}", "expected a string"),
        ] {
            let error = ServerConfig::from_yaml(text).unwrap_err().to_string();
            assert!(error.contains(cause) && error.contains("line 1"), "{text}: {error}");
        }
    }

    #[test]
    fn an_empty_file_means_all_defaults() {
        assert_eq!(ServerConfig::from_yaml("\n").unwrap(), ServerConfig::default());
    }

    #[test]
    fn an_unknown_field_is_refused_with_its_line_number() {
        let error = ServerConfig::from_yaml("engine: kvs\npoool: rayon\n").unwrap_err().to_string();
        assert!(error.contains("poool") && error.contains("line 2"), "{error}");
    }
}
