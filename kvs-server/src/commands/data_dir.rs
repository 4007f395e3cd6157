//! Selects the data directory of a command from `--data-dir` and `--engine`, and opens the store in it.
//!
//! Invariant: a command that writes never opens a backup.

use std::io::{ErrorKind, Write};
use std::path::PathBuf;

use clap::Args;
use kvs_engine::limits::HIGHEST_MAX_VALUE_BYTES;
use kvs_engine::{KvStore, KvsEngine, Limits, Options};
use kvs_protocol::config::ServerConfig;
use kvs_protocol::names::EngineName;

use super::result::Verdict;
use crate::data_dir::DataFolder;
use crate::error::ServerError;
use crate::settings::Settings;

/// The flags that select the data directory of a command.
#[derive(Debug, Clone, Args)]
pub(crate) struct DataDirArguments {
    /// The data directory [default: ./kvs or ./sled, whichever exists]
    #[arg(long, value_name = "DIR", env = "KVS_DATA_DIR", hide_env_values = true)]
    data_dir: Option<PathBuf>,

    /// The storage engine, kvs or sled [default: the engine of the data in the directory]
    #[arg(long, value_name = "NAME", env = "KVS_ENGINE", hide_env_values = true)]
    engine: Option<EngineName>,
}

/// Returns the path of a data directory, or an error if its engine is not `kvs`.
pub(super) fn require_kvs(data_dir: DataFolder, verb: &str) -> Result<PathBuf, ServerError> {
    match data_dir.engine {
        EngineName::Kvs => Ok(data_dir.path),
        EngineName::Sled => Err(ServerError::Configuration(format!(
            "{} contains data of the sled engine, which does not support {verb}; use dump, and import the output into a store of the kvs engine",
            data_dir.path.display()
        ))),
    }
}

impl DataDirArguments {
    /// Selects the data directory and its engine by the same rules as the server. The directory must exist.
    pub(crate) fn choose(self) -> Result<DataFolder, ServerError> {
        let data_dir = self.choose_or_new()?;
        if data_dir.path.is_dir() {
            return Ok(data_dir);
        }
        let cause = format!("{} is not a directory; set the data directory with --data-dir", data_dir.path.display());
        Err(ServerError::Configuration(cause))
    }

    /// Like [`choose`](Self::choose), but the directory must contain a store.
    pub(crate) fn choose_store(self) -> Result<DataFolder, ServerError> {
        let data_dir = self.choose()?;
        if data_dir.holds_data()? {
            return Ok(data_dir);
        }
        let cause = format!("{} contains no store; set the data directory with --data-dir", data_dir.path.display());
        Err(ServerError::Configuration(cause))
    }

    /// Like [`choose`](Self::choose), but the directory may be missing.
    pub(crate) fn choose_or_new(self) -> Result<DataFolder, ServerError> {
        let config = ServerConfig { data_dir: self.data_dir, engine: self.engine, ..ServerConfig::default() };
        DataFolder::choose(&Settings::from_config(config)?)
    }

    /// Opens the store for a command.
    pub(crate) fn open<S: StoreCommand>(self, command: S, out: &mut dyn Write) -> Result<Verdict, ServerError> {
        let data_dir = self.choose_store()?;
        if S::WRITES && data_dir.is_backup() {
            let cause = format!(
                "{} is a backup, which must not be changed; `restore` it into another directory first",
                data_dir.path.display()
            );
            return Err(ServerError::Configuration(cause));
        }
        // The server's settings are unknown here, so commands allow the largest values and never compact.
        let limits = Limits { value_bytes: HIGHEST_MAX_VALUE_BYTES, ..Limits::default() };
        let options = Options { limits, compaction_threshold_bytes: u64::MAX, ..Options::default() };
        match data_dir.engine {
            EngineName::Kvs => {
                let open = if S::WRITES { KvStore::open_with } else { KvStore::open_to_read };
                let failed = if S::WRITES { open_to_write_error } else { open_error };
                run_and_close(
                    command,
                    out,
                    open(&data_dir.path, options).map_err(|error| failed(error, S::CLIENT_COMMAND))?,
                )
            }
            #[cfg(feature = "sled")]
            EngineName::Sled => {
                let opened = kvs_engine::SledEngine::open_with(&data_dir.path, options);
                run_and_close(command, out, opened.map_err(|error| open_error(error, S::CLIENT_COMMAND))?)
            }
            #[cfg(not(feature = "sled"))]
            EngineName::Sled => {
                drop(options);
                Err(ServerError::Configuration("this server was built without the sled engine".into()))
            }
        }
    }
}

/// Like [`open_error`], for a command that writes to a store of the engine `kvs`.
fn open_to_write_error(error: kvs_engine::Error, command: Option<&'static str>) -> ServerError {
    let is_denied = matches!(&error, kvs_engine::Error::Io { source, .. }
        if matches!(source.kind(), ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem));
    if is_denied { ServerError::NotWritable(error) } else { open_error(error, command) }
}

/// Converts the engine's error when a command can't open a store. If a server has the store open, the error suggests
/// the equivalent command of `kvs-client`.
pub(super) fn open_error(error: kvs_engine::Error, command: Option<&'static str>) -> ServerError {
    match (error, command) {
        (source @ kvs_engine::Error::Locked { .. }, Some(command)) => ServerError::BesideServer { source, command },
        (error, _) => error.into(),
    }
}

/// The part of a command that works on an open store of any engine.
pub(crate) trait StoreCommand {
    /// The equivalent command of `kvs-client` for a store that a server has open, if one exists.
    const CLIENT_COMMAND: Option<&'static str> = None;

    /// Whether the command writes. Commands that only read never create, change or remove a file of the engine `kvs`.
    const WRITES: bool = false;

    /// Runs the command.
    fn run_on(self, engine: &impl KvsEngine, out: &mut dyn Write) -> Result<Verdict, ServerError>;
}

fn run_and_close(
    command: impl StoreCommand,
    out: &mut dyn Write,
    engine: impl KvsEngine,
) -> Result<Verdict, ServerError> {
    let verdict = command.run_on(&engine, out)?;
    engine.close()?;
    Ok(verdict)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn permission_error_suggests_read_only_commands() {
        let error = |kind: ErrorKind| {
            open_to_write_error(kvs_engine::Error::io("opening data/00000001.log", kind.into()), None)
        };
        for kind in [ErrorKind::PermissionDenied, ErrorKind::ReadOnlyFilesystem] {
            let refused = error(kind);
            let text = refused.to_string();
            assert!(text.starts_with("opening data/00000001.log: ") && text.contains("`dump`"), "{text}");
            assert_eq!(refused.exit_code(), 74);
        }
        assert!(matches!(error(ErrorKind::StorageFull), ServerError::Engine(_)));
    }
}
