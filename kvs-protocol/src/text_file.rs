//! Converts small text files, such as certificates, tokens and the configuration, from the forms in which editors and
//! Windows PowerShell save them. All programs use this function, so that they accept the same files and Secrets.

use std::borrow::Cow;

use encoding_rs::Encoding;
use zeroize::Zeroizing;

use crate::text::without_byte_order_mark;

/// Converts UTF-16 with a byte order mark to UTF-8, and removes that mark from the start of each line, where files that
/// were joined with `cat` have it.
///
/// Other bytes stay as they are, because a password or a comment in PEM need not be UTF-8. The result is zeroed when it
/// is dropped.
#[must_use]
pub fn decode(file: &[u8]) -> Zeroizing<Vec<u8>> {
    let decoded = Encoding::for_bom(file)
        .and_then(|(encoding, _)| encoding.decode_without_bom_handling_and_without_replacement(file))
        .map(Cow::into_owned)
        .map(Zeroizing::new);
    let text = decoded.as_ref().map_or(file, |text| text.as_bytes());

    // A reallocation could leave a copy of a secret in memory.
    let mut unmarked = Zeroizing::new(Vec::with_capacity(text.len()));
    for line in text.split_inclusive(|byte| *byte == b'\n') {
        unmarked.extend_from_slice(without_byte_order_mark(line));
    }
    unmarked
}
