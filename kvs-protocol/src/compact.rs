//! Defines the request `compact`, and the state with which each member responds. The request can be repeated, and sent
//! to any member.

use serde::{Deserialize, Serialize};

/// The only section of the response. It has a [`CompactState`] or null for each member.
pub const SECTION: &str = "compact";

/// Asks for the state of all members, and may first start a compaction on one.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct CompactRequest {
    /// The name of that member.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub start: Option<String>,
    /// The number by which the client recognizes its compaction.
    pub run: u64,
}

/// The last compaction that a client has started on a server since the server's start.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct CompactState {
    /// Its number; `None` if there was none.
    pub run: Option<u64>,
    /// Whether it has not ended yet.
    pub is_running: bool,
    /// Why it has failed.
    pub error: Option<String>,
    /// The size of the records that it has dropped.
    pub reclaimed_bytes: u64,
    /// The directories with former data, which it has not changed.
    pub set_aside: Vec<String>,
}
