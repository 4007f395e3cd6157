//! A RESP client for tests, which sends commands and reads complete replies.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpStream};

use super::PATIENCE;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reply {
    Word(String),
    Error(String),
    Number(i64),
    Bulk(Vec<u8>),
    /// The RESP2 null.
    Nil,
    /// The RESP3 null.
    Null,
    Array(Vec<Reply>),
    /// A RESP3 map, as a flat list of alternating keys and values.
    Map(Vec<Reply>),
}

/// A bulk reply with this text.
pub fn bulk(text: impl AsRef<[u8]>) -> Reply {
    Reply::Bulk(text.as_ref().to_vec())
}

/// `+OK`.
pub fn ok() -> Reply {
    Reply::Word("OK".into())
}

/// The text of an error.
pub fn error(reply: &Reply) -> Option<&str> {
    match reply {
        Reply::Error(text) => Some(text),
        _ => None,
    }
}

/// Whether a reply is an error that begins with this text.
pub fn is_error(reply: &Reply, beginning: &str) -> bool {
    error(reply).is_some_and(|text| text.starts_with(beginning))
}

/// Whether `reply` is an `ERR` error whose message contains all of `names`.
pub fn is_error_with(reply: &Reply, names: &[&str]) -> bool {
    error(reply).is_some_and(|text| text.starts_with("ERR ") && names.iter().all(|name| text.contains(name)))
}

/// Encodes a command.
pub fn command<W: AsRef<[u8]>>(words: &[W]) -> Vec<u8> {
    let mut bytes = format!("*{}\r\n", words.len()).into_bytes();
    for word in words {
        bytes.extend(format!("${}\r\n", word.as_ref().len()).bytes());
        bytes.extend(word.as_ref());
        bytes.extend(b"\r\n");
    }
    bytes
}

pub struct Client {
    pub stream: TcpStream,
    reader: BufReader<TcpStream>,
}

impl Client {
    pub fn connect(addr: SocketAddr) -> Self {
        Self::over(TcpStream::connect(addr).unwrap())
    }

    /// Like `connect`, but returns `None` if the server does not listen.
    pub fn try_connect(addr: SocketAddr) -> Option<Self> {
        TcpStream::connect(addr).ok().map(Self::over)
    }

    fn over(stream: TcpStream) -> Self {
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        stream.set_nodelay(true).unwrap();
        let reader = BufReader::new(stream.try_clone().unwrap());
        Self { stream, reader }
    }

    /// Ends the connection at once. A drop may not, because the child process of another test holds a copy of every
    /// socket between its fork and its exec.
    pub fn disconnect(self) {
        self.stream.shutdown(Shutdown::Both).unwrap();
    }

    pub fn send(&mut self, bytes: impl AsRef<[u8]>) {
        self.stream.write_all(bytes.as_ref()).unwrap();
    }

    /// Sends one command and returns its reply.
    pub fn ask<W: AsRef<[u8]>>(&mut self, words: &[W]) -> Reply {
        self.send(command(words));
        self.reply().expect("the server responds")
    }

    /// Like `ask`, with the words of a line.
    pub fn run(&mut self, line: &str) -> Reply {
        self.ask(&line.split(' ').collect::<Vec<_>>())
    }

    /// Like `ask`, but returns `None` if the server has closed the connection.
    pub fn try_ask<W: AsRef<[u8]>>(&mut self, words: &[W]) -> Option<Reply> {
        self.stream.write_all(&command(words)).ok()?;
        self.reply()
    }

    /// The next reply; `None` if the server has closed the connection.
    pub fn reply(&mut self) -> Option<Reply> {
        let mut line = String::new();
        match self.reader.read_line(&mut line) {
            Ok(0) => return None,
            Ok(_) => {}
            Err(error) if error.kind() == std::io::ErrorKind::ConnectionReset => return None,
            Err(error) => panic!("no reply received: {error}"),
        }
        let line = line.strip_suffix("\r\n").unwrap_or_else(|| panic!("a reply ends with CR LF: {line:?}"));
        let (kind, rest) = line.split_at(1);
        let mut items = |count: usize| (0..count).map(|_| self.reply().unwrap()).collect();
        Some(match (kind, rest) {
            ("+", word) => Reply::Word(word.to_owned()),
            ("-", text) => Reply::Error(text.to_owned()),
            (":", number) => Reply::Number(number.parse().unwrap()),
            ("$" | "*", "-1") => Reply::Nil,
            ("$", length) => {
                let mut bytes = vec![0; length.parse::<usize>().unwrap() + 2];
                self.reader.read_exact(&mut bytes).unwrap();
                assert!(bytes.ends_with(b"\r\n"));
                bytes.truncate(bytes.len() - 2);
                Reply::Bulk(bytes)
            }
            ("_", "") => Reply::Null,
            ("*" | "~", length) => Reply::Array(items(length.parse().unwrap())),
            ("%", pairs) => Reply::Map(items(2 * pairs.parse::<usize>().unwrap())),
            _ => panic!("not a reply: {line:?}"),
        })
    }
}
