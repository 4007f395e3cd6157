//! Reads and writes the `Identity` of a data directory, which names the store that owns the data. The identity is a
//! small file next to the engine's files, and is durable before the server accepts requests.
//!
//! ```text
//! identity.json  {"version":1,"engine":"kvs","store":"default/quickstart","storeId":"..32 hex..","nodeId":"..32 hex.."}
//! ```
//!
//! Invariants:
//! * the ids are random and never change, so that a volume is recognized in any pod;
//! * the file is replaced atomically (write, fsync, rename, fsync of the directory), and only while this process has
//!   the engine's lock.

use std::io;
use std::path::Path;

use kvs_protocol::names::EngineName;
use serde::{Deserialize, Serialize};

use super::small_file::{self, failed};
use crate::error::ServerError;

/// The file's name in the data directory.
pub(crate) const IDENTITY_NAME: &str = "identity.json";
/// The version of the format that this program writes, and the only one that it reads.
const VERSION: u32 = 1;
/// Maximum size of the file, in bytes. A longer file is treated as damaged.
const MAX_BYTES: u64 = 64 * 1024;
/// Size of a random id in bytes. The file stores each byte as two hexadecimal digits.
const ID_BYTES: usize = 16;

/// Identifies the store and the member that own a data directory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct Identity {
    version: u32,
    /// The engine that wrote the data.
    pub(crate) engine: EngineName,
    /// The `namespace/name` of the store. It is `None` until a server with the setting `store` opens the directory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) store: Option<String>,
    /// A random id of the data. A member of a replicated store reports the id of the founding member instead.
    pub(crate) store_id: String,
    /// A random id of this member of the store.
    pub(crate) node_id: String,
}

/// The field that every version of the file has.
#[derive(Deserialize)]
struct Versioned {
    version: u32,
}

impl Identity {
    /// Reads the identity of a directory; `None` if it has none yet.
    ///
    /// # Errors
    /// [`ServerError::Io`] if the file is damaged; [`ServerError::Engine`] if it can't be read or has another version.
    pub(crate) fn read(directory: &Path) -> Result<Option<Self>, ServerError> {
        let path = directory.join(IDENTITY_NAME);
        // If the directory belongs to another user, this is the first read that fails. Use the engine's error type,
        // whose message explains how to fix the permissions.
        let unreadable = |error| kvs_engine::Error::io(format!("cannot read {}", path.display()), error);
        let Some(text) = small_file::read(&path, MAX_BYTES).map_err(unreadable)? else { return Ok(None) };
        let damaged = |error: serde_json::Error| {
            let cause = format!(
                "{error}; restore this file from a backup of the directory; if you have no backup and the data \
                 belongs to this store, rename the file, and the next start creates a new identity"
            );
            failed("cannot read", &path)(io::Error::new(io::ErrorKind::InvalidData, cause))
        };
        // The version is parsed first, because a file of another version may have other fields.
        let Versioned { version } = serde_json::from_slice(&text).map_err(damaged)?;
        if version != VERSION {
            let reason =
                format!("has version {version}, this program reads version {VERSION}; use the program that wrote it");
            return Err(kvs_engine::Error::WrongFolder { folder: path, reason }.into());
        }
        serde_json::from_slice(&text).map(Some).map_err(damaged)
    }

    /// Refuses a directory that belongs to another store.
    ///
    /// # Errors
    /// [`ServerError::ForeignVolume`].
    pub(crate) fn check_store(&self, directory: &Path, wanted: Option<&str>) -> Result<(), ServerError> {
        match (&self.store, wanted) {
            (Some(found), Some(wanted)) if found != wanted => Err(ServerError::ForeignVolume {
                folder: directory.to_owned(),
                found: found.clone(),
                wanted: wanted.to_owned(),
            }),
            _ => Ok(()),
        }
    }

    /// Returns the identity of a directory. Creates the identity if it is missing, and adds the store's name if the
    /// identity has none. Call only while this process has the engine's lock on the directory.
    ///
    /// # Errors
    /// [`ServerError::Io`] and [`ServerError::ForeignVolume`].
    pub(crate) fn establish(directory: &Path, engine: EngineName, store: Option<&str>) -> Result<Self, ServerError> {
        let failed = failed("cannot write", &directory.join(IDENTITY_NAME));
        let found = Self::read(directory)?;
        let mut identity = found.clone().map_or_else(|| Self::random(engine), Ok).map_err(&failed)?;
        identity.check_store(directory, store)?;
        identity.store = identity.store.or(store.map(str::to_owned));
        if found.as_ref() != Some(&identity) {
            identity.write(directory).map_err(failed)?;
        }
        Ok(identity)
    }

    fn random(engine: EngineName) -> io::Result<Self> {
        Ok(Self { version: VERSION, engine, store: None, store_id: random_id()?, node_id: random_id()? })
    }

    /// Writes the file, and replaces an older one.
    ///
    /// # Errors
    /// Every error of the file system.
    pub(super) fn write(&self, directory: &Path) -> io::Result<()> {
        small_file::write_json(directory, IDENTITY_NAME, self)
    }
}

/// A random id from the operating system.
fn random_id() -> io::Result<String> {
    let mut bytes = [0; ID_BYTES];
    getrandom::fill(&mut bytes)?;
    Ok(hex::encode(bytes))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::error::EXIT_DAMAGED;

    #[test]
    fn ids_never_change_and_the_store_name_is_set_once() {
        let directory = tempfile::tempdir().unwrap();
        assert_eq!(Identity::read(directory.path()).unwrap(), None);
        let first = Identity::establish(directory.path(), EngineName::Kvs, None).unwrap();
        assert_eq!((first.store.as_deref(), first.store_id.len()), (None, 32));
        assert_ne!(first.store_id, first.node_id);

        let named = Identity::establish(directory.path(), EngineName::Kvs, Some("default/a")).unwrap();
        assert_eq!(named, Identity { store: Some("default/a".into()), ..first });
        assert_eq!(Identity::establish(directory.path(), EngineName::Kvs, None).unwrap(), named);
        assert_eq!(Identity::read(directory.path()).unwrap(), Some(named));

        let error = Identity::establish(directory.path(), EngineName::Kvs, Some("default/b")).unwrap_err();
        let ServerError::ForeignVolume { found, wanted, .. } = error else { panic!("{error}") };
        assert_eq!((found.as_str(), wanted.as_str()), ("default/a", "default/b"));
    }

    #[test]
    fn damaged_identity_file_is_an_error() {
        let directory = tempfile::tempdir().unwrap();
        for text in [&b""[..], b"{}", b"\xff\0", br#"{"version":1,"engine":"kvs","storeId":"a"}"#] {
            fs::write(directory.path().join(IDENTITY_NAME), text).unwrap();
            let error = Identity::read(directory.path()).unwrap_err();
            assert!(error.exit_code() == EXIT_DAMAGED && error.to_string().contains("rename the file"), "{error}");
        }
    }

    #[test]
    fn newer_version_is_not_reported_as_damage() {
        let directory = tempfile::tempdir().unwrap();
        for fields in [r#""members":[]"#, r#""engine":"kvs","storeId":"a","nodeId":"b""#] {
            fs::write(directory.path().join(IDENTITY_NAME), format!("{{\"version\":2,{fields}}}")).unwrap();
            let error = Identity::read(directory.path()).unwrap_err();
            assert!(matches!(error, ServerError::Engine(kvs_engine::Error::WrongFolder { .. })), "{fields}: {error}");
        }
    }
}
