//! Tests the operator's permissions, based on its requests in all previous tests.

use std::collections::BTreeSet;

use k8s_openapi::api::rbac::v1::{ClusterRole, PolicyRule, Role};
use kube::Api;
use kvs_e2e::Failure;
use kvs_e2e::cluster::{OPERATOR_NAMESPACE, OPERATOR_RELEASE};
use kvs_e2e::namespace::Namespace;
use kvs_e2e::runner::TestResult;

/// The API server never refused a request of the operator. This test must run before the operator is uninstalled:
/// uninstalling may delete a role before the operator's pod, which causes refusals.
pub(super) async fn are_sufficient(namespace: Namespace) -> TestResult {
    let cluster = &namespace.cluster;
    let requests = cluster.audit.operator_requests(cluster.start_position)?;
    assert!(requests.iter().any(|request| request.is_write), "the audit log must have the operator's writes");
    let refused: Vec<_> = requests.iter().filter(|request| !request.is_allowed).collect();
    assert!(refused.is_empty(), "the operator's role lacks permissions: {refused:?}");
    let mut secrets = requests.iter().filter(|request| request.action.contains(" secrets"));
    let is_by_name = |action: &str| action.starts_with("get secrets ") || action.starts_with("create secrets");
    assert!(
        secrets.all(|request| is_by_name(&request.action)),
        "the operator may only get Secrets by name and create them"
    );
    Ok(())
}

/// The operator has used every permission that its roles grant, so no permission is superfluous. This test must run
/// after the tests that make the operator use those permissions.
pub(super) async fn are_all_used(namespace: Namespace) -> TestResult {
    let cluster = &namespace.cluster;
    let client = || cluster.client.clone();
    let role = Api::<ClusterRole>::all(client()).get(OPERATOR_RELEASE).await;
    let lease = Api::<Role>::namespaced(client(), OPERATOR_NAMESPACE).get(&format!("{OPERATOR_RELEASE}-lease")).await;
    let rules = [
        role.map_err(Failure::kubernetes("reading the operator's role"))?.rules,
        lease.map_err(Failure::kubernetes("reading the Lease's role"))?.rules,
    ];
    let granted: BTreeSet<String> = rules.iter().flatten().flatten().flat_map(permissions).collect();
    assert!(granted.len() > 20 && granted.iter().all(|permission| !permission.contains('*')), "{granted:?}");
    let used: BTreeSet<String> = cluster
        .audit
        .operator_requests(cluster.start_position)?
        .into_iter()
        .flat_map(|request| request.permissions)
        .collect();
    let unused: Vec<&String> = granted.difference(&used).collect();
    assert!(unused.is_empty(), "these permissions were never used (did all tests run?): {unused:?}");
    let ungranted: Vec<&String> = used.difference(&granted).collect();
    assert!(ungranted.is_empty(), "the operator used permissions that its roles do not grant: {ungranted:?}");
    Ok(())
}

/// The individual permissions of a rule.
pub(super) fn permissions(rule: &PolicyRule) -> Vec<String> {
    let groups = rule.api_groups.iter().flatten();
    groups
        .flat_map(|group| rule.resources.iter().flatten().map(move |resource| (group, resource)))
        .flat_map(|(group, resource)| rule.verbs.iter().map(move |verb| (group, resource, verb)))
        .map(|(group, resource, verb)| {
            let group = if group.is_empty() { "core" } else { group.as_str() };
            format!("{verb} {group}/{resource}")
        })
        .collect()
}
