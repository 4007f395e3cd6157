//! Chooses the seeds of the tests with random faults.
//!
//! | environment variable | effect |
//! |---|---|
//! | `KVS_SEED` | runs only this seed |
//! | `KVS_FIRST_SEED` | begins with this seed instead of 0 |
//! | `KVS_SEED_MINUTES` | a test begins no further seed after this time |

use std::time::{Duration, Instant};

use kvs_testing::say;

/// The seed of a run. Dropping it during a panic prints the seed.
pub(super) struct Seed(pub(super) u64);

impl Drop for Seed {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("KVS_SEED={} repeats this failure", self.0);
        }
    }
}

/// The seeds of one test. Dropping it prints those that have run.
pub(super) struct Seeds {
    first: u64,
    next: u64,
    end: u64,
    deadline: Option<Instant>,
}

impl Seeds {
    pub(super) fn up_to(count: u64) -> Self {
        let first = only_seed().or_else(|| number_in("KVS_FIRST_SEED")).unwrap_or(0);
        let end = first + if only_seed().is_some() { 1 } else { count };
        let deadline = number_in("KVS_SEED_MINUTES").map(|minutes| Instant::now() + Duration::from_mins(minutes));
        Self { first, next: first, end, deadline }
    }

    /// The number of seeds that have begun.
    pub(super) fn begun(&self) -> u64 {
        self.next - self.first
    }
}

impl Iterator for Seeds {
    type Item = Seed;

    fn next(&mut self) -> Option<Seed> {
        let is_late = self.begun() > 0 && self.deadline.is_some_and(|deadline| Instant::now() >= deadline);
        if is_late || self.next == self.end {
            return None;
        }
        self.next += 1;
        Some(Seed(self.next - 1))
    }
}

impl Drop for Seeds {
    fn drop(&mut self) {
        let test = std::thread::current().name().unwrap_or_default().to_owned();
        say(&format!("{test}: {} of {} seeds, from {}", self.begun(), self.end - self.first, self.first));
    }
}

pub(super) fn only_seed() -> Option<u64> {
    number_in("KVS_SEED")
}

fn number_in(variable: &str) -> Option<u64> {
    let text = std::env::var(variable).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{variable} is {text:?}; set it to a whole number, or unset it")))
}
