//! Stores the keys that a connection watches for its next transaction, and limits their total size.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, PoisonError};

use kvs_protocol::{ErrorCode, WireError};

use crate::limits::WATCHED_BYTES;

/// The watched keys of one connection, each with its version.
#[derive(Default)]
pub(crate) struct Watched {
    /// The keys with their versions. The lock is held only to add or take keys.
    keys: Mutex<Vec<(Vec<u8>, u64)>>,
    /// The memory that the watched keys use, in bytes.
    bytes: AtomicUsize,
}

impl Watched {
    /// Adds `key` to the watched keys, together with its current `version`.
    ///
    /// # Errors
    /// [`ErrorCode::TooLarge`] if the keys take too much memory.
    pub(crate) fn add(&self, key: Vec<u8>, version: u64) -> Result<(), WireError> {
        let bytes = self.bytes() + key.len() + size_of::<(Vec<u8>, u64)>();
        if bytes > WATCHED_BYTES {
            let message = format!("the watched keys take more than {WATCHED_BYTES} bytes");
            return Err(WireError::new(ErrorCode::TooLarge, message));
        }
        self.bytes.store(bytes, Ordering::Relaxed);
        self.keys.lock().unwrap_or_else(PoisonError::into_inner).push((key, version));
        Ok(())
    }

    /// Removes all watched keys, and returns them with their versions.
    pub(crate) fn take(&self) -> Vec<(Vec<u8>, u64)> {
        self.bytes.store(0, Ordering::Relaxed);
        std::mem::take(&mut *self.keys.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// The memory that the watched keys use, in bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }
}
