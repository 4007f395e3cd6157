//! Implements the commands of Redis. A command is one function and one row of the table, in a file of `table/`.
//!
//! A command takes this way:
//! * a connection's [`Session`] finds the row for the words, and returns a [`Request`];
//! * a command about keys becomes a [`Batch`], which the engine runs atomically on a draft. A command about the
//!   connection or the server runs with a [`Host`];
//! * the function returns a `Value`, which is encoded at once. Its [`Format`] writes it to the connection.
//!
//! The row also determines the checks of arguments and roles, the locks, the metric label and the reply of `COMMAND`.
//! [`Channels`] delivers published messages, and a [`Wait`] makes the server try a blocking command again.
//! [`json`] gives the requests of the JSON protocol their rows and their operations.
//!
//! Only `kvs-server` uses this crate, so its items may change in any release.

#![allow(elided_lifetimes_in_paths, reason = "every command takes a `Draft` and `Args`, and keeps neither")]

mod args;
mod batch;
mod channels;
mod client_query;
mod clients;
mod command;
mod credit;
mod depth;
mod doubles;
mod draft;
mod encoding;
mod errors;
mod events;
mod geohash;
pub mod holds;
mod host;
mod hyperloglog;
mod job_keys;
pub mod json;
mod label;
mod libraries;
pub mod limits;
pub mod long_runs;
mod lua;
mod movable;
mod named_keys;
mod note;
mod payload;
mod queue_ages;
mod registrations;
mod replies;
mod report;
mod result;
mod rights;
mod row;
mod rule_reader;
mod scope;
pub mod script_refusals;
mod session;
mod shards;
mod statistics;
mod syntax;
mod table;
#[cfg(all(test, not(fuzzing)))]
mod testing;
#[cfg(fuzzing)]
pub mod testing;
#[cfg(test)]
mod tests;
mod traffic;
mod turns;
mod value;
mod wait;
mod watch;

pub use batch::Batch;
pub use channels::{ChannelFigures, Channels, Inbox, Loss, Subscriber};
pub use client_query::ClientQuery;
pub use clients::{Client, Clients, Totals};
pub use command::Command;
pub use depth::{Depth, GroupDepth};
pub use encoding::to_outcome;
pub use errors::{VALUE_LIMIT_ADVICE, wire_error};
pub use host::{Host, KeyPage, Section, SlowEntry};
pub use job_keys::JobKeys;
pub use label::Label;
pub use lua::Scripts;
#[cfg(fuzzing)]
pub use lua::fuzzing;
pub use queue_ages::{Backlog, QueueAges};
pub use registrations::{Registration, Registrations};
pub use replies::Format;
pub use report::{Report, Reporter};
pub use result::CommandResult;
pub use rights::{Rights, Rules};
pub use row::Row;
pub use rule_reader::read_rules;
pub use scope::Scope;
pub use session::{Accepted, Request, Session};
pub use session::{Read, ReadCommand, Reads};
pub use shards::Shards;
pub use statistics::{CommandId, Ending, Statistics};
pub use table::{names, rows};
pub use traffic::{Fetched, Traffic};
pub use turns::Turns;
pub use value::{Failure, Value};
pub use wait::Wait;
pub use watch::WatchedKey;
