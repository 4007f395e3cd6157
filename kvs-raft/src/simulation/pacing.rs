//! Simulates the situations in which a client would notice that a follower gets its entries or commits late.

use std::sync::Arc;

use kvs_engine::cache::Evict;
use kvs_engine::feed::{Event, Listener};
use kvs_engine::{Operation, Work};
use openraft::Instant as _;

use super::bank::Script;
use super::rounds::applied;
use super::scenarios::{ms, pause_of_writes, with_group, write};
use super::servers::Servers;
use crate::base::keys::POSITION_KEY;
use crate::base::platform::{self, Conditions};
use crate::base::tasks::{Instant, sleep};

/// Writes until a follower lacks several entries. Returns the other follower, and that one.
async fn make_lag(servers: &Servers, leader: usize) -> [usize; 2] {
    platform::make_steady();
    sleep(ms(4_000)).await;
    let logged = |machine| servers.node(machine).unwrap().frontend.leadership.last_entry().unwrap().1;
    let [one, other] = [1, 2].map(|distance| (leader + distance) % 3);
    for _ in 0..20 {
        assert!(write(servers, leader).await);
        if logged(one).abs_diff(logged(other)) >= 3 {
            return if logged(one) > logged(other) { [one, other] } else { [other, one] };
        }
    }
    panic!("both followers get each entry at once");
}

/// Whether a follower has applied all entries after the delay of a notice in a burst.
async fn is_prompt(servers: &Servers, follower: usize) -> bool {
    sleep(ms(3)).await;
    applied(servers, follower) == applied(servers, servers.leader().unwrap())
}

#[test]
fn a_spare_follower_catches_up_by_itself_and_replaces_one_that_hangs() {
    with_group(3, 4, async |servers, leader| {
        let [_, spare] = make_lag(servers, leader).await;
        assert!(!is_prompt(servers, spare).await);
        sleep(ms(20)).await;
        assert!(is_prompt(servers, spare).await);
        let [needed, _] = make_lag(servers, leader).await;
        servers.pause(needed);
        assert!(pause_of_writes(servers, leader).await < ms(4));
        assert!(pause_of_writes(servers, leader).await < ms(1));
    });
}

#[test]
fn a_read_of_the_position_a_message_and_an_eviction_reach_all_followers_at_once() {
    with_group(3, 2, async |servers, leader| {
        let position = Work::Operation(Operation::Get { key: POSITION_KEY.into() });
        let eviction = Work::Program(Box::new(Evict::all(vec![b"key".into()])));
        for work in [position, Work::Program(Box::new(Script::Publish(1))), eviction] {
            let [needed, spare] = make_lag(servers, leader).await;
            servers.submit(leader, work).await.unwrap().unwrap();
            assert!(is_prompt(servers, spare).await && is_prompt(servers, needed).await);
        }
    });
}

struct BlockedClient;

impl Listener for BlockedClient {
    fn receive(&self, _: &[Event]) {}

    fn gap(&self) {}
}

#[test]
fn a_listener_gets_each_commit_at_once_from_each_leader() {
    with_group(3, 4, async |servers, leader| {
        let followers = make_lag(servers, leader).await;
        for follower in followers {
            let feed = Arc::clone(&servers.node(follower).unwrap().frontend.store.feed);
            feed.expect_client();
            assert!(is_prompt(servers, follower).await);
            feed.listen(Arc::new(BlockedClient));
        }
        for step in 0..60 {
            if step == 30 {
                servers.kill(leader).await;
            }
            pause_of_writes(servers, followers[0]).await;
            assert!(is_prompt(servers, followers[0]).await && is_prompt(servers, followers[1]).await, "step {step}");
            sleep(ms(70)).await;
        }
    });
}

#[test]
fn a_follower_that_lags_delays_no_hand_over() {
    with_group(3, 4, async |servers, leader| {
        let [_, spare] = make_lag(servers, leader).await;
        let next = *servers.node(spare).unwrap().raft.node_id();
        servers.node(leader).unwrap().transfer_leader(next).await.unwrap();
        sleep(ms(5)).await;
        assert_eq!(servers.leader(), Some(spare));
    });
}

#[test]
fn a_follower_that_lags_delays_no_failover() {
    with_group(3, 4, async |servers, leader| {
        for _ in 0..500 {
            write(servers, leader).await;
        }
        // By its node id, the spare follower would campaign first.
        let id_of = |machine| *servers.node(machine).unwrap().raft.node_id();
        let mut followers = make_lag(servers, leader).await;
        while id_of(followers[0]) < id_of(followers[1]) {
            followers = make_lag(servers, leader).await;
        }
        servers.kill(leader).await;
        platform::set_conditions(Conditions { round_trip: ms(40), ..Conditions::default() });
        let began = Instant::now();
        assert!(write(servers, followers[0]).await);
        // The silence and its jitter, and round trips for the pre-vote, the vote, a conflict, the first entry and the write.
        assert!(began.elapsed() < ms(1_180 + 5 * 40), "the failover took {:?}", began.elapsed());
    });
}
