//! A `Loan` is memory that a holder is about to allocate, such as the copies of a large request. No measurement shows
//! that memory yet, so the loan keeps other holders from taking it.
//!
//! Invariant: a loan returns to its account when it is dropped.

use crate::account::{ACCOUNT, Account};

/// A loan grows in steps of this size, because each step needs a measurement. Less than one step needs no loan.
const STEP_BYTES: usize = 1024 * 1024;

/// Memory that is set aside for one holder.
#[derive(Debug)]
pub struct Loan {
    account: &'static Account,
    bytes: usize,
}

impl Default for Loan {
    /// An empty loan of the process's account.
    #[inline]
    fn default() -> Self {
        Self { account: &ACCOUNT, bytes: 0 }
    }
}

impl Loan {
    /// A loan of this size, even if the account is empty.
    #[must_use]
    pub fn of(bytes: usize) -> Self {
        ACCOUNT.lend(bytes);
        Self { account: &ACCOUNT, bytes }
    }

    /// Grows the loan to about `bytes`.
    ///
    /// # Errors
    /// The largest size that the account permits now. The loan then keeps its size.
    #[inline]
    pub fn grow_to(&mut self, bytes: usize) -> Result<(), usize> {
        if bytes < self.bytes + STEP_BYTES {
            return Ok(());
        }
        self.account.try_lend(bytes - self.bytes).map_err(|free_bytes| self.bytes + free_bytes)?;
        self.bytes = bytes;
        Ok(())
    }

    /// Grows the loan for the encoded copies of a reply, of which `bytes` are in memory.
    ///
    /// # Errors
    /// About the largest reply that the account permits now.
    #[inline]
    pub fn grow_for_reply(&mut self, bytes: usize) -> Result<(), usize> {
        // The reply of a leader is encoded again for a follower, at worst in base64.
        self.grow_to(bytes.saturating_add(bytes / 2)).map_err(|most_bytes| most_bytes / 3 * 2)
    }
}

impl Drop for Loan {
    #[inline]
    fn drop(&mut self) {
        if self.bytes > 0 {
            self.account.take_back(self.bytes);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::account::Limit;

    const MIB: usize = 1 << 20;

    #[test]
    fn two_loans_never_get_the_same_free_memory() {
        static SMALL: Account = Account::new();
        SMALL.set_limit(Limit { bytes: 64 * MIB, assigned_bytes: Some(64 * MIB) }, || 20 * MIB);
        let [mut first, mut second] = [(); 2].map(|()| Loan { account: &SMALL, bytes: 0 });

        assert_eq!(first.grow_to(30 * MIB), Ok(()));
        assert_eq!(second.grow_to(4 * MIB), Ok(()));
        assert_eq!(second.grow_to(30 * MIB), Err(10 * MIB));
        assert_eq!(SMALL.free_bytes(), 6 * MIB);

        drop(first);
        assert_eq!(second.grow_to(30 * MIB), Ok(()));
        drop(second);
        assert_eq!(SMALL.free_bytes(), 40 * MIB);
    }
}
