//! Takes over the fields that `kubectl edit` or `kubectl patch` set on an object. Server-side apply alone can't revert
//! an edit to the key of a list entry. For example, after a user changed a port number, the apply would add a second
//! port.
//!
//! Invariant: the operator never takes over the status, or fields that another field manager set by server-side apply.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{FieldsV1, ManagedFieldsEntry};
use kube::ResourceExt;
use kube::api::DynamicObject;
use serde_json::{Value, json};

use crate::error::Error;
use crate::names;
use crate::runtime::cluster::Objects;

/// Makes the operator the field manager of all fields that were set by an update, such as `kubectl edit`. The next
/// apply then removes those fields unless the manifest contains them. Metadata fields are not taken over, because
/// `kubectl rollout restart` sets an annotation there. Returns the updated object, or `None` if there was no field to
/// take over.
pub(super) async fn take_over(
    objects: &Objects<DynamicObject>,
    live: &DynamicObject,
) -> Result<Option<DynamicObject>, Error> {
    let (updates, mut others): (Vec<_>, Vec<_>) = live.managed_fields().iter().cloned().partition(is_update);
    let Some(first) = updates.first() else { return Ok(None) };
    let is_own = |entry: &ManagedFieldsEntry| {
        entry.manager.as_deref() == Some(names::OPERATOR) && entry.operation.as_deref() == Some("Apply")
    };
    let mut own = match others.iter().position(is_own) {
        Some(index) => others.remove(index),
        None => ManagedFieldsEntry {
            manager: Some(names::OPERATOR.to_owned()),
            operation: Some("Apply".to_owned()),
            fields_v1: None,
            ..first.clone()
        },
    };
    let mut fields = own.fields_v1.take().map_or_else(|| json!({}), |fields| fields.0);
    for update in updates {
        add_fields(&mut fields, update.fields_v1.map(|fields| fields.0).unwrap_or_default());
    }
    own.fields_v1 = Some(FieldsV1(fields));
    others.push(own);
    let patch = json!({"metadata": {"resourceVersion": live.resource_version(), "managedFields": others}});
    objects.merge(&live.name_any(), &patch).await.map(Some)
}

/// Whether an update has set a field outside of the metadata.
pub(super) fn has_manual_edit(live: &DynamicObject) -> bool {
    let updates = live.managed_fields().iter().filter(|entry| is_update(entry));
    let mut fields =
        updates.filter_map(|entry| entry.fields_v1.as_ref()?.0.as_object()).flat_map(|fields| fields.keys());
    fields.any(|name| name != "f:metadata")
}

fn is_update(entry: &ManagedFieldsEntry) -> bool {
    entry.operation.as_deref() == Some("Update") && entry.subresource.as_deref().unwrap_or_default().is_empty()
}

/// Merges the managed-fields tree `fields` into `into`, skipping metadata.
fn add_fields(into: &mut Value, fields: Value) {
    let (Value::Object(into), Value::Object(fields)) = (into, fields) else { return };
    for (name, below) in fields.into_iter().filter(|(name, _)| name != "f:metadata") {
        add_fields(into.entry(name).or_insert_with(|| json!({})), below);
    }
}
