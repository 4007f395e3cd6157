//! Adds and removes the escapes of JSON strings, a block of bytes at a time. A value that is JSON itself has a quotation
//! mark in about every fifth byte, so a search for each one would cost more than the rest of a request.
//!
//! `fearless_simd` compiles each loop for several kinds of CPUs, and `dispatch!` selects one at run time. A CPU without
//! byte shuffles gets plain loops. A function that takes `simd` must be inlined, or it loses these instructions.
//!
//! Invariant: on every CPU, the results equal those of serde_json, and the same strings are refused.

use fearless_simd::prelude::*;
use fearless_simd::{Level, dispatch, mask8x16, mask8x32, u8x16, u8x32, u64x2};

/// The bytes that are escaped together. Each half of a block fills at most one vector.
const TEXT_BLOCK_BYTES: usize = 16;
/// The bytes that are unescaped together.
const JSON_BLOCK_BYTES: usize = 32;
/// The bytes of text that are escaped into a buffer on the stack, which is faster than appending each block.
const PART_BYTES: usize = 16 * TEXT_BLOCK_BYTES;
/// The length of `\u00XX`.
const MAX_ESCAPE_BYTES: usize = 6;
/// Fills the last block. It needs no escape, and is not a valid part of one.
const PADDING: u8 = b' ';

/// The letter of the short escape of each of the first control characters, or zero.
const LETTERS: [u8; 16] = *b"\0\0\0\0\0\0\0\0btn\0fr\0\0";
/// The control character of each letter from `f` on, or zero.
const CONTROLS: [u8; 16] = *b"\x0c\0\0\0\0\0\0\0\n\0\0\0\r\0\t\0";
/// For each set of eight bits, the shuffle that puts lane 8 before each lane whose bit is set.
static INSERTIONS: [[u8; 16]; 256] = insertions();

/// Room for the escaped form of any block.
type Room = [u8; TEXT_BLOCK_BYTES * MAX_ESCAPE_BYTES];

const fn insertions() -> [[u8; 16]; 256] {
    let mut shuffles = [[8; 16]; 256];
    let mut bits = 0;
    while bits < shuffles.len() {
        let mut lane = 0;
        while lane < 8 {
            let inserted = (bits & ((2 << lane) - 1)).count_ones();
            shuffles[bits][lane as usize + inserted as usize] = lane;
            lane += 1;
        }
        bits += 1;
    }
    shuffles
}

/// Appends bytes as the inside of a JSON string. Returns `false` if they are not UTF-8, or if the escapes add more than
/// `max_added_bytes`; `json` may then have a part of the result.
pub fn escape(text: &[u8], max_added_bytes: usize, json: &mut Vec<u8>) -> bool {
    escape_at(Level::new(), text, max_added_bytes, json)
}

/// Appends the text of the inside of a JSON string. Returns `false` if the string is invalid; `text` may then have a
/// part of the result.
pub fn unescape(json: &[u8], text: &mut Vec<u8>) -> bool {
    unescape_at(Level::new(), json, text)
}

/// The place of the quotation mark that ends a JSON string. `json` begins inside the string, but not within an escape.
#[must_use]
pub fn string_end(json: &[u8]) -> Option<usize> {
    dispatch!(Level::new(), simd => {
        let mut start = 0;
        while let Some(rest @ [_, ..]) = json.get(start..) {
            let bytes = u8x32::load_array(simd, rest.first_chunk().copied().unwrap_or_else(|| padded(rest)));
            let escaped = escape_starts(bytes.simd_eq(b'\\').to_bitmask()) << 1;
            let ends = bytes.simd_eq(b'"').to_bitmask() & !escaped;
            if ends != 0 {
                return Some(start + ends.trailing_zeros() as usize);
            }
            // An escape can begin at the end of a block.
            start += JSON_BLOCK_BYTES + usize::from(escaped >> JSON_BLOCK_BYTES != 0);
        }
        None
    })
}

fn escape_at(level: Level, mut text: &[u8], mut max_added_bytes: usize, json: &mut Vec<u8>) -> bool {
    // The keys of pages and of other databases begin with a zero, and are usually plain after it.
    if let [0, rest @ ..] = text
        && let Some(left_bytes) = max_added_bytes.checked_sub(MAX_ESCAPE_BYTES - 1)
    {
        json.extend_from_slice(br"\u0000");
        text = rest;
        max_added_bytes = left_bytes;
    }

    dispatch!(level, simd => {
        if is_plain_ascii(simd, text) {
            json.extend_from_slice(text);
            return true;
        }
        is_utf8(simd, text) && escape_blocks(simd, text, max_added_bytes, json)
    })
}

fn unescape_at(level: Level, json: &[u8], text: &mut Vec<u8>) -> bool {
    text.reserve(json.len() + JSON_BLOCK_BYTES);
    dispatch!(level, simd => is_utf8(simd, json) && unescape_blocks(simd, json, text).is_some())
}

#[inline(always)]
fn is_plain_ascii<S: Simd>(simd: S, text: &[u8]) -> bool {
    let is_special = |bytes: u8x16<S>| bytes.cast_signed().simd_lt(b' '.cast_signed()) | is_quoted(bytes);
    !has_any(simd, text, is_special)
}

/// The check for ASCII only saves time: it is faster for short strings.
#[inline(always)]
fn is_utf8<S: Simd>(simd: S, bytes: &[u8]) -> bool {
    !has_any(simd, bytes, |bytes| bytes.cast_signed().simd_lt(0)) || simdutf8::compat::from_utf8(bytes).is_ok()
}

#[inline(always)]
fn has_any<S: Simd>(simd: S, bytes: &[u8], test: impl Fn(u8x16<S>) -> mask8x16<S>) -> bool {
    for block in bytes.as_chunks().0 {
        if test(u8x16::load_array_ref(simd, block)).any_true() {
            return true;
        }
    }
    let last = bytes.last_chunk().copied().unwrap_or_else(|| padded(bytes));
    test(u8x16::load_array(simd, last)).any_true()
}

/// The lanes whose escape is the same byte after a backslash.
#[inline(always)]
fn is_quoted<S: Simd>(bytes: u8x16<S>) -> mask8x16<S> {
    bytes.simd_eq(b'"') | bytes.simd_eq(b'\\')
}

#[inline(always)]
fn escape_blocks<S: Simd>(simd: S, text: &[u8], max_added_bytes: usize, json: &mut Vec<u8>) -> bool {
    let mut buffer = [0; PART_BYTES * MAX_ESCAPE_BYTES];
    let mut added_bytes = 0;
    for part in text.chunks(PART_BYTES) {
        let (blocks, rest) = part.as_chunks();
        let mut length = 0;
        for block in blocks {
            length += escape_block(simd, block, room_at(&mut buffer, length));
        }
        if !rest.is_empty() {
            let padding_bytes = TEXT_BLOCK_BYTES - rest.len();
            length += escape_block(simd, &padded(rest), room_at(&mut buffer, length)) - padding_bytes;
        }

        added_bytes += length - part.len();
        if added_bytes > max_added_bytes {
            return false;
        }
        json.extend_from_slice(&buffer[..length]);
    }
    true
}

#[inline(always)]
fn room_at(buffer: &mut [u8], start: usize) -> &mut Room {
    buffer[start..].first_chunk_mut().expect("the buffer has room for each block of a part")
}

/// Returns the length of the result.
#[inline(always)]
fn escape_block<S: Simd>(simd: S, block: &[u8; TEXT_BLOCK_BYTES], json: &mut Room) -> usize {
    let mut bytes = u8x16::load_array_ref(simd, block);
    let controls = bytes.simd_le(b' ' - 1);
    let [low_escaped, high_escaped, ..] = (controls | is_quoted(bytes)).to_bitmask().to_le_bytes();
    if controls.any_true() {
        bytes = controls.select(u8x16::load_array(simd, LETTERS).swizzle_dyn_precise(bytes), bytes);
        if bytes.simd_eq(0).any_true() {
            return escape_each(block, json);
        }
    }

    let backslashes: u64x2<S> = u8x16::splat(simd, b'\\').bitcast();
    let (low, high) = bytes.bitcast::<u64x2<S>>().interleave(backslashes);
    let middle = escape_half(low.bitcast(), low_escaped, json);
    middle + escape_half(high.bitcast(), high_escaped, &mut json[middle..])
}

/// Stores the first eight lanes, with a backslash before each `escaped` one, and returns the length. The other lanes
/// must have backslashes.
#[inline(always)]
fn escape_half<S: Simd>(half: u8x16<S>, escaped: u8, json: &mut [u8]) -> usize {
    half.swizzle_dyn(INSERTIONS[usize::from(escaped)]).store_slice(&mut json[..16]);
    8 + escaped.count_ones() as usize
}

/// Escapes a block that needs an escape of the form `\u00XX`, and returns the length.
#[cold]
fn escape_each(block: &[u8; TEXT_BLOCK_BYTES], json: &mut Room) -> usize {
    let digit = |number: u8| b"0123456789abcdef"[usize::from(number & 15)];
    let mut length = 0;
    let mut append = |bytes: &[u8]| {
        json[length..length + bytes.len()].copy_from_slice(bytes);
        length += bytes.len();
    };
    for &byte in block {
        match byte {
            b'"' | b'\\' => append(&[b'\\', byte]),
            b' '.. => append(&[byte]),
            b'\x08' | b'\t' | b'\n' | b'\x0c' | b'\r' => append(&[b'\\', LETTERS[usize::from(byte)]]),
            _ => append(&[b'\\', b'u', b'0', b'0', digit(byte >> 4), digit(byte)]),
        }
    }
    length
}

#[inline(always)]
fn unescape_blocks<S: Simd>(simd: S, mut json: &[u8], text: &mut Vec<u8>) -> Option<()> {
    // The keys of pages and of other databases begin with `\u0000`.
    if json.starts_with(br"\u") {
        json = unescape_rare(json, text)?;
    }

    while !json.is_empty() {
        let read_bytes = match json.first_chunk() {
            Some(block) => unescape_block(simd, block, JSON_BLOCK_BYTES, text),
            None => unescape_block(simd, &padded(json), json.len(), text),
        };
        json = &json[read_bytes..];
        if read_bytes < JSON_BLOCK_BYTES && !json.is_empty() {
            json = unescape_rare(json, text)?;
        }
    }
    Some(())
}

/// Decodes the first `length` bytes of a block, but stops before a rare escape or an invalid byte. Returns how many
/// bytes it has read. The block has one more byte, because an escape can begin at its end.
#[inline(always)]
fn unescape_block<S: Simd>(simd: S, block: &[u8; JSON_BLOCK_BYTES + 1], length: usize, text: &mut Vec<u8>) -> usize {
    let bytes = u8x32::from_slice(simd, &block[..JSON_BLOCK_BYTES]);
    let backslashes = bytes.simd_eq(b'\\');
    let forbidden = (bytes.simd_eq(b'"') | bytes.simd_le(b' ' - 1)).to_bitmask();
    if backslashes.to_bitmask() | forbidden == 0 {
        append_first(bytes, length, text);
        return length;
    }

    // Each backslash is replaced as if it began an escape. The second byte of each escape is then dropped.
    let next = u8x32::from_slice(simd, &block[1..]);
    let controls = u8x32::block_splat(u8x16::load_array(simd, CONTROLS));
    let controls = controls.swizzle_dyn_within_blocks((next - b'f').min(15));
    let meanings = (next.simd_eq(b'"') | next.simd_eq(b'\\')).select(next, controls);
    let starts = escape_starts(backslashes.to_bitmask());
    let dropped = starts << 1;
    let kept = backslashes.select(meanings, bytes).compress(mask8x32::from_bitmask(simd, !dropped));

    let stops = (forbidden & !dropped) | (starts & meanings.simd_eq(0).to_bitmask());
    let read_bytes = (stops | (u64::MAX << length & !dropped)).trailing_zeros() as usize;
    let dropped_bytes = (dropped & !(u64::MAX << read_bytes)).count_ones() as usize;
    append_first(kept, read_bytes - dropped_bytes, text);
    read_bytes
}

/// The bits of the backslashes that begin an escape: in each run of backslashes, the first, the third, and so on.
#[inline(always)]
fn escape_starts(backslashes: u64) -> u64 {
    const ODD: u64 = 0xaaaa_aaaa_aaaa_aaaa;
    // Adding its first bit to a run clears the run.
    let odd_firsts = backslashes & !(backslashes << 1) & ODD;
    let even_runs = backslashes & (backslashes + odd_firsts);
    backslashes & (even_runs ^ ODD)
}

/// Appends the first `length` lanes. Storing the whole vector is faster than a copy of a variable length.
#[inline(always)]
fn append_first<S: Simd>(bytes: u8x32<S>, length: usize, text: &mut Vec<u8>) {
    let length = text.len() + length;
    text.extend_from_slice(&bytes.to_array());
    text.truncate(length);
}

/// Decodes the rare escapes at the start of `json`, and returns the rest. `None` unless there is a valid one.
#[inline(never)]
fn unescape_rare<'a>(json: &'a [u8], text: &mut Vec<u8>) -> Option<&'a [u8]> {
    let mut rest = json;
    loop {
        let (character, behind) = match rest {
            [b'\\', b'b', behind @ ..] => ('\x08', behind),
            [b'\\', b'/', behind @ ..] => ('/', behind),
            [b'\\', b'u', ..] => unicode_escape(rest)?,
            _ => return (rest.len() < json.len()).then_some(rest),
        };
        match u8::try_from(character) {
            Ok(byte @ ..0x80) => text.push(byte),
            _ => text.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes()),
        }
        rest = behind;
    }
}

/// Parses `\uXXXX`, or two of them that are a surrogate pair. Also returns the rest.
fn unicode_escape(json: &[u8]) -> Option<(char, &[u8])> {
    let (first, rest) = code_unit(json)?;
    if let Some(character) = char::from_u32(first.into()) {
        return Some((character, rest));
    }
    let (second, rest) = code_unit(rest)?;
    Some((char::decode_utf16([first, second]).next()?.ok()?, rest))
}

#[inline]
fn code_unit(json: &[u8]) -> Option<(u16, &[u8])> {
    let (digits, rest) = json.strip_prefix(br"\u")?.split_first_chunk::<4>()?;
    let unit = digits.iter().try_fold(0, |unit, digit| Some(unit << 4 | char::from(*digit).to_digit(16)?))?;
    Some((u16::try_from(unit).ok()?, rest))
}

#[inline(always)]
fn padded<const BYTES: usize>(rest: &[u8]) -> [u8; BYTES] {
    let mut block = [PADDING; BYTES];
    block[..rest.len()].copy_from_slice(rest);
    block
}

/// Checks the form for each CPU that this one includes against serde_json, with `bytes` as text and as JSON.
///
/// # Panics
/// If a result differs.
#[cfg(any(test, fuzzing))]
pub fn compare_with_serde_json(bytes: &[u8]) {
    let levels = [
        Some(Level::baseline()),
        #[cfg(target_arch = "x86_64")]
        Level::new().as_sse4_2().map(Level::Sse4_2),
        #[cfg(target_arch = "x86_64")]
        Level::new().as_avx2().map(Level::Avx2),
        Some(Level::new()),
    ];
    let quoted = str::from_utf8(bytes).ok().and_then(|text| serde_json::to_vec(text).ok());
    let as_json = quoted.as_ref().map(|quoted| &quoted[1..quoted.len() - 1]);
    let as_text = serde_json::from_slice(&[b"\"", bytes, b"\""].concat()).ok().map(String::into_bytes);

    for level in levels.into_iter().flatten() {
        let escaped = |max_added_bytes| appended(|json| escape_at(level, bytes, max_added_bytes, json));
        let unescaped = |json| appended(|text| unescape_at(level, json, text));
        assert_eq!(escaped(usize::MAX).as_deref(), as_json, "{level:?} escapes {}", bytes.escape_ascii());
        assert_eq!(unescaped(bytes), as_text, "{level:?} unescapes {}", bytes.escape_ascii());

        let Some(json) = as_json else { continue };
        assert_eq!(unescaped(json).as_deref(), Some(bytes), "{level:?} unescapes {}", json.escape_ascii());
        let added_bytes = json.len() - bytes.len();
        assert!(escaped(added_bytes).is_some() && added_bytes.checked_sub(1).and_then(escaped).is_none());
    }
}

/// The bytes that `append` adds to a buffer that is not empty, if it succeeds.
#[cfg(any(test, fuzzing))]
fn appended(append: impl FnOnce(&mut Vec<u8>) -> bool) -> Option<Vec<u8>> {
    let mut buffer = b"before".to_vec();
    append(&mut buffer).then(|| buffer.strip_prefix(b"before").expect("earlier bytes stay").to_vec())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parts of valid JSON strings, which are valid text too.
    #[rustfmt::skip]
    const VALID: &[&str] = &[
        "a", "n", "u", "/", " ", "\x7f", "é", "語", "😀", "plain text that fills a whole block of bytes",
        r#"\""#, r"\\", r"\\\\", r"\n", r"\r", r"\t", r"\f", r"\b", r"\/", r"\u0000", r"\u001f", r"\u00E9", r"\ud83d\ude00",
    ];
    /// Parts that are invalid in JSON, at least in most places.
    #[rustfmt::skip]
    const INVALID: &[&[u8]] = &[
        b"\"", b"\\", b"\n", b"\t", b"\x08", b"\x0b", b"\0", b"\x1f", b"\xff", b"\xc3", b"\xed\xa0\x80",
        br"\x", br"\u12", br"\u+123", br"\ud83d", br"\ude00",
    ];

    #[test]
    fn every_byte_is_handled_at_every_place_of_a_block() {
        for place in 0..=JSON_BLOCK_BYTES + 1 {
            for byte in 0..=u8::MAX {
                for middle in [&[byte][..], &[b'\\', byte]] {
                    let ending = [&b"a".repeat(place), middle].concat();
                    compare_with_serde_json(&ending);
                    compare_with_serde_json(&[&ending[..], &[b'n'; JSON_BLOCK_BYTES]].concat());
                }
            }
        }
    }

    #[test]
    fn runs_of_backslashes_cross_blocks() {
        for place in 0..=JSON_BLOCK_BYTES {
            for count in 0..=2 * JSON_BLOCK_BYTES + 2 {
                for end in ["", "n", "\"", "u0041"] {
                    compare_with_serde_json(format!("{}{}{end}", "a".repeat(place), "\\".repeat(count)).as_bytes());
                }
            }
        }
    }

    #[test]
    fn random_strings_are_handled_as_by_serde_json() {
        let mut random = fastrand::Rng::with_seed(1);
        for _ in 0..10_000 {
            let invalid_percent = [0, 2, 50][random.usize(..3)];
            let max_parts = [8, 40, 300][random.usize(..3)];
            let mut bytes = Vec::new();
            for _ in 0..random.usize(..max_parts) {
                bytes.extend_from_slice(match random.u8(..100) < invalid_percent {
                    true => INVALID[random.usize(..INVALID.len())],
                    false => VALID[random.usize(..VALID.len())].as_bytes(),
                });
            }
            compare_with_serde_json(&bytes);
        }
    }
}
