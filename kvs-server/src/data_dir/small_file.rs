//! Reads and writes small files in the data directory. A missing file is a normal result.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read as _};
use std::path::{Path, PathBuf};

use kvs_engine::storage::{check_file, write_file};
use serde::Serialize;

use crate::error::ServerError;

/// Opens a file. Fails instead of blocking if the path is a named pipe.
fn open(path: &Path) -> io::Result<File> {
    check_file(path)?;
    File::open(path)
}

/// The first `max_bytes` bytes of a file; `None` if there is no file.
pub(super) fn read(path: &Path, max_bytes: u64) -> io::Result<Option<Vec<u8>>> {
    let Some(file) = if_exists(open(path))? else { return Ok(None) };
    let mut bytes = Vec::new();
    file.take(max_bytes).read_to_end(&mut bytes)?;
    Ok(Some(bytes))
}

/// Writes `value` to a file as one line of JSON. Replaces an existing file atomically and durably.
pub(super) fn write_json(directory: &Path, name: &str, value: &impl Serialize) -> io::Result<()> {
    let new = directory.join(format!("{name}.new"));
    write_file(&new, format!("{}\n", serde_json::to_string(value)?).as_bytes())?.sync_all()?;
    fs::rename(&new, directory.join(name))?;
    sync_directory(directory)
}

/// Fsyncs a directory, so that its entries are durable.
pub(super) fn sync_directory(directory: &Path) -> io::Result<()> {
    File::open(directory)?.sync_all()
}

/// Fsyncs the parent of `directory`, so that the entry for `directory` is durable.
pub(super) fn sync_parent(directory: &Path) -> io::Result<()> {
    sync_directory(directory.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new(".")))
}

/// The path of a directory with a suffix added to its name.
pub(super) fn with_suffix(directory: &Path, suffix: &str) -> PathBuf {
    // Rebuilding the path from its components removes a trailing slash.
    let mut name = directory.components().as_path().as_os_str().to_owned();
    name.push(suffix);
    PathBuf::from(name)
}

/// Returns `None` instead of the error for a missing file.
pub(super) fn if_exists<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

/// Returns a function that adds the failed action, such as `cannot read`, and the path to an error.
pub(super) fn failed(what: &str, path: &Path) -> impl Fn(io::Error) -> ServerError + use<> {
    let context = format!("{what} {}", path.display());
    move |error| ServerError::io(context.clone(), error)
}

/// Deletes the files of a directory that may be missing.
pub(super) fn remove_files(directory: &Path) -> io::Result<()> {
    if_exists(fs::read_dir(directory))?.into_iter().flatten().try_for_each(|file| fs::remove_file(file?.path()))
}
