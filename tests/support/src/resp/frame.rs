//! `Frame`: the tests' parser of RESP replies.

use std::fmt;
use std::io::{BufRead, ErrorKind};

/// A reply in its exact form, which distinguishes all kinds of nulls and aggregates.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Frame {
    /// The first line, with the byte that gives the type.
    pub head: Vec<u8>,
    /// The bytes of a string.
    pub payload: Vec<u8>,
    /// The elements of an aggregate.
    pub items: Vec<Frame>,
}

impl Frame {
    /// Reads the next reply; `None` if the input has ended or the peer has closed the connection.
    pub fn read(input: &mut impl BufRead) -> Option<Self> {
        let mut line = Vec::new();
        match input.read_until(b'\n', &mut line) {
            Ok(0) => return None,
            Ok(_) => {}
            Err(error) if error.kind() == ErrorKind::ConnectionReset => return None,
            Err(error) => panic!("no reply received: {error}"),
        }
        let Some(head) = line.strip_suffix(b"\r\n") else { panic!("a reply ends with CR LF: {}", line.escape_ascii()) };
        let length = str::from_utf8(&head[1..]).ok().and_then(|digits| digits.parse::<usize>().ok());
        let (mut payload, mut items) = (Vec::new(), Vec::new());
        match (head[0], length) {
            (b'$' | b'=', Some(length)) => {
                payload = vec![0; length + 2];
                input.read_exact(&mut payload).expect("a string is complete");
                assert_eq!(payload.split_off(length), b"\r\n");
            }
            (kind @ (b'*' | b'~' | b'>' | b'%'), Some(count)) => {
                let count = if kind == b'%' { 2 * count } else { count };
                items = (0..count).map(|_| Self::read(input).expect("an aggregate is complete")).collect();
            }
            _ => {}
        }
        Some(Self { head: head.to_vec(), payload, items })
    }

    /// The text of an error.
    pub fn error(&self) -> Option<&[u8]> {
        self.head.strip_prefix(b"-")
    }

    /// The value of an integer.
    pub fn number(&self) -> Option<i64> {
        str::from_utf8(self.head.strip_prefix(b":")?).ok()?.parse().ok()
    }

    /// The type's byte and the value of a double, or of a string that holds one.
    pub fn double(&self) -> Option<(u8, f64)> {
        let text = self.head.strip_prefix(b",").unwrap_or(&self.payload);
        Some((self.head[0], str::from_utf8(text).ok()?.parse().ok()?))
    }
}

impl fmt::Display for Frame {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}", String::from_utf8_lossy(&self.head))?;
        if !self.payload.is_empty() {
            write!(out, " \"{}\"", self.payload.escape_ascii())?;
        }
        self.items.iter().try_for_each(|item| write!(out, " [{item}]"))
    }
}
