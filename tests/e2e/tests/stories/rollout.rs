//! Tests changes whose pods become ready and fail later. Each must stop at one member.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;
use kube::api::ListParams;
use kvs_e2e::namespace::Namespace;
use kvs_e2e::process::Background;
use kvs_e2e::runner::TestResult;
use kvs_e2e::store::{READY_LIMIT, Store, condition, is_ready};
use kvs_e2e::{Failure, NotYet, repository, until};
use serde_json::{Value, json};

use super::access::secret;
use super::encryption::{client, count};
use super::group::{first_with_role, wait_for_voters, with_three_members};
use super::incidents::wait_until_degraded;
use super::s3_server::{address_for_pods, beside_the_cluster};

/// Listens at an address until its standard input ends, and never responds.
const SILENT_LISTENER: &str = "import socket, sys
listener = socket.create_server((sys.argv[1], int(sys.argv[2])), backlog=256)
print('listening', flush=True)
sys.stdin.read()";

/// Sends most of 64 large requests to a server, until the server is gone.
const LARGE_REQUESTS: &str = r"import socket, sys
links = [socket.create_connection((sys.argv[1], 4000), timeout=60) for _ in range(64)]
try:
    for link in links:
        link.sendall(b'*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$4000000\r\n' + b'v' * 3999999)
    links[0].recv(1)
except ConnectionError:
    pass";

/// A sidecar that waits for an endpoint that never responds, and then exits with code 5.
struct Agent {
    pod_template: Value,
    _endpoint: Background,
}

impl Agent {
    async fn exiting_after(store: &Store, seconds: u8) -> Result<Self, Failure> {
        let (host, port) = address_for_pods(&store.namespace).await?;
        let python = beside_the_cluster(&store.namespace, repository());
        let mut endpoint =
            python.args(["/usr/bin/python3", "-c", SILENT_LISTENER, &host, &port.to_string()]).start()?;
        endpoint.next_line().await?;

        let command =
            json!(["/kvs-client", "--addr", format!("{host}:{port}"), "--timeout", seconds.to_string(), "get", "x"]);
        let agent = sidecar(store, command).await?;
        Ok(Self { pod_template: json!({"spec": {"containers": [agent]}}), _endpoint: endpoint })
    }
}

/// The first exit is reported while one pod has the sidecar, and a revert replaces only that pod.
pub(super) async fn stops_at_a_late_exit(namespace: Namespace) -> TestResult {
    let store = with_three_members(&namespace).await?;
    let before = uids(&store).await?;
    let agent = Agent::exiting_after(&store, 10).await?;

    patch(&store, json!({"podTemplate": agent.pod_template, "update": {"minReadySeconds": 300}})).await?;
    let message = wait_for_message(&store, "Progressing", "ended with exit code 5 (Error)").await?;
    let failed = only_pod_with_agent(&store).await?;
    assert!(message.contains(&format!("container agent of {failed}")), "{message}");

    patch(&store, json!({"podTemplate": null, "update": {"minReadySeconds": 0}})).await?;
    wait_for_voters(&store, 3).await?;
    assert_eq!(uids(&store).await?.intersection(&before).count(), 2);
    Ok(())
}

/// With the default wait, no new connection fails through the exits of a sidecar, a second change, the loss of the
/// leader's pod and the revert.
pub(super) async fn stays_stopped(namespace: Namespace) -> TestResult {
    let store = namespace.store("orders");
    store.apply("{replicas: 3, auth: {mode: Token, generateToken: true}}").await?;
    wait_for_voters(&store, 3).await?;
    let connections = client(&store, "").await?;
    let agent = Agent::exiting_after(&store, 20).await?;

    patch(&store, json!({"podTemplate": agent.pod_template, "update": {"minReadySeconds": null}})).await?;
    wait_for_message(&store, "Progressing", "has been ready for 60 s").await?;
    let failed = only_pod_with_agent(&store).await?;

    patch(&store, json!({"allowFlush": false})).await?;
    wait_for_message(&store, "Progressing", "has been ready for 30 s").await?;
    let message = wait_until_degraded(&store, "CrashLoop").await?;
    assert!(message.contains(&format!("container agent of {failed} ended with exit code 5")), "{message}");
    assert_eq!(only_pod_with_agent(&store).await?, failed);

    let leader = first_with_role(&store, "Leader").await?;
    replace(&store, &leader).await?;
    assert_eq!(only_pod_with_agent(&store).await?, failed);

    let before = uids(&store).await?;
    patch(&store, json!({"podTemplate": null, "allowFlush": null})).await?;
    wait_for_voters(&store, 3).await?;
    assert_eq!(uids(&store).await?.intersection(&before).count(), 2);
    eprintln!("    {} connections, none failed", count(connections).await?);
    Ok(())
}

/// The first new server is killed at its memory limit. The rollout stops, and continues after the longer wait.
pub(super) async fn outlasts_a_kill(namespace: Namespace) -> TestResult {
    let store = with_three_members(&namespace).await?;
    let before = uids(&store).await?;
    let change = json!({
        "resources": {"limits": {"memory": "96Mi"}},
        "limits": {"inFlightBytes": "1Gi", "frameDeadlineMs": 120_000},
        "update": {"minReadySeconds": 40},
    });
    patch(&store, change).await?;

    let new = until("a new pod is ready", READY_LIMIT, async || {
        let is_new = |pod: &Pod| is_ready(pod) && !before.contains(&pod.metadata.uid);
        pods(&store).await?.into_iter().find(is_new).ok_or_else(|| NotYet("none is".into()))
    })
    .await?;
    exhaust_memory(&namespace, &new).await?;

    let message = wait_until_degraded(&store, "OutOfMemory").await?;
    let exit = format!("container kvs-server of {} ended with exit code 137 (OOMKilled)", new.name_any());
    assert!(message.contains(&exit), "{message}");
    wait_for_message(&store, "Progressing", "has been ready for 80 s").await?;
    assert_eq!(uids(&store).await?.intersection(&before).count(), 2);

    until("all pods are replaced", 3 * READY_LIMIT, async || {
        let left = uids(&store).await?.intersection(&before).count();
        if left == 0 { Ok(()) } else { Err(NotYet(format!("{left} old pods"))) }
    })
    .await?;
    wait_for_voters(&store, 3).await?;
    assert_eq!(store.get("order").await?, "kept");
    Ok(())
}

/// Shards have one member each, and only shard 0 gets the sidecar.
pub(super) async fn stops_at_the_first_shard(namespace: Namespace) -> TestResult {
    let store = namespace.store("orders");
    store.apply("{shards: 2}").await?;
    store.ready().await?;
    let agent = Agent::exiting_after(&store, 15).await?;

    patch(&store, json!({"podTemplate": agent.pod_template, "update": {"minReadySeconds": 60}})).await?;
    wait_for_message(&store, "Degraded", "container agent of orders-0 ended with exit code 5").await?;
    assert_eq!(only_pod_with_agent(&store).await?, "orders-0");

    patch(&store, json!({"podTemplate": null, "update": {"minReadySeconds": 0}})).await?;
    store.ready().await.map(drop)
}

/// A wrong token file stops the rollout at one pod. A lost pod returns with the configuration that works.
pub(super) async fn keeps_the_configuration(namespace: Namespace) -> TestResult {
    let store = open_with_token(&namespace).await?;
    let connections = client(&store, "").await?;
    // The operator finds every other mistake before a server does.
    let tokens = "tokens: [{name: app, role: write, commands: [-kyes], token: 0123456789abcdef0123456789abcdef}]";
    secret(&namespace, "misspelled", &[("token", tokens)]).await?;

    let before = uids(&store).await?;
    let reference = json!({"name": "misspelled", "key": "token"});
    patch(&store, json!({"auth": {"mode": "Token", "generateToken": null, "tokenSecretRef": reference}})).await?;
    wait_until_degraded(&store, "ConfigurationRefused").await?;

    let leader = first_with_role(&store, "Leader").await?;
    let is_old_follower = |pod: &Pod| before.contains(&pod.metadata.uid) && pod.name_any() != leader;
    let follower = pods(&store).await?.into_iter().find(is_old_follower).expect("only one pod was replaced");
    // The pod is the second voter, so the store does not serve until it has returned.
    let served = count(connections).await?;
    replace(&store, &follower.name_any()).await?;
    let connections = client(&store, "").await?;

    patch(&store, json!({"auth": {"mode": "None", "generateToken": true, "tokenSecretRef": null}})).await?;
    wait_for_voters(&store, 3).await?;
    eprintln!("    {served} and {} connections, none failed", count(connections).await?);
    Ok(())
}

/// The sidecars of two pods fail, while their servers vote. The revert stops one of these servers at a time.
pub(super) async fn reverts_one_voter_at_a_time(namespace: Namespace) -> TestResult {
    let store = open_with_token(&namespace).await?;
    let connections = client(&store, "").await?;
    let agent = Agent::exiting_after(&store, u8::MAX).await?;

    patch(&store, json!({"podTemplate": agent.pod_template, "update": {"minReadySeconds": 20}})).await?;
    wait_for_two_agents(&store, "are ready", is_ready).await?;
    drop(agent);
    wait_for_two_agents(&store, "crash", |pod| json!(pod.status).to_string().contains("CrashLoopBackOff")).await?;

    let before = uids(&store).await?;
    patch(&store, json!({"podTemplate": null})).await?;
    until("no pod has the sidecar", 2 * READY_LIMIT, async || {
        let pods = pods(&store).await?;
        let is_untouched = |pod: &Pod| before.contains(&pod.metadata.uid) && pod.metadata.deletion_timestamp.is_none();
        assert!(pods.iter().filter(|pod| is_untouched(pod) || is_ready(pod)).count() >= 2, "two voters are away");
        if pods.iter().any(has_agent) { Err(NotYet("one has it".into())) } else { Ok(()) }
    })
    .await?;
    wait_for_voters(&store, 3).await?;
    eprintln!("    {} connections, none failed", count(connections).await?);
    Ok(())
}

/// A sidecar fills its `emptyDir`, so the node evicts the first new pod. Its successor waits twice as long.
pub(super) async fn stops_at_an_eviction(namespace: Namespace) -> TestResult {
    let store = open_with_token(&namespace).await?;
    let connections = client(&store, "").await?;
    let before = uids(&store).await?;

    let mut agent = sidecar(&store, json!(["/kvs-server", "--addr=127.0.0.1:4100", "--data-dir=/buffer/data"])).await?;
    agent["volumeMounts"] = json!([{"name": "buffer", "mountPath": "/buffer"}]);
    let pod = json!({"containers": [agent], "volumes": [{"name": "buffer", "emptyDir": {"sizeLimit": "1Ki"}}]});
    patch(&store, json!({"podTemplate": {"spec": pod}, "update": {"minReadySeconds": 200}})).await?;

    let message = wait_for_message(&store, "Degraded", "was evicted").await?;
    assert!(message.contains("buffer"), "{message}");
    wait_for_message(&store, "Progressing", "has been ready for 400 s").await?;

    patch(&store, json!({"podTemplate": null, "update": {"minReadySeconds": 0}})).await?;
    wait_for_voters(&store, 3).await?;
    assert_eq!(uids(&store).await?.intersection(&before).count(), 2);
    eprintln!("    {} connections, none failed", count(connections).await?);
    Ok(())
}

/// A memory limit that is too low reaches no pod.
pub(super) async fn refuses_a_low_memory_limit(namespace: Namespace) -> TestResult {
    let store = namespace.store("orders");
    store.apply("{}").await?;
    store.ready().await?;
    let before = uids(&store).await?;

    patch(&store, json!({"resources": {"limits": {"memory": "12Mi"}}})).await?;
    wait_for_message(&store, "SpecAccepted", "set at least 32Mi").await?;
    patch(&store, json!({"resources": null})).await?;
    store.ready().await?;
    assert_eq!(uids(&store).await?, before);
    Ok(())
}

/// Three members, and the Secret that `client` needs.
async fn open_with_token(namespace: &Namespace) -> Result<Store, Failure> {
    let store = namespace.store("orders");
    store.apply("{replicas: 3, auth: {mode: None, generateToken: true}}").await?;
    wait_for_voters(&store, 3).await?;
    Ok(store)
}

/// Deletes a pod, and waits until its successor is ready.
async fn replace(store: &Store, name: &str) -> TestResult {
    store.namespace.kubectl(["delete", "pod", name]).limit(READY_LIMIT).succeed().await?;
    until("the lost pod is ready again", READY_LIMIT, async || {
        let pod = store.pods().get(name).await.map_err(Failure::kubernetes("reading a pod"))?;
        if is_ready(&pod) { Ok(()) } else { Err(NotYet("it is not ready".into())) }
    })
    .await
}

async fn wait_for_two_agents(store: &Store, state: &str, is_in_state: fn(&Pod) -> bool) -> TestResult {
    until(format!("two pods with the sidecar {state}"), 2 * READY_LIMIT, async || {
        let count = pods(store).await?.iter().filter(|pod| has_agent(pod) && is_in_state(pod)).count();
        if count == 2 { Ok(()) } else { Err(NotYet(format!("{count} pods"))) }
    })
    .await
}

/// The container `agent`, which runs a program of the server's image.
async fn sidecar(store: &Store, command: Value) -> Result<Value, Failure> {
    Ok(json!({
        "name": "agent",
        "image": store.read().await?.data["status"]["image"],
        "command": command,
        "securityContext": {
            "allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}, "readOnlyRootFilesystem": true,
        },
    }))
}

fn has_agent(pod: &Pod) -> bool {
    pod.spec.as_ref().is_some_and(|spec| spec.containers.len() > 1)
}

/// Makes the server of a pod hold more requests than its memory limit allows.
async fn exhaust_memory(namespace: &Namespace, pod: &Pod) -> TestResult {
    let node = pod.spec.as_ref().and_then(|spec| spec.node_name.as_deref()).unwrap_or_default();
    let address = pod.status.as_ref().and_then(|status| status.pod_ip.as_deref()).expect("a ready pod has an address");

    let line = format!("nsenter --net={} python3 - {address}", namespace.cluster.network_of(node));
    namespace.cluster.shell(&line).input(LARGE_REQUESTS).limit(READY_LIMIT).succeed().await.map(drop)
}

async fn patch(store: &Store, spec: Value) -> TestResult {
    let patch = json!({"spec": spec}).to_string();
    store.namespace.kubectl(["patch", "kvsstore/orders", "--type=merge", "--patch", &patch]).succeed().await.map(drop)
}

/// Waits until the message of a condition has these words, and returns the message.
async fn wait_for_message(store: &Store, name: &str, words: &str) -> Result<String, Failure> {
    until(format!("{name} says '{words}'"), 2 * READY_LIMIT, async || {
        let found = condition(&store.read().await?, name);
        let message = found["message"].as_str().filter(|message| message.contains(words));
        message.map(str::to_owned).ok_or_else(|| NotYet(found.to_string()))
    })
    .await
}

/// All pods of the namespace, also those of further shards.
async fn pods(store: &Store) -> Result<Vec<Pod>, Failure> {
    Ok(store.pods().list(&ListParams::default()).await.map_err(Failure::kubernetes("listing pods"))?.items)
}

async fn uids(store: &Store) -> Result<BTreeSet<Option<String>>, Failure> {
    Ok(pods(store).await?.into_iter().map(|pod| pod.metadata.uid).collect())
}

async fn only_pod_with_agent(store: &Store) -> Result<String, Failure> {
    let mut names: Vec<String> = pods(store).await?.into_iter().filter(has_agent).map(|pod| pod.name_any()).collect();

    assert_eq!(names.len(), 1, "{names:?}");
    Ok(names.remove(0))
}
