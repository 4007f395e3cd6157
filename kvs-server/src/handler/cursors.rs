//! Maps the engine's scan cursors to numbers, because Redis clients expect numeric cursors.
//!
//! Invariants:
//! * if the engine's cursor is already a number, the client gets that number and nothing is stored;
//! * the server stores the newest [`MAX_NUMBERED_CURSORS`] non-numeric cursors, and older ones expire;
//! * the number of an expired cursor is refused and never reused.

use std::collections::VecDeque;
use std::sync::{Mutex, PoisonError};

use kvs_engine::Cursor;

use crate::limits::MAX_NUMBERED_CURSORS;

/// The numbered cursors of one server.
#[derive(Default)]
pub(crate) struct Cursors {
    /// The stored cursors. The lock is held only for a lookup or an insertion.
    known: Mutex<Known>,
}

#[derive(Default)]
struct Known {
    /// How many cursors have expired. The oldest stored cursor has the number `expired + 1`.
    expired: u64,
    cursors: VecDeque<Cursor>,
}

impl Cursors {
    /// Returns the number that a client gets for this cursor. The number is never zero.
    pub(crate) fn number_of(&self, cursor: Cursor) -> u64 {
        if let Some(number) = cursor.to_number() {
            return number;
        }
        let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        if known.cursors.len() == MAX_NUMBERED_CURSORS {
            known.cursors.pop_front();
            known.expired += 1;
        }
        known.cursors.push_back(cursor);
        known.expired + known.cursors.len() as u64
    }

    /// Converts a number to a cursor. If no stored cursor has this number, returns a numeric cursor, which the engine
    /// validates.
    pub(crate) fn cursor_of(&self, number: u64) -> Cursor {
        let known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        let index = number.checked_sub(known.expired + 1).and_then(|index| usize::try_from(index).ok());
        let found = index.and_then(|index| known.cursors.get(index)).cloned();
        found.unwrap_or_else(|| Cursor::from_number(number))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn non_numeric_cursors_get_numbers_and_the_oldest_expires() {
        let cursors = Cursors::default();
        let cursor_of = |number: u64| cursors.cursor_of(number);
        let cursor = |number: usize| Cursor::from_bytes(format!("k{number}"));
        let numbers: Vec<u64> = (0..MAX_NUMBERED_CURSORS + 1).map(|number| cursors.number_of(cursor(number))).collect();
        assert!(!numbers.contains(&0));
        for (index, number) in numbers.iter().enumerate().skip(1) {
            assert_eq!(cursor_of(*number), cursor(index));
        }
        assert_ne!(cursor_of(numbers[0]), cursor(0), "the cursor has expired, and the engine will refuse it");
        let native = Cursor::from_number(1 << 45 | 77);
        assert_eq!(cursor_of(cursors.number_of(native.clone())), native);
    }
}
