//! `Settings`: the cluster and the programs that the tests use, from environment variables.

use std::env;
use std::path::{Path, PathBuf};

use crate::failure::Failure;

/// The cluster and the programs.
#[derive(Debug, Clone)]
pub struct Settings {
    /// The cluster's kubeconfig with administrator permissions.
    pub kubeconfig: PathBuf,
    /// The audit log of the API server, with one JSON object per line.
    pub audit_log: PathBuf,
    /// The directory with kubectl, helm, helm3 and promtool.
    pub tools: PathBuf,
    /// The program kvs-client.
    pub kvs_client: PathBuf,
    /// The program kvs-operator, for tests that run it as a process.
    pub kvs_operator: PathBuf,
    /// Whether the namespaces of failed tests are kept for inspection.
    pub keep_failed: bool,
    /// Whether a failed test runs a second time.
    pub second_attempt: bool,
}

/// The top directory of this repository.
#[must_use]
pub fn repository() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).expect("the crate is two directories below the top")
}

impl Settings {
    /// Reads the environment variables, and checks that the required files and programs exist.
    ///
    /// # Errors
    /// If a prerequisite is missing. The error names the command that provides it.
    pub fn from_environment() -> Result<Self, Failure> {
        let state = directory("KVS_E2E_STATE", "the directory of a running test cluster, such as .cluster/test")?;
        let tools = directory("KVS_E2E_TOOLS", "the directory with kubectl, helm, helm3 and promtool")?;
        let settings = Self {
            kubeconfig: existing(state.join("kubeconfig"), "start the cluster first, with `make test-all`")?,
            audit_log: existing(state.join("audit.log"), "start the cluster first, with `make test-all`")?,
            kvs_client: program("KVS_CLIENT", "kvs-client")?,
            kvs_operator: program("KVS_OPERATOR", "kvs-operator")?,
            keep_failed: env::var_os("KVS_E2E_KEEP").is_some(),
            second_attempt: env::var_os("KVS_E2E_SECOND_ATTEMPT").is_some(),
            tools,
        };
        for tool in ["kubectl", "helm", "promtool"] {
            existing(settings.tools.join(tool), "build the tools with scripts/tools")?;
        }
        Ok(settings)
    }
}

/// Whether `make test-long` or `make torture-operator` runs the tests.
pub(crate) fn is_long() -> bool {
    env::var_os("KVS_E2E_LONG").is_some() || is_torture()
}

/// Whether `make torture-operator` runs the tests.
#[must_use]
pub fn is_torture() -> bool {
    env::var("KVS_TORTURE").is_ok_and(|mode| mode == "full")
}

/// The directory that the environment variable `variable` names. A relative path is resolved against the top of the
/// repository.
fn directory(variable: &str, meaning: &str) -> Result<PathBuf, Failure> {
    let Some(value) = env::var_os(variable).filter(|value| !value.is_empty()) else {
        return Err(Failure::Setup(format!(
            "{variable} is not set ({meaning}); `make test-all` starts a Kubernetes cluster and runs these tests on it"
        )));
    };
    Ok(repository().join(value))
}

/// The program that the environment variable `variable` names. The default is the program `name` in cargo's target
/// directory.
fn program(variable: &str, name: &str) -> Result<PathBuf, Failure> {
    let advice = format!("run `cargo build -p {name}`, or set {variable} to the program");
    if let Some(value) = env::var_os(variable).filter(|value| !value.is_empty()) {
        return existing(repository().join(value), &advice);
    }
    let own = env::current_exe().map_err(Failure::io("finding this program"))?;
    // The test program is at target/PROFILE/build/kvs-e2e/HASH/out/stories-HASH.
    let profile = own.ancestors().nth(5).unwrap_or(Path::new("."));
    existing(profile.join(name), &advice)
}

fn existing(path: PathBuf, advice: &str) -> Result<PathBuf, Failure> {
    if path.exists() { Ok(path) } else { Err(Failure::Setup(format!("{} does not exist; {advice}", path.display()))) }
}
