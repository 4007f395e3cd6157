//! Restores a base of an archive, and applies the log to it.
//!
//! Invariant: a replay succeeds only if it has reached its last entry, or has seen an entry after its time.

use std::fs;
use std::path::Path;

use kvs_engine::backup::Restored;
use kvs_objects::archive::{Directory, Part};
use kvs_protocol::archive::Base;
use serde::Serialize;

use super::download;
use super::parts::Source;
use crate::error::ServerError;

/// The entries that one shard replays.
pub(super) struct Log {
    pub(super) directory: Directory,
    pub(super) part: Part,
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
    /// The size of the newest base, in bytes.
    pub(super) fn bytes(&self) -> u64 {
        self.part.bases.first().map_or(0, |base| base.bytes)
    }

    /// Fills a directory from a base and the log.
    pub(super) fn restore(&self, scratch: &Path) -> Result<(Restored, Replayed), ServerError> {
        let (restored, base) = self.copy_base(scratch)?;
        Ok((restored, self.replay(base, scratch)?))
    }

    /// Fills a directory from the newest base that is sound. If none is, the error is that of the newest one.
    pub(super) fn copy_base(&self, scratch: &Path) -> Result<(Restored, &Base), ServerError> {
        let mut first_error = None;
        for base in &self.part.bases {
            let copied = Source::open(self.directory.base(base.from), None).and_then(|source| {
                let (backup, checksums) = source.part(None)?.expect("a whole backup is its own part");
                download::restore(&backup, &checksums, scratch, true)
            });
            match copied {
                Ok(restored) => return Ok((restored, base)),
                Err(error) => first_error = first_error.or(Some(error)),
            }
            // The next attempt reports a file that is left.
            fs::read_dir(scratch).into_iter().flatten().flatten().for_each(|file| drop(fs::remove_file(file.path())));
        }
        Err(first_error.expect("a part has a base"))
    }

    /// Replays the entries onto the store in a directory.
    #[cfg(feature = "replication")]
    fn replay(&self, base: &Base, store: &Path) -> Result<Replayed, ServerError> {
        let mut replay = self.open(base, store)?;
        let first = replay.last().index;
        // The replay ends at a time or at an entry, and only that end is known.
        let (by_time, Part { last, until, .. }) = (self.part.until < u64::MAX, &self.part);
        let position = |replay: &kvs_raft::Replay| if by_time { replay.time() } else { replay.last().index };
        let counted = std::cell::Cell::new(position(&replay));
        let total = if by_time { until } else { last }.saturating_sub(counted.get());
        let progress = kvs_engine::Progress::new("replaying the log", total);
        self.advance(&mut replay, (base.from_at, base.lead_ms), |replay| {
            progress.add(position(replay).saturating_sub(counted.replace(position(replay))));
        })?;
        let entries = replay.last().index - first;
        let kvs_raft::Replayed { keys, expired_keys } = replay.finish(kvs_objects::archive::time::now())?;
        Ok(Replayed { entries, keys, expired_keys })
    }

    #[cfg(not(feature = "replication"))]
    fn replay(&self, _base: &Base, _store: &Path) -> Result<Replayed, ServerError> {
        Err(ServerError::Configuration("this server was built without replication, which --until needs".into()))
    }
}

#[cfg(feature = "replication")]
impl Log {
    /// Opens the copy of a base.
    pub(super) fn open(&self, base: &Base, store: &Path) -> Result<kvs_raft::Replay, ServerError> {
        let replay = kvs_raft::Replay::open(store)?;
        if replay.last().group != self.part.timeline.group || replay.last().index < base.from {
            return Err(self.damaged(format!("the base {} is not the one that its mark describes", base.from)));
        }
        Ok(replay)
    }

    /// Applies the remaining entries, which are not older than `since`. Calls `applied` after each object. If the last
    /// entry of the part is `u64::MAX`, applies all entries that the archive has.
    pub(super) fn advance(
        &self,
        replay: &mut kvs_raft::Replay,
        (since, lead_ms): (u64, u64),
        applied: impl Fn(&kvs_raft::Replay),
    ) -> Result<(), ServerError> {
        let (directory, first, &Part { last, until, .. }) = (&self.directory, replay.last().index, &self.part);
        let apply = |entries: &[&[u8]]| {
            for entry in entries {
                if replay.last().index >= last || !replay.apply(entry, until)? {
                    return Ok(false);
                }
            }
            replay.write_out();
            applied(replay);
            Ok::<_, kvs_engine::Error>(replay.last().index < last)
        };
        if first < last {
            let start = (first, since, lead_ms);
            let read = if last == u64::MAX {
                kvs_objects::archive::read_available(directory, start, apply).map(|applied| applied.map(drop))
            } else {
                kvs_objects::archive::read_log(directory, start, apply)
            };
            read.map_err(|error| match error.kind() {
                std::io::ErrorKind::InvalidData => self.damaged(error.to_string()),
                _ => ServerError::io(format!("cannot read {}", directory.location), error),
            })??;
        }
        Ok(())
    }

    fn damaged(&self, reason: String) -> ServerError {
        ServerError::DamagedBackup { file: self.directory.location.shown(), reason }
    }
}
