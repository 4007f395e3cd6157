//! Faults to inject into real servers, and the alerts that each fault must raise.
//!
//! Invariants: every alert about a single server has a fault, here or in clients.rs. Each `Fault` has an `end`
//! function, whose result says whether the alerts must then resolve.

use std::fs;
use std::io::Write as _;
use std::net::TcpStream;
use std::path::PathBuf;
use std::time::Duration;

use kvs_load::{Group, Wire};
use kvs_testing::flip_a_bit;
use kvs_torture::LoopMount;
use rustix::process::Signal;

use super::clients::CLIENTS;
use super::effects::{Filling, Hiccups, fill_volume, overwrite, paced_sets};
use super::panicking;
use crate::support::{Background, Server, certificate};

/// The background work of a fault.
pub type Effect = Box<dyn std::any::Any + Send>;

/// A fault and the alerts that it must raise.
pub struct Fault {
    /// The name of the server that gets this fault.
    pub name: &'static str,
    pub alerts: &'static [&'static str],
    /// Prepares a server with the flags and files that this fault needs.
    pub server: fn(&Scene) -> Server,
    /// Starts the fault.
    pub begin: fn(&mut Server) -> Effect,
    /// Ends the fault. Called after the fault's `Effect` is dropped. Returns `true` if the alerts must then resolve.
    pub end: fn(&mut Server) -> bool,
}

/// The files and volumes that the servers of a run use.
pub struct Scene {
    pub library: PathBuf,
    /// A small file system for the fault that fills a disk completely.
    pub full: Option<LoopMount>,
    /// A second file system, for the fault that fills a disk slowly.
    pub filling: Option<LoopMount>,
    pub directory: PathBuf,
}

pub fn plain(scene: &Scene, name: &'static str, arguments: &[&str]) -> Server {
    Server::start(name, None, Some(&scene.library), arguments)
}

/// A server with TLS. Its certificate expires at midnight on the day `until`, given in `date -d` syntax.
pub fn with_certificate(scene: &Scene, name: &'static str, until: &str) -> Server {
    let (cert, key) = certificate(&scene.directory, until);
    let (cert, key) = (cert.display().to_string(), key.display().to_string());
    plain(scene, name, &["--tls-cert", &cert, "--tls-key", &key])
}

/// A server that requires a token.
pub fn with_token(scene: &Scene, name: &'static str) -> Server {
    let server = plain(scene, name, &["--auth-tokens", "{directory}/tokens"]);
    fs::write(server.directory().join("tokens"), "0123456789abcdef0123456789abcdef\n").unwrap();
    server
}

/// Ends a disk fault. Also serves as `end` for faults that stop as soon as their `Effect` is dropped.
pub fn heal(server: &mut Server) -> bool {
    server.fault_of_all("");
    true
}

/// The `end` function for permanent faults, such as an expired certificate.
const fn stays(_: &mut Server) -> bool {
    false
}

/// All faults.
pub fn all() -> impl Iterator<Item = &'static Fault> {
    SERVERS.iter().chain(CLIENTS)
}

/// The fault with this name.
pub fn named(name: &str) -> &'static Fault {
    all().find(|fault| fault.name == name).unwrap()
}

/// Faults of servers, their disks and their files.
const SERVERS: &[Fault] = &[
    Fault {
        name: "slow-disk",
        alerts: &["KvsFsyncVerySlow"],
        end: heal,
        server: |scene| plain(scene, "slow-disk", &[]),
        begin: |server| {
            server.fault("slow 700");
            Box::new(Background::start(server.addr, Wire::JsonLines, vec![Group::sets(4, 1, 100)]))
        },
    },
    Fault {
        name: "slower-disk",
        alerts: &["KvsFsyncSlow", "KvsLatencyBudgetBurn", "KvsLatencyBudgetSlowBurn"],
        end: heal,
        server: |scene| plain(scene, "slower-disk", &[]),
        begin: |server| {
            server.fault_of_all("slow 200");
            Box::new(Background::start(server.addr, Wire::JsonLines, vec![Group::sets(4, 1, 100)]))
        },
    },
    Fault {
        name: "no-segment-in-time",
        alerts: &["KvsWriteStalls"],
        end: heal,
        server: |scene| plain(scene, "no-segment-in-time", &[]),
        // Fsyncs are fast, but creating files is slow, as on a volume with remote metadata.
        begin: |server| {
            server.fault("prepare 700");
            Box::new(Background::with_values(server.addr, Wire::JsonLines, 20_000, vec![Group::sets(4, 8, 100)]))
        },
    },
    Fault {
        name: "hung-disk",
        alerts: &["KvsRequestsHang"],
        end: heal,
        server: |scene| plain(scene, "hung-disk", &[]),
        // Every fsync hangs, as on a frozen file system or a network volume without a connection.
        begin: |server| {
            server.fault("hang");
            let mut writer = TcpStream::connect(server.addr).unwrap();
            writer.write_all(b"{\"set\":{\"key\":\"k\",\"value\":\"v\"}}\n").unwrap();
            Box::new(writer)
        },
    },
    Fault {
        name: "hung-end",
        alerts: &["KvsNotReady"],
        end: |server| {
            server.fault("");
            server.wait();
            server.run();
            true
        },
        server: |scene| plain(scene, "hung-end", &["--limits-drain-deadline-ms", "600000"]),
        begin: |server| {
            server.fault("hang");
            let mut writer = TcpStream::connect(server.addr).unwrap();
            writer.write_all(b"{\"set\":{\"key\":\"k\",\"value\":\"v\"}}\n").unwrap();
            // Wait until the write is in progress.
            std::thread::sleep(Duration::from_millis(500));
            server.signal(Signal::TERM);
            Box::new(writer)
        },
    },
    Fault {
        name: "damaged",
        alerts: &["KvsCorruption"],
        end: heal,
        server: |scene| plain(scene, "damaged", &[]),
        begin: |server| {
            let value = "v".repeat(10_000);
            for part in 0..40 {
                let lines: String = (part * 50..part * 50 + 50)
                    .map(|number| format!("{{\"set\":{{\"key\":\"k{number}\",\"value\":\"<{number}>{value}\"}}}}\n"))
                    .collect();
                server.ask(&lines).unwrap();
            }
            // Stop the server cleanly before damaging a record. The shutdown writes a checkpoint, so the next start
            // does not replay that record.
            server.signal(Signal::TERM);
            server.wait();
            flip_a_bit(&server.directory().join("data"), "<7>vvvv");
            server.run();
            let response = server.ask("{\"get\":{\"key\":\"k7\"}}\n").unwrap();
            assert!(response.contains("corruption"), "{response}");
            Box::new(())
        },
    },
    Fault {
        name: "file-moved-away",
        alerts: &["KvsDataFilesMissing", "KvsNotReady"],
        end: |server| {
            fs::rename(server.data().join("../moved.log"), server.data().join("00000001.log")).unwrap();
            true
        },
        server: |scene| plain(scene, "file-moved-away", &[]),
        begin: |server| {
            fs::rename(server.data().join("00000001.log"), server.data().join("../moved.log")).unwrap();
            Box::new(())
        },
    },
    Fault {
        name: "mostly-dead",
        alerts: &["KvsSpaceAmplification"],
        end: stays,
        server: |scene| plain(scene, "mostly-dead", &["--compaction-threshold-bytes", "1073741824", "--sync", "os"]),
        begin: |server| {
            // Write 300 MB under a few keys. This is slow, so short-lived faults must start after this fault.
            overwrite(server, 120);
            Box::new(())
        },
    },
    Fault {
        name: "no-compaction",
        alerts: &["KvsCompactionFailing"],
        end: heal,
        server: |scene| plain(scene, "no-compaction", &["--compaction-threshold-bytes", "65536"]),
        begin: |server| {
            server.fault("create");
            overwrite(server, 20);
            // Keep writing, so that compaction stays due and the engine keeps retrying it.
            Box::new(Background::with_values(server.addr, Wire::JsonLines, 50_000, vec![paced_sets(20.0)]))
        },
    },
    Fault {
        name: "filling-disk",
        alerts: &["KvsDiskWillFill", "KvsDiskSpaceLow"],
        end: |server| {
            drop(fs::remove_file(server.data().join("../elsewhere")));
            true
        },
        server: |scene| {
            let directory = scene.filling.as_ref().unwrap().directory().join("data");
            Server::start("filling-disk", Some(&directory), None, &[])
        },
        // Simulate another program that writes a growing file on the same volume.
        begin: |server| Box::new(Filling::start(server.data().join("../elsewhere"), 130, 500_000)),
    },
    Fault {
        name: "no-descriptor",
        alerts: &["KvsAcceptErrors"],
        end: heal,
        server: |scene| plain(scene, "no-descriptor", &[]),
        begin: |server| {
            server.fault(&format!("accept {}", server.addr.port()));
            Box::new(TcpStream::connect(server.addr).unwrap())
        },
    },
    Fault {
        name: "panicking",
        alerts: &["KvsPoolPanics", "KvsInternalErrors"],
        end: heal,
        server: |_| panicking::server("panicking"),
        begin: |server| {
            let response = server.ask("{\"set\":{\"key\":\"panic\",\"value\":\"v\"}}\n").unwrap();
            assert!(response.contains("internal"), "{response}");
            Box::new(())
        },
    },
    Fault {
        name: "older",
        alerts: &["KvsVersionSkew"],
        end: |server| {
            server.kill();
            server.becomes_this_version();
            server.run();
            true
        },
        server: |scene| plain(scene, "older", &[]),
        // Simulate an upgrade that left one server on another version.
        begin: |server| {
            server.kill();
            server.becomes_another_version();
            server.run();
            Box::new(())
        },
    },
    Fault {
        name: "older-certificate",
        alerts: &["KvsCertificateExpiresSoon"],
        end: stays,
        server: |scene| with_certificate(scene, "older-certificate", "10 days"),
        begin: |_| Box::new(()),
    },
    Fault {
        name: "bad-config",
        alerts: &["KvsConfigReloadFailed"],
        end: |server| {
            fs::write(server.directory().join("kvs.yaml"), "limits: {queueJobs: 100}\n").unwrap();
            server.signal(Signal::HUP);
            true
        },
        server: |scene| {
            let server = plain(scene, "bad-config", &["--config", "{directory}/kvs.yaml"]);
            fs::write(server.directory().join("kvs.yaml"), "limits: {queueJobs: 100}\n").unwrap();
            server
        },
        begin: |server| {
            fs::write(server.directory().join("kvs.yaml"), "limits: {queueJbos: 100}\n").unwrap();
            server.signal(Signal::HUP);
            Box::new(())
        },
    },
    Fault {
        name: "full-disk",
        alerts: &["KvsReadOnly", "KvsErrorBudgetBurn", "KvsErrorBudgetSlowBurn"],
        end: |server| {
            fs::remove_file(server.data().join("../elsewhere")).unwrap();
            true
        },
        server: |scene| {
            let directory = scene.full.as_ref().unwrap().directory().join("data");
            Server::start("full-disk", Some(&directory), None, &["--compaction-threshold-bytes", "1073741824"])
        },
        begin: |server| {
            fill_volume(server);
            let value = "v".repeat(100_000);
            let refused = (0..400).any(|number| {
                let line = format!("{{\"set\":{{\"key\":\"{number}\",\"value\":\"{value}\"}}}}\n");
                server.ask(&line).unwrap().contains("no_space")
            });
            assert!(refused, "the disk is not full");
            // Clients keep writing, and the server refuses their writes.
            Box::new(Background::start(server.addr, Wire::JsonLines, vec![paced_sets(20.0)]))
        },
    },
    Fault {
        name: "failed-sync",
        alerts: &["KvsStoreFailed"],
        end: heal,
        server: |scene| plain(scene, "failed-sync", &[]),
        begin: |server| {
            server.fault("fail");
            let response = server.ask("{\"set\":{\"key\":\"k\",\"value\":\"v\"}}\n").unwrap_or_default();
            // In a group, the disks of the other members may suffice to acknowledge the write.
            assert!(response.is_empty() || response.contains("poisoned") || !server.peers.is_empty(), "{response}");
            server.wait();
            // Restart the server, as a supervisor would.
            server.fault("");
            server.run();
            Box::new(())
        },
    },
    Fault {
        name: "old-certificate",
        alerts: &["KvsCertificateExpires"],
        end: stays,
        server: |scene| with_certificate(scene, "old-certificate", "tomorrow"),
        // The server starts with a certificate that is about to expire, so no action is needed.
        begin: |_| Box::new(()),
    },
    Fault {
        name: "stuck-compaction",
        alerts: &["KvsCompactionStuck"],
        end: heal,
        server: |scene| plain(scene, "stuck-compaction", &["--compaction-threshold-bytes", "65536"]),
        begin: |server| {
            server.fault("stuck");
            overwrite(server, 20);
            Box::new(())
        },
    },
    Fault {
        name: "restarts",
        alerts: &["KvsRestarting", "KvsRestartsOften"],
        end: heal,
        server: |scene| plain(scene, "restarts", &[]),
        begin: |server| {
            for _ in 0..7 {
                server.kill();
                server.run();
                // Wait for several scrapes, so that Prometheus records each restart.
                std::thread::sleep(Duration::from_millis(1100));
            }
            Box::new(())
        },
    },
    Fault {
        name: "now-and-then",
        alerts: &["KvsScrapesFailing"],
        end: heal,
        server: |scene| plain(scene, "now-and-then", &[]),
        begin: |server| Box::new(Hiccups::start(server.pid(), Duration::from_secs(1), Duration::from_secs(1))),
    },
    Fault {
        name: "throttled",
        alerts: &["KvsCpuSaturated"],
        end: heal,
        server: |scene| plain(scene, "throttled", &[]),
        // This simulates a pod that is limited to a quarter of a CPU but needs a whole one.
        begin: |server| Box::new(Hiccups::start(server.pid(), Duration::from_millis(150), Duration::from_millis(50))),
    },
    Fault {
        name: "gone",
        alerts: &["KvsDown"],
        end: |server| {
            server.run();
            true
        },
        server: |scene| plain(scene, "gone", &[]),
        begin: |server| {
            server.kill();
            Box::new(())
        },
    },
];
