//! A RESP client for tests, which sends commands and reads complete replies.

mod frame;

use std::io::{BufReader, Write as _};
use std::net::{Shutdown, SocketAddr, TcpStream};

pub use frame::Frame;

use crate::waiting::TIMEOUT;

/// A reply, in the form that most tests compare.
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

impl From<Frame> for Reply {
    fn from(frame: Frame) -> Self {
        let text = str::from_utf8(&frame.head[1..]).expect("a reply's first line is UTF-8");
        let items = frame.items.into_iter().map(Self::from);
        match (frame.head[0], text) {
            (b'+', _) => Self::Word(text.to_owned()),
            (b'-', _) => Self::Error(text.to_owned()),
            (b':', _) => Self::Number(text.parse().unwrap()),
            (b'$' | b'*', "-1") => Self::Nil,
            (b'$', _) => Self::Bulk(frame.payload),
            (b'=', _) => Self::Bulk(frame.payload["txt:".len()..].to_vec()),
            (b'_', "") => Self::Null,
            (b'*' | b'~', _) => Self::Array(items.collect()),
            (b'%', _) => Self::Map(items.collect()),
            _ => panic!("not a reply: {}", frame.head.escape_ascii()),
        }
    }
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

/// A connection to a server.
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
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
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
        self.frame().map(Reply::from)
    }

    /// Like `reply`, in its exact form.
    pub fn frame(&mut self) -> Option<Frame> {
        Frame::read(&mut self.reader)
    }
}
