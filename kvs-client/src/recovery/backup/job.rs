//! Reads the additional backup options that the operator's Job sets, finds the backups of earlier Jobs, and writes the
//! termination message.
//!
//! The Job runs the client from the store's image, which may be older than the operator. An older client rejects an
//! unknown flag but ignores an unknown environment variable, so the Job passes these options as environment variables.
//!
//! Invariant: the backup of an earlier KvsBackup is never changed, and never stands in for one of the same data.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;
use std::time::SystemTime;

use jiff::Timestamp;
use kvs_objects::origin::Origin;
use kvs_objects::{Location, backups};
use serde_json::Value;

use crate::connection::session::Session;
use crate::error::{Error, cannot_read, cannot_write};

/// The Job of a KvsBackup without a schedule sets this variable to `true`. The client then looks for
/// [`backup_of_former_store`].
const REPORT_EXISTING: &str = "KVS_BACKUP_REPORT_EXISTING";
/// The Job sets this variable to `true` if the store can't be backed up. The client can then only report an existing
/// backup.
pub(super) const EXISTING_ONLY: &str = "KVS_BACKUP_EXISTING_ONLY";
/// The Job of a scheduled KvsBackup sets this variable to `true`.
const SAME_STORE: &str = "KVS_BACKUP_REMOVE_SAME_STORE";
/// The `namespace/name` of the store. An earlier backup of another store is never reported.
const STORE: &str = "KVS_BACKUP_OF_STORE";

/// The name of a backup's directory ends with this many digits of the KvsBackup's uid.
const UID_DIGITS: usize = 8;

/// Who runs the command. That decides what happens to a backup of another store that `--remove` names.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Caller {
    /// The backup stays, and the command fails.
    User,
    /// The backup stays, and the schedule reports it.
    Schedule,
    /// The backup is removed, because a user has named it in `spec.replaces`.
    KvsBackup,
}

impl Caller {
    pub(super) fn find() -> Self {
        if is_set(SAME_STORE) {
            Self::Schedule
        } else if is_set(REPORT_EXISTING) {
            Self::KvsBackup
        } else {
            Self::User
        }
    }
}

/// Whether the Job has set this option. Without a Job, all options are unset.
pub(super) fn is_set(option: &str) -> bool {
    std::env::var(option).as_deref() == Ok("true")
}

/// Writes the result of a command into the file of `--termination-log`.
pub(crate) fn write_termination_log(path: &Path, message: &Value) -> Result<(), Error> {
    fs::write(path, format!("{message}\n")).map_err(|error| cannot_write(path, &error))
}

/// The backup of an earlier KvsBackup of this name, if its store is gone or has other data now. The manifests of a lost
/// namespace then lead back to that backup. In all other cases, the KvsBackup needs a new one.
pub(super) async fn backup_of_former_store(
    session: &mut Session,
    location: &Location,
) -> Result<Option<Location>, Error> {
    if !is_set(REPORT_EXISTING) {
        return Ok(None);
    }
    let Some(earlier) = earlier_backup(location)? else { return Ok(None) };
    if is_set(EXISTING_ONLY) {
        return Ok(Some(earlier));
    }

    let ids = origin(&earlier)?.store_id.zip(session.store_id().await?);
    Ok(ids.is_some_and(|(former, present)| former != present).then_some(earlier))
}

/// Finds the newest backup that an earlier KvsBackup of the same name and store made in the parent of `location`. The
/// directory of such a backup is named `NAME-` followed by eight digits of a uid.
fn earlier_backup(location: &Location) -> Result<Option<Location>, Error> {
    let (own, parent) = (location.name(), location.parent());
    let Some(name) = name_of(&own) else { return Ok(None) };
    let found = match backups::find(&parent, 0) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        found => found.map_err(|error| cannot_read(parent.shown(), &error))?,
    };
    let wanted = std::env::var(STORE).ok();
    for backup in found.into_iter().rev().filter(|backup| backup.path != own && name_of(&backup.path) == Some(name)) {
        if origin(&backup.location)?.store.zip(wanted.as_ref()).is_none_or(|(store, wanted)| store == *wanted) {
            return Ok(Some(backup.location));
        }
    }
    Ok(None)
}

/// Extracts the name of the KvsBackup from the name of its backup directory.
fn name_of(directory: &str) -> Option<&str> {
    let (name, uid) = directory.rsplit_once('-')?;
    let is_uid = uid.len() == UID_DIGITS && uid.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    is_uid.then_some(name)
}

/// Formats a time as Kubernetes does: RFC 3339, in whole seconds.
pub(super) fn time_text(time: SystemTime) -> Option<String> {
    Some(Timestamp::try_from(time).ok()?.strftime("%FT%TZ").to_string())
}

/// Whose data a backup holds. Fails only if the object storage fails.
pub(super) fn origin(location: &Location) -> Result<Origin, Error> {
    Origin::of(location).map_err(|error| cannot_read(location.shown(), &error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_existing_backup_is_found_by_the_name_of_its_kvs_backup() {
        let here = tempfile::tempdir().unwrap();
        let path = |name: &str| here.path().join(name);
        // None of these directories may match. They are two backups of other KvsBackups, a backup without a uid, and an
        // incomplete backup.
        let others = ["monday-20261201-0a1b2c3d", "sunday-0a1b2c3d", "monday", "monday-0a1b2c3d.partial"];
        for name in others.into_iter().chain(["monday-0a1b2c3d"]) {
            fs::create_dir(path(name)).unwrap();
            fs::write(path(name).join(backups::LIST_NAME), "").unwrap();
            fs::write(path(&format!("{name}.sha256")), "").unwrap();
        }
        fs::create_dir(path("monday-11111111")).unwrap();
        let earlier = |name| earlier_backup(&Location::Local(path(name))).unwrap().map(|found| found.shown());
        assert_eq!(earlier("monday-99999999"), Some(path("monday-0a1b2c3d")));
        assert_eq!(earlier("tuesday-99999999"), None);
        assert_eq!(earlier("monday-0a1b2c3d"), None, "it belongs to the KvsBackup itself");
    }
}
