//! The admin port: health, status and metrics, even while the server is overloaded.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use crate::support;

use std::collections::{HashMap, HashSet};
use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use kvs_server::catalogue::{self, Kind};
use kvs_server::limits::MAX_ADMIN_CONNECTIONS;
use support::{PATIENCE, Process, Wire, command};
use tempfile::tempdir;

/// Maximum number of metric series that one server may export.
const MAX_SERIES: usize = 700;

#[test]
fn the_admin_port_serves_health_status_and_version_and_404_otherwise() {
    let here = tempdir().unwrap();
    let server = Process::start(here.path(), &["--pool", "rayon"]);
    assert_eq!(server.admin("/livez"), (200, "ok\n".into()));
    assert_eq!(server.admin("/readyz"), (200, "ready\n".into()));
    let (code, version) = server.admin("/version");
    assert_eq!(code, 200);
    let commit = option_env!("KVS_COMMIT").filter(|commit| !commit.is_empty());
    let expected = serde_json::json!({"name": "kvs-server", "version": env!("CARGO_PKG_VERSION"), "commit": commit});
    assert_eq!(serde_json::from_str::<serde_json::Value>(&version).unwrap(), expected);
    Wire::connect(server.addr).ask(r#"{"set":{"key":"k","value":"v"}}"#);
    let (code, status) = server.admin("/status");
    let status: serde_json::Value = serde_json::from_str(&status).unwrap();
    assert_eq!(
        (code, &status["engine"], &status["pool"], &status["keys"]),
        (200, &"kvs".into(), &"rayon".into(), &1.into())
    );
    assert_eq!(server.admin("/status?pretty").0, 200, "the query string is ignored");
    assert!(server.admin("/").1.starts_with("<!doctype html>"));
    for path in ["/page/", "/metrics/", "/../livez", "/debug"] {
        assert_eq!(server.admin(path).0, 404, "{path}");
    }
}

#[test]
fn invalid_requests_close_only_their_own_connection() {
    let here = tempdir().unwrap();
    let server = Process::start(here.path(), &[]);
    let addr = server.admin_addr.unwrap();
    let long = format!("GET / HTTP/1.1\r\nX: {}\r\n\r\n", "x".repeat(100_000));
    for (bytes, code) in [
        ("POST /metrics HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\nConnection: close\r\n\r\n", "405"),
        ("DELETE / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n", "405"),
        ("not http at all\r\n\r\n", "400"),
        (long.as_str(), "431"),
    ] {
        let mut stream = TcpStream::connect(addr).unwrap();
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        // The server may close the connection before it has read everything.
        let _ = stream.write_all(bytes.as_bytes());
        let mut response = Vec::new();
        let _ = stream.read_to_end(&mut response);
        let response = String::from_utf8_lossy(&response);
        assert!(response.starts_with(&format!("HTTP/1.1 {code} ")), "{}: {response}", &bytes[..20.min(bytes.len())]);
    }
    assert_eq!(server.admin("/livez").0, 200);
}

#[test]
fn stalled_readers_do_not_block_probes() {
    let here = tempdir().unwrap();
    let server = Process::start(here.path(), &[]);
    let requests = "GET /metrics HTTP/1.1\r\nHost: a\r\n\r\n".repeat(1000);
    // Open more connections than the limit allows. Each client requests far more than the sockets can buffer.
    let greedy: Vec<TcpStream> = (0..2 * MAX_ADMIN_CONNECTIONS)
        .map(|_| {
            let mut stream = TcpStream::connect(server.admin_addr.unwrap()).unwrap();
            stream.set_nonblocking(true).unwrap();
            // A partial write is enough.
            let _ = stream.write(requests.as_bytes());
            stream
        })
        .collect();
    assert_eq!(server.admin("/livez").0, 200);
    drop(greedy);
}

#[test]
fn silent_clients_do_not_block_probes() {
    let here = tempdir().unwrap();
    let server = Process::start(here.path(), &[]);
    let connect = |_| TcpStream::connect(server.admin_addr.unwrap()).unwrap();
    let silent: Vec<TcpStream> = (0..8 * MAX_ADMIN_CONNECTIONS).map(connect).collect();
    // A probe that waited behind these connections would time out, because they need eight deadlines of 10 s.
    assert_eq!(server.admin("/livez").0, 200);
    let ended = "kvs_connections_closed_total{listener=\"admin\",reason=\"timeout\"}";
    assert!(server.metric(ended) >= 7.0 * MAX_ADMIN_CONNECTIONS as f64, "the oldest connections were closed");
    drop(silent);
}

#[test]
fn the_admin_port_is_off_by_default() {
    let here = tempdir().unwrap();
    let server = Process::spawn(command().current_dir(here.path()).args(["--addr", "127.0.0.1:0"]));
    assert_eq!(server.admin_addr, None);
}

/// Strictly parses the Prometheus text format. Returns the samples of each metric family, keyed by family name.
fn families(text: &str) -> HashMap<String, (String, Vec<(String, f64)>)> {
    let mut families: HashMap<String, (String, Vec<(String, f64)>)> = HashMap::new();
    let (mut helped, mut series) = (HashSet::new(), HashSet::new());
    let mut current = String::new();
    for line in text.lines() {
        if let Some(rest) = line.strip_prefix("# HELP ") {
            let (name, help) = rest.split_once(' ').unwrap();
            assert!(!help.is_empty() && helped.insert(name.to_owned()), "{line}");
        } else if let Some(rest) = line.strip_prefix("# TYPE ") {
            let (name, kind) = rest.split_once(' ').unwrap();
            assert!(helped.contains(name), "no help for {name}");
            name.clone_into(&mut current);
            assert!(families.insert(name.to_owned(), (kind.to_owned(), Vec::new())).is_none(), "{name} appears twice");
        } else {
            let (sample, value) = line.rsplit_once(' ').unwrap();
            assert!(sample.starts_with(&current), "{line} belongs to {current}");
            assert!(series.insert(sample.to_owned()), "{sample} appears twice");
            families.get_mut(&current).unwrap().1.push((sample.to_owned(), value.parse().unwrap()));
        }
    }
    assert!(series.len() <= MAX_SERIES, "{} series", series.len());
    families
}

#[test]
fn metrics_match_the_catalogue_and_are_well_formed() {
    let here = tempdir().unwrap();
    let server = Process::start(here.path(), &["--pool", "sharedQueue"]);
    let mut client = Wire::connect(server.addr);
    for line in
        [r#"{"set":{"key":"k","value":"v"}}"#, r#"{"get":{"key":"k"}}"#, r#"{"rm":{"key":"nobody"}}"#, r#"{"frob":{}}"#]
    {
        client.ask(line);
    }
    let (code, text) = server.admin("/metrics");
    assert_eq!(code, 200);
    let families = families(&text);
    // Only servers that replicate their data, or have shards or named queues, have these metrics.
    let is_of_groups = |name: &str| {
        ["kvs_replication_", "kvs_shard_", "kvs_archive_", "kvs_queue_"].iter().any(|it| name.starts_with(it))
    };
    assert!(!families.keys().any(|name| is_of_groups(name)));
    for metric in catalogue::ALL.iter().filter(|metric| !is_of_groups(metric.name)) {
        let (kind, samples) = families.get(metric.name).unwrap_or_else(|| panic!("{} is missing", metric.name));
        assert!(!samples.is_empty(), "{} has no sample", metric.name);
        let expected = match metric.kind {
            Kind::Counter => "counter",
            Kind::Gauge => "gauge",
            Kind::Histogram { .. } => "histogram",
        };
        assert_eq!(kind, expected, "{}", metric.name);
        metric.check().unwrap();
    }
    let known: HashSet<&str> = catalogue::ALL.iter().map(|metric| metric.name).collect();
    for name in families.keys() {
        assert!(known.contains(name.as_str()) || name.starts_with("process_"), "{name} is not in the catalogue");
    }
    for (series, expected) in [
        (r#"kvs_requests_total{op="set",outcome="ok"}"#, 1.0),
        (r#"kvs_requests_total{op="get",outcome="ok"}"#, 1.0),
        (r#"kvs_requests_total{op="remove",outcome="refused"}"#, 1.0),
        (r#"kvs_requests_total{op="invalid",outcome="refused"}"#, 1.0),
        (r#"kvs_request_errors_total{code="key_not_found"}"#, 1.0),
        (r#"kvs_request_errors_total{code="unknown_verb"}"#, 1.0),
        (r#"kvs_request_errors_total{code="internal"}"#, 0.0),
        (r#"kvs_reads_total{result="hit"}"#, 1.0),
        (r#"kvs_frames_received_total{protocol="json"}"#, 4.0),
        (r#"kvs_request_duration_seconds_count{op="set"}"#, 1.0),
        (r#"kvs_connections{listener="client"}"#, 1.0),
        (
            r#"kvs_pool_workers{pool="sharedQueue"}"#,
            2.0_f64.max(std::thread::available_parallelism().unwrap().get() as f64),
        ),
        (r#"kvs_pool_jobs_total{pool="sharedQueue",result="ok"}"#, 3.0),
        ("kvs_engine_keys", 1.0),
        ("kvs_ready", 1.0),
    ] {
        assert_eq!(server.metric(series), expected, "{series}");
    }
    assert!(server.metric("kvs_wal_fsyncs_total") >= 1.0);
    assert!(server.metric("kvs_wal_fsync_duration_seconds_count") >= 1.0);
    assert!(server.metric("kvs_wal_append_duration_seconds_count") >= 1.0);
    assert!(server.metric("kvs_engine_disk_available_bytes") < server.metric("kvs_engine_disk_capacity_bytes"));
    assert!(server.metric("kvs_engine_open_duration_seconds") > 0.0);
    assert!(server.metric("process_resident_memory_bytes") > 1e6);
}

/// If the server exported unsupported metrics as zero, switching engines would look like the loss of all data.
#[test]
fn metrics_that_an_engine_lacks_are_omitted() {
    let here = tempdir().unwrap();
    let server = Process::start(here.path(), &["--engine", "sled"]);
    Wire::connect(server.addr).ask(r#"{"set":{"key":"k","value":"v"}}"#);
    let status: serde_json::Value = serde_json::from_str(&server.admin("/status").1).unwrap();
    assert!(status.get("keys").is_none() && status["readOnly"] == false, "{status}");
    let families = families(&server.admin("/metrics").1);
    let names = ["kvs_engine_keys", "kvs_compaction_runs_total", "kvs_engine_disk_bytes"];
    assert_eq!(names.map(|name| families.contains_key(name)), [false, false, true]);
}

#[test]
fn compaction_shows_in_the_metrics() {
    let here = tempdir().unwrap();
    let server = Process::start(here.path(), &["--compaction-threshold-bytes", "65536"]);
    let mut client = Wire::connect(server.addr);
    let value = "x".repeat(100_000);
    support::until("a compaction has run", || {
        for _ in 0..20 {
            client.ask(&format!("{{\"set\":{{\"key\":\"same\",\"value\":\"{value}\"}}}}"));
        }
        (server.metric("kvs_compaction_runs_total{result=\"ok\"}") >= 1.0).then_some(())
    });
    assert!(server.metric("kvs_compaction_reclaimed_bytes_total") > 0.0);
    assert!(server.metric("kvs_compaction_duration_seconds_count") >= 1.0);
    assert_eq!(client.ask(r#"{"get":{"key":"same"}}"#), format!("{{\"ok\":\"{value}\"}}"));
}
