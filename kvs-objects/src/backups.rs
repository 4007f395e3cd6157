//! Finds the complete backups in a directory or below a URL.
//!
//! Invariant: the backup NAME is complete if the checksum file NAME.sha256 and the file list NAME/BACKUP exist. The
//! checksum file is written after all other files, so its modification time is the time of completion.

use std::collections::HashMap;
use std::io::{self, ErrorKind};
use std::time::SystemTime;

use kvs_protocol::backup_record::CHECKSUMS_SUFFIX;

use crate::bucket::Entry;
use crate::location::Location;
use crate::origin::last_sequence;
pub use crate::shards::LIST_NAME;
use crate::shards::with_files_of_parts;

/// A complete backup.
pub struct Backup {
    /// The directory of the backup.
    pub location: Location,
    /// The path, relative to the directory that was searched.
    pub path: String,
    /// The time of completion.
    pub completed: SystemTime,
    /// The total size of the files, in bytes.
    pub bytes: u64,
}

/// The complete backups in `directory` and in up to `depth` levels of subdirectories, oldest first. S3 reports times
/// in whole seconds, so backups of the same time are sorted by their last write, and then by path.
pub fn find(directory: &Location, depth: u32) -> io::Result<Vec<Backup>> {
    let mut backups = among(directory, &directory.list()?, depth)?;
    backups.sort_by_key(|backup| backup.completed);
    for tied in backups.chunk_by_mut(|one, other| one.completed == other.completed) {
        if tied.len() > 1 {
            tied.sort_by_cached_key(|backup| (last_sequence(&backup.location).ok().flatten(), backup.path.clone()));
        }
    }
    Ok(backups)
}

fn among(directory: &Location, entries: &[Entry], depth: u32) -> io::Result<Vec<Backup>> {
    let completions: HashMap<&str, SystemTime> = entries
        .iter()
        .filter_map(|entry| Some((entry.name.strip_suffix(CHECKSUMS_SUFFIX)?, entry.file?.modified)))
        .collect();
    let mut backups = Vec::new();
    for Entry { name, .. } in entries.iter().filter(|entry| entry.file.is_none()) {
        let (location, completed) = (directory.join(name), completions.get(name.as_str()).copied());
        if completed.is_none() && depth == 0 {
            continue;
        }
        let inside = match location.list() {
            // The directory was removed meanwhile.
            Err(error) if error.kind() == ErrorKind::NotFound => continue,
            // Skip directories such as `lost+found`, but not a backup, because an older one would pass as the newest.
            Err(error) if error.kind() == ErrorKind::PermissionDenied && completed.is_none() => continue,
            listed => listed?,
        };
        let has_list = inside.iter().any(|entry| entry.name == LIST_NAME && entry.file.is_some());
        if let Some(completed) = completed.filter(|_| has_list) {
            let inside = match with_files_of_parts(&location, inside) {
                Err(error) if error.kind() == ErrorKind::NotFound => continue,
                listed => listed?,
            };
            let bytes = inside.iter().filter_map(|entry| entry.file).map(|file| file.bytes).sum();
            backups.push(Backup { location, path: name.clone(), completed, bytes });
        } else if depth > 0 {
            let below = among(&location, &inside, depth - 1)?.into_iter();
            backups.extend(below.map(|backup| Backup { path: format!("{name}/{}", backup.path), ..backup }));
        }
    }
    Ok(backups)
}
