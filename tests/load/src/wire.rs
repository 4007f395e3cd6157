//! `Wire`: encodes gets and sets, and classifies their responses, in JSON lines or RESP.

use std::io::{self, Write as _};

/// The protocol of a client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Wire {
    /// One JSON object per line. Keys and values must be text that needs no escapes.
    JsonLines,
    /// Redis' protocol, version 2.
    Resp,
}

/// The type of a response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reply {
    /// Success without a value: a set, or a get of a missing key.
    Done,
    /// A value.
    Value,
    /// The error `busy`.
    Busy,
    /// Any other error.
    Error,
}

impl Wire {
    /// Appends a set.
    pub fn set(self, key: &[u8], value: &[u8], output: &mut Vec<u8>) {
        match self {
            Self::JsonLines => {
                output.extend_from_slice(b"{\"set\":{\"key\":\"");
                output.extend_from_slice(key);
                output.extend_from_slice(b"\",\"value\":\"");
                output.extend_from_slice(value);
                output.extend_from_slice(b"\"}}\n");
            }
            Self::Resp => {
                output.extend_from_slice(b"*3\r\n$3\r\nSET\r\n");
                bulk(key, output);
                bulk(value, output);
            }
        }
    }

    /// Appends a get.
    pub fn get(self, key: &[u8], output: &mut Vec<u8>) {
        match self {
            Self::JsonLines => {
                output.extend_from_slice(b"{\"get\":{\"key\":\"");
                output.extend_from_slice(key);
                output.extend_from_slice(b"\"}}\n");
            }
            Self::Resp => {
                output.extend_from_slice(b"*2\r\n$3\r\nGET\r\n");
                bulk(key, output);
            }
        }
    }

    /// The first response in the input, and its size in bytes; `None` if it is incomplete.
    ///
    /// # Errors
    /// If the input is not a valid response of this protocol.
    pub fn decode_response(self, input: &[u8]) -> io::Result<Option<(Reply, usize)>> {
        let Some(end) = memchr::memchr(b'\n', input) else { return Ok(None) };
        let line = &input[..end];
        let reply = match self {
            Self::JsonLines if line.starts_with(b"{\"ok\":null") => Reply::Done,
            Self::JsonLines if line.starts_with(b"{\"ok") => Reply::Value,
            Self::JsonLines if line.starts_with(b"{\"error\":{\"code\":\"busy\"") => Reply::Busy,
            Self::JsonLines if line.starts_with(b"{\"error\"") => Reply::Error,
            Self::Resp if line.starts_with(b"+") => Reply::Done,
            Self::Resp if line.starts_with(b":") => Reply::Value,
            Self::Resp if line.starts_with(b"-BUSY") => Reply::Busy,
            Self::Resp if line.starts_with(b"-") => Reply::Error,
            Self::Resp if line.starts_with(b"$-1") => Reply::Done,
            Self::Resp if line.starts_with(b"$") => {
                let length = line[1..].iter().take_while(|byte| byte.is_ascii_digit());
                let length = length.fold(0_usize, |sum, digit| sum.saturating_mul(10) + usize::from(digit - b'0'));
                let whole = end.saturating_add(length).saturating_add(b"\n\r\n".len());
                return Ok((input.len() >= whole).then_some((Reply::Value, whole)));
            }
            _ => {
                let shown = String::from_utf8_lossy(&line[..line.len().min(80)]).into_owned();
                return Err(io::Error::new(
                    io::ErrorKind::InvalidData,
                    format!("not a response in {self:?}: {shown:?}"),
                ));
            }
        };
        Ok(Some((reply, end + 1)))
    }
}

/// How a load writes its gets and sets.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Commands {
    Strings(Wire),
    /// `HGET` and `HSET`. The last byte of a key is the field, and the rest names the hash.
    Hashes,
}

impl Commands {
    pub(crate) const fn wire(self) -> Wire {
        if let Self::Strings(wire) = self { wire } else { Wire::Resp }
    }

    pub(crate) fn set(self, key: &[u8], value: &[u8], output: &mut Vec<u8>) {
        if let Self::Strings(wire) = self {
            return wire.set(key, value, output);
        }
        output.extend_from_slice(b"*4\r\n$4\r\nHSET\r\n");
        hash_and_field(key, output);
        bulk(value, output);
    }

    pub(crate) fn get(self, key: &[u8], output: &mut Vec<u8>) {
        if let Self::Strings(wire) = self {
            return wire.get(key, output);
        }
        output.extend_from_slice(b"*3\r\n$4\r\nHGET\r\n");
        hash_and_field(key, output);
    }
}

fn hash_and_field(key: &[u8], output: &mut Vec<u8>) {
    let (hash, field) = key.split_at(key.len().saturating_sub(1));
    bulk(hash, output);
    bulk(field, output);
}

fn bulk(bytes: &[u8], output: &mut Vec<u8>) {
    write!(output, "${}\r\n", bytes.len()).expect("writing into a vector can't fail");
    output.extend_from_slice(bytes);
    output.extend_from_slice(b"\r\n");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn responses_are_classified_and_incomplete_ones_yield_none() {
        let cases: [(Wire, &[u8], Reply); 9] = [
            (Wire::JsonLines, b"{\"ok\":null}\n", Reply::Done),
            (Wire::JsonLines, b"{\"ok\":\"v\"}\n", Reply::Value),
            (Wire::JsonLines, b"{\"error\":{\"code\":\"busy\",\"message\":\"\"}}\n", Reply::Busy),
            (Wire::JsonLines, b"{\"error\":{\"code\":\"internal\",\"message\":\"\"}}\n", Reply::Error),
            (Wire::Resp, b"+OK\r\n", Reply::Done),
            (Wire::Resp, b"$-1\r\n", Reply::Done),
            (Wire::Resp, b"$3\r\na\nb\r\n", Reply::Value),
            (Wire::Resp, b"-BUSY try again later\r\n", Reply::Busy),
            (Wire::Resp, b"-ERR no\r\n", Reply::Error),
        ];
        for (wire, bytes, reply) in cases {
            let two = [bytes, b"next"].concat();
            assert_eq!(wire.decode_response(&two).unwrap(), Some((reply, bytes.len())));
            for end in 0..bytes.len() {
                assert_eq!(wire.decode_response(&bytes[..end]).unwrap(), None, "{end} bytes of {bytes:?}");
            }
        }
        assert!(Wire::Resp.decode_response(b"{\"ok\":null}\n").is_err());
        assert!(Wire::JsonLines.decode_response(b"+OK\r\n").is_err());
    }

    #[test]
    fn requests_are_encoded_for_both_protocols() {
        let mut bytes = Vec::new();
        Wire::Resp.set(b"k", b"vv", &mut bytes);
        Wire::Resp.get(b"k", &mut bytes);
        assert_eq!(bytes, b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$2\r\nvv\r\n*2\r\n$3\r\nGET\r\n$1\r\nk\r\n");
        bytes.clear();
        Commands::Hashes.get(b"k12", &mut bytes);
        assert_eq!(bytes, b"*3\r\n$4\r\nHGET\r\n$2\r\nk1\r\n$1\r\n2\r\n");
        bytes.clear();
        Wire::JsonLines.set(b"k", b"vv", &mut bytes);
        assert_eq!(bytes, b"{\"set\":{\"key\":\"k\",\"value\":\"vv\"}}\n");
    }
}
