//! `Group` gives the members of every replicated store in the tests their flags.

use crate::budget::take_permit;
use crate::network::free_address;

/// The timeouts between members.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Timers {
    /// A member may pause for 3.8 s without causing an election. A failover takes at least as long.
    Patient,
    /// The server's defaults, for tests of timing and for tests with many failovers. A member may pause for 1.1 s.
    Production,
}

/// The replication addresses and the timers of a group.
#[derive(Debug, Clone)]
pub struct Group {
    peers: Vec<String>,
    timers: Timers,
}

impl Group {
    /// A group on free loopback ports. With several members, it first [waits for a permit](take_permit).
    pub fn of(members: usize) -> Self {
        if members > 1 {
            take_permit();
        }
        Self::at((0..members).map(|_| free_address()))
    }

    /// A group with these replication addresses. It takes no permit.
    pub fn at(peers: impl IntoIterator<Item = impl ToString>) -> Self {
        Self { peers: peers.into_iter().map(|peer| peer.to_string()).collect(), timers: Timers::Patient }
    }

    /// The same group with other timers.
    #[must_use]
    pub fn with_timers(self, timers: Timers) -> Self {
        Self { timers, ..self }
    }

    /// The replication address of a member.
    pub fn peer(&self, number: usize) -> &str {
        &self.peers[number]
    }

    /// The flags of a member.
    pub fn flags(&self, number: usize) -> Vec<String> {
        self.flags_at(self.peer(number))
    }

    /// The flags of the server with this replication address, which the group may no longer list.
    pub fn flags_at(&self, own: &str) -> Vec<String> {
        let members = self.peers.join(",");
        let mut flags = vec!["--replication-members", &members, "--replication-self", own];
        // A sole member cannot be deposed, so patient timers would only delay its restarts.
        if self.timers == Timers::Patient && self.peers.len() > 1 {
            flags.extend(["--replication-round-trip-ms", "500"]);
        }
        flags.into_iter().map(str::to_owned).collect()
    }
}
