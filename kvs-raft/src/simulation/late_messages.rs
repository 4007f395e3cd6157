//! Simulates messages that arrive after the situation in which they were sent has passed.

use std::collections::BTreeSet;

use kvs_engine::{Operation, Outcome};
use openraft::Instant as _;
use serde_json::value::to_raw_value;

use super::scenarios::{ms, with_group};
use super::servers::address;
use crate::base::level::LEVEL;
use crate::base::platform::{self, Conditions};
use crate::base::tasks::{Instant, sleep};
use crate::peers::{Request, Response, VERSION};

fn set(key: &str, value: &str) -> Operation {
    Operation::Set { key: key.into(), value: value.into() }
}

fn get(key: &str) -> Operation {
    Operation::Get { key: key.into() }
}

/// The followers may have elected a successor since they sent their acknowledgements.
#[test]
fn acknowledgements_of_an_earlier_write_do_not_confirm_a_read() {
    with_group(3, 8, async |servers, leader| {
        platform::set_conditions(Conditions { round_trip: ms(80), ..Conditions::default() });
        sleep(ms(1_000)).await;
        let write = servers.execute(leader, set("written", "1"));
        sleep(ms(70)).await;
        platform::cut((0..3).map(|follower| (address(leader), address(follower))).collect());
        let read = servers.execute(leader, get("read")).await;
        assert!(!matches!(read, Some(Ok(_))), "no follower has heard from the leader since the read began");
        platform::cut(BTreeSet::new());
        write.await;
    });
}

#[test]
fn reads_do_not_wait_for_a_follower_that_hangs() {
    with_group(3, 4, async |servers, leader| {
        for follower in [1, 2, 1].map(|distance| (leader + distance) % 3) {
            servers.pause(follower);
            let began = Instant::now();
            assert_eq!(servers.execute(leader, get("key")).await, Some(Ok(Outcome::Value(None))));
            assert!(began.elapsed() < ms(500), "the read took {:?}", began.elapsed());
            servers.start(follower).await;
        }
    });
}

#[test]
fn a_write_on_a_replaced_connection_does_not_overwrite_a_later_one() {
    with_group(3, 2, async |servers, leader| {
        let (follower, id_of) = ((leader + 1) % 3, |machine| *servers.node(machine).unwrap().raft.node_id());
        let mut old = servers.node(follower).unwrap().network.take(&address(leader), id_of(leader)).await.unwrap();
        old.call(&Request::Hello {
            version: VERSION,
            level: Some(LEVEL),
            lead: None,
            forwarder: Some(id_of(follower)),
            receipts: None,
        })
        .await
        .unwrap();
        let forward = |value| Request::Submit(vec![to_raw_value(&set("key", value)).unwrap()]);
        assert!(matches!(old.call(&forward("first")).await, Ok(Response::Submit(_))));

        // The follower opens a new connection for this write, while the second one is held up on the old connection.
        assert_eq!(servers.execute(follower, set("key", "third")).await, Some(Ok(Outcome::Done)));
        let late = old.call(&forward("second")).await;
        assert_eq!(servers.execute(leader, get("key")).await, Some(Ok(Outcome::Value(Some("third".into())))));
        assert!(matches!(late, Ok(Response::Refused(_))));
    });
}
