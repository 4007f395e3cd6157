//! `Wanted`: the class and the size of a store's new volumes. This module performs no I/O.

use kvs_resources::crd::ConditionType;
use kvs_resources::quantity::Amount;
use kvs_resources::reasons;
use serde_json::Value;

use crate::connection::api_server::StoreObject;

const MIB: u64 = 1 << 20;
/// The size of an empty store, and of a full replication log. See "Sizing" in docs/production.md.
const EMPTY_BYTES: u64 = 26 * MIB;
const LOG_BYTES: u64 = 300 * MIB;

/// The volume that a store asks for.
pub(super) struct Wanted<'a> {
    /// `None` for the default class of the cluster.
    pub(super) class: Option<&'a str>,
    /// The size in the spec, or the size that the volumes have grown to.
    pub(super) size: Option<&'a str>,
    /// The largest size that the spec allows.
    pub(super) limit_bytes: u64,
    cannot_grow: bool,
}

impl<'a> Wanted<'a> {
    pub(super) fn of(store: &'a StoreObject) -> Self {
        let storage = &store.spec.storage;
        Self {
            class: storage.storage_class_name.as_deref(),
            size: store.status.storage.as_ref().map(|storage| storage.requested.as_str()),
            limit_bytes: bytes(&storage.size).max(storage.grow_up_to.as_deref().and_then(bytes)).unwrap_or(u64::MAX),
            cannot_grow: store.has_reason(ConditionType::StorageResized, reasons::GROWTH_REFUSED),
        }
    }

    /// Whether only a new volume can give a PVC the class and size. Without a class in the spec, each class is right.
    pub(super) fn differs_from(&self, claim: &Value) -> bool {
        let is_wrong = |size| size > self.limit_bytes || self.cannot_grow && Some(size) < self.size.and_then(bytes);
        granted_bytes(claim).is_some_and(|size| is_wrong(size) || self.class.is_some() && self.class != class(claim))
    }

    /// Whether a StatefulSet creates such PVCs.
    pub(super) fn is_template_of(&self, set: &Value) -> bool {
        let template = &set["spec"]["volumeClaimTemplates"][0];
        class(template) == self.class && request(template).and_then(bytes) == self.size.and_then(bytes)
    }

    /// Fails if the volume that replaces `claim` may be smaller, and is too small for the data.
    pub(super) fn check_room(&self, claim: &Value, live_bytes: u64) -> Result<(), String> {
        let size = self.size.and_then(bytes).unwrap_or(0);
        // A server shortens its replication log on a small volume.
        let needed = |log_bytes| (live_bytes + live_bytes / 5 + EMPTY_BYTES + log_bytes) / 85 * 100;
        let is_same_class = self.class.is_none() || self.class == class(claim);
        if is_same_class && granted_bytes(claim) <= Some(size) || needed(LOG_BYTES.min(size / 4)) <= size {
            return Ok(());
        }
        Err(format!(
            "{} MiB of data do not fit into {} with the logs and the reserve; set spec.storage.size to {}Mi or more",
            live_bytes.div_ceil(MIB),
            self.size.unwrap_or_default(),
            needed(LOG_BYTES).div_ceil(MIB)
        ))
    }
}

pub(super) fn class(claim: &Value) -> Option<&str> {
    claim["spec"]["storageClassName"].as_str()
}

pub(super) fn request(claim: &Value) -> Option<&str> {
    claim["spec"]["resources"]["requests"]["storage"].as_str()
}

/// The request of a PVC, without a growth that has not happened.
fn granted_bytes(claim: &Value) -> Option<u64> {
    [request(claim), claim["status"]["capacity"]["storage"].as_str()].into_iter().flatten().filter_map(bytes).min()
}

pub(super) fn bytes(quantity: &str) -> Option<u64> {
    Amount::parse(quantity).ok().map(Amount::ceiling)
}
