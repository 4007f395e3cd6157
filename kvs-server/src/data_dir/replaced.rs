//! Replaces a damaged data directory (`DATA`) by a repaired copy. Writes the intact data into `DATA.repairing`, swaps
//! the two directories, and keeps the damaged one as `DATA.damaged`. To free space for the copy, deletes the ballast
//! file of the damaged directory.
//!
//! Invariants:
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
use std::path::Path;

use kvs_engine::repair::{Plan, Repaired};
use kvs_engine::storage::write_file;

use super::identity::IDENTITY_NAME;
use super::restored::MARKER_NAME;
use super::small_file::{self, failed, sync_directory, with_suffix};
use super::swap::{Swap, rename};
use crate::error::ServerError;

/// The file with which the engine marks a directory until a repair has filled it.
const UNFINISHED_NAME: &str = "UNFINISHED";

/// Replaces a damaged directory by a new one with the intact data that `plan` has found. Returns `None` if nothing is
/// damaged. `finish` adds further files to the new directory.
///
/// # Errors
/// * [`ServerError::Configuration`] if `DATA.damaged` remains from an earlier repair, or if the directory can't be
///   replaced;
/// * the errors of [`Plan::save_into`].
pub(crate) fn replace(
    directory: &Path,
    plan: &Plan,
    finish: &dyn Fn(&Path) -> io::Result<()>,
) -> Result<Option<Repaired>, ServerError> {
    let swap = Swap::of_repair(directory);
    let (scratch, damaged) = (&swap.next, &swap.former);
    let failed = &failed("cannot repair", directory);
    if scratch.join(UNFINISHED_NAME).exists() {
        fs::remove_dir_all(scratch).map_err(failed)?;
    }
    if damaged.exists() && (!plan.is_sound() || scratch.exists()) {
        let cause = format!("{} holds the damaged data of an earlier repair; move it away first", damaged.display());
        return Err(ServerError::Configuration(cause));
    }
    if plan.is_sound() {
        // An earlier run was interrupted after the swap, so the scratch directory holds the damaged data.
        return swap.keep(scratch).map(|()| None).map_err(failed);
    }
    swap.refuse_mounted("save into another directory with --to")?;
    if scratch.exists() {
        set_aside(scratch, damaged).map_err(failed)?;
    }
    swap.create_next().map_err(failed)?;
    // Releases the ballast file, because the volume needs space for both the damaged and the repaired directory.
    plan.release_ballast();
    let repaired = plan.save_into(scratch)?;
    for note in [IDENTITY_NAME, MARKER_NAME] {
        copy_note(directory, scratch, note).map_err(failed)?;
    }
    finish(scratch).and_then(|()| sync_directory(scratch)).map_err(failed)?;
    swap.exchange().map_err(failed)?;
    Ok(Some(repaired))
}

/// Copies a small file into another directory, if the file exists.
pub(crate) fn copy_note(from: &Path, to: &Path, name: &str) -> io::Result<()> {
    let bytes = small_file::read(&from.join(name), u64::MAX)?;
    bytes.map_or(Ok(()), |bytes| write_file(&to.join(name), &bytes)?.sync_all())
}

/// Keeps the `DATA.repairing` of an earlier run under a free name, because it may be the only copy of damaged data.
fn set_aside(scratch: &Path, damaged: &Path) -> io::Result<()> {
    let mut names = (1_u64..).map(|number| with_suffix(damaged, &format!(".{number}")));
    let kept = names.find(|name| !name.exists()).expect("a directory has fewer than 2^64 entries");
    rename(scratch, &kept)?;
    tracing::warn!("an interrupted repair left {}, which is kept as {}", scratch.display(), kept.display());
    Ok(())
}

/// Completes a repair that was interrupted between its two renames.
pub(crate) fn finish_interrupted(directory: &Path) -> Result<(), ServerError> {
    let swap = Swap::of_repair(directory);
    if swap.is_interrupted() { swap.finish().map_err(failed("cannot repair", directory)) } else { Ok(()) }
}
