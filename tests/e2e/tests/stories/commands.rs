//! Runs the Kubernetes commands from the documents and from the charts' notes. Some tests reach outside their
//! namespace: they reinstall the operator, create and delete CRDs and a Node, and delete all stores, backups, PVCs and
//! Secrets in the namespace `default`.
//!
//! Invariant: the commands run as the document shows them. Each test names the placeholders and values that it
//! replaces.

use std::collections::BTreeSet;

use kube::ResourceExt as _;
use kvs_e2e::cluster::{Helm, OPERATOR_NAMESPACE};
use kvs_e2e::namespace::Namespace;
use kvs_e2e::page::{Page, Step};
use kvs_e2e::runner::TestResult;
use kvs_e2e::server_process::ServerProcess;
use kvs_e2e::store::READY_LIMIT;
use kvs_e2e::terminal::{COMMAND_LIMIT, Terminal};
use kvs_e2e::{Failure, NotYet, until};

use crate::access::{self, wait_for_reason};
use crate::group::wait_for_voters;
use crate::helm::uninstall_operator_and_crds;
use crate::incidents::{self, store_with_one_key};
use crate::lost_parts;
use crate::overrides::foreign_crds;
use crate::production;
use crate::s3_server::{KEY_ID, S3Server, SECRET_KEY};

/// Deletes everything that the documents create in their namespaces. Missing objects are not an error.
const CLEAN_UP: &str = "set +e
    helm uninstall orders --namespace default
    kubectl delete kvsbackupschedules,kvsbackups,kvsstores --all --namespace default
    kubectl delete persistentvolumeclaims,secrets --all --namespace default
    helm uninstall kvs-operator --namespace kvs-system --wait
    kubectl delete namespace kvs-system
    kubectl delete crd --selector app.kubernetes.io/part-of=aryavarth-kvs
    exit 0";
/// The section of docs/backup.md that needs an archive.
pub(super) const GOING_BACK: &str = "Point-in-time recovery";
/// The sections of docs/reference/backups.md that create an archive, and that restore from it.
const ARCHIVE: &str = "Archive";
const FROM_ARCHIVE: &str = "Restore into a new store";
/// Creates and installs a parent chart.
const PARENT: &str = "mkdir DIRECTORY/charts
    cp -R charts/kvs-operator charts/kvs-store DIRECTORY/charts/
    echo '{apiVersion: v2, name: shop, version: 1.0.0, dependencies: [{name: kvs-operator, version: \"*\"}, \
        {name: kvs-store, version: \"*\", condition: kvs-store.enabled}]}' >DIRECTORY/Chart.yaml
    echo '{kvs-store: {name: orders, storage: {size: 64Mi}}}' >DIRECTORY/values.yaml
    helm install shop DIRECTORY --namespace NAMESPACE --wait --timeout 60s FIRST
    helm upgrade shop DIRECTORY --namespace NAMESPACE SECOND
    kubectl wait --for=condition=Ready kvsstore/orders --namespace NAMESPACE --timeout=90s";

/// Installs the operator and prepares a store for production, as docs/production.md describes it.
pub(super) async fn of_documents(namespace: Namespace) -> TestResult {
    uninstall_operator_and_crds(&namespace, Helm::Four).await?;
    clean_up(&namespace, install_and_prepare(&namespace).await).await
}

/// Runs the commands in the README and notes of the operator's chart, and then of the store's chart. Finally installs
/// the parent chart that the operator's README describes.
pub(super) async fn of_charts(namespace: Namespace) -> TestResult {
    uninstall_operator_and_crds(&namespace, Helm::Four).await?;
    clean_up(&namespace, install_charts(&namespace).await).await?;
    install_parent_chart(&namespace).await
}

/// Cleans up even after a failure, because the documented commands create objects outside the test's namespace.
async fn clean_up(namespace: &Namespace, result: TestResult) -> TestResult {
    let cleaned = namespace.cluster.shell(CLEAN_UP).limit(COMMAND_LIMIT).succeed().await;
    result.and(cleaned.map(drop))
}

/// Installs a parent chart that depends on the operator's chart and the store's chart. Uses the two steps from the
/// README, on a cluster without the CRDs.
async fn install_parent_chart(namespace: &Namespace) -> TestResult {
    let mut flags = Page::read("charts/kvs-operator/README.md")?.inline_code();
    flags.retain(|code| code.starts_with("--set kvs-store."));
    let [first, second] = flags.as_slice() else {
        return Err(Failure::Unexpected(format!("the README does not describe two steps: {flags:?}")));
    };
    let directory = tempfile::tempdir().map_err(Failure::io("creating a directory for the chart"))?;
    let line =
        PARENT.replace("DIRECTORY", &directory.path().display().to_string()).replace("NAMESPACE", OPERATOR_NAMESPACE);
    let line = line.replace("FIRST", first).replace("SECOND", second);
    let installed = namespace.cluster.shell(&line).limit(COMMAND_LIMIT).succeed().await;
    // Always uninstall this operator. It has its own Lease, so it would also manage the stores of later tests.
    let helm = namespace.cluster.helm(Helm::Four, OPERATOR_NAMESPACE).limit(COMMAND_LIMIT);
    let uninstalled = helm.args(["uninstall", "shop", "--ignore-not-found", "--wait"]).succeed().await;
    installed.and(uninstalled).map(drop)
}

async fn install_and_prepare(namespace: &Namespace) -> TestResult {
    // tests/bin/install runs the commands of docs/install.md.
    let install = "helm install kvs-operator charts/kvs-operator --namespace kvs-system --create-namespace";
    run_all(namespace, &[install.to_owned()]).await?;
    production::follow_the_page(namespace).await
}

async fn install_charts(namespace: &Namespace) -> TestResult {
    let mut count = run_all(namespace, &Page::read("charts/kvs-operator/README.md")?.block_commands()).await?;
    count += run_all(namespace, &notes(namespace, "kvs-operator", "kvs-system").await?).await?;
    count += run_all(namespace, &Page::read("charts/kvs-store/README.md")?.block_commands()).await?;
    count += run_all(namespace, &notes(namespace, "orders", "default").await?).await?;
    assert!(count >= 14, "the charts have only {count} commands");
    Ok(())
}

/// Runs the commands in order, and returns how many it ran.
async fn run_all(namespace: &Namespace, commands: &[String]) -> Result<usize, Failure> {
    assert!(!commands.is_empty(), "the document has no commands");
    for command in commands {
        namespace.cluster.shell(command).limit(COMMAND_LIMIT).succeed().await?;
    }
    Ok(commands.len())
}

/// The commands in a release's notes.
async fn notes(namespace: &Namespace, release: &str, release_namespace: &str) -> Result<Vec<String>, Failure> {
    let text = namespace.cluster.helm(Helm::Four, release_namespace).args(["get", "notes", release]).succeed().await?;
    Ok(text.lines().filter(|line| line.starts_with("  ")).map(str::to_owned).collect())
}

/// Runs the commands for backups in docs/backup.md and docs/reference/backups.md, with the endpoint and the keys of the
/// test's S3 server.
pub(super) async fn of_backups(namespace: Namespace) -> TestResult {
    let server = S3Server::start(&namespace, "http").await?;
    let orders = store_with_one_key(&namespace).await?;
    let terminal = Terminal::open(&orders).await?;
    let pvc = "{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: orders-backups}, \
        spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 128Mi}}}}";
    namespace.apply(pvc).await?;
    let page = Page::read("docs/reference/backups.md")?.with("https://s3.example", &server.endpoint);
    let mut page = page.with("=YOUR_KEY_ID", &format!("={KEY_ID}")).with("=YOUR_KEY", &format!("={SECRET_KEY}"));
    let restores = page.take_section("Start a store from a backup")?;
    let lost_cluster = page.take_section("Restore a lost cluster")?;
    // `of_archives` runs the first two sections. The others only name commands, or need no Kubernetes.
    for title in [ARCHIVE, FROM_ARCHIVE, "Restores", "Without Kubernetes"] {
        page.take_section(title)?;
    }

    terminal.follow(&Page::read("docs/backup.md")?.take_section("Make a backup")?).await?;
    terminal.follow(&page).await?;
    let path = terminal.run("kubectl get kvsbackup before-the-move --output jsonpath={.status.path}").await?;
    terminal.follow(&restores.with("orders/before-the-move-1a2b3c4d", &path)).await?;
    for name in ["orders-copy", "orders-restored", "orders-from-volume", "orders-from-bucket"] {
        assert_eq!(namespace.store(name).get("order/1").await?, "kept", "{name}");
    }

    // Simulate a lost cluster: keep only the bucket and the Secrets.
    terminal.run("kubectl delete kvsbackupschedules,kvsbackups,kvsstores --all --cascade=foreground").await?;
    terminal.run("kubectl delete pvc --all").await?;
    terminal.follow(&lost_cluster.with("10Gi", "64Mi")).await?;
    assert_eq!(orders.get("order/1").await?, "kept");
    Ok(())
}

/// Runs the commands for archives in docs/reference/backups.md, and then undoes a flush as in docs/backup.md.
pub(super) async fn of_archives(namespace: Namespace) -> TestResult {
    let server = S3Server::start(&namespace, "http").await?;
    server.create_secret(&namespace).await?;
    let orders = namespace.store("orders");
    let (terminal, mut page) = (Terminal::open(&orders).await?, Page::read("docs/reference/backups.md")?);
    let copies = page.take_section(FROM_ARCHIVE)?;
    terminal.follow(&page.take_section(ARCHIVE)?.with("https://s3.example", &server.endpoint)).await?;
    terminal.run("kubectl wait --for=condition=Archiving kvsstore/orders --timeout=120s").await?;
    orders.set("order/1", "kept").await?;
    terminal.follow(&copies).await?;
    assert_eq!(namespace.store("orders-copy").get("order/1").await?, "kept");

    orders.client(["redis", "FLUSHALL"]).succeed().await?;
    // `going_back::some_keys_return` runs the commands that name a time.
    let commands = Page::read("docs/backup.md")?.take_section(GOING_BACK)?.block_commands();
    for line in commands.iter().filter(|line| !line.contains(" 14:")) {
        terminal.run(&line.replace("--in-place", "--in-place --yes")).await?;
    }
    assert_eq!(orders.get("order/1").await?, "kept");

    // The last line of a restore names the point that undoes it.
    orders.set("order/2", "later").await?;
    let printed = terminal.run("kubectl kvs restore orders --in-place --yes --until before-flush").await?;
    assert_eq!(orders.client(["count"]).succeed().await?.trim(), "1");
    let undo = printed.split_whitespace().last().unwrap_or_default();
    terminal.run(&format!("kubectl kvs restore orders --in-place --yes --until {undo}")).await?;
    assert_eq!(orders.get("order/2").await?, "later");
    Ok(())
}

/// Applies the manifest of docs/under-the-hood.md. A test of kvs-client runs the commands of that page.
pub(super) async fn of_the_core(namespace: Namespace) -> TestResult {
    for step in Page::read("docs/under-the-hood.md")?.steps() {
        if let Step::Manifest(manifest) = step {
            namespace.apply(manifest).await?;
        }
    }
    let orders = namespace.store("orders");
    orders.ready().await?;
    let status = orders.server_status().await?;
    assert_eq!([&status["engine"], &status["pool"]], ["sled", "rayon"]);
    assert_eq!(status["threads"], 2);
    Ok(())
}

/// Runs the commands of docs/operator.md.
pub(super) async fn of_operations(namespace: Namespace) -> TestResult {
    let orders = store_with_one_key(&namespace).await?;
    let mut page = Page::read("docs/operator.md")?;
    // Skip these sections, because `new_volumes`, `incidents::pvc_deleted` and `lost_parts` test them.
    page.take_section("Replace the volumes")?;
    page.take_section(incidents::RESCUE)?;
    page.take_section(lost_parts::RETAINED)?;
    page.take_section(lost_parts::SET_ASIDE)?;
    Terminal::open(&orders).await?.follow(&page).await?;
    wait_for_voters(&orders, 3).await?;
    assert_eq!(orders.get("order/1").await?, "kept");
    Ok(())
}

/// Runs the Kubernetes commands of docs/high-availability.md. The tests of kvs-server cover the page's other sections.
pub(super) async fn of_high_availability(namespace: Namespace) -> TestResult {
    let orders = namespace.store("orders");
    let terminal = Terminal::open(&orders).await?;
    let mut page =
        Page::read("docs/high-availability.md")?.with("{replicas: 3}", "{replicas: 3, update: {minReadySeconds: 0}}");
    terminal.follow(&page.take_section("On Kubernetes")?).await?;
    wait_for_voters(&orders, 3).await?;
    orders.set("order/1", "kept").await?;

    terminal.follow(&page.take_section("Replace a member, or change their number")?).await?;
    wait_for_voters(&orders, 3).await?;

    let pod = orders.pod().await?.uid().unwrap_or_default();
    terminal.follow(&page.take_section("Rotate the secret of the members")?).await?;
    orders.replacement_pod(&pod).await?;
    wait_for_voters(&orders, 3).await?;

    terminal.run("kubectl delete pvc data-orders-1 data-orders-2 --wait=false").await?;
    terminal.run("kubectl delete pod orders-1 orders-2").await?;
    incidents::wait_until_degraded(&orders, "MajorityLost").await?;
    terminal.follow(&page.take_section("When most members have lost their data")?).await?;
    wait_for_voters(&orders, 3).await?;
    assert_eq!(orders.get("order/1").await?, "kept");

    page.take_section("On your own machines")?;
    assert_eq!(page.steps(), [], "no test runs these commands");
    Ok(())
}

/// A node without a kubelet, for the commands about lost nodes.
const LOST_NODE: &str = "lost-node";

/// Runs each Kubernetes command in docs/reference/troubleshooting.md, docs/runbooks.md and docs/connect.md once. The
/// target is a store with a Certificate, a PodMonitor and backups. `monitoring.rs` runs the Prometheus queries of these
/// pages.
pub(super) async fn of_troubleshooting(namespace: Namespace) -> TestResult {
    foreign_crds(&namespace, &["create"]).succeed().await?;
    namespace.apply(format!("{{apiVersion: v1, kind: Node, metadata: {{name: {LOST_NODE}}}}}")).await?;
    let result = troubleshoot(&namespace).await;
    namespace.kubectl(["delete", "node", LOST_NODE]).succeed().await?;
    foreign_crds(&namespace, &["delete"]).succeed().await?;
    result
}

async fn troubleshoot(namespace: &Namespace) -> TestResult {
    let orders = namespace.store("orders");
    let terminal = Terminal::open(&orders).await?;
    // cert-manager is not running, so the test creates the certificates itself.
    access::certificate(namespace, "orders").await?;
    access::certificate(namespace, "copy").await?;
    orders.apply("{tls: {mode: Server, issuerRef: {name: ca}}, monitoring: {podMonitor: Enabled}}").await?;
    wait_for_reason(&orders, "TLSReady", "CertificateValid").await?;
    wait_for_reason(&orders, "ConfigurationWarning", "NoResources").await?;
    orders.ready().await?;
    for line in [
        "kubectl apply --filename deploy/examples/backup.yaml",
        "kubectl wait --for=condition=Complete kvsbackup/orders-before-the-move --timeout=150s",
        "kubectl get secret orders-tls --output 'jsonpath={.data.tls\\.crt}' | base64 --decode >tls.crt",
        "kvs-client backup first && kvs-server restore --from first --data-dir stopped",
        "echo 'maxValueBytes: 65536' >kvs.yaml",
    ] {
        terminal.run(line).await?;
    }

    let server = ServerProcess::of(&orders.pod().await?)?;
    let volume = orders.pvc().await?.spec.and_then(|spec| spec.volume_name).unwrap_or_default();
    // Order matters: replace `NEWSTORE` first, because it contains the placeholder `STORE`.
    let mut commands = troubleshooting_commands(&[
        ("kvs-system", OPERATOR_NAMESPACE),
        ("NAMESPACE", &namespace.name),
        ("NEWSTORE", "copy"),
        ("STORE", "orders"),
        ("POD", "orders-0"),
        ("PID", &server.pid().to_string()),
        ("SECRET", "orders-tls"),
        ("SCHEDULE", "orders-nightly"),
        ("BACKUP_DIR", "second"),
        ("BACKUP", "orders-before-the-move"),
        ("DATA_DIR", "stopped"),
        ("CONFIG_FILE", "kvs.yaml"),
        ("FILE", "export-$$.jsonl"),
        ("VOLUME", &volume),
        ("NODE", LOST_NODE),
    ])?;
    let mut take = |word: &str| commands.extract_if(.., |line| line.contains(word)).collect::<Vec<_>>();
    let endless = [take(" port-forward "), take(" --watch"), take(" MONITOR")].concat();
    let after_a_crash = take(" --previous");
    let disruptive = [take(" delete "), take(" hibernate ")].concat();

    assert!(commands.len() >= 40, "the pages have only these commands: {commands:?}");
    for line in commands {
        terminal.run(&line).await?;
    }
    for line in endless {
        // Each prints a line when it works, and runs until it is killed. Let kubectl choose a free local port.
        terminal.command(&format!("exec {}", line.replace(" 4000", " :4000"))).start()?.next_line().await?;
    }
    server.kill()?;
    for line in after_a_crash {
        until("the log of the previous run exists", READY_LIMIT, async || {
            terminal.run(&line).await.map_err(NotYet::from)
        })
        .await?;
    }
    for line in disruptive {
        terminal.run(&line).await?;
    }
    incidents::delete_with_namespace(namespace, &volume).await
}

/// The distinct commands of the troubleshooting pages, with values for their placeholders.
fn troubleshooting_commands(values: &[(&str, &str)]) -> Result<BTreeSet<String>, Failure> {
    let mut steps = Page::read("docs/reference/troubleshooting.md")?.steps();
    steps.extend(Page::read("docs/runbooks.md")?.steps());
    let lines = steps.into_iter().filter_map(|step| match step {
        Step::Command(line) => Some(line),
        Step::Manifest(_) => None,
    });
    // tests/bin/documents runs the other examples of this page.
    let mut connecting = Page::read("docs/connect.md")?.inline_code();
    connecting.retain(|code| code.starts_with("kubectl "));
    let fill_in = |line: String| values.iter().fold(line, |line, (name, value)| line.replace(name, value));
    Ok(lines.chain(connecting).map(fill_in).collect())
}
