//! Derives all timeouts between members from one setting, the longest usual round trip.
//!
//! The constant parts leave room for slow disks: an election needs two fsyncs in a row, and so does the response to an
//! append that arrives during an fsync. The comments give the values for the default round trip.

use std::time::Duration;

use openraft::{Config, SnapshotPolicy};

/// The round trip that the default timeouts allow.
pub(crate) const DEFAULT_ROUND_TRIP: Duration = Duration::from_millis(50);
/// The lowest expected rate at which members send, store and apply a large entry.
const BYTES_PER_SECOND: f64 = 4.0 * 1024.0 * 1024.0;

#[derive(Debug, Clone, Copy)]
pub(crate) struct Timing {
    pub(crate) round_trip: Duration,
}

impl Timing {
    /// The time between two heartbeats: 250 ms.
    pub(crate) fn heartbeat(self) -> Duration {
        Duration::from_millis(150) + 2 * self.round_trip
    }

    /// How long a follower refuses to vote after a heartbeat, and how long a candidate waits for a vote: 1 s.
    fn lease(self) -> Duration {
        Duration::from_millis(800) + 4 * self.round_trip
    }

    /// How long a member may be silent before the others act without it: 1.1 s. The leases have expired by then.
    pub(crate) fn silence(self) -> Duration {
        self.lease() + 2 * self.round_trip
    }

    /// How long a member waits for a connection, for a response, or for a leader: 3 s.
    pub(crate) fn patience(self) -> Duration {
        Duration::from_millis(2_400) + 12 * self.round_trip
    }

    /// How long an operation waits for its result, and how long a member stays ready without a leader: 5 s.
    pub(crate) fn outage(self) -> Duration {
        Duration::from_secs(5).max(self.patience() + Duration::from_secs(1))
    }

    /// The configuration of openraft.
    pub(crate) fn config(self) -> Config {
        let milliseconds = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        Config {
            cluster_name: "kvs".to_owned(),
            heartbeat_interval: milliseconds(self.heartbeat()),
            // election.rs starts the elections. openraft uses these two values only as the timeout of a vote request
            // and as the lease.
            enable_elect: false,
            election_timeout_min: milliseconds(self.lease()) - 1,
            election_timeout_max: milliseconds(self.lease()),
            // log_compaction.rs triggers snapshots and purges, based on the size of the log in bytes.
            snapshot_policy: SnapshotPolicy::Never,
            max_in_snapshot_log_to_keep: u64::MAX,
            broadcast_submitted_on_append: Some(true),
            // A restarted leader must win a new election. In a power failure it may have lost log entries that it had
            // already sent. If it resumed its old term, it would write different entries at the same indexes.
            enable_leader_restore: Some(false),
            // Otherwise a member whose disk was reverted could make the leader panic, before a probe stops that member.
            allow_log_reversion: Some(true),
            ..Config::default()
        }
    }
}

/// The time to add to a timeout, for work on this many bytes.
pub(crate) fn allowance(bytes: usize) -> Duration {
    Duration::from_secs_f64(bytes as f64 / BYTES_PER_SECOND)
}
