//! Leaves a group that has lost most of its members, with all data of this member.
//!
//! The command can run beside the server, so it writes an order into a file, which the next start carries out. A crash at any
//! point leaves the order or its result.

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

use crate::home::{FOLDER, NAME};
use crate::leading::Leading;
use crate::log::RaftLog;
use crate::machine;
use crate::state::State;
use crate::store::CurrentStore;

/// The file with the order.
const ORDER: &str = "LEAVE";

/// Makes a member leave its group at its next start. It keeps its data, and can begin a new group.
///
/// # Errors
/// I/O errors, and `NotFound` if the directory does not belong to a member.
pub fn leave_at_next_start(data: &Path) -> io::Result<()> {
    let folder = data.join(FOLDER);
    File::open(folder.join(NAME))?;
    kvs_engine::storage::write_file(&folder.join(ORDER), b"")?.sync_all()?;
    File::open(folder)?.sync_all()
}

/// Carries out the order, if there is one.
pub(crate) async fn leave_if_ordered(
    folder: &Path,
    open_log: impl FnOnce() -> Result<FramedLog>,
    store: &Arc<CurrentStore>,
) -> Result<()> {
    let order = folder.join(ORDER);
    if !order.exists() {
        return Ok(());
    }
    let failed = |error| Error::io(format!("leaving the group of {}", folder.display()), error);
    let facts = store.home.facts();
    if facts.vote().is_some() {
        let log = open_log()?;
        apply_rest(RaftLog::new(log.clone(), Arc::clone(&store.home)), Arc::clone(store)).await.map_err(failed)?;
        machine::sync_store(&store.get())?;
        log.close()?;
        store.home.leave_group(facts.store, store.group()).map_err(failed)?;
        tracing::warn!("this member has left its group, with its data");
    }
    fs::remove_file(order).and_then(|()| File::open(folder)?.sync_all()).map_err(failed)
}

/// Applies all remaining entries, because any of them may have been acknowledged.
async fn apply_rest(mut log: RaftLog, store: Arc<CurrentStore>) -> io::Result<()> {
    let mut state = State::open(store, Arc::new(Leading::default()))?;
    let start = state.applied().map_or(Bound::Unbounded, |last| Bound::Excluded(last.index()));
    let mut entries = pin!(log.entries_stream((start, Bound::Unbounded)).await);
    while let Some(entry) = entries.next().await {
        state.apply_one(&entry?).await?;
    }
    Ok(())
}
