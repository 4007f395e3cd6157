//! Keeps the released decoder and encoder of RESP, which convert the commands of version 0.2 to [`Verb`](crate::Verb)s.
//! Add nothing here: the server's commands are in the crate `kvs-commands`.
//!
//! The server uses this module only while its store can't run commands, for example during the upgrade of a group.
//!
//! [`Decoder`] converts a command to one request, or to one request per key for MGET, EXISTS and DEL. Each request
//! comes with a [`Reply`] that specifies the format of the response. [`Replies`] encodes the response in that format.

mod clients;
mod clock;
mod command;
mod decoded;
mod decoder;
mod errors;
mod expiry;
mod hello;
mod info;
mod read;
mod replies;
mod reply;
mod scripts;
mod subcommands;
mod transaction;
mod unsupported;
mod update;

pub use clients::{Client, Clients};
pub use clock::Clock;
pub use command::{COMMANDS, CommandInfo};
pub use decoded::What;
pub use decoder::{Decoder, Step};
pub use hello::MAX_NAME_BYTES;
pub use replies::Replies;
pub use reply::{Reply, Steps};
pub use unsupported::Missing;
