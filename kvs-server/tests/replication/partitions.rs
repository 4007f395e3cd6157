//! Clients write while the network drops packets between three members. The test creates network namespaces, so it
//! requires root.

use std::time::Instant;

use crate::replication::clients::{Histories, work_during};
use crate::replication::cycles;
use crate::replication::group::{MEMBERS, Members};
use crate::replication::network::Network;
use crate::replication::transfers;
use crate::support::say;

/// The partitions to test. Each has a name and the (from, to) pairs of members whose packets are dropped. Member 0 is
/// the leader when a partition begins.
const LOSSES: [(&str, &[(usize, usize)]); 7] = [
    ("the leader is cut off", &[(0, 1), (1, 0), (0, 2), (2, 0)]),
    ("the leader receives nothing", &[(1, 0), (2, 0)]),
    ("the others receive nothing from the leader", &[(0, 1), (0, 2)]),
    ("a follower is cut off", &[(0, 1), (1, 0), (2, 1), (1, 2)]),
    ("a follower receives nothing", &[(0, 1), (2, 1)]),
    ("the leader and a follower reach only the third member", &[(0, 1), (1, 0)]),
    ("the leader receives nothing from one follower", &[(1, 0)]),
];
const ROUNDS: usize = 2;
/// The number of acknowledged writes that the test waits for during each partition, and again after it.
const WRITES: usize = 2_000;

#[test]
#[ignore = "slow; make test-long SUITE=member-faults runs it"]
fn three_members_stay_linearizable_during_network_partitions() {
    Network::with(|network| {
        let members = Members::start_in(tempfile::tempdir().unwrap(), Some(network));
        let network = members.network.as_ref().unwrap();
        let faults = |histories: &Histories| {
            for (name, losses) in [LOSSES; ROUNDS].as_flattened() {
                let leader = members.leader();
                let of_members = |(from, to): &(usize, usize)| ((leader + from) % MEMBERS, (leader + to) % MEMBERS);
                let losses: Vec<_> = losses.iter().map(of_members).collect();
                let begin = Instant::now();
                losses.iter().for_each(|loss| network.lose(*loss, true));
                histories.wait_for_writes(WRITES);
                let pause = histories.longest_pause(begin);
                for (from, to) in &losses {
                    assert!(!network.connects(*from, &members.peers[*to]), "{name}: {from} reaches {to}");
                }
                let next = members.leader();
                let end = Instant::now();
                losses.iter().for_each(|loss| network.lose(*loss, false));
                histories.wait_for_writes(WRITES);
                members.catch_up();
                let pause_after = histories.longest_pause(end);
                say(&format!(
                    "{name}: writes paused for {pause:.1?}, and for {pause_after:.1?} after it; leader {leader}, then {next}"
                ));
            }
        };
        cycles::check_during(&members, 3, |_| transfers::check_during(&members, |_| work_during(&members, faults)));
    });
}
