//! Simulates wrong clocks, and changes of the leader meanwhile.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use super::bank::Script;
use super::rounds::number;
use super::scenarios::{isolate, ms, pause_of_writes, with_group, write};
use super::servers::Servers;
use crate::base::platform;
use crate::base::tasks::sleep;

async fn set_an_hour_ahead(servers: &Servers, machine: usize) {
    servers.times[machine].store(3_600_000, Ordering::Relaxed);
    sleep(ms(1_000)).await;
}

#[test]
fn a_member_with_a_wrong_clock_is_the_last_choice_for_a_leader() {
    for (distance, is_killed) in [(1, false), (2, false), (1, true), (2, true)] {
        with_group(3, 4, async |servers, leader| {
            let [wrong, right] = [distance, 3 - distance].map(|distance| (leader + distance) % 3);
            set_an_hour_ahead(servers, wrong).await;
            if is_killed {
                servers.kill(leader).await;
            } else {
                servers.stop(leader).await;
            }
            pause_of_writes(servers, right).await;
            assert_eq!(servers.leader(), Some(right), "killed: {is_killed}");
        });
    }
}

#[test]
fn a_member_with_a_wrong_clock_leads_if_only_it_has_all_writes() {
    with_group(3, 4, async |servers, leader| {
        let [wrong, behind] = [1, 2].map(|distance| (leader + distance) % 3);
        set_an_hour_ahead(servers, wrong).await;
        isolate(behind);
        assert!(write(servers, leader).await);
        servers.kill(behind).await;
        servers.kill(leader).await;
        platform::cut(BTreeSet::new());
        servers.start(behind).await;
        assert!(pause_of_writes(servers, behind).await < ms(5_000));
        assert_eq!(servers.leader(), Some(wrong));
    });
}

/// Writes a key that lives for ten minutes.
async fn write_session(servers: &Servers, machine: usize) {
    assert_eq!(servers.run(machine, Script::Write("session".to_owned(), Some(600_000))).await, number(1));
}

async fn has_session(servers: &Servers, machine: usize) -> bool {
    let found = servers.run(machine, Script::Read("session".to_owned())).await;
    assert!([0, 1].map(number).contains(&found), "{found:?}");
    found == number(1)
}

#[test]
fn a_step_of_the_leaders_clock_counts_only_when_most_clocks_agree() {
    with_group(3, 2, async |servers, leader| {
        let [first, second] = [1, 2].map(|distance| (leader + distance) % 3);
        write_session(servers, leader).await;
        servers.times[leader].store(3_600_000, Ordering::Relaxed);
        assert!(has_session(servers, leader).await);
        sleep(ms(20_000)).await;
        assert!(has_session(servers, first).await);

        // A member that has disagreed still counts while it is down.
        servers.kill(second).await;
        sleep(ms(20_000)).await;
        assert!(has_session(servers, leader).await);

        set_an_hour_ahead(servers, first).await;
        sleep(ms(2_000)).await;
        assert!(!has_session(servers, leader).await);
    });
}

#[test]
fn a_step_is_followed_within_seconds_if_all_clocks_make_it_or_only_two_are_known() {
    for is_of_all in [true, false] {
        with_group(3, 2, async |servers, leader| {
            write_session(servers, leader).await;
            if is_of_all {
                servers.times.iter().for_each(|time| time.store(3_600_000, Ordering::Relaxed));
            } else {
                servers.kill((leader + 1) % 3).await;
                set_an_hour_ahead(servers, leader).await;
            }
            sleep(ms(if is_of_all { 2_000 } else { 8_000 })).await;
            assert!(!has_session(servers, leader).await, "all clocks: {is_of_all}");
        });
    }
}
