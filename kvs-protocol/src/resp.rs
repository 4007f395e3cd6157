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
#[doc(hidden)]
pub mod write;

pub use crate::pattern::{MAX_PATTERN_BYTES, Matcher, Pattern};
pub use frame::{MAX_ARGUMENTS, ProtocolError};
#[doc(hidden)]
pub use frame::{Words, peek_command};
#[doc(hidden)]
pub use inline::begins_inline;
#[doc(hidden)]
pub use splitter::Splitter;
pub use version::Version;
