//! Tests a store while an admission webhook of its namespace is away.

use kvs_e2e::cluster::OPERATOR_NAMESPACE;
use kvs_e2e::namespace::Namespace;
use kvs_e2e::runner::TestResult;
use kvs_e2e::store::{READY_LIMIT, Store, condition};
use kvs_e2e::{NotYet, until};
use serde_json::json;

/// A store that needs no write stays ready, and has a warning until the webhook is removed.
pub(super) async fn only_warns(namespace: Namespace) -> TestResult {
    let store = namespace.store("orders");
    store.apply("{}").await?;
    store.ready().await?;

    let is_operator = format!("request.userInfo.username.startsWith('system:serviceaccount:{OPERATOR_NAMESPACE}:')");
    let webhook = json!({
        "name": "away.example.com", "admissionReviewVersions": ["v1"], "sideEffects": "None", "failurePolicy": "Fail",
        "clientConfig": {"service": {"namespace": namespace.name, "name": "away"}},
        "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace.name}},
        "matchConditions": [{"name": "operator", "expression": is_operator}],
        "rules": [{"apiGroups": ["", "apps"], "apiVersions": ["v1"], "operations": ["CREATE", "UPDATE"],
                   "resources": ["services", "statefulsets"]}],
    });
    let configuration = json!({
        "apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingWebhookConfiguration",
        "metadata": {"name": namespace.name}, "webhooks": [webhook],
    });
    namespace.apply(configuration.to_string()).await?;

    let warned = check_until(&store, true).await;
    namespace.kubectl(["delete", "validatingwebhookconfiguration", &namespace.name]).succeed().await?;
    warned?;
    check_until(&store, false).await
}

/// Makes the operator check its objects, until the store has the warning or has lost it.
async fn check_until(store: &Store, should_warn: bool) -> TestResult {
    let mut turn = 0;
    until(format!("the store has the warning CheckFailed: {should_warn}"), READY_LIMIT, async || {
        turn += 1;
        let label = format!("turn={turn}");
        store
            .namespace
            .kubectl(["label", "--overwrite", "service/orders", "statefulset/orders", &label])
            .succeed()
            .await?;

        let object = store.read().await?;
        assert_eq!(condition(&object, "Ready")["status"], "True", "{}", object.data["status"]);
        let warnings = object.data["status"]["warnings"].to_string();
        if warnings.contains("CheckFailed") == should_warn { Ok(()) } else { Err(NotYet(warnings)) }
    })
    .await
}
