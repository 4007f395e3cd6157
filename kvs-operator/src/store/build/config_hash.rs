//! Computes the hash of the configuration that a server reads when it starts. The hash is in the pod template, so a
//! change restarts the pods.
//!
//! Invariants: every version of the operator computes the same hash for the same text; otherwise an upgrade would
//! restart every pod. If only the log level changes, the pods keep their current hash and don't restart, because the
//! server reloads the log level. The hash omits the number and the addresses of the shards for the same reason.

use k8s_openapi::api::apps::v1::StatefulSet;
use kvs_protocol::config::{LogConfig, ServerConfig};

use crate::crd::LogLevel;
use crate::names;

/// Hashes `config`. If only the log level has changed, returns the existing hash from the StatefulSet `live` instead.
pub(super) fn of(config: &ServerConfig, live: Option<&StatefulSet>) -> String {
    let config = &ServerConfig { shards: None, ..config.clone() };
    let template = live.and_then(|live| live.spec.as_ref()?.template.metadata.as_ref()?.annotations.as_ref());
    let running = template.and_then(|annotations| annotations.get(names::CONFIG_HASH));
    let mut with_other_levels = LogLevel::ALL.into_iter().map(|level| {
        let log = LogConfig { level: Some(level.as_str().to_owned()), ..config.log.clone().unwrap_or_default() };
        of_text(&ServerConfig { log: Some(log), ..config.clone() }.to_yaml())
    });
    with_other_levels.find(|hash| Some(hash) == running).unwrap_or_else(|| of_text(&config.to_yaml()))
}

/// The 64-bit FNV-1a hash (Fowler, Noll and Vo) of `text`, as 16 hexadecimal digits.
pub(in crate::store) fn of_text(text: &str) -> String {
    const OFFSET_BASIS: u64 = 0xcbf2_9ce4_8422_2325;
    const PRIME: u64 = 0x0000_0100_0000_01b3;
    let hash = text.bytes().fold(OFFSET_BASIS, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(PRIME));
    format!("{hash:016x}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hashes_match_the_fnv_test_vectors() {
        assert_eq!(of_text(""), "cbf29ce484222325");
        assert_eq!(of_text("a"), "af63dc4c8601ec8c");
        assert_eq!(of_text("foobar"), "85944171f73967e8");
    }
}
