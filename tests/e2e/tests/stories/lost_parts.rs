//! Tests stores that lose some of their objects: each serves its data, or refuses. `kvs-operator/tests/lost_parts.rs` has
//! all pairs of losses.

use kvs_e2e::Failure;
use kvs_e2e::namespace::Namespace;
use kvs_e2e::page::{Page, Step};
use kvs_e2e::runner::TestResult;
use kvs_e2e::store::{READY_LIMIT, Store};
use kvs_e2e::terminal::Terminal;

use super::group::{wait_for_voters, with_three_members};
use super::incidents::{delete_with_namespace, store_with_one_key, wait_until_degraded};

/// The sections of docs/operator.md that these tests follow.
pub(super) const RETAINED: &str = "Start a store on retained volumes";
pub(super) const SET_ASIDE: &str = "Set a volume aside";

const DELETE_STORE: &str = "kubectl delete kvsstore orders --cascade=foreground";

/// A group is created again without its first PVC, and with a manifest that asks for one member. It shrinks only after
/// that member has the data. The PVCs of the removed members then start no store.
pub(super) async fn group_returns(namespace: Namespace) -> TestResult {
    let store = with_three_members(&namespace).await?;
    let terminal = Terminal::open(&store).await?;
    let lose_store_and_first_pvc = format!("{DELETE_STORE} && kubectl delete pvc data-orders-0");

    terminal.run(&lose_store_and_first_pvc).await?;
    store.apply("{}").await?;
    wait_for_voters(&store, 1).await?;
    assert_eq!(store.get("order").await?, "kept");
    let marks = terminal.run(r"kubectl get pvc --output 'jsonpath={..kvs\.aryavarth\.io/members}'").await?;
    assert_eq!(marks, "1 former former");

    terminal.run(&lose_store_and_first_pvc).await?;
    store.apply("{replicas: 3}").await?;
    let message = wait_until_degraded(&store, "VolumeNotEmpty").await?;
    assert!(message.contains("data-orders-1") && message.contains("#set-a-volume-aside"), "{message}");

    let volumes =
        [claim_field(&store, 1, ".spec.volumeName").await?, claim_field(&store, 2, ".spec.volumeName").await?];
    let set_aside = Page::read("docs/operator.md")?.take_section(SET_ASIDE)?;
    terminal.follow(&set_aside).await?;
    terminal.follow(&set_aside.with("data-orders-1", "data-orders-2")).await?;
    wait_for_voters(&store, 3).await?;
    assert_eq!(store.get("order").await?, "Key not found");
    for volume in volumes {
        terminal.run(&format!("kubectl wait --for=jsonpath={{.status.phase}}=Released pv/{volume}")).await?;
        delete_with_namespace(&namespace, &volume).await?;
    }
    Ok(())
}

/// A single server loses its StatefulSet and its PVC, and refuses until its KvsStore is created again.
pub(super) async fn single_server_refuses(namespace: Namespace) -> TestResult {
    let store = store_with_one_key(&namespace).await?;
    let terminal = Terminal::open(&store).await?;
    terminal.run("kubectl wait configmap/orders-config --for=jsonpath={.data.has-data}=true --timeout=60s").await?;

    terminal.run("kubectl delete pvc data-orders-0 --wait=false && kubectl delete statefulset orders").await?;
    let message = wait_until_degraded(&store, "ServerFailed").await?;
    assert!(message.contains("kubectl kvs restore") && message.contains("start empty"), "{message}");

    terminal.run(DELETE_STORE).await?;
    store.apply("{}").await?;
    store.ready().await?;
    assert_eq!(store.get("order/1").await?, "Key not found");
    Ok(())
}

/// A namespace is deleted, and its group returns with the steps of the document.
pub(super) async fn namespace_returns(namespace: Namespace) -> TestResult {
    let store = with_three_members(&namespace).await?;
    let class = claim_field(&store, 0, ".spec.storageClassName").await?;
    let mut volumes = Vec::new();
    for ordinal in 0..3 {
        let volume = claim_field(&store, ordinal, ".spec.volumeName").await?;
        let retain = r#"{"spec":{"persistentVolumeReclaimPolicy":"Retain"}}"#;
        namespace.kubectl(["patch", "persistentvolume", &volume, "--patch", retain]).succeed().await?;
        volumes.push(volume);
    }
    namespace.kubectl(["delete", "namespace", &namespace.name]).limit(READY_LIMIT).succeed().await?;

    let namespace = Namespace::create(namespace.cluster, namespace.name).await?;
    let terminal = Terminal::open(&store).await?;
    let page = Page::read("docs/operator.md")?.take_section(RETAINED)?.with("CLASS", &class).with("CAPACITY", "64Mi");
    let [Step::Command(list), Step::Command(release), Step::Manifest(claim), Step::Manifest(manifest)] =
        &page.steps()[..]
    else {
        panic!("the section has two commands and two manifests")
    };
    let listed = terminal.run(list).await?;
    for (ordinal, volume) in volumes.iter().enumerate() {
        let name = format!("data-orders-{ordinal}");
        assert!(listed.lines().any(|line| line.contains(volume) && line.contains(&name)), "{listed}");
        terminal.run(&release.replace("VOLUME", volume)).await?;
        namespace.apply(claim.replace("VOLUME", volume).replace("data-orders-0", &name)).await?;
    }
    namespace.apply(manifest).await?;

    wait_for_voters(&store, 3).await?;
    assert_eq!(store.get("order").await?, "kept");
    for volume in volumes {
        delete_with_namespace(&namespace, &volume).await?;
    }
    Ok(())
}

async fn claim_field(store: &Store, ordinal: u8, path: &str) -> Result<String, Failure> {
    let (claim, output) = (format!("pvc/data-orders-{ordinal}"), format!("--output=jsonpath={{{path}}}"));
    store.namespace.kubectl(["get", &claim, &output]).succeed().await
}
