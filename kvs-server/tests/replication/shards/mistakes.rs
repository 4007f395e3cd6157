//! Stores whose settings name a shard that is missing, or that belongs to another store.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use kvs_protocol::shards::Slots;

use super::start;
use super::store::Store;
use crate::replication::group::poll;
use crate::support::Wire;
use kvs_testing::resp::{bulk, is_error, ok};

/// A store whose settings name the further shards of `other`.
fn borrowing_from(other: &Store, count: u32) -> Store {
    let mut store = Store::new(1, None);
    store.addrs[1..].clone_from_slice(&other.addrs[1..]);
    store.want(count);
    store
}

fn wait_for_refusal(store: &Store) {
    let is_refusal = |problem: &String| problem.contains("it belongs to another store, whose shard 0 runs at");
    poll("the other store's shard is refused", || store.status(0).problem.filter(is_refusal));
}

fn consent(store: &Store) {
    Wire::connect(store.addrs[0][0]).ask(r#"{"log":{"adoptShards":true},"shard":0}"#);
}

#[test]
fn an_empty_shard_0_reports_no_slots_until_it_serves() {
    let store = Store::new(1, None);
    store.want(2);
    store.start_first(1);
    let mut client = store.connect(0);
    assert!(is_error(&client.run("SET b 1"), "CLUSTERDOWN "));
    assert_eq!(store.status(0).slots, Slots::default());
    for command in ["CLUSTER SLOTS", "CLUSTER SHARDS"] {
        assert!(is_error(&client.run(command), "CLUSTERDOWN "), "{command}");
    }

    store.want(1);
    poll("one shard serves alone", || (store.status(0).slots == Slots::all()).then_some(()));
    assert_eq!(client.run("SET b 1"), ok());
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn a_restored_shard_0_takes_over_only_with_consent_once_the_original_is_gone() {
    let live = start(2);
    let copy = borrowing_from(&live, 1);
    assert_eq!(live.connect(1).run("SET a 1"), ok());
    live.stop_and_verify();
    live.copy_data(0, &copy.data(0, 0));
    live.start();

    copy.start_first(1);
    wait_for_refusal(&copy);
    assert_eq!(live.connect(1).run("GET a"), bulk("1"));
    assert!(is_error(&copy.connect(0).run("SET b 1"), "CLUSTERDOWN "));

    // A consent while the original runs has no later effect.
    consent(&copy);
    live.kill_leader(0);
    poll("the copy names the command", || copy.status(0).problem.filter(|problem| problem.contains("adopt-shards")));
    assert!(is_error(&copy.connect(0).run("SET b 1"), "CLUSTERDOWN "));
    assert_eq!(live.status(1).map.unwrap().shards[0].address, live.addrs[0][0].to_string());

    poll("the copy has taken over", || {
        consent(&copy);
        (copy.status(0).slots == Slots::all()).then_some(())
    });
    assert_eq!(copy.connect(0).run("GET a"), bulk("1"));
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn a_store_keeps_serving_when_it_names_the_shard_of_another() {
    let other = start(2);
    let store = borrowing_from(&other, 1);
    store.start_first(1);
    assert_eq!(store.connect(0).run("SET a mine"), ok());
    store.want(2);
    wait_for_refusal(&store);
    assert_eq!(store.connect(0).run("GET a"), bulk("mine"));
}
