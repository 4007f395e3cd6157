//! Tests `kubectl kvs replace-volumes`. The tests that cordon or delete nodes run alone.

use std::rc::Rc;
use std::time::Duration;

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::Api;
use kube::api::ListParams;
use kvs_e2e::cluster::{Helm, OPERATOR_NAMESPACE};
use kvs_e2e::namespace::Namespace;
use kvs_e2e::page::Page;
use kvs_e2e::process::{Background, Program};
use kvs_e2e::runner::TestResult;
use kvs_e2e::server_process::ServerProcess;
use kvs_e2e::store::{READY_LIMIT, Store};
use kvs_e2e::terminal::Terminal;
use kvs_e2e::{Failure, NotYet, until};
use serde_json::{Value, json};

use crate::access::wait_for_reason;
use crate::buckets;
use crate::doctor::plugin;
use crate::group::{first_with_role, members, wait_for_voters, with_three_members};
use crate::incidents::wait_until_degraded;
use crate::shards::settle;

/// The time limit for the replacement of all volumes.
const REPLACE_LIMIT: Duration = Duration::from_secs(400);

/// The volumes change their class, size and node under a queue and a counter. Two PVCs are never gone at once.
pub(super) async fn are_replaced_under_load(namespace: Namespace) -> TestResult {
    let store = namespace.store("orders");
    let working = get(&store, "storageclass/local", ".provisioner").await?;
    for (name, provisioner) in [("encrypted", working.as_str()), ("broken", "kvs.aryavarth.io/none")] {
        let class = json!({
            "apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": name},
            "provisioner": provisioner, "volumeBindingMode": "WaitForFirstConsumer",
        });
        namespace.apply(class.to_string()).await?;
    }
    store.apply("{replicas: 3, storage: {size: 256Mi, retentionPolicy: {whenDeleted: Delete}}}").await?;
    wait_for_voters(&store, 3).await?;
    let result = tokio::select! {
        result = Box::pin(change_volumes(&store)) => result,
        result = watch_claims(&store) => result,
    };
    namespace.kubectl(["uncordon", "--selector=kubernetes.io/hostname"]).succeed().await?;
    namespace.kubectl(["delete", "storageclass", "encrypted", "broken"]).succeed().await?;
    result
}

async fn change_volumes(store: &Store) -> TestResult {
    let page = Page::read("docs/operator.md")?.take_section("Replace the volumes")?.with("20Gi", "256Mi");
    let [patch, replace_all, replace_one] = &page.block_commands()[..] else { panic!("{page:?}") };
    let (terminal, load) = (Terminal::open(store).await?, start_load(store).await?);
    make_mistakes(store).await?;
    terminal.run(patch).await?;
    let user = || terminal.command(replace_all).limit(REPLACE_LIMIT).succeed();
    tokio::try_join!(user(), user())?;
    assert_eq!(get(store, "pvc", "..storageClassName").await?, "encrypted encrypted encrypted");
    // Only the versions of the PVCs keep these two commands apart.
    let user = |member| replace(store, &["--yes", "--member", member]).succeed();
    tokio::try_join!(user("0"), user("2"))?;
    eprintln!("    another class, with two users at once: {}", load.finish().await?.trim());

    let load = start_load(store).await?;
    set_storage(store, json!({"size": "128Mi", "growUpTo": "192Mi"})).await?;
    interrupt_each_step(store, &terminal).await?;
    assert_eq!(get(store, "pvc", "..capacity.storage").await?, "128Mi 128Mi 128Mi");

    let node = get(store, "pod/orders-1", ".spec.nodeName").await?;
    terminal.run(&format!("kubectl cordon {node} && kubectl delete pod orders-1")).await?;
    wait_until_degraded(store, "Unschedulable").await?;
    let refusal = replace(store, &["--yes", "--member=2", "--wait=5"]).fail().await?.stderr;
    assert!(refusal.contains("orders-1: its pod is not ready") && !refusal.contains("deleted"), "{refusal}");
    let report = plugin(store, "doctor", &["orders"]).fail().await?.stdout;
    assert!(report.contains("replace-volumes orders") && report.contains("--member 1"), "{report}");
    terminal.run(replace_one).await?;
    assert_ne!(get(store, "pod/orders-1", ".spec.nodeName").await?, node);
    store.ready().await?;
    eprintln!("    half the size, with kills and a closed node: {}", load.finish().await?.trim());
    assert_eq!(get(store, "pvc", "..ownerReferences[0].kind").await?, "StatefulSet StatefulSet StatefulSet");
    Ok(())
}

/// Ends with one member whose PVC gets no volume.
async fn make_mistakes(store: &Store) -> TestResult {
    let before = get(store, "pvc,pods", "..metadata.uid").await?;
    for (storage, cause) in [
        (json!({"size": "16Mi"}), " 1 MiB of data do not fit"),
        (json!({"size": "256Mi", "storageClassName": "encrpyted"}), "encrpyted does not exist"),
    ] {
        set_storage(store, storage).await?;
        let refusal = replace(store, &["--yes"]).fail().await?.stderr;
        assert!(refusal.contains(cause), "{refusal}");
    }
    set_storage(store, json!({"storageClassName": "broken"})).await?;
    wait_for_reason(store, "ConfigurationWarning", "VolumesDiffer").await?;
    assert!(replace(store, &[]).fail().await?.stdout.contains("256Mi of class local -> 256Mi of class broken"));
    assert!(plugin(store, "doctor", &["orders"]).fail().await?.stdout.contains("next: kubectl kvs replace-volumes"));
    assert_eq!(get(store, "pvc,pods", "..metadata.uid").await?, before);
    let _command = replace(store, &["--yes"]).start()?;
    until("a PVC has the broken class", READY_LIMIT, async || {
        let classes = get(store, "pvc", "..storageClassName").await?;
        if classes.contains("broken") { Ok(()) } else { Err(NotYet(classes)) }
    })
    .await
}

/// Kills the command after each of its deletions. While the first member has no data, kills the leader too.
async fn interrupt_each_step(store: &Store, terminal: &Terminal) -> TestResult {
    let leader = store.pods().get(&first_with_role(store, "Leader").await?).await;
    let mut leader = Some(ServerProcess::of(&leader.map_err(Failure::kubernetes("reading the leader's pod"))?)?);
    let mut deleted_sets = 0;
    loop {
        let mut command = terminal.command("exec kubectl-kvs replace-volumes orders --yes 2>&1").start()?;
        let mut line = String::new();
        while !line.contains("deleted ") {
            line = command.next_line().await?;
            if line.starts_with("ok: ") {
                assert_eq!(deleted_sets, 1, "the StatefulSet must return with the new template");
                return Ok(());
            }
        }
        drop(command);
        deleted_sets += u32::from(line.contains("deleted StatefulSet"));
        eprintln!("    killed after: {line}");
        leader.take_if(|_| line.contains("deleted Pod")).map_or(Ok(()), |leader| leader.kill())?;
    }
}

/// Fails when two members are without a volume, and runs until then.
async fn watch_claims(store: &Store) -> TestResult {
    let api = Api::<PersistentVolumeClaim>::namespaced(store.namespace.cluster.client.clone(), &store.namespace.name);
    loop {
        let claims = api.list(&ListParams::default()).await.map_err(Failure::kubernetes("listing the PVCs"))?;
        let staying = claims.iter().filter(|claim| claim.metadata.deletion_timestamp.is_none());
        if staying.filter_map(|claim| claim.spec.as_ref()?.volume_name.as_ref()).count() < 2 {
            return Err(Failure::Unexpected(format!("two PVCs are gone: {claims:?}")));
        }
        tokio::time::sleep(Duration::from_millis(300)).await;
    }
}

/// A node is lost with its local volume, and its Node is deleted. The command that the store names brings the member back.
pub(super) async fn node_is_deleted(namespace: Namespace) -> TestResult {
    // The tests before this one uninstall the operator.
    let cluster = namespace.cluster;
    cluster.purge().await?;
    Namespace::create(Rc::clone(&cluster), OPERATOR_NAMESPACE.to_owned()).await?;
    cluster.install_operator(Helm::Four).await?;
    let store = with_three_members(&Namespace::create(Rc::clone(&cluster), namespace.name).await?).await?;
    let (node, claims) = (get(&store, "pod/orders-0", ".spec.nodeName").await?, get(&store, "pvc", "..uid").await?);
    cluster.link("cut", &node).succeed().await?;
    store.namespace.kubectl(["delete", "node", &node]).succeed().await?;
    // Kubernetes deletes the pods of a missing Node after about a minute.
    let advice = until("the store names the command", 2 * READY_LIMIT, async || {
        let message = get(&store, "kvsstore/orders", ".status.conditions[?(@.type=='Degraded')].message").await?;
        message.find("kubectl kvs replace-volumes").map(|start| message[start..].to_owned()).ok_or(NotYet(message))
    })
    .await?;
    assert_eq!(get(&store, "pvc", "..uid").await?, claims, "the operator deletes no PVC");
    store.set("later", "kept").await?;
    Terminal::open(&store).await?.run(&format!("{advice} --yes")).await?;
    wait_for_voters(&store, 3).await?;
    assert_eq!([store.get("order").await?, store.get("later").await?], ["kept"; 2]);
    Ok(())
}

/// A restored store gets a new first PVC. It is then created again, and starts without its backup.
pub(super) async fn keep_the_mark_of_a_restore(namespace: Namespace) -> TestResult {
    buckets::namespace_is_rebuilt(namespace.clone()).await?;
    let store = namespace.store("orders");
    replace(&store, &["--yes", "--member=0"]).succeed().await?;
    let spec = store.read().await?.data["spec"].to_string();
    namespace.kubectl(["delete", "kvsstore/orders", "--cascade=foreground"]).limit(READY_LIMIT).succeed().await?;
    store.apply(&spec).await?;
    wait_for_voters(&store, 3).await?;
    assert_eq!(store.get("order").await?, "kept");
    Ok(())
}

/// One command covers all shards.
pub(super) async fn are_replaced_in_all_shards(namespace: Namespace) -> TestResult {
    let store = namespace.store("orders");
    store.apply("{replicas: 3, shards: 2, storage: {size: 128Mi}}").await?;
    settle(&store, 2).await?;
    for key in ["a", "b"] {
        store.set(key, "kept").await?;
    }
    set_storage(&store, json!({"size": "96Mi"})).await?;
    replace(&store, &["--yes"]).succeed().await?;
    assert_eq!(get(&store, "pvc", "..capacity.storage").await?, ["96Mi"; 6].join(" "));
    assert_eq!([store.get("a").await?, store.get("b").await?], ["kept"; 2]);
    Ok(())
}

fn replace(store: &Store, flags: &[&str]) -> Program {
    plugin(store, "replace-volumes", &["orders"]).args(flags).limit(REPLACE_LIMIT)
}

async fn get(store: &Store, objects: &str, path: &str) -> Result<String, Failure> {
    store.namespace.kubectl(["get", objects, &format!("--output=jsonpath={{{path}}}")]).succeed().await
}

async fn set_storage(store: &Store, storage: Value) -> TestResult {
    let patch = json!({"spec": {"storage": storage}}).to_string();
    store.namespace.kubectl(["patch", "kvsstore/orders", "--type=merge", "--patch", &patch]).succeed().await.map(drop)
}

/// Starts the client in the network namespace of a node, from which it reaches the Service.
async fn start_load(store: &Store) -> Result<Background, Failure> {
    let (cluster, address) = (&store.namespace.cluster, get(store, "service/orders", ".spec.clusterIP").await?);
    let network = cluster.network_of(members(store).await?[1]["node"].as_str().unwrap_or_default());
    let line = format!("exec nsenter --net={network} node tests/clients/node/queue_and_counter.js {address}");
    let program = cluster.shell(&line).env_var("NODE_PATH", cluster.settings.tools.join("clients/node/node_modules"));
    let mut load = program.limit(READY_LIMIT).start()?;
    load.next_line().await?;
    Ok(load)
}
