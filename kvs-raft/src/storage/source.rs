//! Keeps the origin of a member's data in the file `raft/source.json`, from a restore or `recover` until the member founds
//! its group. The origin then becomes a part of the group's id, so that each member can report it to the archiver.
//!
//! Invariant: the file is durable before the store forgets its former group.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use kvs_engine::storage::{create_directory, write_file};
use kvs_protocol::archive::Founding;

use crate::storage::local_state::DIRECTORY;
use crate::storage::state::Position;
use crate::storage::store::CurrentStore;

const NAME: &str = "source.json";
/// The file that a restore leaves in a data directory.
const RESTORED_NAME: &str = "restored.json";

/// Records that the data in a restored directory takes the place of a group's data.
///
/// # Errors
/// I/O errors.
pub fn record_replaced(data: &Path, group: u64) -> io::Result<()> {
    create_directory(&data.join(DIRECTORY), data)?;
    write(data, &Founding { replaced: Some(group), ..Founding::default() })
}

/// Like [`record_replaced`], for a repaired directory.
pub(crate) fn record_repaired(data: &Path, replaced: Option<u64>) -> io::Result<()> {
    create_directory(&data.join(DIRECTORY), data)?;
    write(data, &Founding { replaced, is_restored: true, ..Founding::default() })
}

/// Records the last entry that a store has of its former group, if it had one.
pub(crate) fn record_parent(store: &CurrentStore) -> io::Result<()> {
    let position = Position::of(&store.get()).map_err(io::Error::other)?;
    let Some((group, position)) = store.group().zip(position) else { return Ok(()) };
    let number = group.own_number().parse().ok();
    let recovered = number.filter(|_| store.local.metadata().former_group == Some(group));
    let (parent, known) = (number.map(|number| (number, position.index, position.at)), read(&store.data));
    let is_restored = known.is_restored || recovered.is_some();
    write(&store.data, &Founding { parent, replaced: recovered.or(known.replaced), is_restored, ..known })
}

/// How a group begins that is founded on this store now.
pub(crate) fn founding(store: &CurrentStore) -> Founding {
    let (known, at) = (read(&store.data), store.options.clock.machine_time());
    let is_restored = known.is_restored || store.data.join(RESTORED_NAME).exists();
    Founding { at, is_restored, has_keys: store.has_keys(), ..known }
}

/// Deletes the file. If that fails, the next `recover` replaces it.
pub(crate) fn forget(data: &Path) {
    let _ = fs::remove_file(data.join(DIRECTORY).join(NAME));
}

/// A missing or damaged file says nothing about the origin.
fn read(data: &Path) -> Founding {
    serde_json::from_slice(&fs::read(data.join(DIRECTORY).join(NAME)).unwrap_or_default()).unwrap_or_default()
}

fn write(data: &Path, source: &Founding) -> io::Result<()> {
    let directory = data.join(DIRECTORY);
    write_file(&directory.join(NAME), &serde_json::to_vec(source)?)?.sync_all()?;
    File::open(directory)?.sync_all()
}
