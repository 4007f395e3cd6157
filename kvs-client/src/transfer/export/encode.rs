//! `Encoder`: converts pages of entries to the formats that `import` reads.
//!
//! Invariants: `import` restores each key and value exactly. In a compressed file, each page is a complete gzip member,
//! so an export can resume after any page. The last line of JSON is complete only after [`Encoder::finish`].

use std::borrow::Cow;
use std::io::Write as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use flate2::Compression;
use flate2::write::GzEncoder;
use kvs_objects::marks::Marked;
use kvs_protocol::Entry;

use super::pages::Page;
use crate::arguments::{ExportFlags, FileFormat, FileName, Loss};
use crate::error::Error;
use crate::escape;
use crate::transfer::collection::line;
use crate::transfer::losses::Finding;

/// The first record of a CSV file. The last column is left out if only database 0 is exported.
const COLUMNS: [&str; 4] = ["key", "value", "encoding", "db"];
/// The extensions of formats that `export` can't write.
const UNSUPPORTED: [&str; 7] = ["aof", "bz2", "xls", "xlsx", "xz", "zip", "zst"];
/// An RDB file has the size of a collection before its elements, and that size can change in a running store.
const RDB_STEPS: &str = "export cannot write .rdb files; run `kvs-client backup DIR`, and then `kvs-server dump --format \
                         rdb --data-dir DIR > dump.rdb`; see docs/reference/rdb-files.md";

/// Encodes the entries of one export.
pub(super) struct Encoder {
    format: FileFormat,
    separator: u8,
    is_gzip: bool,
    escapes_formulas: bool,
    /// Whether CSV has the column `db`.
    pub(super) has_databases: bool,
    /// The number of JSON lines so far; `None` if the lines get no marks.
    pub(super) lines: Option<u64>,
    /// The number of entries whose expiry time was not written.
    pub(super) expiring: u64,
    /// The number of entries that a spreadsheet would run as a formula.
    formulas: u64,
    /// The number of collections that CSV has left out, and the key of the first one.
    left_out: Option<(usize, String)>,
}

impl Encoder {
    /// Writes lines without marks.
    pub(super) const JSON_LINES: Self = Self {
        format: FileFormat::Jsonl,
        separator: b',',
        is_gzip: false,
        escapes_formulas: false,
        has_databases: false,
        lines: None,
        expiring: 0,
        formulas: 0,
        left_out: None,
    };

    pub(super) fn new(flags: &ExportFlags) -> Result<Self, Error> {
        let name = FileName::of(&flags.file);
        if name.extension == "rdb" {
            return Err(Error::Usage(RDB_STEPS.into()));
        }
        if flags.format.is_none() && UNSUPPORTED.contains(&name.extension.as_str()) {
            let advice = "end the name with .jsonl, .csv or .tsv, and add .gz to compress the file";
            return Err(Error::Usage(format!("export cannot write .{} files; {advice}", name.extension)));
        }
        let format = flags.format.or(name.format()).unwrap_or(FileFormat::Jsonl);
        Ok(Self {
            format,
            lines: (format == FileFormat::Jsonl).then_some(0),
            separator: if name.extension == "tsv" { b'\t' } else { b',' },
            is_gzip: name.is_gzip,
            escapes_formulas: flags.escape_formulas,
            ..Self::JSON_LINES
        })
    }

    /// The format and its options, which must be the same when an export resumes.
    pub(super) fn description(&self) -> String {
        let gzip = if self.is_gzip { ".gz" } else { "" };
        let escaped = if self.escapes_formulas { " --escape-formulas" } else { "" };
        let databases = if self.has_databases && self.format == FileFormat::Csv { " with databases" } else { "" };
        format!("{}{gzip}{escaped}{databases}", self.format.name())
    }

    /// Whether the format can hold collections.
    pub(super) fn has_collections(&self) -> bool {
        self.format == FileFormat::Jsonl
    }

    /// Whether a collection was left out.
    pub(super) const fn has_left_out(&self) -> bool {
        self.left_out.is_some()
    }

    /// Encodes a page of a database. The first page begins the file, and has strings.
    pub(super) fn page(&mut self, database: u8, page: &Page, is_first: bool) -> Vec<u8> {
        let mut text = Vec::new();
        match (page, self.format) {
            (Page::Strings(entries), FileFormat::Jsonl) => entries.iter().for_each(|entry| {
                entry.encode(database, &mut text);
                text.push(b'\n');
            }),
            (Page::Strings(entries), FileFormat::Csv) => self.write_rows(database, entries, is_first, &mut text),
            (Page::Collections(parts), _) => parts.iter().for_each(|part| line::encode(database, part, &mut text)),
            (Page::LeftOut(keys), _) => {
                keys.iter().for_each(|key| self.left_out.get_or_insert_with(|| (0, escape::excerpt(key))).0 += 1);
                return text;
            }
        }
        let Some(lines) = &mut self.lines else { return self.packed(text) };
        let mut page = Vec::with_capacity(text.len());
        let mut marked = Marked::after(*lines, &mut page);
        marked.write_all(&text).expect("writing to memory can't fail");
        *lines = marked.lines();
        self.packed(page)
    }

    /// Returns what follows the last page, once; `None` if the format needs nothing there.
    pub(super) fn finish(&mut self) -> Option<Vec<u8>> {
        let mut end = Vec::new();
        Marked::after(self.lines.take()?, &mut end).finish().expect("writing to memory can't fail");
        Some(self.packed(end))
    }

    /// Compresses a page, if the file is compressed.
    fn packed(&self, text: Vec<u8>) -> Vec<u8> {
        if !self.is_gzip {
            return text;
        }
        let mut gzip = GzEncoder::new(Vec::new(), Compression::default());
        gzip.write_all(&text).and_then(|()| gzip.finish()).expect("writing to memory can't fail")
    }

    /// Escapes the control characters in a page for a terminal. Escaped JSON lines still decode to the same entries.
    pub(super) fn harmless(&self, page: &str) -> String {
        match self.format {
            FileFormat::Jsonl => Vec::from_iter(page.split('\n').map(escape::json)).join("\n"),
            FileFormat::Csv => escape::lines(page),
        }
    }

    /// What CSV could not hold.
    pub(super) fn losses(&self) -> Vec<Finding> {
        let mut found = Vec::new();
        if let Some((count, key)) = &self.left_out {
            let text = format!("{count} keys were not exported, because CSV can't hold collections such as '{key}'");
            found.push((Loss::Collections, format!("{text}; use --format jsonl")));
        }
        if self.expiring > 0 {
            let text = format!("{} keys have lost their expiry, because CSV can't hold a TTL", self.expiring);
            found.push((Loss::Expiry, format!("{text}; use --format jsonl")));
        }
        found
    }

    pub(super) fn formula_warning(&self) -> Option<String> {
        let text = "have text that a spreadsheet would run as a formula; --escape-formulas writes it as text";
        (self.formulas > 0).then(|| format!("{} of these keys {text}", self.formulas))
    }

    fn write_rows(&mut self, database: u8, entries: &[Entry], is_first: bool, text: &mut Vec<u8>) {
        let mut writer = csv::WriterBuilder::new().delimiter(self.separator).from_writer(text);
        let (columns, database) = (COLUMNS.len() - usize::from(!self.has_databases), database.to_string());
        let mut write = |record: [&str; 4]| writer.write_record(&record[..columns]).expect("all records are alike");
        if is_first {
            write(COLUMNS);
        }
        for entry in entries {
            let ([key, value], encoding) = self.row(entry);
            write([&key, &value, encoding, &database]);
        }
        writer.flush().expect("writing to memory can't fail");
    }

    /// The key, the value and the encoding of an entry in CSV.
    fn row<'a>(&mut self, Entry { key, value, expires_at_ms }: &'a Entry) -> ([Cow<'a, str>; 2], &'static str) {
        self.expiring += u64::from(expires_at_ms.is_some());
        let value = value.as_deref().unwrap_or_default();
        let (fields, encoding): ([Cow<'a, str>; 2], _) = match (std::str::from_utf8(key), std::str::from_utf8(value)) {
            // Without an encoding, `import` would take a blank key for an empty or incomplete row.
            (Ok(key), Ok(value)) => ([key.into(), value.into()], if key.trim_ascii().is_empty() { "text" } else { "" }),
            _ => ([STANDARD.encode(key).into(), STANDARD.encode(value).into()], "base64"),
        };
        let has_formula = fields.iter().any(|field| is_formula(field));
        if !has_formula || !self.escapes_formulas {
            self.formulas += u64::from(has_formula);
            return (fields, encoding);
        }
        let escape = |field: Cow<'a, str>| match is_formula(&field) || field.starts_with('\'') {
            true => format!("'{field}").into(),
            false => field,
        };
        (fields.map(escape), if encoding == "base64" { encoding } else { "escaped" })
    }
}

/// Whether a spreadsheet would evaluate a field. A negative number is only a number.
fn is_formula(field: &str) -> bool {
    let is_digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.');
    field.trim_start().starts_with(['=', '+', '-', '@']) && !field.strip_prefix('-').is_some_and(is_digits)
}
