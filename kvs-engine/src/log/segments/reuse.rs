//! Reuses the file of a compacted segment for the output of the next compaction. Overwriting a file takes less I/O than
//! creating a new file and deleting the old one. The file is renamed and gets a new header. If the file can't be
//! reused, it is deleted.
//!
//! Invariant: a file is overwritten only if no reader can see it. All of these conditions must hold:
//! * the durable manifest does not list the file;
//! * no reader or memory map uses the file;
//! * this process created the file;
//! * no backup has linked the file.
//!
//! A link count of one does not prove the last condition. Another process may have opened the backup as a store,
//! deleted the backup's link, and still be reading the file.
//!
//! After a crash, the file has its old or its new name, and the manifest lists neither.

use std::io;

use super::segment::Segment;
use crate::log::format::name_of;
use crate::storage::Storage;
use crate::system::sync::Arc;

/// Renames an obsolete file and writes the header of a new segment to it. If that is not possible, deletes the file.
pub(super) fn reuse(storage: &dyn Storage, log: &str, mut old: Arc<Segment>, id: u64) -> Option<Segment> {
    let old_name = name_of(old.id);
    // Check that the new name is free. Otherwise, the rename could overwrite a user's file.
    let found = storage.open_to_read(&name_of(id));
    let is_taken = !found.is_err_and(|error| error.kind() == io::ErrorKind::NotFound);
    if is_taken || !is_free(&mut old) || storage.rename(&old_name, &name_of(id)).is_err() {
        let _ = storage.remove(&old_name);
        return None;
    }
    let file = Arc::clone(&old.file);
    // Dropping the segment also unmaps the file, which must not be overwritten while it is mapped.
    drop(old);
    Segment::over(file, log, id).inspect_err(|_| drop(storage.remove(&name_of(id)))).ok()
}

/// Whether the file is safe to overwrite, because no reader in any process can access it.
fn is_free(segment: &mut Arc<Segment>) -> bool {
    let is_read = Arc::get_mut(segment).is_none();
    let is_alone = segment.is_own() && segment.file.links().is_ok_and(|links| links == 1);
    !is_read && is_alone
}
