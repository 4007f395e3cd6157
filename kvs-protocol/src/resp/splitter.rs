//! `Splitter` splits the bytes of a connection into commands, and each command into words.

use super::frame::{ProtocolError, Scanner, Words};
use super::inline::{self, begins_inline};

/// Finds the commands in the input of one connection.
#[derive(Debug, Default)]
pub struct Splitter {
    scanner: Scanner,
}

impl Splitter {
    /// Passes the words of the first command in `bytes` to `read`, or `None` if an inline command has unbalanced quotes.
    /// Returns the length of the command with the result of `read`; `None` if more bytes must arrive.
    ///
    /// # Errors
    /// The input is not valid RESP, or the command is longer than `limit_bytes`. No further input can be read.
    #[inline]
    pub fn next<T>(
        &mut self,
        bytes: &[u8],
        limit_bytes: usize,
        read: impl FnOnce(Option<Words<'_>>) -> T,
    ) -> Result<Option<(usize, T)>, ProtocolError> {
        let Some(end) = self.scanner.end(bytes, limit_bytes)? else { return Ok(None) };
        self.scanner = Scanner::default();
        let result = if begins_inline(bytes[0]) {
            read(inline::encode(&bytes[..end]).as_ref().map(|command| Words::of(command)))
        } else {
            read(Some(Words::of(&bytes[..end])))
        };
        Ok(Some((end, result)))
    }
}
