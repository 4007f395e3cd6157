//! Implements RESP, the protocol of Redis, as a second encoding of this server's requests and responses. Commands are
//! the same in RESP2 and RESP3. Responses use RESP2 unless the client sends `HELLO 3`.
//!
//! [`Decoder`] splits the received bytes into commands, and each command into words: its name and its arguments. It
//! converts a command to one request, or to one request per key for MGET, EXISTS and DEL. Each request comes with a
//! [`Reply`] that specifies the format of the response. [`Replies`] encodes the response in that format.
//!
//! Invariants:
//! * a command is decoded only when it is complete. Each byte is read a bounded number of times, no matter how the
//!   network splits the input;
//! * a command in RESP needs no memory beyond its bytes, and every length is checked against a limit before it is
//!   used. An inline command is copied, and has a lower limit;
//! * after the first byte that is not valid RESP, nothing more is read.
//!
//! `docs/redis-compatibility.md` lists the differences from Redis.

mod clients;
mod clock;
mod command;
mod decoded;
mod decoder;
mod errors;
mod expiry;
mod frame;
mod hello;
mod info;
mod inline;
mod pattern;
mod read;
mod replies;
mod reply;
mod scripts;
mod subcommands;
mod transaction;
mod unsupported;
mod update;
mod version;
mod write;

pub use clients::{Client, Clients};
pub use clock::Clock;
pub use command::{COMMANDS, CommandInfo};
pub use decoded::What;
pub use decoder::{Decoder, Step};
pub use frame::{MAX_ARGUMENTS, ProtocolError};
pub use hello::MAX_NAME_BYTES;
#[doc(hidden)]
pub use inline::begins_inline;
pub use pattern::{MAX_PATTERN_BYTES, Matcher, Pattern};
pub use replies::Replies;
pub use reply::{Reply, Steps};
pub use unsupported::Missing;
pub use version::Version;
