//! Describes a standby or a sealed store, from its KvsStore alone.

use k8s_openapi::jiff::Timestamp;
use kvs_protocol::hand_over::MAX_STANDBY_LAG_MS;
use serde_json::Value;

use crate::connection::api_server::Condition;

/// The name of a store that waits for a hand-over.
pub(super) fn name(store: &Value) -> Option<&str> {
    store["spec"]["bootstrap"]["standby"].as_str().filter(|_| store["status"]["restored"].is_null())
}

/// Whether a store is sealed.
pub(super) fn is_handed_over(store: &Value) -> bool {
    Condition::find(store, "Degraded").is_some_and(|found| found.reason == "HandedOver")
}

/// Whether a store is a standby that keeps up. The time shows a condition that a stopped operator has left behind.
pub(super) fn keeps_up(store: &Value) -> bool {
    Condition::find(store, "Following").is_some_and(|found| found.holds)
        && lag_ms(store).is_some_and(|lag_ms| lag_ms <= MAX_STANDBY_LAG_MS)
}

/// How far a standby is behind.
pub(super) fn line(store: &Value) -> Option<String> {
    let lag = lag_ms(store).map(|lag_ms| format!("is at most {} s behind", lag_ms.div_ceil(1000)));
    Some(format!("standby  {} {}", name(store)?, lag.as_deref().unwrap_or("has no data yet")))
}

fn lag_ms(store: &Value) -> Option<u64> {
    let time: Timestamp = store["status"]["followedUntil"].as_str()?.parse().ok()?;
    Some(Timestamp::now().duration_since(time).as_millis().try_into().unwrap_or(0))
}
