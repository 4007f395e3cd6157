//! Chooses the size of the volumes of a store with `spec.storage.growUpTo`. This module is pure.
//!
//! Invariants:
//! * The next size follows from the size that a server has measured, not from its PVC. A measurement from before the
//!   last growth, or a file system that has not grown yet, therefore causes no second growth.
//! * All members get the same size, because they hold the same data. A volume above the limit does not count,
//!   because it would enlarge the smaller volumes that replace it.

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kvs_protocol::status::Volume;

use super::validate::ValidStore;
use crate::crd::Storage;
use crate::quantity::{Amount, capacity};

/// A volume grows when less than this part of it is free: a fifth.
const FREE_PART: u64 = 5;
/// A server evicts its cache below a quarter, or on a small volume below an eighth and 48 MiB. Its volume grows before
/// that: below a third, or below an eighth and this many bytes.
const CACHE_MARGIN_BYTES: u64 = 64 * MIB;
const MIB: u64 = 1 << 20;
const GIB: u64 = 1 << 30;

/// The size that a volume should grow to, in bytes; `None` if it has enough room.
pub(super) fn wanted_bytes(volume: Volume, refuses_writes: bool, evicts: bool) -> Option<u64> {
    let Volume { capacity_bytes, available_bytes } = volume;
    let least_bytes = match evicts {
        true => (capacity_bytes / 3).max(capacity_bytes / 8 + CACHE_MARGIN_BYTES),
        false => capacity_bytes / FREE_PART,
    };
    let is_short = refuses_writes || available_bytes < least_bytes;
    is_short.then(|| capacity_bytes.saturating_add(capacity_bytes / 2))
}

/// Returns `store` with the size that its volumes should have now. `wanted_bytes` is the largest size that a member
/// asks for.
pub(super) fn next_size(
    mut store: ValidStore,
    claims: &[PersistentVolumeClaim],
    wanted_bytes: Option<u64>,
) -> ValidStore {
    let storage = &mut store.spec.storage;
    let Some(limit) = storage.grow_up_to.clone() else { return store };
    let amount = |size: &String| Amount::parse(size).ok();
    let staying = claims.iter().filter(|claim| !is_too_large(storage, claim));
    let grown = staying.filter_map(requested).chain(wanted_bytes.map(rounded_up)).max_by_key(amount);
    let allowed = grown.map(|size| std::cmp::min_by_key(size, limit, amount));
    if let Some(size) = allowed.filter(|size| amount(size) > amount(&storage.size)) {
        storage.size = size;
    }
    store
}

/// Whether a PVC has asked for more than the spec allows, and is not still waiting for that growth.
pub(super) fn is_too_large(storage: &Storage, claim: &PersistentVolumeClaim) -> bool {
    requested(claim).is_some_and(|size| storage.is_exceeded_by(&size))
        && capacity(claim).is_none_or(|size| storage.is_exceeded_by(&size.0))
}

fn requested(claim: &PersistentVolumeClaim) -> Option<String> {
    Some(claim.spec.as_ref()?.resources.as_ref()?.requests.as_ref()?.get("storage")?.0.clone())
}

/// Block storage is sold in whole gibibytes.
fn rounded_up(bytes: u64) -> String {
    if bytes > GIB { format!("{}Gi", bytes.div_ceil(GIB)) } else { format!("{}Mi", bytes.div_ceil(MIB)) }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::store::fixture;
    use crate::store::validate::{Settings, validate};

    /// The next size of a store with PVCs of these sizes, whose fullest file system has `used` of `capacity` GiB.
    fn size(storage: &Value, claims: &[&str], used: f64, capacity: f64) -> String {
        let store = fixture::store(json!({"storage": storage}));
        let store = validate(&store, &Settings { server_image: "kvs-server:1".into() }).unwrap();
        let claim = |size| serde_json::from_value(json!({"spec": {"resources": {"requests": {"storage": size}}}}));
        let claims: Vec<_> = claims.iter().map(|size| claim(size).unwrap()).collect();
        let bytes = |gib: f64| Amount::parse(&format!("{gib:.3}Gi")).unwrap().ceiling();
        let volume = Volume { capacity_bytes: bytes(capacity), available_bytes: bytes(capacity - used) };
        next_size(store, &claims, wanted_bytes(volume, false, false)).spec.storage.size
    }

    #[test]
    fn volumes_grow_by_half_up_to_the_limit() {
        let storage = json!({"size": "10Gi", "growUpTo": "20Gi"});
        assert_eq!(size(&storage, &["10Gi"], 7.7, 9.8), "10Gi");
        assert_eq!(size(&storage, &["10Gi"], 7.9, 9.8), "15Gi");
        assert_eq!(size(&storage, &["15Gi"], 8.0, 14.7), "15Gi");
        assert_eq!(size(&storage, &["15Gi"], 14.0, 14.7), "20Gi");
        assert_eq!(size(&storage, &["20Gi"], 19.6, 19.6), "20Gi");
        assert_eq!(size(&json!({"size": "256Mi", "growUpTo": "1Gi"}), &["256Mi"], 0.25, 0.25), "384Mi");
    }

    #[test]
    fn a_file_system_that_has_not_grown_yet_causes_no_second_growth() {
        assert_eq!(size(&json!({"size": "10Gi", "growUpTo": "100Gi"}), &["15Gi"], 9.8, 9.8), "15Gi");
    }

    #[test]
    fn a_replaced_volume_gets_the_size_of_the_others() {
        assert_eq!(size(&json!({"size": "10Gi", "growUpTo": "100Gi"}), &["23Gi", "10Gi"], 1.0, 9.8), "23Gi");
    }

    #[test]
    fn a_volume_above_the_limit_does_not_enlarge_its_replacement() {
        assert_eq!(size(&json!({"size": "10Gi", "growUpTo": "20Gi"}), &["23Gi", "10Gi"], 1.0, 9.8), "10Gi");
    }

    #[test]
    fn without_a_higher_limit_the_size_of_the_spec_stays() {
        for storage in [json!({"size": "10Gi"}), json!({"size": "10Gi", "growUpTo": "5Gi"})] {
            assert_eq!(size(&storage, &["10Gi"], 9.8, 9.8), "10Gi");
        }
    }

    #[test]
    fn a_server_that_refuses_writes_asks_for_more_whatever_is_free() {
        assert_eq!(wanted_bytes(Volume { capacity_bytes: 100, available_bytes: 30 }, true, false), Some(150));
    }

    #[test]
    fn a_volume_grows_before_its_cache_is_evicted() {
        let grows = |capacity_bytes, available_bytes| {
            [false, true]
                .map(|evicts| wanted_bytes(Volume { capacity_bytes, available_bytes }, false, evicts).is_some())
        };
        assert_eq!([grows(10 * GIB, 3 * GIB), grows(256 * MIB, 90 * MIB)], [[false, true]; 2]);
        assert_eq!(grows(10 * GIB, 4 * GIB), [false; 2]);
    }
}
