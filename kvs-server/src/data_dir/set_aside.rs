//! Lists the copies of data that a repair, a restore or a member has kept for the user.

use std::fs;
use std::path::{Path, PathBuf};

use super::small_file::with_suffix;

/// What follows the name of the data directory in the names of such copies. A number may follow it.
const SUFFIXES: [&str; 6] =
    [".damaged", ".repairing", ".before-restore", ".replacing", ".restoring", "/raft/diverged-"];

/// The directories in and beside a data directory.
pub(crate) fn list(data: &Path) -> Vec<PathBuf> {
    let data = std::path::absolute(data).unwrap_or_else(|_| data.to_owned());
    let mut found = Vec::new();
    for start in SUFFIXES.map(|suffix| with_suffix(&data, suffix)) {
        let entries = start.parent().and_then(|parent| fs::read_dir(parent).ok()).into_iter().flatten().flatten();
        let paths = entries.map(|entry| entry.path());
        found.extend(paths.filter(|path| path.to_string_lossy().starts_with(&*start.to_string_lossy())));
    }
    found.sort_unstable();
    found
}
