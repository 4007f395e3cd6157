//! Defines the error type of all engines. The documentation of each variant says what the caller or the administrator
//! must do. Callers should match the variant, never the message.

use std::borrow::Cow;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use rustix::io::Errno;
use rustix::process::geteuid;
use strum::{Display, EnumString};

/// The result of an engine's methods.
pub type Result<T> = std::result::Result<T, Error>;

/// The reason why an operation failed. An `Error` is cheap to clone, because a failed fsync returns the same error to
/// every operation of a group commit.
#[derive(Debug, Clone, thiserror::Error)]
pub enum Error {
    /// The key to remove does not exist. The caller may ignore this error.
    #[error("Key not found")]
    KeyNotFound,

    /// A key, value or batch is larger than the engine accepts. The caller must send less.
    #[error("{}", too_large(*what, *bytes, *limit_bytes))]
    TooLarge {
        /// What is too large.
        what: Measure,
        /// The size that exceeded the limit: a number of bytes, or a count if `what` names something that is counted.
        bytes: usize,
        /// The limit, in the same unit as `bytes`.
        limit_bytes: usize,
    },

    /// The payload to append is not one line of JSON text. The caller must encode it as serde_json does.
    #[error("byte {offset} of the payload {reason}: it must be JSON text in one line")]
    NotALine {
        /// The offset of the first invalid byte, from zero.
        offset: usize,
        /// What is wrong with that byte.
        reason: &'static str,
    },

    /// The log has no entry with this sequence. The caller must start at the log's first sequence, or fetch a snapshot.
    #[error("sequence {sequence} is not in the log, which begins at {first} and ends before {next}")]
    NotInLog {
        /// The requested sequence.
        sequence: u64,
        /// The lowest sequence in the log.
        first: u64,
        /// The sequence of the next entry.
        next: u64,
    },

    /// Acknowledged data on disk is damaged. The administrator must restore a backup or repair the directory; the
    /// engine neither skips nor repairs damaged data by itself.
    #[error("{}: corruption at byte {offset} (sequence {sequence}): {reason}; restore a backup of this directory, or see what `repair --dry-run` can save; do not delete the file", file.display())]
    Corruption {
        /// The damaged file.
        file: PathBuf,
        /// Where the damaged record begins, in bytes from the start of the file.
        offset: u64,
        /// The sequence number of the damaged record, or the sequence number that was expected at `offset`.
        sequence: u64,
        /// What is wrong.
        reason: String,
    },

    /// An fsync failed, or a failed write could not be undone. No more writes are acknowledged; the process must exit
    /// and open the directory again.
    #[error("the store is poisoned: {reason}; end this process, check the disk, and open the directory again")]
    Poisoned {
        /// The first failure.
        reason: String,
    },

    /// The operation can't use the key's value or the given number. For example, `add` fails if the value is not an
    /// integer. The caller must use another key or number.
    #[error("{reason}")]
    WrongValue {
        /// What is wrong.
        reason: Cow<'static, str>,
    },

    /// The key has another type than the operation needs. The caller must use another key or operation.
    #[error("WRONGTYPE Operation against a key holding the wrong kind of value")]
    WrongType,

    /// There is no space to append. Reads, removals and compaction continue; writes resume once there is space.
    #[error("no space left for the log: free space on the volume or remove keys")]
    NoSpace,

    /// Another process has opened the directory. The caller must stop that process or choose another directory.
    #[error("{} is in use by another process; stop it or choose another --data-dir", folder.display())]
    Locked {
        /// The directory that is locked.
        folder: PathBuf,
    },

    /// The process or the system has reached its limit of open files, and the log can't create its next file. Reads
    /// continue; writes resume once the limit is raised or other files are closed.
    #[error("too many open files: raise the limit of open files (ulimit -n, LimitNOFILE)")]
    TooManyFiles,

    /// Another program has removed, replaced or truncated files of the store. Reads and backups continue.
    #[error("data files are missing, so a write would be lost: copy the data out now, as the server's log says")]
    MissingFiles,

    /// The directory does not belong to this engine. The caller must choose the right engine or another directory.
    #[error("{} {reason}", folder.display())]
    WrongFolder {
        /// The directory that was refused.
        folder: PathBuf,
        /// What the directory contains, and what to do.
        reason: String,
    },

    /// The cursor of a scan is invalid, or was created before the store was opened. The caller must restart the scan.
    #[error("this cursor is not one that this store gave since it was opened; begin the scan again")]
    WrongCursor,

    /// This engine does not support the operation. The message names an alternative.
    #[error("the {engine} engine has no {what}; {instead}")]
    NotSupported {
        /// The engine's name.
        engine: &'static str,
        /// The operation that is not supported.
        what: &'static str,
        /// What to do instead.
        instead: &'static str,
    },

    /// The members of a replicated store have no leader at present. Nothing was done, and the same call can succeed
    /// later.
    #[error("the store has no leader: a majority of its members must be running and connected")]
    NoLeader,

    /// The connection to the leader of a replicated store broke. The operation may or may not take effect. The caller
    /// must read the key to find out.
    #[error("the connection to the leader broke, so the operation may take effect or not; read the key to find out")]
    OutcomeUnknown,

    /// The leader was lost, and the request has had no effect. The store can't repeat it, because a later request of
    /// its [lane](crate::lanes) may have run. The caller must decide whether to repeat it.
    #[error(
        "the leader was lost before it answered this request, which has changed nothing; later requests of the \
         connection may have run, so repeat only this one"
    )]
    Overtaken,

    /// The key belongs to another shard. The caller must send the request there.
    #[error("MOVED {slot} {address}")]
    Moved {
        /// The slot of the key.
        slot: u16,
        /// The `HOST:PORT` of its owner.
        address: String,
    },

    /// No shard serves the key at present. The caller must try again later.
    #[error("CLUSTERDOWN {reason}")]
    ClusterDown {
        /// What the shard lacks.
        reason: Cow<'static, str>,
    },

    /// Another shard may have released the key's slot, and this one has not accepted it yet. The caller must try again.
    #[error("CLUSTERDOWN the slot is being handed over; try again")]
    SlotArriving,

    /// The group can't begin a flush at present. The caller must try again later.
    #[error("cannot flush now: {reason}")]
    FlushLater {
        /// What the flush must wait for, with the advice to try again.
        reason: Cow<'static, str>,
    },

    /// The keys are in several slots. The caller must give them one hash tag.
    #[error("CROSSSLOT Keys in request don't hash to the same slot")]
    CrossSlot,

    /// The store was handed over to another one. The caller must connect to that store.
    #[error("READONLY {reason}")]
    ReadOnly {
        /// Names that store.
        reason: String,
    },

    /// The engine is closing. The caller must connect again later.
    #[error("the store is closing")]
    Closed,

    /// Another I/O error.
    #[error("{context}: {source}{}", next_step(source))]
    Io {
        /// The operation that failed, with the name of the file.
        context: String,
        /// The error of the operating system.
        source: Arc<io::Error>,
    },

    /// An error of the `sled` engine.
    #[error("sled: {0}")]
    Sled(String),
}

/// What an [`Error::TooLarge`] has measured. Members send each other these names, so they never change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Display, EnumString)]
#[expect(missing_docs, reason = "the name in the message says it")]
pub enum Measure {
    #[strum(serialize = "key")]
    Key,
    #[strum(serialize = "value")]
    Value,
    #[strum(serialize = "batch")]
    Batch,
    #[strum(serialize = "batch operations")]
    BatchOperations,
    #[strum(serialize = "memory for the batch")]
    BatchMemory,
    #[strum(serialize = "result")]
    Result,
    #[strum(serialize = "reply in memory")]
    ReplyInMemory,
    #[strum(serialize = "listed keys")]
    ListedKeys,
    #[strum(serialize = "list of keys")]
    ListOfKeys,
    #[strum(serialize = "page")]
    Page,
    #[strum(serialize = "page keys")]
    PageKeys,
    #[strum(serialize = "key limit")]
    KeyLimit,
    #[strum(serialize = "value limit")]
    ValueLimit,
    #[strum(serialize = "payload")]
    Payload,
    #[strum(serialize = "payload limit")]
    PayloadLimit,
    #[strum(serialize = "waiting calls")]
    WaitingCalls,
    #[strum(serialize = "log entry")]
    LogEntry,
}

impl Measure {
    /// Whether the size is a number of items instead of bytes.
    const fn is_counted(self) -> bool {
        matches!(self, Self::BatchOperations | Self::PageKeys | Self::WaitingCalls)
    }
}

/// Errors are equal if their messages are equal.
impl PartialEq for Error {
    fn eq(&self, other: &Self) -> bool {
        self.to_string() == other.to_string()
    }
}

impl Eq for Error {}

/// Whether an I/O error means that there is no space.
pub(crate) fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

impl Error {
    /// Converts a transient I/O error: a full disk, or too many open files. Returns `None` for any other error.
    pub(crate) fn transient(error: &io::Error) -> Option<Self> {
        let is_out_of_files = matches!(Errno::from_io_error(error), Some(Errno::MFILE | Errno::NFILE));
        if is_full(error) { Some(Self::NoSpace) } else { is_out_of_files.then_some(Self::TooManyFiles) }
    }

    /// Creates a corruption error that applies to a whole file instead of one record.
    pub(crate) fn corrupt(file: impl Into<PathBuf>, reason: impl Into<String>) -> Self {
        Self::Corruption { file: file.into(), offset: 0, sequence: 0, reason: reason.into() }
    }

    /// An [`Error::WrongValue`] with a fixed text.
    #[must_use]
    pub const fn wrong_value(reason: &'static str) -> Self {
        Self::WrongValue { reason: Cow::Borrowed(reason) }
    }

    /// An I/O error, with the operation that failed.
    pub fn io(context: impl Into<String>, source: io::Error) -> Self {
        Self::Io { context: context.into(), source: Arc::new(source) }
    }

    /// Whether the process must exit, because the store can't acknowledge further operations.
    #[must_use]
    pub const fn is_fatal(&self) -> bool {
        matches!(self, Self::Poisoned { .. } | Self::Corruption { .. })
    }

    /// Whether a later retry of the same call can succeed, for example once disk space or file descriptors are free.
    #[must_use]
    pub const fn is_temporary(&self) -> bool {
        matches!(self, Self::NoSpace | Self::TooManyFiles | Self::Closed | Self::NoLeader)
    }
}

/// The advice for a disk with I/O errors.
const DISK_FAILS: &str = "; the disk is failing: restore a backup to another disk, or copy the readable data there, \
 for example with ddrescue, and repair that";

/// The advice to append to the message of an I/O error; empty if the message is enough.
fn next_step(error: &io::Error) -> String {
    if error.kind() == io::ErrorKind::PermissionDenied {
        let user = geteuid().as_raw();
        return format!(
            "; this process is user {user}: make it the owner of the directory and all its files, or run it as their owner"
        );
    }
    if Errno::from_io_error(error) == Some(Errno::IO) { DISK_FAILS.to_owned() } else { String::new() }
}

fn too_large(what: Measure, size: usize, limit: usize) -> String {
    match what.is_counted() {
        true => format!("{size} {what} are more than the limit of {limit}"),
        false => format!("{what} of {size} bytes is larger than the limit of {limit} bytes"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn io_errors_include_advice() {
        let message = |number| Error::io("reading data", io::Error::from_raw_os_error(number)).to_string();
        let (eio, eacces, enospc) = (message(5), message(13), message(28));
        assert!(
            eacces.starts_with("reading data: ") && eacces.contains(&format!("user {}", geteuid().as_raw())),
            "{eacces}"
        );
        assert!(eio.contains("ddrescue"), "{eio}");
        assert!(enospc.ends_with("(os error 28)"), "{enospc}");
    }
}
