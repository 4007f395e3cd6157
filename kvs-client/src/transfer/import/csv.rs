//! `Rows`: reads keys and values from CSV (RFC 4180), in the layout that its header shows (see `header`).
//!
//! ```text
//! key,value,encoding
//! greeting,"hello, world",
//! AP8=,/wA=,base64
//! sum,'=1+1,escaped
//! ```
//! The encoding of a row applies to both key and value. An empty encoding means `text`, which is UTF-8. `escaped` is
//! text from which one leading apostrophe is removed.
//!
//! Invariants: empty rows and repetitions of the header are skipped. A row that can be read in two ways is an error or causes a notice. The crate
//! `csv` can't read the rows, because it accepts text after a closing quote, which is the only sign of a stray quote.

mod header;

use std::mem::take;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kvs_protocol::Expiry;
use kvs_protocol::limits::DATABASES;
use memchr::{memchr, memchr2, memchr3};

use super::losses::Remarks;
use super::queue::Entry;
use crate::error::Error;
use crate::escape::excerpt;
use crate::input::{Lines, MAX_LINE_BYTES};

use header::{Header, is_header};

/// The maximum number of fields in a row, which is the width of an Excel sheet.
const MAX_FIELDS: usize = 16_384;
/// The advice for a quote that is not closed where it should be.
const QUOTE_ADVICE: &str = "close the quote, and write a quote within quotes twice, as in \"5\"\" disk\"";

/// The rows below the header.
pub(super) struct Rows {
    header: Header,
    /// The notice for the first key or value with a space at its edge.
    spaces: Option<String>,
    /// The notice for the first key or value that may have swallowed rows.
    swallowed: Option<String>,
    /// The notice for the first repetition of the header.
    repeated: Option<String>,
}

impl Rows {
    /// Reads the header. Returns `None` if the input is empty.
    pub(super) async fn open(lines: &mut Lines) -> Result<Option<Self>, Error> {
        Ok(Header::read(lines).await?.map(|header| Self { header, spaces: None, swallowed: None, repeated: None }))
    }

    /// Returns the next entry and its line number; `None` at the end of the input.
    pub(super) async fn next(&mut self, lines: &mut Lines) -> Result<Option<(u64, Entry)>, Error> {
        lines.set_limit(MAX_LINE_BYTES);
        while lines.skip_while(|byte| matches!(byte, b'\r' | b'\n')).await?.is_some() {
            let (number, mut fields) = (lines.begin_record().await?, Vec::new());
            while self.read_field(lines, number, &mut fields).await? {
                if fields.len() == MAX_FIELDS {
                    return Err(lines.error(&format!("more than {MAX_FIELDS} fields; check the line ends")));
                }
            }
            if self.header.is_repeated_in(&fields) {
                self.repeated.get_or_insert_with(|| format!("repeated headers were skipped, first on line {number}"));
            } else if is_header(&fields) && !is_row_of_export(&self.header, &fields) {
                return Err(
                    lines.error("this is a second header, with other columns; import the joined files one by one")
                );
            } else if !fields.iter().all(|field| is_blank(field)) {
                let entry = entry(&self.header, fields).map_err(|cause| lines.error(&cause))?;
                return Ok(Some((number, entry)));
            }
        }
        Ok(None)
    }

    pub(super) fn remarks(self) -> Remarks {
        let losses = Vec::from_iter(self.header.lost_expiry().into_iter().chain(self.header.lost_databases()));
        let notices = self.header.notices.into_iter().chain(self.spaces).chain(self.swallowed).chain(self.repeated);
        Remarks { notices: notices.collect(), losses }
    }

    /// Appends the next field of the row on line `number` to `fields`. Returns whether the row has more fields.
    async fn read_field(&mut self, lines: &mut Lines, number: u64, fields: &mut Vec<Vec<u8>>) -> Result<bool, Error> {
        let Header { separator, is_padded, is_of_export, key, value, .. } = self.header;
        let is_checked = !is_of_export && [key, value].contains(&fields.len());
        let is_quoted = lines.skip_while(|byte| is_padded && byte == b' ').await? == Some(b'"');
        let (mut field, mut rest) = (if is_quoted { read_quoted(lines).await? } else { Vec::new() }, Vec::new());
        let end = lines.read_until(|text| memchr3(separator, b'\r', b'\n', text), &mut rest).await?;
        if !is_quoted {
            field = rest;
            while is_padded && field.pop_if(|byte| *byte == b' ').is_some() {}
            if is_checked && self.spaces.is_none() && !is_blank(&field) && field.trim_ascii().len() < field.len() {
                let (text, separator) = (excerpt(&field), char::from(separator));
                self.spaces = Some(format!(
                    "spaces around keys and values were stored, first in '{text}' on line {number}; to remove them, \
                     write the header as `key{separator} value`"
                ));
            }
        } else if !is_blank(&rest) {
            let cause = format!(
                "field {} has text after its closing quote on line {}",
                fields.len() + 1,
                lines.position().lines
            );
            return Err(lines.error(&format!("{cause}; {QUOTE_ADVICE}")));
        } else if is_checked && self.swallowed.is_none() && may_hold_rows(&field, separator) {
            let text = excerpt(&field);
            self.swallowed = Some(format!(
                "several lines were stored as one field, first '{text}' on line {number}; if they are rows, remove \
                 the stray quotes and import again"
            ));
        }
        fields.push(field);
        Ok(end == Some(separator))
    }
}

/// Reads a field from its opening quote to its closing quote.
async fn read_quoted(lines: &mut Lines) -> Result<Vec<u8>, Error> {
    let mut field = Vec::new();
    lines.byte().await?;
    while lines.read_until(|text| memchr(b'"', text), &mut field).await?.is_some() {
        if lines.peek().await? != Some(b'"') {
            return Ok(field);
        }
        field.extend(lines.byte().await?);
        lines.exempt(1);
    }
    Err(lines.error(&format!("a quoted field is not closed; {QUOTE_ADVICE}")))
}

/// Whether a quoted field looks like the rows between two stray quotes.
fn may_hold_rows(field: &[u8], separator: u8) -> bool {
    memchr2(b'\r', b'\n', field).is_some_and(|end| field[end..].contains(&separator))
}

/// Whether a row is an entry that `export` has written, even if its key is `key` and its value is `value`.
fn is_row_of_export(header: &Header, fields: &[Vec<u8>]) -> bool {
    header.is_of_export && fields.get(2).is_some_and(|encoding| matches!(&encoding[..], b"" | b"text"))
}

fn is_blank(field: &[u8]) -> bool {
    field.trim_ascii().is_empty()
}

/// Converts the fields of a row to an `Entry`.
fn entry(header: &Header, mut fields: Vec<Vec<u8>>) -> Result<Entry, String> {
    let Header { key, value, encoding, database, columns, .. } = *header;
    let separator = char::from(header.separator);
    if fields.len() <= key.max(value).max(encoding.max(database).unwrap_or(0)) {
        let count = fields.len();
        return Err(format!(
            "the row has {count} fields, but the header has {columns}, separated by '{separator}'; complete or remove \
             the line"
        ));
    }
    if fields.iter().skip(columns).any(|field| !is_blank(field)) {
        return Err(format!(
            "the row has more than the {columns} fields of the header; put a value that contains '{separator}' in quotes"
        ));
    }
    let database = database.map_or(Ok(0), |index| parse_database(&fields[index]))?;
    let [key, value, encoding] =
        [Some(key), Some(value), encoding].map(|index| index.map(|index| take(&mut fields[index])).unwrap_or_default());
    let encoding = encoding.trim_ascii().to_ascii_lowercase();
    if is_blank(&key) && encoding.is_empty() {
        let advice = "add one, or write `text` in a column `encoding` to store a blank key";
        return Err(format!("the row has no key; {advice}"));
    }
    Ok(Entry {
        database,
        key: decode("key", key, &encoding)?,
        value: decode("value", value, &encoding)?,
        expiry: Expiry::Never,
    })
}

/// Parses the field of the column `db`.
fn parse_database(field: &[u8]) -> Result<u8, String> {
    let number = std::str::from_utf8(field).ok().and_then(|text| text.trim().parse().ok());
    let number = number.filter(|number| *number < DATABASES);
    number.ok_or_else(|| format!("the db is invalid; expected a number from 0 to {}", DATABASES - 1))
}

/// Decodes the field of the column `name`.
fn decode(name: &str, field: Vec<u8>, encoding: &[u8]) -> Result<Vec<u8>, String> {
    let unescaped = field.strip_prefix(b"'").unwrap_or(&field);
    match encoding {
        // Refuse text in other encodings, because users could not type such a key to read its value.
        b"" | b"text" | b"escaped" if std::str::from_utf8(&field).is_err() => Err(format!(
            "the {name} is not UTF-8; save the file as \"CSV UTF-8\", or convert it (`iconv -f cp1252 -t utf-8`)"
        )),
        b"" | b"text" => Ok(field),
        b"escaped" => Ok(unescaped.to_vec()),
        b"base64" => STANDARD.decode(unescaped).map_err(|error| format!("the {name} is not base64: {error}")),
        _ => Err("the encoding is unknown; expected base64, escaped, text or nothing".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use std::io::Cursor;

    use super::*;

    /// Returns each entry as `KEY=VALUE`, and the notices.
    async fn read(text: impl Into<Vec<u8>>) -> Result<(Vec<String>, String), Error> {
        let mut lines = Lines::new(Cursor::new(text.into()), "input".into());
        let (mut rows, mut found) = (Rows::open(&mut lines).await?.expect("a header"), Vec::new());
        while let Some((_, Entry { key, value, .. })) = rows.next(&mut lines).await? {
            found.push(format!("{}={}", key.escape_ascii(), value.escape_ascii()));
        }
        Ok((found, rows.remarks().notices.join("\n")))
    }

    #[tokio::test]
    async fn the_header_shows_the_layout() {
        for (text, notice) in [
            ("encoding,\"value\",key\nbase64,eCx5,YQ==\n,2,b", ""),
            ("\u{feff}Key;VALUE\r\na;x,y\r\n;\r\n \r\nb;2\r\n\"\";\"\"\r\n", ""),
            ("\tkey\tvalue\r0\ta\tx,y\r1\tb\t2\r", ""),
            ("key, \"value\"\na , \"x,y\" \nb,  2\n", ""),
            ("key,value,\na,\"x,y\",\nb,2\n,,\n", ""),
            ("key,value,encoding\n'a,\"x,y\",escaped\n'Yg==,Mg==,base64\n", ""),
            ("key,value,\"TTL, in s\"\na,\"x,y\",5\nb,2\n", "these columns were ignored: ttl, in s"),
            (
                "Stock \"list\n\n;\nkey;value\na;x,y\nb;2\n",
                "the text above the header on line 4 was skipped: 'Stock \"list'",
            ),
        ] {
            assert_eq!(read(text).await.unwrap(), (vec!["a=x,y".into(), "b=2".into()], notice.into()), "{text}");
        }
    }

    #[tokio::test]
    async fn doubtful_fields_are_stored_unchanged_with_a_notice() {
        for (row, entry, notice) in [
            ("a, 1", "a= 1", "' 1' on line 2"),
            ("a,\"1\nb,2\"", "a=1\\nb,2", "stray quotes"),
            ("a,\" 1\n2\"", "a= 1\\n2", ""),
            ("a,5\" disk", "a=5\\\" disk", ""),
        ] {
            let (found, notices) = read(format!("key,value\n{row}\n")).await.unwrap();
            assert_eq!(found, [entry]);
            assert!(notices.contains(notice) && notices.is_empty() == notice.is_empty(), "{row}: {notices}");
        }
    }

    #[tokio::test]
    async fn invalid_headers_and_rows_report_line_and_cause() {
        for (header, words) in
            [("key", "no CSV header"), ("name,city\nann,Pune", "no CSV header"), ("key,value,Key", "two")]
        {
            let error = read(header).await.unwrap_err().to_string();
            assert!(error.starts_with("input:1: ") && error.contains(words), "{error}");
        }
        for (row, words) in [
            (&b"a"[..], "has 1 fields"),
            (b"a,b,,d", "more than the 3 fields"),
            (&b",".repeat(MAX_FIELDS), "16384 fields"),
            (b"a,b,hex", "encoding is unknown"),
            (b"\xe4,b,", "UTF-8"),
            (b"a,\xe4,text", "UTF-8"),
            (b"!,b,base64", "the key"),
            (b",b,", "has no key"),
            (b"a,\"open,\nb,2,\nc,\"3\",", "field 2 has text after its closing quote on line 4"),
            (b"a,\"5,\nb,1,", "not closed"),
        ] {
            let error = read([b"key,value,encoding\n", row, b"\n"].concat()).await.unwrap_err().to_string();
            assert!(error.starts_with("input:2: ") && error.contains(words), "{error}");
        }
    }
}
