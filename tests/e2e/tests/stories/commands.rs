//! Runs the commands of docs/install.md for Kubernetes, of docs/production.md, and of the charts' READMEs and notes.
//!
//! Invariants: the commands run exactly as in the document and in the same order, in the top directory of this
//! repository, without any others in between. A command is a line in a block that is marked `sh`, or an indented line
//! of Helm's notes, with its indentation. The only difference is the flag for the registry, which is removed because
//! the nodes already have the images.

use std::time::Duration;

use kvs_e2e::cluster::{Helm, OPERATOR_NAMESPACE};
use kvs_e2e::namespace::Namespace;
use kvs_e2e::runner::TestResult;
use kvs_e2e::{Failure, repository};

use crate::helm::uninstall_operator_and_crds;

/// The time limit of a command.
const COMMAND_LIMIT: Duration = Duration::from_secs(180);
/// Deletes everything that the documents create in their namespaces. Missing objects are not an error.
const CLEAN_UP: &str = "set +e
    helm uninstall orders --namespace default
    kubectl delete kvsbackupschedules,kvsbackups,kvsstores --all --namespace default
    kubectl delete persistentvolumeclaims,secrets --all --namespace default
    rm -f ca.key ca.crt tls.key tls.crt
    helm uninstall kvs-operator --namespace kvs-system --wait
    kubectl delete namespace kvs-system
    kubectl delete crd --selector app.kubernetes.io/part-of=aryavarth-kvs
    exit 0";
/// Creates and installs a parent chart. It is deleted with the namespace of the tests' operator.
const PARENT: &str = "mkdir FOLDER/charts
    cp -R charts/kvs-operator charts/kvs-store FOLDER/charts/
    echo '{apiVersion: v2, name: shop, version: 1.0.0, dependencies: [{name: kvs-operator, version: \"*\"}, \
        {name: kvs-store, version: \"*\", condition: kvs-store.enabled}]}' >FOLDER/Chart.yaml
    echo '{kvs-store: {name: orders, storage: {size: 64Mi}}}' >FOLDER/values.yaml
    helm install shop FOLDER --namespace NAMESPACE --wait --timeout 60s FIRST
    helm upgrade shop FOLDER --namespace NAMESPACE SECOND
    kubectl wait --for=condition=Ready kvsstore/orders --namespace NAMESPACE --timeout=90s";

/// The flag in docs/install.md that names the user's registry.
const REGISTRY: &str = " --set global.imageRegistry=registry.example";

/// Installs the operator and prepares a store for production, as the documents describe it.
pub(super) async fn of_documents(namespace: Namespace) -> TestResult {
    uninstall_operator_and_crds(&namespace, Helm::Four).await?;
    clean_up(&namespace, install_and_prepare(&namespace).await).await
}

/// Follows the README and the notes of the operator's chart, then those of the store's chart, and finally installs the
/// parent chart that both READMEs describe.
pub(super) async fn of_charts(namespace: Namespace) -> TestResult {
    uninstall_operator_and_crds(&namespace, Helm::Four).await?;
    clean_up(&namespace, install_charts(&namespace).await).await?;
    install_parent_chart(&namespace).await
}

/// Cleans up even after a failure, because the documents use their own namespaces.
async fn clean_up(namespace: &Namespace, result: TestResult) -> TestResult {
    let cleaned = namespace.cluster.shell(CLEAN_UP).limit(COMMAND_LIMIT).succeed().await;
    result.and(cleaned.map(drop))
}

/// A parent chart with both charts as dependencies installs an operator and a store in the two steps that the READMEs
/// describe, on a cluster without the CRDs.
async fn install_parent_chart(namespace: &Namespace) -> TestResult {
    let readme = read("charts/kvs-operator/README.md")?;
    let advice = readme.split("\n\n").find(|part| part.starts_with("**A parent chart")).unwrap_or_default();
    let flags: Vec<&str> = advice.split('`').filter(|code| code.starts_with("--set ")).collect();
    let &[first, second] = flags.as_slice() else {
        return Err(Failure::Unexpected(format!("the README does not describe two steps: {advice}")));
    };
    let directory = tempfile::tempdir().map_err(Failure::io("creating a directory for the chart"))?;
    let line =
        PARENT.replace("FOLDER", &directory.path().display().to_string()).replace("NAMESPACE", OPERATOR_NAMESPACE);
    let line = line.replace("FIRST", first).replace("SECOND", second);
    namespace.cluster.shell(&line).limit(COMMAND_LIMIT).succeed().await.map(drop)
}

async fn install_and_prepare(namespace: &Namespace) -> TestResult {
    let install = section(&read("docs/install.md")?, "## Kubernetes")?;
    assert!(install.contains(REGISTRY), "{install}");
    run_all(namespace, &blocks(&install.replace(REGISTRY, ""))).await?;
    let count = run_all(namespace, &blocks(&read("docs/production.md")?)).await?;
    assert!(count >= 15, "docs/production.md has only {count} commands");
    Ok(())
}

async fn install_charts(namespace: &Namespace) -> TestResult {
    let mut count = run_all(namespace, &blocks(&read("charts/kvs-operator/README.md")?)).await?;
    count += run_all(namespace, &notes(namespace, "kvs-operator", "kvs-system").await?).await?;
    count += run_all(namespace, &blocks(&read("charts/kvs-store/README.md")?)).await?;
    count += run_all(namespace, &notes(namespace, "orders", "default").await?).await?;
    assert!(count >= 14, "the charts have only {count} commands");
    Ok(())
}

/// Runs the commands in order, and returns their number.
async fn run_all(namespace: &Namespace, commands: &[String]) -> Result<usize, Failure> {
    assert!(!commands.is_empty(), "the document has no commands");
    for command in commands {
        namespace.cluster.shell(command).limit(COMMAND_LIMIT).succeed().await?;
    }
    Ok(commands.len())
}

fn read(path: &str) -> Result<String, Failure> {
    std::fs::read_to_string(repository().join(path)).map_err(Failure::io(format!("reading {path}")))
}

/// The section of a document below a heading, up to the next heading of the same level.
fn section(text: &str, heading: &str) -> Result<String, Failure> {
    let after = text.split_once(&format!("\n{heading}\n"));
    let (_, after) = after.ok_or_else(|| Failure::Unexpected(format!("no document has a section '{heading}'")))?;
    Ok(after.split("\n## ").next().unwrap_or_default().to_owned())
}

/// The commands in blocks that are marked as shell.
fn blocks(text: &str) -> Vec<String> {
    let blocks = text.split("```sh\n").skip(1).map(|rest| rest.split("```").next().unwrap_or_default());
    blocks.flat_map(str::lines).filter(|line| !line.trim().is_empty()).map(str::to_owned).collect()
}

/// The commands in a release's notes.
async fn notes(namespace: &Namespace, release: &str, release_namespace: &str) -> Result<Vec<String>, Failure> {
    let text = namespace.cluster.helm(Helm::Four, release_namespace).args(["get", "notes", release]).succeed().await?;
    Ok(text.lines().filter(|line| line.starts_with("  ")).map(str::to_owned).collect())
}
