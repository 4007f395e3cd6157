//! Parses a batch that a program reads from standard input, with one change per line.
//!
//! Invariants: an error contains the line number, and no change is applied after an error. The caller must limit the
//! size of the input, because a single line can have any length.

use super::Change;
use crate::text::without_byte_order_mark;

/// A batch that is read line by line. Each change has the format of a `batch` request; empty lines are ignored.
#[derive(Debug, Default)]
pub struct BatchInput {
    /// Lines read so far.
    lines: u64,
    changes: Vec<Change>,
}

impl BatchInput {
    /// Maximum size of the input, in bytes. Every batch that an engine accepts is shorter.
    pub const MAX_BYTES: u64 = 512 * 1024 * 1024;

    /// Reads the next line, with or without its line end.
    ///
    /// # Errors
    /// The line is not a valid change. The message has the format of [`error`](Self::error).
    pub fn read_line(&mut self, line: &[u8]) -> Result<(), String> {
        self.lines += 1;
        let line = if self.lines == 1 { without_byte_order_mark(line) } else { line };
        let line = line.trim_ascii();
        if !line.is_empty() {
            let change = Change::decode(line).map_err(|cause| self.error(&cause))?;
            self.changes.push(change);
        }
        Ok(())
    }

    /// Formats an error message that includes the number of the last line read.
    #[must_use]
    pub fn error(&self, cause: &str) -> String {
        format!("standard input:{}: {cause}; nothing was changed", self.lines)
    }

    /// The error message for an input that is longer than [`MAX_BYTES`](Self::MAX_BYTES).
    #[must_use]
    pub fn too_long() -> String {
        format!("standard input is longer than any batch ({} bytes); nothing was changed", Self::MAX_BYTES)
    }

    /// The changes so far, in order.
    #[must_use]
    pub fn changes(&self) -> &[Change] {
        &self.changes
    }

    /// All changes, in order.
    #[must_use]
    pub fn into_changes(self) -> Vec<Change> {
        self.changes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn empty_lines_are_skipped_and_errors_have_the_line_number() {
        let mut batch = BatchInput::default();
        for line in ["\u{feff}{\"set\":{\"key\":\"k\",\"value\":\"v\"}}\n", "\n", " {\"rm\":{\"key\":\"k\"}}\r\n"] {
            batch.read_line(line.as_bytes()).unwrap();
        }
        let error = batch.read_line(b"{\"rm\":").unwrap_err();
        assert!(error.starts_with("standard input:4: ") && error.contains("JSON"), "{error}");
        assert!(error.contains("nothing"), "the error must say that no change was applied: {error}");
        let key = || b"k".to_vec();
        let changes = [Change::Set { key: key(), value: b"v".to_vec() }, Change::Remove { key: key() }];
        assert_eq!(batch.into_changes(), changes);
    }
}
