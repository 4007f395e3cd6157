//! Enforces security requirements for all pods of the tests, regardless of whether the operator, a StatefulSet, a Job
//! or `helm test` creates them.
//!
//! Invariant: an admission policy checks each pod at creation. The policy is installed before the first test. The
//! namespaces of the tests additionally enforce the Pod Security Standard `restricted`.

use kvs_e2e::namespace::{Namespace, TEST_NAMESPACE_LABEL};
use kvs_e2e::runner::TestResult;
use kvs_e2e::store::READY_LIMIT;
use kvs_e2e::{NotYet, until};
use serde_json::json;

const POLICY: &str = "pods-of-ours";
/// Requires a read-only root file system. Holds the rejection message and the rule that a pod must satisfy.
const READ_ONLY_ROOT: (&str, &str) = (
    "a container has a writable root file system",
    "(object.spec.containers + object.spec.?initContainers.orValue([])).all(container, \
        container.?securityContext.?readOnlyRootFilesystem.orValue(false))",
);
/// Forbids unused service account tokens. Only the operator and its self-test need a token, to call the API server.
const NO_UNUSED_TOKEN: (&str, &str) = (
    "the pod mounts a service account token that it does not use",
    "object.metadata.?labels[?'app.kubernetes.io/name'].orValue('') == 'kvs-operator' || \
        !object.spec.?volumes.orValue([]).exists(volume, \
        volume.?projected.?sources.orValue([]).exists(source, has(source.serviceAccountToken)))",
);

/// Installs a policy that rejects pods with a writable root file system or an unused token. The policy is deleted with
/// `namespace`.
pub(super) async fn install_admission_policy(namespace: &Namespace) -> TestResult {
    let uid = ["get", "namespace", &namespace.name, "--output", "jsonpath={.metadata.uid}"];
    let uid = namespace.kubectl(uid).succeed().await?;
    let owner = json!({"apiVersion": "v1", "kind": "Namespace", "name": namespace.name, "uid": uid});
    let metadata = json!({"name": POLICY, "ownerReferences": [owner]});
    let validations = [READ_ONLY_ROOT, NO_UNUSED_TOKEN]
        .map(|(message, expression)| json!({"message": message, "expression": expression}));
    let pods = json!({"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]});
    let policy = json!({
        "apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingAdmissionPolicy", "metadata": metadata,
        "spec": {"matchConstraints": {"resourceRules": [pods]}, "validations": validations},
    });
    let binding = json!({
        "apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingAdmissionPolicyBinding", "metadata": metadata,
        "spec": {
            "policyName": POLICY, "validationActions": ["Deny"],
            "matchResources": {"namespaceSelector": {"matchLabels": {TEST_NAMESPACE_LABEL: "true"}}},
        },
    });
    namespace.apply(json!({"apiVersion": "v1", "kind": "List", "items": [policy, binding]}).to_string()).await?;
    wait_for_rejection(namespace, false, false, READ_ONLY_ROOT.0).await?;
    wait_for_rejection(namespace, true, true, NO_UNUSED_TOKEN.0).await
}

/// Waits until the API server rejects a test pod with an error that contains `message`. Uses a dry run, so no pod is
/// created.
async fn wait_for_rejection(namespace: &Namespace, is_read_only: bool, has_token: bool, message: &str) -> TestResult {
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "judged"},
        "spec": {
            "automountServiceAccountToken": has_token,
            "securityContext": {"runAsNonRoot": true, "runAsUser": 65532, "seccompProfile": {"type": "RuntimeDefault"}},
            "containers": [{"name": "judged", "image": "localhost/none:0", "securityContext": {
                "allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}, "readOnlyRootFilesystem": is_read_only,
            }}],
        },
    });
    until(format!("a pod is refused: {message}"), READY_LIMIT, async || {
        let create = namespace.kubectl(["create", "--dry-run=server", "--filename", "-"]).input(pod.to_string());
        let output = create.run().await?;
        if output.stderr.contains(message) { Ok(()) } else { Err(NotYet(output.stdout + &output.stderr)) }
    })
    .await
}
