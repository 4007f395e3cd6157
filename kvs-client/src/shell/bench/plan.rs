//! Generates the requests of a benchmark. The same flags give the same requests in each run.

use kvs_protocol::limits::MAX_BATCH_CHANGES;
use kvs_protocol::shards::{Map, Slots, slot_of};
use kvs_protocol::{Change, Verb};

use crate::arguments::BenchFlags;

/// The prefix of the benchmark's keys.
const PREFIX: &str = "kvs-client/bench/";
/// The maximum size of a setup batch, in bytes. Setup batches write the keys before the measurement. A value above this
/// size gets its own batch. Batches must be small, because each batch is sent as one line. The server limits a line to
/// about `6 * maximum value size`.
const BATCH_BYTES: usize = 1024 * 1024;
/// The estimated size of a change without its value, in bytes: the key and the JSON syntax.
const CHANGE_BYTES: usize = 100;

/// Batches that set every key.
pub(super) fn set_batches(flags: &BenchFlags) -> impl Iterator<Item = Verb> {
    let value = value(flags);
    let limit = (BATCH_BYTES / (value.len() + CHANGE_BYTES)).clamp(1, MAX_BATCH_CHANGES);
    batches(flags.keys, limit, move |key| Change::Set { key, value: value.clone() })
}

/// Batches that remove every key.
pub(super) fn remove_batches(flags: &BenchFlags) -> impl Iterator<Item = Verb> {
    batches(flags.keys, MAX_BATCH_CHANGES, |key| Change::Remove { key })
}

fn batches(keys: u64, limit: usize, change: impl Fn(Vec<u8>) -> Change) -> impl Iterator<Item = Verb> {
    let batch = move |start| Verb::Batch((start..keys).take(limit).map(key).map(&change).collect());
    (0..keys).step_by(limit).map(batch)
}

fn value(flags: &BenchFlags) -> Vec<u8> {
    (b'a'..=b'z').cycle().take(flags.value_bytes as usize).collect()
}

fn key(number: u64) -> Vec<u8> {
    format!("{PREFIX}{number:012}").into_bytes()
}

/// The shards that own some of the keys, each with its slots. A store without a map is one shard.
pub(super) fn shards(flags: &BenchFlags, map: Option<&Map>) -> Vec<(u32, Option<Slots>)> {
    let has_key = |slots: &Slots| (0..flags.keys).any(|number| slots.contains(slot_of(&key(number))));
    let owners = map.into_iter().flat_map(Map::owners).filter(|shard| has_key(&shard.slots));
    let owners: Vec<_> = owners.map(|shard| (shard.number, Some(shard.slots.clone()))).collect();
    if owners.is_empty() { vec![(0, None)] } else { owners }
}

/// The endless sequence of a connection's requests: reads and sets in the ratio of `--reads`, with uniformly
/// distributed keys in the `slots`.
pub(super) fn requests(flags: &BenchFlags, connection: u64, slots: Option<&Slots>) -> impl Iterator<Item = Verb> {
    let (mut random, value) = (Random(connection + 1), value(flags));
    std::iter::repeat_with(move || {
        let reads = random.below(100) < flags.reads.into();
        let mut keys = std::iter::repeat_with(|| key(random.below(flags.keys)));
        let key = keys.find(|key| slots.is_none_or(|slots| slots.contains(slot_of(key)))).expect("it is endless");
        if reads { Verb::Get { key } } else { Verb::Set { key, value: value.clone() } }
    })
}

/// A reproducible sequence of pseudorandom numbers: splitmix64 (Steele, Lea and Flood, 2014).
struct Random(u64);

impl Random {
    fn below(&mut self, bound: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        // The modulo favours small numbers, but for the bounds used here the bias is less than one in a billion.
        (mixed ^ (mixed >> 31)) % bound
    }
}

#[cfg(test)]
mod tests {
    use kvs_protocol::Request;
    use kvs_protocol::limits::DEFAULT_MAX_FRAME_BYTES;

    use super::*;

    fn plan(reads: u8, keys: u64, value_bytes: u32) -> BenchFlags {
        let (duration, warmup, rate, connections, pipeline, keep, json) = (1, 1, None, 1, 1, false, false);
        BenchFlags { duration, warmup, rate, connections, pipeline, reads, keys, value_bytes, keep, json }
    }

    #[test]
    fn the_share_of_reads_matches_the_flag() {
        for percent in [0, 30, 100] {
            let flags = plan(percent, 1_000, 10);
            let reads = requests(&flags, 0, None).take(10_000).filter(|verb| matches!(verb, Verb::Get { .. })).count();
            assert!(reads.abs_diff(usize::from(percent) * 100) < 200, "{reads} of 10000 for {percent} %");
        }
    }

    #[test]
    fn every_key_is_set_and_removed_once() {
        for (keys, value_bytes) in [(1, 0), (10_001, 150), (10_001, 1000), (20, 1_000_000), (5, 1024 * 1024)] {
            let plan = plan(50, keys, value_bytes);
            let count = |verbs: &mut dyn Iterator<Item = Verb>| {
                verbs
                    .map(|verb| match verb {
                        Verb::Batch(changes) => {
                            let mut line = Vec::new();
                            Request::from(Verb::Batch(changes.clone())).encode(&mut line);
                            assert!(line.len() <= DEFAULT_MAX_FRAME_BYTES, "{} bytes a value", value_bytes);
                            assert!(!changes.is_empty() && changes.len() <= MAX_BATCH_CHANGES);
                            changes.len()
                        }
                        _ => panic!("batches only"),
                    })
                    .sum::<usize>()
            };
            assert_eq!(count(&mut set_batches(&plan)) as u64, keys);
            assert_eq!(count(&mut remove_batches(&plan)) as u64, keys);
        }
    }
}
