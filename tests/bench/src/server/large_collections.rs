//! The commands that change one element of a large collection, and the preparation of that collection.

use std::path::Path;

use kvs_bench::Result;
use kvs_bench::scale::Scale;

use crate::ask;
use crate::contestant::Contestant;
use crate::redis_benchmark::{self, NEW_VALUE, RANDOM, Run, VALUE};
use crate::running::Running;

pub const LPUSH: &[&str] = &["lpush", "list", VALUE];
pub const HSET: &[&str] = &["hset", "hash", "field:__rand_int__", NEW_VALUE];
pub const ZADD: &[&str] = &["zadd", "ranking", RANDOM, "member:__rand_int__"];
/// The number of elements in a large collection.
pub const ELEMENTS: u64 = 100_000;
/// The requests that age a large collection before it is measured. The server begins to retire its journal after about
/// 80,000, and logs more from then on.
const AGING_REQUESTS: u64 = 100_000;
/// Primes that don't divide [`ELEMENTS`], one for each word of an element. Their multiples visit each number once, in
/// a scattered order.
const STRIDES: [u64; 2] = [61_813, 41_413];

/// Adds each element that the command can name, so that `HSET` and `ZADD` only change existing ones. Then ages the
/// collection with `generator`, which is redis-benchmark.
pub fn prepare(server: &Running, command: &'static [&'static str], scale: Scale, generator: &Path) -> Result<()> {
    let range = scale.count(ELEMENTS);
    let (name_and_key, element) = command.split_at(2);
    ask::send_in_batches(server.addr, name_and_key, (0, range), |index| {
        let words = element.iter().zip(STRIDES);
        words.map(|(word, stride)| redis_benchmark::expand(word, index * stride % range)).collect()
    })?;
    server.wait_for_compaction()?;
    if server.contestant == Contestant::Ours && command[0] != "lpush" {
        let run = Run { command, clients: 1, pipeline: 32, requests: scale.count(AGING_REQUESTS), range };
        redis_benchmark::seconds(generator, server.addr, run)?;
        server.wait_for_compaction()?;
    }
    Ok(())
}
