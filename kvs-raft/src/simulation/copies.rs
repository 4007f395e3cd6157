//! Simulates members that start on a copy of their files.

use std::collections::BTreeSet;

use super::bank::Script;
use super::rounds::number;
use super::scenarios::{isolate, ms, pause_of_writes, with_group};
use super::servers::Servers;
use crate::base::lock::Lock as _;
use crate::base::platform;
use crate::base::tasks::sleep;

async fn count(servers: &Servers, machine: usize) -> Option<i64> {
    let Some(Ok(kvs_engine::Outcome::Number(count))) = servers.run(machine, Script::Slow(0)).await else { return None };
    Some(count)
}

async fn move_files(servers: &Servers, machine: usize) {
    let copy = servers.copy_files(machine).await;
    servers.replace_disk(machine, &copy).await;
}

async fn assert_waits(servers: &Servers, machine: usize) {
    sleep(ms(20_000)).await;
    assert_eq!(count(servers, machine).await, None);
    let problem = servers.node(machine).unwrap().problem.locked().clone();
    assert!(problem.as_ref().is_some_and(|it| it.contains("recover")), "{problem:?}");
}

#[test]
fn an_old_copy_and_a_lagging_member_wait_for_the_third() {
    with_group(3, 3, async |servers, leader| {
        let [copied, lagging] = [1, 2].map(|distance| (leader + distance) % 3);
        let copy = servers.copy_files(copied).await;
        servers.wait_until_stable().await;
        servers.kill(lagging).await;
        assert_eq!(count(servers, leader).await, Some(1));
        servers.kill(leader).await;
        servers.replace_disk(copied, &copy).await;

        servers.start(lagging).await;
        // A restart does not make the copy an original.
        for _ in 0..2 {
            servers.kill(copied).await;
            servers.start(copied).await;
            assert_waits(servers, copied).await;
        }

        servers.wait_until_stable().await;
        assert_eq!(servers.run(copied, Script::Read("count".to_owned())).await, number(1));
    });
}

#[test]
fn an_old_copy_does_not_follow_a_deposed_leader() {
    with_group(3, 3, async |servers, deposed| {
        let [copied, other] = [1, 2].map(|distance| (deposed + distance) % 3);
        let copy = servers.copy_files(copied).await;
        servers.wait_until_stable().await;
        isolate(deposed);
        pause_of_writes(servers, other).await;
        servers.kill(other).await;
        servers.replace_disk(copied, &copy).await;

        platform::cut(BTreeSet::new());
        servers.start(copied).await;
        assert_waits(servers, copied).await;
        assert_eq!(count(servers, deposed).await, None);
    });
}

#[test]
fn moved_members_serve_and_then_survive_the_loss_of_one() {
    with_group(3, 3, async |servers, leader| {
        for moved in [vec![(leader + 1) % 3], vec![0, 1, 2]] {
            for machine in &moved {
                move_files(servers, *machine).await;
            }
            servers.wait_until_stable().await;
            sleep(ms(2_000)).await;

            for machine in 0..3 {
                servers.kill(machine).await;
            }
            servers.start(moved[0]).await;
            servers.start((moved[0] + 1) % 3).await;
            assert!(pause_of_writes(servers, moved[0]).await < ms(5_000));
            servers.wait_until_stable().await;
        }
    });
}

#[test]
fn the_only_member_serves_from_a_copy() {
    with_group(1, 1, async |servers, only| {
        assert_eq!(count(servers, only).await, Some(1));
        move_files(servers, only).await;
        servers.start(only).await;
        assert_eq!(count(servers, only).await, Some(2));
    });
}

#[test]
fn a_member_without_its_log_does_not_start_beside_a_lagging_one() {
    with_group(3, 2, async |servers, leader| {
        let [victim, lagging] = [1, 2].map(|distance| (leader + distance) % 3);
        servers.kill(lagging).await;
        assert_eq!(count(servers, leader).await, Some(1));
        servers.kill(leader).await;
        servers.kill(victim).await;
        std::fs::remove_dir_all(servers.data(victim).join("raft/log")).unwrap();

        servers.start(lagging).await;
        for _ in 0..2 {
            assert!(servers.try_start(victim).await.unwrap_err().to_string().contains("recover"));
        }
        servers.start(leader).await;
        pause_of_writes(servers, leader).await;
        servers.wait_until_stable().await;
        assert_eq!(servers.run(victim, Script::Read("count".to_owned())).await, number(1));
    });
}
