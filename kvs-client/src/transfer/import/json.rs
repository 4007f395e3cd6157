//! `Objects`: reads keys and values from JSON objects, which can be on a line each, indented, or in an array.
//!
//! ```text
//! {"key":"k","value":"v"}    {"key64":"/w==","value64":"AAE="}    {"key":"k","value":"v","expiresAtMs":1767225600000}
//! {"key":"k","value":"v","db":1}
//! ```
//! This module only finds the end of each object; the protocol's decoder parses it, or `collection::line` if it is a
//! collection.
//!
//! Invariants: one object at a time is in memory. An array that is not closed is an error, because the file may be
//! truncated. Each object is counted, so that the marks of an export show missing lines.
//! An error has the number of the line, and no key or value, because the file may hold secrets.

mod fields;

use kvs_objects::marks::{Marks, Tally};
use kvs_protocol::Expiry;
use kvs_protocol::limits::HIGHEST_MAX_FRAME_BYTES;
use kvs_protocol::secrets::without_input;
use memchr::memchr3;
use serde::de::IgnoredAny;
use serde_json::Value;

use super::queue::Entry;
use crate::error::Error;
use crate::input::{Lines, MAX_LINE_BYTES};
use crate::transfer::collection::line::Line;

/// The end of most error messages.
const EXPECTED: &str = r#"expected an object such as {"key":"..","value":".."}"#;
/// The error for text in another encoding.
const NOT_UTF_8: &str = "the text is not UTF-8; save the file as UTF-8, or convert it (`iconv -f cp1252 -t utf-8`)";

/// An earlier expiry, in 1973, can only be a time in seconds or a TTL. No export has one.
const EARLIEST_EXPIRY_MS: u64 = 100_000_000_000;

/// The content of one object.
pub(super) enum Record {
    String(Entry),
    Collection(Line),
}

/// The objects of an input.
#[derive(Default)]
pub(super) struct Objects {
    /// Whether the objects are in arrays; `None` before the first object or array.
    has_arrays: Option<bool>,
    is_within_array: bool,
    pub(super) tally: Tally,
}

impl Objects {
    /// Returns the next entry and its line number; `None` at the end of the input.
    pub(super) async fn next(&mut self, lines: &mut Lines) -> Result<Option<(u64, Record)>, Error> {
        lines.set_limit(MAX_LINE_BYTES);
        // Files that were joined with `cat` can have a byte order mark between two objects.
        let is_between = |byte: u8| byte.is_ascii_whitespace() || matches!(byte, b',' | 0xef | 0xbb | 0xbf);
        while let Some(byte) = lines.skip_while(is_between).await? {
            let number = lines.begin_record().await?;
            match (byte, *self.has_arrays.get_or_insert(byte == b'['), self.is_within_array) {
                (b'{', false, _) | (b'{', true, true) => {
                    let object = read_object(lines).await?;
                    return match parse_marked(&object) {
                        Ok((record, marks)) => {
                            self.tally.add(marks);
                            Ok(Some((number, record)))
                        }
                        // The tally reports this cut like one between two lines.
                        Err(_) if self.tally.is_within_export() && is_cut_off(&object, lines).await? => Ok(None),
                        Err(cause) => Err(lines.error(&cause)),
                    };
                }
                (b'[', true, false) | (b']', true, true) => self.is_within_array = byte == b'[',
                _ => return Err(lines.error(&format!("{EXPECTED}, or --format csv"))),
            }
            lines.byte().await?;
        }
        if self.is_within_array {
            return Err(lines.error("the file ends without the `]` of its array; check that the file is complete"));
        }
        Ok(None)
    }
}

/// Reads from an opening brace to the next brace outside of strings and arrays. Only the elements of a collection are
/// nested objects, so a missing brace does not swallow the following lines.
async fn read_object(lines: &mut Lines) -> Result<Vec<u8>, Error> {
    let (mut object, mut arrays) = (Vec::from_iter(lines.byte().await?), 0_usize);
    loop {
        let start = object.len();
        let find = |text: &[u8]| text.iter().position(|byte| matches!(byte, b'"' | b'{' | b'}' | b'[' | b']'));
        let end = lines.read_until(find, &mut object).await?;
        // The decoder's errors count bytes within one line.
        object[start..].iter_mut().filter(|byte| byte.is_ascii_whitespace()).for_each(|byte| *byte = b' ');
        object.extend(end);
        match end {
            Some(b'"') if read_string(lines, &mut object).await? => {}
            Some(b'[') => arrays += 1,
            Some(b']') if arrays > 0 => arrays -= 1,
            Some(b'{' | b'}') if arrays > 0 => {}
            _ => return Ok(object),
        }
    }
}

/// Appends the rest of a string to `object`. Returns `false` if the line ends before the string.
async fn read_string(lines: &mut Lines, object: &mut Vec<u8>) -> Result<bool, Error> {
    loop {
        let end = lines.read_until(|text| memchr3(b'"', b'\\', b'\n', text), object).await?;
        object.extend(end.filter(|byte| *byte != b'\n'));
        if end != Some(b'\\') {
            return Ok(end == Some(b'"'));
        }
        let escaped = lines.byte().await?;
        object.extend(escaped);
        // The longest value can consist of escape sequences only.
        lines.exempt(if escaped == Some(b'u') { 5 } else { 1 });
        if object.len() > HIGHEST_MAX_FRAME_BYTES {
            return Err(lines.error(&format!("longer than the limit of {HIGHEST_MAX_FRAME_BYTES} bytes with escapes")));
        }
    }
}

/// Whether the input ends in the middle of this object.
async fn is_cut_off(object: &[u8], lines: &mut Lines) -> Result<bool, Error> {
    let is_open = serde_json::from_slice::<IgnoredAny>(object).is_err_and(|error| error.is_eof());
    Ok(is_open && lines.peek().await?.is_none())
}

/// The decoders refuse the marks as unknown fields. Few lines have marks, so only a refused line is searched for them.
fn parse_marked(object: &[u8]) -> Result<(Record, Marks), String> {
    let cause = match parse_record(object) {
        Ok(record) => return Ok((record, Marks::default())),
        Err(cause) => cause,
    };
    let (marks, entry) = Marks::split_off(object).ok_or(cause)?;
    Ok((parse_record(&entry)?, marks))
}

fn parse_record(object: &[u8]) -> Result<Record, String> {
    let record = parse(object).map(Record::String).or_else(|cause| match Line::decode(object) {
        Some(line) => line.map(Record::Collection),
        None => Err(cause),
    });
    let record = record.map_err(|cause| match str::from_utf8(object) {
        Ok(_) => fields::about_expiry(object).unwrap_or(cause),
        Err(_) => NOT_UTF_8.to_owned(),
    })?;
    check_time_unit(&record).map(|()| record)
}

/// Refuses a time in another unit, with which the entry would be skipped as expired.
fn check_time_unit(record: &Record) -> Result<(), String> {
    let is_too_early = |expiry| matches!(expiry, Expiry::At(..EARLIEST_EXPIRY_MS));
    let name = match record {
        Record::String(entry) if is_too_early(entry.expiry) => "`expiresAtMs`",
        Record::Collection(line) if is_too_early(line.part.expiry) => "`expiresAtMs`",
        Record::Collection(line) if line.field_expiries().any(is_too_early) => "the time of a field",
        _ => return Ok(()),
    };
    Err(format!(
        "{name} is before 1974, so its unit is wrong; it is the Unix time in milliseconds. Multiply seconds by 1000, add \
         the present time to a TTL, or leave it out for no expiry"
    ))
}

fn parse(object: &[u8]) -> Result<Entry, String> {
    let (entry, database) = kvs_protocol::Entry::decode(object).map_err(|cause| {
        // `arrays[] // .` takes arrays as well as lines. `values` drops a missing field instead of converting its null.
        let advice: &str = if has_null_value(object) {
            "the value must be a string; drop such entries with \
             `jq -c 'arrays[] // . | if has(\"value\") then select(.value != null) else . end'`"
        } else if cause.starts_with("invalid type: null") {
            "remove the fields that are null with `jq -c 'arrays[] // . | del(.[] | nulls)'`"
        } else if cause.starts_with("unknown field") {
            &fields::about_unknown(object)
        } else if cause.starts_with("invalid type") && !cause.contains("`db`") {
            "key and value must be strings; convert them with \
             `jq -c 'arrays[] // . | (.key, .value | values) |= tostring'`"
        } else {
            EXPECTED
        };
        format!("{}; {advice}", without_input(&cause))
    })?;
    let expiry = entry.expires_at_ms.map_or(Expiry::Never, Expiry::At);
    Ok(Entry { database: database.unwrap_or(0), key: entry.key, value: entry.value.unwrap_or_default(), expiry })
}

fn has_null_value(object: &[u8]) -> bool {
    serde_json::from_slice::<Value>(object).is_ok_and(|object| object.get("value") == Some(&Value::Null))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_can_expire() {
        let entry = parse(b"{\"key\":\"k\",\"value\":\"v\",\"expiresAtMs\":7}").unwrap();
        assert_eq!(entry.expiry, Expiry::At(7));
    }

    #[test]
    fn a_time_may_be_written_as_data_frames_do() {
        for fields in [r#""value":"v""#, r#""type":"list","elements":["a"]"#] {
            let parse = |time: &str| parse_record(format!(r#"{{"key":"k",{fields},"expiresAtMs":{time}}}"#).as_bytes());
            assert!(parse("4102444800000.0").is_ok() && parse("4.1024448e12").is_ok(), "{fields}");
            assert!(parse("4102444800000.5").is_err() && parse("-1.0").is_err(), "{fields}");
        }
    }

    #[test]
    #[ignore = "needs jq"]
    fn the_advice_for_a_null_value_drops_no_other_entry() {
        let (null, list) = (r#"{"key":"k","value":null}"#, r#"{"key":"l","type":"list","elements":["a"]}"#);
        let message = parse(null.as_bytes()).unwrap_err();
        let command = message.split('`').find(|part| part.starts_with("jq ")).unwrap();
        let line = format!("echo '{null}{list}' | {command}");
        let converted = std::process::Command::new("sh").args(["-c", &line]).output().unwrap().stdout;
        assert_eq!(String::from_utf8_lossy(&converted).trim(), list, "{line}");
    }

    #[test]
    #[ignore = "needs jq"]
    fn the_advised_commands_convert_lines_and_arrays() {
        for object in [r#"{"key":"k","value":"5","note":1}"#, r#"{"Key":"k","Value":"5"}"#, r#"{"key":"k","value":5}"#]
        {
            let message = parse(object.as_bytes()).unwrap_err();
            let command = message.split('`').find(|part| part.starts_with("jq ")).unwrap();
            for file in [object.to_owned(), format!("[{object}]")] {
                let line = format!("echo '{file}' | {command}");
                let converted = std::process::Command::new("sh").args(["-c", &line]).output().unwrap().stdout;
                assert_eq!(String::from_utf8_lossy(&converted), "{\"key\":\"k\",\"value\":\"5\"}\n", "{line}");
            }
        }
    }
}
