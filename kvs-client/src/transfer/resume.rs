//! Saves the progress of an import or export in a checkpoint file beside the data file, so that `--resume` can continue
//! from that point. The checkpoint file is `<data file>.resume`, and is deleted when the transfer is complete.
//!
//! Invariants: the checkpoint records only completed work, and the work after the checkpoint is safe to repeat. The
//! checkpoint file is complete or absent, even after a crash. A checkpoint is refused if it belongs to another store or
//! if the data changed after the checkpoint was written.

use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use kvs_protocol::secrets::without_input;
use serde::{Deserialize, Serialize};

use crate::error::{Error, cannot_read, cannot_write};
use crate::transfer::files;
use crate::transfer::write_mark::WriteMark;

/// The interval between checkpoints, which limits the work that a killed run must repeat.
const INTERVAL: Duration = Duration::from_secs(1);
/// The maximum size of a checkpoint file, in bytes.
const MAX_BYTES: u64 = 1024 * 1024;

/// The completed work.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct State {
    /// `import` or `export`, with all options that must be the same in the next run.
    pub(crate) what: String,
    /// The name of the store, for use in error messages.
    pub(crate) place: String,
    /// The id of the store. The name alone is not enough, because it can later refer to another store. `None` for
    /// servers that do not report an id.
    #[serde(default)]
    pub(crate) store_id: Option<String>,
    /// The completed part of the data file, in bytes.
    pub(crate) bytes: u64,
    /// The completed part of the data file, in lines.
    pub(crate) lines: u64,
    /// Import: the CRC-32C of the completed part.
    pub(crate) checksum: Option<u32>,
    /// Export: the cursor of the next page.
    pub(crate) cursor: Option<String>,
    /// Export: the database of the next page.
    #[serde(default)]
    pub(crate) database: u8,
    /// Export: whether the strings of that database are complete, so that the cursor is that of its collections.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) collections: bool,
    /// Export: the writes of the store before the first page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) mark: Option<WriteMark>,
    /// Export: the number of keys in the completed part that have lost their expiry.
    #[serde(default)]
    pub(crate) expiring: u64,
    /// Export: the number of JSON lines in the completed part, from its marked first line on.
    #[serde(default)]
    pub(crate) json_lines: u64,
}

/// A checkpoint and its file.
pub(crate) struct Checkpoint {
    pub(crate) path: PathBuf,
    written: Instant,
    pub(crate) state: State,
}

impl Checkpoint {
    /// The path of a data file's checkpoint.
    pub(crate) fn path_beside(data: &Path) -> PathBuf {
        files::with_suffix(data, ".resume")
    }

    /// Loads the checkpoint that an earlier run left beside the file `data`. If there is none, returns a checkpoint
    /// with no progress.
    pub(crate) fn open(data: &Path, what: String, place: String, store_id: Option<String>) -> Result<Self, Error> {
        let path = Self::path_beside(data);
        let first = State {
            what,
            place,
            store_id,
            bytes: 0,
            lines: 0,
            checksum: None,
            cursor: None,
            database: 0,
            collections: false,
            mark: None,
            expiring: 0,
            json_lines: 0,
        };
        let state = match read(&path)? {
            Some(found) => check_same_work(&path, found, first)?,
            None => first,
        };
        Ok(Self { path, written: Instant::now(), state })
    }

    /// Whether the next checkpoint is due.
    pub(crate) fn is_due(&self) -> bool {
        self.written.elapsed() >= INTERVAL
    }

    /// Writes the current state to the checkpoint file, atomically.
    pub(crate) fn write(&mut self) -> Result<(), Error> {
        self.written = Instant::now();
        let text = serde_json::to_string(&self.state).expect("numbers and text have a JSON form") + "\n";
        files::write_atomically(&self.path, text.as_bytes()).map_err(|error| cannot_write(&self.path, &error))
    }

    /// Deletes the checkpoint file. Call this after all work is done.
    pub(crate) fn remove(&self) -> Result<(), Error> {
        files::remove(&self.path).map_err(|error| {
            Error::Data(format!(
                "the transfer is complete, but cannot remove {}: {error}; remove it yourself",
                self.path.display()
            ))
        })
    }
}

/// The flag `--db`, as the end of [`State::what`]; empty without the flag.
pub(crate) fn database_flag(chosen: Option<u8>) -> String {
    chosen.map(|database| format!(" --db {database}")).unwrap_or_default()
}

fn read(path: &Path) -> Result<Option<State>, Error> {
    match files::read_at_most(path, MAX_BYTES) {
        Ok(text) => serde_json::from_slice(&text).map(Some).map_err(|error| {
            let name = path.display();
            let error = without_input(&error);
            Error::Data(format!("{name} is not a checkpoint of this program: {error}; remove {name} to start again"))
        }),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(cannot_read(path, &error)),
    }
}

/// Checks that the earlier run (`found`) had the same command, options and store as this run (`first`).
fn check_same_work(path: &Path, found: State, first: State) -> Result<State, Error> {
    let name = path.display();
    let State { what, place, store_id, .. } = first;
    if found.what != what || found.place != place {
        return Err(Error::Data(format!(
            "{name} belongs to another run: {}, {} (this is {what}, {place}); continue that one, or remove \
             {name} to start again",
            found.what, found.place
        )));
    }
    match (&found.store_id, &store_id) {
        (Some(before), Some(now)) if before != now => Err(Error::Data(format!(
            "{name} belongs to another store: {place} has the id {now}, and had {before}; remove {name} to start again"
        ))),
        _ => Ok(State { store_id: store_id.or(found.store_id), ..found }),
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn open(directory: &Path, what: &str, place: &str, id: Option<&str>) -> Result<Checkpoint, String> {
        let opened = Checkpoint::open(&directory.join("data"), what.into(), place.into(), id.map(str::to_owned));
        opened.map_err(|error| error.to_string())
    }

    #[test]
    fn a_checkpoint_is_read_back_and_removed() {
        let directory = tempfile::tempdir().unwrap();
        let mut checkpoint = open(directory.path(), "import jsonl", "here", Some("a")).unwrap();
        (checkpoint.state.bytes, checkpoint.state.lines, checkpoint.state.checksum) = (10, 2, Some(30));
        checkpoint.write().unwrap();
        assert_eq!(open(directory.path(), "import jsonl", "here", Some("a")).unwrap().state, checkpoint.state);
        for (what, place, id, words) in [
            ("import csv", "here", "a", "import csv"),
            ("import jsonl", "there", "a", "there"),
            ("import jsonl", "here", "b", "id b"),
        ] {
            let error = open(directory.path(), what, place, Some(id)).err().unwrap();
            assert!(error.contains(words) && error.contains("data.resume"), "{error}");
        }
        checkpoint.remove().unwrap();
        checkpoint.remove().unwrap();
        assert_eq!(open(directory.path(), "import jsonl", "here", None).unwrap().state.bytes, 0);
    }

    #[test]
    fn a_damaged_checkpoint_is_refused() {
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join("data.resume"), "{").unwrap();
        let error = open(directory.path(), "import jsonl", "here", None).err().unwrap();
        assert!(error.contains("checkpoint") && error.contains("data.resume"), "{error}");
    }
}
