//! Simulates members that need long for an entry or a read, because the records come from their disks.

use kvs_engine::{Mutation, Operation, Outcome, Work};
use openraft::Instant as _;

use super::bank::Script;
use super::scenarios::{ms, pause_of_writes, term, with_group, write};
use super::sender::Sender;
use super::servers::{Servers, address};
use crate::base::platform::{make_steady, set_read_time};
use crate::base::tasks::{Instant, sleep};

/// Writes `keys` keys in an entry for which each follower needs 12 s.
async fn write_cold_keys(servers: &Servers, leader: usize, keys: u32) -> bool {
    (1..3).for_each(|distance| set_read_time(address((leader + distance) % 3), ms(12_000)));
    let sets = (0..keys).map(|key| Mutation::Set { key: key.to_string().into(), value: Vec::new() });
    servers.execute(leader, Operation::Batch(sets.collect())).await == Some(Ok(Outcome::Done))
}

#[test]
fn followers_that_wait_for_their_disks_accept_a_limited_backlog_and_keep_their_leader() {
    for (batches, keys, accepted) in [(1, 300, 990..1_010), (2, 7_490, 15..25)] {
        with_group(3, 2, async |servers, leader| {
            make_steady();
            let (before, mut writes) = (term(servers), 0);
            for _ in 0..batches {
                assert!(write_cold_keys(servers, leader, keys).await);
            }
            while writes < accepted.end && write(servers, leader).await {
                writes += 1;
            }
            assert!(accepted.contains(&writes), "{writes} writes have passed {batches} entries of {keys} keys");
            (0..3).for_each(|machine| set_read_time(address(machine), ms(0)));
            sleep(ms(7_000)).await;
            assert!(pause_of_writes(servers, leader).await < ms(2_000));
            assert_eq!(term(servers), before);
            servers.compare_stores().await;
        });
    }
}

/// In the simulation, only work outside of the Raft thread takes time.
#[test]
fn a_slow_read_of_a_follower_leaves_the_raft_thread_of_the_leader() {
    with_group(3, 2, async |servers, leader| {
        // The first request opens the connection for reads.
        assert!(write(servers, (leader + 1) % 3).await);
        sleep(ms(1_000)).await;
        let (began, slow) = (Instant::now(), Work::Program(Box::new(Script::SlowRead(800))));
        let read = servers.submit_from(&Sender::Client, (leader + 1) % 3, slow);
        sleep(ms(100)).await;
        assert!(pause_of_writes(servers, leader).await < ms(400));
        assert_eq!(read.await, Some(Ok(Outcome::Number(0))));
        assert!(began.elapsed() >= ms(800));
    });
}
