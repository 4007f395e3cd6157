//! Defines the formats of RESP responses. The decoder chooses a format for each request, and `Replies` uses it to
//! encode the response.

use super::clock::Clock;
use crate::pattern::Pattern;
use crate::resp::version::Version;
use crate::response::WireError;

/// The format of the response to one request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reply {
    /// A value, or nil.
    Value,
    /// This simple string, such as `OK`, if the request succeeds.
    Word(&'static str),
    /// `OK`, if the token is valid.
    Authenticated,
    /// `OK` if a value was stored, else nil.
    Stored,
    /// A number; null counts as zero.
    Number,
    /// One key's share of a command such as DEL, whose reply is the number of keys found.
    Tally {
        /// Whether this is the command's last key. The total is written after the last key.
        is_last: bool,
    },
    /// One value of an array.
    Element {
        /// The length of the array if this is its first value, and `None` for the other values.
        of: Option<usize>,
    },
    /// A page of keys.
    Page {
        /// The pattern of the keys to return; `None` for all keys.
        pattern: Option<Pattern>,
        /// False if the page must show no keys, because `SCAN` asked for a type other than `string`.
        shows: bool,
    },
    /// The sections of `INFO`, as text.
    Info {
        /// The names of the sections in lower case; empty for all sections.
        sections: Vec<String>,
    },
    /// The `keyspace` section of `INFO`, built from the result of a `count` request.
    Keyspace,
    /// Nil, if the request succeeds.
    Nil,
    /// Like [`Value`](Self::Value), but the result `false` is written as nil.
    Found,
    /// The first string if the result is `true`, and the second string otherwise. Both strings are encoded as RESP3.
    Either(&'static str, &'static str),
    /// The length of the value, or nil.
    Size,
    /// The bytes of the value between two positions, inclusive. Negative positions count from the end.
    Range(i64, i64),
    /// The time at which a key expires: -1 if it never expires, -2 if the key is missing.
    Expiry(Clock),
    /// The keys of a page, without a cursor.
    Keys,
    /// One key of a page, or nil.
    AnyKey,
    /// No output, because another request of the same command writes the reply.
    Nothing,
    /// The results of a transaction.
    Steps(Box<Steps>),
    /// In [`Steps`]: a reply that needs no result from the engine.
    Local(Box<Reply>),
    /// The error `EXECABORT`, if the request succeeds.
    Aborted,
    /// This error, if the request succeeds.
    Refused(WireError),
    /// These RESP3 bytes, if the request succeeds.
    Raw(Vec<u8>),
    /// The reply to `HELLO`, if the request succeeds. The connection then switches to `version` and takes `name`.
    Greeting {
        /// The new version; `None` keeps the current one.
        version: Option<Version>,
        /// The connection's number.
        connection: u64,
        /// The new name; `None` keeps the current one.
        name: Option<Vec<u8>>,
        /// Whether the request contained a token.
        has_token: bool,
    },
    /// The description of the connection, if the request succeeds.
    Client,
    /// The descriptions of all connections, if the request succeeds.
    Clients,
    /// The name of the connection, or nil.
    Name,
    /// `OK`, if the request succeeds. Afterwards, the connection has this name.
    Named(Vec<u8>),
    /// Replies with the text `RESET` if the request succeeds. Afterwards, the connection uses version 2 and has no
    /// name.
    Reset,
}

/// The format of the results of a transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Steps {
    /// The length of the array that contains the replies; `None` if there is only one reply.
    pub(super) length: Option<usize>,
    /// The format of each result.
    pub(super) parts: Vec<Reply>,
    /// The RESP3 reply if a condition fails. If `length` is set, the reply is a null array instead.
    pub(super) otherwise: &'static str,
}

impl Reply {
    /// The heap memory of the reply, in bytes.
    #[must_use]
    pub fn held_bytes(&self) -> usize {
        match self {
            Self::Raw(raw) | Self::Named(raw) | Self::Greeting { name: Some(raw), .. } => raw.len(),
            Self::Page { pattern, .. } => pattern.as_ref().map_or(0, Pattern::held_bytes),
            Self::Info { sections } => sections.iter().map(|section| size_of::<String>() + section.len()).sum(),
            Self::Steps(steps) => {
                steps.parts.iter().map(|part| size_of::<Self>() + part.held_bytes()).sum::<usize>() + size_of::<Steps>()
            }
            Self::Refused(error) => error.message.len(),
            Self::Local(reply) => size_of::<Self>() + reply.held_bytes(),
            _ => 0,
        }
    }
}
