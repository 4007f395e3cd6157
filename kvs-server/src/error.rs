//! Defines `ServerError`, the reasons why the server can't start or continue, and maps each reason to an exit code.
//! Also writes the termination log, the file from which Kubernetes reads why the server exited.

use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use kvs_objects::ServiceError;
use kvs_protocol::names::EngineName;
use kvs_protocol::secrets::without_credentials;
use kvs_protocol::termination::{Refusal, TerminationCause, TerminationMessage};

use crate::pool::PoolError;

/// Exit code for wrong arguments or configuration.
pub const EXIT_USAGE: u8 = 2;
/// Exit code for damaged data.
pub const EXIT_DAMAGED: u8 = 65;
/// Exit code for a disk that can't be read or written.
const EXIT_IO: u8 = 74;
/// Exit code for all other errors.
const EXIT_FAILURE: u8 = 1;

/// Why a server could not start or continue.
#[derive(Debug, thiserror::Error)]
pub enum ServerError {
    /// A flag, an environment variable or a line of the configuration file is wrong. The administrator must correct it.
    #[error("{0}")]
    Configuration(String),

    /// A dump has printed all that it can, but is not whole. The user must follow the advice, or accept the loss.
    #[error("{description}; to succeed anyway, add --accept-loss {loss}")]
    IncompleteDump {
        /// What is missing, and how to get a whole copy.
        description: String,
        /// The value of `--accept-loss` for it.
        loss: String,
    },

    /// The server can't listen on an address. The administrator must stop the program that uses the address, or choose
    /// another address.
    #[error("cannot listen on {addr}: {source}; stop the program that uses this address, or choose another {flag}")]
    Listen {
        /// The address.
        addr: SocketAddr,
        /// The flag that sets the address.
        flag: &'static str,
        /// The error of the operating system.
        source: io::Error,
    },

    /// The data directory was written by another engine. The administrator must choose that engine or another
    /// directory.
    #[error("{} holds data of the {found} engine, not of {wanted}; start with --engine {found}, or choose another --data-dir", folder.display())]
    WrongEngine {
        /// The data directory.
        folder: PathBuf,
        /// The engine that wrote the directory.
        found: EngineName,
        /// The configured engine.
        wanted: EngineName,
    },

    /// The data directory belongs to another store. The administrator must give each store its own volume.
    #[error("{} belongs to the store {found}, not to {wanted}; give this store a volume of its own, or start with --store {found}", folder.display())]
    ForeignVolume {
        /// The data directory.
        folder: PathBuf,
        /// The store to which the directory belongs.
        found: String,
        /// The store to which this server belongs.
        wanted: String,
    },

    /// A backup was changed or damaged after it was made. The administrator must choose another backup.
    #[error("{}: {reason}; nothing was restored; use another backup, and check the disk that holds the damaged backup", file.display())]
    DamagedBackup {
        /// The damaged file.
        file: PathBuf,
        /// What is wrong with the file.
        reason: String,
    },

    /// The target directory of a restore is not empty. The administrator must choose another directory.
    #[error("{} is not empty (it contains {found}); nothing was restored; use an empty directory", folder.display())]
    NotEmpty {
        /// The target directory.
        folder: PathBuf,
        /// One of the entries in the directory.
        found: String,
    },

    /// A restore has changed nothing, because it was done before. The administrator must add `--replace`, or choose
    /// another directory.
    #[error("{0}")]
    RestoredBefore(String),

    /// A command can't open a store that a server has open. The administrator must send the request to that server.
    #[error("{source}; while the server runs, use `kvs-client {command}` instead")]
    BesideServer {
        /// The engine's error.
        source: kvs_engine::Error,
        /// The equivalent command of `kvs-client`.
        command: &'static str,
    },

    /// A command lacks write permission for the store. The administrator must grant the permission, or use a read-only
    /// command.
    #[error("{0}; this command writes to the store; `stats`, `scan`, `dump`, `backup` and `verify` only read it")]
    NotWritable(#[source] kvs_engine::Error),

    /// The backup or the archive lacks what the settings ask for. The administrator must change them. The Kubernetes
    /// operator reads the kind of the refusal.
    #[error("{1}")]
    NotRestorable(Refusal, String),

    /// The engine failed while opening, running or closing the store. The engine's message says what to do.
    #[error(transparent)]
    Engine(#[from] kvs_engine::Error),

    /// The thread pool can't be created.
    #[error(transparent)]
    Pool(#[from] PoolError),

    /// Another operation failed.
    #[error("{context}: {source}")]
    Io {
        /// The operation that failed.
        context: String,
        /// The error of the operating system.
        source: io::Error,
    },
}

impl ServerError {
    /// Whether the cause is a full volume.
    pub(crate) fn is_about_space(&self) -> bool {
        matches!(self, Self::Engine(kvs_engine::Error::NoSpace))
            || TerminationMessage { cause: self.cause(), text: self.to_string() }.is_about_space()
    }

    /// The more specific cause for the termination message.
    fn detail(&self) -> Option<&'static str> {
        match self {
            Self::NotRestorable(refusal, _) => Some(refusal.into()),
            Self::Io { source, .. } => ServiceError::within(source)?.cause.as_ref().map(Into::into),
            _ => None,
        }
    }

    pub(crate) fn io(context: impl Into<String>, source: io::Error) -> Self {
        Self::Io { context: context.into(), source }
    }

    /// The cause for the termination message. The Kubernetes operator chooses its reaction by this cause.
    #[must_use]
    pub fn cause(&self) -> TerminationCause {
        match self {
            Self::Configuration(_) | Self::NotRestorable(..) => TerminationCause::Configuration,
            Self::WrongEngine { .. } => TerminationCause::WrongEngine,
            Self::ForeignVolume { .. } => TerminationCause::ForeignVolume,
            Self::Engine(kvs_engine::Error::Corruption { .. }) => TerminationCause::Corruption,
            Self::DamagedBackup { .. } => TerminationCause::BackupDamaged,
            Self::Engine(kvs_engine::Error::Poisoned { .. }) => TerminationCause::Poisoned,
            Self::Engine(kvs_engine::Error::WrongFolder { .. }) => TerminationCause::WrongEngine,
            Self::NotEmpty { .. }
            | Self::RestoredBefore(_)
            | Self::BesideServer { .. }
            | Self::IncompleteDump { .. }
            | Self::NotWritable(_)
            | Self::Listen { .. }
            | Self::Engine(_)
            | Self::Pool(_)
            | Self::Io { .. } => TerminationCause::Failure,
        }
    }

    /// The exit code of the program. The codes follow BSD's sysexits where one of its codes fits.
    #[must_use]
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Configuration(_) | Self::NotRestorable(..) => EXIT_USAGE,
            Self::Engine(kvs_engine::Error::Corruption { .. }) | Self::DamagedBackup { .. } => EXIT_DAMAGED,
            // The identity file has no checksum, so damage is found when the file is parsed.
            Self::Io { source, .. } if source.kind() == io::ErrorKind::InvalidData => EXIT_DAMAGED,
            Self::Engine(kvs_engine::Error::Io { .. }) | Self::NotWritable(_) | Self::Io { .. } => EXIT_IO,
            _ => EXIT_FAILURE,
        }
    }

    /// Whether the error only means that the reader of the output has exited, as after `kvs-server scan | head`.
    #[must_use]
    pub fn is_broken_pipe(&self) -> bool {
        let kind = match self {
            Self::Engine(kvs_engine::Error::Io { source, .. }) => source.kind(),
            Self::Io { source, .. } => source.kind(),
            _ => return false,
        };
        kind == io::ErrorKind::BrokenPipe
    }

    /// Writes the cause to the termination log, where Kubernetes reads it. A failure to write is only logged, because
    /// there is no other place to report it.
    pub fn write_termination_log(&self, path: &Path) {
        let text = without_credentials(&self.to_string());
        let message = TerminationMessage { cause: self.cause(), text }.line_with(self.detail());
        if let Err(error) = std::fs::write(path, format!("{message}\n")) {
            tracing::warn!(%error, path = %path.display(), "cannot write the termination log");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refused_restore_is_an_error_of_configuration_with_a_named_cause() {
        let (error, file) =
            (ServerError::NotRestorable(Refusal::BackupMissing, "why".into()), tempfile::NamedTempFile::new().unwrap());
        error.write_termination_log(file.path());
        assert_eq!(std::fs::read_to_string(file).unwrap(), "configuration: [BackupMissing] why\n");
        assert_eq!(error.exit_code(), EXIT_USAGE);
    }
}
