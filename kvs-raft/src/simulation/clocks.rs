//! Simulates changes of the leader while the clock of a follower is wrong.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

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
