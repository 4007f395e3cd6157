//! Tests a store with three members while its pods are replaced and its nodes are drained or lost. This affects all
//! pods on a node, so these tests run alone.

use std::cell::Cell;
use std::time::{Duration, Instant};

use futures::try_join;
use kvs_e2e::namespace::Namespace;
use kvs_e2e::process::Background;
use kvs_e2e::runner::TestResult;
use kvs_e2e::store::{READY_LIMIT, Store};
use kvs_e2e::{Failure, NotYet, until};

use super::access::{SECURED, certificate, decode, secret};
use super::group::{first_with_role, members};

const TOKEN: &str = "token-of-this-test";

/// During a rolling update and a drain of each node, all requests succeed. The test uses kvs-client, and a Redis client
/// that connects through the Service.
pub(super) async fn no_request_fails(namespace: Namespace) -> TestResult {
    let store = namespace.store("orders");
    secret(&namespace, "orders-token", &[("token", TOKEN)]).await?;
    certificate(&namespace, "orders").await?;
    let apply = async |more: &str| store.apply(&SECURED.replacen('{', &format!("{{replicas: 3, {more}"), 1)).await;
    apply("storage: {size: 256Mi}, ").await?;
    store.ready().await?;
    let nodes = nodes(&store).await?;
    let redis = steady_redis_client(&store, &nodes[0]).await?;

    let is_finished = Cell::new(false);
    let commands = async {
        let mut count = 0;
        while !is_finished.get() {
            store.set("order", "new").await?;
            store.client(["rm", "order"]).succeed().await?;
            count += 2;
        }
        Ok::<_, Failure>(count)
    };
    let changes = async {
        apply("storage: {size: 256Mi}, threadPool: {strategy: rayon}, ").await?;
        store.ready().await?;
        for node in &nodes {
            drain(&store, node).await?;
        }
        is_finished.set(true);
        Ok(())
    };
    let (count, ()) = try_join!(commands, changes)?;
    eprintln!("    kvs-client: {count} commands; redis-py: {}", redis.finish().await?.trim());
    Ok(())
}

/// When the node of the first member is lost, kvs-client uses another member, although Kubernetes still lists the pod
/// as ready.
pub(super) async fn node_is_lost(namespace: Namespace) -> TestResult {
    let store = namespace.store("orders");
    store.apply("{replicas: 3}").await?;
    store.ready().await?;
    store.set("order/1", "kept").await?;
    let (node, leader) = (nodes(&store).await?.remove(0), first_with_role(&store, "Leader").await?);
    namespace.cluster.link("cut", &node).succeed().await?;
    let begin = Instant::now();
    let written = store.client(["--timeout", "10", "set", "order/2", "new"]).succeed().await;
    eprintln!("    a set took {:.1?} after the node of orders-0 was lost; the leader was {leader}", begin.elapsed());
    namespace.cluster.link("heal", &node).succeed().await?;
    written?;
    assert_eq!(store.client(["count"]).succeed().await?.trim(), "2");
    Ok(())
}

/// The node of each member.
async fn nodes(store: &Store) -> Result<Vec<String>, Failure> {
    let nodes = members(store).await?.into_iter().filter_map(|member| Some(member["node"].as_str()?.to_owned()));
    let nodes: Vec<String> = nodes.collect();
    assert!(nodes.len() == 3 && (0..3).all(|number| nodes[number] != nodes[(number + 1) % 3]), "{nodes:?}");
    Ok(nodes)
}

/// Starts a redis-py client in a node's network namespace, from which the Service's address is reachable.
async fn steady_redis_client(store: &Store, node: &str) -> Result<Background, Failure> {
    let get = async |kind: &str, name: &str, path: &str| {
        store.namespace.kubectl(["get", kind, name, &format!("--output=jsonpath={{{path}}}")]).succeed().await
    };
    let ca = decode(&get("secret", "orders-tls", r".data.ca\.crt").await?)?;
    let address = get("service", "orders", ".spec.clusterIP").await?;
    let cluster = &store.namespace.cluster;
    let python = cluster.settings.tools.join("clients/python/bin/python3");
    let network = cluster.network_of(node);
    let line =
        format!("exec nsenter --net={network} {} tests/clients/python/steady.py {address} 4000", python.display());
    let program = cluster.shell(&line).env_var("REDISCLI_AUTH", TOKEN).limit(Duration::from_secs(30));
    program.env_var("KVS_CA", String::from_utf8_lossy(&ca).as_ref()).start()
}

/// Evicts the member from a node, and waits until the member is ready again. Its volume can't move to another node.
async fn drain(store: &Store, node: &str) -> TestResult {
    let selector = "--pod-selector=app.kubernetes.io/instance=orders";
    let drained =
        store.namespace.kubectl(["drain", node, selector, "--timeout=100s"]).limit(READY_LIMIT).succeed().await;
    let reported = until("the status shows a member that is not ready", READY_LIMIT, async || {
        let members = members(store).await?;
        if members.iter().any(|member| member["ready"] == false) { Ok(()) } else { Err(NotYet(format!("{members:?}"))) }
    })
    .await;
    store.namespace.kubectl(["uncordon", node]).succeed().await?;
    drained.and(reported)?;
    store.ready().await.map(drop)
}
