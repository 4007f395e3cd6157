//! `restore`: creates a KvsStore from a KvsBackup, a directory or an archive on a PVC or in a bucket, and waits until
//! it is ready. The spec is copied from the store that `--like` names, or else from the store of the KvsBackup.
//!
//! Invariants: no existing store is changed. The new store is running and managed, even if the old store is
//! hibernated or paused.

use kvs_objects::Source;
use kvs_objects::archive::time::Zone;
use kvs_resources::names;
use serde_json::{Value, json};

use super::backup::State;
use super::backups::Reader;
use super::progress::RestoreProgress;
use super::source::{Data, Request};
use super::target::Target;
use crate::arguments::RestoreFlags;
use crate::cluster::{ClusterError, StoreName};
use crate::connection::api_server::{Cluster, STORE, StoreObject};
use crate::error::Error;
use crate::output::{Output, print_info};

/// The fields that a copy of a spec must not have, as `(path of the parent, name)`. They describe the state or the
/// owner of the original store, its volumes, its archive, or a port that only one Service can have.
const NOT_COPIED: [(&str, &str); 6] = [
    ("", "archive"),
    ("", "shardOf"),
    ("", "desiredState"),
    ("", "reconcilePolicy"),
    ("/storage", "movedFromNamespace"),
    ("/service", "nodePort"),
];

/// The store to create.
struct NewStore {
    /// Describes its data.
    from: String,
    /// The store whose settings it gets; may be missing.
    model: StoreObject,
    spec: Value,
}

/// Creates the store.
pub(super) async fn run(cluster: &Cluster, id: &StoreName, flags: &RestoreFlags, output: Output) -> Result<(), Error> {
    if flags.yes {
        return Err(Error::Usage("--yes goes with --in-place, --key, --prefix or --db".into()));
    }
    if cluster.store(&id.name).await.is_ok() {
        let cause = format!(
            "{id} exists; add --in-place to replace its data, --key or --prefix to restore some keys, or give the new store another name"
        );
        return Err(ClusterError::WrongState(cause).into());
    }
    let request = Request::of_restore(flags)?;
    // The new store chooses a backup itself, so only a point needs a Job.
    let NewStore { from, model, mut spec } = match (request.source, request.backup) {
        (Source::Point(_), _) => of_archive(cluster, id, &request, flags).await?,
        (_, Some(from)) => of_backup(cluster, from, flags).await?,
        (_, None) => of_target(cluster, &id.name, flags).await?,
    };
    if let Some(size) = &flags.size {
        spec["storage"]["size"] = size.as_str().into();
    }
    cluster.create(STORE, &id.name, model.user_metadata(), spec).await?;
    if !model.spec.names_its_clients() {
        print_info(&format!("clients of {id} need the token in the Secret {}", names::token_secret(&id.name)));
    }
    let mut object = json!({"store": id.to_string(), "backup": from, "done": false});
    let Some(limit) = flags.wait.limit() else {
        return output.report(&format!("{id} was created; `{}` shows its progress", id.plugin("status")), &object);
    };
    let backup = match request.source {
        Source::Newest => "the newest backup in",
        Source::Point(_) => "the archive in",
        Source::Backup => "backup",
    };
    let (awaited, next) = (format!("{id} is ready with the data of {backup} {from}"), id.plugin("doctor"));
    let progress = RestoreProgress::default();
    let poll = async || {
        let store = cluster.store(&id.name).await?;
        if store.ready().is_err() {
            progress.follow_store(cluster, &cluster.pods(&store.selector()).await.unwrap_or_default()).await;
        }
        Ok(store.ready())
    };
    cluster.wait_for(&awaited, limit, &next, poll).await?;
    object["done"] = true.into();
    output.report(&awaited, &object)
}

/// Describes a store that starts from a point of an archive.
async fn of_archive(
    cluster: &Cluster,
    id: &StoreName,
    request: &Request<'_>,
    flags: &RestoreFlags,
) -> Result<NewStore, Error> {
    let model = match &flags.like {
        Some(like) => cluster.store(like).await?,
        None => StoreObject::missing(""),
    };
    let owner = StoreName { name: flags.like.clone().unwrap_or_else(|| id.name.clone()), ..id.clone() };
    let reader = Reader { cluster, store: &model, image: None, limit: flags.wait.limit_of_a_step() };
    let Data { target, bootstrap, listed, point, .. } = Data::find(&reader, &owner, request).await?;
    let mut spec = spec(&model, bootstrap);
    if let Some(count) = listed.shard_count().filter(|_| model.spec.shards.is_none()) {
        spec["shards"] = count.into();
    }
    let time = point.map_or(listed.completed, |point| point.describe(&Zone::local()));
    Ok(NewStore { from: format!("{} as of {time}", target.describe()), model, spec })
}

/// Describes a store that starts from a directory.
async fn of_target(cluster: &Cluster, name: &str, flags: &RestoreFlags) -> Result<NewStore, Error> {
    let target = Target::of_flags(&flags.target)?.filter(|target| flags.newest || target.path().is_some());
    let target = target.ok_or_else(|| {
        let advice =
            "name the backup with --from BACKUP, or with --claim or --bucket and either --path DIR or --newest";
        Error::Usage(advice.to_owned())
    })?;
    let target = target.at(target.path().or(flags.like.as_deref()).unwrap_or(name));
    let mut bootstrap = target.to_spec();
    if flags.newest {
        bootstrap["newest"] = true.into();
    }
    if let Some(store) = &flags.from_store {
        bootstrap["fromStore"] = store.as_str().into();
    }
    let model = match &flags.like {
        Some(like) => cluster.store(like).await?,
        None => StoreObject::missing(""),
    };
    Ok(NewStore { from: target.describe(), spec: spec(&model, bootstrap), model })
}

/// Describes a store that starts from the KvsBackup `from`.
async fn of_backup(cluster: &Cluster, from: &str, flags: &RestoreFlags) -> Result<NewStore, Error> {
    let namespace = &cluster.namespace;
    let backup = cluster.backup(from).await?;
    if !matches!(State::of(&backup), State::Made | State::Found(_)) {
        let cause = format!(
            "backup {namespace}/{from} is not complete, and a store created from it would never start; `kubectl \
             --namespace {namespace} get kvsbackups` lists the complete backups"
        );
        return Err(ClusterError::WrongState(cause).into());
    }
    let backed_up = &backup.spec.store_ref.name;
    let model = cluster.store(flags.like.as_deref().unwrap_or(backed_up)).await.or_else(|error| match error {
        ClusterError::NotFound { .. } if flags.like.is_none() && flags.size.is_some() => {
            Ok(StoreObject::missing(backed_up))
        }
        ClusterError::NotFound { .. } if flags.like.is_none() => Err(ClusterError::WrongState(format!(
            "the store {namespace}/{backed_up} that was backed up does not exist; copy the spec of another store \
             with --like STORE, or take the default spec, which has one member and a generated token, with --size SIZE"
        ))),
        error => Err(error),
    })?;
    Ok(NewStore { from: from.to_owned(), spec: spec(&model, json!({"backupRef": {"name": from}})), model })
}

/// Builds the spec of a new store from the spec of `model`. If `model` is missing, all other fields get their defaults.
pub(super) fn spec(model: &StoreObject, bootstrap: Value) -> Value {
    let mut spec = model.json()["spec"].clone();
    for (parent, name) in NOT_COPIED {
        if let Some(fields) = spec.pointer_mut(parent).and_then(Value::as_object_mut) {
            fields.remove(name);
        }
    }
    // The backup of a store that has grown needs the grown size.
    if model.spec.storage.grow_up_to.is_some()
        && let Some(storage) = &model.status.storage
    {
        spec["storage"]["size"] = storage.requested.as_str().into();
    }
    spec["bootstrap"] = bootstrap;
    spec
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_spec_is_copied_except_state_policy_node_port_and_bootstrap() {
        let model = json!({"spec": {
            "archive": {"restoreIfEmpty": true}, "newField": 1,
            "engine": "kvs", "desiredState": "Hibernated", "reconcilePolicy": "Paused",
            "bootstrap": {"backupRef": {"name": "older"}}, "service": {"type": "NodePort", "nodePort": 30400},
        }});
        let bootstrap = json!({"backupRef": {"name": "monday"}});
        let expected = json!({"engine": "kvs", "newField": 1, "bootstrap": bootstrap, "service": {"type": "NodePort"}});
        assert_eq!(spec(&StoreObject::new(model), bootstrap), expected);
    }

    #[test]
    fn the_copy_of_a_grown_store_starts_with_the_grown_size() {
        let model = json!({"spec": {"storage": {"size": "1Gi", "growUpTo": "50Gi"}}, "status": {"storage": {"requested": "27Gi"}}});
        assert_eq!(spec(&StoreObject::new(model), json!({}))["storage"], json!({"size": "27Gi", "growUpTo": "50Gi"}));
    }
}
