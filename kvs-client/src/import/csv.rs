//! Parses keys and values from CSV (RFC 4180).
//!
//! ```text
//! key,value,encoding
//! greeting,"hello, world",
//! AP8=,/wA=,base64
//! ```
//! The first record names the columns, in any order: `key`, `value` and, if some values are binary, `encoding`. The
//! encoding of a record applies to both key and value: `base64` or `text`. An empty encoding means `text`. Text is
//! UTF-8.

use std::mem::take;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use csv_core::ReadFieldResult;
use kvs_protocol::{Expiry, without_byte_order_mark};

use super::queue::Entry;
use crate::input::MAX_LINE_BYTES;

/// The valid column names.
const COLUMNS: [&str; 3] = ["key", "value", "encoding"];
/// The maximum number of fields in a record.
const MAX_FIELDS: usize = 16;

/// The index of each of [`COLUMNS`] in a record.
type Columns = [Option<usize>; 3];

/// Parses records from the lines of a file.
pub(super) struct Records {
    reader: csv_core::Reader,
    /// The complete fields of the current record.
    fields: Vec<Vec<u8>>,
    /// The beginning of a quoted field that continues on the next line.
    field: Vec<u8>,
    /// `None` before the first record.
    columns: Option<Columns>,
}

impl Records {
    pub(super) fn new() -> Self {
        Self { reader: csv_core::Reader::new(), fields: Vec::new(), field: Vec::new(), columns: None }
    }

    pub(super) fn needs_header(&self) -> bool {
        self.columns.is_none()
    }

    /// Whether the last line ended within a quoted field. In that case `self.field` is not empty, because it holds at
    /// least the newline.
    pub(super) fn is_within_record(&self) -> bool {
        !self.field.is_empty()
    }

    /// Returns the entries whose records end on this line.
    pub(super) fn parse(&mut self, mut line: Vec<u8>) -> Result<Vec<Entry>, String> {
        if !line.ends_with(b"\n") {
            line.push(b'\n');
        }
        let (mut rest, mut unquoted, mut entries) = (&line[..], vec![0; line.len()], Vec::new());
        while !rest.is_empty() {
            let (result, read, written) = self.reader.read_field(rest, &mut unquoted);
            rest = &rest[read..];
            self.field.extend_from_slice(&unquoted[..written]);
            if self.fields.len() == MAX_FIELDS || self.field.len() as u64 > MAX_LINE_BYTES {
                return Err(format!("more than {MAX_FIELDS} fields, or a field of more than {MAX_LINE_BYTES} bytes"));
            }
            let ReadFieldResult::Field { record_end } = result else { continue };
            self.fields.push(take(&mut self.field));
            if record_end {
                let fields = take(&mut self.fields);
                match self.columns {
                    Some(columns) => entries.push(entry(columns, fields)?),
                    None => self.columns = Some(columns(&fields)?),
                }
            }
        }
        Ok(entries)
    }
}

/// Converts the fields of a record to an `Entry`.
fn entry(columns: Columns, mut fields: Vec<Vec<u8>>) -> Result<Entry, String> {
    let count = columns.iter().flatten().count();
    if fields.len() != count {
        return Err(format!("{} fields; expected {count} as in the first line", fields.len()));
    }
    let [key, value, encoding] = columns.map(|index| index.map(|index| take(&mut fields[index])).unwrap_or_default());
    let decode = |name: &str, field: Vec<u8>| match &encoding[..] {
        b"" | b"text" if std::str::from_utf8(&field).is_ok() => Ok(field),
        // Refuse text in other encodings, because users could not type such a key to read its value.
        b"" | b"text" => Err("not UTF-8; convert the file (`iconv -f latin1 -t utf-8`) or use base64".into()),
        b"base64" => STANDARD.decode(field).map_err(|error| format!("the {name} is not base64: {error}")),
        other => Err(format!("encoding '{}'; expected base64, text or nothing", String::from_utf8_lossy(other))),
    };
    Ok(Entry { key: decode("key", key)?, value: decode("value", value)?, expiry: Expiry::Never })
}

/// Parses the header record, and returns the index of each column.
fn columns(fields: &[Vec<u8>]) -> Result<Columns, String> {
    let names: Vec<&[u8]> = fields.iter().map(|field| without_byte_order_mark(field).trim_ascii()).collect();
    let places = COLUMNS.map(|column| names.iter().position(|name| *name == column.as_bytes()));
    let is_complete = places[0].is_some() && places[1].is_some() && places.iter().flatten().count() == names.len();
    is_complete.then_some(places).ok_or_else(|| {
        let found = String::from_utf8_lossy(&names.join(&b',')).into_owned();
        format!(
            "the first line is '{found}'; expected the columns key, value and optionally encoding, separated by commas"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A key and its value.
    type Pair = (Vec<u8>, Vec<u8>);

    fn read(text: &[u8]) -> Result<Vec<Pair>, String> {
        let (mut records, mut found) = (Records::new(), Vec::new());
        for line in text.split_inclusive(|byte| *byte == b'\n') {
            found.extend(records.parse(line.to_vec())?.into_iter().map(|entry| (entry.key, entry.value)));
        }
        Ok(found)
    }

    #[test]
    fn columns_can_be_in_any_order() {
        let found = read(b"encoding,\"value\",key\nbase64,/wA=,AP8=\n,v,k\n").unwrap();
        assert_eq!(found, [(vec![0, 0xff], vec![0xff, 0]), (b"k".to_vec(), b"v".to_vec())]);
        assert_eq!(read(b"key,value\n\"a\"\"b\",\n").unwrap(), [(b"a\"b".to_vec(), Vec::new())]);
    }

    #[test]
    fn invalid_headers_and_records_report_the_cause() {
        for header in ["key", "key,value,ttl", "key,value,key", "\"key\";\"value\"", "key\tvalue"] {
            let error = read(format!("{header}\n").as_bytes()).unwrap_err();
            assert!(COLUMNS.iter().all(|column| error.contains(column)) && error.contains("commas"), "{error}");
        }
        for (record, words) in [
            (&b"a"[..], "1 fields"),
            (b"a,b,c,d", "4 fields"),
            (&b",".repeat(MAX_FIELDS), "16 fields"),
            (b"a,b,hex", "'hex'"),
            (b"\xe4,b,", "UTF-8"),
            (b"a,\xe4,text", "UTF-8"),
            (b"!,b,base64", "the key"),
        ] {
            let error = read(&[b"key,value,encoding\n", record, b"\n"].concat()).unwrap_err();
            assert!(error.contains(words), "{error}");
        }
    }
}
