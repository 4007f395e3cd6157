//! Lists every setting in `FIELDS`, with its flag, its environment variable, and whether it can be reloaded. The
//! command line and the table in docs/configuration.md are generated from this list.
//!
//! Invariants: a setting has the same name in the file, as a flag and as an environment variable (`limits.queueJobs`,
//! `--limits-queue-jobs`, `KVS_LIMITS_QUEUE_JOBS`); the list is complete.

use std::collections::BTreeMap;

use kvs_protocol::config::{ReplicationConfig, ServerConfig};
use kvs_protocol::limits::HIGHEST_MAX_VALUE_BYTES;
use kvs_protocol::shards::MAX_SHARDS;
use serde_yaml::Value;

use super::limits::least_frame_bytes;
use crate::error::ServerError;
use crate::pool::MAX_THREADS;

/// The maximum value of most deadline settings. Their minimum is 100 ms, because a busy server would disconnect healthy
/// clients with a shorter deadline.
const HOUR_MS: u64 = 3_600_000;

/// One setting.
#[derive(Debug, Clone, Copy)]
pub struct Field {
    /// The path of the setting in the configuration file, such as `limits.queueJobs`.
    pub path: &'static str,
    /// The placeholder for the value in `--help`, such as `FILE`.
    pub value_name: &'static str,
    /// The default value, as `--help` and the documentation show it.
    pub usual: &'static str,
    /// The description of the setting, with its unit and bounds.
    pub meaning: &'static str,
    /// Whether SIGHUP applies a new value; otherwise the server needs a restart.
    pub reloads: bool,
    /// The allowed range of a numeric setting. As an exception, the default (such as `0`) may be outside this range.
    pub bounds: Option<(u64, u64)>,
}

const fn fixed(path: &'static str, value_name: &'static str, usual: &'static str, meaning: &'static str) -> Field {
    Field { path, value_name, usual, meaning, reloads: false, bounds: None }
}

const fn reloads(path: &'static str, value_name: &'static str, usual: &'static str, meaning: &'static str) -> Field {
    Field { path, value_name, usual, meaning, reloads: true, bounds: None }
}

/// Every setting, in the order of the file. Settings without a group come first.
pub const FIELDS: &[Field] = &[
    fixed("addr", "HOST:PORT", "127.0.0.1:4000", "address for client connections; port 0 selects a free port"),
    fixed("adminAddr", "HOST:PORT", "none", "address for the status page, health checks (/livez, /readyz, /status) and /metrics"),
    fixed("engine", "NAME", "the engine of the data in dataDir, else kvs", "storage engine: kvs or sled"),
    fixed("dataDir", "DIR", "./kvs or ./sled, depending on the engine", "data directory"),
    fixed("pool", "NAME", "inline", "thread pool for requests: naive, sharedQueue, rayon or inline"),
    fixed("threads", "N", "one per core", "worker threads of the pool, 1 to 1024").within(1, MAX_THREADS as u64),
    fixed("sync", "MODE", "always", "when the log is fsynced: always (before a write is acknowledged), interval (see syncIntervalMs) or os (by the operating system)"),
    fixed(
        "syncIntervalMs",
        "MS",
        "1000",
        "with sync: interval, the maximum time between a write and its fsync in milliseconds, 1 to 60000",
    ).within(1, 60_000),
    fixed("compactionThresholdBytes", "BYTES", "1048576", "minimum reclaimable space in the log that starts a compaction, in bytes"),
    fixed(
        "compactionDeadPercent",
        "N",
        "50",
        "share of the log that must also be reclaimable before a compaction starts, in percent, 1 to 60. A lower value saves disk space but causes more writes",
    ).within(1, 60),
    fixed(
        "sledCacheBytes",
        "BYTES",
        "67108864",
        "page cache of the engine sled, 1048576 to 1099511627776 bytes",
    ).within(1 << 20, 1 << 40),
    fixed(
        "memoryLimitBytes",
        "BYTES",
        "the limit of the cgroup",
        "memory that the server may use, at least 33554432 bytes. Set it where no cgroup shows the limit; a lower limit of a cgroup applies instead",
    ).within(32 << 20, 1 << 50),
    fixed("maxValueBytes", "BYTES", "a sixteenth of the memory limit, in a group a thirty-second; 5 to 64 MiB", "maximum size of a value in bytes, up to 67108864. A low limits.inFlightBytes lowers the default").within(1, HIGHEST_MAX_VALUE_BYTES as u64),
    fixed(
        "maxChangeBytes",
        "BYTES",
        "an eighth of the memory limit, in a group a sixteenth; 16 to 64 MiB",
        "maximum size of the changes and messages of one Redis command, transaction or script, 1048576 to 134217728 bytes",
    ).within(1 << 20, 128 << 20),
    fixed("maxScriptMs", "MS", "5000", "maximum time of a script, 100 to 60000 milliseconds; reads and writes of other clients may wait meanwhile").within(100, 60_000),
    fixed("journals", "BOOL", "true", "false makes busy collections log whole pages and long strings whole values, which is slower"),
    fixed(
        "store",
        "NAMESPACE/NAME",
        "none",
        "NAMESPACE/NAME of the KvsStore that this server belongs to; it is saved in the data directory",
    ),
    fixed("terminationLog", "FILE", "none", "file to which the server writes one line with the cause before it exits with an error"),
    fixed(
        "allowUnauthenticated",
        "BOOL",
        "false, or true in the pod of a KvsStore",
        "allow clients without authentication on addresses other than loopback",
    ),
    fixed("allowFlush", "BOOL", "true", "false refuses FLUSHALL, FLUSHDB and clear for all clients"),
    fixed("notifyKeyspaceEvents", "CLASSES", "none", "classes of keyspace notifications that are always on, as in Redis, such as KEA; clients can add others"),
    fixed("queues", "KEY,...", "none", "keys whose lengths are metrics, at most 64, separated by commas; db1=KEY names a key of database 1"),
    fixed("redeliver", "KEY,...", "the queues of the known libraries", "further queues whose popped jobs return unless they reach a worker, written as in queues; a trailing * names a prefix. The item none turns off the default"),
    fixed(
        "authTokens",
        "FILE",
        "none",
        "file of tokens and their roles; if it is set, clients must authenticate. It is reloaded when it changes",
    ),
    fixed("tls.cert", "FILE", "none", "PEM file with the server's certificate chain; reloaded when it changes"),
    fixed(
        "tls.key",
        "FILE",
        "none",
        "PEM file with the private key of the certificate; reloaded when it changes",
    ),
    fixed(
        "tls.clientCa",
        "FILE",
        "none",
        "PEM file with the CA certificates for client certificates; reloaded when it changes",
    ),
    fixed("tls.clientCertificates", "MODE", "required", "whether clients need a certificate if tls.clientCa is set: optional or required"),
    fixed("tls.allowPlain", "BOOL", "false", "true also serves clients without TLS, while they move to it"),
    fixed(
        "replication.members",
        "HOST:PORT,...",
        "none",
        "comma-separated peer addresses of the one, three or five members of a replicated store",
    ),
    fixed(
        "replication.self",
        "HOST:PORT",
        "the member with this machine's host name",
        "the address of this server in replication.members",
    ),
    fixed(
        "replication.secretFile",
        "FILE",
        "none",
        "file with the members' shared secret of at least 32 characters; required unless all members use loopback addresses and have no tokens. Secrets on further lines are also accepted",
    ),
    fixed(
        "replication.founded",
        "BOOL",
        "false",
        "declares that the store already exists, so that members refuse to create an empty store if all their data directories are empty",
    ),
    fixed(
        "replication.roundTripMs",
        "MS",
        "50",
        "the longest usual round trip between members; higher values make elections wait longer",
    )
    .within(1, 1_000),
    fixed(
        "replication.domain",
        "DOMAIN",
        "none",
        "domain in which the members are looked up, in place of the domain in their addresses; for a group that has moved as a whole",
    ),
    fixed(
        "replication.archived",
        "BOOL",
        "false",
        "declares that `kvs-client archive` should run, so that a member keeps its log and reports a missing archive from its start",
    ),
    reloads(
        "shards.count",
        "N",
        "none",
        "on shard 0: number of shards that should own slots, 1 to 32; setting it for the first time needs a restart",
    )
    .within(1, MAX_SHARDS as u64),
    fixed("shards.number", "N", "0", "number of this server's shard, 0 to 31").within(0, MAX_SHARDS as u64 - 1),
    reloads(
        "shards.groups",
        "LIST",
        "none",
        "on shard 0: all shards by number, separated by commas, each as its address for clients and its members: ADDRESS=MEMBER+MEMBER+MEMBER",
    ),
    fixed("shards.secretFile", "FILE", "none", "file with the secrets of all shards, one per line; they must differ from those of the members"),
    fixed(
        "shards.address",
        "HOST:PORT",
        "the address at which a client has arrived",
        "without shards.groups: address to which cluster clients are sent, such as that of a load balancer for the members",
    ),
    fixed("cache.databases", "N,...", "none", "databases whose keys are evicted when the volume or the memory runs short, separated by commas"),
    fixed("cache.prefixes", "TEXT,...", "none", "prefixes of the keys that are evicted in any database, separated by commas"),
    fixed("cache.maxDataBytes", "BYTES", "none", "size of all data, cache or not, above which the cache is evicted, in bytes; without it, a quarter of the volume stays free").within(1 << 25, 1 << 50),
    fixed("cache.onlyExpiring", "BOOL", "none", "true evicts only keys with an expiry, and false all keys of the cache; if unset, a key without an expiry is evicted only if it is a string under cache.prefixes"),
    fixed("limits.connections", "N", "10000", "maximum number of client connections; further clients wait in the listen backlog").within(1, 1 << 20),
    reloads("limits.pipelineRequests", "N", "1024", "maximum number of pending requests per connection").within(1, 1 << 20),
    reloads(
        "limits.pipelineBytes",
        "BYTES",
        "1048576",
        "maximum size of the keys and values in a connection's pending requests, in bytes",
    ).within(4096, 1 << 30),
    reloads(
        "limits.outputBytes",
        "BYTES",
        "1048576",
        "size of a connection's unread responses, in bytes, above which its further requests wait",
    ).within(4096, 1 << 30),
    reloads(
        "limits.inFlightBytes",
        "BYTES",
        "67108864, or more if the largest values need it",
        "memory for large requests and responses of all connections, in bytes; beyond it, Redis commands wait, and JSON requests \
         fail with the error busy. One connection can hold a quarter of it in unread responses. Little free memory lowers this limit",
    ).within(1, 1 << 40),
    fixed("limits.queueJobs", "N", "4096", "maximum number of jobs that wait for a worker of the pool; beyond it, requests fail with the error busy").within(1, 1 << 20),
    reloads(
        "limits.frameDeadlineMs",
        "MS",
        "10000",
        "maximum time between the first and the last byte of a request, in milliseconds",
    ).within(100, HOUR_MS),
    reloads(
        "limits.writeDeadlineMs",
        "MS",
        "300000",
        "maximum time for a client to read its responses, in milliseconds; at most 10000 while memory is short",
    ).within(100, HOUR_MS),
    reloads("limits.idleDeadlineMs", "MS", "0", "time after which an idle client is disconnected, in milliseconds; 0 disables the limit").within(100, 7 * 24 * HOUR_MS),
    reloads("limits.authDeadlineMs", "MS", "10000", "maximum time for a client to authenticate, in milliseconds").within(100, HOUR_MS),
    reloads("limits.handshakeDeadlineMs", "MS", "10000", "maximum time for a TLS handshake, in milliseconds").within(100, HOUR_MS),
    reloads(
        "limits.drainDeadlineMs",
        "MS",
        "15000",
        "maximum time that the server waits for pending requests at shutdown, in milliseconds",
    ).within(100, HOUR_MS),
    reloads(
        "limits.slowRequestMs",
        "MS",
        "50",
        "duration above which a request is listed in the slow log (info slowlog), in milliseconds, 1 to 3600000",
    ).within(1, HOUR_MS),
    reloads(
        "log.level",
        "FILTER",
        "info",
        "log level (error, warn, info, debug or trace), or a filter such as kvs_engine=debug,info",
    ),
    fixed("log.format", "FORMAT", "auto", "log format: text, json, or auto (text on a terminal, else JSON)"),
];

impl Field {
    const fn within(self, min: u64, max: u64) -> Self {
        Self { bounds: Some((min, max)), ..self }
    }

    /// The id of the setting's clap argument, such as `limits_queue_jobs`.
    #[must_use]
    pub(crate) fn argument(&self) -> String {
        let mut name = String::new();
        for character in self.path.chars() {
            match character {
                '.' => name.push('_'),
                upper if upper.is_ascii_uppercase() => name.extend(['_', upper.to_ascii_lowercase()]),
                other => name.push(other),
            }
        }
        name
    }

    /// The flag of the setting, such as `--limits-queue-jobs`.
    #[must_use]
    pub(crate) fn flag(&self) -> String {
        format!("--{}", self.argument().replace('_', "-"))
    }

    /// The environment variable of the setting, such as `KVS_LIMITS_QUEUE_JOBS`.
    #[must_use]
    pub fn variable(&self) -> String {
        format!("KVS_{}", self.argument().to_ascii_uppercase())
    }
}

/// Checks that each numeric setting is within its bounds.
///
/// # Errors
/// [`ServerError::Configuration`] names the flag of the setting and its bounds.
pub(super) fn check_bounds(config: &ServerConfig, max_value_bytes: usize) -> Result<(), ServerError> {
    // Settings with file paths are left out, because `flat` panics on a file path that is not UTF-8.
    let given = flat(&ServerConfig {
        data_dir: None,
        termination_log: None,
        auth_tokens: None,
        tls: None,
        replication: config.replication.clone().map(|given| ReplicationConfig { secret_file: None, ..given }),
        log: None,
        ..config.clone()
    });
    for field in FIELDS {
        let number = given.get(field.path).filter(|text| *text != field.usual).and_then(|text| text.parse().ok());
        let (Some(number), Some((mut min, max))) = (number, field.bounds) else { continue };
        if field.path == "limits.inFlightBytes" {
            // The largest request must fit into `limits.inFlightBytes`. `maxValueBytes` comes earlier in `FIELDS`, so
            // this loop has already validated `max_value_bytes`.
            min = least_frame_bytes(max_value_bytes) as u64;
        }
        if !(min..=max).contains(&number) {
            let name = field.argument().replace('_', "-");
            return Err(ServerError::Configuration(format!("{name} must be {min} to {max}, not {number}")));
        }
    }
    Ok(())
}

/// Flattens a configuration into a map from setting path, such as `limits.queueJobs`, to the value as text.
pub(crate) fn flat(config: &ServerConfig) -> BTreeMap<&'static str, String> {
    let config = serde_yaml::to_value(config).expect("a struct of strings and numbers always has a YAML form");
    let text_at = |path: &str| match path.split('.').try_fold(&config, Value::get)? {
        // YAML would print this text on several lines. A JSON string needs one line, and is also valid YAML.
        Value::String(text) if text.contains('\n') => serde_json::to_string(text).ok(),
        scalar => serde_yaml::to_string(scalar).ok().map(|text| text.trim_end().to_owned()),
    };
    FIELDS.iter().filter_map(|field| Some((field.path, text_at(field.path)?))).collect()
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;
    use kvs_protocol::config::{CacheConfig, LimitsConfig, MemberList, ShardsConfig, TlsConfig};

    use super::*;
    use crate::CommandLine;
    use crate::settings::Settings;

    /// A configuration that has every setting.
    fn full_config() -> ServerConfig {
        let full = ServerConfig {
            admin_addr: Some(([127, 0, 0, 1], 1).into()),
            engine: Some(Default::default()),
            data_dir: Some("d".into()),
            memory_limit_bytes: Some(1 << 30),
            store: Some("a/b".into()),
            termination_log: Some("t".into()),
            notify_keyspace_events: Some("KEA".into()),
            queues: Some(MemberList(vec!["jobs".into()])),
            auth_tokens: Some("a".into()),
            tls: Some(TlsConfig {
                cert: Some("c".into()),
                key: Some("k".into()),
                client_ca: Some("a".into()),
                client_certificates: Some(Default::default()),
                allow_plain: Some(false),
            }),
            replication: Some(ReplicationConfig {
                members: Some(MemberList(vec!["127.0.0.1:1".into()])),
                own: Some("127.0.0.1:1".into()),
                secret_file: Some("s".into()),
                domain: Some("example".into()),
                ..ReplicationConfig::default()
            }),
            shards: Some(ShardsConfig {
                count: Some(1),
                number: Some(0),
                groups: Some(MemberList(vec!["example:1=example:2".into()])),
                secret_file: Some("example".into()),
                address: Some("example:1".into()),
            }),
            cache: Some(CacheConfig {
                databases: Some(MemberList(vec!["1".into()])),
                prefixes: Some(MemberList(vec!["a".into()])),
                max_data_bytes: Some(1 << 30),
                only_expiring: Some(true),
            }),
            limits: Some(LimitsConfig::default()),
            ..ServerConfig::default()
        };
        // No valid configuration has both shards and `redeliver`.
        let redeliver = Some(MemberList(vec!["queue:*".into()]));
        Settings { redeliver, ..Settings::from_config(full).unwrap() }.to_config()
    }

    #[test]
    fn every_setting_may_be_in_quotes() {
        let values = flat(&full_config());
        for field in FIELDS {
            let quoted = format!("'{}'", values[field.path].trim_matches('\''));
            let text = field.path.rsplit('.').fold(quoted, |value, name| format!("{{{name}: {value}}}"));
            let config = ServerConfig::from_yaml(&text).unwrap_or_else(|error| panic!("{text}: {error}"));
            assert_eq!(flat(&config)[field.path], values[field.path], "{text}");
        }
    }

    #[test]
    fn fields_match_the_configuration_file_and_the_flags() {
        let full = full_config();
        let settings_in_file = full.to_yaml().lines().filter(|line| line.contains(": ")).count();
        assert_eq!((flat(&full).len(), settings_in_file), (FIELDS.len(), FIELDS.len()), "{}", full.to_yaml());

        let command = CommandLine::command();
        for field in FIELDS {
            let argument = command.get_arguments().find(|argument| argument.get_id() == &field.argument());
            let argument = argument.unwrap_or_else(|| panic!("no {}", field.flag()));
            assert_eq!(argument.get_long(), Some(&field.flag()[2..]));
            assert_eq!(argument.get_env().unwrap(), &*field.variable());
        }
        // The three additional arguments are `--config`, `--help` and `--version`.
        assert!(command.get_arguments().count() <= FIELDS.len() + 3);
    }

    /// The value of an environment variable can end with a line break if it was read from a file.
    #[test]
    fn value_with_a_line_break_is_printed_on_one_line() {
        let config = ServerConfig { data_dir: Some("data\n".into()), ..ServerConfig::default() };
        let text = flat(&config).remove("dataDir").unwrap();
        assert_eq!(text, "\"data\\n\"");
        assert_eq!(ServerConfig::from_yaml(&format!("dataDir: {text}\n")).unwrap().data_dir, config.data_dir);
    }

    #[test]
    fn documented_defaults_match_the_actual_defaults() {
        let usual = flat(&Settings::from_config(ServerConfig::default()).unwrap().to_config());
        for field in FIELDS {
            if let Some(found) = usual.get(field.path)
                && !["threads", "maxValueBytes", "maxChangeBytes", "limits.inFlightBytes"].contains(&field.path)
            {
                assert_eq!(field.usual.split(',').next().unwrap(), found, "{}", field.path);
            }
        }
    }
}
