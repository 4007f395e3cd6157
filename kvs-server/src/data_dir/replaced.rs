//! Replaces a damaged data directory (`DATA`) by a repaired copy. Writes the intact data into `DATA.repairing`, swaps
//! the two directories, and keeps the damaged one as `DATA.damaged`. To free space for the copy, deletes the ballast
//! file of the damaged directory.
//!
//! Invariants:
//! * no server creates an empty store in place of the data. The directories swap their names in one system call. On
//!   file systems without that call, such as NFS and CephFS, they are renamed one after the other, and in between the
//!   server refuses to start;
//! * all damaged data is kept. A `DATA.repairing` of an earlier run is deleted only if it is marked as unfinished;
//! * if a repair is interrupted, the next run completes it.
//!
//! | crash after …                     | `DATA` is    | `DATA.repairing` is | the next run …                   |
//! |-----------------------------------|--------------|---------------------|----------------------------------|
//! | the intact data is partly written | the damaged  | unfinished          | deletes it                       |
//! | the intact data is written        | the damaged  | the repaired        | renames it `DATA.damaged.N`      |
//! | the directories are swapped       | the repaired | the damaged         | renames it `DATA.damaged`        |
//! | the same, and new damage occurs   | damaged anew | the damaged         | renames it `DATA.damaged.N`      |
//! | the first of two renames          | missing      | the repaired        | renames it `DATA`                |

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use kvs_engine::KvStore;
use kvs_engine::repair::{Plan, Repaired};
use kvs_engine::storage::{create_directory, write_file};
use rustix::fs::{CWD, RenameFlags, renameat_with};
use rustix::io::Errno;

use super::identity::IDENTITY_NAME;
use super::restored::MARKER_NAME;
use super::small_file::{self, failed, sync_directory, sync_parent, with_suffix};
use crate::error::ServerError;

/// The file with which the engine marks a directory until a repair has filled it.
const UNFINISHED_NAME: &str = "UNFINISHED";

/// The paths `DATA.repairing` and `DATA.damaged`.
fn siblings(directory: &Path) -> (PathBuf, PathBuf) {
    (with_suffix(directory, ".repairing"), with_suffix(directory, ".damaged"))
}

/// Replaces a damaged directory by a new one with the intact data that `plan` has found. Returns `None` if nothing is
/// damaged.
///
/// # Errors
/// * [`ServerError::Configuration`] if `DATA.damaged` remains from an earlier repair, or if the directory can't be
///   replaced;
/// * the errors of [`Plan::save_into`].
pub(crate) fn replace(directory: &Path, plan: &Plan) -> Result<Option<Repaired>, ServerError> {
    let (scratch, damaged) = siblings(directory);
    let failed = &failed("cannot repair", directory);
    if scratch.join(UNFINISHED_NAME).exists() {
        fs::remove_dir_all(&scratch).map_err(failed)?;
    }
    if damaged.exists() && (!plan.is_sound() || scratch.exists()) {
        let cause = format!("{} holds the damaged data of an earlier repair; move it away first", damaged.display());
        return Err(ServerError::Configuration(cause));
    }
    if plan.is_sound() {
        // An earlier run was interrupted after the swap, so the scratch directory holds the damaged data.
        if scratch.exists() {
            rename(&scratch, &damaged).map_err(failed)?;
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
    if scratch.exists() {
        set_aside(&scratch, &damaged).map_err(failed)?;
    }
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
    let exchanged = renameat_with(CWD, &scratch, CWD, directory, RenameFlags::EXCHANGE);
    finish_swap(directory, exchanged).map_err(failed)?;
    Ok(Some(repaired))
}

/// Gives both directories their final names, after the attempt to exchange them.
fn finish_swap(directory: &Path, exchanged: Result<(), Errno>) -> io::Result<()> {
    let (scratch, damaged) = siblings(directory);
    match exchanged {
        Ok(()) => sync_parent(directory).and_then(|()| rename(&scratch, &damaged)),
        Err(Errno::INVAL | Errno::NOSYS | Errno::OPNOTSUPP) => {
            // The name of the repaired directory must be durable before the data directory disappears.
            sync_parent(directory)?;
            rename(directory, &damaged).and_then(|()| rename(&scratch, directory))
        }
        Err(error) => Err(error.into()),
    }
}

/// Keeps the `DATA.repairing` of an earlier run under a free name, because it may be the only copy of damaged data.
fn set_aside(scratch: &Path, damaged: &Path) -> io::Result<()> {
    let mut names = (1_u64..).map(|number| with_suffix(damaged, &format!(".{number}")));
    let kept = names.find(|name| !name.exists()).expect("a directory has fewer than 2^64 entries");
    rename(scratch, &kept)?;
    tracing::warn!("an interrupted repair left {}, which is kept as {}", scratch.display(), kept.display());
    Ok(())
}

/// Whether a repair was interrupted between its two renames. A service manager may have created an empty data directory
/// since then.
fn is_interrupted(directory: &Path) -> bool {
    let (scratch, damaged) = siblings(directory);
    KvStore::is_in(&scratch) && damaged.exists() && !KvStore::is_in(directory)
}

/// Refuses a data directory whose data an interrupted repair has left under another name.
pub(super) fn refuse_interrupted(directory: &Path) -> Result<(), ServerError> {
    if !is_interrupted(directory) {
        return Ok(());
    }
    let place = directory.display();
    Err(ServerError::Configuration(format!(
        "the repair of {place} was interrupted; complete it with `kvs-server repair --replace --data-dir {place}`"
    )))
}

/// Completes a repair that was interrupted between its two renames.
pub(crate) fn finish_interrupted(directory: &Path) -> Result<(), ServerError> {
    if is_interrupted(directory) {
        rename(&siblings(directory).0, directory).map_err(failed("cannot repair", directory))?;
    }
    Ok(())
}

/// Renames a directory durably.
pub(super) fn rename(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to).and_then(|()| sync_parent(to))
}

/// Whether a directory is a mount point.
pub(super) fn is_mounted(directory: &Path) -> bool {
    let device = |path: &Path| fs::metadata(path).map(|found| found.dev()).ok();
    device(directory) != device(&directory.join(".."))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directories_are_swapped_on_a_file_system_without_exchange() {
        let here = tempfile::tempdir().unwrap();
        let data = here.path().join("data");
        let (scratch, damaged) = siblings(&data);
        for (directory, content) in [(&data, "damaged"), (&scratch, "repaired")] {
            fs::create_dir(directory).unwrap();
            fs::write(directory.join("file"), content).unwrap();
        }
        finish_swap(&data, Err(Errno::IO)).unwrap_err();
        finish_swap(&data, Err(Errno::INVAL)).unwrap();
        let contents = [data, damaged].map(|directory| fs::read_to_string(directory.join("file")).unwrap());
        assert_eq!(contents, ["repaired", "damaged"]);
        assert!(!scratch.exists());
    }

    #[test]
    fn mount_points_are_detected() {
        let directory = tempfile::tempdir().unwrap();
        let within = directory.path().join("directory");
        fs::create_dir(&within).unwrap();
        assert!(is_mounted(Path::new("/proc")) && !is_mounted(&within));
    }
}
