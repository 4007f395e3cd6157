//! Writes null, maps and sets in the protocol version of a connection, because RESP2 and RESP3 encode them differently.
//!
//! Invariant: a reply that is built while its command is decoded is first encoded in RESP3, which is a superset of
//! RESP2. Conversion to RESP2 happens only when a reply is sent, because an earlier `HELLO` in the pipeline may still
//! change the version.

use super::write::write_array;

/// A version of the protocol.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Version {
    /// RESP2, the version that every connection starts with.
    #[default]
    Two,
    /// The version that a client selects with `HELLO 3`.
    Three,
}

impl Version {
    /// The protocol version number that the response to `HELLO` reports.
    #[doc(hidden)]
    #[must_use]
    pub const fn number(self) -> u64 {
        match self {
            Self::Two => 2,
            Self::Three => 3,
        }
    }

    /// Writes a null.
    #[doc(hidden)]
    pub fn write_null(self, out: &mut Vec<u8>) {
        out.extend_from_slice(match self {
            Self::Two => b"$-1\r\n",
            Self::Three => b"_\r\n",
        });
    }

    /// Writes data that is encoded in RESP3. Converts the data to RESP2 if the connection uses that version.
    pub(super) fn write_resp3(self, out: &mut Vec<u8>, resp3: &[u8]) {
        match self {
            Self::Two => to_resp2(out, resp3),
            Self::Three => out.extend_from_slice(resp3),
        }
    }
}

/// Converts RESP3 to RESP2: maps and sets become arrays, and null becomes `$-1`.
fn to_resp2(out: &mut Vec<u8>, mut resp3: &[u8]) {
    while let Some(&kind) = resp3.first() {
        let end = memchr::memchr(b'\n', resp3).expect("every encoded line has a line end") + 1;
        let (line, rest) = resp3.split_at(end);
        resp3 = rest;
        match kind {
            b'%' => write_array(out, 2 * length(line)),
            b'~' => write_array(out, length(line)),
            b'_' => Version::Two.write_null(out),
            b'$' => {
                let (body, rest) = rest.split_at(length(line) + b"\r\n".len());
                out.extend_from_slice(line);
                out.extend_from_slice(body);
                resp3 = rest;
            }
            _ => out.extend_from_slice(line),
        }
    }
}

/// Parses the length in a header line, such as `%12\r\n`.
fn length(line: &[u8]) -> usize {
    let digits = line.iter().filter(|byte| byte.is_ascii_digit());
    digits.fold(0, |length, digit| length * 10 + usize::from(digit - b'0'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resp2_conversion_changes_only_maps_sets_and_nulls() {
        for (three, two) in [
            ("%1\r\n$1\r\nk\r\n:7\r\n", "*2\r\n$1\r\nk\r\n:7\r\n"),
            ("*2\r\n~12\r\n_\r\n", "*2\r\n*12\r\n$-1\r\n"),
            ("$8\r\n%1\r\n_\r\n\n\r\n+%1\r\n", "$8\r\n%1\r\n_\r\n\n\r\n+%1\r\n"),
            ("$0\r\n\r\n_\r\n", "$0\r\n\r\n$-1\r\n"),
        ] {
            for (version, expected) in [(Version::Two, two), (Version::Three, three)] {
                let mut out = Vec::new();
                version.write_resp3(&mut out, three.as_bytes());
                assert_eq!(String::from_utf8(out).unwrap(), expected);
            }
        }
    }
}
