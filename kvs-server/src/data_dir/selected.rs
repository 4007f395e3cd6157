//! Fills a scratch store with the keys that a client will take from a backup or an archive, and with the holds of the
//! selected queues, so that the client can name them. Reports the selected keys that the client will not see.
//!
//! Invariants:
//! * the source is searched at most twice, and never copied;
//! * only a head shows which pages belong to a key, so the first search finds the heads, and the second also their pages.

use std::fs;
use std::path::Path;

use kvs_engine::backup::{Restored, is_of_group};
use kvs_engine::database::split;
use kvs_engine::limits::HIGHEST_MAX_VALUE_BYTES;
use kvs_engine::{Clock, KvStore, Limits, Options, StoredKey};
use kvs_objects::archive::time;
use kvs_objects::selection::{Absent, Selection};

use super::choice::Choice;
use super::download;
use super::replay::Replayed;
use super::small_file::{failed, remove_files};
use super::wanted_keys::{Pages, WantedKeys};
use crate::error::ServerError;

/// The subdirectory for a search of the other databases.
const OTHER_DATABASES_NAME: &str = "other-databases";

/// A scratch store that has been filled.
pub(super) struct Selected {
    pub(super) totals: Restored,
    /// `None` for a backup.
    pub(super) replayed: Option<Replayed>,
    pub(super) absent: Absent,
}

/// What a scratch store has of a selection.
#[derive(Default)]
struct Survey {
    /// The number of selected keys at the restore point.
    keys: u64,
    absent: Absent,
    pages: Pages,
}

/// Fills `scratch` from the backup or the archive of `choice`, which must have a part for this shard.
pub(super) fn restore(choice: &Choice, selection: &Selection, scratch: &Path) -> Result<Selected, ServerError> {
    let at_ms = choice.point.as_ref().map_or(0, |point| point.at);
    let mut copied = copy(choice, &WantedKeys::of(selection, Pages::default()), scratch)?;
    let Survey { keys, mut absent, pages } = Survey::of(scratch, selection, at_ms)?;

    if !pages.is_empty() {
        remove_files(scratch).map_err(failed("cannot clear", scratch))?;
        copied = copy(choice, &WantedKeys::of(selection, pages), scratch)?;
    } else if keys == 0 {
        // These heads lack their pages, so they must not stay in a store that a server opens.
        let others = scratch.join(OTHER_DATABASES_NAME);
        copy(choice, &WantedKeys::in_other_databases(selection), &others)?;
        absent.other_databases = Survey::of(&others, selection, at_ms)?.absent.other_databases;
        fs::remove_dir_all(&others).map_err(failed("cannot clear", &others))?;
    }
    let (totals, entries) = copied;
    let replayed = entries.map(|entries| Replayed { entries, keys, expired_keys: absent.expired_keys });
    Ok(Selected { totals, replayed, absent })
}

/// Also returns the number of entries between the base and the restore point, if the source is an archive.
fn copy(choice: &Choice, keys: &WantedKeys, to: &Path) -> Result<(Restored, Option<u64>), ServerError> {
    if let Some(log) = &choice.log {
        return log.extract(keys, to).map(|(totals, entries)| (totals, Some(entries)));
    }
    let (backup, checksums) = choice.part.as_ref().expect("the shard has a part");
    Ok((download::extract(backup, checksums, keys, None, to)?, None))
}

impl Survey {
    /// Reads the store in a directory, which has the data of the time `at_ms`.
    fn of(directory: &Path, selection: &Selection, at_ms: u64) -> kvs_engine::Result<Self> {
        let limits = Limits { value_bytes: HIGHEST_MAX_VALUE_BYTES, ..Limits::default() };
        let options = Options { limits, clock: Clock::new(|| 0), ..Options::default() };
        let (mut survey, now) = (Self::default(), time::now());
        KvStore::open_to_read(directory, options)?
            .for_each_stored_key(&mut |key| survey.add(key, selection, at_ms, now))?;
        Ok(survey)
    }

    fn add(&mut self, stored: StoredKey<'_>, selection: &Selection, at_ms: u64, now: u64) {
        // A server frees the pages of an expired or hidden key, so it needs them too.
        if let Some(prefix) = stored.pages {
            self.pages.add(prefix);
        }
        let (database, key) = split(stored.key);
        let end = stored.ends_at.unwrap_or(u64::MAX);
        if stored.is_hidden || end <= at_ms || is_of_group(stored.key) || !selection.has(selection.database, key) {
            return;
        }
        if database == selection.database {
            self.keys += 1;
            self.absent.expired_keys += u64::from(end <= now);
        } else {
            self.absent.other_databases.insert(database);
        }
    }
}
