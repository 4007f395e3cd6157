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
    let template = live.and_then(|live| live.spec.as_ref()?.template.metadata.as_ref()?.annotations.as_ref());
    let running = template.and_then(|annotations| annotations.get(names::CONFIG_HASH));
    running.filter(|hash| matches(config, hash)).cloned().unwrap_or_else(|| without_shards(config.clone()))
}

/// Whether `hash` is that of `config` with any log level.
pub(super) fn matches(config: &ServerConfig, hash: &str) -> bool {
    LogLevel::ALL.into_iter().any(|level| {
        let log = LogConfig { level: Some(level.as_str().to_owned()), ..config.log.clone().unwrap_or_default() };
        without_shards(ServerConfig { log: Some(log), ..config.clone() }) == hash
    })
}

/// Whether a text has the form of a hash.
pub(super) fn is_hash(text: &str) -> bool {
    text.len() == 16 && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

fn without_shards(config: ServerConfig) -> String {
    of_text(&ServerConfig { shards: None, ..config }.to_yaml())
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
