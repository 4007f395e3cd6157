//! Measures Redis commands on emulated machines with network volumes: their rate, their latency, and what reaches the
//! devices for each. The clients of three members are spread over all of them.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::time::Duration;

use kvs_bench::Result;
use kvs_bench::measure::Metrics;
use kvs_bench::row::{Better, Row};

use crate::ask;
use crate::clients::Clients;
use crate::contestant::Contestant;
use crate::deployment::Deployment;
use crate::figure::{Bench, Figure, device_rows, metrics, names, with_cost_and_bytes};
use crate::large_collections::{self, ELEMENTS, HSET, LPUSH, ZADD};
use crate::redis_benchmark::{SESSION, VALUE, expand};
use crate::running::Running;

const SECONDS: f64 = 4.0;
const SESSIONS: u64 = 10_000;
const GET: &[&str] = &["get", "key:__rand_int__"];
const SET: &[&str] = &["set", "key:__rand_int__", VALUE];
const READ: &[&str] = &["get", "session:__rand_int__"];
const SAVE: &[&str] = &["set", "session:__rand_int__", SESSION, "ex", "3600"];
const LOADS: [(&str, Clients); 8] = [
    ("sets-1", clients(1, &[SET], ELEMENTS)),
    ("sets-8", clients(8, &[SET], ELEMENTS)),
    ("sets-64", clients(64, &[SET], ELEMENTS)),
    ("gets-1", clients(1, &[GET], ELEMENTS)),
    ("sessions-64", clients(64, &[READ, READ, READ, READ, READ, READ, READ, READ, READ, SAVE], SESSIONS)),
    ("large-list-64", clients(64, &[LPUSH], ELEMENTS)),
    ("large-hash-64", clients(64, &[HSET], ELEMENTS)),
    ("large-sorted-set-64", clients(64, &[ZADD], ELEMENTS)),
];

const fn clients(count: usize, cycle: &'static [&'static [&'static str]], range: u64) -> Clients {
    Clients { count, cycle, range, awaits_replica: false }
}

pub struct Volumes {
    deployment: Deployment,
    /// The servers, started on first use.
    started: RefCell<BTreeMap<Contestant, Running>>,
}

impl Volumes {
    pub const fn new(deployment: Deployment) -> Self {
        Self { deployment, started: RefCell::new(BTreeMap::new()) }
    }

    /// Starts the servers of a contestant, with every key and element that the loads name.
    fn start(&self, bench: &mut Bench, contestant: Contestant) -> Result<Running> {
        let server = self.deployment.start(bench, contestant, &self.name())?;
        server.load(0, bench.scale.count(ELEMENTS))?;
        ask::send_in_batches(server.addr, &["mset"], (0, bench.scale.count(SESSIONS)), |index| {
            vec![expand(SAVE[1], index), expand(SESSION, index)]
        })?;
        for command in [LPUSH, HSET, ZADD] {
            large_collections::prepare(&server, command, bench.scale, &bench.programs.redis_benchmark)?;
        }
        Ok(server)
    }
}

impl Figure for Volumes {
    fn name(&self) -> String {
        self.deployment.name("commands")
    }

    fn contestants(&self) -> Vec<&'static str> {
        names(&self.deployment.contestants())
    }

    fn rounds(&self) -> usize {
        3
    }

    fn round(&self, bench: &mut Bench, contestant: &str, round: usize) -> Result<Metrics> {
        let contestant = Contestant::of(contestant)?;
        let mut started = self.started.borrow_mut();
        let server = match started.entry(contestant) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => entry.insert(self.start(bench, contestant)?),
        };
        server.cache_records()?;
        let time = Duration::from_secs_f64(bench.scale.seconds(SECONDS));
        let mut all = metrics([("probe_us", server.fsync_us()?)]);
        for (name, mut clients) in LOADS {
            clients.range = bench.scale.count(clients.range);
            clients.awaits_replica = contestant == Contestant::ValkeyWait;
            let measured = measure(server, clients, time, round as u64)?;
            all.extend(measured.into_iter().map(|(metric, value)| (format!("{name}.{metric}"), value)));
        }
        Ok(all)
    }

    fn end(&self, _bench: &mut Bench) -> Result<()> {
        self.started.take();
        Ok(())
    }

    fn rows(&self) -> Vec<Row> {
        let mut all = Vec::new();
        for (load, clients) in LOADS {
            let name = format!("{}-{load}", self.name());
            let mut rows = vec![
                Row::new(&name, "requests/s", "rate", Better::Higher),
                Row::new(&format!("{name}-p50"), "us", "p50_us", Better::Lower),
                Row::new(&format!("{name}-p99"), "us", "p99_us", Better::Lower),
            ];
            if clients.cycle != [GET] {
                rows.extend(device_rows(&name, "writes/request", "KB/request"));
            }
            all.extend(rows.into_iter().map(|row| row.of_part(&format!("{load}."))));
        }
        all
    }
}

fn measure(server: &Running, clients: Clients, time: Duration, seed: u64) -> Result<Metrics> {
    let mut measured = Metrics::new();
    let served = with_cost_and_bytes(server, "", &mut measured, || {
        let served = clients.run(&server.addresses_for_clients(), time, seed)?;
        let requests = served.latency.total();
        Ok((served, requests))
    })?;
    measured.extend(metrics([
        ("rate", served.latency.total() as f64 / served.time.as_secs_f64()),
        ("p50_us", served.latency.quantile(0.5) as f64 / 1e3),
        ("p99_us", served.latency.quantile(0.99) as f64 / 1e3),
    ]));
    Ok(measured)
}
