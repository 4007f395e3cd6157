//! Replaces a damaged data directory (`DATA`) by a repaired copy. Writes the intact data into `DATA.repairing`, swaps
//! the two directories, and keeps the damaged one as `DATA.damaged`. To free space for the copy, deletes the ballast
//! file of the damaged directory and any `DATA.repairing` that an earlier run left behind.
//!
//! Invariants:
//! * the data directory exists at every moment, because a server that starts without it would create an empty store.
//!   The damaged and the repaired directory therefore swap their names in one system call;
//! * all damaged data is kept;
//! * if a repair is interrupted, the next run completes it.
//!
//! | crash after …                          | `DATA` is    | `DATA.repairing` is                                |
//! |----------------------------------------|--------------|----------------------------------------------------|
//! | the intact data is partly written      | the damaged  | incomplete; the next run creates it again          |
//! | the two directories are swapped        | the repaired | the damaged; the next run renames it DATA.damaged  |

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use kvs_engine::repair::{Plan, Repaired};
use kvs_engine::storage::{create_directory, write_file};
use rustix::fs::{CWD, RenameFlags, renameat_with};

use super::identity::IDENTITY_NAME;
use super::restored::MARKER_NAME;
use super::small_file::{self, failed, if_exists, sync_directory, sync_parent, with_suffix};
use crate::error::ServerError;

/// Replaces a damaged directory by a new one with the intact data that `plan` has found. Returns `None` if nothing is
/// damaged.
///
/// # Errors
/// * [`ServerError::Configuration`] if `DATA.damaged` remains from an earlier repair, or if the directory can't be
///   replaced;
/// * the errors of [`Plan::save_into`].
pub(crate) fn replace(directory: &Path, plan: &Plan) -> Result<Option<Repaired>, ServerError> {
    let (scratch, damaged) = (with_suffix(directory, ".repairing"), with_suffix(directory, ".damaged"));
    let failed = &failed("cannot repair", directory);
    if damaged.exists() && (!plan.is_sound() || scratch.exists()) {
        let cause = format!("{} holds the damaged data of an earlier repair; move it away first", damaged.display());
        return Err(ServerError::Configuration(cause));
    }
    if plan.is_sound() {
        // An earlier run was interrupted after the swap, so the scratch directory holds the damaged data.
        if scratch.exists() {
            fs::rename(&scratch, &damaged).and_then(|()| sync_parent(directory)).map_err(failed)?;
        }
        return Ok(None);
    }
    if is_mounted(directory) {
        let cause = format!(
            "{} is the root of a volume and can't be replaced; save into another directory with --to, and use that one",
            directory.display()
        );
        return Err(ServerError::Configuration(cause));
    }
    if_exists(fs::remove_dir_all(&scratch)).map_err(failed)?;
    // Copy the owner and the permissions from the data directory, because its parent may belong to another user.
    let permissions = fs::metadata(directory).map_err(failed)?.permissions();
    create_directory(&scratch, directory).and_then(|made| made.set_permissions(permissions)).map_err(failed)?;
    // Releases the ballast file, because the volume needs space for both the damaged and the repaired directory.
    plan.release_ballast();
    let repaired = plan.save_into(&scratch)?;
    for note in [IDENTITY_NAME, MARKER_NAME] {
        if let Some(bytes) = small_file::read(&directory.join(note), u64::MAX).map_err(failed)? {
            write_file(&scratch.join(note), &bytes).and_then(|file| file.sync_all()).map_err(failed)?;
        }
    }
    sync_directory(&scratch).map_err(failed)?;
    renameat_with(CWD, &scratch, CWD, directory, RenameFlags::EXCHANGE).map_err(|error| failed(error.into()))?;
    sync_parent(directory).map_err(failed)?;
    fs::rename(&scratch, &damaged).and_then(|()| sync_parent(directory)).map_err(failed)?;
    Ok(Some(repaired))
}

/// Whether a directory is a mount point.
fn is_mounted(directory: &Path) -> bool {
    let device = |path: &Path| fs::metadata(path).map(|found| found.dev()).ok();
    device(directory) != device(&directory.join(".."))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mount_points_are_detected() {
        let directory = tempfile::tempdir().unwrap();
        let within = directory.path().join("directory");
        fs::create_dir(&within).unwrap();
        assert!(is_mounted(Path::new("/proc")) && !is_mounted(&within));
    }
}
