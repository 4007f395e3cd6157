//! Implements the server of Aryavarth KVS, which serves a store to clients over TCP.
//!
//! A request passes through these modules:
//! * `listener` accepts the client, if the connection limit allows it;
//! * `connection` decodes the request and passes it to the [`pool`];
//! * `handler` passes the request to the engine, as an operation or as a batch of `kvs-commands`;
//! * `responses` keeps the replies in order, and `connection` writes them.
//!
//! `waiting` wakes blocked clients, subscribers and watchers, and `housekeeping` frees the space of removed collections.
//! `server` starts and stops everything, `settings` has its configuration, and `opening` opens its store. `shared`
//! holds the state that all connections use. `data_dir` manages the server's own files in the data directory.
//! `metrics`, `admin` and `diagnostics` provide the metrics, the health checks and the request logs. `commands` work on
//! a directory that no server has open.
//!
//! * [`run`] runs a whole server; [`Server`] takes an engine that is already open.
//! * [`pool`] has the thread pools, which also work without the server.
//! * [`Arguments`] and [`Settings`] combine the flags, the environment variables and the configuration file.
//! * [`limits`] lists every limit with its reason, and [`catalogue`] lists every metric.

#![forbid(unsafe_code)]

mod access;
mod admin;
mod audit;
mod close_reason;
mod command_line;
mod commands;
mod connection;
mod data_dir;
mod diagnostics;
mod error;
#[cfg(feature = "replication")]
mod forwarded;
mod handler;
mod health;
mod housekeeping;
pub mod limits;
mod listener;
mod logging;
mod memory;
mod metrics;
mod opening;
pub mod pool;
mod process_memory;
mod protocol;
mod responses;
mod server;
mod settings;
mod shards;
mod shared;
mod socket;
mod stop;
#[cfg(fuzzing)]
mod testing {
    pub mod fuzzing;
}
mod tls;
mod waiting;

pub use command_line::{CommandLine, one_line};
pub use commands::{Command, Verdict};
pub use error::{EXIT_DAMAGED, EXIT_USAGE, ServerError};
pub use listener::descriptors::raise_limit;
pub use logging::{WrittenLog, for_commands as logging_for_commands, last_word, start as start_logging};
pub use metrics::{catalogue, registered_metrics};
pub use server::core_dumps::keep_secrets_out_of_core_dumps;
pub use server::first_process::exit_on_signals;
pub use server::reload::Source;
pub use server::{Server, run};
pub use settings::arguments::Arguments;
pub use settings::fields::{FIELDS, Field};
pub use settings::{ReplicationSettings, Settings, TlsSettings};
pub use stop::Stop;
#[cfg(fuzzing)]
pub use testing::fuzzing;
