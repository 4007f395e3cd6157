//! `restore`: creates a KvsStore from a backup, and waits until it is ready. The spec is copied from the store that was
//! backed up, or from the store that `--like` names.
//!
//! Invariants: no existing store is changed. The new store is running and managed, even if the old store is
//! hibernated or paused.

use serde_json::{Value, json};

use super::backup::State;
use crate::arguments::RestoreFlags;
use crate::cluster::{BACKUP, Cluster, Condition, STORE};
use crate::error::Error;
use crate::kubernetes::{ClusterError, StoreName};
use crate::output::Output;

/// Creates the store.
pub(super) async fn run(cluster: &Cluster, id: &StoreName, flags: &RestoreFlags, output: Output) -> Result<(), Error> {
    let (namespace, name, from) = (&id.namespace, &id.name, &flags.from);
    let backup = cluster.get(BACKUP, from).await?;
    if !matches!(State::of(&backup), State::Made | State::Found(_)) {
        let cause = format!(
            "backup {namespace}/{from} is not complete, and a store created from it would never start; `kubectl \
             --namespace {namespace} get kvsbackups` lists the complete backups"
        );
        return Err(ClusterError::WrongState(cause).into());
    }
    let backed_up = backup["spec"]["storeRef"]["name"].as_str().unwrap_or_default();
    let model = cluster.get(STORE, flags.like.as_deref().unwrap_or(backed_up)).await.map_err(|error| match error {
        ClusterError::NotFound { .. } if flags.like.is_none() => ClusterError::WrongState(format!(
            "the store {namespace}/{backed_up} that was backed up does not exist; copy the spec of another store \
             with --like STORE"
        )),
        error => error,
    })?;
    cluster.create(STORE, name, spec(&model, from)).await?;
    let mut object = json!({"store": id.to_string(), "backup": from, "done": false});
    let Some(limit) = flags.wait.limit() else {
        return output.report(&format!("{id} was created; `{}` shows its progress", id.plugin("status")), &object);
    };
    let (awaited, next) = (format!("{id} is ready with the data of backup {from}"), id.plugin("doctor"));
    cluster.wait_for(&awaited, limit, &next, async || Ok(Condition::ready(&cluster.get(STORE, name).await?))).await?;
    object["done"] = true.into();
    output.report(&awaited, &object)
}

/// Builds the spec of the new store from the spec of `model`.
fn spec(model: &Value, from: &str) -> Value {
    let mut spec = model["spec"].clone();
    if let Some(fields) = spec.as_object_mut() {
        fields.remove("desiredState");
        fields.remove("reconcilePolicy");
    }
    spec["bootstrap"] = json!({"backupRef": {"name": from}});
    spec
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_spec_is_copied_except_state_policy_and_bootstrap() {
        let model = json!({"spec": {
            "engine": "kvs", "desiredState": "Hibernated", "reconcilePolicy": "Paused",
            "bootstrap": {"backupRef": {"name": "older"}},
        }});
        let expected = json!({"engine": "kvs", "bootstrap": {"backupRef": {"name": "monday"}}});
        assert_eq!(spec(&model, "monday"), expected);
    }
}
