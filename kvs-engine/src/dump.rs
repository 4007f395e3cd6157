//! Exports a store as lines of JSON, which `kvs-client import` and other programs can read. The keys are not sorted.
//! Text is in JSON strings, other bytes are in base64 (RFC 4648 section 4).
//!
//! ```text
//! {"key":"k","value":"v"}    {"key64":"/w==","value64":"AAE="}    {"key":"k","value":"v","expiresAtMs":1767225600000}
//! {"db":3,"key":"k","value":"v"}    {"key":"k","type":"hash","elements":[["field",{"base64":"/w=="}]]}
//! ```
//!
//! Only a key outside database 0 has the field `db`. Each key has one line, except that a collection with over 1 MiB of
//! elements continues in further lines. If such a collection changes meanwhile, its lines may repeat or omit elements.

mod elements;
mod fields;

use std::io::Write;
use std::ops::ControlFlow;

pub(crate) use elements::{collection_line, write_collection};

use crate::backend::Backend;
use crate::error::{Error, Result};
use crate::interface::kind::Kind;
use crate::interface::scan::{Entry, Scan};
use crate::kvs::record;
use fields::{begin_line, end_line};

/// The output buffer is flushed once it holds this many bytes.
const WRITE_BYTES: usize = 256 * 1024;

/// Formats an entry as a JSON line, newline included. If the entry has no value, the line has only the key.
#[must_use]
pub fn line_of(entry: &Entry) -> Vec<u8> {
    let mut line = Vec::new();
    append_line(&mut line, entry, Kind::String);
    line
}

/// Writes the lines of all keys that begin with `prefix`; returns the number of keys.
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
/// As [`scan`](crate::KvsEngine::scan), and errors of `out`.
pub fn write_lines(engine: &impl Backend, prefix: &[u8], out: &mut dyn Write) -> Result<u64> {
    let failed = |error| Error::io("writing the dump", error);
    let mut buffer = Vec::with_capacity(WRITE_BYTES);
    let scan = Scan { prefix: prefix.to_vec(), ..Scan::default() };
    let keys = for_each_line::<Error>(engine, scan, &|_| true, u64::MAX, &mut |line| {
        buffer.extend_from_slice(line);
        if buffer.len() >= WRITE_BYTES {
            out.write_all(&buffer).map_err(failed)?;
            buffer.clear();
        }
        Ok(())
    })?;
    out.write_all(&buffer).and_then(|()| out.flush()).map_err(failed)?;
    Ok(keys)
}

/// Passes the lines of at most `max_keys` keys to `write`; returns the number of keys. Leaves out the stored keys that
/// `is_wanted` rejects. If `scan` asks for no values, a collection has its type, but no elements.
///
/// # Errors
/// As [`scan`](crate::KvsEngine::scan), and errors of `write`.
pub fn for_each_line<E: From<Error>>(
    engine: &dyn Backend,
    scan: Scan,
    is_wanted: &dyn Fn(&[u8]) -> bool,
    max_keys: u64,
    write: &mut dyn FnMut(&[u8]) -> std::result::Result<(), E>,
) -> std::result::Result<u64, E> {
    let mut line = Vec::new();
    // Returns whether the key still exists.
    let mut write_key = |entry: Entry, kind| {
        if scan.values && kind != Kind::String {
            return write_collection(|first| elements::read_line(engine, &entry.key, first), write);
        }
        line.clear();
        append_line(&mut line, &entry, kind);
        write(&line).map(|()| true)
    };
    let (mut keys, mut failure) = (0, None);
    engine.visit_entries(&scan, &mut |entry, kind| {
        if keys < max_keys && is_wanted(&entry.key) {
            match write_key(entry, kind) {
                Ok(exists) => keys += u64::from(exists),
                Err(error) => failure = Some(error),
            }
        }
        if keys == max_keys || failure.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    })?;
    failure.map_or(Ok(keys), Err)
}

fn append_line(line: &mut Vec<u8>, Entry { key, value, expires_at }: &Entry, kind: Kind) {
    begin_line(line, key);
    if kind != Kind::String {
        line.extend_from_slice(format!(r#","type":"{}""#, kind.name()).as_bytes());
    }
    if let Some(value) = value {
        line.push(b',');
        record::append_field(line, "value", value);
    }
    end_line(line, *expires_at);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::MemoryEngine;
    use crate::engine::KvsEngine as _;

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
        let in_database = Entry { key: crate::interface::database::stored_key(12, b"k").into(), ..entry.clone() };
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
