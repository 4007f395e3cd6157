//! Stores the keys that a connection watches for its next transaction, and limits their total size.
//!
//! Invariant: after a refused `WATCH`, the next transaction fails. A client that pipelines has sent it already.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Mutex, PoisonError};

use kvs_commands::{Failure, WatchedKey};
use kvs_protocol::{ErrorCode, WireError};

use crate::limits::WATCHED_BYTES;

/// What each key counts towards [`WATCHED_BYTES`], besides its name.
const KEY_OVERHEAD_BYTES: usize = 32;

/// The watched keys of one connection.
#[derive(Default)]
pub(crate) struct Watched {
    /// The lock is held only to add or take keys.
    keys: Mutex<Vec<WatchedKey>>,
    /// The memory that the watched keys use, in bytes.
    bytes: AtomicUsize,
    has_refusal: AtomicBool,
}

impl Watched {
    /// Adds a key.
    ///
    /// # Errors
    /// [`ErrorCode::TooLarge`] if the keys take too much memory.
    pub(crate) fn add(&self, watched: WatchedKey) -> Result<(), WireError> {
        let bytes = self.bytes() + watched.key.len() + KEY_OVERHEAD_BYTES;
        if bytes > WATCHED_BYTES {
            let message = format!("the watched keys take more than {WATCHED_BYTES} bytes");
            return Err(WireError::new(ErrorCode::TooLarge, message));
        }
        self.bytes.store(bytes, Ordering::Relaxed);
        self.keys.lock().unwrap_or_else(PoisonError::into_inner).push(watched);
        Ok(())
    }

    /// Records that a `WATCH` has got an error.
    pub(crate) fn record_refusal(&self) {
        self.has_refusal.store(true, Ordering::Relaxed);
    }

    /// Ends all watches, and returns their keys for `EXEC`.
    ///
    /// # Errors
    /// A `WATCH` was refused. A nil reply would be wrong here, because libraries take it for the write of another client.
    pub(crate) fn take(&self) -> Result<Vec<WatchedKey>, Failure> {
        self.bytes.store(0, Ordering::Relaxed);
        let keys = std::mem::take(&mut *self.keys.lock().unwrap_or_else(PoisonError::into_inner));
        if self.has_refusal.swap(false, Ordering::Relaxed) {
            let text =
                "EXECABORT Transaction discarded because an earlier WATCH of this connection was refused; try again";
            return Err(Failure { code: ErrorCode::InvalidRequest, text: text.to_owned() });
        }
        Ok(keys)
    }

    /// Ends all watches, and forgets a refusal.
    pub(crate) fn clear(&self) {
        drop(self.take());
    }

    /// The memory that the watched keys use, in bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }
}
