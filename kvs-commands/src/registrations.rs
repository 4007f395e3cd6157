//! `Registrations` limits the memory that all connections keep for as long as they like: subscriptions, watched keys,
//! tracked prefixes, and the keys of blocked commands. A `Registration` is one of these, of one connection.
//!
//! Requests and replies have another limit, at which a client waits. Registered memory may never return, so a client
//! gets an error at this one.
//!
//! Invariants:
//! * the total is the sum of all registrations beyond their allowances;
//! * a registration within its allowance is never refused, so ordinary clients work while the limit is reached.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use kvs_memory::{ACCOUNT, caps};
use kvs_protocol::{ErrorCode, WireError};

/// The part of a registration that does not count. It is enough for about 20 channels, or a wait for 12 queues.
const ALLOWANCE_BYTES: usize = 8 * 1024;

/// The registered memory of one server.
#[derive(Debug)]
pub struct Registrations {
    used_bytes: AtomicUsize,
    limit_bytes: AtomicUsize,
}

impl Default for Registrations {
    /// No limit.
    fn default() -> Self {
        Self { used_bytes: AtomicUsize::new(0), limit_bytes: AtomicUsize::new(usize::MAX) }
    }
}

impl Registrations {
    /// Sets the limit for later registrations. It shrinks while memory is short.
    pub fn set_limit(&self, bytes: usize) {
        self.limit_bytes.store(bytes, Ordering::Relaxed);
    }

    fn take(&self, bytes: usize) -> Result<(), WireError> {
        ACCOUNT.refresh();
        let limit_bytes = caps::now(self.limit_bytes.load(Ordering::Relaxed));
        let add = |used_bytes: usize| Some(used_bytes + bytes).filter(|sum| *sum <= limit_bytes);
        if self.used_bytes.try_update(Ordering::Relaxed, Ordering::Relaxed, add).is_ok() {
            return Ok(());
        }

        let message = format!(
            "the subscriptions, watched keys and blocked commands of all clients may take at most {limit_bytes} bytes; \
             end some of them, or raise the server's memory limit"
        );
        Err(WireError::new(ErrorCode::TooLarge, message))
    }
}

/// A share of the [`Registrations`], which returns when this value is dropped.
#[derive(Debug, Default)]
pub struct Registration {
    /// `None` until the share exceeds its allowance.
    all: Option<Arc<Registrations>>,
    counted_bytes: usize,
}

impl Registration {
    /// Grows the share to at least `bytes`.
    ///
    /// # Errors
    /// [`ErrorCode::TooLarge`] if the server has no room. The share then keeps its size.
    pub fn grow_to(&mut self, bytes: usize, all: &Arc<Registrations>) -> Result<(), WireError> {
        let counted_bytes = bytes.saturating_sub(ALLOWANCE_BYTES);
        if counted_bytes > self.counted_bytes {
            self.all.get_or_insert_with(|| Arc::clone(all)).take(counted_bytes - self.counted_bytes)?;
            self.counted_bytes = counted_bytes;
        }
        Ok(())
    }

    /// Shrinks the share to at most `bytes`.
    pub(crate) fn shrink_to(&mut self, bytes: usize) {
        let counted_bytes = bytes.saturating_sub(ALLOWANCE_BYTES).min(self.counted_bytes);
        if let Some(all) = &self.all {
            all.used_bytes.fetch_sub(self.counted_bytes - counted_bytes, Ordering::Relaxed);
        }
        self.counted_bytes = counted_bytes;
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.shrink_to(0);
    }
}
