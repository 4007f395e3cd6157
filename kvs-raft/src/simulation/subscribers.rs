//! Simulates the subscribers of several members: their counts on the leader, and the places of their subscriptions in
//! the log.

use std::collections::BTreeSet;

use futures::future::join_all;
use openraft::Instant as _;
use tokio::sync::oneshot;

use super::bank::Script;
use super::rounds::{applied, number};
use super::scenarios::{isolate, ms, with_group};
use super::servers::Servers;
use crate::base::platform::{self, Conditions};
use crate::base::tasks::{Instant, sleep};
use kvs_protocol::link::{Boundary, Direction, Subject, SubscriptionChange};

const CHANNEL: &[u8] = b"channel";

async fn change(servers: &Servers, machine: usize, direction: Direction) -> Boundary {
    let (sender, boundary) = oneshot::channel();
    let done = Box::new(move |boundary| sender.send(boundary).unwrap());
    let change = SubscriptionChange { subjects: vec![Subject::Channel(CHANNEL.into())], direction, done: Some(done) };
    servers.node(machine).unwrap().link.group().unwrap().change_subscriptions(change);
    boundary.await.unwrap()
}

async fn subscribe_on_all(servers: &Servers) {
    let boundaries = join_all((0..servers.listed.get()).map(|machine| change(servers, machine, Direction::Subscribe)));
    assert!(boundaries.await.iter().all(|boundary| matches!(boundary, Boundary::After(_))));
}

/// Publishes a message. Returns the subscribers that the leader counts at that moment.
async fn publish(servers: &Servers, machine: usize) -> usize {
    assert_eq!(servers.run(machine, Script::Publish(1)).await, number(0));
    let leader = servers.node(servers.leader().unwrap()).unwrap();
    leader.link.group().unwrap().subscribers().unwrap().of_channel(CHANNEL)
}

#[test]
fn a_change_counts_at_once_and_lies_after_each_acknowledged_message() {
    with_group(3, 3, async |servers, leader| {
        platform::set_conditions(Conditions { round_trip: ms(50), ..Conditions::default() });
        for machine in 0..3 {
            for (direction, before) in [(Direction::Subscribe, 0), (Direction::Unsubscribe, 1)] {
                assert_eq!(publish(servers, leader).await, before);
                let message = applied(servers, leader);
                assert_eq!(change(servers, machine, direction).await, Boundary::After(message));
                assert_eq!(applied(servers, machine), message, "a change has no entry");
            }
        }
    });
}

#[test]
fn a_new_leader_loses_no_count() {
    for members in [3, 5] {
        with_group(members, 4, async |servers, leader| {
            platform::set_conditions(Conditions { round_trip: ms(50), ..Conditions::default() });
            subscribe_on_all(servers).await;
            servers.kill(leader).await;
            assert_eq!(publish(servers, (leader + 1) % members).await, members - 1);
        });
    }
}

#[test]
fn the_reports_hardly_delay_the_first_message_of_a_new_leader() {
    with_group(3, 8, async |servers, leader| {
        platform::make_steady();
        subscribe_on_all(servers).await;
        servers.kill(leader).await;
        while servers.leader().is_none() {
            sleep(ms(1)).await;
        }
        let began = Instant::now();
        assert_eq!(publish(servers, servers.leader().unwrap()).await, 2);
        let first = began.elapsed();
        assert!(first < ms(10), "the message took {first:?}");
    });
}

#[test]
fn a_frozen_member_delays_no_message_and_counts_again_when_it_continues() {
    with_group(3, 3, async |servers, leader| {
        // Otherwise, a slow fsync of the other two could look like a wait for the frozen member.
        platform::make_steady();
        let frozen = (leader + 1) % 3;
        subscribe_on_all(servers).await;
        servers.pause(frozen);
        let mut counts = Vec::new();
        for _ in 0..20 {
            let began = Instant::now();
            counts.push(publish(servers, leader).await);
            assert!(began.elapsed() < ms(200), "the message took {:?}", began.elapsed());
            sleep(ms(100)).await;
        }
        counts.dedup();
        assert_eq!(counts, [3, 2]);
        servers.start(frozen).await;
        sleep(ms(1_000)).await;
        assert_eq!(publish(servers, leader).await, 3);
    });
}

#[test]
fn a_leader_that_is_cut_off_confirms_no_subscription() {
    with_group(3, 3, async |servers, leader| {
        isolate(leader);
        assert_eq!(change(servers, leader, Direction::Subscribe).await, Boundary::Unknown);
        platform::cut(BTreeSet::new());
    });
}
