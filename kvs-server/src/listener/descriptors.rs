//! Raises the open file limit (`RLIMIT_NOFILE`) to the hard limit, and decides how many file descriptors clients may
//! use.
//!
//! Invariant: clients can't use up all file descriptors. Some are reserved for the engine's log, because the engine
//! refuses writes if it can't open the next segment.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::limits::MAX_CONNECTIONS;

/// File descriptors that the server needs in addition to those of clients: log files, the admin port and the runtime.
/// Each segment of 8 MiB uses one descriptor, so this number is enough for a log of about 8 GiB. A larger log needs
/// more descriptors. These are usually available, because Linux lets a service open at least half a million files.
const OTHER_DESCRIPTORS: u64 = 1024;

/// Raises the limit of open files to the hard limit, and warns if the limit is still low.
pub fn raise_limit() {
    let limit = getrlimit(Resource::Nofile);
    let raised = Rlimit { current: limit.maximum, maximum: limit.maximum };
    if let Err(error) = setrlimit(Resource::Nofile, raised) {
        tracing::warn!(%error, "cannot raise the limit of open files");
    }
    let needed = MAX_CONNECTIONS as u64 + OTHER_DESCRIPTORS;
    if let Some(allowed) = getrlimit(Resource::Nofile).current.filter(|allowed| *allowed < needed) {
        tracing::warn!(allowed, needed, "the limit of open files is low; some clients may have to wait");
    }
}

/// Caps `wanted` at the number of connections that the open file limit allows. Clients may always use at least half of
/// the file descriptors, even if the limit is low.
pub(crate) fn connections_allowed(wanted: usize) -> usize {
    let allowed = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    connections_within(allowed, wanted)
}

fn connections_within(allowed: u64, wanted: usize) -> usize {
    let for_clients = allowed - OTHER_DESCRIPTORS.min(allowed / 2);
    wanted.min(usize::try_from(for_clients).unwrap_or(usize::MAX)).max(1)
}

#[cfg(test)]
mod tests {
    use super::connections_within;

    #[test]
    fn connection_limit_leaves_descriptors_for_the_log() {
        assert_eq!(connections_within(u64::MAX, 10_000), 10_000);
        assert_eq!(connections_within(20_000, 10_000), 10_000);
        assert_eq!(connections_within(4_096, 10_000), 3_072);
        assert_eq!(connections_within(64, 10_000), 32);
        assert_eq!(connections_within(0, 10_000), 1);
    }
}
