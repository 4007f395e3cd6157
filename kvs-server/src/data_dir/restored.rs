//! Creates a data directory from a backup, or from an archive. The restore can be interrupted at any time and repeated.
//!
//! Invariants:
//! * the restore fills a scratch directory, and renames it to the data directory (`DATA`) after checking every byte;
//! * existing data is never changed;
//! * a marker file, the *note* `restored.json`, names the backup. A second restore from the same backup, for example in
//!   a restarted container, finds the note and does nothing.
//!
//! | crash after …                                 | leaves …                                                  |
//! |-----------------------------------------------|-----------------------------------------------------------|
//! | `DATA.restoring` is created, or partly filled | that directory, which the next run replaces; no `DATA`    |
//! | `restored.json` is written in that directory  | that directory, which the next run replaces; no `DATA`    |
//! | `DATA.restoring` is renamed to `DATA`         | `DATA`, with the note that names the backup               |
//!
//! If `DATA` already exists, it may be the root of a volume, which a rename can't replace. The scratch directory is
//! then a subdirectory of `DATA`. When the subdirectory is complete, its files are moved into `DATA`: first the log
//! files, then the manifest, and last the note.
//!
//! | crash after …                                 | leaves …                                                  |
//! |-----------------------------------------------|-----------------------------------------------------------|
//! | `DATA/.restoring` is partly filled            | that directory, which the next run replaces               |
//! | `restored.json.new` is written there          | that directory, which the next run replaces               |
//! | that file is renamed to `restored.json`       | that directory; the next run moves its files              |
//! | some files are moved into `DATA`              | a log that does not open; the next run moves the rest     |
//! | the manifest is moved                         | `DATA`; the next run moves the note                       |
//!
//! A standby always uses `DATA/.restoring`, so that no server starts empty in `DATA`. Its files may be the last copy of
//! the store, so only the standby deletes them, when it has found a new base.

use std::ffi::{OsStr, OsString};
use std::fs;
use std::io;
use std::path::Path;
use std::time::UNIX_EPOCH;

use kvs_engine::backup::Restored;
use kvs_engine::storage::{RealStorage, Storage as _, create_directory};
use kvs_objects::archive::Point;
use kvs_objects::backups::LIST_NAME;
use kvs_objects::origin::{Wanted, whole_store};
use kvs_objects::selection::{Absent, Selection};
use kvs_objects::{Location, Source};
use kvs_protocol::hand_over::Successor;
use kvs_protocol::names::EngineName;
use kvs_protocol::termination::NEEDED_VOLUME;
use serde::{Deserialize, Serialize};

use super::choice::{self, Choice};
use super::identity::{IDENTITY_NAME, Identity};
use super::replay::Replayed;
use super::small_file::{self, failed, if_exists, sync_directory, sync_parent, with_suffix};
use super::standby_id;
use super::standby_status::StandbyStatus;
use super::{DataDir, checksums, download, other_writer, selected};
use crate::error::ServerError;
use kvs_protocol::digest::digest;

/// The *note*: a marker file that records from which backup a data directory was restored.
pub(crate) const MARKER_NAME: &str = "restored.json";
/// The format version of `restored.json`. This program reads and writes only this version.
const VERSION: u32 = 1;
/// Maximum number of bytes that are read from `restored.json`.
const MAX_NOTE_BYTES: u64 = 64 * 1024;
/// The file with which a process locks a directory.
const LOCK_NAME: &str = "LOCK";
/// A directory that some file systems create at their root.
const LOST_AND_FOUND_NAME: &str = "lost+found";
/// The subdirectory for a restore into an existing data directory.
const SCRATCH_NAME: &str = ".restoring";
/// The files that are moved from the scratch directory into the data directory last, in this order.
const LAST_NAMES: [&str; 2] = ["MANIFEST", MARKER_NAME];

/// The backup from which a data directory was restored.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Note {
    version: u32,
    /// Identifies the backup. If the user passed `--sha256`, this is the SHA-256 of the backup's checksum file.
    /// Otherwise it is the SHA-256 of the backup's URL, or of the file list in the backup's directory. The
    /// number of a shard other than 0 follows after a slash.
    backup: String,
    /// For an archive: the point that `--until` has led to, and the shards that have a part in it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    point: Option<(String, Vec<u32>)>,
    /// Whether the directory has restored data that no server has opened yet.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_unopened: bool,
}

/// The source and target of a restore.
pub(crate) struct RestoreRequest<'a> {
    /// The backup, or the directory that holds the backups or the archive.
    pub(crate) from: &'a Location,
    /// What to read in `from`. Any earlier restore counts as a restore of the newest backup.
    pub(crate) source: Source,
    /// The only database whose flushes count for `before-flush`.
    pub(crate) database: Option<u8>,
    /// Follows the archive in `from` until it is handed over to this name, and publishes the progress.
    pub(crate) standby: Option<(Successor, &'a StandbyStatus)>,
    /// Unless `from` is one backup, the store whose backup is wanted. By default it is `store`.
    pub(crate) from_store: Option<&'a str>,
    /// The data directory.
    pub(crate) to: &'a Path,
    /// The expected SHA-256 of the backup's checksum file. The user keeps this value separately from the backup.
    pub(crate) sha256: Option<&'a str>,
    /// The store that the data will belong to. `None` keeps the store that was backed up.
    pub(crate) store: Option<&'a str>,
    /// The shard whose part is wanted. Without it, the backup must have no parts.
    pub(crate) shard: Option<u32>,
    /// The only keys that the store needs.
    pub(crate) selection: Option<&'a Selection>,
}

/// What a restore has put into its directory.
#[derive(Default)]
pub(crate) struct Filled {
    /// `None` if the backup has no part for the shard, so the shard starts empty.
    pub(crate) totals: Option<Restored>,
    pub(crate) replayed: Option<Replayed>,
    /// `None` without a selection.
    pub(crate) absent: Option<Absent>,
}

/// A completed restore.
pub(crate) struct Outcome {
    pub(crate) backup: Location,
    /// The shards that have a part in the backup; empty for a backup without shards.
    pub(crate) shards: Vec<u32>,
    /// `None` for a backup.
    pub(crate) point: Option<Point>,
    pub(crate) filled: Filled,
}

impl RestoreRequest<'_> {
    /// Restores the backup. Returns `None` if the data directory was already restored from this backup.
    ///
    /// # Errors
    /// [`ServerError::DamagedBackup`] and [`ServerError::Engine`] if the backup is damaged or missing,
    /// [`ServerError::NotEmpty`] if the data directory contains something else, [`ServerError::Io`].
    pub(crate) fn run(&self) -> Result<Option<Outcome>, ServerError> {
        let id = match (self.sha256, self.from) {
            _ if self.source == Source::Newest => None,
            // A restarted container must not restore another `latest`, so the id has the point as it was asked for.
            _ if let Source::Point(until) = self.source => Some(self.of_shard(format!("{} {until}", self.from))),
            _ if let Some((name, _)) = self.standby => Some(format!("{} standby {name}", self.from)),
            // The user may have deleted the backup after an earlier run restored it.
            (None, Location::Local(path)) if !path.exists() && self.has_restored()? => return Ok(None),
            _ => Some(self.id_of(self.from)?),
        };
        let is_of_this_backup =
            |note: Option<Note>| note.is_some_and(|note| id.as_ref().is_none_or(|id| *id == note.backup));
        if is_of_this_backup(note(self.to)?) {
            return Ok(None);
        }
        if self.standby.is_some() && !self.to.is_dir() {
            create_for_standby(self.to)?;
        }
        let target_exists = self.to.is_dir();
        let sibling = with_suffix(self.to, ".restoring");
        let scratch = if target_exists { self.to.join(SCRATCH_NAME) } else { sibling.clone() };
        // A user's `rm DATA/*` deletes the files that were already moved, but not the hidden scratch directory. If the
        // manifest was among the deleted files, resuming would give an empty store.
        let has_manifest =
            || [self.to, scratch.as_path()].iter().any(|directory| directory.join(LAST_NAMES[0]).exists());
        // An unreadable `restored.json` in the scratch directory counts as missing. No file has been moved in that
        // case, because files are moved only after `restored.json` is complete.
        if target_exists && note(&scratch).is_ok_and(is_of_this_backup) && has_manifest() {
            // The last run was interrupted while it moved files.
            let _lock = lock_directory(self.to)?;
            self.move_out(&scratch)?;
            return Ok(None);
        }
        self.check_target()?;
        let backup =
            if self.source == Source::Newest { choice::newest(self.from, self.wanted())? } else { self.from.clone() };
        let id = id.map_or_else(|| self.id_of(&backup), Ok)?;
        let mut choice = match self.source {
            _ if self.standby.is_some() => Choice::pending(backup),
            Source::Point(until) => Choice::of_archive(&backup, until, self.database, self.wanted(), self.shard)?,
            Source::Backup | Source::Newest => Choice::of_backup(backup, self.sha256, self.shard)?,
        };
        // The lock prevents a server from creating an empty store in the data directory during the restore.
        let _lock = if target_exists { Some(lock_directory(self.to)?) } else { None };
        let keeps_copy = self.standby.is_some();
        if !keeps_copy {
            clear(&scratch)?;
        }
        if target_exists && !scratch.exists() {
            // If an earlier run found no data directory, it may have left `DATA.restoring` behind. That directory can
            // be as large as the backup. Removing it is best effort.
            let _ = clear(&sibling);
            // The restored files get the owner of the data directory, even if the command runs as root.
            create_directory(&scratch, self.to).map_err(failed("cannot create", &scratch))?;
            sync_directory(self.to).map_err(failed("cannot create", &scratch))?;
        }
        let filled = self.fill(&mut choice, &scratch, id).map_err(|error| {
            let error = with_needed_volume(error, &choice, &scratch);
            // Best effort: no server opens the scratch directory, and the next run replaces it.
            if !keeps_copy {
                let _ = clear(&scratch);
            }
            error
        })?;
        if target_exists {
            self.move_out(&scratch)?;
        } else {
            fs::rename(&scratch, self.to)
                .and_then(|()| sync_parent(self.to))
                .map_err(failed("cannot create", self.to))?;
        }
        let Choice { location: backup, shards, point, .. } = choice;
        Ok(Some(Outcome { backup, shards, point, filled }))
    }

    /// The store whose data is wanted, if there is a choice. A backup names the store of shard 0.
    fn wanted(&self) -> Wanted<'_> {
        let own = self.store.map(|store| whole_store(store, self.shard.unwrap_or(0)));
        self.from_store.map_or(Wanted::Own(own), Wanted::Named)
    }

    /// Writes the restored files and `restored.json` into the scratch directory.
    fn fill(&self, choice: &mut Choice, scratch: &Path, id: String) -> Result<Filled, ServerError> {
        let failed = failed("cannot write into", scratch);
        let filled = match (&choice.part, &choice.log) {
            #[cfg(feature = "replication")]
            _ if let Some((name, status)) = self.standby => {
                let follower = super::standby::Follower {
                    data: self.to,
                    name,
                    target: self.from,
                    store: self.wanted(),
                    scratch,
                    status,
                };
                let (chosen, totals) = follower.run()?;
                *choice = chosen;
                Filled { totals: Some(totals), ..Filled::default() }
            }
            #[cfg(not(feature = "replication"))]
            _ if self.standby.is_some() => {
                let cause = "this server was built without replication, which --standby needs";
                return Err(ServerError::Configuration(cause.into()));
            }
            (None, None) => RealStorage::create(scratch).map(|_| Filled::default()).map_err(&failed)?,
            _ if let Some(selection) = self.selection => {
                let selected::Selected { totals, replayed, absent } = selected::restore(choice, selection, scratch)?;
                Filled { totals: Some(totals), replayed, absent: Some(absent) }
            }
            (Some((backup, checksums)), _) => {
                let (totals, _summaries) = download::restore(backup, checksums, scratch)?;
                Filled { totals: Some(totals), ..Filled::default() }
            }
            (None, Some(log)) => {
                let (totals, replayed) = log.restore(scratch)?;
                Filled { totals: Some(totals), replayed: Some(replayed), absent: None }
            }
        };
        if let Some(store) = self.store.filter(|_| filled.totals.is_some()) {
            // The data goes to a different store, which needs its own ids.
            if_exists(fs::remove_file(scratch.join(IDENTITY_NAME))).map_err(&failed)?;
            Identity::establish(scratch, EngineName::Kvs, Some(store))?;
        }
        // Write `restored.json` last, because it marks the directory as complete. All other files are already durable.
        let point = choice.point.as_ref().map(|point| (point.until.to_string(), point.shards()));
        small_file::write_json(
            scratch,
            MARKER_NAME,
            &Note { version: VERSION, backup: id, point, is_unopened: filled.totals.is_some() },
        )
        .map_err(failed)?;
        Ok(filled)
    }

    /// Whether an earlier restore created the data directory for this store.
    fn has_restored(&self) -> Result<bool, ServerError> {
        let identity = Identity::read(self.to)?;
        let is_of_store =
            identity.is_some_and(|identity| identity.store.is_some() && identity.store.as_deref() == self.store);
        Ok(is_of_store && note(self.to)?.is_some())
    }

    /// Identifies the wanted part of a backup.
    fn id_of(&self, backup: &Location) -> Result<String, ServerError> {
        Ok(self.of_shard(self.id_of_whole(backup)?))
    }

    fn of_shard(&self, id: String) -> String {
        id + &self.shard.filter(|shard| *shard > 0).map(|shard| format!("/{shard}")).unwrap_or_default()
    }

    /// Identifies a backup. A backup in a bucket is identified without a request, so that a restored store can restart
    /// while the service is unreachable.
    fn id_of_whole(&self, backup: &Location) -> Result<String, ServerError> {
        let directory = match (self.sha256, backup) {
            (Some(sha256), _) => return Ok(sha256.to_owned()),
            (None, Location::Remote(object)) => return Ok(hex::encode(digest(object.to_string().as_bytes()))),
            (None, Location::Local(directory)) => directory,
        };
        let list = backup.join(LIST_NAME);
        if_exists(checksums::sha256_of(&list)).map_err(failed("cannot read", &list.shown()))?.ok_or_else(|| {
            let reason = match directory.exists() {
                true => "holds no backup of this engine (no file BACKUP); use the directory that `backup` created",
                false => "holds no backup, because it does not exist; check the path",
            };
            kvs_engine::Error::WrongFolder { folder: directory.clone(), reason: reason.to_owned() }.into()
        })
    }

    /// Refuses a data directory that is not empty. Ignores `LOCK`, `lost+found` and the remains of an interrupted
    /// restore.
    fn check_target(&self) -> Result<(), ServerError> {
        let names = if_exists(names_in(self.to)).map_err(failed("cannot list", self.to))?.unwrap_or_default();
        let known =
            [LOCK_NAME, LOST_AND_FOUND_NAME, SCRATCH_NAME, other_writer::NAME, standby_id::NAME, standby_id::NEW_NAME];
        let is_foreign = |name: &&OsString| !known.iter().any(|known| name == known);
        names.iter().find(is_foreign).map_or(Ok(()), |name| Err(self.not_empty(name)))
    }

    fn not_empty(&self, found: &OsStr) -> ServerError {
        ServerError::NotEmpty { folder: self.to.to_owned(), found: found.to_string_lossy().into_owned() }
    }

    /// Moves the restored files from the scratch directory into the data directory, and makes the moves durable.
    fn move_out(&self, scratch: &Path) -> Result<(), ServerError> {
        let failed = failed("cannot fill", self.to);
        if_exists(fs::remove_file(scratch.join(LOCK_NAME))).map_err(&failed)?;
        let mut names = names_in(scratch).map_err(&failed)?;
        if let Some(name) = names.iter().find(|name| self.to.join(name).exists()) {
            return Err(self.not_empty(name));
        }
        // Move the log files first; their names begin with digits, so they sort first. In any other order, a crash
        // could leave a directory without log files, which would open as an empty store.
        names.sort_unstable();
        names.sort_by_key(|name| LAST_NAMES.iter().position(|last| name == last));
        for name in &names {
            if LAST_NAMES.iter().any(|last| name == last) {
                sync_directory(self.to).map_err(&failed)?;
            }
            fs::rename(scratch.join(name), self.to.join(name)).map_err(&failed)?;
        }
        fs::remove_dir(scratch).and_then(|()| sync_directory(self.to)).map_err(failed)
    }
}

/// Creates the data directory of a standby. A standby of 0.6.0 has its copy beside that directory.
fn create_for_standby(directory: &Path) -> Result<(), ServerError> {
    let failed = failed("cannot create", directory);
    let sibling = with_suffix(directory, ".restoring");
    let _lock = if sibling.join(LOCK_NAME).exists() { Some(lock_directory(&sibling)?) } else { None };
    fs::create_dir_all(directory).and_then(|()| sync_parent(directory)).map_err(&failed)?;
    if_exists(fs::rename(&sibling, directory.join(SCRATCH_NAME))).map(drop).map_err(failed)
}

/// Refuses to create an empty store in a directory that a standby or another restore is filling.
pub(crate) fn refuse_unfinished(directory: &DataDir) -> Result<(), ServerError> {
    let scratch = directory.path.join(SCRATCH_NAME);
    if !scratch.exists() || directory.is_member() || directory.holds_data()? {
        return Ok(());
    }
    Err(ServerError::Configuration(format!(
        "{} belongs to a standby or a restore that has not finished; run that `kvs-server restore` until it exits with \
         0. To start empty instead, delete {}",
        directory.path.display(),
        scratch.display()
    )))
}

/// Whether a restore was interrupted while it moved its files into a directory.
pub(crate) fn is_interrupted(directory: &Path) -> bool {
    directory.join(SCRATCH_NAME).join(MARKER_NAME).exists()
}

/// The point of the archive that a directory was restored to, and the shards that have a part in it.
pub(crate) fn point_of(directory: &Path) -> Option<(String, Vec<u32>)> {
    note(directory).ok()??.point
}

/// Whether a directory has restored data that no server has opened yet.
#[cfg(feature = "replication")]
pub(crate) fn is_unopened(directory: &Path) -> bool {
    note(directory).ok().flatten().is_some_and(|note| note.is_unopened)
}

/// Records that a server has opened a directory. A failure, as on a full volume, must not prevent the start.
pub(crate) fn record_opened(directory: &Path) {
    other_writer::forget(directory);
    if let Some(note) = note(directory).ok().flatten().filter(|note| note.is_unopened)
        && let Err(error) = small_file::write_json(directory, MARKER_NAME, &Note { is_unopened: false, ..note })
    {
        tracing::warn!(%error, "cannot update {MARKER_NAME}");
    }
}

/// When a server first opened the restored data of a directory, in milliseconds since 1970. That was the last change
/// of the note.
pub(crate) fn first_opened_ms(directory: &Path) -> Option<u64> {
    let changed = fs::metadata(directory.join(MARKER_NAME)).ok()?.modified().ok()?;
    changed.duration_since(UNIX_EPOCH).ok()?.as_millis().try_into().ok()
}

/// Adds the size that the operator grows a volume to, if the error is a full volume. Each attempt asks for more.
fn with_needed_volume(error: ServerError, choice: &Choice, scratch: &Path) -> ServerError {
    if !error.is_about_space() {
        return error;
    }
    let capacity = RealStorage::existing(scratch).map_or(0, |volume| volume.volume_bytes());
    let mebibytes = (2 * choice.bytes()).max(capacity + capacity / 2).div_ceil(1 << 20);
    ServerError::io(format!("no space left, {NEEDED_VOLUME}{mebibytes}Mi"), io::Error::other(error.to_string()))
}

fn names_in(directory: &Path) -> io::Result<Vec<OsString>> {
    fs::read_dir(directory)?.map(|entry| Ok(entry?.file_name())).collect()
}

/// Locks a directory that is being filled, so that no server opens it.
pub(super) fn lock_directory(directory: &Path) -> Result<Box<dyn Send + Sync>, ServerError> {
    let lock = RealStorage::existing(directory).and_then(|storage| storage.lock());
    let lock = lock.map_err(failed("cannot lock", directory))?;
    lock.ok_or_else(|| kvs_engine::Error::Locked { folder: directory.to_owned() }.into())
}

/// Reads `restored.json`; `None` if the directory was not restored from a backup.
fn note(directory: &Path) -> Result<Option<Note>, ServerError> {
    let path = directory.join(MARKER_NAME);
    let failed = failed("cannot read", &path);
    let Some(text) = small_file::read(&path, MAX_NOTE_BYTES).map_err(&failed)? else { return Ok(None) };
    let invalid = |cause: String| failed(io::Error::new(io::ErrorKind::InvalidData, cause));
    let note: Note = serde_json::from_slice(&text).map_err(|error| invalid(error.to_string()))?;
    if note.version != VERSION {
        return Err(invalid(format!("it has version {}, this program reads version {VERSION}", note.version)));
    }
    Ok(Some(note))
}

/// Deletes a scratch directory with all its files. Fails if a running restore holds the directory's lock.
fn clear(scratch: &Path) -> Result<(), ServerError> {
    let failed = failed("cannot clear", scratch);
    let _lock = scratch.join(LOCK_NAME).exists().then(|| lock_directory(scratch)).transpose()?;
    // Remove `restored.json` first. If the cleanup is interrupted, the remaining files then do not look like a complete
    // restore.
    if_exists(fs::remove_file(scratch.join(MARKER_NAME))).map_err(&failed)?;
    if_exists(fs::remove_dir_all(scratch)).map_err(&failed).map(drop)
}
