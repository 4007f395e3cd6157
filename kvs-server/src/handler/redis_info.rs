//! Builds the sections of Redis' `INFO`. The fields that client libraries and exporters read have the names of Redis.
//!
//! Invariant: every value is true for this server. A field that it does not measure is left out.

use std::time::UNIX_EPOCH;

use kvs_commands::{Scripts, Section};
use kvs_engine::{Stats, WriteCounts};
use procfs::FromRead as _;
use procfs::process::Stat;
use serde_json::{Map, Value};

use super::server_info::ServerInfo;
use crate::metrics::redis_stats;
use crate::process_memory;
use crate::waiting::WaitingFigures;

type Fields = Vec<(String, String)>;

/// Lists fields whose values have different types.
macro_rules! fields {
    ($($name:literal: $value:expr),* $(,)?) => { vec![$(($name.to_owned(), $value.to_string())),*] };
}

/// All sections except `keyspace`. `port` is the port that the client has connected to.
pub(super) fn sections(
    info: &ServerInfo,
    stats: Option<&Stats>,
    scripts: &Scripts,
    waiting: WaitingFigures,
    port: Option<u16>,
) -> Vec<Section> {
    let clients = fields![
        "connected_clients": info.metrics.clients.open.get(),
        "maxclients": info.metrics.clients.limit,
        "blocked_clients": waiting.blocked_clients,
        "tracking_clients": waiting.tracking_clients,
        "pubsub_clients": waiting.channels.subscribers,
    ];
    let mut counters =
        fields!["pubsub_channels": waiting.channels.channels, "pubsub_patterns": waiting.channels.patterns];
    counters.extend(redis_stats(&info.metrics).map(|(name, count)| (name.to_owned(), count.to_string())));
    vec![
        ("clients", clients),
        ("server", server(info, port)),
        ("store", stats.map(|stats| own_fields(stats.figures())).unwrap_or_default()),
        ("memory", memory(scripts)),
        ("persistence", persistence(stats)),
        ("stats", counters),
        // Clients and load balancers check the role before they write.
        ("replication", fields!["role": "master", "connected_slaves": 0]),
        ("cpu", cpu().unwrap_or_default()),
        ("cluster", fields!["cluster_enabled": u8::from(info.shards.is_some())]),
    ]
}

/// The section `writes`. Only the server that runs the rounds counts them, so only a transaction or a script gets it.
pub(super) fn writes(counts: &WriteCounts) -> Section {
    let by_database = counts.counts().map(|count| count.to_string()).join(",");
    ("writes", fields!["writes_epoch": format!("{:016x}", counts.epoch()), "writes_by_database": by_database])
}

fn server(info: &ServerInfo, port: Option<u16>) -> Fields {
    let seconds = info.started.elapsed().as_secs();
    let mut fields = fields![
        "server_name": "aryavarth-kvs",
        "redis_mode": if info.shards.is_some() { "cluster" } else { "standalone" },
        "os": std::env::consts::OS,
        "arch_bits": usize::BITS,
        "process_id": std::process::id(),
        "tcp_port": port.unwrap_or(0),
        "server_time_usec": UNIX_EPOCH.elapsed().unwrap_or_default().as_micros(),
        "uptime_in_seconds": seconds,
        "uptime_in_days": seconds / (24 * 60 * 60),
    ];
    if let Value::Object(own) = info.server_section() {
        fields.extend(own_fields(own));
    }
    fields
}

fn persistence(stats: Option<&Stats>) -> Fields {
    let mut fields = fields!["loading": 0, "aof_enabled": 1];
    if let Some(stats) = stats {
        fields.extend(fields![
            "aof_rewrite_in_progress": u8::from(stats.compacting),
            "aof_last_write_status": if stats.read_only { "err" } else { "ok" },
            "aof_current_size": stats.disk_bytes,
        ]);
    }
    fields.extend(fields!["rdb_bgsave_in_progress": 0]);
    fields
}

fn memory(scripts: &Scripts) -> Fields {
    let mut fields = Vec::new();
    for (name, bytes) in
        ["used_memory", "used_memory_rss", "used_memory_peak"].into_iter().zip(process_memory::used_bytes())
    {
        if let Some(bytes) = bytes {
            fields.push((name.to_owned(), bytes.to_string()));
            fields.push((format!("{name}_human"), format!("{:.2}M", bytes as f64 / f64::from(1 << 20))));
        }
    }
    if let Some(process_memory::Limit { bytes, .. }) = process_memory::limit() {
        let text = format!("{:.2}G", bytes as f64 / f64::from(1 << 30));
        fields.extend(fields!["total_system_memory": bytes, "total_system_memory_human": text]);
    }

    let (count, bytes) = scripts.size();
    fields.extend(fields![
        "number_of_cached_scripts": count,
        "used_memory_scripts": bytes,
        "used_memory_scripts_human": format!("{:.2}K", bytes as f64 / f64::from(1 << 10)),
        "maxmemory": 0,
        "maxmemory_human": "0B",
        "maxmemory_policy": "noeviction",
    ]);
    fields
}

fn cpu() -> Option<Fields> {
    let stat = Stat::from_file("/proc/self/stat").ok()?;
    let ticks_per_second = procfs::ticks_per_second() as f64;
    Some(fields![
        "used_cpu_user": stat.utime as f64 / ticks_per_second,
        "used_cpu_sys": stat.stime as f64 / ticks_per_second,
        "used_cpu_user_children": stat.cutime as f64 / ticks_per_second,
        "used_cpu_sys_children": stat.cstime as f64 / ticks_per_second,
    ])
}

/// Converts a section of the JSON protocol, in which names look like `uptimeSeconds`, to names like `uptime_seconds`.
fn own_fields(section: Map<String, Value>) -> Fields {
    let snake = |name: String| -> String {
        name.chars()
            .flat_map(|letter| {
                letter.is_ascii_uppercase().then_some('_').into_iter().chain([letter.to_ascii_lowercase()])
            })
            .collect()
    };
    let text = |value: Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    section.into_iter().map(|(name, value)| (snake(name), text(value))).collect()
}
