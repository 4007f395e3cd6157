//! `Lines`: reads the text of a file or of standard input (see `decode`), for `import`, `batch` and the prompt. It
//! returns whole lines, or smaller pieces for a parser whose records are not lines.
//!
//! Invariants: a line or a record has a limited length. Waiting for input never blocks the runtime's only thread,
//! because that thread also serves a forwarded port.

use std::io::{self, ErrorKind, Read};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use kvs_protocol::limits::{HIGHEST_MAX_VALUE_BYTES, MAX_KEY_BYTES};
use memchr::{memchr, memchr2_iter};
use tokio::task::spawn_blocking;

use super::decode::{Source, decoded, read_more};
use crate::error::{Error, cannot_read};

/// The maximum length of a line or a record, in bytes: enough for the longest key and value in base64.
pub(crate) const MAX_LINE_BYTES: usize = 86 * 1024 * 1024;
const _: () = assert!(MAX_LINE_BYTES > (MAX_KEY_BYTES + HIGHEST_MAX_VALUE_BYTES) / 3 * 4 + 1024);
/// The size of the read buffer, in bytes.
const READ_BUFFER_BYTES: usize = 256 * 1024;

/// A position in the decoded text, with the CRC-32C of everything before it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Position {
    /// The number of lines that begin before the position.
    pub(crate) lines: u64,
    pub(crate) bytes: u64,
    pub(crate) checksum: u32,
}

/// Reads the text of an input.
pub(crate) struct Lines {
    /// `None` after the end of the input, and after an error.
    source: Option<Source>,
    name: String,
    /// The number of bytes read from the input, before and after decoding.
    raw_bytes: Arc<AtomicU64>,
    decoded_bytes: u64,
    buffer: Vec<u8>,
    /// The number of bytes of `buffer` that were consumed, and the number of those that `position` includes.
    consumed: usize,
    counted: usize,
    position: Position,
    /// The byte before `position`.
    previous: u8,
    /// The line on which the current record begins.
    first_line: u64,
    /// The limit of the current record, and the part of it that is used, in bytes.
    limit: usize,
    used: usize,
}

impl Lines {
    /// Reads `input`, which error messages call `name`.
    pub(crate) fn new(input: impl Read + Send + 'static, name: String) -> Self {
        let raw_bytes = Arc::new(AtomicU64::new(0));
        Self {
            source: Some(Box::new(Counted(input, Arc::clone(&raw_bytes)))),
            name,
            raw_bytes,
            decoded_bytes: 0,
            buffer: Vec::new(),
            consumed: 0,
            counted: 0,
            position: Position::default(),
            previous: b'\n',
            first_line: 1,
            limit: MAX_LINE_BYTES,
            used: 0,
        }
    }

    /// Returns the next line, including its newline, with its 1-based line number. The last line may lack the newline.
    /// Returns `None` at the end of the input.
    pub(crate) async fn next(&mut self) -> Result<Option<(u64, Vec<u8>)>, Error> {
        self.set_limit(MAX_LINE_BYTES);
        let (number, mut line) = (self.begin_record().await?, Vec::new());
        let newline = self.read_until(|text| memchr(b'\n', text), &mut line).await?;
        line.extend(newline);
        Ok((!line.is_empty()).then_some((number, line)))
    }

    /// Limits the text that is read or skipped from now on.
    pub(crate) fn set_limit(&mut self, bytes: usize) {
        (self.limit, self.used) = (bytes, 0);
    }

    /// Exempts bytes that were read from the limit, so that an escape sequence counts as one character.
    pub(crate) fn exempt(&mut self, bytes: usize) {
        self.used = self.used.saturating_sub(bytes);
    }

    /// Marks the next byte as the beginning of a record, and returns its line number. Errors name this line.
    pub(crate) async fn begin_record(&mut self) -> Result<u64, Error> {
        let next = self.peek().await?.unwrap_or_default();
        self.first_line = self.position().lines + u64::from(begins_line(self.previous, next));
        Ok(self.first_line)
    }

    /// The next byte, which is not consumed; `None` at the end of the input.
    pub(crate) async fn peek(&mut self) -> Result<Option<u8>, Error> {
        if self.consumed == self.buffer.len() {
            self.refill().await?;
        }
        Ok(self.buffer.get(self.consumed).copied())
    }

    /// Consumes the next byte; `None` at the end of the input.
    pub(crate) async fn byte(&mut self) -> Result<Option<u8>, Error> {
        let byte = self.peek().await?;
        self.consume(usize::from(byte.is_some())).map(|()| byte)
    }

    /// Appends the text before the byte that `find` selects to `read`. Consumes and returns that byte; `None` if the
    /// input ends first.
    pub(crate) async fn read_until(
        &mut self,
        find: impl Fn(&[u8]) -> Option<usize>,
        read: &mut Vec<u8>,
    ) -> Result<Option<u8>, Error> {
        while self.peek().await?.is_some() {
            let text = &self.buffer[self.consumed..];
            let found = find(text);
            let length = found.unwrap_or(text.len());
            read.extend_from_slice(&text[..length]);
            self.consume(length)?;
            if found.is_some() {
                return self.byte().await;
            }
        }
        Ok(None)
    }

    /// Skips the bytes for which `is_skipped` holds, and returns the next byte like [`peek`](Self::peek).
    pub(crate) async fn skip_while(&mut self, is_skipped: impl Fn(u8) -> bool) -> Result<Option<u8>, Error> {
        while self.peek().await?.is_some_and(&is_skipped) {
            self.consume(self.buffer[self.consumed..].iter().take_while(|byte| is_skipped(**byte)).count())?;
        }
        self.peek().await
    }

    /// Skips the input up to the position that an earlier run reached. Returns `false` if the skipped part has changed
    /// since that run.
    pub(crate) async fn skip_to(&mut self, end: Position) -> Result<bool, Error> {
        while let left @ 1.. = end.bytes.saturating_sub(self.position().bytes)
            && self.peek().await?.is_some()
        {
            self.consumed += (self.buffer.len() - self.consumed).min(usize::try_from(left).unwrap_or(usize::MAX));
        }
        Ok((self.position.bytes, self.position.checksum) == (end.bytes, end.checksum))
    }

    /// The position after everything that was consumed.
    pub(crate) fn position(&mut self) -> Position {
        let text = &self.buffer[self.counted..self.consumed];
        if let Some((last, before)) = text.split_last() {
            let within = memchr2_iter(b'\n', b'\r', before).filter(|index| begins_line(text[*index], text[index + 1]));
            self.position.lines += u64::from(begins_line(self.previous, text[0])) + within.count() as u64;
            self.position.bytes += text.len() as u64;
            self.position.checksum = crc32c::crc32c_append(self.position.checksum, text);
            (self.previous, self.counted) = (*last, self.consumed);
        }
        self.position
    }

    /// How many bytes of the file were consumed. If the file needs decoding, this is an estimate.
    pub(crate) fn progress(&mut self) -> u64 {
        let scaled = u128::from(self.position().bytes) * u128::from(self.raw_bytes.load(Ordering::Relaxed));
        u64::try_from(scaled / u128::from(self.decoded_bytes.max(1))).unwrap_or(u64::MAX)
    }

    /// The error for the current line or record.
    pub(crate) fn error(&self, cause: &str) -> Error {
        self.error_at(self.first_line, cause)
    }

    /// The error for the line with this number.
    pub(crate) fn error_at(&self, number: u64, cause: &str) -> Error {
        Error::Data(format!("{}:{number}: {cause}", self.name))
    }

    fn consume(&mut self, bytes: usize) -> Result<(), Error> {
        self.consumed += bytes;
        self.used += bytes;
        if self.used > self.limit {
            let advice = "check the file for missing line ends and unclosed quotes";
            return Err(self.error(&format!("longer than the limit of {} bytes; {advice}", self.limit)));
        }
        Ok(())
    }

    /// Replaces the consumed buffer with the next part of the text. The buffer is empty at the end of the input.
    async fn refill(&mut self) -> Result<(), Error> {
        let line = self.position().lines.max(1);
        let Some(source) = self.source.take() else { return Ok(()) };
        let is_first = self.decoded_bytes == 0;
        let read = spawn_blocking(move || {
            let (mut source, mut buffer) = (if is_first { decoded(source)? } else { source }, Vec::new());
            read_more(&mut source, &mut buffer, READ_BUFFER_BYTES).map(|_| (source, buffer))
        });
        let read = read.await.map_err(|error| Error::Runtime(error.into()))?;
        let (source, buffer) = read.map_err(|error| match error.kind() {
            ErrorKind::Unsupported => self.error_at(line, &error.to_string()),
            ErrorKind::InvalidData | ErrorKind::InvalidInput | ErrorKind::UnexpectedEof => {
                self.error_at(line, &format!("damaged or incomplete from here on: {error}; copy or save it again"))
            }
            _ => cannot_read(&self.name, &error),
        })?;
        self.source = (!buffer.is_empty()).then_some(source);
        self.decoded_bytes += buffer.len() as u64;
        (self.buffer, self.consumed, self.counted) = (buffer, 0, 0);
        Ok(())
    }
}

/// Whether `byte` is the first byte of a line. A line ends with LF, CR LF or CR.
const fn begins_line(previous: u8, byte: u8) -> bool {
    previous == b'\n' || (previous == b'\r' && byte != b'\n')
}

/// Counts the bytes that are read through it.
struct Counted<R>(R, Arc<AtomicU64>);

impl<R: Read> Read for Counted<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.0.read(buffer)?;
        self.1.fetch_add(count as u64, Ordering::Relaxed);
        Ok(count)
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
    async fn progress_is_measured_in_bytes_of_the_file() {
        let mut lines = lines("first\nlater\n".encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<u8>>());
        assert_eq!(lines.next().await.unwrap(), Some((1, b"first\n".to_vec())));
        assert_eq!((lines.position().bytes, lines.progress()), (6, 12));
    }

    /// The checkpoint of a CSV file can point between a carriage return and its newline.
    #[tokio::test]
    async fn skipping_can_end_within_a_line() {
        let mut lines = lines("a\nb\r\nc\n");
        assert!(lines.skip_to(Position { lines: 2, bytes: 4, checksum: crc32c::crc32c(b"a\nb\r") }).await.unwrap());
        assert_eq!(lines.next().await.unwrap(), Some((2, b"\n".to_vec())));
        assert_eq!(lines.next().await.unwrap(), Some((3, b"c\n".to_vec())));
    }
}
