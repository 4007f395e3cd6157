//! A RESP connection that keeps the exact form of each reply. Unlike `support::resp`, it distinguishes all kinds of
//! nulls and aggregates, and accepts errors that are not UTF-8.

use std::fmt;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};

use crate::support::{PATIENCE, resp};

/// The words of a command.
#[derive(Clone)]
pub(super) struct Command(pub(super) Vec<Vec<u8>>);

impl Command {
    /// Splits a line at its blanks.
    pub(super) fn of(line: &str) -> Self {
        Self(Vec::new()).and_all(line)
    }

    /// Appends one word.
    pub(super) fn and(mut self, word: impl AsRef<[u8]>) -> Self {
        self.0.push(word.as_ref().to_vec());
        self
    }

    /// Appends the words of a line.
    pub(super) fn and_all(self, line: &str) -> Self {
        line.split_whitespace().fold(self, Self::and)
    }

    /// The first word, in upper case.
    pub(super) fn name(&self) -> String {
        String::from_utf8_lossy(&self.0[0]).to_uppercase()
    }

    /// Like `name`, but for a random script it is the command that the script runs, which follows its one key.
    pub(super) fn called(&self) -> String {
        let word = self.0.get(4).filter(|_| self.name().starts_with("EVAL"));
        String::from_utf8_lossy(word.unwrap_or(&self.0[0])).to_uppercase()
    }
}

impl fmt::Display for Command {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|word| match word.iter().all(u8::is_ascii_graphic) && !word.is_empty() {
            true => write!(out, "{} ", String::from_utf8_lossy(word)),
            false => write!(out, "\"{}\" ", word.escape_ascii()),
        })
    }
}

/// A reply.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Frame {
    /// The first line, with the byte that gives the type.
    pub(super) head: Vec<u8>,
    /// The bytes of a string.
    pub(super) payload: Vec<u8>,
    /// The elements of an aggregate.
    pub(super) items: Vec<Frame>,
}

impl Frame {
    pub(super) fn error(&self) -> Option<&[u8]> {
        self.head.strip_prefix(b"-")
    }

    pub(super) fn number(&self) -> Option<i64> {
        str::from_utf8(self.head.strip_prefix(b":")?).ok()?.parse().ok()
    }

    /// The type's byte and the value of a double, or of a string that holds one.
    pub(super) fn double(&self) -> Option<(u8, f64)> {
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

pub(super) struct Connection(BufReader<TcpStream>);

impl Connection {
    pub(super) fn open(addr: SocketAddr) -> Self {
        let stream = TcpStream::connect(addr).unwrap();
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        stream.set_nodelay(true).unwrap();
        Self(BufReader::new(stream))
    }

    pub(super) fn ask(&mut self, command: &Command) -> Frame {
        self.0.get_mut().write_all(&resp::command(&command.0)).unwrap();
        self.read().unwrap_or_else(|| panic!("no complete reply to {command}"))
    }

    pub(super) fn read(&mut self) -> Option<Frame> {
        let mut line = Vec::new();
        self.0.read_until(b'\n', &mut line).ok()?;
        let head = line.strip_suffix(b"\r\n")?.to_vec();
        let length = str::from_utf8(head.get(1..)?).ok().and_then(|digits| digits.parse::<usize>().ok());
        let (mut payload, mut items) = (Vec::new(), Vec::new());
        match (head[0], length) {
            (b'$' | b'=', Some(length)) => {
                let mut bytes = vec![0; length + 2];
                self.0.read_exact(&mut bytes).ok()?;
                payload = bytes.strip_suffix(b"\r\n")?.to_vec();
            }
            (b'*' | b'~' | b'>', Some(count)) => items = (0..count).map(|_| self.read()).collect::<Option<_>>()?,
            (b'%', Some(pairs)) => items = (0..2 * pairs).map(|_| self.read()).collect::<Option<_>>()?,
            _ => {}
        }
        Some(Frame { head, payload, items })
    }
}
