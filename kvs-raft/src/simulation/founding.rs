//! Simulates groups that lose members between their founding and the first vote of those members.

use kvs_engine::{KvStore, KvsEngine as _};

use super::scenarios::{ms, pause_of_writes, write};
use super::servers::Servers;
use crate::base::platform::simulate;
use crate::base::tasks::sleep;
use crate::group::health::not_ready;
use crate::group::recover::found_at_next_start;
use crate::group::status::Status;

fn write_without_group(servers: &Servers) {
    let store = KvStore::open(servers.data(0)).unwrap();
    store.set("old", "value").and_then(|()| store.close()).unwrap();
}

/// Starts three members, and kills two as soon as both are learners.
async fn lose_learners(servers: &Servers) {
    servers.listed.set(3);
    for machine in 0..3 {
        servers.start(machine).await;
    }
    while Status::of(&servers.node(0).unwrap()).members.len() < 3 {
        sleep(ms(1)).await;
    }
    servers.kill(1).await;
    servers.kill(2).await;
}

#[test]
fn a_new_or_restored_group_writes_only_with_a_majority() {
    for is_restored in [false, true] {
        simulate(0, async {
            let servers = Servers::new(3);
            if is_restored {
                write_without_group(&servers);
                found_at_next_start(&servers.data(0)).unwrap();
            }
            lose_learners(&servers).await;
            for _ in 0..2 {
                sleep(ms(3_000)).await;
                assert!(!write(&servers, 0).await);
                assert_eq!(not_ready(&servers.node(0).unwrap()), Some("waiting for a majority"));
                servers.kill(0).await;
                servers.start(0).await;
            }
            servers.start(1).await;
            pause_of_writes(&servers, 0).await;
            servers.wait_until_stable().await;
            servers.compare_stores().await;
        });
    }
}

#[test]
fn a_store_that_grows_writes_during_the_copies() {
    for is_group in [false, true] {
        simulate(0, async {
            let servers = Servers::new(1);
            if is_group {
                servers.start(0).await;
                pause_of_writes(&servers, 0).await;
                servers.stop(0).await;
            } else {
                write_without_group(&servers);
            }
            lose_learners(&servers).await;
            assert!(write(&servers, 0).await);
            let purged = servers.node(0).unwrap().local().metadata().purged().unwrap();
            assert_eq!(purged.index(), 1, "the archive may need the later entries");
            assert_eq!(not_ready(&servers.node(0).unwrap()), None);
        });
    }
}
