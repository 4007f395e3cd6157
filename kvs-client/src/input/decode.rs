//! Decodes input as people save it: unpacks gzip, and converts UTF-16 to UTF-8. The first bytes select the decoding,
//! so it works for pipes too.
//!
//! Invariants: any other input passes unchanged. Damaged input is an error, and is never replaced with other
//! characters. A read returns the available input without waiting for more.

use std::io::{self, Cursor, ErrorKind, Read};

use flate2::read::MultiGzDecoder;

/// A source of bytes whose reads can block.
pub(crate) type Source = Box<dyn Read + Send>;

/// The first bytes of formats that are not supported, each with its name and the way to convert it.
const UNSUPPORTED: [(&[u8], &str); 4] = [
    (b"PK\x03\x04", "this is a zip archive or a spreadsheet; unpack it, or save the sheet as CSV"),
    (b"\x28\xb5\x2f\xfd", "this is compressed with zstd; unpack it with `zstd -d`"),
    (b"\xfd7zXZ", "this is compressed with xz; unpack it with `xz -d`"),
    (b"BZh9", "this is compressed with bzip2; unpack it with `bzip2 -d`"),
];
/// The number of bytes of UTF-16 that are converted at a time.
const UTF16_CHUNK_BYTES: usize = 64 * 1024;

/// Whether these are the first bytes of an RDB file of Redis or Valkey.
pub(crate) fn is_rdb(start: &[u8]) -> bool {
    start.starts_with(b"REDIS00") || start.starts_with(b"VALKEY0")
}

/// Returns the text of `source`. Blocks until the first two bytes have arrived.
pub(crate) fn decoded(source: Source) -> io::Result<Source> {
    let (start, source) = match peek(source)? {
        (start, source) if start.starts_with(b"\x1f\x8b") => peek(Box::new(MultiGzDecoder::new(source)))?,
        plain => plain,
    };
    if let Some((_, advice)) = UNSUPPORTED.iter().find(|(magic, _)| start.starts_with(magic)) {
        return Err(io::Error::new(ErrorKind::Unsupported, *advice));
    }
    if is_rdb(&start) {
        let advice = "this is an RDB file; import it from a regular file that is not compressed";
        return Err(io::Error::new(ErrorKind::Unsupported, advice));
    }
    // Without a byte order mark, the zero byte of the first ASCII character shows the byte order.
    let unit = match start[..] {
        [0xff, 0xfe, ..] | [1..0x80, 0, ..] => u16::from_le_bytes,
        [0xfe, 0xff, ..] | [0, 1..0x80, ..] => u16::from_be_bytes,
        _ => return Ok(source),
    };
    Ok(Box::new(Utf16 { source, unit, pending: Vec::new(), text: Cursor::default() }))
}

/// Returns the first bytes of `source`, and a source that still begins with them.
fn peek(mut source: Source) -> io::Result<(Vec<u8>, Source)> {
    let mut start = Vec::new();
    while start.len() < 2 && read_more(&mut source, &mut start, 8)? > 0 {}
    Ok((start.clone(), Box::new(Cursor::new(start).chain(source))))
}

/// Appends the result of one read, of at most `limit` bytes, to `bytes`. Returns 0 at the end of the input.
pub(super) fn read_more(source: &mut Source, bytes: &mut Vec<u8>, limit: usize) -> io::Result<usize> {
    let mut chunk = vec![0; limit];
    loop {
        match source.read(&mut chunk) {
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            read => return read.inspect(|count| bytes.extend_from_slice(&chunk[..*count])),
        }
    }
}

/// Converts UTF-16 to UTF-8.
struct Utf16 {
    source: Source,
    unit: fn([u8; 2]) -> u16,
    /// The bytes that were read but not converted: an incomplete character.
    pending: Vec<u8>,
    /// The converted text that the caller has not read yet.
    text: Cursor<String>,
}

impl Read for Utf16 {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            if let count @ 1.. = self.text.read(buffer)? {
                return Ok(count);
            }
            let invalid = || io::Error::new(ErrorKind::InvalidData, "invalid UTF-16");
            if read_more(&mut self.source, &mut self.pending, UTF16_CHUNK_BYTES)? == 0 {
                return if self.pending.is_empty() { Ok(0) } else { Err(invalid()) };
            }
            let mut units: Vec<u16> = self.pending.as_chunks().0.iter().copied().map(self.unit).collect();
            // The first half of a surrogate pair waits for its second half.
            units.pop_if(|unit| matches!(unit, 0xd800..0xdc00));
            self.pending.drain(..units.len() * 2);
            self.text = Cursor::new(String::from_utf16(&units).map_err(|_| invalid())?);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use flate2::Compression;
    use flate2::write::GzEncoder;

    use super::*;

    /// Delivers one byte at a time, as a slow pipe can.
    struct Trickle(Cursor<Vec<u8>>);

    impl Read for Trickle {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            self.0.read(&mut buffer[..1])
        }
    }

    fn text(bytes: &[u8]) -> io::Result<String> {
        io::read_to_string(decoded(Box::new(Trickle(Cursor::new(bytes.to_vec()))))?)
    }

    fn gzip(bytes: &[u8]) -> Vec<u8> {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        encoder.write_all(bytes).unwrap();
        encoder.finish().unwrap()
    }

    #[test]
    fn utf16_and_gzip_are_decoded() {
        for expected in ["\u{feff}größe 🔧\n", "größe 🔧\n", ""] {
            let utf16 = |bytes: fn(u16) -> [u8; 2]| expected.encode_utf16().flat_map(bytes).collect::<Vec<u8>>();
            for bytes in [expected.into(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)] {
                assert_eq!(text(&bytes).unwrap(), expected);
                assert_eq!(text(&[gzip(&bytes), gzip(&bytes)].concat()).unwrap(), expected.repeat(2));
            }
        }
    }

    #[test]
    fn damaged_and_unsupported_input_is_an_error() {
        let packed = gzip(b"key,value\n");
        for bytes in [&packed[..packed.len() - 1], b"\xff\xfea", b"\xff\xfe\x00\xd8", b"\xff\xfe\x00\xdca\x00"] {
            assert!(text(bytes).is_err(), "{bytes:?}");
        }
        let error = decoded(Box::new(&b"PK\x03\x04sheet"[..])).err().unwrap();
        assert!(error.to_string().contains("save the sheet as CSV"), "{error}");
    }
}
