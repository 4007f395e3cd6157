//! `Lines`: reads a file or standard input line by line, for `import`, `batch` and the prompt.
//!
//! Invariants: a line has a limited length. Waiting for input never blocks the runtime's only thread, because that
//! thread also serves a forwarded port and handles Ctrl-C.

use kvs_protocol::limits::HIGHEST_MAX_FRAME_BYTES;
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, BufReader};

use crate::error::{Error, cannot_read};

/// The maximum length of a line, in bytes: enough for the longest key and value.
pub(crate) const MAX_LINE_BYTES: u64 = HIGHEST_MAX_FRAME_BYTES as u64;
/// The size of the read buffer, in bytes.
const READ_BUFFER_BYTES: usize = 256 * 1024;

/// A position in the input, with the CRC-32C of everything before it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Position {
    /// The number of newlines before the position.
    pub(crate) lines: u64,
    pub(crate) bytes: u64,
    pub(crate) checksum: u32,
}

/// Reads the lines of an input.
pub(crate) struct Lines {
    reader: BufReader<Box<dyn AsyncRead + Send + Unpin>>,
    /// The name of the input, for use in error messages.
    pub(crate) name: String,
    /// The position after everything that was read.
    pub(crate) position: Position,
}

impl Lines {
    pub(crate) fn new(input: impl AsyncRead + Send + Unpin + 'static, name: String) -> Self {
        Self {
            reader: BufReader::with_capacity(READ_BUFFER_BYTES, Box::new(input)),
            name,
            position: Position::default(),
        }
    }

    /// Returns the next line, including its newline, with its 1-based line number. The last line may lack the newline.
    /// Returns `None` at the end of the input.
    pub(crate) async fn next(&mut self) -> Result<Option<(u64, Vec<u8>)>, Error> {
        let number = self.position.lines + 1;
        let line = self.read(MAX_LINE_BYTES + 1).await?;
        if line.len() as u64 > MAX_LINE_BYTES {
            return Err(self.error(number, &format!("longer than {MAX_LINE_BYTES} bytes")));
        }
        if number == 1 && matches!(line[..], [0xff, 0xfe, ..] | [0xfe, 0xff, ..]) {
            return Err(self.error(number, "the text is UTF-16; convert the file (`iconv -f utf-16 -t utf-8`)"));
        }
        Ok((!line.is_empty()).then_some((number, line)))
    }

    /// Skips the input up to the position that an earlier run reached. Returns `false` if the skipped part has changed
    /// since that run.
    pub(crate) async fn skip_to(&mut self, end: Position) -> Result<bool, Error> {
        loop {
            let left = end.bytes.saturating_sub(self.position.bytes);
            if self.read(left.min(MAX_LINE_BYTES)).await?.is_empty() {
                return Ok(self.position == end);
            }
        }
    }

    /// The error for an invalid line.
    pub(crate) fn error(&self, number: u64, cause: &str) -> Error {
        Error::Data(format!("{}:{number}: {cause}", self.name))
    }

    /// Reads up to the next newline, but at most `limit` bytes.
    async fn read(&mut self, limit: u64) -> Result<Vec<u8>, Error> {
        let mut line = Vec::new();
        let read = (&mut self.reader).take(limit).read_until(b'\n', &mut line).await;
        self.position.bytes += read.map_err(|error| cannot_read(&self.name, &error))? as u64;
        self.position.lines += u64::from(line.ends_with(b"\n"));
        self.position.checksum = crc32c::crc32c_append(self.position.checksum, &line);
        Ok(line)
    }
}

#[cfg(test)]
mod tests {
    use std::io::Cursor;

    use super::*;

    fn lines(text: impl Into<Vec<u8>>) -> Lines {
        Lines::new(Cursor::new(text.into()), "input".into())
    }

    #[tokio::test]
    async fn a_line_can_exceed_the_buffer_and_lack_its_newline() {
        let long = "v".repeat(READ_BUFFER_BYTES * 2) + "\n";
        let mut lines = lines(format!("{long}last"));
        assert!(lines.next().await.unwrap() == Some((1, long.into_bytes())));
        assert_eq!(lines.next().await.unwrap(), Some((2, b"last".to_vec())));
        assert_eq!(lines.next().await.unwrap(), None);
    }

    #[tokio::test]
    async fn utf16_input_is_reported() {
        for text in [b"\xff\xfe{\0\n\0", b"\xfe\xff\0k\0\n"] {
            let error = lines(*text).next().await.unwrap_err().to_string();
            assert!(error.starts_with("input:1: ") && error.contains("UTF-16"), "{error}");
        }
    }

    /// The checkpoint of a CSV file can point between a carriage return and its newline.
    #[tokio::test]
    async fn skipping_can_end_within_a_line() {
        let mut lines = lines("a\nb\r\nc\n");
        assert!(lines.skip_to(Position { lines: 1, bytes: 4, checksum: crc32c::crc32c(b"a\nb\r") }).await.unwrap());
        assert_eq!(lines.next().await.unwrap(), Some((2, b"\n".to_vec())));
    }
}
