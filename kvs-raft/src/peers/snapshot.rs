//! Sends and receives snapshots, which are copies of the files of a store. The receiver verifies and indexes
//! each file as it arrives, and keeps the copy in a temporary directory inside `raft`.
//!
//! A transfer has no overall timeout, but both ends abort it if one chunk times out. The sender also aborts it if
//! writes need the space that the copy holds. openraft then starts another transfer.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use kvs_engine::backup::Incoming;
use kvs_engine::{Error, Progress};
use openraft::alias::SnapshotMetaOf;
use openraft::raft::SnapshotResponse;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _};

use super::connection::{Connection, unexpected};
use super::{Request, Response};
use crate::base::lock::Lock as _;
use crate::base::platform::blocking;
use crate::base::tasks::{sleep, timeout};
use crate::base::timing::allowance;
use crate::storage::snapshot::Snapshot;
use crate::storage::store::{CurrentStore, TemporaryDirectory};
use crate::storage::types::{Types, Vote};

/// Timeout for sending or receiving one chunk of a file.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for the receiver to open the snapshot as its store, in addition to an allowance for its size.
const OPENING_TIMEOUT: Duration = Duration::from_secs(600);
const CHUNK_BYTES: usize = 256 * 1024;

/// Copies the store, and sends the copy.
pub(super) async fn send_snapshot(
    mut connection: Connection,
    vote: Vote,
    meta: SnapshotMetaOf<Types>,
    snapshot: Snapshot,
) -> io::Result<SnapshotResponse<Types>> {
    let copy = Arc::new(snapshot.into_outgoing().await?);
    connection.send(&Request::Snapshot { vote, meta, files: copy.files().to_vec() }).await?;
    for (position, (_, bytes)) in copy.files().iter().enumerate() {
        for (offset, mut chunk) in chunks(*bytes) {
            let copy = Arc::clone(&copy);
            let read = move || copy.read(position, offset, &mut chunk).map(|()| chunk);
            let chunk = blocking(read).await?;
            timeout(TIMEOUT, connection.writer.write_all(&chunk)).await??;
        }
    }
    timeout(TIMEOUT, connection.writer.flush()).await??;
    let bytes = usize::try_from(total_bytes(copy.files())).unwrap_or(usize::MAX);
    match timeout(OPENING_TIMEOUT + allowance(bytes), connection.receive()).await?? {
        Response::Snapshot(response) => Ok(response),
        other => Err(unexpected(other)),
    }
}

/// Receives the files of a snapshot into a new directory. If they don't fit on the disk, this member stops with a fatal
/// error, and requests a rebuild if it has an outdated store. If it has only data that was set aside, it waits for room.
pub(crate) async fn receive_files(
    reader: &mut (impl AsyncRead + Send + Unpin),
    files: &[(String, u64)],
    store: &CurrentStore,
) -> io::Result<TemporaryDirectory> {
    let (bytes, free_bytes) = (total_bytes(files), store.local.free_bytes());
    if bytes > free_bytes {
        let cause = format!(
            "a copy of the store needs {bytes} bytes, and {free_bytes} are free; if that repeats, enlarge this volume"
        );
        let error = || io::Error::new(io::ErrorKind::StorageFull, cause.as_str());
        if store.group().is_some() {
            // A rebuild deletes the outdated store at the next start, and so frees space for the snapshot.
            store.local.request_rebuild();
        } else if store.local.data_aside.locked().is_some() {
            if store.local.lack_of_room.locked().replace(cause.clone()).is_none() {
                tracing::error!(cause, "this member has no room for a copy beside the data that it has set aside");
            }
            // The leader flushes its store and reads a part of it for each attempt.
            sleep(TIMEOUT).await;
            return Err(error());
        }
        store.local.fail(Error::io("catching up with the leader", error()));
        return Err(error());
    }
    *store.local.lack_of_room.locked() = None;
    let directory = store.new_directory()?;
    let mut incoming = Incoming::begin(directory.path(), bytes).map_err(io::Error::other)?;
    let progress = Progress::new("receiving a copy of the store", bytes);
    for (name, bytes) in files {
        let (name, content) = (name.clone(), receive_file(reader, name, *bytes).await?);
        incoming = blocking(move || incoming.add(&name, &content).map(|()| incoming).map_err(io::Error::other)).await?;
        progress.add(*bytes);
    }
    blocking(move || incoming.finish().map_err(io::Error::other)).await?;
    Ok(directory)
}

async fn receive_file(reader: &mut (impl AsyncRead + Send + Unpin), name: &str, bytes: u64) -> io::Result<Vec<u8>> {
    let invalid = |cause| io::Error::new(io::ErrorKind::InvalidData, cause);
    if name.contains('/') || name.starts_with('.') {
        return Err(invalid(format!("a file can't have the name {name}")));
    }
    let length = usize::try_from(bytes).ok().filter(|_| bytes <= Incoming::MAX_FILE_BYTES);
    let mut content = vec![0; length.ok_or_else(|| invalid(format!("the file {name} can't have {bytes} bytes")))?];
    for chunk in content.chunks_mut(CHUNK_BYTES) {
        timeout(TIMEOUT, reader.read_exact(chunk)).await??;
    }
    Ok(content)
}

fn total_bytes(files: &[(String, u64)]) -> u64 {
    files.iter().map(|(_, bytes)| bytes).sum()
}

/// Splits a file of `bytes` bytes into chunks. Yields the offset of each chunk and a buffer of the chunk's length.
fn chunks(bytes: u64) -> impl Iterator<Item = (u64, Vec<u8>)> {
    let length = move |offset: u64| usize::try_from(bytes - offset).map_or(CHUNK_BYTES, |left| left.min(CHUNK_BYTES));
    (0..bytes).step_by(CHUNK_BYTES).map(move |offset| (offset, vec![0; length(offset)]))
}
