//! Support for the tests of all crates. It is not for users, and its items may change with any commit.
//!
//! Invariants: this crate depends on no other crate of ours than the engine. A helper that fails panics, and so fails its test.
#![expect(missing_docs, reason = "the names of small helpers say enough")]
#![allow(clippy::unwrap_used, reason = "a panic fails the test and names the line")]

mod before_each;
mod budget;
mod damage;
mod double;
mod engine_calls;
mod flush_calls;
mod group;
pub mod history;
mod hooked;
pub mod list_append;
mod marks;
mod network;
mod programs;
mod random;
mod redis;
pub mod resp;
mod server;
mod size;
pub mod transcript;
mod waiting;

pub use before_each::BeforeEach;
pub use budget::take_permit;
pub use damage::flip_a_bit;
pub use double::{Double, Doubled};
pub use engine_calls::{EngineCalls, Entries};
pub use flush_calls::FlushCalls;
pub use group::{Group, Timers};
pub use hooked::Hooked;
pub use marks::unmarked;
pub use network::{free_address, http_get, try_http_get};
pub use programs::{Running, clean_command, program, tool};
pub use random::Random;
pub use redis::Redis;
pub use server::ServerProcess;
pub use size::{is_full, say, sized};
pub use waiting::{TIMEOUT, poll, until, until_within};
