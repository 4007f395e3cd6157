//! `Lines`: reads entries from JSON lines or from CSV (see `csv`).
//!
//! ```text
//! {"key":"k","value":"v"}    {"key64":"/w==","value64":"AAE="}    {"key":"k","value":"v","expiresAtMs":1767225600000}
//! ```
//! Empty lines and a byte order mark at the beginning are skipped. Any other text is an error that names the line.
//!
//! Invariants: waiting for input never blocks the thread, which may have to serve a forwarded port at the same time.
//! Calls are cancel-safe: a call that is dropped while it waits loses no input.

use kvs_protocol::limits::HIGHEST_MAX_FRAME_BYTES;
use kvs_protocol::{Expiry, without_byte_order_mark};
use tokio::io::{AsyncBufReadExt as _, AsyncRead, BufReader};

use super::csv::Records;
use super::window::{Found, Position};
use crate::arguments::FileFormat;
use crate::error::{Error, cannot_read};

/// The maximum size of a record, in bytes: enough for the longest key and value.
const MAX_RECORD_BYTES: usize = HIGHEST_MAX_FRAME_BYTES;
/// The size of the read buffer, in bytes.
const READ_BUFFER_BYTES: usize = 256 * 1024;

/// The state of the current record.
enum Record {
    Json(Vec<u8>),
    Csv(Box<Records>),
}

/// An entry with its line number and position in the input.
pub(super) struct Line {
    /// The number of the line on which the entry begins, counted from 1.
    pub(super) line: u64,
    /// The position in the input after the entry.
    pub(super) end: Position,
    pub(super) found: Found,
}

/// Reads lines from an input, whose name appears in errors.
pub(super) struct Lines<R> {
    input: BufReader<R>,
    name: String,
    record: Record,
    /// The number of the current record's first line, once the record has begun.
    begun: Option<u64>,
    /// The position after everything that was read.
    read: Position,
}

impl<R: AsyncRead + Unpin> Lines<R> {
    pub(super) fn new(input: R, name: String, format: FileFormat) -> Self {
        let input = BufReader::with_capacity(READ_BUFFER_BYTES, input);
        let record = match format {
            FileFormat::Jsonl => Record::Json(Vec::new()),
            FileFormat::Csv => Record::Csv(Box::default()),
        };
        Self { input, name, record, begun: None, read: Position::default() }
    }

    /// Skips the input up to the position that an earlier run reached. Returns `false` if the skipped part has changed
    /// since that run.
    pub(super) async fn resume_at(&mut self, from: Position) -> Result<bool, Error> {
        if matches!(self.record, Record::Csv(_)) {
            self.read_record().await?;
        }
        while self.read.bytes < from.bytes {
            let read = self.input.fill_buf().await.map_err(|error| cannot_read(&self.name, &error))?;
            if read.is_empty() {
                return Ok(false);
            }
            let left = usize::try_from(from.bytes - self.read.bytes).unwrap_or(usize::MAX);
            let length = read.len().min(left);
            self.consume(length);
        }
        Ok(self.read == from)
    }

    /// Consumes bytes of the buffer.
    fn consume(&mut self, length: usize) {
        let taken = &self.input.buffer()[..length];
        let count = |number: usize| u64::try_from(number).expect("a length fits 64 bits");
        self.read.bytes += count(length);
        self.read.lines += count(memchr::memchr_iter(b'\n', taken).count());
        self.read.checksum = crc32c::crc32c_append(self.read.checksum, taken);
        self.input.consume(length);
    }

    /// Formats the name of the input and a line number for an error message.
    pub(super) fn place(&self, line: u64) -> String {
        format!("{}:{line}", self.name)
    }

    /// The next entry, or `None` at the end. This call is cancel-safe.
    pub(super) async fn next(&mut self) -> Result<Option<Line>, Error> {
        while let Some((line, found)) = self.read_record().await? {
            if let Some(found) = found {
                return Ok(Some(Line { line, end: self.read, found }));
            }
        }
        Ok(None)
    }

    /// Reads the next record. Returns the number of its first line, and its entry if it has one. Returns `None` at the
    /// end of the input.
    async fn read_record(&mut self) -> Result<Option<(u64, Option<Found>)>, Error> {
        loop {
            let read = self.input.fill_buf().await.map_err(|error| cannot_read(&self.name, &error))?;
            let is_end = read.is_empty();
            if self.begun.is_none() {
                if is_end {
                    return Ok(None);
                }
                let empty = read.iter().take_while(|byte| matches!(byte, b'\r' | b'\n')).count();
                if empty > 0 {
                    self.consume(empty);
                    continue;
                }
                if self.read.bytes == 0 && matches!(read[0], 0xff | 0xfe) {
                    return Err(self.wrong(1, "the text is UTF-16; convert the file (`iconv -f utf-16 -t utf-8`)"));
                }
            }
            let line = *self.begun.get_or_insert(self.read.lines + 1);
            // The last line may lack its newline.
            let read = if is_end { b"\n" } else { read };
            let fed = match &mut self.record {
                Record::Json(record) => {
                    let end = memchr::memchr(b'\n', read);
                    record.extend_from_slice(&read[..end.unwrap_or(read.len())]);
                    Ok((end.map_or(read.len(), |end| end + 1), end.is_some()))
                }
                Record::Csv(records) => records.feed(read),
            };
            let (length, is_complete) = fed.map_err(|cause| self.wrong(line, &cause))?;
            if !is_end {
                self.consume(length);
            }
            if is_complete {
                self.begun = None;
                let entry = self.record.take().map_err(|cause| self.wrong(line, &cause))?;
                return Ok(Some((line, entry)));
            }
            if is_end {
                return Err(self.wrong(line, "a quoted field is not closed"));
            }
            if self.record.length() > MAX_RECORD_BYTES {
                return Err(self.wrong(line, &format!("longer than {MAX_RECORD_BYTES} bytes")));
            }
        }
    }

    fn wrong(&self, line: u64, cause: &str) -> Error {
        Error::Data(format!("{}: {cause}", self.place(line)))
    }
}

impl Record {
    fn length(&self) -> usize {
        match self {
            Self::Json(record) => record.len(),
            Self::Csv(records) => records.length(),
        }
    }

    /// The entry of the complete record, unless it is empty.
    fn take(&mut self) -> Result<Option<Found>, String> {
        match self {
            Self::Json(record) => {
                let line = without_byte_order_mark(record).trim_ascii();
                let entry = if line.is_empty() { Ok(None) } else { decode(line).map(Some) };
                record.clear();
                entry
            }
            Self::Csv(records) => {
                let pair = records.take()?;
                Ok(pair.map(|(key, value)| Found { key, value, expiry: Expiry::Never }))
            }
        }
    }
}

/// Parses the entry of a line, or describes the error.
fn decode(line: &[u8]) -> Result<Found, String> {
    let entry = kvs_protocol::Entry::decode(line);
    let entry = entry.map_err(|cause| format!("{cause}; want {{\"key\":\"..\",\"value\":\"..\"}}, or --format csv"))?;
    let expiry = entry.expires_at_ms.map_or(Expiry::Never, Expiry::At);
    Ok(Found { key: entry.key, value: entry.value.unwrap_or_default(), expiry })
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use tokio::io::AsyncWriteExt as _;

    use super::*;

    /// Line number, key and value.
    type Seen = (u64, Vec<u8>, Vec<u8>);

    fn seen(Line { line, found: Found { key, value, expiry }, .. }: Line) -> Seen {
        assert_eq!(expiry, Expiry::Never);
        (line, key, value)
    }

    async fn read(text: &[u8]) -> Result<Vec<Seen>, String> {
        read_as(FileFormat::Jsonl, text).await
    }

    async fn read_as(format: FileFormat, text: &[u8]) -> Result<Vec<Seen>, String> {
        let mut lines = Lines::new(text, "input".into(), format);
        let mut found = Vec::new();
        while let Some(entry) = lines.next().await.map_err(|error| error.to_string())? {
            found.push(seen(entry));
        }
        Ok(found)
    }

    #[tokio::test]
    async fn text_and_base64_are_read_and_empty_lines_skipped() {
        let text = b"{\"key\":\"a\",\"value\":\"\\n\\u00e9\"}\n\r\n  \n{\"value64\":\"AAE=\",\"key64\":\"/w==\"}\r\n{\"key\":\"\",\"value\":\"\"}";
        let expected = vec![
            (1, b"a".to_vec(), "\n\u{e9}".as_bytes().to_vec()),
            (4, vec![0xff], vec![0, 1]),
            (5, Vec::new(), Vec::new()),
        ];
        assert_eq!(read(text).await.unwrap(), expected);
        assert_eq!(read(&["\u{feff}".as_bytes(), text].concat()).await.unwrap(), expected);
        assert_eq!(read(b"").await.unwrap(), []);
    }

    #[tokio::test]
    async fn an_entry_can_expire() {
        let text = b"{\"key\":\"k\",\"value\":\"v\",\"expiresAtMs\":7}";
        let line = Lines::new(&text[..], "input".into(), FileFormat::Jsonl).next().await.unwrap().unwrap();
        assert_eq!(line.found.expiry, Expiry::At(7));
    }

    #[tokio::test]
    async fn an_invalid_line_reports_its_number_and_cause() {
        let wrong = [
            ("{\"key\":\"a\"}", "missing field `value`"),
            ("{\"value\":\"a\"}", "missing field `key`"),
            ("{\"key\":\"a\",\"key64\":\"YQ==\",\"value\":\"\"}", "duplicate field `key`"),
            ("{\"key\":\"a\",\"value\":1}", "invalid type: integer `1`, expected a string, at byte 20"),
            ("{\"key\":\"a\",\"value\":\"b\",\"ttl\":\"1\"}", "unknown field `ttl`"),
            ("{\"key\":\"a\",\"value\":\"b\",\"old\":true}", "no `if`"),
            ("{\"key\":\"a\",\"value\":\"b\",\"ttlMs\":5}", "no `if`"),
            ("{\"key64\":\"?\",\"value\":\"b\"}", "not base64"),
            ("{\"key\":\"a\",\"value\":\"b\"} x", "trailing characters"),
            ("key,value", "or --format csv"),
            ("[]", "expected an object"),
            ("[\"k\",null,\"v\",null]", "expected an object"),
        ];
        for (line, cause) in wrong {
            let error = read(format!("{{\"key\":\"ok\",\"value\":\"\"}}\n{line}\n").as_bytes()).await.unwrap_err();
            assert!(
                error.starts_with("input:2: ") && error.contains(cause) && !error.contains('\n'),
                "{line}: {error}"
            );
        }
    }

    #[tokio::test]
    async fn cancelling_a_read_loses_no_input() {
        for (format, text) in [
            (FileFormat::Jsonl, "\n{\"key\":\"a\",\"value\":\"1\"}\n{\"key\":\"b\",\"value\":\"2\"}"),
            (FileFormat::Csv, "key,value\n\na,\"1\n\"\"2\n\"\nb,2\n\"c\nc\",\"\n\""),
        ] {
            let expected = read_as(format, text.as_bytes()).await.unwrap();
            let (reader, mut writer) = tokio::io::duplex(text.len());
            let mut lines = Lines::new(reader, "input".into(), format);
            let mut found = Vec::new();
            let mut take = |line| found.push(seen(line));
            for byte in text.as_bytes() {
                writer.write_all(&[*byte]).await.unwrap();
                if let Some(entry) = lines.next().now_or_never() {
                    take(entry.unwrap().unwrap());
                }
            }
            drop(writer);
            while let Some(entry) = lines.next().await.unwrap() {
                take(entry);
            }
            assert_eq!((found, lines.read.bytes), (expected, text.len() as u64));
        }
    }

    #[tokio::test]
    async fn lines_longer_than_the_buffer_are_read() {
        let value = "v".repeat(READ_BUFFER_BYTES * 2);
        let text = format!("{{\"key\":\"a\",\"value\":\"{value}\"}}\n{{\"key\":\"b\",\"value\":\"\"}}\n");
        let found = read(text.as_bytes()).await.unwrap();
        assert_eq!(found.len(), 2);
        assert!(found[0].2 == value.as_bytes());
    }

    #[tokio::test]
    async fn a_csv_record_can_span_lines() {
        let text = b"\xef\xbb\xbfkey,value,encoding\r\na,\"two\nlines\",\r\n\n/w==,AAE=,base64\n\"\",\"\",";
        let expected =
            vec![(2, b"a".to_vec(), b"two\nlines".to_vec()), (5, vec![0xff], vec![0, 1]), (6, Vec::new(), Vec::new())];
        assert_eq!(read_as(FileFormat::Csv, text).await.unwrap(), expected);
        assert_eq!(read_as(FileFormat::Csv, b"").await.unwrap(), []);
        for (text, words) in [
            ("a,b", "input:1: "),
            ("key,value\na\n", "input:2: "),
            ("key,value\n\"a\n\n", "input:2: a quoted field is not closed"),
            ("key,value\na,\"5\nb,1\n", "input:2: a quoted field is not closed"),
        ] {
            let error = read_as(FileFormat::Csv, text.as_bytes()).await.unwrap_err();
            assert!(error.starts_with(words), "{text}: {error}");
        }
    }

    #[tokio::test]
    async fn utf16_input_is_reported() {
        for (format, text) in [(FileFormat::Jsonl, b"\xff\xfe{\0\n\0"), (FileFormat::Csv, b"\xfe\xff\0k\0\n")] {
            let error = read_as(format, text).await.unwrap_err();
            assert!(error.starts_with("input:1: the text is UTF-16"), "{error}");
        }
    }

    #[tokio::test]
    async fn reading_resumes_at_a_position_unless_the_input_changed() {
        for (format, text) in [
            (FileFormat::Jsonl, "{\"key\":\"a\",\"value\":\"1\"}\n\n{\"key\":\"b\",\"value\":\"2\"}\n"),
            (FileFormat::Csv, "value,key\n\"1\n\",a\n2,b\n"),
        ] {
            let mut first = Lines::new(text.as_bytes(), "input".into(), format);
            let entry = first.next().await.unwrap().unwrap();
            let mut second = Lines::new(text.as_bytes(), "input".into(), format);
            assert!(second.resume_at(entry.end).await.unwrap());
            let (expected, found) = (first.next().await.unwrap().unwrap(), second.next().await.unwrap().unwrap());
            assert_eq!((found.line, &found.found), (expected.line, &expected.found));
            assert!(second.next().await.unwrap().is_none());
            // The first input has a different value. The second input ends in the middle of the imported line.
            let end = usize::try_from(entry.end.bytes).unwrap();
            for other in [text.replacen('1', "2", 1), text[..end - 1].to_owned()] {
                let mut other = Lines::new(other.as_bytes(), "input".into(), format);
                assert!(!other.resume_at(entry.end).await.unwrap());
            }
        }
    }
}
