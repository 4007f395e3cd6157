//! Defines the values of settings such as `engine` and `sync`. They are spelled the same in flags, YAML files, the
//! custom resource and log lines.
//!
//! Invariants: each name has one spelling, in serde's `camelCase`, and `Display` and `FromStr` use the same spelling.

use std::str::FromStr;

use crate::words::words;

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

/// Declares an enum whose variants can be parsed from configuration files, environment variables and arguments.
macro_rules! names {
    ($(#[$outer:meta])* $type:ident, $what:literal, { $($variants:tt)+ }) => {
        words! {
            $(#[$outer])*
            #[derive(Default)]
            #[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
            $type { $($variants)+ }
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

names! {
    /// The storage engine.
    EngineName, "engine", {
        /// The engine of this project: a log of JSON records, an index in memory, and the values on disk.
        #[default]
        Kvs => "kvs",
        /// The `sled` crate, with the same interface.
        Sled => "sled",
    }
}

names! {
    /// How the server runs the pending requests of a connection.
    PoolStrategy, "pool strategy", {
        /// A new thread for each job.
        Naive => "naive",
        /// A bounded queue that a fixed number of workers share.
        SharedQueue => "sharedQueue",
        /// Rayon's work-stealing pool.
        Rayon => "rayon",
        /// Requests run on the thread that serves the connection.
        #[default]
        Inline => "inline",
    }
}

names! {
    /// When an acknowledged write is durable.
    SyncMode, "sync mode", {
        /// A write is durable before it is acknowledged, so a power failure loses no acknowledged write.
        #[default]
        Always => "always",
        /// A write is durable within a fixed interval after it is acknowledged. A power failure can lose the writes of
        /// the last interval.
        Interval => "interval",
        /// A write is durable when the operating system writes it to the disk. Writes survive a crash of the process,
        /// but not a crash of the machine.
        Os => "os",
    }
}

names! {
    /// The format of the server's log.
    LogFormat, "log format", {
        /// Text on a terminal, else JSON.
        #[default]
        Auto => "auto",
        /// Text for users.
        Text => "text",
        /// One JSON object per line.
        Json => "json",
    }
}

names! {
    /// The permissions of an authenticated client.
    Role, "role", {
        /// The client may send only requests that change nothing.
        #[default]
        Read => "read",
        /// The client may send all requests.
        Write => "write",
    }
}

names! {
    /// Whether clients need a certificate.
    ClientCertificates, "mode of client certificates", {
        /// A client may send a certificate, which must be valid.
        Optional => "optional",
        /// Clients without a valid certificate are refused.
        #[default]
        Required => "required",
    }
}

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
