//! Implements the framing of RESP, the protocol of Redis. Commands are the same in RESP2 and RESP3. Responses use RESP2
//! unless the client sends `HELLO 3`.
//!
//! Invariants:
//! * a command is read only when it is complete. Each byte is read a bounded number of times, no matter how the network
//!   splits the input;
//! * a command in RESP needs no memory beyond its bytes, and every length is checked against a limit before it is
//!   used. An inline command is copied, and has a lower limit;
//! * after the first byte that is not valid RESP, nothing more is read.

mod frame;
mod inline;
mod splitter;
mod version;
pub mod write;

pub use crate::pattern::{MAX_PATTERN_BYTES, Matcher, Pattern};
pub use frame::{MAX_ARGUMENTS, ProtocolError};
pub use frame::{Words, peek_command};
pub use inline::begins_inline;
pub(crate) use inline::split_words;
pub use splitter::Splitter;
pub use version::Version;
