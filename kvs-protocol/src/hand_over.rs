//! Defines what servers, archivers, standbys and the operator exchange when a store moves to another cluster.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// A standby whose last entry is older is late, in milliseconds. An idle archive advances once a minute.
pub const MAX_STANDBY_LAG_MS: u64 = 120_000;
/// The maximum length of a [`Successor`], in bytes.
const MAX_NAME_BYTES: usize = 32;

/// The name of the standby that gets a store.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Successor([u8; MAX_NAME_BYTES]);

/// The place at which a log was handed over.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct HandOver {
    /// The standby that continues the log.
    pub to: Successor,
    /// The last entry that counts.
    pub index: u64,
}

/// Asks a standby whether it can take over. A hand-over changes nothing until the standby has responded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Probe {
    /// The standby.
    pub to: Successor,
    /// A random number, so that the response to an earlier probe does not count.
    pub id: u64,
}

/// What an archive shows about a [`Probe`] that it has.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ProbeReport {
    /// The probe.
    pub probe: Probe,
    /// Whether the standby has responded.
    pub has_response: bool,
    /// The standbys that have followed the timeline at any time.
    pub standbys: Vec<Successor>,
}

/// How far a standby has come.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Following {
    /// The time of its last entry, in milliseconds since 1970; `None` until it has a base.
    pub at_ms: Option<u64>,
    /// Its last error, until it succeeds again.
    pub problem: Option<String>,
    /// Whether the operator has reported that a quota would refuse the other pods.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lacks_room: Option<bool>,
}

impl FromStr for Successor {
    type Err = &'static str;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        let is_word = name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'));
        if !is_word || name.starts_with('-') || !(1..=MAX_NAME_BYTES).contains(&name.len()) {
            return Err("expected up to 32 of a-z, 0-9 and '-', such as west");
        }
        Ok(Self(std::array::from_fn(|index| name.as_bytes().get(index).copied().unwrap_or(0))))
    }
}

impl TryFrom<String> for Successor {
    type Error = &'static str;

    fn try_from(name: String) -> Result<Self, Self::Error> {
        name.parse()
    }
}

impl From<Successor> for String {
    fn from(name: Successor) -> Self {
        name.to_string()
    }
}

impl fmt::Display for Successor {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(String::from_utf8_lossy(&self.0).trim_end_matches('\0'))
    }
}

impl fmt::Debug for Successor {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, formatter)
    }
}
