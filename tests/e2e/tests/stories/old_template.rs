//! Tests stores that still have the pod template of 0.9.0, whose pods mount the whole ConfigMap.

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::Pod;
use kube::{Api, ResourceExt as _};
use kvs_e2e::namespace::Namespace;
use kvs_e2e::runner::TestResult;
use kvs_e2e::store::{READY_LIMIT, Store};
use kvs_e2e::{Failure, NotYet, until};
use serde_json::json;

/// A single server reads `config.yaml`, and a shard reads `shard.yaml`.
pub(super) async fn pod_returns(namespace: Namespace) -> TestResult {
    for (name, shards) in [("single", "null"), ("shard", "1")] {
        let store = namespace.store(name);
        store.apply(&format!("{{shards: {shards}}}")).await?;
        store.ready().await?;
        store.set("order/1", "kept").await?;
        let first = give_old_template(&store).await?;

        namespace.kubectl(["delete", "pod", &store.pod_name()]).limit(READY_LIMIT).succeed().await?;
        let returned = store.replacement_pod(&first.uid().unwrap_or_default()).await?;
        store.ready().await?;
        assert!(mounts_whole_config_map(&returned), "a deleted pod keeps its template");
        assert_eq!(store.get("order/1").await?, "kept");

        recreate_stateful_set(&store).await?;
        assert_eq!(store.pod().await?.uid(), returned.uid(), "a new StatefulSet restarts no pod");

        store.apply(&format!("{{shards: {shards}, threadPool: {{strategy: rayon}}}}")).await?;
        let changed = store.replacement_pod(&returned.uid().unwrap_or_default()).await?;
        store.ready().await?;
        assert!(!mounts_whole_config_map(&changed), "a change brings the current template");
        assert_eq!(store.get("order/1").await?, "kept");
    }
    Ok(())
}

/// Takes from the StatefulSet what 0.10.0 has added to the template, and returns the ready pod with that template.
async fn give_old_template(store: &Store) -> Result<Pod, Failure> {
    let before = store.pod().await?.uid().unwrap_or_default();
    let pod = json!({
        "containers": [{"name": "kvs-server", "env": [{"name": "KVS_HAS_DATA", "$patch": "delete"}]}],
        "volumes": [{"name": "config", "configMap": {"items": null}}],
    });
    let annotations = json!({"kvs.aryavarth.io/template-hash": "of-an-old-operator"});
    let patch = json!({"metadata": {"annotations": annotations}, "spec": {"template": {"spec": pod}}}).to_string();

    // A reconcile that has read the StatefulSet before the patch takes the patch for a manual edit, and reverts it.
    until("the operator keeps the old template", READY_LIMIT, async || {
        if stateful_set(store).await?.annotations().contains_key("kvs.aryavarth.io/kept-for") {
            return Ok(());
        }
        store.namespace.kubectl(["patch", "statefulset", &store.name, "--patch", &patch]).succeed().await?;
        Err(NotYet("the StatefulSet has no record of its template".into()))
    })
    .await?;

    let pod = store.replacement_pod(&before).await?;
    store.ready().await?;
    Ok(pod)
}

/// Deletes the StatefulSet without its pod, and waits until the next one counts that pod as updated.
async fn recreate_stateful_set(store: &Store) -> TestResult {
    let before = stateful_set(store).await?.uid();
    let delete = store.namespace.kubectl(["delete", "statefulset", &store.name, "--cascade=orphan"]);
    delete.limit(READY_LIMIT).succeed().await?;

    until("a new StatefulSet has adopted the pod", READY_LIMIT, async || {
        let set = stateful_set(store).await?;
        let is_adopted = set.uid() != before && set.status.as_ref().and_then(|it| it.updated_replicas) == Some(1);
        if is_adopted { Ok(()) } else { Err(NotYet(format!("{:?}", set.status))) }
    })
    .await?;
    store.ready().await.map(drop)
}

async fn stateful_set(store: &Store) -> Result<StatefulSet, Failure> {
    let sets = Api::namespaced(store.namespace.cluster.client.clone(), &store.namespace.name);
    sets.get(&store.name).await.map_err(Failure::kubernetes("reading the StatefulSet"))
}

fn mounts_whole_config_map(pod: &Pod) -> bool {
    let volumes = pod.spec.iter().flat_map(|spec| spec.volumes.iter().flatten());
    volumes.filter_map(|volume| volume.config_map.as_ref()).any(|source| source.items.is_none())
}
