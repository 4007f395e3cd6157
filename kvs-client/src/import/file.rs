//! `FileSource`: reads entries from JSON lines or from CSV (see `csv`).
//!
//! ```text
//! {"key":"k","value":"v"}    {"key64":"/w==","value64":"AAE="}    {"key":"k","value":"v","expiresAtMs":1767225600000}
//! ```
//! Empty lines and a byte order mark at the beginning are skipped. Any other text is an error that names the line.

use std::time::UNIX_EPOCH;

use kvs_protocol::{Expiry, without_byte_order_mark};

use super::csv::Records;
use super::queue::{Entry, Origin, Queue};
use crate::arguments::FileFormat;
use crate::error::Error;
use crate::input::{Lines, Position};

/// The entries of a file or of standard input.
pub(super) struct FileSource {
    lines: Lines,
    /// The parser for CSV; `None` for JSON lines.
    records: Option<Records>,
    /// The number of the line on which the last record began.
    first_line: u64,
}

impl FileSource {
    pub(super) fn new(lines: Lines, format: FileFormat) -> Self {
        Self { lines, records: (format == FileFormat::Csv).then(Records::new), first_line: 0 }
    }

    /// Skips the entries that an earlier run has imported. Returns `false` if that part of the input has changed.
    pub(super) async fn skip_to(&mut self, end: Position) -> Result<bool, Error> {
        while self.records.as_ref().is_some_and(Records::needs_header) && self.read_line().await?.is_some() {}
        self.lines.skip_to(end).await
    }

    /// Adds all entries to the queue. Returns messages about skipped entries.
    pub(super) async fn read(mut self, queue: Queue) -> Result<Vec<String>, Error> {
        let (mut end, mut expired) = (self.lines.position, 0_u64);
        while let Some(entries) = self.read_line().await? {
            let count = entries.len();
            for (index, entry) in entries.into_iter().enumerate() {
                // If records end with a bare carriage return, one CSV line holds several records. Advance `end` only
                // with the last record, so that a resumed import skips none of them.
                if index + 1 == count && !self.is_within_record() {
                    end = self.lines.position;
                }
                if has_expired(entry.expiry) {
                    expired += 1;
                } else {
                    queue.push(entry, Origin { line: self.first_line, end }).await;
                }
            }
        }
        if self.is_within_record() {
            return Err(self.lines.error(self.first_line, "a quoted field is not closed"));
        }
        Ok(Vec::from_iter((expired > 0).then(|| format!("{expired} entries were skipped, because they have expired"))))
    }

    /// Returns the entries that end on the next line, or `None` at the end of the input.
    async fn read_line(&mut self) -> Result<Option<Vec<Entry>>, Error> {
        let Some((number, line)) = self.lines.next().await? else { return Ok(None) };
        if !self.is_within_record() {
            self.first_line = number;
        }
        let entries = match &mut self.records {
            Some(records) => records.parse(line),
            None => parse_json(&line).map(Vec::from_iter),
        };
        entries.map(Some).map_err(|cause| self.lines.error(self.first_line, &cause))
    }

    fn is_within_record(&self) -> bool {
        self.records.as_ref().is_some_and(Records::is_within_record)
    }
}

/// Parses the entry of a line; `None` if the line is empty.
fn parse_json(line: &[u8]) -> Result<Option<Entry>, String> {
    let line = without_byte_order_mark(line).trim_ascii();
    if line.is_empty() {
        return Ok(None);
    }
    let entry = kvs_protocol::Entry::decode(line);
    let entry =
        entry.map_err(|cause| format!("{cause}; expected {{\"key\":\"..\",\"value\":\"..\"}}, or --format csv"))?;
    let expiry = entry.expires_at_ms.map_or(Expiry::Never, Expiry::At);
    Ok(Some(Entry { key: entry.key, value: entry.value.unwrap_or_default(), expiry }))
}

fn has_expired(expiry: Expiry) -> bool {
    matches!(expiry, Expiry::At(time) if UNIX_EPOCH.elapsed().is_ok_and(|now| now.as_millis() >= time.into()))
}

#[cfg(test)]
mod tests {
    use std::io::Cursor;

    use kvs_protocol::{Action, Expected, Verb};

    use super::*;
    use crate::import::queue;

    /// Line number, key and value.
    type Seen = (u64, Vec<u8>, Vec<u8>);

    fn source(format: FileFormat, text: &[u8]) -> FileSource {
        FileSource::new(Lines::new(Cursor::new(text.to_vec()), "input".into()), format)
    }

    /// Reads all entries of `source`. Also returns the input position after each entry.
    async fn read_source(source: FileSource) -> Result<(Vec<Seen>, Vec<Position>), String> {
        let (queue, mut batches) = queue::new(Expected::Anything);
        source.read(queue).await.map_err(|error| error.to_string())?;
        let (requests, origins) = batches.next().await.unwrap_or_default();
        let entries = requests.into_iter().zip(origins).map(|(request, Origin { line, end })| {
            let Verb::Update(update) = request.verb else { panic!("an update") };
            let Action::Set { value, expiry: Expiry::Never } = update.action else { panic!("a set without expiry") };
            ((line, update.key, value), end)
        });
        Ok(entries.unzip())
    }

    async fn read(format: FileFormat, text: &[u8]) -> Result<Vec<Seen>, String> {
        Ok(read_source(source(format, text)).await?.0)
    }

    #[tokio::test]
    async fn text_and_base64_are_read_and_empty_lines_skipped() {
        let text = b"{\"key\":\"a\",\"value\":\"\\n\\u00e9\"}\n\r\n  \n{\"value64\":\"AAE=\",\"key64\":\"/w==\"}\r\n{\"key\":\"\",\"value\":\"\"}";
        let expected = vec![
            (1, b"a".to_vec(), "\n\u{e9}".as_bytes().to_vec()),
            (4, vec![0xff], vec![0, 1]),
            (5, Vec::new(), Vec::new()),
        ];
        assert_eq!(read(FileFormat::Jsonl, text).await.unwrap(), expected);
        assert_eq!(read(FileFormat::Jsonl, &["\u{feff}".as_bytes(), text].concat()).await.unwrap(), expected);
        assert_eq!(read(FileFormat::Jsonl, b"").await.unwrap(), []);
    }

    #[test]
    fn an_entry_can_expire() {
        let entry = parse_json(b"{\"key\":\"k\",\"value\":\"v\",\"expiresAtMs\":7}").unwrap().unwrap();
        assert_eq!(entry.expiry, Expiry::At(7));
    }

    #[tokio::test]
    async fn an_invalid_line_reports_its_number_and_cause() {
        let wrong = [
            ("{\"key\":\"a\"}", "`value`"),
            ("{\"value\":\"a\"}", "`key`"),
            ("{\"key\":\"a\",\"key64\":\"YQ==\",\"value\":\"\"}", "`key`"),
            ("{\"key\":\"a\",\"value\":1}", "byte 20"),
            ("{\"key\":\"a\",\"value\":\"b\",\"ttl\":\"1\"}", "`ttl`"),
            ("{\"key\":\"a\",\"value\":\"b\",\"old\":true}", "`if`"),
            ("{\"key\":\"a\",\"value\":\"b\",\"ttlMs\":5}", "`if`"),
            ("{\"key64\":\"?\",\"value\":\"b\"}", "base64"),
            ("{\"key\":\"a\",\"value\":\"b\"} x", "trailing"),
            ("key,value", "--format csv"),
            ("[]", "object"),
            ("[\"k\",null,\"v\",null]", "object"),
        ];
        for (line, cause) in wrong {
            let text = format!("{{\"key\":\"ok\",\"value\":\"\"}}\n{line}\n");
            let error = read(FileFormat::Jsonl, text.as_bytes()).await.unwrap_err();
            assert!(
                error.starts_with("input:2: ") && error.contains(cause) && !error.contains('\n'),
                "{line}: {error}"
            );
        }
    }

    #[tokio::test]
    async fn a_csv_record_can_span_lines() {
        let text = b"\xef\xbb\xbfkey,value,encoding\r\na,\"two\nlines\",\r\n\n/w==,AAE=,base64\n\"\",\"\",";
        let expected =
            vec![(2, b"a".to_vec(), b"two\nlines".to_vec()), (5, vec![0xff], vec![0, 1]), (6, Vec::new(), Vec::new())];
        assert_eq!(read(FileFormat::Csv, text).await.unwrap(), expected);
        assert_eq!(read(FileFormat::Csv, b"").await.unwrap(), []);
        for (text, place, cause) in [
            ("a,b", "input:1: ", "'a,b'"),
            ("key,value\na\n", "input:2: ", "fields"),
            ("key,value\n\"a\n\n", "input:2: ", "quoted"),
            ("key,value\na,\"5\nb,1\n", "input:2: ", "quoted"),
            ("key,value\n\"", "input:2: ", "quoted"),
        ] {
            let error = read(FileFormat::Csv, text.as_bytes()).await.unwrap_err();
            assert!(error.starts_with(place) && error.contains(cause), "{text}: {error}");
        }
    }

    #[tokio::test]
    async fn a_line_of_several_records_is_complete_only_after_its_last_one() {
        let text = b"key,value\na,1\rb,2\nc,3\rd,\"4\n\"\n";
        let (entries, ends) = read_source(source(FileFormat::Csv, text)).await.unwrap();
        assert_eq!(entries.iter().map(|(_, key, _)| key[0]).collect::<Vec<_>>(), b"abcd");
        assert_eq!(ends.iter().map(|end| end.lines).collect::<Vec<_>>(), [0, 2, 2, 4]);
    }

    #[tokio::test]
    async fn reading_resumes_at_a_position_unless_the_input_changed() {
        for (format, text) in [
            (FileFormat::Jsonl, "{\"key\":\"a\",\"value\":\"1\"}\n\n{\"key\":\"b\",\"value\":\"2\"}\n"),
            (FileFormat::Csv, "\nvalue,key\n\"1\n\",a\n2,b\n"),
        ] {
            let (entries, ends) = read_source(source(format, text.as_bytes())).await.unwrap();
            let mut resumed = source(format, text.as_bytes());
            assert!(resumed.skip_to(ends[0]).await.unwrap());
            assert_eq!(read_source(resumed).await.unwrap().0, entries[1..]);
            // The first input has a different value. The second input ends in the middle of the imported line.
            let end = usize::try_from(ends[0].bytes).unwrap();
            for other in [text.replacen('1', "2", 1), text[..end - 1].to_owned()] {
                assert!(!source(format, other.as_bytes()).skip_to(ends[0]).await.unwrap());
            }
        }
    }
}
