//! Tests the faults of a store with several members: the status and `doctor` must name each one, and the command that
//! they advise must repair it.

use kvs_e2e::namespace::Namespace;
use kvs_e2e::runner::TestResult;
use kvs_e2e::store::{READY_LIMIT, Store, condition};
use kvs_e2e::{Failure, NotYet, until};

use super::doctor::{json_of, plugin};
use super::group::{first_with_role, wait_for_voters, with_three_members};
use super::incidents::wait_until_degraded;

const NO_DNS: &str = "podTemplate: {spec: {dnsPolicy: None, dnsConfig: {nameservers: [127.0.0.1]}}}";
const NO_VOLUME: &str = "podTemplate: {spec: {volumes: [{name: x, secret: {secretName: nope}}], \
    containers: [{name: kvs-server, volumeMounts: [{name: x, mountPath: /x}]}]}}";

/// Two of three members lose their disks, and `kubectl kvs recover` starts a new group from the third.
pub(super) async fn majority_is_lost(namespace: Namespace) -> TestResult {
    let store = with_three_members(&namespace).await?;
    let refused = plugin(&store, "recover", &["orders", "--yes"]).run().await?;
    assert!(!refused.status.success() && refused.stderr.contains("needs no recovery"), "{}", refused.stderr);

    namespace.kubectl(["delete", "pvc", "data-orders-0", "data-orders-1", "--wait=false"]).succeed().await?;
    namespace.kubectl(["delete", "pod", "orders-0", "orders-1"]).succeed().await?;
    let (message, next) = diagnosed(&store, "MajorityLost").await?;
    assert!(
        message.contains("orders-2 has the newest data") && next.contains("kvs recover orders"),
        "{message}; {next}"
    );

    let before = pod_uids(&namespace).await?;
    let plan = plugin(&store, "recover", &["orders"]).run().await?;
    let parts = ["orders-0  last entry: none", "orders-2  last entry: term ", "from the data of orders-2"];
    assert!(plan.status.code() == Some(8) && parts.iter().all(|part| plan.stdout.contains(part)), "{}", plan.stdout);
    assert_eq!(pod_uids(&namespace).await?, before);

    plugin(&store, "recover", &["orders", "--yes"]).limit(READY_LIMIT).succeed().await?;
    is_whole(&store).await
}

/// A template without DNS keeps a new group from forming, and a rollout repairs that. In a working group, the same
/// template stops at one pod, and a revert ends its rollout.
pub(super) async fn dns_is_broken(namespace: Namespace) -> TestResult {
    let store = namespace.store("orders");
    let broken = format!("{{replicas: 3, {NO_DNS}}}");
    store.apply(&broken).await?;
    let (message, _) = diagnosed(&store, "MemberUnreachable").await?;
    assert!(message.contains("dnsConfig"), "{message}");
    let repaired = "{replicas: 3, replication: {roundTripMilliseconds: 100}}";
    store.apply(repaired).await?;
    wait_for_voters(&store, 3).await?;
    store.set("order", "kept").await?;

    store.apply(&broken).await?;
    diagnosed(&store, "MemberUnreachable").await?;
    assert_eq!(store.read().await?.data["status"]["updatedReplicas"], 1);
    store.apply(repaired).await?;
    is_whole(&store).await
}

/// The status quotes the event of a pod that can't start or can't be created, and a revert ends the rollout.
pub(super) async fn pod_never_starts(namespace: Namespace) -> TestResult {
    let store = with_three_members(&namespace).await?;
    let alone = namespace.store("alone");
    alone.apply(&format!("{{{NO_VOLUME}}}")).await?;
    for (fault, reason, event) in [
        (NO_VOLUME, "ContainerNotStarted", "FailedMount"),
        ("scheduling: {priorityClassName: nope}", "PodRefused", "PriorityClass"),
    ] {
        store.apply(&format!("{{replicas: 3, {fault}}}")).await?;
        let (message, _) = diagnosed(&store, reason).await?;
        assert!(message.contains(event) && message.contains("nope"), "{message}");
        store.apply("{replicas: 3}").await?;
        is_whole(&store).await?;
    }
    diagnosed(&alone, "ContainerNotStarted").await?;
    alone.apply("{}").await?;
    alone.ready().await.map(drop)
}

/// A rollout has stopped at a wrong image. Another pod is lost, and returns with the image that works.
pub(super) async fn pod_is_lost_beside_a_wrong_image(namespace: Namespace) -> TestResult {
    let store = with_three_members(&namespace).await?;
    store.apply("{replicas: 3, image: 'localhost/aryavarth/kvs-server:no-such-version'}").await?;
    wait_until_degraded(&store, "ImagePullFailed").await?;
    let leader = first_with_role(&store, "Leader").await?;
    namespace.kubectl(["delete", "pod", &leader]).limit(READY_LIMIT).succeed().await?;
    until("the store serves again", READY_LIMIT, async || Ok(store.set("later", "write").await?)).await?;
    wait_until_degraded(&store, "ImagePullFailed").await?;
    store.apply("{replicas: 3}").await?;
    is_whole(&store).await
}

/// The members' Secret outlives an orphaning delete of the store. If it is deleted or replaced, the status says how to
/// get all members the same key.
pub(super) async fn secret_is_kept_or_renewed(namespace: Namespace) -> TestResult {
    let store = with_three_members(&namespace).await?;
    let secrets = async || namespace.kubectl(["get", "secrets", "--output=name"]).succeed().await;
    let before = (secrets().await?, pod_uids(&namespace).await?);
    namespace.kubectl(["delete", "kvsstore", "orders", "--cascade=orphan"]).limit(READY_LIMIT).succeed().await?;
    store.apply("{replicas: 3}").await?;
    is_whole(&store).await?;
    assert_eq!((secrets().await?, pod_uids(&namespace).await?), before);

    let (secret, follower) = (before.0.trim(), async || first_with_role(&store, "Follower").await);
    namespace.kubectl(["delete", secret]).succeed().await?;
    namespace.kubectl(["delete", "pod", &follower().await?]).succeed().await?;
    follow_advice(&store, "MembersSecretMissing").await?;

    let other = r#"{"stringData": {"key": "another secret of the members of this test"}}"#;
    namespace.kubectl(["patch", secret, "--patch", other]).succeed().await?;
    namespace.kubectl(["delete", "pod", &follower().await?]).succeed().await?;
    follow_advice(&store, "MemberUnreachable").await
}

/// A store that was restored from a backup is deleted with that backup, and starts again on its own volumes.
pub(super) async fn restored_store_returns(namespace: Namespace) -> TestResult {
    let orders = namespace.store("orders");
    orders.apply("{}").await?;
    orders.ready().await?;
    orders.set("order", "kept").await?;
    let pvc = "{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: backups}, \
        spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 128Mi}}}}";
    namespace.apply(pvc).await?;
    plugin(&orders, "backup", &["orders", "--claim=backups", "--name=monday"]).limit(READY_LIMIT).succeed().await?;
    let copies = [("alone", 1), ("group", 3)].map(|(name, replicas)| (namespace.store(name), replicas));
    let create = async || {
        for (copy, replicas) in &copies {
            copy.apply(&format!("{{replicas: {replicas}, bootstrap: {{backupRef: {{name: monday}}}}}}")).await?;
        }
        copies[0].0.ready().await?;
        wait_for_voters(&copies[1].0, 3).await
    };
    create().await?;
    for (copy, _) in &copies {
        copy.set("later", "kept").await?;
    }
    namespace.kubectl(["delete", "kvsstore/alone", "kvsstore/group", "kvsbackup/monday"]).succeed().await?;
    create().await?;
    for (copy, _) in &copies {
        assert_eq!([copy.get("order").await?, copy.get("later").await?], ["kept"; 2], "{}", copy.name);
    }
    Ok(())
}

/// A member's node dies, and its disk is replaced as the documents describe it. The deleted pod hangs until the
/// advised taint releases it.
pub(super) async fn node_dies(namespace: Namespace) -> TestResult {
    let store = with_three_members(&namespace).await?;
    let member = first_with_role(&store, "Follower").await?;
    let node = namespace.kubectl(["get", "pod", &member, "--output=jsonpath={.spec.nodeName}"]).succeed().await?;
    namespace.cluster.link("cut", &node).succeed().await?;
    let result = async {
        diagnosed(&store, "NodeSilent").await?;
        namespace
            .kubectl(["delete", &format!("pvc/data-{member}"), &format!("pod/{member}"), "--wait=false"])
            .succeed()
            .await?;
        let (message, _) = diagnosed(&store, "NodeLost").await?;
        run_last_command(&store, &message).await?;
        is_whole(&store).await
    }
    .await;
    namespace.cluster.link("heal", &node).succeed().await?;
    // This fails if the test did not get as far as the taint.
    namespace.kubectl(["taint", "nodes", &node, "node.kubernetes.io/out-of-service-"]).run().await?;
    namespace
        .kubectl(["wait", "--for=condition=Ready", "node", &node, "--timeout=100s"])
        .limit(READY_LIMIT)
        .succeed()
        .await?;
    result
}

/// Waits until `Degraded` and the first finding of `doctor` have this reason. Returns the message and the next command.
pub(super) async fn diagnosed(store: &Store, reason: &str) -> Result<(String, String), Failure> {
    let message = wait_until_degraded(store, reason).await?;
    until(format!("the doctor reports {reason}"), READY_LIMIT, async || {
        let report = json_of(&plugin(store, "doctor", &[&store.name, "--output=json"]).run().await?.stdout)?;
        let first = &report["findings"][0];
        let next = first["next"].as_str().filter(|_| first["cause"] == reason);
        next.map(|next| (message.clone(), next.to_owned())).ok_or_else(|| NotYet(report.to_string()))
    })
    .await
}

async fn follow_advice(store: &Store, reason: &str) -> TestResult {
    let (message, _) = diagnosed(store, reason).await?;
    assert_eq!(condition(&store.read().await?, "Available")["status"], "True");
    run_last_command(store, &message).await?;
    is_whole(store).await
}

/// Runs the command at the end of a message.
async fn run_last_command(store: &Store, message: &str) -> TestResult {
    let start = message.rfind("kubectl ").ok_or_else(|| Failure::Unexpected(format!("no command in: {message}")))?;
    store.namespace.cluster.shell(&message[start..]).limit(READY_LIMIT).succeed().await.map(drop)
}

async fn is_whole(store: &Store) -> TestResult {
    wait_for_voters(store, 3).await?;
    assert_eq!(store.get("order").await?, "kept");
    Ok(())
}

async fn pod_uids(namespace: &Namespace) -> Result<String, Failure> {
    namespace.kubectl(["get", "pods", "--output=jsonpath={.items[*].metadata.uid}"]).succeed().await
}
