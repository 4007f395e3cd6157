//! `Terminal`: runs the commands of a document in a shell, as a reader would. The shell has the plugin `kubectl kvs`
//! installed, and has one store and its namespace selected.
//!
//! Invariants: commands write their files into a temporary directory. A command of kvs-client without an address
//! connects to the selected store.

use std::fs;
use std::os::unix::fs::symlink;
use std::time::Duration;

use tempfile::TempDir;

use crate::failure::Failure;
use crate::page::{Page, Step};
use crate::process::Program;
use crate::settings::repository;
use crate::store::Store;

/// The time limit of a command.
pub const COMMAND_LIMIT: Duration = Duration::from_secs(180);

/// A shell with its working directory.
pub struct Terminal {
    store: Store,
    directory: TempDir,
}

impl Terminal {
    /// Opens a shell with `store` selected. The store need not exist.
    ///
    /// # Errors
    /// If the working directory can't be prepared.
    pub async fn open(store: &Store) -> Result<Self, Failure> {
        let settings = &store.namespace.cluster.settings;
        let directory = tempfile::tempdir().map_err(Failure::io("creating a working directory"))?;
        let file = |name: &str| directory.path().join(name);
        fs::copy(&settings.kubeconfig, file("kubeconfig")).map_err(Failure::io("copying the kubeconfig"))?;
        symlink(&settings.kvs_client, file("kubectl-kvs")).map_err(Failure::io("installing the plugin"))?;
        symlink(repository().join("deploy"), file("deploy")).map_err(Failure::io("linking the manifests"))?;
        let terminal = Self { store: store.clone(), directory };
        terminal.run(&format!("kubectl config set-context --current --namespace {}", store.namespace.name)).await?;
        Ok(terminal)
    }

    /// A command line in this shell.
    #[must_use]
    pub fn command(&self, line: &str) -> Program {
        let shell = self.store.namespace.cluster.shell(&format!("PATH=$PATH:$PWD; {line}"));
        shell
            .current_directory(self.directory.path())
            .env_var("KUBECONFIG", self.directory.path().join("kubeconfig"))
            .env_var("KVS_STORE", self.store.full_name())
            // An editor that changes nothing.
            .env_var("KUBE_EDITOR", "true")
            .limit(COMMAND_LIMIT)
    }

    /// Runs a command line, which must succeed, and returns its standard output.
    ///
    /// # Errors
    /// If the command fails. The error contains its output.
    pub async fn run(&self, line: &str) -> Result<String, Failure> {
        self.command(line).succeed().await
    }

    /// Runs the commands of a page and creates its objects, in the order of the page.
    ///
    /// # Errors
    /// If a step fails. The error contains the step's output.
    ///
    /// # Panics
    /// If the page has no steps.
    pub async fn follow(&self, page: &Page) -> Result<(), Failure> {
        let steps = page.steps();
        assert!(!steps.is_empty(), "the document has no commands: {page:?}");
        for step in steps {
            match step {
                Step::Command(line) => self.run(&line).await.map(drop)?,
                Step::Manifest(manifest) => self.create(manifest).await?,
            }
        }
        Ok(())
    }

    /// Creates an object. If it is one of the operator's custom resources, waits until the operator has processed it.
    async fn create(&self, manifest: String) -> Result<(), Failure> {
        let name = self.command("kubectl create --output name --filename -").input(manifest).succeed().await?;
        let condition = match name.split('.').next() {
            Some("kvsstore") => "Ready",
            Some("kvsbackup") => "Complete",
            Some("kvsbackupschedule") => "Scheduled",
            _ => return Ok(()),
        };
        self.run(&format!("kubectl wait --for=condition={condition} --timeout=150s {name}")).await.map(drop)
    }
}
