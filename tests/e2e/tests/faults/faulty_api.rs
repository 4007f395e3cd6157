//! Tests the operator with an API server that rejects, loses, repeats and delays requests. Watches are also slowed
//! down, interrupted or expired. After some writes, the operator is killed.
//!
//! The long version of a test runs under `make torture-operator`; every other run uses the short version.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use kvs_e2e::namespace::Namespace;
use kvs_e2e::proxy::{RecordedRequest, Verdict};
use kvs_e2e::runner::TestResult;

use crate::fixture::Fixture;
use crate::is_torture;
use crate::scenarios::{SECRETS_AND_BACKUPS, SPEC_CHANGES};

/// The number of runs in the short version.
const SHORT_SEEDS: u64 = 2;
/// The number of runs in the long version, unless `KVS_SEEDS` is set.
const LONG_SEEDS: u64 = 24;
/// The number of parallel runs.
const PARALLEL_RUNS: usize = 8;

/// Despite random API faults, each scenario step reaches the same state as in a run without faults. Set `KVS_SEED` to
/// repeat one run.
pub(super) async fn converges(namespace: Namespace) -> TestResult {
    let number = |variable: &str| std::env::var(variable).ok().and_then(|text| text.parse::<u64>().ok());
    let seeds = match number("KVS_SEED") {
        Some(seed) => seed..seed + 1,
        None => 1..1 + number("KVS_SEEDS").unwrap_or(if is_torture() { LONG_SEEDS } else { SHORT_SEEDS }),
    };
    let count = seeds.end - seeds.start;
    let results = stream::iter(seeds.map(|seed| {
        let namespace = &namespace;
        async move {
            let fixture = Fixture::new(namespace, &format!("faulty-api-{seed}")).await?;
            let faults = Arc::new(AtomicU64::new(0));
            let injector = FaultInjector { random: RequestRng::new(seed, &fixture), faults: Arc::clone(&faults) };
            fixture.proxy.set_policy(move |request| injector.verdict_for(request));
            // The scenario with Secrets and backups is slower, so it runs only for seeds that are multiples of 3. The
            // short version never runs it.
            let scenario = if seed.is_multiple_of(3) { &SECRETS_AND_BACKUPS } else { &SPEC_CHANGES };
            let baseline = scenario.baseline(namespace).await?;
            let result = baseline.replay(&fixture, || {}).await;
            if result.is_err() {
                eprintln!("    repeat it with KVS_SEED={seed}");
            }
            result?;
            let faults = faults.load(Ordering::Relaxed);
            assert!(faults >= 10, "seed {seed}: only {faults} faults");
            eprintln!("    seed {seed}: {faults} faults in {} requests", fixture.proxy.requests().len());
            fixture.tear_down().await
        }
    }));
    results.buffer_unordered(PARALLEL_RUNS).try_collect::<Vec<()>>().await?;
    eprintln!("    {count} runs with a faulty API server");
    Ok(())
}

/// Generates a pseudorandom number for each request. The number depends only on the seed, the request, and how often
/// the same request was sent before. The order of concurrent requests has no influence, so a seed is reproducible.
pub(crate) struct RequestRng {
    seed: u64,
    /// The name of the namespace. It differs between runs, so it is removed from request paths.
    namespace: String,
    /// The number of requests so far for each method and path. Locked only to count, never across an await.
    counts: Mutex<HashMap<String, u64>>,
}

impl RequestRng {
    pub(crate) fn new(seed: u64, fixture: &Fixture) -> Self {
        Self { seed, namespace: fixture.store.namespace.name.clone(), counts: Mutex::default() }
    }

    /// The pseudorandom number for a request, and whether the request is the first with its method and path. Watches
    /// are counted separately.
    pub(crate) fn roll_for(&self, request: &RecordedRequest) -> (u64, bool) {
        let path = request.path_without_query().replace(&self.namespace, "");
        // Drop an event's name from the path, because the name contains a timestamp.
        let path = path.split_inclusive("/events").next().unwrap_or_default();
        let key = format!("{} {} {path}", request.method, request.is_watch());
        let mut all = self.counts.lock().unwrap_or_else(PoisonError::into_inner);
        let repeats = all.entry(key.clone()).or_default();
        *repeats += 1;
        let first = scramble(self.seed.wrapping_mul(1_000_003).wrapping_add(*repeats));
        (key.bytes().fold(first, |number, byte| scramble(number ^ u64::from(byte))), *repeats == 1)
    }
}

/// Selects the fault for each request.
struct FaultInjector {
    random: RequestRng,
    faults: Arc<AtomicU64>,
}

impl FaultInjector {
    /// The method and path of the one write whose first attempt gets no response. A run has only one such write,
    /// because the operator takes 15 s to time out.
    fn write_without_response(&self) -> (&'static str, &'static str) {
        match self.random.seed % 4 {
            0 => ("PATCH", "/kvsstores/orders/status"),
            1 => ("PATCH", "/statefulsets/orders"),
            2 => ("PATCH", "/configmaps/orders-config"),
            _ => ("POST", "/events"),
        }
    }

    fn verdict_for(&self, request: &RecordedRequest) -> Verdict {
        let (number, is_first) = self.random.roll_for(request);
        let (roll, jitter) = (number % 100, number >> 32);
        let (method, path_suffix) = self.write_without_response();
        let verdict = if is_first && request.method == method && request.path_without_query().ends_with(path_suffix) {
            Verdict::NeverRespond
        } else if request.is_watch() {
            match roll {
                0..30 => Verdict::Watch {
                    delay: Duration::from_millis(jitter % 400),
                    end: Duration::from_millis(500 + jitter % 3000),
                },
                30..37 => Verdict::Gone,
                37..40 => Verdict::Refuse(500),
                40..43 => Verdict::LoseRequest,
                _ => Verdict::Pass,
            }
        } else if request.is_write() {
            match roll {
                0..4 => Verdict::Refuse(409),
                4..7 => Verdict::Refuse(429),
                7..10 => Verdict::Refuse(500),
                10..14 => Verdict::LoseResponse,
                14..17 => Verdict::Misreport(504),
                17..21 => Verdict::Duplicate,
                21..24 => Verdict::LoseRequest,
                24..27 if !request.is_lease() => Verdict::KillAfter,
                // Unanswered Lease requests cost little time, because the operator times out after 2 s.
                24..27 => Verdict::NeverRespond,
                _ => Verdict::Pass,
            }
        } else {
            match roll {
                0..4 => Verdict::Refuse(500),
                4..7 => Verdict::Refuse(429),
                7..10 => Verdict::LoseResponse,
                _ => Verdict::Pass,
            }
        };
        if !matches!(verdict, Verdict::Pass) {
            self.faults.fetch_add(1, Ordering::Relaxed);
        }
        verdict
    }
}

/// A random number that depends only on `seed`.
fn scramble(seed: u64) -> u64 {
    fastrand::Rng::with_seed(seed).u64(..)
}
