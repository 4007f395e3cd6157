//! Defines the values of settings such as `engine` and `sync`. They are spelled the same in flags, YAML files, the
//! custom resource and log lines.
//!
//! Invariants: each name has one spelling, in serde's `camelCase`, and `Display` and `FromStr` use the same spelling.

#![expect(missing_docs, reason = "strum generates `into_str` without documentation")]

use std::str::FromStr;

use serde::{Deserialize, Serialize};
use strum::{Display, IntoStaticStr, VariantArray};

/// The error for an unknown name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{what} '{word}' is unknown; use one of: {known}")]
pub struct UnknownName {
    /// The kind of name, such as `engine`.
    pub what: &'static str,
    /// The unknown name.
    pub word: String,
    /// The known names, separated by commas.
    pub known: String,
}

/// Adds `ALL`, `as_str`, and a `FromStr` whose error lists the known names. `$what` is the kind of name.
macro_rules! names {
    ($type:ident, $what:literal) => {
        impl $type {
            /// All variants, in the order of their declaration.
            pub const ALL: &'static [Self] = Self::VARIANTS;

            /// The name of this variant.
            #[must_use]
            pub const fn as_str(self) -> &'static str {
                self.into_str()
            }
        }

        impl FromStr for $type {
            type Err = UnknownName;

            fn from_str(word: &str) -> Result<Self, UnknownName> {
                Self::ALL.iter().copied().find(|name| name.as_str() == word).ok_or_else(|| UnknownName {
                    what: $what,
                    word: word.to_owned(),
                    known: Self::ALL.iter().map(|name| name.as_str()).collect::<Vec<_>>().join(", "),
                })
            }
        }
    };
}

/// The storage engine.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize, Display, IntoStaticStr, VariantArray,
)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
#[strum(serialize_all = "camelCase", const_into_str)]
pub enum EngineName {
    /// The engine of this project: a log of JSON records, an index in memory, and the values on disk.
    #[default]
    Kvs,
    /// The `sled` crate, with the same interface.
    Sled,
}
names!(EngineName, "engine");

/// How the server runs the pending requests of a connection.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize, Display, IntoStaticStr, VariantArray,
)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
#[strum(serialize_all = "camelCase", const_into_str)]
pub enum PoolStrategy {
    /// A new thread for each job.
    Naive,
    /// A bounded queue that a fixed number of workers share.
    SharedQueue,
    /// Rayon's work-stealing pool.
    Rayon,
    /// Requests run on the thread that serves the connection.
    #[default]
    Inline,
}
names!(PoolStrategy, "pool strategy");

/// When an acknowledged write is durable.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize, Display, IntoStaticStr, VariantArray,
)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
#[strum(serialize_all = "camelCase", const_into_str)]
pub enum SyncMode {
    /// A write is durable before it is acknowledged, so a power failure loses no acknowledged write.
    #[default]
    Always,
    /// A write is durable within a fixed interval after it is acknowledged. A power failure can lose the writes of
    /// the last interval.
    Interval,
    /// A write is durable when the operating system writes it to the disk. Writes survive a crash of the process,
    /// but not a crash of the machine.
    Os,
}
names!(SyncMode, "sync mode");

/// The format of the server's log.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize, Display, IntoStaticStr, VariantArray,
)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
#[strum(serialize_all = "camelCase", const_into_str)]
pub enum LogFormat {
    /// Text on a terminal, else JSON.
    #[default]
    Auto,
    /// Text for users.
    Text,
    /// One JSON object per line.
    Json,
}
names!(LogFormat, "log format");

/// The permissions of an authenticated client.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize, Display, IntoStaticStr, VariantArray,
)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
#[strum(serialize_all = "camelCase", const_into_str)]
pub enum Role {
    /// The client may send only requests that change nothing.
    #[default]
    Read,
    /// The client may send all requests.
    Write,
}
names!(Role, "role");

/// Whether clients need a certificate.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize, Display, IntoStaticStr, VariantArray,
)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
#[strum(serialize_all = "camelCase", const_into_str)]
pub enum ClientCertificates {
    /// A client may send a certificate, which must be valid.
    Optional,
    /// Clients without a valid certificate are refused.
    #[default]
    Required,
}
names!(ClientCertificates, "mode of client certificates");

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_the_same_in_json_display_and_from_str() {
        for strategy in PoolStrategy::ALL {
            let word = serde_json::to_string(strategy).unwrap();
            assert_eq!(word, format!("\"{strategy}\""));
            assert_eq!(strategy.as_str().parse::<PoolStrategy>().unwrap(), *strategy);
        }
        for engine in EngineName::ALL {
            assert_eq!(engine.to_string().parse::<EngineName>().unwrap(), *engine);
        }
        for mode in SyncMode::ALL {
            assert_eq!(mode.to_string().parse::<SyncMode>().unwrap(), *mode);
        }
    }

    #[test]
    fn an_unknown_name_lists_the_known_ones() {
        let error = "shared".parse::<PoolStrategy>().unwrap_err().to_string();
        let names = ["pool strategy", "'shared'", "naive, sharedQueue, rayon, inline"];
        assert!(names.iter().all(|name| error.contains(name)), "{error}");
    }
}
