//! Detects and keeps the data of a *diverged* member, which has applied entries that its leader lacks. That happens if a
//! member with an old disk has helped to elect that leader. The diverged member then has the only copy of acknowledged
//! writes. openraft takes the committed entries of all members to be equal, so the check precedes each of its requests.
//!
//! Invariant: no server deletes a directory `raft/diverged-*` once the member has left its data there.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use crate::storage::types::EntryId;

const PREFIX: &str = "diverged-";

/// Whether no log can have both entries. Terms never decrease along a log.
pub(crate) fn contradicts((term, index): EntryId, (other_term, other_index): EntryId) -> bool {
    index <= other_index && term > other_term || index >= other_index && term < other_term
}

/// Links the files of a closed store into a new directory in `raft`, and returns that directory. The store stays
/// complete, so the member `node` can repeat this after a crash.
pub(crate) fn set_aside(store: &Path, raft: &Path, node: u64) -> io::Result<PathBuf> {
    let aside = raft.join(format!("{PREFIX}{node:013x}"));
    if aside.exists() {
        fs::remove_dir_all(&aside)?;
    }
    let directory = kvs_engine::storage::create_directory(&aside, raft)?;
    for entry in fs::read_dir(store)? {
        let name = entry?.file_name();
        let (from, to) = (store.join(&name), aside.join(&name));
        if (name == "MANIFEST" || from.extension().is_some_and(|it| it == "log")) && fs::hard_link(&from, &to).is_err()
        {
            fs::copy(from, &to).and_then(|_| File::open(to)?.sync_all())?;
        }
    }
    directory.sync_all().and_then(|()| File::open(raft)?.sync_all()).map(|()| aside)
}

/// A directory in `raft` with data that was set aside.
pub(crate) fn find(raft: &Path) -> Option<PathBuf> {
    let mut entries = fs::read_dir(raft).ok()?.flatten();
    entries.find(|entry| entry.file_name().to_string_lossy().starts_with(PREFIX)).map(|entry| entry.path())
}

/// Tells the user what to do with such a directory.
pub(crate) fn advice(aside: &Path) -> String {
    format!(
        "{} has acknowledged writes that the group has lost; save them with `kvs-server dump`, and delete that directory",
        aside.display()
    )
}
