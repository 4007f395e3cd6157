//! Measures the cost of Prometheus scrapes:
//! - throughput with one scrape per second, as a share of the throughput without scrapes;
//! - the p99 latency of a scrape under full load;
//! - the number of series;
//! - the CPU share of one scrape per second, which is a less noisy measure of the throughput loss.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use kvs_bench::Result;
use kvs_bench::measure::Metrics;
use kvs_bench::row::{Better, Row};
use kvs_load::Group;

use crate::ask;
use crate::contestant::Contestant;
use crate::figure::{Bench, Figure, drive, load_of, metrics, with_cost};

const SECONDS: f64 = 3.0;
const CLIENTS: usize = 16;
const PIPELINE: usize = 4;
/// The scrape interval, far shorter than in production.
const EVERY: Duration = Duration::from_secs(1);
/// The pause between two timed scrapes: short enough to collect many samples, long enough to add little load.
const PAUSE: Duration = Duration::from_millis(2);
/// Minimum number of timed scrapes.
const SCRAPES: usize = 1_000;
/// Maximum number of load runs, each [`SECONDS`] long, during which scrapes are timed. If fewer than `SCRAPES`
/// scrapes fit into these runs, the scrapes are so slow that more samples would not change the verdict.
const MOST_LOADS: usize = 20;

pub struct Scrapes;

impl Figure for Scrapes {
    fn name(&self) -> String {
        "scrapes".to_owned()
    }

    fn contestants(&self) -> Vec<&'static str> {
        vec![Contestant::Ours.as_str()]
    }

    fn rounds(&self) -> usize {
        9
    }

    fn round(&self, bench: &mut Bench, contestant: &str, round: usize) -> Result<Metrics> {
        let (seconds, keys) = (bench.scale.seconds(SECONDS), bench.keys());
        let server = bench.loaded(Contestant::of(contestant)?)?;
        let rate = || -> Result<f64> {
            Ok(drive(&load_of(server, seconds, vec![Group::gets(CLIENTS, PIPELINE, keys)]))?.remove(0).rate())
        };
        // Alternate which of the two measurements runs first, so that their order does not bias the result.
        let (alone, beside) = if round.is_multiple_of(2) {
            let alone = rate()?;
            (alone, watched(server.admin, EVERY, rate)?.0)
        } else {
            let beside = watched(server.admin, EVERY, rate)?.0;
            (rate()?, beside)
        };
        let mut took_ms = Vec::new();
        for _ in 0..MOST_LOADS {
            took_ms.extend(watched(server.admin, PAUSE, rate)?.1);
            if took_ms.len() >= SCRAPES {
                break;
            }
        }
        if took_ms.is_empty() {
            return Err("no scrape succeeded".into());
        }
        took_ms.sort_by(f64::total_cmp);
        let p99_ms = took_ms[(took_ms.len() * 99 / 100).min(took_ms.len() - 1)];
        let series = ask::series(&ask::metrics(server.admin)?);
        let mut all = Metrics::new();
        with_cost(server, "", &mut all, || {
            for _ in 0..SCRAPES {
                ask::metrics(server.admin)?;
            }
            Ok(((), SCRAPES as u64))
        })?;
        let processor_share = all["cpu_us"] / 1e6 / EVERY.as_secs_f64();
        all.extend(metrics([
            ("share", beside / alone),
            ("rate", alone),
            ("scrape_p99_ms", p99_ms),
            ("scrapes", took_ms.len() as f64),
            ("series", series as f64),
            ("processor_share", processor_share),
        ]));
        Ok(all)
    }

    fn rows(&self) -> Vec<Row> {
        vec![
            Row::new("throughput-beside-scrapes", "x of alone", "share", Better::Higher),
            Row::new("scrape-p99-under-load", "ms", "scrape_p99_ms", Better::Lower),
            Row::new("scrapes-of-that-p99", "scrapes", "scrapes", Better::Higher),
            Row::new("processor-for-scrapes", "share of one processor", "processor_share", Better::Lower),
            Row::new("series-of-a-server", "series", "series", Better::Lower),
        ]
    }
}

/// Runs `work` while scraping the admin port, with at least `every` between the starts of two scrapes. Returns the
/// result of `work` and the duration of each scrape in milliseconds.
fn watched<T>(admin: SocketAddr, every: Duration, work: impl FnOnce() -> Result<T>) -> Result<(T, Vec<f64>)> {
    let stop = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let scraper = scope.spawn(|| {
            let mut took_ms = Vec::new();
            while !stop.load(Ordering::SeqCst) {
                let begin = Instant::now();
                if ask::metric(admin, "kvs_ready").is_ok() {
                    took_ms.push(begin.elapsed().as_secs_f64() * 1e3);
                }
                let wake = begin + every;
                while Instant::now() < wake && !stop.load(Ordering::SeqCst) {
                    std::thread::sleep(Duration::from_millis(5).min(every));
                }
            }
            took_ms
        });
        let done = work();
        stop.store(true, Ordering::SeqCst);
        let took_ms = scraper.join().map_err(|_| "the scraper panicked")?;
        Ok((done?, took_ms))
    })
}
