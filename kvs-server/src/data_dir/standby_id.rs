//! Keeps the random id by which an archive tells standbys of one name apart. A standby gets it only when it takes over,
//! so a copy of a directory that still follows has another one.

use std::io;
use std::path::Path;

use super::small_file;

/// The file's name in the data directory.
pub(super) const NAME: &str = "standby.json";
/// What an interrupted write of that file leaves.
pub(super) const NEW_NAME: &str = "standby.json.new";
const MAX_BYTES: u64 = 64;

/// Returns the id, which is durable.
#[cfg_attr(not(feature = "replication"), expect(dead_code, reason = "only a standby has an id"))]
pub(super) fn establish(data: &Path) -> io::Result<u64> {
    if let Some(text) = small_file::read(&data.join(NAME), MAX_BYTES)? {
        return Ok(serde_json::from_slice(&text)?);
    }
    let id = kvs_engine::random_id();
    small_file::write_json(data, NAME, &id).map(|()| id)
}
