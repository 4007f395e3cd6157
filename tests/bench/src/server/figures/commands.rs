//! Measures Redis commands per second with redis-benchmark, and the server's CPU time for each.

use kvs_bench::Result;
use kvs_bench::measure::Metrics;
use kvs_bench::row::{Better, Row};

use crate::contestant::Contestant;
use crate::figure::{Bench, Figure, metrics, names, with_cost};
use crate::redis_benchmark::{self, RANDOM, Run, VALUE};

/// A rate limiter with a fixed window.
const LIMITER: &str =
    "local n = redis.call('incr', KEYS[1]) if n == 1 then redis.call('pexpire', KEYS[1], ARGV[1]) end return n";
const KEY: &str = "key:__rand_int__";
/// The number of elements in a large collection.
const ELEMENTS: u64 = 100_000;

/// One figure: its commands run one after another, each `requests` times.
#[derive(Clone, Copy)]
pub struct Commands {
    name: &'static str,
    commands: &'static [&'static [&'static str]],
    clients: u64,
    pipeline: u64,
    requests: u64,
    /// The range of random numbers; `None` for the number of loaded keys.
    range: Option<u64>,
    /// Whether the first round begins with [`ELEMENTS`] more requests, which fill a collection.
    fills: bool,
}

impl Commands {
    const fn new(name: &'static str, requests: u64, commands: &'static [&'static [&'static str]]) -> Self {
        Self { name, commands, clients: 64, pipeline: 1, requests, range: None, fills: false }
    }

    /// The figures about strings.
    pub fn of_strings() -> Vec<Self> {
        let (get, set): (&[&[&str]], &[&[&str]]) = (&[&["get", KEY]], &[&["set", KEY, VALUE]]);
        vec![
            Self::new("gets-64", 200_000, get),
            Self { pipeline: 16, ..Self::new("gets-64-pipeline-16", 1_600_000, get) },
            Self { clients: 1, ..Self::new("durable-sets-1", 10_000, set) },
            Self { clients: 8, ..Self::new("durable-sets-8", 40_000, set) },
            Self::new("durable-sets-64", 150_000, set),
            Self { pipeline: 16, ..Self::new("durable-sets-64-pipeline-16", 800_000, set) },
            Self::new("increments-64", 150_000, &[&["incr", "counter"]]),
        ]
    }

    /// The figures that leave expiry times or collections behind. They run last on the shared servers.
    pub fn of_other_keys() -> Vec<Self> {
        let large = |name, commands| Self { range: Some(ELEMENTS), fills: true, ..Self::new(name, 40_000, commands) };
        let queue: &[&[&str]] = &[&["lpush", "list:__rand_int__", VALUE], &["rpop", "list:__rand_int__"]];
        vec![
            Self {
                pipeline: 16,
                ..Self::new("expiring-sets-64-pipeline-16", 800_000, &[&["set", KEY, VALUE, "ex", "3600"]])
            },
            Self::new("scripts-64", 100_000, &[&["eval", LIMITER, "1", "rate:__rand_int__", "60000"]]),
            Self { range: Some(10_000), ..Self::new("short-lists-64", 50_000, queue) },
            large("large-list-64", &[&["lpush", "list", VALUE]]),
            large("large-hash-64", &[&["hset", "hash", "field:__rand_int__", VALUE]]),
            large("large-sorted-set-64", &[&["zadd", "ranking", RANDOM, "member:__rand_int__"]]),
        ]
    }
}

impl Figure for Commands {
    fn name(&self) -> String {
        self.name.to_owned()
    }

    fn contestants(&self) -> Vec<&'static str> {
        names(&Contestant::DURABLE)
    }

    fn rounds(&self) -> usize {
        5
    }

    fn round(&self, bench: &mut Bench, contestant: &str, round: usize) -> Result<Metrics> {
        let (scale, program) = (bench.scale, bench.programs.redis_benchmark.clone());
        let range = self.range.map_or(bench.keys(), |range| scale.count(range));
        let server = &*bench.loaded(Contestant::of(contestant)?)?;
        let seconds_of = |command, requests| {
            let run = Run { command, clients: self.clients, pipeline: self.pipeline, requests, range };
            redis_benchmark::seconds(&program, server.addr, run)
        };
        if self.fills && round == 0 {
            seconds_of(self.commands[0], scale.count(ELEMENTS))?;
        }
        let (each, mut measured) = (scale.count(self.requests), Metrics::new());
        let requests = each * self.commands.len() as u64;
        let seconds = with_cost(server, "", &mut measured, || {
            Ok((self.commands.iter().map(|command| seconds_of(command, each)).sum::<Result<f64>>()?, requests))
        })?;
        // A compaction that goes on would take the core from the next server.
        server.wait_until_idle()?;
        measured.extend(metrics([("rate", requests as f64 / seconds)]));
        Ok(measured)
    }

    fn rows(&self) -> Vec<Row> {
        vec![Row::new(self.name, "requests/s", "rate", Better::Higher)]
    }
}
