//! `Change`: implements `hibernate`, `resume`, `pause` and `unpause`. Each command sets one field of the store's spec
//! and waits for one condition.
//!
//! Invariants: if the field already has the requested value, the store is not patched. The command ignores conditions
//! that describe an older spec.

use kvs_resources::crd::ConditionType;
use kvs_resources::reasons;
use serde_json::json;

use super::shards;
use crate::arguments::ChangeFlags;
use crate::cluster::StoreName;
use crate::connection::api_server::{Cluster, StoreObject};
use crate::error::Error;
use crate::escape;
use crate::output::{Output, print_info};

/// One of the four commands.
pub(super) struct Change {
    /// The message to print when `condition` is met.
    done: &'static str,
    /// The name of the spec field. The command sets the field to `value`. An unset field counts as `default`.
    field: &'static str,
    value: &'static str,
    default: &'static str,
    /// The condition that shows completion: its type, its status and, if it matters, its reason.
    condition: (ConditionType, bool, Option<&'static str>),
}

pub(super) const HIBERNATE: Change = Change {
    done: "is hibernated: no member runs, and the data is kept",
    field: "desiredState",
    value: "Hibernated",
    default: "Running",
    condition: (ConditionType::Available, false, Some(reasons::HIBERNATED)),
};
pub(super) const RESUME: Change = Change {
    done: "is running and ready",
    field: "desiredState",
    value: "Running",
    default: "Running",
    condition: (ConditionType::Ready, true, None),
};
pub(super) const PAUSE: Change = Change {
    done: "is paused: the operator changes nothing until `kubectl kvs unpause`",
    field: "reconcilePolicy",
    value: "Paused",
    default: "Managed",
    condition: (ConditionType::Paused, true, None),
};
pub(super) const UNPAUSE: Change = Change {
    done: "is managed by the operator again",
    field: "reconcilePolicy",
    value: "Managed",
    default: "Managed",
    condition: (ConditionType::Paused, false, Some(reasons::MANAGED)),
};

impl Change {
    /// Sets the field and waits for the condition.
    pub(super) async fn run(
        &self,
        cluster: &Cluster,
        id: &StoreName,
        flags: &ChangeFlags,
        output: Output,
    ) -> Result<(), Error> {
        let (Self { done, field, value, .. }, name) = (self, &id.name);
        let mut store = cluster.store(name).await?;
        shards::require_whole(&store, id)?;
        let is_new = !self.is_in_spec(&store);
        if is_new {
            store = cluster.patch_store(name, &json!({"spec": {*field: value}})).await?;
        }
        let object =
            |is_done: bool| json!({"store": id.to_string(), *field: value, "changed": is_new, "done": is_done});
        let Some(limit) = flags.wait.limit() else {
            let is_done = self.is_done(&store).is_ok();
            let text = if is_done { format!("{id} {done}") } else { format!("{id}: {field} is {value} now") };
            return output.report(&text, &object(is_done));
        };
        let (awaited, next) = (format!("{id} {done}"), id.plugin("status"));
        let poll = async || {
            let store = cluster.store(name).await?;
            Ok(self.is_done(&store).map(|()| store))
        };
        let store = cluster.wait_for(&awaited, limit, &next, poll).await?;
        let mut object = object(true);
        if let Some(warning) = unarchived_writes(&store) {
            print_info(&escape::line(&format!("warning: {warning}")));
            object["warning"] = warning.into();
        }
        output.report(&format!("{awaited}{}", if is_new { "" } else { " (unchanged)" }), &object)
    }

    fn is_in_spec(&self, store: &StoreObject) -> bool {
        store.json()["spec"][self.field].as_str().unwrap_or(self.default) == self.value
    }

    /// Checks the condition. If it does not hold yet, returns the operator's explanation.
    fn is_done(&self, store: &StoreObject) -> Result<(), String> {
        let (name, holds, reason) = self.condition;
        let found = store.current(name)?;
        if found.holds == holds && reason.is_none_or(|reason| found.reason == reason) {
            return Ok(());
        }
        // The message of the Ready condition says what to do.
        Err(store.current(ConditionType::Ready).unwrap_or(found).summary())
    }
}

/// What the archive of a hibernated store lacks.
fn unarchived_writes(store: &StoreObject) -> Option<String> {
    let late = store.condition(reasons::ARCHIVING).filter(|found| found.reason == reasons::ARCHIVE_LATE)?;
    store.wants_hibernation().then(|| format!("the archive is not current: {}", late.message))
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    fn store(spec: &Value, generation: i64, condition: (&str, &str, &str)) -> StoreObject {
        let (name, status, reason) = condition;
        StoreObject::example(json!({
            "metadata": {"name": "orders", "generation": generation}, "spec": spec,
            "status": {"conditions": [
                {"type": name, "status": status, "reason": reason, "message": "words", "observedGeneration": 3},
                {"type": "Ready", "status": "False", "reason": reason, "message": "words", "observedGeneration": 3},
            ]},
        }))
    }

    #[test]
    fn a_field_that_is_absent_has_its_default() {
        assert!(
            RESUME.is_in_spec(&StoreObject::new(json!({"spec": {}})))
                && UNPAUSE.is_in_spec(&StoreObject::new(json!({})))
        );
        assert!(!HIBERNATE.is_in_spec(&StoreObject::new(json!({"spec": {}}))));
        assert!(PAUSE.is_in_spec(&StoreObject::new(json!({"spec": {"reconcilePolicy": "Paused"}}))));
    }

    #[test]
    fn only_a_condition_of_the_current_generation_completes_a_change() {
        let hibernated_store = ("Available", "False", "Hibernated");
        assert_eq!(HIBERNATE.is_done(&store(&json!({}), 3, hibernated_store)), Ok(()));
        assert!(HIBERNATE.is_done(&store(&json!({}), 4, hibernated_store)).is_err());
        let ending = ("Available", "False", "Hibernating");
        assert_eq!(HIBERNATE.is_done(&store(&json!({}), 3, ending)), Err("Hibernating: words".into()));
        assert!(HIBERNATE.is_done(&StoreObject::new(json!({}))).unwrap_err().contains("kvs-operator"));
        assert_eq!(UNPAUSE.is_done(&store(&json!({}), 3, ("Paused", "False", "Managed"))), Ok(()));
        assert_eq!(PAUSE.is_done(&store(&json!({}), 3, ("Paused", "True", "ReconcilePolicyPaused"))), Ok(()));
    }
}
