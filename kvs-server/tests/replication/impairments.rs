//! `Impairment`: a slow network, disk or DNS, or a wrong clock. Unlike a crash, an impairment lasts while members run
//! and restart.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use crate::replication::group::{MEMBERS, Members};

/// An impairment of a group. Those of the network and of DNS need a group in a `Network`.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Impairment {
    /// The round trip between members.
    RoundTripMs(u64),
    /// The additional time that a new connection between members takes.
    ConnectMs(u64),
    /// The additional time of each fsync, for each member.
    FsyncMs([u64; MEMBERS]),
    /// The time that each lookup of a member's name takes.
    DnsMs(u64),
    /// Each lookup of a member's name fails.
    DnsDown,
    /// How far the wall clock of each member is ahead.
    ClockSeconds([i64; MEMBERS]),
}

impl Impairment {
    /// The line for a member's fault file, if the fault library simulates this impairment.
    fn line(&self, number: usize) -> Option<String> {
        match self {
            Self::RoundTripMs(_) | Self::ConnectMs(_) => None,
            Self::FsyncMs(times) => Some(format!("slow {}\n", times[number])),
            Self::DnsMs(time) => Some(format!("resolve {time}\n")),
            Self::DnsDown => Some("unresolved\n".to_owned()),
            Self::ClockSeconds(offsets) => Some(format!("clock {}\n", offsets[number])),
        }
    }
}

/// Replaces all impairments of a group.
pub(crate) fn impair(members: &Members, impairments: &[Impairment]) {
    for number in 0..MEMBERS {
        // Replaces the file atomically, so that the fault library never reads a part of it.
        let (file, new) = (members.fault_file(number), members.directory.path().join("fault.new"));
        std::fs::write(&new, impairments.iter().filter_map(|one| one.line(number)).collect::<String>()).unwrap();
        std::fs::rename(new, file).unwrap();
    }
    let (mut round_trip_ms, mut connect_ms) = (0, 0);
    for impairment in impairments {
        match *impairment {
            Impairment::RoundTripMs(time) => round_trip_ms = time,
            Impairment::ConnectMs(time) => connect_ms = time,
            _ => {}
        }
    }
    match &members.network {
        Some(network) => network.delay(round_trip_ms, connect_ms),
        None => assert_eq!(round_trip_ms + connect_ms, 0, "delays need a network"),
    }
}
