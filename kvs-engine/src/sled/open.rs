//! Opens sled's files, and converts sled's errors and panics to errors of the engine.

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use crate::error::{Error, Result};

/// How long to wait for sled's own file lock. Threads of sled can hold it briefly after a store was closed.
const SLED_LOCK_TIMEOUT: Duration = Duration::from_secs(2);
/// The pause between attempts to take sled's file lock.
const SLED_LOCK_RETRY: Duration = Duration::from_millis(20);

/// Opens sled's own files with a page cache of this size. The directory's lock must be held.
pub(super) fn open_sled(dir: &Path, cache_bytes: u64) -> Result<::sled::Db> {
    let deadline = Instant::now() + SLED_LOCK_TIMEOUT;
    loop {
        let config = ::sled::Config::new().path(dir).cache_capacity(cache_bytes);
        // sled panics on some problems while opening, so convert panics to errors.
        match catch_unwind(AssertUnwindSafe(|| config.open())) {
            Ok(Ok(db)) => return Ok(db),
            Ok(Err(error)) if !is_lock_failure(&error) => return Err(from_sled(dir, error)),
            Ok(Err(_)) if Instant::now() < deadline => thread::sleep(SLED_LOCK_RETRY),
            Ok(Err(_)) => return Err(Error::Locked { folder: dir.to_owned() }),
            Err(panic) => {
                let reason = format!("cannot open {}: it panicked: {}", dir.display(), panic_message(&*panic));
                return Err(Error::Sled(reason));
            }
        }
    }
}

/// Whether sled found its file locked. Only the error message identifies this case. sled 0.34 is final, so the message
/// will not change.
fn is_lock_failure(error: &::sled::Error) -> bool {
    matches!(error, ::sled::Error::Io(error) if error.to_string().contains("could not acquire lock"))
}

/// Converts a sled error to an engine error.
pub(super) fn from_sled(dir: &Path, error: ::sled::Error) -> Error {
    match error {
        ::sled::Error::Io(source) => Error::io(format!("sled in {}", dir.display()), source),
        ::sled::Error::Corruption { at, .. } => Error::Corruption {
            file: dir.join("db"),
            offset: at.map_or(0, |pointer| pointer.lid()),
            sequence: 0,
            reason: "sled cannot read its own data (it has no sequence numbers)".into(),
        },
        error => Error::Sled(error.to_string()),
    }
}

/// The message of a panic.
pub(super) fn panic_message(panic: &(dyn Any + Send)) -> &str {
    let text = panic.downcast_ref::<&str>().copied();
    text.or_else(|| panic.downcast_ref::<String>().map(String::as_str)).unwrap_or("without a message")
}
