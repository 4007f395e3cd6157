//! Restores a base of an archive, and applies the log to it: all keys, or only some.
//!
//! Invariant: a replay succeeds only if it has reached its last entry, or has seen an entry after its time.

use std::path::Path;

use kvs_engine::backup::{Restored, Summaries};
use kvs_objects::Location;
#[cfg(feature = "replication")]
use kvs_objects::archive::Skippable;
use kvs_objects::archive::{Directory, Part};
use kvs_protocol::archive::Base;
use kvs_protocol::backup_record::Checksums;
use serde::Serialize;

use super::download;
use super::parts::Source;
use super::small_file::{failed, remove_files};
use super::wanted_keys::WantedKeys;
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
        let ((restored, summaries), base) = self.copy_base(scratch)?;
        Ok((restored, self.replay(base, scratch, summaries)?))
    }

    /// Fills a directory with some keys. Also returns the number of entries between the base and the restore point.
    pub(super) fn extract(&self, keys: &WantedKeys, scratch: &Path) -> Result<(Restored, u64), ServerError> {
        let (restored, base) = self.with_sound_base(scratch, |base, backup, checksums| {
            download::extract(backup, checksums, keys, Some((&self.directory, base.from)), scratch)
        })?;
        Ok((restored, self.replay_some(base, scratch, keys)?))
    }

    /// Fills a directory with a whole base.
    pub(super) fn copy_base(&self, scratch: &Path) -> Result<((Restored, Option<Summaries>), &Base), ServerError> {
        self.with_sound_base(scratch, |_, backup, checksums| download::restore(backup, checksums, scratch))
    }

    /// Lets `fill` try each base, newest first. If none is sound, the error is that of the newest one.
    fn with_sound_base<T>(
        &self,
        scratch: &Path,
        fill: impl Fn(&Base, &Location, &Checksums) -> Result<T, ServerError>,
    ) -> Result<(T, &Base), ServerError> {
        let mut first_error = None;
        for base in &self.part.bases {
            let filled = Source::open(self.directory.base(base.from), None).and_then(|source| {
                let (backup, checksums) = source.part(None)?.expect("a whole backup is its own part");
                fill(base, &backup, &checksums)
            });
            match filled {
                Ok(filled) => return Ok((filled, base)),
                Err(error) => first_error = first_error.or(Some(error)),
            }
            // The next attempt reports a file that is left.
            let _ = remove_files(scratch);
        }
        Err(first_error.expect("a part has a base"))
    }
}

#[cfg(not(feature = "replication"))]
impl Log {
    fn replay(&self, _: &Base, _: &Path, _: Option<Summaries>) -> Result<Replayed, ServerError> {
        Err(Self::needs_replication())
    }

    fn replay_some(&self, _: &Base, _: &Path, _: &WantedKeys) -> Result<u64, ServerError> {
        Err(Self::needs_replication())
    }

    fn needs_replication() -> ServerError {
        ServerError::Configuration("this server was built without replication, which --until needs".into())
    }
}

#[cfg(feature = "replication")]
impl Log {
    /// Replays the entries onto the store in a directory.
    fn replay(&self, base: &Base, store: &Path, summaries: Option<Summaries>) -> Result<Replayed, ServerError> {
        let mut replay = self.open(base, store, summaries)?;
        let entries = self.advance_with_progress(&mut replay, base, None)?;
        let kvs_raft::Replayed { keys, expired_keys } = replay.finish(kvs_objects::archive::time::now())?;
        Ok(Replayed { entries, keys, expired_keys })
    }

    /// Replays the changes of some keys. Returns the number of all entries, also of the skipped ones.
    fn replay_some(&self, base: &Base, store: &Path, keys: &WantedKeys) -> Result<u64, ServerError> {
        let mut replay = self.open(base, store, None)?;
        let entries = self.advance_with_progress(&mut replay, base, Some(keys))?;
        replay.close()?;
        Ok(entries)
    }

    /// Opens the copy of a base.
    pub(super) fn open(
        &self,
        base: &Base,
        store: &Path,
        summaries: Option<Summaries>,
    ) -> Result<kvs_raft::Replay, ServerError> {
        let replay = kvs_raft::Replay::open(store, summaries)?;
        if replay.last().group != self.part.timeline.group || replay.last().index < base.from {
            return Err(self.damaged(format!("the base {} is not the one that its mark describes", base.from)));
        }
        Ok(replay)
    }

    /// Returns the number of entries that the replay has passed.
    fn advance_with_progress(
        &self,
        replay: &mut kvs_raft::Replay,
        base: &Base,
        keys: Option<&WantedKeys>,
    ) -> Result<u64, ServerError> {
        let first = replay.last().index;
        // The replay ends at a time or at an entry, and only that end is known.
        let (by_time, Part { last, until, .. }) = (self.part.until < u64::MAX, &self.part);
        let position = |replay: &kvs_raft::Replay| if by_time { replay.time() } else { replay.last().index };
        let counted = std::cell::Cell::new(position(replay));
        let total = if by_time { until } else { last }.saturating_sub(counted.get());
        let progress = kvs_engine::Progress::new("replaying the log", total);
        self.advance(replay, (base.from_at, base.lead_ms), keys, |replay| {
            progress.add(position(replay).saturating_sub(counted.replace(position(replay))));
        })?;
        Ok(replay.last().index - first)
    }

    /// Applies the remaining entries, which are not older than `since`, to all keys or to the wanted ones. Calls `applied`
    /// after each object. If the last entry of the part is `u64::MAX`, applies all entries that the archive has.
    pub(super) fn advance(
        &self,
        replay: &mut kvs_raft::Replay,
        (since, lead_ms): (u64, u64),
        keys: Option<&WantedKeys>,
        applied: impl Fn(&kvs_raft::Replay),
    ) -> Result<(), ServerError> {
        let (directory, first, &Part { last, until, .. }) = (&self.directory, replay.last().index, &self.part);
        if first >= last {
            return Ok(());
        }
        let skippable = keys.map(|keys| self.find_skippable(keys, first)).transpose()?.unwrap_or_default();
        let apply_entry = |replay: &mut kvs_raft::Replay, entry: &[u8]| match keys {
            Some(keys) => replay.apply_to_some(entry, until, &|key| keys.contains(key)),
            None => replay.apply(entry, until),
        };
        let apply = |after, entries: &[&[u8]]| {
            replay.skip_to(after);
            for entry in entries {
                if replay.last().index >= last || !apply_entry(replay, entry)? {
                    return Ok(false);
                }
            }
            replay.write_out();
            applied(replay);
            Ok::<_, kvs_engine::Error>(replay.last().index < last)
        };
        let start = (first, since, lead_ms);
        let read = if last == u64::MAX {
            kvs_objects::archive::read_available(directory, start, &skippable, apply).map(|applied| applied.map(drop))
        } else {
            kvs_objects::archive::read_log(directory, start, &skippable, apply)
        };
        Ok(read.map_err(|error| match error.kind() {
            std::io::ErrorKind::InvalidData => self.damaged(error.to_string()),
            _ => ServerError::io(format!("cannot read {}", directory.location), error),
        })??)
    }

    /// The objects after the entry `after` that these keys don't need.
    fn find_skippable(&self, keys: &WantedKeys, after: u64) -> Result<Skippable, ServerError> {
        // The store must see the end of a flush before the next one begins.
        let in_order = kvs_engine::flushes::RECORDS;
        let found = self.directory.find_skippable(&keys.ranges(), in_order, (after, self.part.last, self.part.until));
        found.map_err(failed("cannot read", &self.directory.keys().shown()))
    }

    fn damaged(&self, reason: String) -> ServerError {
        ServerError::DamagedBackup { file: self.directory.location.shown(), reason }
    }
}
