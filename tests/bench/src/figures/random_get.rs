//! Measures random reads of a loaded store. All data fits into the page cache or into the store's own cache.

use std::hint::black_box;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use crate::Result;
use crate::data::{Data, Kind, Random};
use crate::figure::{Bench, Figure};
use crate::job::{Action, Job, Task};
use crate::measure::{Meter, Metrics, wait_until_idle};
use crate::peer::Peer;
use crate::peers::Name;
use crate::row::{Better, Row};

const SECONDS: f64 = 2.0;
/// Number of reads between two checks of the clock.
const CHUNK: u64 = 1_000;
/// The first pass verifies the bytes of one value in every `COMPARED` values.
const COMPARED: u64 = 16;

/// The parameters of the child process.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Work {
    seconds: f64,
}

impl Task for Work {
    /// Reads every key once. Then reads random keys, first with one thread and then with two threads.
    fn run(&self, job: &Job) -> Result<Metrics> {
        let data = job.data();
        let store = job.peer.open(&job.directory)?;
        let half = job.keys / 2;
        both([0..half, half..job.keys].map(|indexes| {
            let (store, data) = (store.as_ref(), &data);
            move || read_all(store, data, indexes)
        }))?;
        wait_until_idle()?;
        let until = |_, elapsed: Duration| elapsed.as_secs_f64() < self.seconds;
        let mut metrics = Metrics::new();
        let meter = Meter::start(&job.directory)?;
        let (gets, seconds) = read_random(store.as_ref(), &data, job.keys, 1, until)?;
        meter.finish(gets, &mut metrics)?;
        let one = gets as f64 / seconds;
        let [first, second] = both([2, 3].map(|seed| {
            let (store, data) = (store.as_ref(), &data);
            move || read_random(store, data, job.keys, seed, until)
        }))?;
        let two = first.0 as f64 / first.1 + second.0 as f64 / second.1;
        store.close()?;
        metrics.insert("ns_per_get".to_owned(), 1e9 / one);
        metrics.insert("two_threads".to_owned(), two / one);
        metrics.insert("ns_per_get_of_two_threads".to_owned(), 1e9 / two);
        Ok(metrics)
    }
}

/// Runs two closures on two threads.
fn both<T: Send>(closures: [impl FnOnce() -> Result<T> + Send; 2]) -> Result<[T; 2]> {
    let [first, second] = closures;
    std::thread::scope(|scope| {
        let first = scope.spawn(first);
        let second = second();
        Ok([first.join().map_err(|_| "a reading thread panicked")??, second?])
    })
}

/// Reads a range of keys and checks a sample of the values. Consecutive indexes give unrelated keys, so these reads are
/// random reads for the store.
fn read_all(store: &dyn Peer, data: &Data, indexes: std::ops::Range<u64>) -> Result<()> {
    let mut reader = store.reader()?;
    let mut key = Vec::new();
    for index in indexes {
        data.key_into(index, &mut key);
        let mut is_right = true;
        let is_found = reader.get(&key, &mut |value| {
            is_right = index % COMPARED != 0 || value == data.value(index, 0);
        })?;
        if !is_found || !is_right {
            return Err(format!("key {index} has {}", if is_found { "another value" } else { "no value" }).into());
        }
    }
    Ok(())
}

/// Reads random keys and touches every byte of their values, while `should_continue(count, elapsed)` is true. Returns
/// the number of reads and the seconds taken.
pub fn read_random(
    store: &dyn Peer,
    data: &Data,
    keys: u64,
    seed: u64,
    should_continue: impl Fn(u64, Duration) -> bool,
) -> Result<(u64, f64)> {
    let mut reader = store.reader()?;
    let mut random = Random::new(seed);
    let (mut key, mut sum, mut gets) = (Vec::new(), 0, 0);
    let start = Instant::now();
    while should_continue(gets, start.elapsed()) {
        for _ in 0..CHUNK {
            data.key_into(random.below(keys), &mut key);
            if !reader.get(&key, &mut |value| sum = add_all(sum, value))? {
                return Err("a loaded key is missing".into());
            }
        }
        gets += CHUNK;
    }
    black_box(sum);
    Ok((gets, start.elapsed().as_secs_f64()))
}

/// Touches every byte of a value, at little cost.
fn add_all(sum: u64, value: &[u8]) -> u64 {
    let (words, rest) = value.as_chunks::<8>();
    let sum = words.iter().fold(sum, |sum, word| sum.wrapping_add(u64::from_le_bytes(*word)));
    rest.iter().fold(sum, |sum, byte| sum.wrapping_add(u64::from(*byte)))
}

pub struct RandomGet {
    /// The kind of data.
    pub kind: Kind,
}

impl Figure for RandomGet {
    fn name(&self) -> &'static str {
        match self.kind {
            Kind::Text => "random-get",
            Kind::Binary => "random-get-binary",
        }
    }

    fn takes(&self, peer: Name) -> bool {
        self.kind == Kind::Text || peer.is_binary()
    }

    fn rounds(&self, peer: Name) -> usize {
        if self.kind == Kind::Text && peer == Name::Ours { 5 } else { 3 }
    }

    fn round(&self, bench: &mut Bench, peer: Name, _round: usize) -> Result<Metrics> {
        let keys = bench.loaded_keys();
        let work = Action::of(&Work { seconds: bench.scale.seconds(SECONDS) });
        Job::new(peer, &bench.loaded(peer, self.kind)?, self.kind, keys, work).run()
    }

    fn end(&self, bench: &mut Bench) -> Result<()> {
        if self.kind == Kind::Text {
            return Ok(());
        }
        // No later figure uses the binary stores.
        Name::ALL.iter().try_for_each(|peer| bench.forget_loaded(*peer, self.kind))
    }

    fn rows(&self) -> Vec<Row> {
        let name = self.name();
        let one = Row::new(name, "ns", "ns_per_get", Better::Lower);
        let two = Row::new(&format!("{name}-2-threads"), "x of 1 thread", "two_threads", Better::Higher);
        let both = Row::new(&format!("{name}-2-threads-time"), "ns", "ns_per_get_of_two_threads", Better::Lower);
        vec![one, two, both]
    }
}
