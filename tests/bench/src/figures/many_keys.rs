//! Measures the time to open a store with ten million keys, and its memory per key. All rows use the same loaded store.
//! The benchmark kills the loading process, and then opens, closes and reopens the store.

use std::fs;

use crate::Result;
use crate::data::{KEY_BYTES, Kind, VALUE_BYTES};
use crate::figure::{Bench, Figure};
use crate::figures::reopen;
use crate::job::{Action, Job};
use crate::load;
use crate::measure::{Metrics, of_part};
use crate::peers::Name;
use crate::row::{Better, Row};

const KEYS: u64 = 10_000_000;
/// The key size in the long-key variant. Keys of this size are too long to keep in memory.
const LONG_KEY_BYTES: usize = 128;
/// The value size for long keys. It is small, so that the load is fast.
const SHORT_VALUE_BYTES: usize = 16;

pub struct ManyKeys {
    /// Whether keys are long and values short.
    pub is_long: bool,
}

impl Figure for ManyKeys {
    fn name(&self) -> &'static str {
        if self.is_long { "many-long-keys" } else { "many-keys" }
    }

    fn takes(&self, peer: Name) -> bool {
        // Skip the other peers: their memory use is a configurable cache size, and loading them takes minutes.
        matches!(peer.as_str(), "ours" | "naive") || (!self.is_long && matches!(peer.as_str(), "rocksdb" | "fjall"))
    }

    fn rounds(&self, peer: Name) -> usize {
        // The variant with long keys measures only memory, which does not vary between rounds.
        if peer == Name::Ours && !self.is_long { 3 } else { 1 }
    }

    fn round(&self, bench: &mut Bench, peer: Name, _round: usize) -> Result<Metrics> {
        let directory = bench.fresh(peer, "many")?;
        let job = |action| Job {
            peer,
            directory: directory.clone(),
            kind: Kind::Text,
            key_bytes: if self.is_long { LONG_KEY_BYTES } else { KEY_BYTES },
            value_bytes: if self.is_long { SHORT_VALUE_BYTES } else { VALUE_BYTES },
            keys: bench.scale.count(KEYS),
            action,
        };
        let measure = || -> Result<Metrics> {
            let load = load::Work { then: load::Then::WriteUntilKilled };
            let mut metrics = of_part("load.", job(Action::of(&load)).run_and_kill()?);
            metrics.extend(of_part("killed.", job(Action::of(&reopen::Work {})).run()?));
            metrics.extend(of_part("clean.", job(Action::of(&reopen::Work {})).run()?));
            Ok(metrics)
        };
        let metrics = measure();
        fs::remove_dir_all(&directory)?;
        metrics
    }

    fn rows(&self) -> Vec<Row> {
        let seconds = |name, part, metric| Row::new(name, "s", metric, Better::Lower).of_part(part);
        let memory = |name, part| Row::new(name, "B/key", "anonymous_bytes_per_key", Better::Lower).of_part(part);
        if self.is_long {
            return vec![memory("memory-per-long-key", "clean.")];
        }
        vec![
            seconds("open-10m-clean", "clean.", "open_seconds"),
            seconds("open-10m-killed", "killed.", "open_seconds"),
            memory("memory-per-key", "clean."),
            memory("memory-per-key-after-load", "load."),
            seconds("load-10m", "load.", "seconds"),
        ]
    }
}
