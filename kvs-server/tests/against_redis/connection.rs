//! A connection that sends commands of any bytes, and keeps the exact form of each reply.

use std::fmt;
use std::net::SocketAddr;

pub(super) use kvs_testing::resp::Frame;
use kvs_testing::resp::{self, Client};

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

pub(super) struct Connection(Client);

impl Connection {
    pub(super) fn open(addr: SocketAddr) -> Self {
        Self(Client::connect(addr))
    }

    pub(super) fn ask(&mut self, command: &Command) -> Frame {
        self.send(command);
        self.read().unwrap_or_else(|| panic!("no reply to {command}"))
    }

    pub(super) fn send(&mut self, command: &Command) {
        self.0.send(resp::command(&command.0));
    }

    pub(super) fn read(&mut self) -> Option<Frame> {
        self.0.frame()
    }
}
