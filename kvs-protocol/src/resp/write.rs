//! Writes the elements of a RESP response: arrays, maps, sets and bytes.

/// Writes the header of an array with `length` elements.
pub fn write_array(out: &mut Vec<u8>, length: usize) {
    write_header(out, b'*', length);
}

/// Writes the header of a map with `pairs` entries. Only RESP3 has maps.
pub fn write_map(out: &mut Vec<u8>, pairs: usize) {
    write_header(out, b'%', pairs);
}

/// Writes the header of a set with `length` elements. Only RESP3 has sets.
pub fn write_set(out: &mut Vec<u8>, length: usize) {
    write_header(out, b'~', length);
}

/// Writes a string of any bytes.
pub fn write_bulk(out: &mut Vec<u8>, bytes: &[u8]) {
    write_header(out, b'$', bytes.len());
    out.extend_from_slice(bytes);
    out.extend_from_slice(b"\r\n");
}

/// Writes a type byte, a length and CRLF. Formats the length without `write!`, which is slower, because nearly every
/// response has a header.
fn write_header(out: &mut Vec<u8>, kind: u8, mut length: usize) {
    out.push(kind);
    let mut digits = [0; 20];
    let mut first = digits.len();
    loop {
        first -= 1;
        digits[first] = b'0' + u8::try_from(length % 10).expect("a digit");
        length /= 10;
        if length == 0 {
            break;
        }
    }
    out.extend_from_slice(&digits[first..]);
    out.extend_from_slice(b"\r\n");
}
