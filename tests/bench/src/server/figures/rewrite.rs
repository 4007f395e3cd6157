//! Measures latency and memory growth when a server rewrites its log under load: our compaction against BGREWRITEAOF.
//!
//! The load has a fixed rate. Every server may use all cores, so that background work does not compete with the serving
//! core. The benchmark sends our server no compaction command. Instead, the benchmark sets the compaction threshold so
//! that the load triggers a compaction, and reads the start time from the server's metrics.
//!
//! Each server runs in a cgroup, so that the measured memory includes Redis' forked child. This requires root.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use kvs_bench::Result;
use kvs_bench::measure::Metrics;
use kvs_bench::row::{Better, Row};
use kvs_load::{ControlGroup, Group, Load, Outcome, Pace};

use crate::ask;
use crate::contestant::Contestant;
use crate::figure::{Bench, Figure, drive, mebibytes, metrics, names, with_cost};
use crate::running::{Options, Running};

const KEYS: u64 = 1_000_000;
const CLIENTS: usize = 50;
const DEPTH: usize = 1_024;
const PER_SECOND: f64 = 2_000.0;
const SECONDS: f64 = 8.0;
/// When the rewrite should start.
const BEGINS_AFTER: Duration = Duration::from_secs(2);
/// The sampling interval for memory and progress.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// The minimum memory growth that is reported, in MiB. This floor avoids a division by zero in the ratios.
const LEAST_GROWTH_MIB: f64 = 1.0;
/// A compaction threshold that is never reached, in bytes.
const NEVER: u64 = 1 << 40;
const RECLAIMABLE_BYTES: &str = "kvs_engine_log_bytes{kind=\"dead\"}";
const RUNS: &str = "kvs_compaction_runs_total{result=\"ok\"}";
const IN_PROGRESS: &str = "kvs_compaction_in_progress";

pub struct Rewrite;

/// When the rewrite began, and how much the memory grew.
struct Seen {
    began: Duration,
    growth_bytes: u64,
}

impl Rewrite {
    fn options(threshold_bytes: Option<u64>) -> Options {
        let flags = threshold_bytes.map(|bytes| vec!["--compaction-threshold-bytes".to_owned(), bytes.to_string()]);
        Options { flags: flags.unwrap_or_default(), on_every_core: true, in_a_group: true, ..Options::default() }
    }

    /// Starts a server whose log contains each key twice. Restarts our server with a compaction threshold that the load
    /// reaches after about `BEGINS_AFTER`.
    fn prepare(bench: &Bench, contestant: Contestant, keys: u64) -> Result<Running> {
        let server =
            bench.fresh(contestant, "rewrite", Self::options((contestant == Contestant::Ours).then_some(NEVER)))?;
        server.load(0, keys)?;
        server.load(0, keys)?;
        server.wait_until_idle()?;
        if contestant != Contestant::Ours {
            return Ok(server);
        }
        let reclaimable_bytes = ask::metric(server.admin, RECLAIMABLE_BYTES)?;
        let each = reclaimable_bytes / keys as f64;
        let threshold = reclaimable_bytes + each * PER_SECOND * BEGINS_AFTER.as_secs_f64();
        let directory = server.directory.clone();
        server.stop()?;
        let server = Running::start(&bench.programs, contestant, &directory, Self::options(Some(threshold as u64)))?;
        server.wait_until_idle()?;
        Ok(server)
    }

    /// Triggers the rewrite, records its start time, and samples memory until the load ends.
    fn watch(server: (Contestant, SocketAddr, SocketAddr), group: &ControlGroup, is_over: &AtomicBool) -> Result<Seen> {
        let (contestant, addr, admin) = server;
        let start = Instant::now();
        let before = group.anonymous_bytes()?;
        let (mut began, mut highest) = (None, before);
        let runs_before = if contestant == Contestant::Ours { ask::metric(admin, RUNS)? } else { 0.0 };
        while !is_over.load(Ordering::Relaxed) {
            highest = highest.max(group.anonymous_bytes()?);
            if began.is_none() && contestant == Contestant::Ours {
                let has_begun = ask::metric(admin, IN_PROGRESS)? > 0.0 || ask::metric(admin, RUNS)? > runs_before;
                // The rewrite began between the previous sample and this one.
                began = has_begun.then(|| start.elapsed().saturating_sub(POLL_INTERVAL * 2));
            } else if began.is_none() && start.elapsed() >= BEGINS_AFTER {
                began = Some(start.elapsed());
                ask::ask(addr, kvs_load::Wire::Resp, b"*1\r\n$12\r\nBGREWRITEAOF\r\n")?;
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        let began = began.ok_or("no rewrite began under the load")?;
        Ok(Seen { began, growth_bytes: highest.saturating_sub(before) })
    }
}

impl Figure for Rewrite {
    fn name(&self) -> String {
        "rewrite".to_owned()
    }

    fn contestants(&self) -> Vec<&'static str> {
        // Kvrocks has no log to rewrite.
        names(&[Contestant::Ours, Contestant::Redis, Contestant::Valkey])
    }

    fn rounds(&self) -> usize {
        3
    }

    fn round(&self, bench: &mut Bench, contestant: &str, _round: usize) -> Result<Metrics> {
        let (contestant, keys) = (Contestant::of(contestant)?, bench.scale.count(KEYS));
        let server = Self::prepare(bench, contestant, keys)?;
        let paced = |group: Group| group.at(Pace::PerSecond(PER_SECOND));
        let groups = vec![paced(Group::gets(CLIENTS, DEPTH, keys)), paced(Group::sets(CLIENTS, DEPTH, keys))];
        let load = Load::new(server.addr, server.wire(), Duration::from_secs_f64(SECONDS), groups);
        let is_over = AtomicBool::new(false);
        let mut all = Metrics::new();
        let (outcomes, seen) = with_cost(&server, "", &mut all, || {
            std::thread::scope(|scope| {
                let (group, is_over) = (server.group.as_ref().ok_or("the server has no cgroup")?, &is_over);
                let addresses = (contestant, server.addr, server.admin);
                let watcher = scope.spawn(move || Self::watch(addresses, group, is_over));
                let outcomes = drive(&load);
                is_over.store(true, Ordering::Relaxed);
                let seen = watcher.join().map_err(|_| "the watcher panicked")??;
                let outcomes = outcomes?;
                let done = outcomes.iter().map(|outcome| outcome.done).sum();
                Ok(((outcomes, seen), done))
            })
        })?;
        let worst = |of: &dyn Fn(&Outcome) -> f64| outcomes.iter().map(of).fold(0.0, f64::max) / 1e3;
        all.extend(metrics([
            ("stall_ms", worst(&|outcome| outcome.worst_us_from(seen.began))),
            ("get_stall_ms", outcomes[0].worst_us_from(seen.began) / 1e3),
            ("set_stall_ms", outcomes[1].worst_us_from(seen.began) / 1e3),
            ("before_ms", worst(&|outcome| outcome.worst_us_before(seen.began))),
            ("p999_ms", worst(&|outcome| outcome.latency_us(0.999))),
            ("growth_mib", mebibytes(seen.growth_bytes).max(LEAST_GROWTH_MIB)),
            ("began_seconds", seen.began.as_secs_f64()),
        ]));
        let directory = server.directory.clone();
        drop(server);
        std::fs::remove_dir_all(directory)?;
        Ok(all)
    }

    fn rows(&self) -> Vec<Row> {
        let row = |name, unit, metric| Row::new(name, unit, metric, Better::Lower);
        vec![
            row("rewrite-stall", "ms", "stall_ms"),
            row("rewrite-stall-of-gets", "ms", "get_stall_ms"),
            row("rewrite-stall-of-sets", "ms", "set_stall_ms"),
            row("rewrite-stall-before", "ms", "before_ms"),
            row("rewrite-memory-growth", "MiB", "growth_mib"),
        ]
    }
}
