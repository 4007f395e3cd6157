//! `Wanted`: the class and the size of a store's new volumes. This module performs no I/O.

use serde_json::Value;

use crate::connection::api_server::Condition;

const MIB: u64 = 1 << 20;
/// The size of an empty store, and of a full replication log. See "Sizing" in docs/production.md.
const EMPTY_BYTES: u64 = 26 * MIB;
const LOG_BYTES: u64 = 300 * MIB;

/// The volume that a store asks for.
pub(super) struct Wanted<'a> {
    /// `None` for the default class of the cluster.
    pub(super) class: Option<&'a str>,
    /// The size in the spec, or the size that the volumes have grown to.
    pub(super) size: &'a Value,
    /// The largest size that the spec allows.
    pub(super) limit_bytes: u64,
    cannot_grow: bool,
}

impl<'a> Wanted<'a> {
    pub(super) fn of(store: &'a Value) -> Self {
        let storage = &store["spec"]["storage"];
        Self {
            class: storage["storageClassName"].as_str(),
            size: &store["status"]["storage"]["requested"],
            limit_bytes: bytes(&storage["size"]).max(bytes(&storage["growUpTo"])).unwrap_or(u64::MAX),
            cannot_grow: Condition::find(store, "StorageResized").is_some_and(|it| it.reason == "GrowthRefused"),
        }
    }

    /// Whether only a new volume can give a PVC the class and size. Without a class in the spec, each class is right.
    pub(super) fn differs_from(&self, claim: &Value) -> bool {
        let is_wrong = |size| size > self.limit_bytes || self.cannot_grow && Some(size) < bytes(self.size);
        granted_bytes(claim).is_some_and(|size| is_wrong(size) || self.class.is_some() && self.class != class(claim))
    }

    /// Whether a StatefulSet creates such PVCs.
    pub(super) fn is_template_of(&self, set: &Value) -> bool {
        let template = &set["spec"]["volumeClaimTemplates"][0];
        class(template) == self.class && bytes(request(template)) == bytes(self.size)
    }

    /// Fails if the volume that replaces `claim` may be smaller, and is too small for the data.
    pub(super) fn check_room(&self, claim: &Value, live_bytes: u64) -> Result<(), String> {
        let size = bytes(self.size).unwrap_or(0);
        // A server shortens its replication log on a small volume.
        let needed = |log_bytes| (live_bytes + live_bytes / 5 + EMPTY_BYTES + log_bytes) / 85 * 100;
        let is_same_class = self.class.is_none() || self.class == class(claim);
        if is_same_class && granted_bytes(claim) <= Some(size) || needed(LOG_BYTES.min(size / 4)) <= size {
            return Ok(());
        }
        Err(format!(
            "{} MiB of data do not fit into {} with the logs and the reserve; set spec.storage.size to {}Mi or more",
            live_bytes.div_ceil(MIB),
            self.size.as_str().unwrap_or_default(),
            needed(LOG_BYTES).div_ceil(MIB)
        ))
    }
}

pub(super) fn class(claim: &Value) -> Option<&str> {
    claim["spec"]["storageClassName"].as_str()
}

pub(super) fn request(claim: &Value) -> &Value {
    &claim["spec"]["resources"]["requests"]["storage"]
}

/// The request of a PVC, without a growth that has not happened.
fn granted_bytes(claim: &Value) -> Option<u64> {
    [request(claim), &claim["status"]["capacity"]["storage"]].into_iter().filter_map(bytes).min()
}

/// Parses a Kubernetes quantity.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a size is positive, and is rounded")]
pub(super) fn bytes(quantity: &Value) -> Option<u64> {
    let Some(text) = quantity.as_str() else { return quantity.as_u64() };
    let binary = (1..).zip(["Ki", "Mi", "Gi", "Ti", "Pi", "Ei"]).map(|(power, unit)| (unit, 1024_f64.powi(power)));
    let decimal = (-1..).zip(["m", "", "k", "M", "G", "T", "P", "E"]).map(|(power, unit)| (unit, 1e3_f64.powi(power)));
    let parse = |(unit, factor): (&str, f64)| Some(text.strip_suffix(unit)?.parse::<f64>().ok()? * factor);
    binary.chain(decimal).find_map(parse).map(|size| size.round() as u64)
}
