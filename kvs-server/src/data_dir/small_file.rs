//! Reads small files in the data directory, and treats a missing file as a normal result.

use std::fs::File;
use std::io::{self, ErrorKind, Read as _};
use std::path::Path;

use kvs_engine::storage::check_file;

use crate::error::ServerError;

/// Opens a file. Fails instead of blocking if the path is a named pipe.
pub(super) fn open(path: &Path) -> io::Result<File> {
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
