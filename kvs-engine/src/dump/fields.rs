//! Writes the fields that all lines of a dump have.

use crate::interface::database::split;
use crate::kvs::record;

/// Begins a line with the database and the key.
pub(super) fn begin_line(line: &mut Vec<u8>, stored_key: &[u8]) {
    let (database, key) = split(stored_key);
    line.push(b'{');
    if database != 0 {
        line.extend_from_slice(format!("\"db\":{database},").as_bytes());
    }
    record::append_field(line, "key", key);
}

/// Ends a line with the expiry time and a newline.
pub(super) fn end_line(line: &mut Vec<u8>, expires_at: Option<u64>) {
    if let Some(at) = expires_at {
        line.extend_from_slice(format!(",\"expiresAtMs\":{at}").as_bytes());
    }
    line.extend_from_slice(b"}\n");
}
