//! Sends and receives copies of a store.
//!
//! A transfer may take as long as it needs, but both ends give up if one part takes too long.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::FileExt as _;
use std::sync::Arc;
use std::time::Duration;

use kvs_engine::Error;
use kvs_engine::storage::write_file;
use openraft::alias::SnapshotMetaOf;
use openraft::raft::SnapshotResponse;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _};

use super::connection::{Connection, receive, unexpected};
use super::{Request, Response, write_line};
use crate::machine::blocking;
use crate::snapshot::Snapshot;
use crate::store::{CurrentStore, Temporary};
use crate::tasks::timeout;
use crate::types::{Types, Vote};

/// How long one part may take.
const PATIENCE: Duration = Duration::from_secs(10);
/// How long the other member may take to open the copy.
const OPENING_PATIENCE: Duration = Duration::from_secs(600);
const PART_BYTES: usize = 256 * 1024;

/// Copies the store, and sends the copy.
pub(super) async fn send_snapshot(
    connection: Connection,
    vote: Vote,
    meta: SnapshotMetaOf<Types>,
    snapshot: Snapshot,
) -> io::Result<SnapshotResponse<Types>> {
    let folder = snapshot.into_folder().await?;
    let mut files = Vec::new();
    for entry in fs::read_dir(folder.path())? {
        let entry = entry?;
        files.push((entry.file_name().to_string_lossy().into_owned(), entry.metadata()?.len()));
    }
    let (mut reader, mut writer) = connection.split();
    write_line(&mut writer, &Request::Snapshot { vote, meta, files: files.clone() }).await?;
    for (name, bytes) in &files {
        let file = Arc::new(File::open(folder.path().join(name))?);
        for (offset, mut part) in parts(*bytes) {
            let file = Arc::clone(&file);
            let part = blocking(move || file.read_exact_at(&mut part, offset).map(|()| part)).await?;
            timeout(PATIENCE, writer.write_all(&part)).await??;
        }
    }
    timeout(PATIENCE, writer.flush()).await??;
    match timeout(OPENING_PATIENCE, receive(&mut reader, &mut Vec::new())).await?? {
        Response::Snapshot(response) => Ok(response),
        other => Err(unexpected(other)),
    }
}

/// Receives the files of a copy into a new directory.
pub(super) async fn receive_files(
    reader: &mut (impl AsyncRead + Send + Unpin),
    files: &[(String, u64)],
    store: &CurrentStore,
) -> io::Result<Temporary> {
    let (bytes, free_bytes) = (files.iter().map(|(_, bytes)| bytes).sum::<u64>(), store.home.free_bytes());
    if bytes > free_bytes {
        let cause = format!("a copy of the store needs {bytes} bytes, and {free_bytes} are free");
        let error = || io::Error::new(io::ErrorKind::StorageFull, cause.as_str());
        if store.group().is_some() {
            // The outdated store makes room.
            store.home.ask_for_rebuild();
        }
        store.home.fail(Error::io("catching up with the leader", error()));
        return Err(error());
    }
    let folder = store.new_folder()?;
    for (name, bytes) in files {
        if name.contains('/') || name.starts_with('.') {
            return Err(io::Error::new(io::ErrorKind::InvalidData, format!("a file can't have the name {name}")));
        }
        let mut file = write_file(&folder.path().join(name), &[])?;
        for (_, mut part) in parts(*bytes) {
            timeout(PATIENCE, reader.read_exact(&mut part)).await??;
            file = blocking(move || file.write_all(&part).map(|()| file)).await?;
        }
        blocking(move || file.sync_all()).await?;
    }
    let names = File::open(folder.path())?;
    blocking(move || names.sync_all()).await?;
    Ok(folder)
}

/// The offset of each part of a file, and a buffer of its length.
fn parts(bytes: u64) -> impl Iterator<Item = (u64, Vec<u8>)> {
    let length = move |offset: u64| usize::try_from(bytes - offset).map_or(PART_BYTES, |left| left.min(PART_BYTES));
    (0..bytes).step_by(PART_BYTES).map(move |offset| (offset, vec![0; length(offset)]))
}
