//! `FileSource`: reads the entries of a file or of standard input, as JSON (see `json`) or as CSV (see `csv`).
//!
//! Invariants: the position that is queued with an entry is directly after that entry, so an import can resume there.
//! Entries of different databases are never merged into one. A line of a collection is queued only once the next entry
//! shows whether it is the last; so neither an invalid line nor a missing one ends a collection early.

use std::time::UNIX_EPOCH;

use kvs_protocol::Expiry;

use super::csv::Rows;
use super::json::{Objects, Record};
use super::losses::Remarks;
use super::queue::{Entry, Origin, Queue};
use crate::arguments::{FileFormat, Loss};
use crate::error::Error;
use crate::escape::excerpt;
use crate::input::{Lines, Position};
use crate::transfer::collection::line::Line;
use crate::transfer::losses::Finding;

/// The entries of a file or of standard input.
pub(super) struct FileSource {
    lines: Lines,
    /// The format that `--format` demands, and the format that the file's name suggests.
    flag: Option<FileFormat>,
    named: Option<FileFormat>,
    /// `None` before the first read, and for an empty CSV file.
    parser: Option<Parser>,
    /// The database of `--db`, which receives all entries.
    target: Option<u8>,
    /// The database that the first entry names.
    first_database: Option<u8>,
}

enum Parser {
    Json(Objects),
    Csv(Rows),
}

impl FileSource {
    pub(super) fn new(lines: Lines, flag: Option<FileFormat>, named: Option<FileFormat>) -> Self {
        Self { lines, flag, named, parser: None, target: None, first_database: None }
    }

    /// Sends the entries to the database of `--db`, if there is one, instead of their own.
    pub(super) fn into_database(self, target: Option<u8>) -> Self {
        Self { target, ..self }
    }

    /// Skips the entries that an earlier run has imported. Returns `false` if that part of the input has changed.
    pub(super) async fn skip_to(&mut self, end: Position) -> Result<bool, Error> {
        // The parser learns the layout of the file from the text up to the first entry.
        self.next().await?;
        // The marks of an export count the imported lines too. If one is invalid now, the checksum differs.
        while matches!(self.parser, Some(Parser::Json(_)))
            && self.lines.position().bytes < end.bytes
            && matches!(self.next().await, Ok(Some(_)))
        {}
        self.lines.skip_to(end).await
    }

    /// How many bytes of the file were read.
    pub(super) fn progress(&mut self) -> u64 {
        self.lines.progress()
    }

    /// Adds all entries to the queue.
    pub(super) async fn read(mut self, queue: Queue) -> Result<Remarks, Error> {
        let (mut expired, mut held): (u64, Option<(Line, Origin)>) = (0, None);
        // Whether the held line belongs to a collection that had expired at its first line.
        let mut is_skipped = false;
        loop {
            let mut next = self.next().await?;
            if let Some((_, Record::Collection(line))) = &mut next
                && line.is_continued
            {
                line.continue_from(held.as_mut().map(|(line, _)| line)).map_err(|cause| self.lines.error(&cause))?;
            }
            if let Some((Line { part, has_more: true, .. }, _)) = held.as_ref().filter(|(line, _)| line.part.is_last) {
                let key = excerpt(&part.key);
                return Err(self.lines.error(&format!(
                    "the rest of '{key}' is missing, so that key was not changed; check that the file is complete"
                )));
            }
            if let Some((Line { database, part, .. }, origin)) = held.take().filter(|_| !is_skipped) {
                queue.push_part(database, part, origin).await;
            }
            let Some((line, record)) = next else { break };
            let origin = Origin { line, end: self.lines.position(), done: self.progress() };
            match record {
                Record::String(entry) if has_expired(entry.expiry) => expired += 1,
                Record::String(entry) => queue.push(entry, origin).await,
                Record::Collection(line) => {
                    if !line.is_continued {
                        is_skipped = has_expired(line.part.expiry);
                        expired += u64::from(is_skipped);
                    }
                    held = Some((line, origin));
                }
            }
        }
        let missing = self.missing_lines();
        let mut remarks = if let Some(Parser::Csv(rows)) = self.parser { rows.remarks() } else { Remarks::default() };
        remarks.losses.extend(missing);
        remarks
            .notices
            .extend((expired > 0).then(|| format!("{expired} entries were skipped, because they have expired")));
        Ok(remarks)
    }

    /// The loss, if the input is empty or an incomplete export. Call it at the end of the input.
    fn missing_lines(&mut self) -> Option<Finding> {
        if self.lines.position().bytes == 0 {
            return Some((Loss::Empty, "the input is empty; check the program that wrote it".to_owned()));
        }
        let Some(Parser::Json(objects)) = &self.parser else { return None };
        let fault = objects.tally.fault()?;
        Some((Loss::Lines, format!("{fault}; unless you have selected these lines, copy or export the file again")))
    }

    /// Returns the next entry and its line number; `None` at the end of the input.
    async fn next(&mut self) -> Result<Option<(u64, Record)>, Error> {
        if self.parser.is_none() {
            self.parser = match self.format().await? {
                FileFormat::Jsonl => Some(Parser::Json(Objects::default())),
                FileFormat::Csv => Rows::open(&mut self.lines).await?.map(Parser::Csv),
            };
        }
        let mut next = match &mut self.parser {
            Some(Parser::Json(objects)) => objects.next(&mut self.lines).await?,
            Some(Parser::Csv(rows)) => {
                rows.next(&mut self.lines).await?.map(|(line, entry)| (line, Record::String(entry)))
            }
            None => None,
        };
        if let Some((_, Record::String(Entry { database, .. }) | Record::Collection(Line { database, .. }))) = &mut next
        {
            *database = self.route(*database)?;
        }
        Ok(next)
    }

    /// The database that receives an entry of the database `own`.
    fn route(&mut self, own: u8) -> Result<u8, Error> {
        let first = *self.first_database.get_or_insert(own);
        match self.target {
            Some(target) if own != first => Err(self.lines.error(&format!(
                "--db {target} would merge the databases {first} and {own} of this input; import without --db and \
                 KVS_DB, or export one database with --db"
            ))),
            target => Ok(target.unwrap_or(own)),
        }
    }

    /// Selects the format from the flag, the first character and the name.
    async fn format(&mut self) -> Result<FileFormat, Error> {
        // Skip a byte order mark and empty lines. A tab can be a separator.
        let first = self.lines.skip_while(|byte| matches!(byte, 0xef | 0xbb | 0xbf | b' ' | b'\r' | b'\n')).await?;
        Ok(match (self.flag, first, self.named) {
            (Some(format), ..) => format,
            (None, Some(b'{'), _) | (None, Some(b'['), None) => FileFormat::Jsonl,
            (None, _, named) => named.unwrap_or(FileFormat::Csv),
        })
    }
}

fn has_expired(expiry: Expiry) -> bool {
    matches!(expiry, Expiry::At(time) if UNIX_EPOCH.elapsed().is_ok_and(|now| now.as_millis() >= time.into()))
}

#[cfg(test)]
mod tests {
    use std::io::{self, Cursor, Read as _};

    use kvs_protocol::{Action, Expected, Verb};

    use super::*;
    use crate::transfer::import::queue;

    /// Line number, key and value.
    type Seen = (u64, Vec<u8>, Vec<u8>);

    fn source(format: FileFormat, text: &[u8]) -> FileSource {
        FileSource::new(Lines::new(Cursor::new(text.to_vec()), "input".into()), Some(format), None)
    }

    /// Reads all entries of `source`. Also returns the input position after each entry.
    async fn read_source(source: FileSource) -> Result<(Vec<Seen>, Vec<Position>), String> {
        let (queue, mut batches) = queue::new(Expected::Anything);
        source.read(queue).await.map_err(|error| error.to_string())?;
        let queue::Batch { requests, origins, .. } = batches.next().await.unwrap_or_default();
        let entries = requests.into_iter().zip(origins).map(|(request, Origin { line, end, .. })| {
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

    #[tokio::test]
    async fn json_can_be_indented_and_in_arrays() {
        let object = "{\r\n  \"key\": \"{\\\"\",\r\n  \"value\": \"]}\\\\\"\r\n}";
        let expected = [1, 5].map(|line| (line, b"{\"".to_vec(), b"]}\\".to_vec()));
        for text in [format!("{object}\n{object}"), format!("[{object},\n{object}]"), format!("[{object}]\n[{object}]")]
        {
            assert_eq!(read(FileFormat::Jsonl, text.as_bytes()).await.unwrap(), expected, "{text}");
        }
        let error = read(FileFormat::Jsonl, format!("[{object},").as_bytes()).await.unwrap_err();
        assert!(error.contains("`]`"), "{error}");
    }

    #[tokio::test]
    async fn without_the_flag_the_content_selects_the_format() {
        let object = r#"{"key":"a","value":"1"}"#;
        for (text, named) in [
            ("key,value\na,1".to_owned(), None),
            ("[title]\nkey,value\na,1".to_owned(), Some(FileFormat::Csv)),
            (format!("\u{feff}\n [{object}]"), None),
            (object.to_owned(), Some(FileFormat::Csv)),
        ] {
            let source = FileSource::new(Lines::new(Cursor::new(text), "input".into()), None, named);
            assert_eq!(read_source(source).await.unwrap().0[0].2, b"1");
        }
    }

    #[tokio::test]
    async fn an_endless_line_is_refused_at_the_limit() {
        for (start, words) in [
            ("", "input:1: longer than the limit of 1048576 bytes"),
            ("key,value\na,", "input:2: longer than the limit of 90177536 bytes"),
            ("{\"key\":\"", "input:1: longer than the limit of 90177536 bytes"),
        ] {
            let lines = Lines::new(start.as_bytes().chain(io::repeat(b'x')), "input".into());
            let error = read_source(FileSource::new(lines, None, None)).await.unwrap_err();
            assert!(error.starts_with(words), "{error}");
        }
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
            ("{\"key\":\"a\",\"value\":\"b\",\"ttlMs\":5}", "`expiresAtMs`"),
            ("{\"key64\":\"?\",\"value\":\"b\"}", "base64"),
            ("{\"key\":\"a\",\"value\":\"b\"} x", "expected an object"),
            ("{\"key\":\"a\",\"value\":\"b\"\n{}", "`}`"),
            ("{\"key\":\"a\",\"value\":\"b\n\"}", "string"),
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
        let text = b"\xef\xbb\xbfkey,value,encoding\r\na,\"two\nlines\",\r\n\n/w==,AAE=,base64\n\"\",\"\",text";
        let expected =
            vec![(2, b"a".to_vec(), b"two\nlines".to_vec()), (5, vec![0xff], vec![0, 1]), (6, Vec::new(), Vec::new())];
        assert_eq!(read(FileFormat::Csv, text).await.unwrap(), expected);
        assert_eq!(read(FileFormat::Csv, b"").await.unwrap(), []);
        for (text, place, cause) in [
            ("a,b", "input:1: ", "no CSV header"),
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
    async fn each_kind_of_line_end_counts_once() {
        let entries = read(FileFormat::Csv, b"key,value\na,1\rb,2\r\nc,\"3\n\"\nd,4").await.unwrap();
        assert_eq!(entries.iter().map(|(line, ..)| *line).collect::<Vec<_>>(), [2, 3, 4, 6]);
    }

    #[tokio::test]
    async fn reading_resumes_at_a_position_unless_the_input_changed() {
        for (format, text) in [
            (FileFormat::Jsonl, "{\"key\":\"a\",\"value\":\"1\"}\n\n{\"key\":\"b\",\"value\":\"2\"}\n"),
            (FileFormat::Jsonl, r#"[{"key":"a","value":"1"},{"key":"b","value":"2"}]"#),
            (FileFormat::Csv, "title\rvalue;key\r1;a\r2;b"),
            (FileFormat::Csv, "\nvalue,key\n\"1\n\",a\n2,b\n"),
        ] {
            let (entries, ends) = read_source(source(format, text.as_bytes())).await.unwrap();
            let mut resumed = source(format, text.as_bytes());
            assert!(resumed.skip_to(ends[0]).await.unwrap());
            assert_eq!(read_source(resumed).await.unwrap().0, entries[1..]);
            // The first input has a different value. The second input ends in the middle of the imported line.
            let end = usize::try_from(ends[0].bytes).unwrap();
            for other in [text.replacen('1', "2", 1), text[..end - 1].to_owned()] {
                assert!(!source(format, other.as_bytes()).skip_to(ends[0]).await.unwrap_or(false));
            }
        }
    }
}
