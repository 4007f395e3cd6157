//! Defines `Watches`, the prefixes that clients of any member watch. The events of paged strings get their values only
//! under these prefixes, because joining a value reads all its pages.
//!
//! Invariant: a prefix stays for [`KEPT_TIME`] after its last watch, so that the watch can resume without a gap.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use crate::interface::database::{split, stored_key};
use crate::system::sync::Lock as _;

/// A minute, and the time in which the other members learn that a watch still runs.
const KEPT_TIME: Duration = Duration::from_secs(62);
/// Each probe carries the prefixes. So a longer one is cut, and a further one stands for its whole database.
const MAX_PREFIX_BYTES: usize = 128;
const MAX_PREFIXES: usize = 256;

/// The stored keys whose values a watcher may need.
#[derive(Debug, Clone, Default)]
pub struct WatchedKeys {
    prefixes: Vec<Arc<[u8]>>,
}

impl WatchedKeys {
    /// Whether there is no such key.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.prefixes.is_empty()
    }

    /// Whether a stored key is among them.
    #[must_use]
    pub fn contains(&self, key: &[u8]) -> bool {
        let covers = |prefix: &Arc<[u8]>| key.starts_with(prefix) && split(key).0 == split(prefix).0;
        self.prefixes.iter().any(covers)
    }
}

/// The watched prefixes of stored keys.
#[derive(Debug, Default)]
pub struct Watches(Mutex<BTreeMap<Arc<[u8]>, Interest>>);

#[derive(Debug)]
struct Interest {
    /// The number of running watches of this server.
    running: usize,
    until: Instant,
}

/// A watch of this server, which ends when this is dropped.
#[derive(Debug)]
pub struct RunningWatch {
    watches: Arc<Watches>,
    prefix: Arc<[u8]>,
}

impl Watches {
    /// Begins a watch of this server.
    #[must_use]
    pub fn begin(self: &Arc<Self>, prefix: &[u8]) -> RunningWatch {
        RunningWatch { watches: Arc::clone(self), prefix: self.record(prefix, 1, Instant::now()) }
    }

    /// Records that another member has a watch now.
    pub fn renew(&self, prefix: &[u8]) {
        self.record(prefix, 0, Instant::now());
    }

    /// The keys under the prefixes of running and recent watches.
    #[must_use]
    pub fn keys(&self) -> WatchedKeys {
        self.keys_at(Instant::now)
    }

    /// The prefixes of this server's running watches.
    #[must_use]
    pub fn running(&self) -> Vec<Vec<u8>> {
        self.0.locked().iter().filter(|(_, it)| it.running > 0).map(|(prefix, _)| prefix.to_vec()).collect()
    }

    fn keys_at(&self, now: impl FnOnce() -> Instant) -> WatchedKeys {
        let mut interests = self.0.locked();
        if interests.is_empty() {
            return WatchedKeys::default();
        }
        forget_ended(&mut interests, now());
        WatchedKeys { prefixes: interests.keys().cloned().collect() }
    }

    /// Adds to the number of running watches, and starts the kept time again. Returns the prefix as it is listed.
    fn record(&self, prefix: &[u8], added: isize, now: Instant) -> Arc<[u8]> {
        let mut interests = self.0.locked();
        forget_ended(&mut interests, now);
        let mut prefix = Arc::<[u8]>::from(&prefix[..prefix.len().min(MAX_PREFIX_BYTES)]);
        if interests.len() >= MAX_PREFIXES && !interests.contains_key(&prefix) {
            prefix = stored_key(split(&prefix).0, b"").into();
        }

        let interest = interests.entry(Arc::clone(&prefix)).or_insert(Interest { running: 0, until: now });
        interest.running = interest.running.strict_add_signed(added);
        interest.until = now + KEPT_TIME;
        prefix
    }
}

fn forget_ended(interests: &mut BTreeMap<Arc<[u8]>, Interest>, now: Instant) {
    interests.retain(|_, interest| interest.running > 0 || now < interest.until);
}

impl Drop for RunningWatch {
    fn drop(&mut self) {
        self.watches.record(&self.prefix, -1, Instant::now());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);

    #[test]
    fn a_prefix_counts_while_it_is_watched_and_for_a_minute_longer() {
        let watches = Arc::<Watches>::default();
        let is_watched_after = |time, key: &[u8]| watches.keys_at(|| Instant::now() + time).contains(key);
        let watch = watches.begin(b"config/");
        assert!(is_watched_after(60 * MINUTE, b"config/a") && !is_watched_after(Duration::ZERO, b"visits"));

        let before_end = Instant::now();
        drop(watch);
        assert!(watches.running().is_empty() && watches.keys_at(|| before_end + MINUTE).contains(b"config/a"));
        assert!(!is_watched_after(KEPT_TIME, b"config/a") && watches.keys().is_empty());
    }

    #[test]
    fn a_prefix_beyond_the_limit_stands_for_its_database() {
        let watches = Arc::<Watches>::default();
        let prefix_of = |number: usize| stored_key(1, format!("user/{number}/").as_bytes()).into_owned();
        let _running = Vec::from_iter((0..MAX_PREFIXES + 50).map(|number| watches.begin(&prefix_of(number))));

        assert_eq!(watches.running().len(), MAX_PREFIXES + 1);
        assert!(watches.keys().contains(&prefix_of(MAX_PREFIXES + 49)) && !watches.keys().contains(b"user/1/"));
    }
}
