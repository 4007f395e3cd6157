//! Defines `spec.logging`, which sets the level and the format of the server's log. The doc comments become
//! descriptions in the CRD.

use kvs_protocol::names::LogFormat;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Settings of the server's log.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(default, rename_all = "camelCase")]
pub struct Logging {
    /// Minimum level of the log lines.
    pub level: LogLevel,

    /// Format of the log lines: `json`, `text`, or `auto` for JSON unless the server runs in a terminal.
    pub format: LogFormat,
}

/// A log level.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub enum LogLevel {
    /// Errors that need action.
    Error,
    /// Warnings.
    Warn,
    /// Main events of the server.
    #[default]
    Info,
    /// Details for debugging.
    Debug,
    /// All details.
    Trace,
}

impl LogLevel {
    /// Every level.
    pub const ALL: [Self; 5] = [Self::Error, Self::Warn, Self::Info, Self::Debug, Self::Trace];

    /// The name of this level in the server's configuration.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Error => "error",
            Self::Warn => "warn",
            Self::Info => "info",
            Self::Debug => "debug",
            Self::Trace => "trace",
        }
    }
}
