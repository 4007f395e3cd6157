//! `Cluster`: the real Kubernetes cluster on which the tests run. It also builds kubectl, Helm and kvs-client commands
//! for that cluster, and installs the operator. `prepare` and `purge` delete all test namespaces. They also delete
//! every CRD, ClusterRole, ClusterRoleBinding and namespace with the label `app.kubernetes.io/part-of=aryavarth-kvs`.
//!
//! Invariants: the operator that the tests install is the only one running. The tests refuse to run on a cluster whose
//! KvsStore CRD belongs to another installation.

use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use k8s_openapi::api::core::v1::Namespace as NamespaceObject;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::{ApiResource, DeleteParams, DynamicObject, ListParams};
use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::{Api, Client, Config, ResourceExt as _};
use tempfile::TempDir;

use crate::audit::{AuditLog, Position};
use crate::failure::Failure;
use crate::names::TEST_NAMESPACE_LABEL;
use crate::process::Program;
use crate::settings::{Settings, repository};
use crate::waiting::{NotYet, until};

pub use crate::names::{CRD_NAME, OPERATOR_NAMESPACE, OPERATOR_RELEASE};

/// The time limit of a call to the API server.
const CALL_LIMIT: Duration = Duration::from_secs(20);
/// The time limit for deleting namespaces with their pods and volumes.
const PURGE_LIMIT: Duration = Duration::from_secs(120);

/// The cluster.
pub struct Cluster {
    /// The paths of the cluster's files and of the programs.
    pub settings: Settings,
    /// A client with administrator permissions.
    pub client: Client,
    /// The name prefix of the namespaces that this test run creates. It is unique to the run.
    pub run: String,
    /// The audit log.
    pub audit: AuditLog,
    /// The end of the audit log when this run started.
    pub start_position: Position,
    /// A temporary home directory for kubectl, Helm and the other programs, so that they leave no caches behind.
    home: TempDir,
}

/// The major version of Helm.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Helm {
    /// Helm 3, which is the most widely used.
    Three,
    /// Helm 4, which uses server-side apply.
    Four,
}

impl Cluster {
    /// Connects to the cluster.
    ///
    /// # Errors
    /// If the kubeconfig is unusable or the API server does not respond.
    pub async fn connect(settings: Settings) -> Result<Self, Failure> {
        // Choose the TLS provider explicitly, because two dependencies could each install a default. An error means
        // that a provider is already installed.
        let _ = kvs_protocol::crypto::provider().install_default();
        let unusable = |error: &dyn std::error::Error| {
            Failure::Setup(format!("{} is unusable: {error}", settings.kubeconfig.display()))
        };
        let kubeconfig = Kubeconfig::read_from(&settings.kubeconfig).map_err(|error| unusable(&error))?;
        let options = KubeConfigOptions::default();
        let mut config =
            Config::from_custom_kubeconfig(kubeconfig, &options).await.map_err(|error| unusable(&error))?;
        config.connect_timeout = Some(CALL_LIMIT);
        let client = Client::try_from(config).map_err(|error| unusable(&error))?;
        let version = client.apiserver_version().await.map_err(|error| {
            Failure::Setup(format!(
                "the cluster of {} does not respond: {error}; `make test-all` starts one",
                settings.kubeconfig.display()
            ))
        })?;
        eprintln!("Kubernetes {} of {}", version.git_version, settings.kubeconfig.display());
        let home = tempfile::tempdir().map_err(Failure::io("creating a directory for the programs"))?;
        let seconds = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        let audit = AuditLog::new(settings.audit_log.clone());
        let start_position = audit.end()?;
        Ok(Self { settings, client, audit, start_position, run: format!("e2e-{:x}", seconds & 0x00ff_ffff), home })
    }

    /// kubectl with the permissions of this cluster's administrator.
    #[must_use]
    pub fn kubectl(&self, namespace: &str) -> Program {
        self.program(&self.settings.tools.join("kubectl"))
            .args([Path::new("--kubeconfig"), &self.settings.kubeconfig])
            .args(["--namespace", namespace])
    }

    /// Helm with the permissions of this cluster's administrator.
    #[must_use]
    pub fn helm(&self, helm_version: Helm, namespace: &str) -> Program {
        let name = match helm_version {
            Helm::Three => "helm3",
            Helm::Four => "helm",
        };
        self.program(&self.settings.tools.join(name))
            .args([Path::new("--kubeconfig"), &self.settings.kubeconfig])
            .args(["--namespace", namespace])
    }

    /// A kvs-client command. Its `--store` flag uses this cluster's kubeconfig.
    #[must_use]
    pub fn kvs_client(&self) -> Program {
        self.program(&self.settings.kvs_client)
    }

    /// A promtool command.
    #[must_use]
    pub fn promtool(&self) -> Program {
        self.program(&self.settings.tools.join("promtool"))
    }

    /// A command that disconnects a node from the network (`verb` is `cut`) or reconnects it (`verb` is `heal`).
    #[must_use]
    pub fn link(&self, verb: &str, node: &str) -> Program {
        // The kubeconfig is at .cluster/NAME/kubeconfig.
        let state = self.settings.kubeconfig.parent().unwrap_or(Path::new("."));
        let name = state.file_name().unwrap_or_default();
        let program = self.program(&self.settings.tools.join("cluster")).args([verb, "--name"]).args([name]);
        program.args([Path::new("--state"), state]).args([node])
    }

    /// The path of a node's network namespace.
    #[must_use]
    pub fn network_of(&self, node: &str) -> String {
        let name = self.settings.kubeconfig.parent().and_then(Path::file_name).unwrap_or_default();
        format!("/run/netns/kvs-{}-{node}", name.display())
    }

    /// A shell command that runs in the top directory of this repository, as if a user had typed it. kubectl, helm and
    /// kvs-client are on `PATH`, and this cluster is the current context.
    #[must_use]
    pub fn shell(&self, line: &str) -> Program {
        let client = self.settings.kvs_client.parent().unwrap_or(Path::new("."));
        let path = format!("{}:{}:/usr/bin:/bin", self.settings.tools.display(), client.display());
        self.program(Path::new("/bin/bash"))
            .args(["-euc", line])
            .current_directory(repository())
            .env_var("PATH", path)
            .env_var("KUBECONFIG", &self.settings.kubeconfig)
    }

    fn program(&self, path: &Path) -> Program {
        Program::new(path, self.home.path())
    }

    /// Installs the operator's chart into [`OPERATOR_NAMESPACE`], which must exist, and waits until the operator is
    /// ready.
    ///
    /// # Errors
    /// If Helm fails. The error contains its output.
    pub async fn install_operator(&self, helm_version: Helm) -> Result<(), Failure> {
        self.install_operator_with(helm_version, &[]).await
    }

    /// Like `install_operator`, with flags for Helm, such as `--set=replicas=0` to install only the CRDs and roles.
    ///
    /// # Errors
    /// If Helm fails. The error contains its output.
    pub async fn install_operator_with(&self, helm_version: Helm, flags: &[&str]) -> Result<(), Failure> {
        self.helm(helm_version, OPERATOR_NAMESPACE)
            .args(["install", OPERATOR_RELEASE])
            .args([chart("kvs-operator")])
            .args(flags)
            .args(["--wait", "--timeout", "150s"])
            .limit(Duration::from_secs(170))
            .succeed()
            .await
            .map(drop)
    }

    /// The KvsStores of a namespace.
    #[must_use]
    pub fn stores(&self, namespace: &str) -> Api<DynamicObject> {
        Api::namespaced_with(self.client.clone(), namespace, &kvs_stores())
    }

    /// Prepares the cluster for this run: removes everything that an interrupted run left. Refuses a cluster whose
    /// KvsStore CRD belongs to another installation.
    ///
    /// # Errors
    /// If the cluster is not for tests, or the objects of an earlier run can't be deleted.
    pub async fn prepare(&mut self) -> Result<(), Failure> {
        let crds = Api::<CustomResourceDefinition>::all(self.client.clone());
        let crd = crds.get_opt(CRD_NAME).await.map_err(Failure::kubernetes("reading the CRD"))?;
        let owner = crd.map(|crd| crd.annotations().get("meta.helm.sh/release-namespace").cloned().unwrap_or_default());
        match owner.as_deref() {
            None | Some(OPERATOR_NAMESPACE) => self.purge().await?,
            Some(_) => {
                let advice = "set KVS_E2E_STATE to a cluster for tests, as `make test-all` does";
                return Err(Failure::Setup(format!("this cluster already has the CRD of KvsStore; {advice}")));
            }
        }
        self.start_position = self.audit.end()?;
        Ok(())
    }

    /// Deletes everything that the tests created, including the operator and the CRDs. The operator may be deleted
    /// before the stores. This is deliberate: if deleting an object requires a running operator, the purge fails and
    /// reveals that bug.
    ///
    /// # Errors
    /// If an object is not deleted in time.
    pub async fn purge(&self) -> Result<(), Failure> {
        let namespaces = Api::<NamespaceObject>::all(self.client.clone());
        let test_namespaces = ListParams::default().labels(TEST_NAMESPACE_LABEL);
        let list = namespaces.list(&test_namespaces).await.map_err(Failure::kubernetes("listing namespaces"))?;
        for namespace in list {
            delete(&namespaces, &namespace.name_any()).await?;
        }
        until("every namespace of the tests is deleted", PURGE_LIMIT, async || {
            let remaining =
                namespaces.list(&test_namespaces).await.map_err(Failure::kubernetes("listing namespaces"))?;
            let remaining: Vec<String> = remaining.iter().map(why_not_deleted).collect();
            if remaining.is_empty() { Ok(()) } else { Err(NotYet(remaining.join(", "))) }
        })
        .await?;
        // Delete the cluster-scoped objects, and the namespace of deploy/operator.yaml.
        self.kubectl("default")
            .args(["delete", "--ignore-not-found", "--selector", "app.kubernetes.io/part-of=aryavarth-kvs"])
            .args(["customresourcedefinitions,clusterroles,clusterrolebindings,namespaces"])
            .succeed()
            .await
            .map(drop)
    }
}

/// The path of a chart in this repository.
#[must_use]
pub fn chart(name: &str) -> std::path::PathBuf {
    repository().join("charts").join(name)
}

/// KvsStore as a generic resource, without the operator's Rust types, as other clients see it.
#[must_use]
pub fn kvs_stores() -> ApiResource {
    custom_resource("KvsStore", "kvsstores")
}

/// KvsBackup as a generic resource.
#[must_use]
pub fn kvs_backups() -> ApiResource {
    custom_resource("KvsBackup", "kvsbackups")
}

/// KvsBackupSchedule as a generic resource.
#[must_use]
pub fn kvs_backup_schedules() -> ApiResource {
    custom_resource("KvsBackupSchedule", "kvsbackupschedules")
}

fn custom_resource(kind: &str, plural: &str) -> ApiResource {
    ApiResource {
        group: "kvs.aryavarth.io".into(),
        version: "v1alpha1".into(),
        api_version: "kvs.aryavarth.io/v1alpha1".into(),
        kind: kind.into(),
        plural: plural.into(),
    }
}

/// Deletes a namespace. A missing namespace is not an error.
async fn delete(namespaces: &Api<NamespaceObject>, name: &str) -> Result<(), Failure> {
    match namespaces.delete(name, &DeleteParams::default()).await {
        Ok(_) => Ok(()),
        // The namespace does not exist, or is already being deleted.
        Err(kube::Error::Api(status)) if matches!(status.code, 404 | 409) => Ok(()),
        Err(error) => Err(Failure::kubernetes(format!("deleting namespace {name}"))(error)),
    }
}

/// The reason why a namespace still exists.
fn why_not_deleted(namespace: &NamespaceObject) -> String {
    let conditions = namespace.status.iter().flat_map(|status| status.conditions.iter().flatten());
    let reasons: Vec<&str> = conditions
        .filter(|condition| condition.status == "True")
        .filter_map(|condition| condition.message.as_deref())
        .collect();
    format!("{} ({})", namespace.name_any(), reasons.join("; "))
}
