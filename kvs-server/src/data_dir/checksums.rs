//! Compares the files of a backup with its checksum file, which is next to the backup's directory.

use std::io::{self, Read as _};

use kvs_objects::Location;
use kvs_protocol::backup_record::{CHECKSUMS_SUFFIX, Checksums, MAX_CHECKSUMS_BYTES};
use ring::digest::{Context, SHA256};

use super::small_file::{failed, if_exists};
use crate::error::ServerError;
use kvs_protocol::digest::digest;

/// Size of the buffer for reading files, in bytes.
const CHUNK_BYTES: usize = 1024 * 1024;

/// Reads the checksum file of a backup. `sha256` is the expected SHA-256 of that file. A directory needs no checksum
/// file if `sha256` is `None`. In a bucket, a backup without the file is incomplete.
pub(super) fn read(backup: &Location, sha256: Option<&str>) -> Result<String, ServerError> {
    let path = backup.with_suffix(CHECKSUMS_SUFFIX);
    let text = match if_exists(path.read(MAX_CHECKSUMS_BYTES)).map_err(failed("cannot read", &path.shown()))? {
        Some(text) => text,
        None if sha256.is_none() && matches!(backup, Location::Local(_)) => return Ok(String::new()),
        None if sha256.is_none() => {
            let cause = "missing, so no complete backup has this name; `kvs-client backups` lists them, and --newest \
                         picks one in a directory";
            return Err(damaged(&path, cause));
        }
        None => return Err(damaged(&path, "the checksums of the backup are missing")),
    };
    let found = hex::encode(digest(&text));
    if let Some(wanted) = sha256.filter(|wanted| *wanted != found) {
        return Err(damaged(&path, &format!("the checksums of the backup have SHA-256 {found}, expected {wanted}")));
    }
    Ok(String::from_utf8_lossy(&text).into_owned())
}

/// Checks every listed file of a backup.
pub(super) fn verify(backup: &Location, checksums: &Checksums) -> Result<(), ServerError> {
    for (name, wanted) in &checksums.0 {
        let file = backup.join(name);
        let found = if_exists(sha256_of(&file)).map_err(failed("cannot read", &file.shown()))?;
        let found = found.ok_or_else(|| damaged(&file, "this file of the backup is missing"))?;
        if let Some(reason) = mismatch(&found, wanted) {
            return Err(damaged(&file, &reason));
        }
    }
    Ok(())
}

/// Why a file with the SHA-256 `found` is damaged, if it is.
pub(super) fn mismatch(found: &str, wanted: &str) -> Option<String> {
    (found != wanted).then(|| format!("it has SHA-256 {found}, but the backup lists {wanted}"))
}

/// The error for a damaged file of a backup.
pub(super) fn damaged(file: &Location, reason: &str) -> ServerError {
    ServerError::DamagedBackup { file: file.shown(), reason: reason.into() }
}

/// The SHA-256 of a file.
pub(super) fn sha256_of(file: &Location) -> io::Result<String> {
    let mut file = file.open()?.content;
    let (mut context, mut chunk) = (Context::new(&SHA256), vec![0; CHUNK_BYTES]);
    while let count @ 1.. = file.read(&mut chunk)? {
        context.update(&chunk[..count]);
    }
    Ok(hex::encode(context.finish()))
}
