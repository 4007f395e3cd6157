//! Tests the operator's chart with `watchNamespace`: the operator manages one namespace and has no permissions
//! elsewhere. The test first deletes the shared operator and the CRDs, and with them all stores in the cluster.
//!
//! Invariant: the operator needs only a Role in this namespace, and no ClusterRole.

use std::collections::BTreeSet;
use std::time::Duration;

use k8s_openapi::api::rbac::v1::{ClusterRole, ClusterRoleBinding, Role};
use kube::Api;
use kube::ResourceExt as _;
use kube::api::ListParams;
use kvs_e2e::Failure;
use kvs_e2e::cluster::{Helm, OPERATOR_NAMESPACE, OPERATOR_RELEASE};
use kvs_e2e::namespace::Namespace;
use kvs_e2e::runner::TestResult;

use crate::access;
use crate::helm::uninstall_operator_and_crds;
use crate::permissions::permissions;

/// How long the test waits before checking that the operator ignored a store in another namespace.
const OBSERVATION_PERIOD: Duration = Duration::from_secs(5);

/// A store in the watched namespace becomes Ready, and can be changed and deleted. The operator ignores stores and
/// Secrets in other namespaces, and a spec can't refer to a Secret there. The API server refuses none of the operator's
/// requests, and the Role grants every permission that the operator uses.
pub(super) async fn serves_with_a_role(namespace: Namespace) -> TestResult {
    let cluster = &namespace.cluster;
    uninstall_operator_and_crds(&namespace, Helm::Four).await?;
    let start_position = cluster.audit.end()?;
    let only = format!("--set=watchNamespace={}", namespace.name);
    cluster.install_operator_with(Helm::Four, &[&only]).await?;
    let client = || cluster.client.clone();
    let selector = ListParams::default().labels(&format!("app.kubernetes.io/instance={OPERATOR_RELEASE}"));
    let roles =
        Api::<ClusterRole>::all(client()).list(&selector).await.map_err(Failure::kubernetes("listing roles"))?;
    assert!(roles.items.is_empty(), "{:?}", roles.items);
    let bindings = Api::<ClusterRoleBinding>::all(client()).list(&selector).await;
    let bindings = bindings.map_err(Failure::kubernetes("listing bindings"))?;
    assert!(bindings.items.is_empty(), "{:?}", bindings.items);

    let other_namespace = Namespace::unique(std::rc::Rc::clone(cluster), "elsewhere").await?;
    other_namespace.store("stranger").apply("{}").await?;
    access::secret(&other_namespace, "token", &[("token", "a-token-of-another-namespace")]).await?;

    let store = namespace.store("orders");
    // A Secret reference has no namespace field, and its name can't include a namespace. So the operator must not find
    // the Secret of the same name in the other namespace.
    let manifest =
        store.manifest("{auth: {mode: Token, tokenSecretRef: {name: token, key: token, namespace: elsewhere}}}")?;
    let strict = ["apply", "--validate=strict", "--filename", "-"];
    let refused = namespace.kubectl(strict).input(manifest).fail().await?;
    assert!(refused.stderr.contains("tokenSecretRef.namespace"), "{}", refused.stderr);
    let relative_path = format!("../../{}/secrets/token", other_namespace.name);
    let manifest =
        store.manifest(&format!("{{auth: {{mode: Token, tokenSecretRef: {{name: {relative_path}, key: token}}}}}}"))?;
    let refused = namespace.kubectl(strict).input(manifest).fail().await?;
    assert!(refused.stderr.contains("tokenSecretRef.name"), "{}", refused.stderr);
    store.apply("{auth: {mode: Token, tokenSecretRef: {name: token, key: token}}}").await?;
    access::wait_for_reason(&store, "Ready", "SecretMissing").await?;

    store.apply("{}").await?;
    store.ready().await?;
    store.set("order/1", "kept").await?;
    let pod = store.pod().await?;
    store.apply("{threadPool: {strategy: rayon}}").await?;
    store.replacement_pod(&pod.uid().unwrap_or_default()).await?;
    store.ready().await?;
    assert_eq!(store.get("order/1").await?, "kept");

    tokio::time::sleep(OBSERVATION_PERIOD).await;
    let ignored = other_namespace.store("stranger").read().await?;
    assert!(ignored.data.pointer("/status/conditions").is_none(), "a store of another namespace must be ignored");

    let requests = cluster.audit.operator_requests(start_position)?;
    let refused: Vec<_> = requests.iter().filter(|request| !request.is_allowed).collect();
    assert!(refused.is_empty(), "the operator's Role lacks permissions: {refused:?}");
    let foreign: Vec<_> = requests
        .iter()
        .filter(|request| ![&namespace.name, OPERATOR_NAMESPACE, ""].contains(&request.namespace.as_str()))
        .collect();
    assert!(foreign.is_empty(), "the operator sent requests about other namespaces: {foreign:?}");
    let granted = granted(&namespace).await?;
    let used: BTreeSet<String> = requests.into_iter().flat_map(|request| request.permissions).collect();
    let ungranted: Vec<&String> = used.difference(&granted).collect();
    assert!(
        used.len() > 15 && ungranted.is_empty(),
        "the operator used permissions that its Roles do not grant: {ungranted:?} of {used:?}"
    );
    other_namespace.delete().await
}

/// The permissions of the operator's two Roles.
async fn granted(namespace: &Namespace) -> Result<BTreeSet<String>, Failure> {
    let roles = |of: &str| Api::<Role>::namespaced(namespace.cluster.client.clone(), of);
    let role = roles(&namespace.name)
        .get(OPERATOR_RELEASE)
        .await
        .map_err(Failure::kubernetes("reading the operator's Role"))?;
    let lease = roles(OPERATOR_NAMESPACE).get(&format!("{OPERATOR_RELEASE}-lease")).await;
    let lease = lease.map_err(Failure::kubernetes("reading the Lease's Role"))?;
    assert_eq!(role.namespace().as_deref(), Some(namespace.name.as_str()));
    Ok([role.rules, lease.rules].iter().flatten().flatten().flat_map(permissions).collect())
}
