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

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use csv_core::ReadRecordResult;
use kvs_protocol::without_byte_order_mark;

/// The valid column names.
const COLUMNS: [&str; 3] = ["key", "value", "encoding"];
/// The maximum number of fields in a record.
const MAX_FIELDS: usize = 16;
/// The initial buffer for a record, in bytes.
const RECORD_BYTES: usize = 64 * 1024;

/// A key and its value.
pub(super) type Pair = (Vec<u8>, Vec<u8>);

/// Parses records from chunks of a file.
pub(super) struct Records {
    reader: csv_core::Reader,
    /// The concatenated fields of the current record, and the end of each field.
    bytes: Vec<u8>,
    length: usize,
    ends: [usize; MAX_FIELDS],
    count: usize,
    /// The index of each column, known after the first record.
    columns: Option<[Option<usize>; 3]>,
}

impl Default for Records {
    fn default() -> Self {
        let (reader, bytes) = (csv_core::Reader::new(), vec![0; RECORD_BYTES]);
        Self { reader, bytes, length: 0, ends: [0; MAX_FIELDS], count: 0, columns: None }
    }
}

impl Records {
    /// Parses the next chunk of input. Returns the number of consumed bytes, and whether the current record is
    /// complete.
    pub(super) fn feed(&mut self, input: &[u8]) -> Result<(usize, bool), String> {
        let (space, ends) = (&mut self.bytes[self.length..], &mut self.ends[self.count..]);
        let (result, read, written, fields) = self.reader.read_record(input, space, ends);
        (self.length, self.count) = (self.length + written, self.count + fields);
        match result {
            ReadRecordResult::OutputFull => self.bytes.resize(self.bytes.len() * 2, 0),
            ReadRecordResult::OutputEndsFull => return Err(format!("more than {MAX_FIELDS} fields")),
            ReadRecordResult::InputEmpty | ReadRecordResult::Record | ReadRecordResult::End => {}
        }
        Ok((read, matches!(result, ReadRecordResult::Record)))
    }

    /// The size of the current record so far, in bytes.
    pub(super) fn length(&self) -> usize {
        self.length
    }

    /// The key and value of the complete record; `None` for the header.
    pub(super) fn take(&mut self) -> Result<Option<Pair>, String> {
        let starts = [0].into_iter().chain(self.ends);
        let fields: Vec<&[u8]> =
            starts.zip(self.ends).take(self.count).map(|(start, end)| &self.bytes[start..end]).collect();
        (self.length, self.count) = (0, 0);
        let Some(columns) = self.columns else {
            self.columns = Some(columns(&fields)?);
            return Ok(None);
        };
        let count = columns.iter().flatten().count();
        if fields.len() != count {
            return Err(format!("{} fields; want {count} as in the first line", fields.len()));
        }
        let [key, value, encoding] = columns.map(|index| index.map_or(&b""[..], |index| fields[index]));
        match encoding {
            b"" | b"text" if std::str::from_utf8(key).is_ok() && std::str::from_utf8(value).is_ok() => {
                Ok(Some((key.to_vec(), value.to_vec())))
            }
            // Refuse text in other encodings, because users could not type such a key to read its value.
            b"" | b"text" => Err("not UTF-8; convert the file (`iconv -f latin1 -t utf-8`) or use base64".into()),
            b"base64" => {
                let decode = |name: &str, field: &[u8]| {
                    STANDARD.decode(field).map_err(|error| format!("the {name} is not base64: {error}"))
                };
                Ok(Some((decode("key", key)?, decode("value", value)?)))
            }
            other => Err(format!("encoding '{}'; want base64, text or nothing", String::from_utf8_lossy(other))),
        }
    }
}

/// The index of each column, from the header.
fn columns(fields: &[&[u8]]) -> Result<[Option<usize>; 3], String> {
    let names: Vec<&[u8]> = fields.iter().map(|field| without_byte_order_mark(field).trim_ascii()).collect();
    let places = COLUMNS.map(|column| names.iter().position(|name| *name == column.as_bytes()));
    let is_complete = places[0].is_some() && places[1].is_some() && places.iter().flatten().count() == names.len();
    is_complete.then_some(places).ok_or_else(|| {
        let found = String::from_utf8_lossy(&names.join(&b',')).into_owned();
        format!("the first line is '{found}'; want the columns key, value and optionally encoding, separated by commas")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &[u8]) -> Result<Vec<Pair>, String> {
        let (mut records, mut found, mut rest) = (Records::default(), Vec::new(), text);
        while !rest.is_empty() {
            let (length, is_complete) = records.feed(rest)?;
            rest = &rest[length..];
            if is_complete {
                found.extend(records.take()?);
            }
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
    fn a_record_can_exceed_the_initial_buffer() {
        let value = "v".repeat(3 * RECORD_BYTES);
        let found = read(format!("key,value\nk,{value}\n").as_bytes()).unwrap();
        assert!(found == [(b"k".to_vec(), value.into_bytes())]);
    }

    #[test]
    fn invalid_headers_and_records_report_the_cause() {
        for header in ["key", "key,value,ttl", "key,value,key", "\"key\";\"value\"", "key\tvalue"] {
            let error = read(format!("{header}\n").as_bytes()).unwrap_err();
            assert!(error.contains("want the columns") && error.contains("separated by commas"), "{error}");
        }
        for (record, words) in [
            (&b"a"[..], "1 fields; want 3"),
            (b"a,b,c,d", "4 fields"),
            (&b",".repeat(MAX_FIELDS), "more than 16 fields"),
            (b"a,b,hex", "encoding 'hex'"),
            (b"\xe4,b,", "not UTF-8"),
            (b"a,\xe4,text", "not UTF-8"),
            (b"!,b,base64", "the key is not base64"),
        ] {
            let error = read(&[b"key,value,encoding\n", record, b"\n"].concat()).unwrap_err();
            assert!(error.contains(words), "{error}");
        }
    }
}
