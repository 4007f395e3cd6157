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
use crate::deployment::Deployment;
use crate::figure::{Bench, Figure, byte_rows, device_rows, names, with_cost_and_bytes};
use crate::running::Running;

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/queues/bullmq_rate.js");
const CONCURRENCIES: [u64; 2] = [1, 50];
const BACKLOG_JOBS: u64 = 20_000;
/// A job has at least four events, so these jobs fill the stream of events and the set of completed jobs.
const WARM_UP_JOBS: u64 = 2_500;
const SECONDS: f64 = 8.0;

pub struct BullMq {
    deployment: Deployment,
    has_backlog: bool,
    /// Each server with its client, started on first use. The client ends first.
    started: RefCell<BTreeMap<Contestant, (Client, Running)>>,
}

impl BullMq {
    pub const fn new(deployment: Deployment, has_backlog: bool) -> Self {
        Self { deployment, has_backlog, started: RefCell::new(BTreeMap::new()) }
    }

    /// The suffixes of the rows, each with the number of servers that the clients connect to.
    const fn placements(&self) -> &'static [(&'static str, usize)] {
        match self.deployment {
            Deployment { is_replicated: false, .. } => &[("", 1)],
            Deployment { volumes: None, .. } => &[("", 1), ("-spread", 3)],
            Deployment { volumes: Some(_), .. } => &[("", 3)],
        }
    }

    fn start(&self, bench: &mut Bench, contestant: Contestant) -> Result<(Client, Running)> {
        let server = self.deployment.start(bench, contestant, &self.name())?;
        let backlog = if self.has_backlog { bench.scale.count(BACKLOG_JOBS) } else { 0 };
        let client = Client::start(&server, backlog, bench.scale.count(WARM_UP_JOBS))?;
        server.wait_for_compaction()?;
        Ok((client, server))
    }
}

impl Figure for BullMq {
    fn name(&self) -> String {
        self.deployment.name("bullmq") + if self.has_backlog { "-backlog" } else { "" }
    }

    fn contestants(&self) -> Vec<&'static str> {
        // Kvrocks 2.14 rejects `XADD MAXLEN ~`, which BullMQ sends for each job.
        names(&self.deployment.contestants())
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
                if measured.is_empty() || contestant == Contestant::Ours {
                    let servers = server.addresses_for_clients().len().min(*servers);
                    let measure = || client.measure(concurrency, seconds, servers);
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
            let mut rows = vec![rate, cpu];
            if self.deployment.volumes.is_some() {
                rows.extend(device_rows(&name, "writes/job", "KB/job"));
            } else if !self.deployment.is_replicated {
                rows.extend(byte_rows(&name, "KB/job"));
            }
            rows.into_iter().map(move |row| row.of_part(&format!("{part}.")))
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
        let mut child = Command::new("setpriv")
            .args(["--pdeathsig", "KILL", "node", SCRIPT])
            .args([backlog, warm_up_jobs, awaited_replicas].map(|number| number.to_string()))
            .args(server.addresses_for_clients().iter().map(ToString::to_string))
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
