//! Reads the additional backup options that the operator's Job sets, and finds the backups of earlier Jobs.
//!
//! The Job runs the client from the store's image, which may be older than the operator. An older client rejects an
//! unknown flag but ignores an unknown environment variable, so the Job passes these options as environment variables.
//!
//! Invariants: if an earlier KvsBackup of the same name left a backup, that backup is reported and never changed. With
//! [`SAME_STORE`], an old backup is removed only if it has the same storeId as the new backup.

use std::fs;
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use kvs_protocol::backup_record::CHECKSUMS_SUFFIX;
use serde_json::Value;

use crate::files::{parent_of, read_at_most, with_suffix};

/// If this variable is `true` and an earlier KvsBackup of the same name left a complete backup, the client reports that
/// backup instead of making a new one.
pub(super) const REPORT_EXISTING: &str = "KVS_BACKUP_REPORT_EXISTING";
/// The Job sets this variable to `true` if the store can't be backed up. The client can then only report an existing
/// backup.
pub(super) const EXISTING_ONLY: &str = "KVS_BACKUP_EXISTING_ONLY";
/// If this variable is `true`, `--remove` keeps backups of other stores.
pub(super) const SAME_STORE: &str = "KVS_BACKUP_REMOVE_SAME_STORE";

/// The name of the file that lists all files of a backup.
pub(super) const LIST_NAME: &str = "BACKUP";
/// The name of a backup's directory ends with this many digits of the KvsBackup's uid.
const UID_DIGITS: usize = 8;
/// The file in a data directory that holds the id of the store.
const IDENTITY_NAME: &str = "identity.json";
/// The maximum size of [`IDENTITY_NAME`], in bytes.
const MAX_IDENTITY_BYTES: u64 = 64 * 1024;

/// Whether the Job has set this option. Without a Job, all options are unset.
pub(super) fn is_set(option: &str) -> bool {
    std::env::var(option).as_deref() == Ok("true")
}

/// Finds the newest backup that an earlier KvsBackup of the same name made in the parent of `directory`. The directory
/// of such a backup is named `NAME-` followed by eight digits of a uid.
pub(super) fn earlier_backup(directory: &Path) -> Option<PathBuf> {
    let name = name_of(directory)?;
    let backups = fs::read_dir(parent_of(directory)).ok()?.filter_map(|entry| {
        let path = entry.ok()?.path();
        let is_earlier = path != directory && name_of(&path) == Some(name) && path.join(LIST_NAME).is_file();
        made_at(&path).filter(|_| is_earlier).map(|time| (time, path))
    });
    backups.max().map(|(_, path)| path)
}

/// Extracts the name of the KvsBackup from the name of its backup directory.
fn name_of(directory: &Path) -> Option<&str> {
    let (name, uid) = directory.file_name()?.to_str()?.rsplit_once('-')?;
    let is_uid = uid.len() == UID_DIGITS && uid.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    is_uid.then_some(name)
}

/// The time at which a backup was completed: the modification time of its checksum file, which is written last.
pub(super) fn made_at(directory: &Path) -> Option<Timestamp> {
    fs::metadata(with_suffix(directory, CHECKSUMS_SUFFIX)).ok()?.modified().ok()?.try_into().ok()
}

/// The storeId of a backup, if the backup has one.
pub(super) fn store_id(directory: &Path) -> Option<String> {
    let text = read_at_most(&directory.join(IDENTITY_NAME), MAX_IDENTITY_BYTES).ok()?;
    let identity: Value = serde_json::from_slice(&text).ok()?;
    identity["storeId"].as_str().map(str::to_owned)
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
            fs::write(path(name).join(LIST_NAME), "").unwrap();
            fs::write(path(&format!("{name}.sha256")), "").unwrap();
        }
        fs::create_dir(path("monday-11111111")).unwrap();
        assert_eq!(earlier_backup(&path("monday-99999999")), Some(path("monday-0a1b2c3d")));
        assert_eq!(earlier_backup(&path("tuesday-99999999")), None);
        assert_eq!(earlier_backup(&path("monday-0a1b2c3d")), None, "it belongs to the KvsBackup itself");
    }
}
