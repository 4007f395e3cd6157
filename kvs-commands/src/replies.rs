//! `Format` says how to write the reply to one command.

use crate::result::reply_of;
use kvs_engine::Outcome;
use kvs_protocol::resp::Version;
use kvs_protocol::resp::write::write_bulk;

use crate::encoding::{lines, write_failure, write_integer};
use crate::statistics::CommandId;
use crate::value::Result;

/// How to write the result of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Format {
    pub(crate) version: Version,
    /// Whether the result is that of a verb. Any other result carries an encoded reply.
    pub(crate) is_plain: bool,
    pub(crate) part: Part,
    /// Whether the client wants no reply.
    pub(crate) is_muted: bool,
    /// The command that the request counts as.
    pub command: CommandId,
}

/// The share of a request in the reply to its command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Part {
    Whole,
    /// A command whose confirmations go through the inbox. Only an error is written.
    Confirmed,
    /// The whole reply to a `WATCH` outside of a transaction.
    Watch,
}

impl Format {
    /// Whether the request has become an operation of the engine, whose outcome is no [`CommandResult`](crate::CommandResult).
    #[inline]
    #[must_use]
    pub const fn is_plain(self) -> bool {
        self.is_plain
    }

    pub(crate) fn whole(version: Version) -> Self {
        Self { version, is_plain: false, part: Part::Whole, is_muted: false, command: CommandId::NONE }
    }

    /// Whether [`write_value`](Self::write_value) can write the result.
    #[must_use]
    pub fn is_plain_value(self) -> bool {
        self.is_plain && self.part == Part::Whole
    }

    /// Whether the request is a `WATCH`, whose error must abort the next transaction.
    #[inline]
    #[must_use]
    pub fn is_watch(self) -> bool {
        self.part == Part::Watch
    }

    /// Whether the request begins or ends subscriptions. Unless it fails, [`Inbox::confirm`](crate::Inbox::confirm)
    /// replaces its reply.
    #[inline]
    #[must_use]
    pub fn is_subscription(self) -> bool {
        self.part == Part::Confirmed
    }

    /// The version of RESP that the connection had when the request was read.
    #[must_use]
    pub fn version(self) -> Version {
        self.version
    }

    /// Separates the reply from the error of a command.
    ///
    /// # Errors
    /// The error of the command.
    #[inline]
    pub fn open(self, outcome: Outcome) -> Result<Outcome> {
        if self.is_plain { Ok(outcome) } else { reply_of(outcome).map(|reply| Outcome::Value(Some(reply))) }
    }

    /// Whether a result is no error, and so is the same when it is [opened](Self::open).
    #[inline]
    #[must_use]
    pub const fn is_success(result: &kvs_engine::Result<Outcome>) -> bool {
        matches!(result, Ok(Outcome::Value(Some(_)) | Outcome::Number(_) | Outcome::Done))
    }

    /// How many values the [opened](Self::open) reply to a read lacks.
    #[must_use]
    pub fn misses(self, outcome: &Outcome) -> u64 {
        let Outcome::Value(Some(reply)) = outcome else { return 1 };
        if self.is_plain {
            return 0;
        }
        lines(reply).filter(|line| matches!(*line, b"$-1\r\n" | b"_\r\n")).count() as u64
    }

    /// Appends an [opened](Self::open) result, unless the client gets no reply.
    #[inline]
    pub fn write(self, result: Result<Outcome>, out: &mut Vec<u8>) {
        if self.is_muted {
            return;
        }
        match result {
            Ok(_) if self.part == Part::Confirmed => {}
            Ok(Outcome::Value(value)) if self.is_plain => self.write_value(value.as_deref(), out),
            Ok(Outcome::Value(reply)) => out.extend_from_slice(&reply.unwrap_or_default()),
            Ok(Outcome::Number(number)) => write_integer(out, number),
            Ok(_) => out.extend_from_slice(b"+OK\r\n"),
            Err(failure) => write_failure(out, &failure),
        }
    }

    /// Appends the reply to a plain get, without owning the value.
    #[inline]
    pub fn write_value(self, value: Option<&[u8]>, out: &mut Vec<u8>) {
        match value {
            Some(value) => write_bulk(out, value),
            None => self.version.write_null(out),
        }
    }
}
