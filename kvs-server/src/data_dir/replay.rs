//! Applies the log of an archive to its restored base.
//!
//! Invariant: a replay succeeds only if it has reached its last entry, or has seen an entry after its time.

use std::path::Path;

use kvs_objects::archive::{Directory, Part};
use serde::Serialize;

use crate::error::ServerError;

/// The entries that one shard replays.
#[cfg_attr(not(feature = "replication"), expect(dead_code, reason = "only a server with replication replays a log"))]
pub(super) struct Log {
    pub(super) directory: Directory,
    pub(super) part: Part,
    /// The time of the restore point.
    pub(super) at: u64,
}

/// The result of a replay.
#[derive(Debug, Clone, Copy, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Replayed {
    pub(crate) entries: u64,
    /// The number of keys at the restore point.
    pub(crate) keys: u64,
    /// How many of them have expired since, and so vanish when the store opens.
    pub(crate) expired_keys: u64,
}

impl Log {
    /// Replays the entries onto the store in a directory.
    #[cfg(feature = "replication")]
    pub(super) fn replay(&self, store: &Path) -> Result<Replayed, ServerError> {
        use kvs_objects::archive::{read_log, time};

        let Self { directory, part: Part { timeline, base, last }, at } = self;
        let damaged = |reason| ServerError::DamagedBackup { file: directory.location.shown(), reason };
        let mut replay = kvs_raft::Replay::open(store)?;
        let first = replay.last();
        if first.group != timeline.group || first.index < base.from {
            return Err(damaged(format!("the base {} is not the one that its mark describes", base.from)));
        }
        let (until, last) = last.map_or((*at, u64::MAX), |last| (u64::MAX, last));
        let apply = |entries: &[&[u8]]| {
            for entry in entries {
                if replay.last().index >= last || !replay.apply(entry, until)? {
                    return Ok(false);
                }
            }
            replay.write_out();
            Ok::<_, kvs_engine::Error>(replay.last().index < last)
        };
        read_log(directory, (first.index, base.from_at), apply).map_err(|error| match error.kind() {
            std::io::ErrorKind::InvalidData => damaged(error.to_string()),
            _ => ServerError::io(format!("cannot read {}", directory.location), error),
        })??;
        let entries = replay.last().index - first.index;
        let kvs_raft::Replayed { keys, expired_keys } = replay.finish(time::now())?;
        Ok(Replayed { entries, keys, expired_keys })
    }

    #[cfg(not(feature = "replication"))]
    pub(super) fn replay(&self, _store: &Path) -> Result<Replayed, ServerError> {
        Err(ServerError::Configuration("this server was built without replication, which --until needs".into()))
    }
}
