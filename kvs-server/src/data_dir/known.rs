//! Remembers outside of a data directory that its path has had a store. So a disk that is not mounted, or a directory
//! that was deleted, does not become an empty store.
//!
//! Invariants:
//! * a record is written only when its store is ready, so no first start is refused;
//! * a server that has no place for records starts without one.

use std::env::var_os;
use std::fs::DirBuilder;
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use kvs_protocol::names::EngineName;
use serde::{Deserialize, Serialize};

use super::identity::Identity;
use super::{DataDir, small_file};
use crate::error::ServerError;
use crate::settings::Settings;
use kvs_protocol::digest::digest;

/// The environment variable with the directory of the records. It also makes a server on loopback write one.
const STATE_VARIABLE: &str = "KVS_STATE_DIR";
/// The name of a record has this many bytes of the hash of its path.
const HASH_BYTES: usize = 8;
const MAX_BYTES: u64 = 64 * 1024;

/// The content of a record.
#[derive(Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Record {
    data_dir: String,
    /// See [`Identity::node_id`].
    node_id: String,
    is_member: bool,
}

/// The place of the record of one data directory.
pub(crate) struct Known {
    data: PathBuf,
    directory: PathBuf,
    name: String,
}

impl Known {
    /// `None` if the environment names no place outside of the data directory.
    fn of(data: &Path) -> Option<Self> {
        // The path must stay the same when the disk is away, so links are not followed.
        let data: PathBuf = std::path::absolute(data).ok()?.components().collect();
        let directory = state_directory().filter(|directory| !directory.starts_with(&data))?;
        let hash = digest(data.as_os_str().as_encoded_bytes());
        Some(Self { name: format!("{}.json", hex::encode(&hash[..HASH_BYTES])), data, directory })
    }

    /// The place to which a server with these settings writes its record, if it needs one.
    pub(crate) fn to_write(data_dir: &DataDir, settings: &Settings) -> Option<Self> {
        let is_wanted = !settings.addr.ip().is_loopback() || path_in(STATE_VARIABLE).is_some();
        Self::of(&data_dir.path).filter(|known| is_wanted || known.read().is_some())
    }

    /// A record that can't be parsed still says that the path has had a store.
    fn read(&self) -> Option<Record> {
        let text = small_file::read(&self.directory.join(&self.name), MAX_BYTES).ok()??;
        Some(serde_json::from_slice(&text).unwrap_or_default())
    }

    /// Records that the directory has the store with this identity.
    pub(crate) fn remember(&self, identity: &Identity, is_member: bool) {
        let record = Record { data_dir: self.data.display().to_string(), node_id: identity.node_id.clone(), is_member };
        if self.read().as_ref() == Some(&record) {
            return;
        }
        if let Err(error) = self.write(&record) {
            let place = self.directory.display();
            tracing::info!(%error, "cannot write into {place}, so this server will not notice the loss of its data directory");
        }
    }

    fn write(&self, record: &Record) -> io::Result<()> {
        DirBuilder::new().recursive(true).mode(0o700).create(&self.directory)?;
        small_file::write_json(&self.directory, &self.name, record)?;
        small_file::sync_parent(&self.directory)
    }

    fn reset_step(&self) -> String {
        format!("delete {}", self.directory.join(&self.name).display())
    }
}

/// Fails if the directory of a server without replication is empty, although it has had a store.
pub(crate) fn refuse_empty(data_dir: &DataDir, settings: &Settings) -> Result<(), ServerError> {
    if settings.replication.is_some() {
        return Ok(());
    }
    if data_dir.holds_data()? {
        return data_dir.refuse_remains();
    }
    // Without the setting, it was the lost data that chose between these.
    let defaults = EngineName::ALL.iter().map(|engine| PathBuf::from(engine.as_str()));
    let paths = defaults.filter(|_| settings.data_dir.is_none()).chain([data_dir.path.clone()]);
    let Some(known) = paths.filter_map(|path| Known::of(&path)).find(|known| known.read().is_some()) else {
        return Ok(());
    };
    let cause = format!(
        "{} has had a store, and is empty now; mount its disk, or restore a backup into it; to start empty, {}",
        known.data.display(),
        known.reset_step()
    );
    Err(ServerError::io("the store has lost its data", io::Error::other(cause)))
}

/// If a member's directory has had another store than its present one: the step that lets it found an empty group. A
/// member that has started empty has an identity, but has not been ready with it.
#[cfg(feature = "replication")]
pub(crate) fn reset_step_of_member(data_dir: &DataDir, is_first: bool) -> Result<Option<String>, ServerError> {
    let present = Identity::read(&data_dir.path)?.map(|identity| identity.node_id).filter(|_| data_dir.has_store());
    // A single server that joins a new group gives up its own store, unless it is the first member.
    let is_lost = |record: Record| Some(record.node_id) != present && (record.is_member || is_first);
    Ok(Known::of(&data_dir.path).filter(|known| known.read().is_some_and(is_lost)).map(|known| known.reset_step()))
}

fn state_directory() -> Option<PathBuf> {
    let of_user = || path_in("XDG_STATE_HOME").or_else(|| Some(path_in("HOME")?.join(".local/state")));
    path_in(STATE_VARIABLE).or_else(|| Some(of_user()?.join("aryavarth-kvs")))
}

fn path_in(variable: &str) -> Option<PathBuf> {
    std::path::absolute(var_os(variable)?).ok()
}
