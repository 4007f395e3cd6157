//! Lets a member leave a group that has lost its majority. The member keeps all its data.
//!
//! The command `recover` can run while the server runs, so it only writes a marker file. The member leaves at its next
//! start. After a crash at any point, either the marker still exists or the member has left.

use std::fs::{self, File};
use std::io;
use std::ops::Bound;
use std::path::Path;
use std::pin::pin;
use std::sync::Arc;

use futures::StreamExt as _;
use kvs_engine::log::FramedLog;
use kvs_engine::{Error, Result};
use openraft::RaftLogReader as _;

use crate::base::group_id::GroupId;
use crate::base::platform;
use crate::storage::local_state::{DIRECTORY, LocalState, Metadata};
use crate::storage::log::RaftLog;
use crate::storage::state::{Position, State};
use crate::storage::store::{CurrentStore, stores_on_disk};
use crate::storage::types::Vote;

/// The name of the marker file.
const LEAVE_MARKER: &str = "LEAVE";

/// Makes a member leave its group at its next start. The member keeps its data, and can found a new group.
///
/// # Errors
/// I/O errors, and `NotFound` if the directory does not have the data of a group.
pub fn leave_at_next_start(data: &Path) -> io::Result<()> {
    let directory = data.join(DIRECTORY);
    match Metadata::read(&directory) {
        Ok(metadata) if metadata.as_ref().is_some_and(Metadata::has_group_data) => {}
        Ok(_) => return Err(io::ErrorKind::NotFound.into()),
        Err(error) if error.kind() == io::ErrorKind::InvalidData => drop(only_store(data)?),
        Err(error) => return Err(error),
    }
    kvs_engine::storage::write_file(&directory.join(LEAVE_MARKER), b"")?.sync_all()?;
    File::open(directory)?.sync_all()
}

/// Whether the member in a data directory has found damage, and has not received a new copy yet.
#[must_use]
pub fn has_found_damage(data: &Path) -> bool {
    LocalState::new(data.join(DIRECTORY), None).damaged.is_set()
}

/// Makes a restored directory that of a member which founds a new group at its next start, even if it has no keys.
///
/// # Errors
/// I/O errors.
pub fn found_at_next_start(data: &Path) -> io::Result<()> {
    found_in_place_of(data, GroupId::unused())
}

/// Like [`found_at_next_start`], for a group that replaces `former`.
pub(super) fn found_in_place_of(data: &Path, former: GroupId) -> io::Result<()> {
    let directory = data.join(DIRECTORY);
    if !directory.exists() {
        kvs_engine::storage::create_directory(&directory, data)?;
    }
    LocalState::new(directory, None).leave_group(None, Some(former))?;
    File::open(data)?.sync_all()
}

/// The store of a member whose `member.json` is damaged.
pub(super) fn only_store(data: &Path) -> io::Result<Option<String>> {
    match &stores_on_disk(data, &data.join(DIRECTORY))[..] {
        [] => Err(io::ErrorKind::NotFound.into()),
        [store] => Ok(store.clone()),
        _ => Err(io::Error::other("member.json is damaged, and there are several stores; move all but one away")),
    }
}

/// Whether the marker file exists in a data directory.
pub(crate) fn is_requested(data: &Path) -> bool {
    data.join(DIRECTORY).join(LEAVE_MARKER).exists()
}

/// Replaces a damaged `member.json` by one with which the member can leave its group.
pub(crate) fn replace_metadata(data: &Path, local: &LocalState) -> io::Result<()> {
    let store = only_store(data)?;
    // The vote keeps the log until it is applied. The member is outdated until it has left, because it has forgotten
    // its real vote.
    local.change(|metadata| {
        (metadata.store, metadata.is_outdated) = (store, true);
        metadata.set_vote(&Vote::new(1, metadata.node));
    })
}

/// If the marker file exists, applies the rest of the log to the store, leaves the group, and deletes the marker.
/// Fails for a sealed group.
pub(crate) async fn leave_if_requested(
    directory: &Path,
    open_log: impl FnOnce() -> Result<FramedLog>,
    store: &Arc<CurrentStore>,
) -> Result<()> {
    let marker = directory.join(LEAVE_MARKER);
    if !marker.exists() {
        return Ok(());
    }
    let failed = |error| Error::io(format!("leaving the group of {}", directory.display()), error);
    let metadata = store.local.metadata();
    if metadata.vote().is_some() {
        let log = open_log()?;
        let entries = RaftLog::new(log.clone(), Arc::clone(&store.local), Arc::default());
        apply_rest(entries, Arc::clone(store)).await.map_err(failed)?;
        platform::sync_store(&store.get())?;
        log.close()?;
        if let Some(seal) = Position::of(&store.get())?.and_then(|position| position.seal) {
            return Err(failed(io::Error::other(format!(
                "the store was handed over to {}, and a new group would accept writes beside that store; delete {}",
                seal.to,
                marker.display()
            ))));
        }
        store.local.leave_group(metadata.store, store.group()).map_err(failed)?;
        tracing::warn!("this member has left its group, with its data");
    }
    fs::remove_file(marker).and_then(|()| File::open(directory)?.sync_all()).map_err(failed)
}

/// Applies all log entries that the store does not contain yet. This includes entries that are not marked as committed,
/// because the old leader may have acknowledged them to a client.
pub(super) async fn apply_rest(mut log: RaftLog, store: Arc<CurrentStore>) -> io::Result<()> {
    let mut state = State::open(store, Arc::default())?;
    let start = state.applied().map_or(Bound::Unbounded, |last| Bound::Excluded(last.index()));
    let mut entries = pin!(log.entries_stream((start, Bound::Unbounded)).await);
    while let Some(entry) = entries.next().await {
        state.apply_first(&[entry?]).await?;
    }
    Ok(())
}
