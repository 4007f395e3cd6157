//! Measures the change from one shard to two, which moves half of the keys: its duration, and its effect on one client
//! that keeps writing. The servers have no CPU limit.

use std::fs;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use kvs_bench::Result;
use kvs_bench::ask::Client;
use kvs_load::keys::{Numbers, VALUE_BYTES, key};

use crate::cluster::{Cluster, Shape, System, fill};
use crate::flags::Flags;
use crate::slot::{SLOTS, slot_of};

/// After this many redirects, a call counts as failed.
const MAX_REDIRECTS: usize = 16;

/// What the client has seen.
#[derive(Default)]
struct Calls {
    count: u64,
    failed: u64,
    longest: Duration,
}

pub fn run(flags: &Flags) -> Result<()> {
    println!(
        "\nMoves, emulated: from one shard to two, each with {} member(s), without a CPU limit. One client sets random keys \
         meanwhile.\n",
        flags.members
    );
    println!("| keys | system | seconds | longest wait, ms | calls | failed calls |\n|--:|---|--:|--:|--:|--:|");
    for (keys, system) in [flags.keys, flags.keys * 10].into_iter().flat_map(|keys| System::ALL.map(|it| (keys, it))) {
        let (directory, shape) =
            (flags.directory.join("move"), Shape { shards: 2, owners: 1, members: flags.members.into() });
        let cluster = Cluster::start(flags, system, shape, &directory)?;
        fill(&cluster.route(0..keys)?, VALUE_BYTES)?.map_or(Ok(()), Err)?;
        let addresses = [0, 1].map(|shard| cluster.shards[shard][0].addresses.client);
        let is_over = AtomicBool::new(false);
        let (took, calls) = std::thread::scope(|scope| {
            let client = scope.spawn(|| write_until(&is_over, addresses, keys));
            let began = Instant::now();
            let took = cluster.split().map(|()| began.elapsed());
            is_over.store(true, Ordering::Relaxed);
            (took, client.join())
        });
        let (seconds, Calls { count, failed, longest }) =
            (took?.as_secs_f64(), calls.map_err(|_| "a client panicked")??);
        println!("| {keys} | {} | {seconds:.2} | {} | {count} | {failed} |", system.name(), longest.as_millis());
        drop(cluster);
        fs::remove_dir_all(&directory)?;
    }
    Ok(())
}

/// Sets one key after the other, and follows redirects as a cluster client does.
fn write_until(is_over: &AtomicBool, addresses: [SocketAddr; 2], keys: u64) -> Result<Calls> {
    let mut clients = [Client::connect(addresses[0])?, Client::connect(addresses[1])?];
    let (mut owners, mut numbers, mut calls) = (vec![0; usize::from(SLOTS)], Numbers::new(1), Calls::default());
    while !is_over.load(Ordering::Relaxed) {
        let key = key(numbers.below(keys));
        let line = format!("SET {} {}", str::from_utf8(&key)?, "v".repeat(VALUE_BYTES));
        let (owner, began) = (&mut owners[usize::from(slot_of(&key))], Instant::now());
        let mut reply = clients[*owner].command(&line)?;
        for _ in 0..MAX_REDIRECTS {
            if reply.as_ref().is_err_and(|error| error.starts_with("MOVED ")) {
                *owner = 1 - *owner;
                reply = clients[*owner].command(&line)?;
            }
        }
        calls.count += 1;
        calls.failed += u64::from(reply.is_err());
        calls.longest = calls.longest.max(began.elapsed());
    }
    Ok(calls)
}
