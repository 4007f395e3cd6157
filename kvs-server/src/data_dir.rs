//! Chooses the data directory and its engine, before the store is opened or any file is written. The submodules manage
//! the server's own small files in that directory, monitor its volume, and restore or replace the directory.
//!
//! Invariant: the server refuses to start if it would create an empty store next to the data of another engine.

mod checksums;
mod choice;
mod download;
pub(crate) mod identity;
pub(crate) mod in_place;
pub(crate) mod known;
pub(crate) mod last_failure;
#[cfg(feature = "replication")]
pub(crate) mod last_writes;
pub(crate) mod notifications;
mod other_writer;
pub(crate) mod own_archive;
pub(crate) mod parts;
pub(crate) mod replaced;
pub(crate) mod replay;
pub(crate) mod restored;
#[cfg(feature = "replication")]
mod seal;
mod selected;
pub(crate) mod set_aside;
mod small_file;
#[cfg(feature = "replication")]
mod standby;
mod standby_id;
pub(crate) mod standby_status;
mod swap;
pub(crate) mod volume;
mod wanted_keys;

use std::path::{Path, PathBuf};

use kvs_engine::KvStore;
use kvs_objects::Location;
use kvs_objects::shards::{LIST_NAME, PartList};
use kvs_protocol::names::EngineName;

use crate::error::ServerError;
use crate::settings::Settings;

use identity::Identity;
use swap::MEMBER_FILE;

/// A data directory and the engine that opens it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct DataDir {
    /// The directory; it may not exist yet.
    pub(crate) path: PathBuf,
    /// The engine.
    pub(crate) engine: EngineName,
}

impl DataDir {
    /// Chooses the data directory and its engine from the settings and from the existing data.
    ///
    /// # Errors
    /// * [`ServerError::Configuration`] if data of both engines exists and the settings do not select an engine;
    /// * [`ServerError::WrongEngine`], [`ServerError::ForeignVolume`] and [`ServerError::Io`].
    pub(crate) fn choose(settings: &Settings) -> Result<Self, ServerError> {
        let directory = Self::locate(settings)?;
        // A member of a replicated store must not be opened without replication. Its directory could lack the group's
        // newest writes, and new writes to it would never reach the group.
        if settings.replication.is_none() {
            directory.refuse_member("start it with --replication-members, and send requests to the running store")?;
        }
        if directory.has_parts() {
            return Err(ServerError::Configuration(format!(
                "{} is a backup of several shards; `restore` each of them with --shard, or read one part, such as shard-0",
                directory.path.display()
            )));
        }
        swap::refuse_interrupted(&directory.path)?;
        if let Some(identity) = Identity::read(&directory.path)? {
            identity.check_store(&directory.path, settings.store.as_deref())?;
        }
        Ok(directory)
    }

    /// Like [`choose`](Self::choose), but does not check whether the directory may be opened.
    pub(crate) fn locate(settings: &Settings) -> Result<Self, ServerError> {
        match &settings.data_dir {
            Some(path) => Self::named(path.clone(), settings.engine),
            None => Self::in_parent(Path::new("."), settings.engine),
        }
    }

    /// Whether the directory belongs to a member of a replicated store.
    pub(crate) fn is_member(&self) -> bool {
        self.path.join(MEMBER_FILE).exists()
    }

    /// Fails with `advice` if the directory belongs to a member of a replicated store.
    pub(crate) fn refuse_member(&self, advice: &str) -> Result<(), ServerError> {
        if !self.is_member() {
            return Ok(());
        }
        let place = self.path.display();
        Err(ServerError::Configuration(format!("{place} belongs to a member of a replicated store; {advice}")))
    }

    /// Whether the directory contains data.
    ///
    /// # Errors
    /// [`ServerError::Io`].
    pub(crate) fn holds_data(&self) -> Result<bool, ServerError> {
        Ok(engine_of(&self.path)?.is_some())
    }

    /// Whether the directory has the files of its engine or of a member, and not only an identity.
    pub(crate) fn has_store(&self) -> bool {
        match self.engine {
            EngineName::Kvs => swap::has_data(&self.path),
            EngineName::Sled => self.path.join("db").exists(),
        }
    }

    /// Fails if the directory has the identity of a store, but not its data.
    pub(crate) fn refuse_remains(&self) -> Result<(), ServerError> {
        let identity = self.path.join(identity::IDENTITY_NAME);
        if self.has_store() || !identity.exists() {
            return Ok(());
        }
        let cause = format!(
            "the files of the engine {} are missing in {}; put them back, or restore a backup; to start empty, move that \
             directory away",
            self.engine,
            self.path.display()
        );
        Err(ServerError::io("the store has lost its data", std::io::Error::other(cause)))
    }

    /// Fails if the directory of a KvsStore that has had data is empty.
    pub(crate) fn refuse_empty(&self) -> Result<(), ServerError> {
        if self.holds_data()? {
            return Ok(());
        }
        let cause = format!(
            "{} is empty; if its volume was retained, bind it again: see docs/operator.md#start-a-store-on-retained-volumes; \
             if it has a backup, run kubectl kvs restore STORE --in-place; or start empty: delete the KvsStore, and apply \
             it again",
            self.path.display()
        );
        Err(ServerError::io("the store has lost its data", std::io::Error::other(cause)))
    }

    /// Whether the directory is a backup that has not been opened as a store. A subdirectory named `BACKUP` does not
    /// make it a backup.
    pub(crate) fn is_backup(&self) -> bool {
        self.engine == EngineName::Kvs && self.path.join(LIST_NAME).is_file()
    }

    /// Whether the directory is a backup of several shards, which may be damaged.
    pub(crate) fn has_parts(&self) -> bool {
        let list = PartList::of(&Location::Local(self.path.clone()));
        list.map_or_else(|error| error.kind() == std::io::ErrorKind::InvalidData, |list| list.is_some())
    }

    /// Uses the configured directory, and detects the engine from the data in it. A configured engine (`wanted`) must
    /// match the detected one.
    fn named(path: PathBuf, wanted: Option<EngineName>) -> Result<Self, ServerError> {
        let found = engine_of(&path)?;
        match (found, wanted) {
            (Some(found), Some(wanted)) if found != wanted => {
                Err(ServerError::WrongEngine { folder: path, found, wanted })
            }
            _ => Ok(Self { path, engine: found.or(wanted).unwrap_or_default() }),
        }
    }

    /// Uses `./kvs` or `./sled` in the current directory, if no data directory is configured.
    fn in_parent(parent: &Path, wanted: Option<EngineName>) -> Result<Self, ServerError> {
        let mut holding = Vec::new();
        for engine in EngineName::ALL {
            holding.extend(engine_of(&parent.join(engine.as_str()))?.map(|_| *engine));
        }
        let name = match (wanted, holding.as_slice()) {
            (Some(wanted), _) if holding.contains(&wanted) => wanted,
            (_, []) => wanted.unwrap_or_default(),
            (None, [found]) => *found,
            (Some(wanted), &[found]) => {
                return Err(ServerError::WrongEngine { folder: parent.join(found.as_str()), found, wanted });
            }
            _ => {
                return Err(ServerError::Configuration(
                    "./kvs and ./sled contain data; choose one with --engine".into(),
                ));
            }
        };
        Self::named(parent.join(name.as_str()), wanted.or(Some(name)))
    }
}

/// The engine whose data is in a directory, if there is any.
fn engine_of(directory: &Path) -> Result<Option<EngineName>, ServerError> {
    if let Some(identity) = Identity::read(directory)? {
        return Ok(Some(identity.engine));
    }
    // A directory that the engine library wrote directly has no identity file, so detect the engine from its files.
    if KvStore::is_in(directory) {
        return Ok(Some(EngineName::Kvs));
    }
    if directory.join("conf").exists() && directory.join("db").exists() {
        return Ok(Some(EngineName::Sled));
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn choose(parent: &Path, wanted: Option<EngineName>) -> Result<EngineName, String> {
        DataDir::in_parent(parent, wanted).map(|directory| directory.engine).map_err(|error| error.to_string())
    }

    fn put_kvs(parent: &Path) {
        fs::create_dir_all(parent.join("kvs")).unwrap();
        fs::write(parent.join("kvs/MANIFEST"), "").unwrap();
    }

    fn put_sled(parent: &Path) {
        fs::create_dir_all(parent.join("sled")).unwrap();
        fs::write(parent.join("sled/conf"), "").unwrap();
        fs::write(parent.join("sled/db"), "").unwrap();
    }

    #[test]
    fn fifo_in_place_of_a_file_does_not_block() {
        let directory = tempfile::tempdir().unwrap();
        let pipes = ["identity.json", "identity.json.new", "last-failure.json"];
        let made = std::process::Command::new("mkfifo").args(pipes).current_dir(directory.path()).status().unwrap();
        assert!(made.success());
        let error = Identity::read(directory.path()).unwrap_err().to_string();
        assert!(error.contains("identity.json") && error.contains("move it away"), "{error}");
        fs::remove_file(directory.path().join("identity.json")).unwrap();
        let error = Identity::establish(directory.path(), EngineName::Kvs, None).unwrap_err().to_string();
        assert!(error.contains("move it away"), "{error}");
        last_failure::LastFailure::write(directory.path(), "the write fails without blocking");
        assert_eq!(last_failure::LastFailure::read(directory.path()), None);
    }

    #[test]
    fn existing_data_selects_the_engine() {
        let here = tempfile::tempdir().unwrap();
        assert_eq!(choose(here.path(), None), Ok(EngineName::Kvs));
        assert_eq!(choose(here.path(), Some(EngineName::Sled)), Ok(EngineName::Sled));
        fs::create_dir(here.path().join("kvs")).unwrap();
        assert_eq!(
            choose(here.path(), Some(EngineName::Sled)),
            Ok(EngineName::Sled),
            "an empty directory contains no data"
        );

        put_sled(here.path());
        assert_eq!(choose(here.path(), None), Ok(EngineName::Sled));
        let refusal = choose(here.path(), Some(EngineName::Kvs)).unwrap_err();
        assert!(refusal.contains("--engine sled") && refusal.contains("--data-dir"), "{refusal}");

        put_kvs(here.path());
        let refusal = choose(here.path(), None).unwrap_err();
        assert!(["./kvs", "./sled", "--engine"].iter().all(|name| refusal.contains(name)), "{refusal}");
        assert_eq!(choose(here.path(), Some(EngineName::Kvs)), Ok(EngineName::Kvs));
        assert_eq!(choose(here.path(), Some(EngineName::Sled)), Ok(EngineName::Sled));
    }

    #[test]
    fn configured_directory_uses_the_engine_that_wrote_it() {
        let here = tempfile::tempdir().unwrap();
        put_sled(here.path());
        let directory = here.path().join("sled");
        assert_eq!(DataDir::named(directory.clone(), None).unwrap().engine, EngineName::Sled);
        let refusal = DataDir::named(directory, Some(EngineName::Kvs)).unwrap_err();
        assert!(matches!(refusal, ServerError::WrongEngine { found: EngineName::Sled, .. }), "{refusal}");
    }
}
