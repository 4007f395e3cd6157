//! Selects the data directory of a command from `--data-dir` and `--engine`, and opens the store in it.
//!
//! Invariant: a command that writes never opens a backup.

use std::io::ErrorKind;
use std::path::PathBuf;
use std::sync::Arc;

use clap::Args;
use kvs_engine::limits::HIGHEST_MAX_VALUE_BYTES;
use kvs_engine::{Backend, Clock, Error, KvStore, Limits, Options};
use kvs_protocol::config::ServerConfig;
use kvs_protocol::names::EngineName;

use crate::data_dir::DataDir;
use crate::error::ServerError;
use crate::opening::open_sled;
use crate::settings::Settings;

/// The remedy for a member of a replicated store whose data is damaged.
pub(super) const MEMBER_REMEDY: &str = "if this member is damaged and all others are intact, move its data directory away and \
                                        start it, and it gets a new copy; if several are damaged, keep all directories, and \
                                        follow the runbook KvsMembersDamaged. `repair` accepts an only member, and a member \
                                        after `recover`";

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
pub(super) fn require_kvs(data_dir: DataDir, command: &str) -> Result<PathBuf, ServerError> {
    match data_dir.engine {
        EngineName::Kvs => Ok(data_dir.path),
        EngineName::Sled => Err(ServerError::Configuration(format!(
            "{} contains data of the sled engine, which does not support {command}; use dump, and import the output into a store of the kvs engine",
            data_dir.path.display()
        ))),
    }
}

impl DataDirArguments {
    /// The flags that name only this directory.
    pub(super) fn of(path: PathBuf) -> Self {
        Self { data_dir: Some(path), engine: None }
    }

    /// Selects the data directory and its engine by the same rules as the server. The directory must exist.
    pub(crate) fn choose(self) -> Result<DataDir, ServerError> {
        let data_dir = self.choose_or_new()?;
        if data_dir.path.is_dir() {
            return Ok(data_dir);
        }
        let cause = format!("{} is not a directory; set the data directory with --data-dir", data_dir.path.display());
        Err(ServerError::Configuration(cause))
    }

    /// Like [`choose`](Self::choose), but the directory must contain a store.
    pub(crate) fn choose_store(self) -> Result<DataDir, ServerError> {
        let data_dir = self.choose()?;
        if data_dir.holds_data()? {
            return Ok(data_dir);
        }
        let cause = format!("{} contains no store; set the data directory with --data-dir", data_dir.path.display());
        Err(ServerError::Configuration(cause))
    }

    /// Like [`choose`](Self::choose), but the directory may be missing.
    pub(crate) fn choose_or_new(self) -> Result<DataDir, ServerError> {
        DataDir::choose(&self.settings()?)
    }

    /// Selects the data directory, without checking whether it exists or may be opened.
    pub(crate) fn locate(&self) -> Result<DataDir, ServerError> {
        DataDir::locate(&self.settings()?)
    }

    fn settings(&self) -> Result<Settings, ServerError> {
        let (data_dir, engine) = (self.data_dir.clone(), self.engine);
        Settings::from_config(ServerConfig { data_dir, engine, ..ServerConfig::default() })
    }

    /// Opens the store. With `Mode::Read`, the engine `kvs` does not create, change or remove any file. If a server has
    /// the store open, the error suggests `client_command`, the equivalent command of `kvs-client`.
    pub(super) fn open(
        self,
        mode: Mode,
        client_command: Option<&'static str>,
    ) -> Result<Arc<dyn Backend>, ServerError> {
        self.open_with_clock(mode, client_command, Clock::default())
    }

    /// Like [`open`](Self::open), with the clock that decides which keys have expired.
    pub(super) fn open_with_clock(
        self,
        mode: Mode,
        client_command: Option<&'static str>,
        clock: Clock,
    ) -> Result<Arc<dyn Backend>, ServerError> {
        let data_dir = self.choose_store()?;
        if mode == Mode::Write && data_dir.is_backup() {
            let cause = format!(
                "{} is a backup, which must not be changed; `restore` it into another directory first",
                data_dir.path.display()
            );
            return Err(ServerError::Configuration(cause));
        }
        // The server's settings are unknown here, so commands allow the largest values and never compact.
        let limits = Limits { value_bytes: HIGHEST_MAX_VALUE_BYTES, ..Limits::default() };
        let options = Options { limits, clock, compaction_threshold_bytes: u64::MAX, ..Options::default() };
        let shared = |store: KvStore| -> Arc<dyn Backend> { Arc::new(store) };
        let opened = match (data_dir.engine, mode) {
            (EngineName::Kvs, Mode::Read) => {
                KvStore::open_to_read(&data_dir.path, options).map(shared).map_err(Into::into)
            }
            (EngineName::Kvs, Mode::Write) => {
                KvStore::open_with(&data_dir.path, options).map(shared).map_err(write_error)
            }
            (EngineName::Sled, _) => open_sled(&data_dir.path, options),
        };
        opened.map_err(|error| suggest_client(error, client_command))
    }
}

/// Whether a command changes the store.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    Read,
    Write,
}

/// Converts the engine's error from opening a store for writing. A permission error becomes `NotWritable`.
fn write_error(error: Error) -> ServerError {
    let is_denied = matches!(&error, Error::Io { source, .. }
        if matches!(source.kind(), ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem));
    if is_denied { ServerError::NotWritable(error) } else { error.into() }
}

/// Adds the equivalent command of `kvs-client` to an error, if a server has the store open.
pub(super) fn suggest_client(error: ServerError, command: Option<&'static str>) -> ServerError {
    match (error, command) {
        (ServerError::Engine(source @ Error::Locked { .. }), Some(command)) => {
            ServerError::BesideServer { source, command }
        }
        (error, _) => error,
    }
}

/// Parses the path of a directory that a command creates. A URL would become a local directory such as `s3:`.
pub(super) fn local_directory() -> impl clap::builder::TypedValueParser<Value = PathBuf> {
    use clap::builder::TypedValueParser as _;
    clap::builder::PathBufValueParser::new().try_map(|path| {
        if path.to_string_lossy().contains("://") {
            Err("expected a directory; `kvs-client backup URL` backs up a running store into a bucket")
        } else {
            Ok(path)
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn permission_error_suggests_read_only_commands() {
        let error = |kind: ErrorKind| write_error(Error::io("opening data/00000001.log", kind.into()));
        for kind in [ErrorKind::PermissionDenied, ErrorKind::ReadOnlyFilesystem] {
            let refused = error(kind);
            let text = refused.to_string();
            assert!(text.starts_with("opening data/00000001.log: ") && text.contains("`dump`"), "{text}");
            assert_eq!(refused.exit_code(), 74);
        }
        assert!(matches!(error(ErrorKind::StorageFull), ServerError::Engine(_)));
    }
}
