//! `Header`: finds the line that names the columns of a CSV file. That line also shows the separator, and whether
//! spaces follow it. The names are `key`, `value` and optionally `encoding`, in any order and any letter case.
//! A column `db` names the database only in the header that `export` writes; in other files it can mean anything.

use kvs_protocol::without_byte_order_mark;
use memchr::memchr2;

use crate::arguments::Loss;
use crate::error::Error;
use crate::escape::excerpt;
use crate::input::Lines;
use crate::transfer::losses::Finding;

/// The separators that a header can use.
const SEPARATORS: [u8; 4] = *b",;\t|";
/// The maximum number of lines up to the header, without empty lines: enough for a title and some notes.
const MAX_LINES: usize = 20;
/// The maximum length of those lines together, in bytes.
const MAX_BYTES: usize = 1024 * 1024;
/// A longer field is not compared with the names `key` and `value`, in bytes.
const MAX_NAME_BYTES: usize = 32;

/// The layout of a CSV file.
pub(super) struct Header {
    pub(super) separator: u8,
    /// Whether a space follows the separator, as in `key, value`. Spaces around a field are then not part of it.
    pub(super) is_padded: bool,
    /// Whether this is the header that `export` writes.
    pub(super) is_of_export: bool,
    /// The indexes of the columns.
    pub(super) key: usize,
    pub(super) value: usize,
    pub(super) encoding: Option<usize>,
    pub(super) database: Option<usize>,
    /// The number of columns, up to the last one that has a name.
    pub(super) columns: usize,
    /// Messages about the parts of the file that are not imported.
    pub(super) notices: Vec<String>,
    /// The name of each column, in lower case.
    names: Vec<String>,
}

impl Header {
    /// Reads the input up to the end of the header. Returns `None` if the input is empty.
    pub(super) async fn read(lines: &mut Lines) -> Result<Option<Self>, Error> {
        lines.set_limit(MAX_BYTES);
        let mut first = None;
        for _ in 0..MAX_LINES {
            if lines.skip_while(|byte| matches!(byte, b'\r' | b'\n')).await?.is_none() {
                break;
            }
            let (number, mut line) = (lines.begin_record().await?, Vec::new());
            lines.read_until(|text| memchr2(b'\r', b'\n', text), &mut line).await?;
            let line = without_byte_order_mark(&line);
            if let Some(header) = SEPARATORS.into_iter().find_map(|separator| Self::parse(line, separator)) {
                let mut header = header.map_err(|cause| lines.error(&cause))?;
                let skipped = |(_, text)| format!("the text above the header on line {number} was skipped: '{text}'");
                header.notices.extend(first.map(skipped));
                return Ok(Some(header));
            }
            first.get_or_insert_with(|| (number, excerpt(line)));
        }
        let Some((number, _)) = first else { return Ok(None) };
        let advice = "name the columns key and value, or add a first line `key,value`";
        Err(lines.error_at(number, &format!("found no CSV header in {MAX_LINES} lines; {advice}")))
    }

    /// Returns `None` if the line is not a header with this separator.
    fn parse(line: &[u8], separator: u8) -> Option<Result<Self, String>> {
        let mut reader = csv::ReaderBuilder::new().has_headers(false).delimiter(separator).from_reader(line);
        let fields = reader.byte_records().next()?.ok()?;
        let name = |field| String::from_utf8_lossy(field).trim().trim_matches('"').to_lowercase();
        let names: Vec<String> = fields.iter().map(name).collect();
        let index = |column| names.iter().position(|name| name == column);
        let (key, value, encoding) = (index("key")?, index("value")?, index("encoding"));
        let database = index("db").filter(|_| names == ["key", "value", "encoding", "db"]);
        let is_other =
            |(index, _): &(usize, &String)| ![Some(key), Some(value), encoding, database].contains(&Some(*index));
        let others: Vec<&str> = names.iter().enumerate().filter(is_other).map(|(_, name)| name.as_str()).collect();
        if let Some(name) = others.iter().find(|name| matches!(**name, "key" | "value" | "encoding")) {
            return Some(Err(format!("two columns are called '{name}'; rename or remove one")));
        }
        let ignored: Vec<&str> = others.into_iter().filter(|name| !name.is_empty()).collect();
        let notice = (!ignored.is_empty()).then(|| format!("these columns were ignored: {}", ignored.join(", ")));
        Some(Ok(Self {
            separator,
            is_padded: fields.get(key.max(value))?.starts_with(b" "),
            is_of_export: fields == ["key", "value", "encoding"][..]
                || fields == ["key", "value", "encoding", "db"][..],
            key,
            value,
            encoding,
            database,
            columns: names.iter().rposition(|name| !name.is_empty())? + 1,
            notices: Vec::from_iter(notice),
            names,
        }))
    }

    /// Whether a row repeats this header, as in files that were joined.
    pub(super) fn is_repeated_in(&self, fields: &[Vec<u8>]) -> bool {
        if !is_header(fields) {
            return false;
        }
        let names = Vec::from_iter(fields.iter().map(|field| name_in(field).to_lowercase()));
        let Some((named, rest)) = names.split_at_checked(self.columns) else { return false };
        *named == self.names[..self.columns] && rest.iter().all(String::is_empty)
    }

    /// The loss, if the name of a column shows that the keys should expire.
    pub(super) fn lost_expiry(&self) -> Option<Finding> {
        let is_expiry = |word: &str| word.starts_with("ttl") || word == "pttl" || word.starts_with("expir");
        let name = self.names.iter().find(|name| name.split(|it: char| !it.is_alphabetic()).any(is_expiry))?;
        let advice = "import JSON with `expiresAtMs` instead";
        Some((Loss::Expiry, format!("the keys never expire, because the column '{name}' was ignored; {advice}")))
    }

    /// The loss, if an ignored column may name the database of each key.
    pub(super) fn lost_databases(&self) -> Option<Finding> {
        let name = self.names.iter().find(|name| matches!(name.as_str(), "db" | "database"));
        let name = name.filter(|_| self.database.is_none())?;
        let cause = format!("all keys went into one database, because the column '{name}' was ignored");
        Some((Loss::Databases, format!("{cause}; use the header `key,value,encoding,db`, with an empty encoding")))
    }
}

/// Whether a row has the names that a header needs.
pub(super) fn is_header(fields: &[Vec<u8>]) -> bool {
    let has = |name: &str| {
        fields.iter().any(|field| field.len() <= MAX_NAME_BYTES && name_in(field).eq_ignore_ascii_case(name))
    };
    has("key") && has("value")
}

/// The name in a field of a header. After a byte order mark, the field still has its quotes.
fn name_in(field: &[u8]) -> &str {
    str::from_utf8(without_byte_order_mark(field)).unwrap_or_default().trim().trim_matches('"')
}
