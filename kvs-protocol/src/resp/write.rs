//! Writes the elements of a RESP response: simple strings, numbers, arrays, maps, sets and bytes.

use std::fmt::Display;
use std::io::Write as _;

/// Writes a simple string, which must not contain a line end.
pub fn write_word(out: &mut Vec<u8>, word: &str) {
    out.push(b'+');
    out.extend_from_slice(word.as_bytes());
    out.extend_from_slice(b"\r\n");
}

/// Writes a whole number.
pub fn write_integer(out: &mut Vec<u8>, number: impl Display) {
    write!(out, ":{number}\r\n").expect("writing into memory can't fail");
}

/// Writes the header of an array with `length` elements.
pub fn write_array(out: &mut Vec<u8>, length: usize) {
    write_header(out, b'*', length);
}

/// Writes an array header, and then calls `write` for each item.
pub fn write_list<T>(out: &mut Vec<u8>, items: &[T], write: impl Fn(&mut Vec<u8>, &T)) {
    write_array(out, items.len());
    items.iter().for_each(|item| write(out, item));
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
