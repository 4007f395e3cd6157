//! Tracks the lines of an import from the time they are read until the server has stored them. This module does no I/O.
//!
//! The window keeps the lines in input order, and two indexes divide it into three parts:
//!
//! ```text
//! [ answered, to be sent again | sent, awaiting response  | not sent on this connection ]
//! 0 ............... answered ........................ sent ......................... len
//! ```
//! A line usually leaves the window when its response arrives. If the server refuses a line with `busy`, that line and
//! all later lines stay in the window, even if the server stored the later lines. All of them are sent again in order,
//! because a later line may set the same key as the refused line.

use std::collections::VecDeque;

use kvs_protocol::{Expiry, Request};

/// The maximum number of lines in the window. It is twice the server's limit for pending requests, so that the server
/// never waits for input.
const MAX_LINES: usize = 2048;
/// The maximum size of the keys and values in the window, in bytes. The line that exceeds the limit is still added.
const MAX_BYTES: usize = 4 * 1024 * 1024;

/// A position in the input, with the CRC-32C of everything before it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Position {
    pub(super) lines: u64,
    pub(super) bytes: u64,
    pub(super) checksum: u32,
}

/// A key and its value, as they were read.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Found {
    pub(super) key: Vec<u8>,
    pub(super) value: Vec<u8>,
    pub(super) expiry: Expiry,
}

/// One line as a request.
pub(super) struct Entry {
    /// The number of the line in the input, from 1.
    pub(super) line: u64,
    /// The position after the line.
    pub(super) end: Position,
    pub(super) request: Request,
    /// The size of the key and the value, in bytes.
    pub(super) bytes: usize,
}

/// The lines in progress.
#[derive(Default)]
pub(super) struct Window {
    entries: VecDeque<Entry>,
    answered: usize,
    sent: usize,
    bytes: usize,
}

impl Window {
    pub(super) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(super) fn is_full(&self) -> bool {
        self.entries.len() >= MAX_LINES || self.bytes >= MAX_BYTES
    }

    /// Whether a response is pending.
    pub(super) fn is_awaiting(&self) -> bool {
        self.sent > self.answered
    }

    /// Whether the server refused a line temporarily, so that lines must be sent again.
    pub(super) fn is_postponed(&self) -> bool {
        self.answered > 0
    }

    pub(super) fn push(&mut self, entry: Entry) {
        self.bytes += entry.bytes;
        self.entries.push_back(entry);
    }

    /// The next line to send.
    pub(super) fn next_unsent(&self) -> Option<&Entry> {
        self.entries.get(self.sent)
    }

    /// Marks the next line as sent.
    pub(super) fn mark_sent(&mut self) {
        self.sent += 1;
    }

    /// Marks all lines as unsent.
    pub(super) fn unsend(&mut self) {
        self.answered = 0;
        self.sent = 0;
    }

    /// Records a successful response for the oldest pending line, and removes and returns that line. If an earlier line
    /// must be sent again, keeps the line and returns `None`.
    pub(super) fn confirm(&mut self) -> Option<Entry> {
        if self.answered > 0 {
            self.answered += 1;
            return None;
        }
        Some(self.take_answered())
    }

    /// Records that the oldest pending line was refused temporarily and must be sent again.
    pub(super) fn postpone(&mut self) {
        self.answered += 1;
    }

    /// Removes and returns the oldest pending line, after the server has stored it or refused it permanently.
    pub(super) fn take_answered(&mut self) -> Entry {
        let entry = self.entries.remove(self.answered).expect("a response belongs to a line that was sent");
        self.sent -= 1;
        self.bytes -= entry.bytes;
        entry
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kvs_protocol::Verb;

    fn entry(line: u64, bytes: usize) -> Entry {
        Entry { line, end: Position::default(), request: Verb::Ping.into(), bytes }
    }

    fn window(lines: u64) -> Window {
        let mut window = Window::default();
        for line in 1..=lines {
            window.push(entry(line, 10));
        }
        window
    }

    fn lines(window: &Window) -> Vec<u64> {
        window.entries.iter().map(|entry| entry.line).collect()
    }

    #[test]
    fn answered_lines_leave_at_the_front() {
        let mut window = window(4);
        (0..3).for_each(|_| window.mark_sent());
        assert!(window.confirm().is_some());
        assert!(window.confirm().is_some());
        assert_eq!(lines(&window), [3, 4]);
        assert!(window.is_awaiting());
        assert_eq!(window.next_unsent().unwrap().line, 4);
        assert!(window.confirm().is_some());
        assert!(!window.is_awaiting());
        assert_eq!(window.bytes, 10);
    }

    #[test]
    fn after_busy_later_lines_are_resent_except_rejected_ones() {
        let mut window = window(5);
        (0..5).for_each(|_| window.mark_sent());
        assert!(window.confirm().is_some());
        window.postpone();
        assert!(window.confirm().is_none(), "line 3 is done but must follow line 2 once more");
        assert_eq!(window.take_answered().line, 4);
        window.postpone();
        assert!(!window.is_awaiting());
        window.unsend();
        assert_eq!(lines(&window), [2, 3, 5]);
        assert_eq!(window.next_unsent().unwrap().line, 2);
    }

    #[test]
    fn the_window_is_bounded_in_lines_and_bytes() {
        assert!(!window(MAX_LINES as u64 - 1).is_full());
        assert!(window(MAX_LINES as u64).is_full());
        let mut window = window(1);
        window.push(entry(2, MAX_BYTES));
        assert!(window.is_full());
    }
}
