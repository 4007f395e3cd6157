//! Simulates idle groups: their members rarely wake, and still react as soon as active members do.

use std::time::Duration;

use futures::future::join;
use kvs_engine::{Error, Operation};
use openraft::Instant as _;

use super::scenarios::{isolate, ms, pause_of_writes, term, with_group, write};
use super::servers::{Servers, address};
use crate::base::platform;
use crate::base::tasks::{Instant, sleep};
use crate::node::Leader;

/// Runs a scenario on an idle group, at several times between two ticks.
fn with_idle_group(scenario: impl AsyncFn(&Servers, usize)) {
    for phase_ms in [0, 170, 340] {
        with_group(3, 2, async |servers, leader| {
            platform::make_steady();
            assert!(write(servers, (leader + 1) % 3).await);
            sleep(ms(3_000 + phase_ms)).await;
            scenario(servers, leader).await;
        });
    }
}

async fn time_until(is_done: impl Fn() -> bool) -> Duration {
    let began = Instant::now();
    while !is_done() {
        assert!(began.elapsed() < ms(10_000), "the event never happens");
        sleep(ms(1)).await;
    }
    began.elapsed()
}

fn has_leader(servers: &Servers, machine: usize) -> bool {
    !matches!(servers.node(machine).unwrap().leader(), Leader::Unknown)
}

#[test]
fn an_idle_group_rarely_wakes() {
    with_idle_group(async |_, _| {
        platform::take_wake_ups();
        sleep(ms(10_000)).await;
        let per_second = platform::take_wake_ups() / 10;
        // Probes and heartbeats take about 65. The elections of three active members alone take 120.
        assert!(per_second <= 75, "{per_second} wake-ups in a second");
    });
}

#[test]
fn idle_members_notice_a_partition_after_the_usual_silence() {
    with_idle_group(async |servers, leader| {
        isolate(leader);
        let of_leader = time_until(|| !has_leader(servers, leader));
        let of_follower = time_until(|| !has_leader(servers, (leader + 1) % 3));
        let times = <[_; 2]>::from(join(of_leader, of_follower).await);
        assert!(times.iter().all(|time| (ms(800)..=ms(1_130)).contains(time)), "{times:?}");
    });
}

#[test]
fn an_idle_group_elects_a_leader_without_a_request() {
    with_idle_group(async |servers, leader| {
        servers.kill(leader).await;
        let time = time_until(|| servers.leader().is_some()).await;
        assert!(time < ms(1_200), "the failover took {time:?}");
    });
}

#[test]
fn a_pause_of_idle_members_causes_no_election() {
    with_idle_group(async |servers, leader| {
        let before = term(servers);
        for (machine, pause_ms) in [(leader, 800), ((leader + 1) % 3, 5_000)] {
            servers.pause(machine);
            sleep(ms(pause_ms)).await;
            servers.start(machine).await;
            sleep(ms(3_000)).await;
        }
        assert_eq!(term(servers), before);
    });
}

#[test]
fn the_first_write_of_an_idle_follower_reaches_the_successor_of_a_cut_off_leader() {
    with_idle_group(async |servers, leader| {
        isolate(leader);
        let pause = pause_of_writes(servers, (leader + 1) % 3).await;
        assert!(pause < ms(1_300), "the write took {pause:?}");
    });
}

#[test]
fn the_first_write_of_an_idle_leader_without_a_majority_times_out_on_time() {
    with_idle_group(async |servers, leader| {
        isolate(leader);
        let began = Instant::now();
        let result = servers.execute(leader, Operation::Set { key: b"key".into(), value: b"new".into() }).await;
        assert_eq!(result, Some(Err(Error::OutcomeUnknown)));
        assert!(began.elapsed() <= ms(3_251), "the write failed after {:?}", began.elapsed());
    });
}

#[test]
fn a_write_restores_the_interval_of_the_checks_on_all_members() {
    with_idle_group(async |servers, leader| {
        assert!(write(servers, leader).await);
        sleep(ms(30)).await;
        for machine in 0..3 {
            let node = servers.node(machine).unwrap();
            for _ in 0..2 {
                assert!(node.own.ticker.tick(ms(100)).await <= ms(100), "machine {machine} is idle");
            }
        }
    });
}

#[test]
fn a_question_makes_idle_members_probe_each_other() {
    with_idle_group(async |servers, leader| {
        let [asking, other] = [1, 2].map(|distance| (leader + distance) % 3);
        let group = servers.node(asking).unwrap().link.group().unwrap();
        group.ask_members(String::new(), Box::new(drop));

        for _ in 0..4 {
            sleep(ms(130)).await;
            for (from, to) in [(asking, other), (other, asking)] {
                let contact = servers.node(from).unwrap().network.contact(&address(to)).unwrap();
                assert!(contact.at.elapsed() < ms(130));
            }
        }
    });
}
