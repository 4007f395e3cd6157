//! Writes and deletes single objects of an archive. A file is complete and durable, or absent.

use std::fs;

use kvs_objects::Location;
use kvs_objects::archive::{Item, TimelineId};
use kvs_protocol::archive::Mark;

use super::state::State;
use crate::error::{Error, cannot_write};
use crate::transfer::backup::directory::make_parents;
use crate::transfer::files::{self, fsync, parent_of, write_atomically};

/// Writes an object.
pub(super) fn put(location: &Location, bytes: &[u8]) -> Result<(), Error> {
    let written = match location {
        Location::Local(path) => {
            make_parents(path)?;
            write_atomically(path, bytes).and_then(|()| fsync(parent_of(path)))
        }
        Location::Remote(object) => object.bucket.put(&object.key, bytes),
    };
    // The name differs at each attempt, and the same failure should have the same message.
    written.map_err(|error| cannot_write(location.parent().shown(), &error))
}

/// Writes a mark, and takes note of it.
pub(super) fn put_mark(state: &State, id: TimelineId, mark: Mark) -> Result<(), Error> {
    put(&state.directory(id).mark(&mark), format!("{}\n", serde_json::json!(mark)).as_bytes())?;
    state.add(id, Item::Mark(mark));
    Ok(())
}

/// Deletes some objects of a directory, and the directory if it is empty then.
pub(super) fn delete(directory: &Location, mut names: impl Iterator<Item = String>) -> Result<(), Error> {
    let deleted = match directory {
        Location::Local(path) => {
            names.try_for_each(|name| files::remove(&path.join(name))).map(|()| drop(fs::remove_dir(path)))
        }
        Location::Remote(object) => object.bucket.delete(&names.map(|name| object.key_of(&name)).collect::<Vec<_>>()),
    };
    deleted.map_err(|error| cannot_write(directory.shown(), &error))
}
