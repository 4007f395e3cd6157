//! Tests one manifest for the first day and the worst: the default of `archive.restoreIfEmpty`, also under the restrictions of a
//! company.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, resume_unwind};
use std::rc::Rc;
use std::time::Duration;

use futures::FutureExt as _;
use kvs_e2e::namespace::Namespace;
use kvs_e2e::page::Page;
use kvs_e2e::process::Program;
use kvs_e2e::runner::TestResult;
use kvs_e2e::store::{Store, condition};
use kvs_e2e::terminal::Terminal;
use kvs_e2e::{Failure, NotYet, until};
use serde_json::json;

use crate::company::Company;
use crate::doctor::plugin;
use crate::incidents::{wait_for_event, wait_until_degraded};
use crate::s3_server::S3Server;

/// The time limit of a step that restores, or that waits for the path of an archive.
const STEP_LIMIT: Duration = Duration::from_secs(320);

/// A store from production.yaml runs each command of the plugin in a company's cluster. It then loses its namespace,
/// and returns from the same manifest.
pub(super) async fn in_a_company(namespace: Namespace) -> TestResult {
    let company = Company::start(&namespace).await?;
    let result = AssertUnwindSafe(Box::pin(live_in(&company, &namespace))).catch_unwind().await;
    company.stop(&namespace).await?;
    result.unwrap_or_else(|panic| resume_unwind(panic))
}

async fn live_in(company: &Company, namespace: &Namespace) -> TestResult {
    let store = namespace.store("orders");
    let user = User { terminal: Terminal::open(&store).await?, commands: RefCell::default() };
    company.prepare(namespace).await?;
    start_without_room_for_the_archiver(company, &store, &user).await?;
    Box::pin(inspect_and_restore(&store, &user)).await?;
    Box::pin(stop_and_move(&store, &user)).await?;
    assert_eq!(user.commands.take(), documented_commands()?);

    let delete = format!("kubectl delete namespace {}", namespace.name);
    let acknowledged = write_during(&store, "lost", user.terminal.command(&delete)).await?;
    Namespace::create(Rc::clone(&namespace.cluster), namespace.name.clone()).await?;
    company.prepare(namespace).await?;
    namespace.apply(company.manifest()?).await?;
    wait_for(&store, "Ready").await?;
    assert_has_all(&store, "lost", acknowledged).await?;
    assert_eq!(store.get("order/1").await?, "kept");
    wait_for_event(&store, "ArchiveRestored: ").await?;
    wait_for(&store, "Archiving").await?;
    user.run("doctor orders").await.map(drop)
}

async fn start_without_room_for_the_archiver(company: &Company, store: &Store, user: &User) -> TestResult {
    let namespace = &store.namespace;
    namespace.kubectl(["create", "quota", "members", "--hard=pods=3"]).succeed().await?;
    namespace.apply(company.manifest()?).await?;
    wait_for(store, "Ready").await?;
    until("doctor names the quota for the archiver and for a restore", STEP_LIMIT, async || {
        let printed = user.command("doctor orders").fail().await?.stdout;
        let words = ["archiver's pod", "RestoreRefused", "exceeded quota: members"];
        if words.iter().all(|word| printed.contains(word)) { Ok(()) } else { Err(NotYet(printed)) }
    })
    .await?;
    namespace.kubectl(["delete", "quota", "members"]).succeed().await?;
    wait_for(store, "Archiving").await?;
    assert_eq!(condition(&store.read().await?, "ConfigurationWarning")["status"], "False");
    let table = user.terminal.run("kubectl get kvsstores").await?;
    assert!(table.contains("ARCHIVE") && table.trim_end().ends_with("Archiving"), "{table}");
    Ok(())
}

async fn inspect_and_restore(store: &Store, user: &User) -> TestResult {
    store.set("order/1", "kept").await?;
    for line in ["status orders", "doctor orders", "logs orders", "report orders", "backup orders", "backups orders"] {
        user.run(line).await?;
    }
    assert!(user.run("history orders order/1").await?.contains("string"));
    user.run("restore orders --key order/1 --until latest --as again: --yes").await?;
    assert_eq!(store.get("again:order/1").await?, "kept");
    undo_a_deploy(store, user).await?;
    // Both commands are for a store that has lost data.
    for line in ["recover orders", "repair orders"] {
        user.command(line).fail().await?;
    }
    Ok(())
}

async fn undo_a_deploy(store: &Store, user: &User) -> TestResult {
    let set_both = async |value: &str| {
        store.set("cart/1", value).await?;
        store.set("cart/2", value).await?;
        let now = k8s_openapi::jiff::Timestamp::now();
        tokio::time::sleep(Duration::from_millis(10)).await;
        Ok::<_, Failure>(now)
    };
    let before = set_both("old").await?;
    let after = set_both("bad").await?;
    store.set("cart/2", "good").await?;

    let flags = format!("--prefix cart/ --until {before:.3} --changed-until {after:.3} --replace --yes");
    let ended = user.command(&format!("restore orders {flags}")).fail().await?;
    assert!(ended.stdout.contains("left alone: cart/2"), "{}{}", ended.stdout, ended.stderr);
    assert_eq!(ended.status.code(), Some(1), "{}", ended.stderr);
    assert_eq!([store.get("cart/1").await?, store.get("cart/2").await?], ["old", "good"]);
    Ok(())
}

/// Changes the bucket of a store that is archived to a missing one, and back.
async fn mistype_the_bucket(store: &Store, spec: &str) -> TestResult {
    assert!(store.read().await?.data["status"]["restorableFrom"].is_string());
    store.apply(&spec.replace("shop-backups", "shop-bakcups")).await?;
    until("the archiver reports the missing bucket", STEP_LIMIT, async || {
        let read = store.read().await?;
        let found = condition(&read, "Archiving");
        let is_current = found["observedGeneration"].as_i64() == read.metadata.generation;
        assert!(!is_current || found["status"] != "True", "{found}");
        if is_current && found["reason"] == "ArchiveHalted" { Ok(()) } else { Err(NotYet(found.to_string())) }
    })
    .await?;

    store.apply(spec).await?;
    wait_for(store, "Archiving").await
}

async fn stop_and_move(store: &Store, user: &User) -> TestResult {
    for line in ["pause orders", "unpause orders", "replace-volumes orders --member 0 --yes"] {
        user.run(line).await?;
    }
    assert!(store.read().await?.data["status"]["restored"].is_null(), "a new volume starts no restore");

    let acknowledged = write_during(store, "asleep", user.command("hibernate orders")).await?;
    assert_eq!(condition(&store.read().await?, "Archiving")["reason"], "Hibernated");
    let drill = user.run("drill orders --until latest").await?;
    user.run("resume orders").await?;
    assert_has_all(store, "asleep", acknowledged).await?;
    let keys = store.client(["count"]).succeed().await?;
    assert!(drill.contains(&format!("has {} keys", keys.trim())), "the store has {keys} keys; {drill}");

    wait_for(store, "Archiving").await?;
    let refusal = user.command("hand-over orders --to nowhere --wait 5").fail().await?.stderr;
    assert!(refusal.contains("nothing was changed"), "{refusal}");
    store.set("order/2", "accepted").await?;
    user.run("restore orders --in-place --until latest --yes").await?;
    wait_for(store, "Archiving").await?;
    assert_eq!(store.get("order/2").await?, "accepted");
    Ok(())
}

/// A single member waits while it can't read its archive, and starts empty when it can. Without the field, a store
/// that starts empty over its archive says so. A store of another name does not take that archive.
pub(super) async fn unclear_archive(namespace: Namespace) -> TestResult {
    let server = S3Server::start(&namespace, "https").await?;
    server.create_secret(&namespace).await?;
    let storage = json!({"size": "256Mi", "retentionPolicy": {"whenDeleted": "Delete"}});
    let archive = json!({"restoreIfEmpty": null, "target": {"objectStorage": server.object_storage()}});
    let spec = json!({"archive": archive, "storage": storage});
    let store = namespace.store("orders");
    store.apply(&spec.to_string().replace("shop-backups", "shop-bakcups")).await?;
    wait_until_degraded(&store, "BucketNotFound").await?;
    store.apply(&spec.to_string()).await?;
    wait_for(&store, "Archiving").await?;
    mistype_the_bucket(&store, &spec.to_string()).await?;
    store.set("order/1", "kept").await?;
    plugin(&store, "hibernate", &["orders"]).succeed().await?;
    namespace.kubectl(["delete", "kvsstore/orders", "--cascade=foreground"]).limit(STEP_LIMIT).succeed().await?;
    namespace.kubectl(["wait", "--for=delete", "pvc/data-orders-0", "--timeout=60s"]).succeed().await?;

    let copy = namespace.store("copy");
    let mut same_path = spec.clone();
    same_path["archive"]["target"]["objectStorage"]["path"] = "orders".into();
    copy.apply(&same_path.to_string()).await?;
    let message = wait_until_degraded(&copy, "BackupAmbiguous").await?;
    assert!(message.contains("restoreIfEmpty") && message.contains("/orders"), "{message}");

    let mut without_field = spec;
    without_field["archive"]["restoreIfEmpty"] = false.into();
    store.apply(&without_field.to_string()).await?;
    store.ready().await?;
    // The archiver takes the path only after three minutes.
    until("both commands say that the store has started empty", Duration::from_secs(90), async || {
        let doctor = plugin(&store, "doctor", &["orders"]).fail().await?.stdout;
        let status = store.client(["status"]).succeed().await?;
        let is_said = doctor.contains("started empty") && status.contains("started empty");
        if is_said { Ok(()) } else { Err(NotYet(doctor + &status)) }
    })
    .await
}

/// A store with the same name on its volumes stands for a copy of the manifest in another cluster. It keeps waiting
/// while the archive is silent, until its user creates it again.
pub(super) async fn copy_waits(namespace: Namespace) -> TestResult {
    let (server, original) = crate::going_back::archived(&namespace, json!({})).await?;
    let staging = Namespace::unique(Rc::clone(&namespace.cluster), "staging").await?;
    server.create_secret(&staging).await?;
    let storage =
        json!({"size": "256Mi", "movedFromNamespace": namespace.name, "retentionPolicy": {"whenDeleted": "Delete"}});
    let archive = json!({"restoreIfEmpty": null, "target": {"objectStorage": server.object_storage()}});
    let (copy, spec) = (staging.store("orders"), json!({"archive": archive, "storage": storage}).to_string());
    copy.apply(&spec).await?;
    until("the copy has seen the archive grow", STEP_LIMIT, async || {
        original.set("order/1", "kept").await?;
        let degraded = condition(&copy.read().await?, "Degraded").to_string();
        if degraded.contains("delete this store and its empty first PVC") { Ok(()) } else { Err(NotYet(degraded)) }
    })
    .await?;
    plugin(&original, "hibernate", &["orders"]).succeed().await?;
    staging.kubectl(["delete", "pod/orders-0"]).succeed().await?;
    until("a new pod is refused by the mark alone", STEP_LIMIT, async || {
        let log = staging.kubectl(["logs", "orders-0", "--container=kvs-restore"]).succeed().await?;
        if log.contains("other-writer.json") && !log.contains("recent upload") { Ok(()) } else { Err(NotYet(log)) }
    })
    .await?;

    staging.kubectl(["delete", "kvsstore/orders", "--cascade=foreground"]).limit(STEP_LIMIT).succeed().await?;
    copy.apply(&spec).await?;
    wait_for(&copy, "Ready").await?;
    let ready_at = std::time::Instant::now();
    wait_for(&copy, "Archiving").await?;
    eprintln!("    archiving {} s after Ready", ready_at.elapsed().as_secs());
    assert_eq!(copy.get("order/1").await?, "kept");
    staging.delete().await
}

/// A store with shards starts empty on its first day, and returns with the keys of all shards.
pub(super) async fn shards_return(namespace: Namespace) -> TestResult {
    let server = S3Server::start(&namespace, "https").await?;
    let archive = json!({"restoreIfEmpty": null, "target": {"objectStorage": server.object_storage()}});
    let spec = json!({"shards": 2, "archive": archive, "storage": {"size": "256Mi"}}).to_string();
    let store = namespace.store("orders");
    server.create_secret(&namespace).await?;
    store.apply(&spec).await?;
    wait_for(&store, "Ready").await?;
    crate::shards::settle(&store, 2).await?;
    // Waits until the archive has the second shard.
    plugin(&store, "history", &["orders", "order/1"]).limit(STEP_LIMIT).succeed().await?;
    wait_for(&store, "Archiving").await?;
    let delete = namespace.kubectl(["delete", "namespace", &namespace.name]);
    let acknowledged = write_during(&store, "lost", delete).await?;

    Namespace::create(Rc::clone(&namespace.cluster), namespace.name.clone()).await?;
    server.create_secret(&namespace).await?;
    store.apply(&spec).await?;
    wait_for(&store, "Ready").await?;
    assert_has_all(&store, "lost", acknowledged).await
}

/// A user of `kubectl kvs`.
struct User {
    terminal: Terminal,
    /// The commands that the user has run.
    commands: RefCell<BTreeSet<String>>,
}

impl User {
    fn command(&self, line: &str) -> Program {
        self.commands.borrow_mut().extend(line.split(' ').next().map(str::to_owned));
        self.terminal.command(&format!("kubectl kvs {line}")).limit(STEP_LIMIT)
    }

    async fn run(&self, line: &str) -> Result<String, Failure> {
        self.command(line).succeed().await
    }
}

/// The commands in the manual of the plugin.
fn documented_commands() -> Result<BTreeSet<String>, Failure> {
    let code = Page::read("docs/reference/kubectl-kvs.md")?.take_section("Commands")?.inline_code();
    let commands = code.iter().filter_map(|code| code.split_once(" NAME")).map(|(command, _)| command.to_owned());
    Ok(commands.filter(|command| !command.starts_with('-')).collect())
}

async fn wait_for(store: &Store, name: &str) -> TestResult {
    until(format!("the store has the condition {name}"), STEP_LIMIT, async || {
        let found = condition(&store.read().await?, name);
        if found["status"] == "True" { Ok(()) } else { Err(NotYet(found.to_string())) }
    })
    .await
}

/// Sets new keys until `stop` has stopped the store. Returns how many of them the store has acknowledged.
async fn write_during(store: &Store, prefix: &str, stop: Program) -> Result<usize, Failure> {
    store.set(&format!("{prefix}/0"), "acknowledged").await?;
    let write = async {
        let mut count = 1;
        while store.set(&format!("{prefix}/{count}"), "acknowledged").await.is_ok() {
            count += 1;
        }
        Ok(count)
    };
    let (count, _) = tokio::try_join!(write, stop.limit(STEP_LIMIT).succeed())?;
    Ok(count)
}

async fn assert_has_all(store: &Store, prefix: &str, acknowledged: usize) -> TestResult {
    let keys = store.client(["scan", &format!("{prefix}/")]).succeed().await?;
    let is_missing = |number: &usize| keys.lines().all(|key| key != format!("{prefix}/{number}"));
    let missing: Vec<usize> = (0..acknowledged).filter(is_missing).collect();
    assert!(missing.is_empty(), "of {acknowledged} acknowledged keys, the store lacks {missing:?}");
    eprintln!("    the store has all {acknowledged} keys that it acknowledged while it stopped");
    Ok(())
}
