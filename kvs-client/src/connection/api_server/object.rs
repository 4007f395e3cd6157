//! Defines `Object`: a KvsStore, a KvsBackup or a KvsBackupSchedule as the API server has returned it.
//!
//! Invariants: the CRD may be older or newer than this program, so reading an object never fails. The JSON keeps the
//! fields that the types lack, and every copy of a spec is made from the JSON.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kvs_resources::crd::{
    ConditionType, DesiredState, KvsBackupScheduleSpec, KvsBackupScheduleStatus, KvsBackupSpec, KvsBackupStatus,
    KvsStoreSpec, KvsStoreStatus, ReconcilePolicy, Warning,
};
use kvs_resources::names;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::condition::{Condition, ConditionName};

/// The largest valid `spec.replicas`.
const MAX_MEMBERS: u64 = 5;

pub(crate) type StoreObject = Object<KvsStoreSpec, KvsStoreStatus>;
pub(crate) type BackupObject = Object<KvsBackupSpec, KvsBackupStatus>;
pub(crate) type ScheduleObject = Object<KvsBackupScheduleSpec, KvsBackupScheduleStatus>;

/// A custom resource.
#[derive(Debug, Clone)]
pub(crate) struct Object<Spec, Status> {
    pub(crate) metadata: ObjectMeta,
    pub(crate) spec: Spec,
    /// Empty until the operator has written it.
    pub(crate) status: Status,
    json: Value,
    unreadable: Vec<String>,
}

impl<Spec, Status> Object<Spec, Status>
where
    Spec: Default + Serialize + DeserializeOwned,
    Status: Default + Serialize + DeserializeOwned,
{
    pub(crate) fn new(json: Value) -> Self {
        let (metadata, _) = read_fields(&json["metadata"]);
        let (spec, unreadable) = read_fields(&json["spec"]);
        let (status, _) = read_fields(&json["status"]);
        Self { metadata, spec, status, json, unreadable }
    }

    /// Stands for an object that does not exist.
    pub(crate) fn missing(name: &str) -> Self {
        let mut object = Self::new(Value::Null);
        object.metadata.name = Some(name.to_owned());
        object
    }

    /// Like [`Self::new`], for JSON whose conditions may lack their time.
    #[cfg(test)]
    pub(crate) fn example(mut json: Value) -> Self {
        for condition in json.pointer_mut("/status/conditions").and_then(Value::as_array_mut).into_iter().flatten() {
            if condition["lastTransitionTime"].is_null() {
                condition["lastTransitionTime"] = "2026-03-01T11:58:00Z".into();
            }
        }
        Self::new(json)
    }

    /// Sets the field at a path such as `spec.auth`.
    #[cfg(test)]
    pub(crate) fn set(&mut self, path: &str, value: impl Serialize) {
        let mut changed = self.json.clone();
        *path.split('.').fold(&mut changed, |parent, name| &mut parent[name]) = json(value);
        *self = Self::example(changed);
    }
}

impl<Spec, Status> Object<Spec, Status> {
    pub(crate) fn exists(&self) -> bool {
        !self.json.is_null()
    }

    pub(crate) fn name(&self) -> &str {
        self.metadata.name.as_deref().unwrap_or_default()
    }

    /// The whole object, to print it or to copy a part of it.
    pub(crate) fn json(&self) -> &Value {
        &self.json
    }

    /// The fields of the spec that have a value of a newer version. In `spec`, they have their defaults.
    pub(crate) fn unreadable(&self) -> &[String] {
        &self.unreadable
    }
}

impl BackupObject {
    pub(crate) fn condition(&self, name: &'static str) -> Option<Condition> {
        Condition::find(&self.status.conditions, name, self.metadata.generation)
    }
}

impl StoreObject {
    pub(crate) fn condition(&self, name: impl ConditionName) -> Option<Condition> {
        Condition::find(&self.status.conditions, name.text(), self.metadata.generation)
    }

    /// Whether a condition is True.
    pub(crate) fn has(&self, name: impl ConditionName) -> bool {
        self.condition(name).is_some_and(|found| found.holds)
    }

    pub(crate) fn has_reason(&self, name: impl ConditionName, reason: &str) -> bool {
        self.condition(name).is_some_and(|found| found.reason == reason)
    }

    /// Finds a condition. If it is missing or describes an older spec, returns what the operator has not done yet.
    pub(crate) fn current(&self, name: impl ConditionName) -> Result<Condition, String> {
        match self.condition(name) {
            None => Err("the operator has not reported about it yet (is kvs-operator running?)".to_owned()),
            Some(found) if !found.is_current => Err("the operator has not processed the last change yet".to_owned()),
            Some(found) => Ok(found),
        }
    }

    /// Returns the Ready condition if the store is ready. Otherwise returns the operator's explanation.
    pub(crate) fn ready(&self) -> Result<Condition, String> {
        let ready = self.current(ConditionType::Ready)?;
        if ready.holds { Ok(ready) } else { Err(ready.summary()) }
    }

    /// The warnings about the spec.
    pub(crate) fn warnings(&self) -> Vec<Warning> {
        self.status.warnings.clone().unwrap_or_default()
    }

    pub(crate) fn warning(&self, reason: &str) -> Option<Warning> {
        self.warnings().into_iter().find(|warning| warning.reason == reason)
    }

    pub(crate) fn wants_hibernation(&self) -> bool {
        self.spec.desired_state == DesiredState::Hibernated
    }

    pub(crate) fn is_paused(&self) -> bool {
        self.spec.reconcile_policy == ReconcilePolicy::Paused
    }

    /// The label selector for the members' pods.
    pub(crate) fn selector(&self) -> String {
        let reported = self.status.selector.clone().filter(|selector| !selector.is_empty());
        reported.unwrap_or_else(|| names::selector(self.name()))
    }

    /// The number of members, including those that are being added or removed; at least 1.
    pub(crate) fn member_count(&self) -> u64 {
        let wanted = u64::try_from(self.spec.replicas).unwrap_or(1);
        wanted.clamp(1, MAX_MEMBERS).max(self.status.members.len() as u64)
    }

    /// The user's labels and annotations for an object that a command creates. It gets the labels of the pods too,
    /// because a label policy often covers more than pods.
    pub(crate) fn user_metadata(&self) -> ObjectMeta {
        let common = self.spec.common_metadata.clone().unwrap_or_default();
        let of_pods = self.spec.pod_template.as_ref().and_then(|template| template.metadata.clone()?.labels);
        let labels = BTreeMap::from_iter([common.labels, of_pods].into_iter().flatten().flatten());
        let labels = (!labels.is_empty()).then_some(labels);
        ObjectMeta { labels, annotations: common.annotations, ..ObjectMeta::default() }
    }
}

/// An object as plain JSON.
pub(crate) fn json(object: impl Serialize) -> Value {
    serde_json::to_value(object).expect("objects of an API server are JSON")
}

/// Reads a struct. A field that can't be read keeps its default; the names of such fields are returned too.
fn read_fields<T: Default + Serialize + DeserializeOwned>(fields: &Value) -> (T, Vec<String>) {
    if let Ok(whole) = T::deserialize(fields) {
        return (whole, Vec::new());
    }
    let mut readable = json(T::default());
    let mut unreadable = Vec::new();
    for (name, value) in fields.as_object().into_iter().flatten() {
        let mut extended = readable.clone();
        extended[name] = value.clone();
        match T::deserialize(&extended) {
            Ok(_) => readable = extended,
            Err(_) => unreadable.push(name.clone()),
        }
    }
    (T::deserialize(readable).unwrap_or_default(), unreadable)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_store_of_a_newer_version_is_read_as_far_as_possible() {
        let store = StoreObject::example(json!({
            "spec": {"replicas": 3, "newField": 1, "userIds": "NewValue"},
            "status": {"newField": 1, "conditions": [{"type": "Degraded", "status": "True", "reason": "NewReason"}]},
        }));
        assert_eq!((store.member_count(), store.unreadable()), (3, &["userIds".to_owned()][..]));
        assert!(store.has_reason(ConditionType::Degraded, "NewReason"));
    }

    #[test]
    fn the_pod_selector_comes_from_the_status_or_the_default_labels() {
        assert_eq!(StoreObject::new(json!({"status": {"selector": "a=b"}})).selector(), "a=b");
        assert!(StoreObject::missing("orders").selector().contains("app.kubernetes.io/instance=orders"));
    }
}
