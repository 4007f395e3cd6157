//! Simulates the loss of members just after they have acknowledged a write or have granted a vote.

use futures::future::join_all;
use kvs_engine::{Operation, Outcome};
use openraft::raft::VoteRequest;

use super::scenarios::{isolate, ms, term, with_group, write};
use crate::base::platform::{self, Conditions};
use crate::base::tasks::sleep;
use crate::storage::types::{LogId, Vote};

#[test]
fn a_leader_acknowledges_no_write_that_only_it_has() {
    with_group(3, 2, async |servers, leader| {
        assert!(write(servers, leader).await);
        isolate(leader);
        assert!(!write(servers, leader).await);
    });
}

#[test]
fn acknowledged_writes_survive_a_power_loss_of_all_members() {
    with_group(3, 4, async |servers, leader| {
        platform::set_conditions(Conditions { fsync: ms(200), ..Conditions::default() });
        // A power loss may keep one entry without its fsync.
        for value in ["1", "2", "3"] {
            let set = Operation::Set { key: b"key".into(), value: value.into() };
            assert_eq!(servers.execute(leader, set).await, Some(Ok(Outcome::Done)));
        }
        join_all((0..3).map(|machine| servers.cut_power(machine))).await;
        servers.wait_until_stable().await;
        let read = servers.execute(leader, Operation::Get { key: b"key".into() }).await;
        assert_eq!(read, Some(Ok(Outcome::Value(Some(b"3".into())))));
    });
}

#[test]
fn a_restarted_member_does_not_vote_twice_in_a_term() {
    with_group(3, 2, async |servers, leader| {
        let (voter, last_term) = ((leader + 1) % 3, term(servers));
        isolate(voter);
        for (candidate, is_granted) in [(leader, true), ((leader + 2) % 3, false)] {
            servers.kill(voter).await;
            servers.start(voter).await;
            sleep(ms(2_000)).await;
            let vote = Vote::new(last_term + 1, *servers.node(candidate).unwrap().raft.node_id());
            let request = VoteRequest::new(vote, Some(LogId::new_term_index(last_term, 1_000)));
            assert_eq!(servers.node(voter).unwrap().raft.vote(request).await.unwrap().vote_granted, is_granted);
        }
    });
}
