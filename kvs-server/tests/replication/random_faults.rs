//! Histories with random faults. In each round, the group gets impairments, and then one fault of a member. The clients
//! check linearizability, the order within pipelines and the sums of transfers by scripts, and search for cycles.
//!
//! The test prints its seed, and `KVS_SEED=N` draws the same faults again. Their timing differs from run to run.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::time::Duration;

use kvs_testing::Random;
use rustix::process::Signal;

use crate::replication::clients::{Histories, work_during};
use crate::replication::cycles;
use crate::replication::group::{MEMBERS, Members};
use crate::replication::impairments::{Impairment, impair};
use crate::replication::network::Network;
use crate::replication::transfers;
use crate::support::say;

/// The number of acknowledged writes that the test waits for between two steps. It is several times the number of
/// clients, so that the responses that were already on their way do not suffice.
const WRITES: usize = 40;
/// The longest time that a fault lasts after the other members have acknowledged writes.
const MAX_EXTRA_MS: u64 = 1_000;

/// Each function draws one kind of impairment, within the limits that a group with default settings tolerates.
const IMPAIRMENTS: [fn(&mut Random) -> Impairment; 5] = [
    |random| Impairment::RoundTripMs(1 + random.below(50)),
    |random| Impairment::FsyncMs([(); MEMBERS].map(|()| 1 + random.below(250))),
    |random| Impairment::ConnectMs(1 + random.below(400)),
    |random| Impairment::DnsMs(1 + random.below(1_000)),
    |random| Impairment::ClockSeconds([(); MEMBERS].map(|()| random.below(7_201).cast_signed() - 3_600)),
];

#[derive(Debug, Clone, Copy)]
enum Fault {
    KillLeader,
    KillFollower,
    PauseLeader,
    CutOffLeader,
    /// A member restarts with an older copy of its disk.
    OldDisk,
}

const FAULTS: [Fault; 5] =
    [Fault::KillLeader, Fault::KillFollower, Fault::PauseLeader, Fault::CutOffLeader, Fault::OldDisk];

impl Fault {
    /// Starts the fault, waits until the other members acknowledge writes, and ends the fault.
    fn inject(self, members: &Members, histories: &Histories, random: &mut Random) {
        let (leader, extra) = (members.leader(), Duration::from_millis(random.below(MAX_EXTRA_MS)));
        let mut after_leader = |first: usize| (leader + first + index_below(random, MEMBERS - first)) % MEMBERS;
        let last = || {
            histories.wait_for_writes(WRITES);
            std::thread::sleep(extra);
        };
        let restart = |victim: usize, disk: Option<_>| {
            members.take(victim).kill();
            // After this wait, the other members hold all writes. So an election does not lose those of an old disk.
            last();
            disk.into_iter().for_each(|disk| members.replace_disk(victim, disk));
            members.start_one(victim);
        };
        match self {
            Self::KillLeader => restart(leader, None),
            Self::KillFollower => restart(after_leader(1), None),
            Self::PauseLeader => {
                members.with(leader, |process| process.signal(Signal::STOP));
                last();
                members.with(leader, |process| process.signal(Signal::CONT));
            }
            Self::CutOffLeader => {
                let others = [1, 2].map(|step| (leader + step) % MEMBERS);
                let links = others.map(|other| [(leader, other), (other, leader)]).concat();
                let lose =
                    |is_lost| links.iter().for_each(|link| members.network.as_ref().unwrap().lose(*link, is_lost));
                lose(true);
                last();
                lose(false);
            }
            Self::OldDisk => {
                let victim = after_leader(0);
                let disk = members.copy_disk(victim);
                histories.wait_for_writes(WRITES);
                members.wait_until_whole();
                restart(victim, Some(disk));
            }
        }
    }
}

fn index_below(random: &mut Random, limit: usize) -> usize {
    usize::try_from(random.below(limit as u64)).unwrap()
}

fn shuffled<T, const N: usize>(random: &mut Random, mut items: [T; N]) -> [T; N] {
    (1..N).for_each(|last| items.swap(last, index_below(random, last + 1)));
    items
}

/// Runs one history. Each pass has every kind of fault once, and every kind of impairment at least once.
fn run_history(network: Network, passes: usize) {
    let seed = std::env::var("KVS_SEED").map_or_else(|_| fastrand::u64(..), |seed| seed.parse().unwrap());
    say(&format!("KVS_SEED={seed} repeats the faults of this history"));
    let random = &mut Random::new(seed);
    let members = Members::start_in(tempfile::tempdir().unwrap(), Some(network));
    members.wait_until_whole();
    let faults = |histories: &Histories| {
        for _ in 0..passes {
            for (fault, certain) in shuffled(random, FAULTS).into_iter().zip(shuffled(random, [0, 1, 2, 3, 4])) {
                let kinds: Vec<usize> =
                    (0..IMPAIRMENTS.len()).filter(|kind| random.below(4) == 0 || *kind == certain).collect();
                let impairments: Vec<Impairment> = kinds.into_iter().map(|kind| IMPAIRMENTS[kind](random)).collect();
                eprintln!("{fault:?} with {impairments:?}");
                impair(&members, &impairments);
                histories.wait_for_writes(WRITES);
                fault.inject(&members, histories, random);
                // An old disk together with a second fault may lose writes, so faults never overlap.
                members.wait_until_whole();
            }
        }
        histories.wait_for_writes(WRITES);
    };
    cycles::check_during(&members, 3, |_| transfers::check_during(&members, |_| work_during(&members, faults)));
}

#[test]
#[ignore = "needs root, for network namespaces"]
fn a_short_history_with_random_faults_is_linearizable() {
    Network::with(|network| run_history(network, 1));
}

#[test]
#[ignore = "slow; make test-long SUITE=member-faults runs it"]
fn a_long_history_with_random_faults_is_linearizable() {
    Network::with(|network| run_history(network, 10));
}
