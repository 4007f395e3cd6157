//! Exports a store as lines of JSON, which `kvs-client import` and other programs can read. Each key appears once, and
//! the lines are not sorted. Text is in JSON strings, other bytes are in base64 (RFC 4648 section 4).
//!
//! ```text
//! {"key":"k","value":"v"}    {"key64":"/w==","value64":"AAE="}    {"key":"k","value":"v","expiresAtMs":1767225600000}
//! {"db":3,"key":"k","value":"v"}
//! ```
//!
//! Only a key outside database 0 has the field `db`.

use std::io::Write;

use crate::database::split;
use crate::engine::KvsEngine;
use crate::error::{Error, Result};
use crate::kvs::record;
use crate::scan::Entry;

/// The output buffer is flushed once it holds this many bytes.
const WRITE_BYTES: usize = 256 * 1024;

/// Formats an entry as a JSON line, newline included. If the entry has no value, the line has only the key.
#[must_use]
pub fn line_of(entry: &Entry) -> Vec<u8> {
    let mut line = Vec::new();
    append_line(&mut line, entry);
    line
}

/// Writes one line for each entry whose key begins with `prefix`; returns the number of entries.
///
/// ```
/// use kvs_engine::{KvStore, KvsEngine, dump};
///
/// let dir = tempfile::tempdir()?;
/// let store = KvStore::open(dir.path())?;
/// store.set("k", "v")?;
/// let mut lines = Vec::new();
/// assert_eq!(dump::write_lines(&store, b"", &mut lines)?, 1);
/// assert_eq!(lines, b"{\"key\":\"k\",\"value\":\"v\"}\n");
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
///
/// # Errors
/// As [`KvsEngine::scan`], and errors of `out`.
pub fn write_lines(engine: &impl KvsEngine, prefix: &[u8], out: &mut dyn Write) -> Result<u64> {
    let failed = |error| Error::io("writing the dump", error);
    let mut buffer = Vec::with_capacity(WRITE_BYTES);
    let mut entries = 0;
    for entry in engine.entries(prefix) {
        append_line(&mut buffer, &entry?);
        entries += 1;
        if buffer.len() >= WRITE_BYTES {
            out.write_all(&buffer).map_err(failed)?;
            buffer.clear();
        }
    }
    out.write_all(&buffer).and_then(|()| out.flush()).map_err(failed)?;
    Ok(entries)
}

fn append_line(line: &mut Vec<u8>, Entry { key, value, expires_at }: &Entry) {
    let (database, key) = split(key);
    line.push(b'{');
    if database != 0 {
        line.extend_from_slice(format!("\"db\":{database},").as_bytes());
    }
    record::append_field(line, "key", key);
    if let Some(value) = value {
        line.push(b',');
        record::append_field(line, "value", value);
    }
    if let Some(at) = expires_at {
        line.extend_from_slice(format!(",\"expiresAtMs\":{at}").as_bytes());
    }
    line.extend_from_slice(b"}\n");
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::MemoryEngine;

    #[test]
    fn lines_have_the_import_format() {
        let engine = MemoryEngine::new();
        for (key, value) in
            [(&b"a"[..], &b"line\n\"quoted\""[..]), (b"\xff", b"text"), (b"bytes", b"\0\x80"), (b"", b"")]
        {
            engine.set(key, value).unwrap();
        }
        let mut out = Vec::new();
        assert_eq!(write_lines(&engine, b"", &mut out).unwrap(), 4);
        let lines: Vec<_> = String::from_utf8(out).unwrap().lines().map(str::to_owned).collect();
        assert_eq!(
            lines,
            [
                r#"{"key":"","value":""}"#,
                r#"{"key":"a","value":"line\n\"quoted\""}"#,
                r#"{"key":"bytes","value64":"AIA="}"#,
                r#"{"key64":"/w==","value":"text"}"#,
            ]
        );
        let entry = Entry { key: b"k".to_vec(), value: None, expires_at: None };
        let in_database = Entry { key: crate::database::stored_key(12, b"k").into(), ..entry.clone() };
        assert_eq!(line_of(&in_database), b"{\"db\":12,\"key\":\"k\"}\n");
        assert_eq!(line_of(&entry), b"{\"key\":\"k\"}\n");
        assert_eq!(line_of(&Entry { expires_at: Some(7), ..entry }), b"{\"key\":\"k\",\"expiresAtMs\":7}\n");
    }

    #[test]
    fn a_dump_larger_than_the_buffer_has_each_line_once() {
        let engine = MemoryEngine::new();
        (0..5_u8).for_each(|key| engine.set([key], vec![b'x'; WRITE_BYTES / 2]).unwrap());
        let mut out = Vec::new();
        assert_eq!(write_lines(&engine, b"", &mut out).unwrap(), 5);
        assert_eq!(String::from_utf8(out).unwrap().lines().count(), 5);
    }
}
