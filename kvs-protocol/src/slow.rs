//! Defines what each member reports in the section `slowlogs` of `info`.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The name of the section. It has a [`SlowReport`] or null for each member.
pub const SECTION: &str = "slowlogs";

/// The slow log of one member, and what names its causes.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct SlowReport {
    /// As in the section `slowlog`.
    pub total: u64,
    /// As in the section `slowlog`.
    pub requests: Vec<Value>,
    /// The requests that have run for long on this member, for the clients of any member.
    pub long_runs: Vec<LongRun>,
    /// The clients of this member that have had slow requests lately, by their ids.
    pub clients: BTreeMap<String, SlowClient>,
}

/// A command, a transaction or a script that has kept other requests waiting.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LongRun {
    /// When it ended, in milliseconds since 1970.
    pub at_ms: u64,
    /// Its own time, in microseconds.
    pub ran_us: u64,
    /// The name of the command.
    pub command: String,
    /// The SHA-1 of a script, or the name of a function.
    pub script: Option<String>,
    /// Tells its connection from all others of the group.
    pub client_id: String,
}

/// A connection.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct SlowClient {
    /// The address of the client.
    pub address: Option<SocketAddr>,
    /// The name from `CLIENT SETNAME`; empty if there is none.
    pub name: String,
    /// The name of its token.
    pub token_name: Option<String>,
}
