//! Measures the jobs per second of the library BullMQ, and the server's CPU time and bytes for each job. The load is
//! tests/bench/queues/bullmq_rate.js, whose libraries Node.js finds through `NODE_PATH`.
//!
//! Each figure has its own servers, because the cost of compaction depends on the size of the store.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};

use kvs_bench::Result;
use kvs_bench::measure::Metrics;
use kvs_bench::row::{Better, Row};

use crate::contestant::Contestant;
use crate::figure::{Bench, Figure, byte_rows, names, with_cost_and_bytes};
use crate::group;
use crate::running::{Options, Running};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/queues/bullmq_rate.js");
const CONCURRENCIES: [u64; 2] = [1, 50];
const BACKLOG_JOBS: u64 = 20_000;
/// A job has at least four events, so these jobs fill the stream of events and the set of completed jobs.
const WARM_UP_JOBS: u64 = 2_500;
const SECONDS: f64 = 8.0;

pub struct BullMq {
    has_backlog: bool,
    /// Whether each contestant is a [group] of three servers.
    is_replicated: bool,
    /// Each server with its client, started on first use. The client ends first.
    started: RefCell<BTreeMap<Contestant, (Client, Running)>>,
}

impl BullMq {
    pub const fn new(has_backlog: bool, is_replicated: bool) -> Self {
        Self { has_backlog, is_replicated, started: RefCell::new(BTreeMap::new()) }
    }

    /// The suffixes of the rows, each with the number of servers that the clients connect to.
    const fn placements(&self) -> &'static [(&'static str, usize)] {
        if self.is_replicated { &[("", 1), ("-spread", 3)] } else { &[("", 1)] }
    }

    fn start(&self, bench: &Bench, contestant: Contestant) -> Result<(Client, Running)> {
        let server = match self.is_replicated {
            true => group::start(bench, contestant, &self.name())?,
            false => bench.fresh(contestant, &self.name(), Options::default())?,
        };
        let backlog = if self.has_backlog { bench.scale.count(BACKLOG_JOBS) } else { 0 };
        let client = Client::start(&server, backlog, bench.scale.count(WARM_UP_JOBS))?;
        server.wait_for_compaction()?;
        Ok((client, server))
    }
}

impl Figure for BullMq {
    fn name(&self) -> String {
        let parts = [(true, "bullmq"), (self.is_replicated, "-three"), (self.has_backlog, "-backlog")];
        parts.into_iter().filter_map(|(is_part, part)| is_part.then_some(part)).collect()
    }

    fn contestants(&self) -> Vec<&'static str> {
        // Kvrocks 2.14 rejects `XADD MAXLEN ~`, which BullMQ sends for each job.
        let mut all = vec![Contestant::Ours, Contestant::Redis, Contestant::Valkey];
        all.extend(self.is_replicated.then_some(Contestant::ValkeyWait));
        names(&all)
    }

    fn rounds(&self) -> usize {
        3
    }

    fn round(&self, bench: &mut Bench, contestant: &str, _round: usize) -> Result<Metrics> {
        let (contestant, seconds) = (Contestant::of(contestant)?, bench.scale.seconds(SECONDS));
        let mut started = self.started.borrow_mut();
        let (client, server) = match started.entry(contestant) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => entry.insert(self.start(bench, contestant)?),
        };
        let mut all = Metrics::new();
        for concurrency in CONCURRENCIES {
            let mut measured = Metrics::new();
            for (suffix, servers) in self.placements() {
                // Replicas take no writes, so a peer's one measurement serves both placements.
                if *servers == 1 || contestant == Contestant::Ours {
                    let measure = || client.measure(concurrency, seconds, *servers);
                    let rate = with_cost_and_bytes(server, "", &mut measured, measure)?;
                    measured.insert("rate".to_owned(), rate);
                }
                all.extend(measured.iter().map(|(name, value)| (format!("{concurrency}{suffix}.{name}"), *value)));
            }
        }
        Ok(all)
    }

    fn end(&self, _bench: &mut Bench) -> Result<()> {
        self.started.take();
        Ok(())
    }

    fn rows(&self) -> Vec<Row> {
        let of_part = |part: String| {
            let name = format!("{}-{part}", self.name());
            let rate = Row::new(&name, "jobs/s", "rate", Better::Higher);
            let cpu = Row::new(&format!("{name}-cpu"), "µs/job", "cpu_us", Better::Lower);
            let bytes = byte_rows(&name, "KB/job").into_iter().filter(|_| !self.is_replicated);
            [rate, cpu].into_iter().chain(bytes).map(move |row| row.of_part(&format!("{part}.")))
        };
        let parts = self.placements().iter().flat_map(|(suffix, _)| CONCURRENCIES.map(|it| format!("{it}{suffix}")));
        parts.flat_map(of_part).collect()
    }
}

/// The Node.js process with the producer and the worker. It lasts for all rounds, so that its code stays compiled.
struct Client {
    child: Child,
    input: ChildStdin,
    output: BufReader<ChildStdout>,
}

impl Client {
    /// Returns when the queue is filled.
    fn start(server: &Running, backlog: u64, warm_up_jobs: u64) -> Result<Self> {
        let awaited_replicas = u64::from(server.contestant == Contestant::ValkeyWait);
        let writable = server.followers.iter().filter(|it| it.contestant == Contestant::Ours);
        let mut child = Command::new("setpriv")
            .args(["--pdeathsig", "KILL", "node", SCRIPT])
            .args([backlog, warm_up_jobs, awaited_replicas].map(|number| number.to_string()))
            .args(std::iter::once(server).chain(writable).map(|it| it.addr.port().to_string()))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()?;
        let (input, output) = child.stdin.take().zip(child.stdout.take()).expect("both pipes were requested");
        let mut client = Self { child, input, output: BufReader::new(output) };
        client.read_line()?;
        Ok(client)
    }

    /// Returns the jobs per second and the number of jobs.
    fn measure(&mut self, concurrency: u64, seconds: f64, servers: usize) -> Result<(f64, u64)> {
        writeln!(self.input, "{concurrency} {seconds} {servers}")?;
        let line = self.read_line()?;
        let (rate, jobs) = line.trim().split_once(' ').ok_or_else(|| format!("unexpected output of BullMQ: {line}"))?;
        Ok((rate.parse()?, jobs.parse()?))
    }

    fn read_line(&mut self) -> Result<String> {
        let mut line = String::new();
        if self.output.read_line(&mut line)? == 0 {
            return Err("BullMQ has exited; its error is printed above".into());
        }
        Ok(line)
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        // Ignore errors: the process may have exited already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
