//! Tests the operator with an API server that rejects, loses, repeats and delays requests, and with watches that are
//! slow, interrupted or expired.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use kvs_e2e::namespace::Namespace;
use kvs_e2e::proxy::{Asked, Verdict};
use kvs_e2e::runner::Told;

use crate::ground::Ground;
use crate::is_torture;
use crate::lifetime::{SAFETY, SHAPES};

/// The number of runs in the short version.
const FEW: u64 = 2;
/// The number of runs in the long version, unless `KVS_SEEDS` is set.
const MANY: u64 = 24;
/// The number of parallel runs.
const LIVES: usize = 8;

/// With any of these faults, each step reaches the same state as without faults. `KVS_SEED` repeats one run.
pub(super) async fn converges(namespace: Namespace) -> Told {
    let shapes = SHAPES.undisturbed(&namespace).await?;
    let number = |variable: &str| std::env::var(variable).ok().and_then(|text| text.parse::<u64>().ok());
    let seeds = match number("KVS_SEED") {
        Some(seed) => seed..seed + 1,
        None => 1..1 + number("KVS_SEEDS").unwrap_or(if is_torture() { MANY } else { FEW }),
    };
    let count = seeds.end - seeds.start;
    let told = stream::iter(seeds.map(|seed| {
        let namespace = &namespace;
        async move {
            let ground = Ground::new(namespace, &format!("hostile-s{seed}")).await?;
            let faults = Arc::new(AtomicU64::new(0));
            let dice = Dice { throws: Throws::new(seed, &ground), faults: Arc::clone(&faults) };
            ground.proxy.judge(move |asked| dice.judge(asked));
            // The run with Secrets and backups takes longer, so the seeds of the short version omit it.
            let undisturbed = if seed.is_multiple_of(3) { SAFETY.undisturbed(namespace).await? } else { shapes };
            let told = undisturbed.again(&ground, || {}).await;
            if told.is_err() {
                eprintln!("    repeat it with KVS_SEED={seed}");
            }
            told?;
            let faults = faults.load(Ordering::Relaxed);
            assert!(faults >= 10, "seed {seed}: only {faults} faults");
            eprintln!("    seed {seed}: {faults} faults in {} requests", ground.proxy.asked().len());
            ground.leave().await
        }
    }));
    told.buffer_unordered(LIVES).try_collect::<Vec<()>>().await?;
    eprintln!("    {count} runs with a faulty API server");
    Ok(())
}

/// Pseudorandom numbers that depend only on the seed, the request, and the number of equal requests before it. The
/// order of concurrent requests has no influence, so a seed is reproducible.
pub(crate) struct Throws {
    seed: u64,
    /// The name of the namespace, which differs between runs.
    namespace: String,
    /// The number of requests of each kind. Locked only to count, never across an await.
    asked: Mutex<HashMap<String, u64>>,
}

impl Throws {
    pub(crate) fn new(seed: u64, ground: &Ground) -> Self {
        Self { seed, namespace: ground.store.namespace.name.clone(), asked: Mutex::default() }
    }

    /// The number for a request, and whether the request is the first of its kind.
    pub(crate) fn of(&self, asked: &Asked) -> (u64, bool) {
        let place = asked.place().replace(&self.namespace, "");
        // The name of an event contains the time.
        let place = place.split_inclusive("/events").next().unwrap_or_default();
        let what = format!("{} {} {place}", asked.method, asked.is_watch());
        let mut all = self.asked.lock().unwrap_or_else(PoisonError::into_inner);
        let times = all.entry(what.clone()).or_default();
        *times += 1;
        let first = mixed(self.seed.wrapping_mul(1_000_003).wrapping_add(*times));
        (what.bytes().fold(first, |number, byte| mixed(number ^ u64::from(byte))), *times == 1)
    }
}

/// Selects the fault for each request.
struct Dice {
    throws: Throws,
    faults: Arc<AtomicU64>,
}

impl Dice {
    /// The write that gets no response at its first attempt. The operator waits 15 s for the response, so each run has
    /// only one such write.
    fn unanswered(&self) -> (&'static str, &'static str) {
        match self.throws.seed % 4 {
            0 => ("PATCH", "/kvsstores/orders/status"),
            1 => ("PATCH", "/statefulsets/orders"),
            2 => ("PATCH", "/configmaps/orders-config"),
            _ => ("POST", "/events"),
        }
    }

    fn judge(&self, asked: &Asked) -> Verdict {
        let (dice, is_first) = self.throws.of(asked);
        let (throw, more) = (dice % 100, dice >> 32);
        let (method, end) = self.unanswered();
        let verdict = if is_first && asked.method == method && asked.place().ends_with(end) {
            Verdict::Silence
        } else if asked.is_watch() {
            match throw {
                0..30 => Verdict::Watch {
                    delay: Duration::from_millis(more % 400),
                    end: Duration::from_millis(500 + more % 3000),
                },
                30..37 => Verdict::Gone,
                37..40 => Verdict::Refuse(500),
                40..43 => Verdict::LoseRequest,
                _ => Verdict::Pass,
            }
        } else if asked.is_write() {
            match throw {
                0..4 => Verdict::Refuse(409),
                4..7 => Verdict::Refuse(429),
                7..10 => Verdict::Refuse(500),
                10..14 => Verdict::LoseAnswer,
                14..17 => Verdict::Misreport(504),
                17..21 => Verdict::Twice,
                21..24 => Verdict::LoseRequest,
                24..27 if !asked.is_lease() => Verdict::KillAfter,
                // The operator waits only 2 s for the response about a Lease.
                24..27 => Verdict::Silence,
                _ => Verdict::Pass,
            }
        } else {
            match throw {
                0..4 => Verdict::Refuse(500),
                4..7 => Verdict::Refuse(429),
                7..10 => Verdict::LoseAnswer,
                _ => Verdict::Pass,
            }
        };
        if !matches!(verdict, Verdict::Pass) {
            self.faults.fetch_add(1, Ordering::Relaxed);
        }
        verdict
    }
}

/// splitmix64 of Steele, Lea and Flood.
fn mixed(number: u64) -> u64 {
    let mut mixed = number.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}
