//! Simulates clients of a follower that loses the leader's responses. Each of their pipelined requests must get its true
//! result, and take effect once and in order.

use futures::future::{join, join_all};
use kvs_engine::{Expected, Operation, Outcome};

use super::bank::{ELEMENT_BYTES, Script};
use super::chance::wait_up_to;
use super::scenarios::{ms, with_group};
use super::servers::{Servers, address};
use crate::base::platform::{self, Conditions};
use crate::base::tasks::sleep;

const STEPS: i64 = 40;

/// Each step increments a counter, pushes two elements and pops one. The results show the length of the list.
async fn count_elements(servers: &Servers, machine: usize) {
    let mut steps = Vec::new();
    for number in 1..=STEPS {
        wait_up_to(30).await;
        let action = kvs_engine::Action::Add { by: 1 };
        let counted =
            servers.execute(machine, Operation::Update { key: b"n".into(), condition: Expected::Anything, action });
        let push = Script::Push("jobs".into(), number);
        let scripts = [push.clone(), push, Script::Pop("jobs".into())];
        steps.push(join(counted, join_all(scripts.map(|script| servers.run(machine, script)))));
    }
    let result = |number| Some(Ok(Outcome::Number(number)));
    for (number, found) in (1..).zip(join_all(steps).await) {
        assert_eq!(found, (result(number), [number, number + 1, ELEMENT_BYTES.into()].map(result).to_vec()));
    }
}

fn survives(fault: impl AsyncFn(&Servers, usize)) {
    for (round_trip, fsync) in [(ms(0), ms(2)), (ms(50), ms(100))] {
        with_group(3, 3, async |servers, leader| {
            platform::set_conditions(Conditions { round_trip, fsync, ..Conditions::default() });
            let later = async {
                sleep(ms(250)).await;
                wait_up_to(200).await;
                fault(servers, leader).await;
            };
            join(count_elements(servers, (leader + 1) % 3), later).await;
        });
    }
}

#[test]
fn when_the_leader_is_killed() {
    survives(async |servers, leader| servers.kill(leader).await);
}

#[test]
fn when_the_leader_is_cut_off() {
    survives(async |_, leader| {
        platform::cut(
            (0..3)
                .flat_map(|other| [(leader, other), (other, leader)])
                .map(|(from, to)| (address(from), address(to)))
                .collect(),
        );
    });
}

#[test]
fn when_the_connection_breaks_and_the_leader_stays() {
    survives(async |_, _| {
        platform::lose_next_results();
        sleep(ms(1_000)).await;
        assert!(platform::lose_next_results(), "no connection was broken");
    });
}
