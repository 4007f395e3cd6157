//! Compares the files of a backup with its checksum file, which is next to the backup's directory.

use std::io::{self, Read as _};
use std::path::Path;

use kvs_protocol::backup_record::{CHECKSUMS_SUFFIX, Checksums, MAX_CHECKSUMS_BYTES, to_hex};
use ring::digest::{Context, SHA256};

use super::small_file::{self, failed, if_exists, with_suffix};
use crate::digest::digest;
use crate::error::ServerError;

/// Size of the buffer for reading files, in bytes.
const CHUNK_BYTES: usize = 1024 * 1024;

/// Checks every listed file of a backup. `sha256` is the expected SHA-256 of the checksum file. If `sha256` is `None`,
/// a missing checksum file is not an error.
pub(super) fn verify(backup: &Path, sha256: Option<&str>) -> Result<(), ServerError> {
    let path = with_suffix(backup, CHECKSUMS_SUFFIX);
    let damaged = |file: &Path, reason: &str| ServerError::DamagedBackup { file: file.into(), reason: reason.into() };
    let text = match small_file::read(&path, MAX_CHECKSUMS_BYTES).map_err(failed("cannot read", &path))? {
        Some(text) => text,
        None if sha256.is_none() => return Ok(()),
        None => return Err(damaged(&path, "the checksums of the backup are missing")),
    };
    let found = to_hex(&digest(&text));
    if let Some(wanted) = sha256.filter(|wanted| *wanted != found) {
        return Err(damaged(&path, &format!("the checksums of the backup have SHA-256 {found}, expected {wanted}")));
    }
    let checksums = Checksums::parse(&String::from_utf8_lossy(&text));
    for (name, wanted) in checksums.map_err(|line| damaged(&path, &format!("line {line} is not a checksum")))?.0 {
        let file = backup.join(name);
        let found = if_exists(sha256_of(&file)).map_err(failed("cannot read", &file))?;
        let found = found.ok_or_else(|| damaged(&file, "this file of the backup is missing"))?;
        if found != wanted {
            return Err(damaged(&file, &format!("it has SHA-256 {found}, but the backup lists {wanted}")));
        }
    }
    Ok(())
}

/// The SHA-256 of a file.
pub(super) fn sha256_of(path: &Path) -> io::Result<String> {
    let mut file = small_file::open(path)?;
    let (mut context, mut chunk) = (Context::new(&SHA256), vec![0; CHUNK_BYTES]);
    while let count @ 1.. = file.read(&mut chunk)? {
        context.update(&chunk[..count]);
    }
    Ok(to_hex(context.finish().as_ref()))
}
