//! `Company`: the restrictions of a company's cluster, all at once. A namespace has a quota with little room, a policy
//! that demands a label, and Pod Security `restricted`. All nodes are tainted, and the bucket is behind a proxy.
//!
//! Invariant: the taints stop all other pods, so a test with these restrictions runs alone.

use std::fs;

use kvs_e2e::namespace::Namespace;
use kvs_e2e::process::Background;
use kvs_e2e::runner::TestResult;
use kvs_e2e::{Failure, repository};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::s3_server::{S3Server, address_for_pods, beside_the_cluster, wait_until_listening};

const TAINT: &str = "dedicated=shop:NoSchedule";
/// Beside the three members of production.yaml, this leaves 100m of CPU and 200Mi of memory.
const QUOTA: &str = "requests.cpu=1600m,requests.memory=968Mi,limits.memory=6Gi,requests.storage=42Gi,pods=6";

/// The bucket and its proxy, which outlast the namespace.
pub(super) struct Company {
    bucket: S3Server,
    proxy_url: String,
    _proxy: Background,
    _directory: TempDir,
}

impl Company {
    /// Starts the bucket and the proxy, and taints the nodes.
    pub(super) async fn start(namespace: &Namespace) -> Result<Self, Failure> {
        let bucket = S3Server::start_unreachable(namespace).await?;
        let directory = tempfile::tempdir().map_err(Failure::io("creating the proxy's directory"))?;
        let (host, port) = address_for_pods(namespace).await?;
        let bucket_port = bucket.endpoint.rsplit(':').next().unwrap_or_default();
        let settings = format!("Listen {host}\nPort {port}\nConnectPort {bucket_port}\nLogLevel Error\n");
        fs::write(directory.path().join("proxy.conf"), settings).map_err(Failure::io("configuring the proxy"))?;
        let proxy = beside_the_cluster(namespace, directory.path())
            .args([namespace.cluster.settings.tools.join("tinyproxy")])
            .args(["-d", "-c", "proxy.conf"])
            .start()?;
        wait_until_listening(namespace, directory.path(), &host, port).await?;
        namespace.kubectl(["taint", "nodes", "--all", "--overwrite", TAINT]).succeed().await?;
        Ok(Self { bucket, proxy_url: format!("http://{host}:{port}"), _proxy: proxy, _directory: directory })
    }

    /// Removes the taints.
    pub(super) async fn stop(self, namespace: &Namespace) -> TestResult {
        namespace.kubectl(["taint", "nodes", "--all", &format!("{TAINT}-")]).succeed().await.map(drop)
    }

    /// Gives a new namespace its quota, its policy, its certificate and the keys of the bucket.
    pub(super) async fn prepare(&self, namespace: &Namespace) -> TestResult {
        namespace.kubectl(["create", "quota", "team", &format!("--hard={QUOTA}")]).succeed().await?;
        demand_label(namespace).await?;
        crate::access::certificate(namespace, "orders").await?;
        self.bucket.create_secret(namespace).await
    }

    /// production.yaml, with the bucket and with a `podTemplate` that meets the restrictions.
    pub(super) fn manifest(&self) -> Result<String, Failure> {
        let path = repository().join("deploy/examples/production.yaml");
        let text = fs::read_to_string(path).map_err(Failure::io("reading production.yaml"))?;
        let mut store: Value = serde_yaml::from_str(&text).map_err(|error| Failure::Unexpected(error.to_string()))?;
        store["spec"]["archive"]["target"]["objectStorage"] = self.bucket.object_storage();
        store["spec"]["podTemplate"] = json!({
            "metadata": {"labels": {"team": "shop"}},
            "spec": {
                "tolerations": [{"key": "dedicated", "value": "shop", "effect": "NoSchedule"}],
                "containers": [{"name": "kvs-server", "env": [{"name": "HTTPS_PROXY", "value": self.proxy_url}]}],
            },
        });
        Ok(store.to_string())
    }
}

/// Installs a policy that rejects the namespace's pods without the label `team`. It is deleted with the namespace.
async fn demand_label(namespace: &Namespace) -> TestResult {
    let uid = namespace.kubectl(["get", "namespace", &namespace.name, "--output=jsonpath={.metadata.uid}"]);
    let uid = uid.succeed().await?;
    let owner = json!({"apiVersion": "v1", "kind": "Namespace", "name": namespace.name, "uid": uid});
    let metadata = json!({"name": format!("team-{uid}"), "ownerReferences": [owner]});
    let pods = json!({"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]});
    let rule =
        json!({"expression": "object.metadata.?labels.team.hasValue()", "message": "a pod needs the label team"});
    let policy = json!({
        "apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingAdmissionPolicy", "metadata": metadata,
        "spec": {"matchConstraints": {"resourceRules": [pods]}, "validations": [rule]},
    });
    let selector = json!({"matchLabels": {"kubernetes.io/metadata.name": namespace.name}});
    let binding = json!({
        "apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingAdmissionPolicyBinding", "metadata": metadata,
        "spec": {"policyName": metadata["name"], "validationActions": ["Deny"], "matchResources": {"namespaceSelector": selector}},
    });
    namespace.apply(json!({"apiVersion": "v1", "kind": "List", "items": [policy, binding]}).to_string()).await
}
