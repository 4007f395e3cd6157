//! Builds a store only from docs/production.md. That store then meets a flush and the loss of its namespace. The
//! sections run in the order of real life, so the recovery needs the files that all earlier sections have left.
//!
//! Invariant: only the bucket, its keys, the certificate and the manifest outlast the namespace.

use std::fs;
use std::rc::Rc;
use std::time::Duration;

use kvs_e2e::namespace::Namespace;
use kvs_e2e::page::Page;
use kvs_e2e::runner::TestResult;
use kvs_e2e::store::{READY_LIMIT, Store};
use kvs_e2e::terminal::Terminal;
use kvs_e2e::{Failure, NotYet, repository, until};

use crate::overrides::foreign_crds;
use crate::s3_server::{KEY_ID, S3Server, SECRET_KEY};

/// The time limit of a command. The page waits for up to 300 s.
const STEP_LIMIT: Duration = Duration::from_secs(320);

/// Runs all commands of the page, with the test's S3 server, and with its namespace in place of `default`.
pub(super) async fn follow_the_page(namespace: &Namespace) -> TestResult {
    let server = S3Server::start(namespace, "http").await?;
    let orders = namespace.store("orders");
    let terminal = Terminal::open(&orders).await?;
    let mut page = read_with_keys("docs/production.md")?
        .with(" default/", &format!(" {}/", namespace.name))
        .with(".default.svc", &format!(".{}.svc", namespace.name))
        .with(" charts/", &format!(" {}/charts/", repository().display()));
    let edits = format!("s|https://s3.example|{}|; s|^spec:|&\\n  update: {{minReadySeconds: 0}}|", server.endpoint);
    terminal.run(&format!("sed '{edits}' deploy/examples/production.yaml >orders.yaml")).await?;
    run(&terminal, &page.take_section("Create the store")?).await?;
    orders.set("order/1", "kept").await?;
    run(&terminal, &page.take_section("Security")?).await?;
    monitor(&terminal, namespace).await?;

    flush(&terminal, &orders).await?;
    undo_flush(&terminal).await?;
    assert_eq!(orders.get("order/1").await?, "kept");

    orders.set("order/2", "later").await?;
    terminal.run(&format!("kubectl delete namespace {}", namespace.name)).await?;
    Namespace::create(Rc::clone(&namespace.cluster), namespace.name.clone()).await?;
    run(&terminal, &read_with_keys("docs/backup.md")?.take_section("Restore a lost namespace")?).await?;
    assert_eq!([orders.get("order/1").await?, orders.get("order/2").await?], ["kept", "later"]);

    run(&terminal, &page).await
}

/// Reads a page, and fills in the keys of the test's S3 server.
fn read_with_keys(path: &str) -> Result<Page, Failure> {
    Ok(Page::read(path)?.with("=YOUR_KEY_ID", &format!("={KEY_ID}")).with("=YOUR_KEY", &format!("={SECRET_KEY}")))
}

/// Gives the chart the values of the page. Their label must reach the PodMonitors of the stores.
async fn monitor(terminal: &Terminal, namespace: &Namespace) -> TestResult {
    let page = fs::read_to_string(repository().join("docs/production.md")).map_err(Failure::io("reading the page"))?;
    let values = page.split("```").find_map(|block| block.strip_prefix("yaml\nmonitoring:"));
    let values = format!("monitoring:{}", values.expect("the page has values for monitoring"));

    // The label lets the cleanup delete these CRDs.
    foreign_crds(namespace, &["create"]).succeed().await?;
    foreign_crds(namespace, &["label", "app.kubernetes.io/part-of=aryavarth-kvs"]).succeed().await?;
    foreign_crds(namespace, &["wait", "--for=condition=Established"]).succeed().await?;
    let chart = repository().join("charts/kvs-operator");
    let upgrade = format!("helm upgrade kvs-operator {} --namespace kvs-system --values -", chart.display());
    terminal.command(&upgrade).input(values).succeed().await?;

    until("Prometheus would select both stores", READY_LIMIT, async || {
        let monitors = terminal.run("kubectl get podmonitors --selector release=prometheus --output name").await?;
        if monitors.lines().count() == 2 { Ok(()) } else { Err(NotYet(monitors)) }
    })
    .await
}

/// Checks that the store refuses a flush. Then makes the second mistake: allows flushes, and sends one.
async fn flush(terminal: &Terminal, orders: &Store) -> TestResult {
    let refusal = orders.client(["redis", "FLUSHALL"]).fail().await?.stderr;
    assert!(refusal.contains("allowFlush"), "{refusal}");
    assert_eq!(orders.get("order/1").await?, "kept");

    terminal.run(r#"kubectl patch kvsstore orders --type merge --patch '{"spec":{"allowFlush":true}}'"#).await?;
    for condition in ["Ready", "Archiving"] {
        // kubectl ignores a condition of an earlier generation.
        let wait = format!("kubectl wait --for=condition={condition} kvsstore/orders --timeout=300s");
        terminal.command(&wait).limit(STEP_LIMIT).succeed().await?;
    }
    orders.client(["redis", "FLUSHALL"]).succeed().await?;
    assert_eq!(orders.client(["count"]).succeed().await?.trim(), "0");
    Ok(())
}

/// Runs the command to which the page links.
async fn undo_flush(terminal: &Terminal) -> TestResult {
    let commands = Page::read("docs/backup.md")?.with("--in-place", "--in-place --yes").block_commands();
    let restore = commands.iter().find(|line| line.contains("before-flush")).expect("the page undoes a flush");
    terminal.command(restore).limit(STEP_LIMIT).succeed().await.map(drop)
}

/// Runs the lines of the `sh` blocks.
async fn run(terminal: &Terminal, section: &Page) -> TestResult {
    let lines = section.block_commands();
    assert!(!lines.is_empty(), "the section has no commands: {section:?}");
    for line in lines {
        terminal.command(&line).limit(STEP_LIMIT).succeed().await?;
    }
    Ok(())
}
