//! Faults that clients cause: too many connections, too much load, missing permissions.

use std::io::Write as _;
use std::net::TcpStream;
use std::time::Duration;

use kvs_load::{Group, Wire};

use super::effects::Insisting;
use super::faults::{Fault, heal, plain, with_certificate, with_token};
use crate::support::{self, Background};

pub const CLIENTS: &[Fault] = &[
    Fault {
        name: "few-descriptors",
        alerts: &["KvsDescriptorsLow"],
        end: heal,
        server: |scene| plain(scene, "few-descriptors", &[]),
        begin: |server| {
            let idle: Vec<TcpStream> = (0..100).map(|_| TcpStream::connect(server.addr).unwrap()).collect();
            support::until("all connections are accepted", || {
                (server.metric("kvs_connections{listener=\"client\"}") >= 100.0).then_some(())
            });
            // Set the file descriptor limit only 6% above the current use.
            let open = server.open_descriptors();
            server.allow_descriptors(open + open * 6 / 100);
            Box::new(idle)
        },
    },
    Fault {
        name: "half-sent",
        alerts: &["KvsLargeRequestsFillMemory"],
        end: heal,
        server: |scene| {
            plain(scene, "half-sent", &["--limits-in-flight-bytes", "33554432", "--limits-frame-deadline-ms", "600000"])
        },
        begin: |server| {
            let half = format!("{{\"set\":{{\"key\":\"k\",\"value\":\"{}", "v".repeat(900_000));
            let mut senders = Vec::new();
            // Add incomplete requests one at a time until the memory is nearly full. Above the limit, the server would
            // refuse a request and release its memory.
            support::until("incomplete requests fill the memory", || {
                let mut stream = TcpStream::connect(server.addr).ok()?;
                stream.set_write_timeout(Some(Duration::from_secs(1))).ok()?;
                let _ = stream.write_all(half.as_bytes());
                senders.push(stream);
                (server.metric("kvs_in_flight_bytes") > 0.92 * 33_554_432.0).then_some(())
            });
            Box::new(senders)
        },
    },
    Fault {
        name: "flood",
        alerts: &["KvsConnectionsNearLimit"],
        end: heal,
        server: |scene| plain(scene, "flood", &["--limits-connections", "50"]),
        begin: |server| Box::new((0..48).map(|_| TcpStream::connect(server.addr).unwrap()).collect::<Vec<_>>()),
    },
    Fault {
        name: "leaking-client",
        alerts: &["KvsConnectionsExhausted"],
        end: heal,
        server: |scene| plain(scene, "leaking-client", &["--limits-connections", "50"]),
        // The client opens a new connection for each request and closes none.
        begin: |server| Box::new((0..60).map(|_| TcpStream::connect(server.addr).unwrap()).collect::<Vec<_>>()),
    },
    Fault {
        name: "large-values",
        alerts: &["KvsLimitRefusesRequests"],
        end: heal,
        server: |scene| plain(scene, "large-values", &["--max-value-bytes", "1024"]),
        begin: |server| Box::new(Insisting::start(server.addr, "SETRANGE k 2000 v\r\n", 1, Duration::from_millis(200))),
    },
    Fault {
        name: "flush",
        alerts: &["KvsFlushed"],
        end: heal,
        server: |scene| plain(scene, "flush", &[]),
        begin: |server| Box::new(Insisting::start(server.addr, "FLUSHALL\r\n", 1, Duration::from_millis(200))),
    },
    Fault {
        name: "no-worker",
        alerts: &["KvsJobsWaiting", "KvsQueueGrowing"],
        end: heal,
        server: |scene| plain(scene, "no-worker", &["--queues", "q"]),
        begin: |server| Box::new(Insisting::start(server.addr, "RPUSH q x\r\nQUIT\r\n", 1, Duration::from_millis(200))),
    },
    Fault {
        name: "flat-backlog",
        alerts: &["KvsJobsWaiting"],
        end: |server| server.ask("DEL queue:default\r\n").is_ok(),
        server: |scene| plain(scene, "flat-backlog", &[]),
        begin: |server| Box::new(server.ask("LPUSH queue:default a b c\r\n").unwrap()),
    },
    Fault {
        name: "abandoned-job",
        alerts: &["KvsJobsAbandoned"],
        end: |server| server.ask("LMOVE {q}:abandoned q LEFT RIGHT\r\n").is_ok(),
        server: |scene| plain(scene, "abandoned-job", &["--redeliver", "q"]),
        // These keys are the result of three returns, which would take a minute.
        begin: |server| Box::new(server.ask("RPUSH {q}:abandoned job\r\nHSET kvs:redeliver q 3\r\n").unwrap()),
    },
    Fault {
        name: "without-a-right",
        alerts: &["KvsRequestsForbidden"],
        end: heal,
        server: |scene| with_token(scene, "without-a-right"),
        begin: |server| {
            let rest = Duration::from_millis(200);
            Box::new(Insisting::start(server.addr, "{\"get\":{\"key\":\"k\"}}\n", 1, rest))
        },
    },
    Fault {
        name: "without-tls",
        alerts: &["KvsHandshakesFailing"],
        end: heal,
        server: |scene| with_certificate(scene, "without-tls", "100 days"),
        begin: |server| {
            let rest = Duration::from_millis(200);
            Box::new(Insisting::start(server.addr, "{\"ping\":{}}\n", 1, rest))
        },
    },
    Fault {
        name: "saturated",
        alerts: &["KvsPoolSaturated"],
        end: heal,
        server: |scene| plain(scene, "saturated", &["--pool", "sharedQueue", "--threads", "1", "--sync", "os"]),
        begin: |server| Box::new(Background::start(server.addr, Wire::Resp, vec![Group::sets(128, 128, 10_000)])),
    },
    Fault {
        name: "rejecting",
        alerts: &["KvsPoolRejectingWork"],
        end: heal,
        server: |scene| {
            plain(
                scene,
                "rejecting",
                &["--pool", "sharedQueue", "--threads", "1", "--limits-queue-jobs", "1", "--sync", "os"],
            )
        },
        // The load has so many connections that the job queue reliably overflows.
        begin: |server| Box::new(Background::start(server.addr, Wire::Resp, vec![Group::sets(128, 128, 1_000)])),
    },
    Fault {
        name: "guessing",
        alerts: &["KvsAuthFailures"],
        end: heal,
        server: |scene| with_token(scene, "guessing"),
        begin: |server| {
            Box::new(Insisting::start(server.addr, "{\"auth\":{\"token\":\"guess\"}}\n", 4, Duration::ZERO))
        },
    },
];
