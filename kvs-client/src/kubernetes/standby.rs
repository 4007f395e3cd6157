//! Describes a standby or a sealed store, from its KvsStore alone.

use k8s_openapi::jiff::Timestamp;
use kvs_protocol::hand_over::MAX_STANDBY_LAG_MS;
use kvs_resources::crd::ConditionType;
use kvs_resources::reasons;

use crate::connection::api_server::StoreObject;

/// The name of a store that waits for a hand-over.
pub(super) fn name(store: &StoreObject) -> Option<&str> {
    given_name(store).filter(|_| store.status.restored.is_none())
}

/// The name of a store that is a standby, or was one.
pub(super) fn given_name(store: &StoreObject) -> Option<&str> {
    store.spec.bootstrap.as_ref()?.standby.as_deref()
}

/// Whether a store is sealed.
pub(super) fn is_handed_over(store: &StoreObject) -> bool {
    store.has_reason(ConditionType::Degraded, reasons::HANDED_OVER)
}

/// Whether a store is a standby that keeps up. The time shows a condition that a stopped operator has left behind.
pub(super) fn keeps_up(store: &StoreObject) -> bool {
    store.has(reasons::FOLLOWING) && lag_ms(store).is_some_and(|lag_ms| lag_ms <= MAX_STANDBY_LAG_MS)
}

/// How far a standby is behind.
pub(super) fn line(store: &StoreObject) -> Option<String> {
    let lag = lag_ms(store).map(|lag_ms| format!("is at most {} s behind", lag_ms.div_ceil(1000)));
    Some(format!("standby  {} {}", name(store)?, lag.as_deref().unwrap_or("has no data yet")))
}

fn lag_ms(store: &StoreObject) -> Option<u64> {
    let time: Timestamp = store.status.followed_until.as_ref()?.parse().ok()?;
    Some(Timestamp::now().duration_since(time).as_millis().try_into().unwrap_or(0))
}
