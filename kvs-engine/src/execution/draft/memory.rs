//! Limits the memory that storing the changes of one request takes. Their size alone does not show it: a key of ten
//! bytes takes about a kilobyte on its way to the log.
//!
//! Invariant: only a running request has a budget. A member applies a committed entry without one.

use kvs_memory::Loan;

use crate::error::{Error, Measure, Result};

/// The least memory that a draft holds for a changed key, besides its bytes.
const HELD_KEY_BYTES: usize = 128;

/// What a request has changed and published so far.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Footprint {
    /// The number of removed keys and pages.
    pub removals: usize,
    /// The number of stored pages, and of stored strings without a TTL.
    pub values: usize,
    /// The number of stored strings with a TTL.
    pub expiring_values: usize,
    /// The number of changed collections.
    pub collections: usize,
    /// The number of elements in these collections' changed heads and pages.
    pub elements: usize,
    /// The size of these keys, values and pages.
    pub change_bytes: usize,
    /// The number of messages.
    pub messages: usize,
    /// The size of their channels and payloads.
    pub message_bytes: usize,
    /// The bytes that the encoding as JSON adds to the changes. They are counted when the request ends.
    pub change_escape_bytes: usize,
    /// The bytes that it adds to the messages.
    pub message_escape_bytes: usize,
}

/// The memory that the changes and messages of a request may take.
#[derive(Debug, Clone, Copy)]
pub struct MemoryBudget {
    needed_bytes: fn(&Footprint) -> usize,
    granted_bytes: usize,
}

impl MemoryBudget {
    /// A request may always take `granted_bytes`. If it needs more, that memory must be free.
    #[must_use]
    pub fn new(needed_bytes: fn(&Footprint) -> usize, granted_bytes: usize) -> Self {
        Self { needed_bytes, granted_bytes }
    }

    /// Whether the request fits even if it consists of control characters, to each of which JSON adds five bytes.
    pub(super) fn allows_any_escapes(&self, footprint: &Footprint) -> bool {
        let (change_escape_bytes, message_escape_bytes) = (5 * footprint.change_bytes, 5 * footprint.message_bytes);
        (self.needed_bytes)(&Footprint { change_escape_bytes, message_escape_bytes, ..*footprint })
            <= self.granted_bytes
    }

    /// Grows the loan to the memory that the request has not taken yet.
    #[inline]
    pub(super) fn check(&self, footprint: &Footprint, loan: &mut Loan) -> Result<()> {
        let bytes = (self.needed_bytes)(footprint);
        if bytes <= self.granted_bytes {
            return Ok(());
        }

        let Footprint { removals, values, expiring_values, collections, change_bytes, message_bytes, .. } = footprint;
        let keys = removals + values + expiring_values + collections;
        let held_bytes = keys * HELD_KEY_BYTES + change_bytes + message_bytes;
        loan.grow_to(bytes.saturating_sub(held_bytes)).map_err(|free_bytes| {
            let limit_bytes = self.granted_bytes.max(held_bytes + free_bytes);
            Error::TooLarge { what: Measure::BatchMemory, bytes, limit_bytes }
        })
    }
}
