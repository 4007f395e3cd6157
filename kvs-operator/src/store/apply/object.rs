//! Makes one object match its manifest, by server-side apply.
//!
//! If the manifest is unchanged, the operator uses a dry run to detect manual edits. It avoids a real write for three
//! reasons:
//! * For a paused store, the operator only reports the edit.
//! * Before it reverts an edit, the operator must take over the edited fields.
//! * An idle operator must send no writes.
//!
//! Invariants:
//! * Fields that another field manager set by server-side apply are kept.
//! * The operator reverts a manual edit (`kubectl edit` or `kubectl patch`) in two cases: the edit affects a field of
//!   the manifest, or it makes the API server reject the manifest.
//! * The write that reverts a manual edit fails if the object has changed again after the operator read it. Otherwise,
//!   if a user changed a port in the meantime, the apply could add a second port instead of reverting the edit.

use kube::ResourceExt;
use kube::api::DynamicObject;
use serde_json::{Value, json};

use super::field_managers::{has_manual_edit, take_over};
use super::outcome::How;
use crate::error::Error;
use crate::runtime::cluster::{Mode, Objects};
use crate::store::build::{ManagedKind, Manifest};

/// Returns the change that would make an object match its manifest; `None` if it already matches. Writes nothing.
/// An error is that of the dry run, so the manifest is unchanged.
pub(super) async fn needed_change(
    objects: &Objects<DynamicObject>,
    manifest: &Manifest,
    live: Option<&DynamicObject>,
) -> Result<Option<How>, Error> {
    let Some(live) = live else { return Ok(Some(How::Created)) };
    // Wait until the old object is deleted before creating the new one.
    if live.metadata.deletion_timestamp.is_some() {
        return Ok(None);
    }
    if !manifest.was_applied_to(live) {
        return Ok(Some(How::Updated));
    }
    match objects.apply(&manifest.name, &manifest.body, Mode::DryRun).await {
        Ok(result) if has_same_content(&result, live) => Ok(None),
        Ok(_) => Ok(Some(How::Restored)),
        // Without a manual edit, the cause is a new admission rule.
        Err(error) if error.is_invalid() && has_manual_edit(live) => Ok(Some(How::Restored)),
        Err(error) => Err(error),
    }
}

/// Writes a manifest. Returns the stored object, and whether its content changed.
pub(super) async fn write(
    objects: &Objects<DynamicObject>,
    manifest: &Manifest,
    live: Option<DynamicObject>,
) -> Result<(DynamicObject, bool), Error> {
    let Some(mut live) = live else {
        return Ok((objects.apply(&manifest.name, &manifest.body, Mode::Write).await?, true));
    };
    let mut manifest = manifest.clone();
    if manifest.kind == ManagedKind::StatefulSet {
        // Without the uid, the apply would recreate a StatefulSet that was just deleted, with its old PVC template.
        manifest.body["metadata"]["uid"] = live.uid().into();
    }
    // The manifest is unchanged, so this write reverts a manual edit.
    if manifest.was_applied_to(&live) {
        live = take_over(objects, &live).await?.unwrap_or(live);
        manifest.body["metadata"]["resourceVersion"] = live.resource_version().into();
    }
    let stored = update(objects, &manifest, &live).await?;
    let has_changed = !has_same_content(&stored, &live);
    Ok((stored, has_changed))
}

/// Applies a manifest to an existing object. If the API server rejects the manifest, takes over the manually edited
/// fields and tries again.
async fn update(
    objects: &Objects<DynamicObject>,
    manifest: &Manifest,
    live: &DynamicObject,
) -> Result<DynamicObject, Error> {
    match objects.apply(&manifest.name, &manifest.body, Mode::Write).await {
        Err(error) if error.is_invalid() => {
            if take_over(objects, live).await?.is_none() {
                // This empty patch changes nothing, but fails with a conflict if the object changed after it was read.
                let version = json!({"metadata": {"resourceVersion": live.resource_version()}});
                objects.merge(&manifest.name, &version).await?;
                return Err(error);
            }
            objects.apply(&manifest.name, &manifest.body, Mode::Write).await
        }
        applied => applied,
    }
}

/// Whether two objects are equal, except for the fields that the API server changes by itself.
fn has_same_content(one: &DynamicObject, other: &DynamicObject) -> bool {
    let [one, other] = [json!(one), json!(other)].map(|mut object| {
        object["status"] = Value::Null;
        for field in ["resourceVersion", "managedFields", "generation"] {
            object["metadata"][field] = Value::Null;
        }
        object
    });
    one == other
}
