//! Buffers the encoded responses that the client has not read yet, and tracks the write deadline with a `Clock`.
//!
//! Invariants:
//! * the buffer shrinks as the client reads, even if the buffer never becomes empty;
//! * the clock restarts only after the client has read all bytes that were unread when the clock started. A client
//!   therefore can't avoid the deadline by reading one byte at a time.

use std::time::{Duration, Instant};

use super::spare_buffers::SPARE_BUFFERS;
use crate::limits::transfer_time;

/// Maximum capacity that the buffer keeps between responses, in bytes. Only a large response needs more.
const KEPT_BYTES: usize = 64 * 1024;
/// Above this length, in bytes, the buffer grows in fixed steps. Doubling the buffer could allocate twice as much
/// memory as a connection is allowed to use.
const LONG_BYTES: usize = 1024 * 1024;
/// The capacity after all spare memory is freed, in bytes. An output buffer of this size and the input buffer together
/// fit into `CONNECTION_ALLOWANCE_BYTES`, so they need no reservation.
const SMALL_BYTES: usize = 8 * 1024;
/// Room for the length and the line ends of a value.
const FRAMING_BYTES: usize = 64;

/// The buffer of encoded responses that wait to be sent.
#[derive(Debug, Default)]
pub(super) struct Output {
    bytes: Vec<u8>,
    /// The number of bytes at the front of the buffer that the client has read.
    consumed: usize,
    clock: Option<Clock>,
    /// Whether the buffer goes to the spare ones when the client has read everything.
    is_spare: bool,
}

/// The clock for the write deadline. It starts when a write blocks, and runs until the client has read the bytes that
/// were unread at that time.
#[derive(Debug)]
struct Clock {
    since: Instant,
    /// The time of the client's last read or of the clock's start, whichever is later.
    read_at: Instant,
    /// How many of the `total` bytes the client has not read yet.
    rest: usize,
    /// The number of bytes that were unread when the clock started.
    total: usize,
}

impl Output {
    /// The bytes that the client has not read yet.
    pub(super) fn unread(&self) -> &[u8] {
        &self.bytes[self.consumed..]
    }

    /// Whether the client has read everything.
    pub(super) fn is_empty(&self) -> bool {
        self.unread().is_empty()
    }

    /// The size of the responses in the buffer, including the part that the client has read.
    pub(super) fn held_bytes(&self) -> usize {
        self.bytes.len()
    }

    /// The memory that the output takes, in bytes.
    pub(super) fn capacity_bytes(&self) -> usize {
        self.bytes.capacity()
    }

    /// The buffer to which the next response is appended.
    pub(super) fn tail(&mut self) -> &mut Vec<u8> {
        if self.consumed > self.bytes.len() / 2 {
            self.bytes.drain(..self.consumed);
            self.consumed = 0;
            self.shrink_above(KEPT_BYTES);
        }
        if self.bytes.len() >= LONG_BYTES && self.bytes.capacity() - self.bytes.len() < LONG_BYTES {
            self.bytes.reserve_exact(2 * LONG_BYTES);
        }
        &mut self.bytes
    }

    /// Prepares for a value that is written directly from the store. A long one gets a [spare buffer](SPARE_BUFFERS).
    /// Other responses get none, because the allocator already keeps the memory of their first copy.
    #[inline]
    pub(super) fn expect(&mut self, value_bytes: usize) {
        if value_bytes > KEPT_BYTES && self.bytes.is_empty() {
            let bytes = value_bytes + FRAMING_BYTES;
            self.bytes = SPARE_BUFFERS.take(bytes).unwrap_or_else(|| Vec::with_capacity(bytes));
            self.is_spare = true;
        }
    }

    /// Frees the capacity that the buffer has gained by doubling, while a long response was appended in small pieces.
    pub(super) fn fit(&mut self) {
        self.bytes.shrink_to(self.bytes.len() + 2 * LONG_BYTES);
    }

    /// Removes `count` bytes from the front of the buffer after the client has read them.
    pub(super) fn consume(&mut self, count: usize, now: Instant) {
        self.consumed += count;
        if self.is_empty() {
            self.bytes.clear();
            self.consumed = 0;
            self.clock = None;
            if std::mem::take(&mut self.is_spare) && self.bytes.capacity() > KEPT_BYTES {
                SPARE_BUFFERS.keep(std::mem::take(&mut self.bytes));
            }
            self.shrink_above(KEPT_BYTES);
        } else if let Some(clock) = &mut self.clock {
            clock.read_at = now;
            clock.rest = clock.rest.saturating_sub(count);
            if clock.rest == 0 {
                self.clock = None;
                self.start_clock(now);
            }
        }
    }

    /// Frees all spare memory, including the part that is usually kept for the next response.
    pub(super) fn shrink(&mut self) {
        self.shrink_above(SMALL_BYTES);
    }

    /// Shrinks the buffer if its capacity exceeds `max_bytes` and less than a quarter of it is in use.
    fn shrink_above(&mut self, max_bytes: usize) {
        if self.bytes.capacity() > max_bytes && self.bytes.len() < self.bytes.capacity() / 4 {
            self.bytes.shrink_to((2 * self.bytes.len()).max(SMALL_BYTES));
        }
    }

    /// Starts the clock after a write has blocked, unless the clock is running or the output is empty.
    pub(super) fn start_clock(&mut self, now: Instant) {
        if self.clock.is_none() && !self.is_empty() {
            let total = self.unread().len();
            self.clock = Some(Clock { since: now, read_at: now, rest: total, total });
        }
    }

    /// The time by which the client must read the bytes that were unread when the clock started.
    pub(super) fn deadline(&self, write_deadline: Duration) -> Option<Instant> {
        self.clock.as_ref().map(|clock| clock.since + write_deadline + transfer_time(clock.total))
    }

    /// When the client stopped reading; `None` while the clock is not running.
    pub(super) fn unread_since(&self) -> Option<Instant> {
        self.clock.as_ref().map(|clock| clock.read_at)
    }

    /// Frees the memory of an empty output.
    pub(super) fn trim(&mut self) {
        if self.is_empty() {
            *self = Self::default();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::WRITE_DEADLINE;

    #[test]
    fn an_output_that_is_never_empty_does_not_grow() {
        let mut output = Output::default();
        output.tail().extend_from_slice(&[0; 1000]);
        for _ in 0..10_000 {
            output.tail().extend_from_slice(&[0; 1000]);
            output.consume(1000, Instant::now());
            assert_eq!(output.unread().len(), 1000);
        }
        assert!(output.capacity_bytes() < 10_000, "{}", output.capacity_bytes());
    }

    #[test]
    fn memory_of_a_large_response_is_freed_after_it_is_read() {
        let mut output = Output::default();
        output.tail().extend_from_slice(&[0; 1_000_000]);
        output.consume(999_900, Instant::now());
        output.tail().extend_from_slice(&[0; 100]);
        assert!(output.capacity_bytes() <= SMALL_BYTES, "{} bytes although some are unread", output.capacity_bytes());
        output.tail().extend_from_slice(&[0; 1_000_000]);
        output.consume(output.unread().len(), Instant::now());
        assert!(output.capacity_bytes() <= SMALL_BYTES, "{} bytes", output.capacity_bytes());
        output.tail().extend_from_slice(&[0; 30_000]);
        output.consume(30_000, Instant::now());
        assert!(output.capacity_bytes() >= 30_000, "the next response may be as long");
        output.shrink();
        assert!(
            output.capacity_bytes() <= SMALL_BYTES,
            "{} bytes although other connections need them",
            output.capacity_bytes()
        );
    }

    #[test]
    fn write_deadline_restarts_only_after_the_whole_backlog_is_read() {
        let began = Instant::now();
        let at = |seconds| began + Duration::from_secs(seconds);
        let mut output = Output::default();
        assert_eq!(output.deadline(WRITE_DEADLINE), None);
        output.tail().extend_from_slice(&[0; 100]);
        output.start_clock(began);
        output.tail().extend_from_slice(&[0; 100]);
        output.consume(99, at(5));
        output.start_clock(at(5));
        assert_eq!(
            output.deadline(WRITE_DEADLINE),
            Some(began + WRITE_DEADLINE),
            "one byte of the first response is unread"
        );
        output.consume(1, at(6));
        assert_eq!(
            output.deadline(WRITE_DEADLINE),
            Some(at(6) + WRITE_DEADLINE),
            "the second response gets a new deadline"
        );
        output.consume(100, at(7));
        assert_eq!(output.deadline(WRITE_DEADLINE), None);
    }
}
