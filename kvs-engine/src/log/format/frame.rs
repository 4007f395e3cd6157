//! Encodes and verifies one line of the log. A line consists of a prefix with a checksum, a JSON payload and a newline.
//!
//! ```text
//! offset  bytes  field      meaning
//!      0      8  checksum   CRC-32C of bytes 8 up to, not including, the newline
//!      8      1  space
//!      9      8  length     bytes of the payload
//!     17      1  space
//!     18     16  sequence   number of the record, from 1
//!     34      1  space
//!     35      4  lag        sequence minus the highest sequence known durable when this was written;
//!                           ffff: the distance is too large, so the durable sequence is unknown
//!     39      1  space
//!     40      n  payload    JSON, without a raw newline
//!   40+n      1  newline
//! ```
//!
//! Numbers are hexadecimal in lower case. Upper case is refused, because flipping bit 5 of a letter changes only its
//! case. Such damage in the checksum field would otherwise go undetected.
//!
//! Invariants: no line with a flipped bit is accepted; the position of a line's newline agrees with the length in its
//! prefix.

use super::checksum::crc32c;

/// The size of the prefix before the payload, in bytes.
pub(crate) const PREFIX_BYTES: usize = 40;
/// The size of a line without its payload, in bytes.
pub(crate) const OVERHEAD_BYTES: usize = PREFIX_BYTES + 1;
/// The largest value of the lag field. It means that the line gives no information about which sequence was durable.
pub(crate) const LAG_UNKNOWN: u16 = u16::MAX;
/// The constant 0x0101_0101_0101_0101: every byte is 1.
const ONES: u64 = u64::MAX / 255;

/// A complete line with a correct checksum.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Line<'a> {
    /// Number of the record, from 1.
    pub(crate) sequence: u64,
    /// `sequence` minus the highest durable sequence when the line was written, or [`LAG_UNKNOWN`].
    pub(crate) lag: u16,
    /// JSON text.
    pub(crate) payload: &'a [u8],
}

impl Line<'_> {
    /// Bytes of the whole line, newline included.
    pub(crate) fn bytes(&self) -> usize {
        self.payload.len() + OVERHEAD_BYTES
    }

    /// The highest sequence that was certainly durable when this line was written; 0 if the lag is unknown.
    pub(crate) fn durable_sequence(&self) -> u64 {
        if self.lag == LAG_UNKNOWN { 0 } else { self.sequence.saturating_sub(u64::from(self.lag)) }
    }
}

/// Why bytes are not a valid line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Defect {
    /// The bytes end before the line does, or are zero where it should continue.
    Incomplete,
    /// The prefix is malformed.
    Prefix,
    /// There is no newline where the length says that the line ends.
    End,
    /// The checksum does not match.
    Checksum,
}

impl Defect {
    /// Describes the defect for an error message.
    pub(crate) const fn reason(self) -> &'static str {
        match self {
            Self::Incomplete => "the line is incomplete",
            Self::Prefix => "the line's prefix is damaged",
            Self::End => "the line does not end where its length says",
            Self::Checksum => "the line's checksum does not match",
        }
    }
}

/// Builds the error message for a valid line that has the wrong sequence.
pub(crate) fn out_of_order(sequence: u64, expected: u64) -> String {
    format!("found sequence {sequence} instead of {expected}")
}

/// Appends one line. `durable_sequence` is the highest durable sequence; the line stores `sequence - durable_sequence`
/// as the lag.
pub(crate) fn append_line(buffer: &mut Vec<u8>, sequence: u64, durable_sequence: u64, payload: &[u8]) {
    debug_assert!(!payload.contains(&b'\n'), "serde_json escapes newlines");
    let lag = u16::try_from(sequence.saturating_sub(durable_sequence)).unwrap_or(LAG_UNKNOWN);
    let start = buffer.len();
    let mut prefix = [b' '; PREFIX_BYTES];
    prefix[9..17].copy_from_slice(&hex(payload.len() as u64));
    prefix[18..26].copy_from_slice(&hex(sequence >> 32));
    prefix[26..34].copy_from_slice(&hex(sequence));
    prefix[35..39].copy_from_slice(&hex(lag.into())[4..]);
    buffer.reserve(payload.len() + OVERHEAD_BYTES);
    buffer.extend_from_slice(&prefix);
    buffer.extend_from_slice(payload);
    let checksum = crc32c(&buffer[start + 8..]);
    buffer[start..start + 8].copy_from_slice(&hex(checksum.into()));
    buffer.push(b'\n');
}

/// The length of the line for a payload, in bytes.
pub(crate) fn line_bytes(payload: &[u8]) -> u64 {
    (payload.len() + OVERHEAD_BYTES) as u64
}

/// Reads the line at the beginning of `bytes`, which may continue after it.
///
/// # Errors
/// The first defect that is found.
pub(crate) fn read_line(bytes: &[u8]) -> Result<Line<'_>, Defect> {
    let Some(prefix) = bytes.get(..PREFIX_BYTES) else { return Err(Defect::Incomplete) };
    let Some((length, sequence, lag, checksum)) = read_prefix(prefix) else {
        // A valid prefix has no zero byte, so a zero means that the prefix was not written completely.
        return Err(if prefix.contains(&0) { Defect::Incomplete } else { Defect::Prefix });
    };
    let end = PREFIX_BYTES + length;
    let Some(&newline) = bytes.get(end) else { return Err(Defect::Incomplete) };
    if newline != b'\n' {
        return Err(if newline == 0 { Defect::Incomplete } else { Defect::End });
    }
    if crc32c(&bytes[8..end]) != checksum {
        return Err(Defect::Checksum);
    }
    Ok(Line { sequence, lag, payload: &bytes[PREFIX_BYTES..end] })
}

/// Reads the line at the beginning of `bytes`. This variant is for searches that try many offsets after damage.
///
/// A payload never contains a newline or a zero byte. So this function finds the first such byte, and computes the
/// checksum only if that position matches the length in the prefix. This keeps the search linear in the number of
/// bytes, even if the length fields are wrong.
pub(crate) fn find_line(bytes: &[u8]) -> Option<Line<'_>> {
    let end = announced_bytes(bytes)?;
    let stop = PREFIX_BYTES + memchr::memchr2(b'\n', 0, &bytes[PREFIX_BYTES..])?;
    if end == stop + 1 { read_line(bytes).ok() } else { None }
}

/// The length of the whole line, newline included, according to its prefix; `None` if the prefix is invalid. The
/// checksum is not verified yet, so a caller must limit the length before it allocates memory.
pub(crate) fn announced_bytes(prefix: &[u8]) -> Option<usize> {
    read_prefix(prefix.get(..PREFIX_BYTES)?).map(|(length, ..)| length + OVERHEAD_BYTES)
}

/// Whether bytes may be the beginning of a line. A cheap filter with few false positives.
pub(crate) fn looks_like_line(bytes: &[u8]) -> bool {
    let space = |place: usize| bytes.get(place) == Some(&b' ');
    space(8) && space(17) && space(34) && space(39)
}

/// Parses a prefix into its length, sequence, lag and checksum.
fn read_prefix(prefix: &[u8]) -> Option<(usize, u64, u16, u32)> {
    if [prefix[8], prefix[17], prefix[34], prefix[39]] != [b' '; 4] {
        return None;
    }
    let word = |place: usize| get_hex(*prefix[place..].first_chunk()?);
    let (checksum, length) = (word(0)?, usize::try_from(word(9)?).ok()?);
    let sequence = u64::from(word(18)?) << 32 | u64::from(word(26)?);
    let lag = u16::try_from(get_hex([b'0', b'0', b'0', b'0', prefix[35], prefix[36], prefix[37], prefix[38]])?).ok()?;
    Some((length, sequence, lag, checksum))
}

/// The lowest 32 bits of a number as eight lower-case hexadecimal digits. All digits are converted at once.
fn hex(number: u64) -> [u8; 8] {
    // Give each group of four bits a byte of its own.
    let mut digits = number & 0xffff_ffff;
    digits = (digits | digits << 16) & 0x0000_ffff_0000_ffff;
    digits = (digits | digits << 8) & 0x00ff_00ff_00ff_00ff;
    digits = (digits | digits << 4) & (15 * ONES);
    let letters = ((digits + 6 * ONES) >> 4) & ONES;
    (digits + u64::from(b'0') * ONES + letters * u64::from(b'a' - b'0' - 10)).to_be_bytes()
}

/// Parses eight lower-case hexadecimal digits. All digits are converted at once, because a loop over them takes 7 % of
/// the instructions of a get or a set.
fn get_hex(digits: [u8; 8]) -> Option<u32> {
    let text = u64::from_be_bytes(digits);
    // A letter has bit 6 set, and its value is 9 more than its low four bits.
    let values = ((text & (15 * ONES)) + 9 * (text >> 6 & ONES)) & (15 * ONES);
    // The text is valid if encoding the values as hexadecimal digits reproduces the text.
    let letters = (values + 6 * ONES) >> 4 & ONES;
    if values + u64::from(b'0') * ONES + u64::from(b'a' - b'0' - 10) * letters != text {
        return None;
    }
    let pairs = (values | values >> 4) & 0x00ff_00ff_00ff_00ff;
    let halves = (pairs | pairs >> 8) & 0x0000_ffff_0000_ffff;
    u32::try_from((halves | halves >> 16) & 0xffff_ffff).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(sequence: u64, durable: u64, payload: &str) -> Vec<u8> {
        let mut bytes = Vec::new();
        append_line(&mut bytes, sequence, durable, payload.as_bytes());
        bytes
    }

    #[test]
    fn only_lower_case_hexadecimal_digits_are_parsed() {
        for (place, byte) in (0..8).flat_map(|place| (0..=u8::MAX).map(move |byte| (place, byte))) {
            let mut digits = *b"09af3c7e";
            digits[place] = byte;
            let is_digit = matches!(byte, b'0'..=b'9' | b'a'..=b'f');
            let expected = is_digit.then(|| u32::from_str_radix(str::from_utf8(&digits).unwrap(), 16).unwrap());
            assert_eq!(get_hex(digits), expected, "{digits:?}");
        }
    }

    #[test]
    fn line_matches_the_documented_format() {
        let bytes = line(167, 160, r#"{"set":{"key":"k","value":"v"}}"#);
        let text = String::from_utf8(bytes).unwrap();
        assert_eq!(&text[8..], " 0000001f 00000000000000a7 0007 {\"set\":{\"key\":\"k\",\"value\":\"v\"}}\n");
        let line = read_line(text.as_bytes()).unwrap();
        assert_eq!((line.sequence, line.lag, line.durable_sequence()), (167, 7, 160));
        assert_eq!(line.bytes(), text.len());
    }

    #[test]
    fn overflowing_lag_gives_no_durable_sequence() {
        let bytes = line(1_000_000, 5, "{}");
        assert_eq!(read_line(&bytes).unwrap().durable_sequence(), 0);
    }

    #[test]
    fn every_flipped_bit_is_rejected() {
        let bytes = line(1, 0, r#"{"set":{"key":"abcdef","value":"some value"}}"#);
        for bit in 0..bytes.len() * 8 {
            let mut damaged = bytes.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert!(read_line(&damaged).is_err(), "bit {bit} was flipped and the line was accepted");
        }
    }

    #[test]
    fn truncated_line_is_incomplete_at_every_length() {
        let bytes = line(1, 0, r#"{"rm":{"key":"abc"}}"#);
        for end in 0..bytes.len() {
            assert_eq!(read_line(&bytes[..end]), Err(Defect::Incomplete), "cut at {end}");
            let mut zeroed = bytes.clone();
            zeroed[end..].fill(0);
            assert_eq!(read_line(&zeroed), Err(Defect::Incomplete), "zero from {end}");
        }
    }
}
