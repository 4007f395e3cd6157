//! Runs the commands of docs/move.md. Two namespaces stand for the clusters, and share only a bucket.

use std::rc::Rc;
use std::time::Duration;

use k8s_openapi::jiff::Timestamp;
use kvs_e2e::namespace::Namespace;
use kvs_e2e::page::{Page, Step};
use kvs_e2e::runner::TestResult;
use kvs_e2e::store::{READY_LIMIT, Store, condition};
use kvs_e2e::terminal::Terminal;
use kvs_e2e::{Failure, NotYet, forward, until};
use kvs_protocol::config::CLIENT_PORT;
use serde_json::json;
use tokio::io::AsyncWriteExt as _;

use crate::access::wait_for_reason;
use crate::doctor::plugin;
use crate::going_back::{Application, archived, wait_until_archiving};
use crate::incidents::wait_until_degraded;
use crate::s3_server::S3Server;

const MOVE: &str = "Move to another cluster";
/// The time limit for a step that copies the store.
const COPY_LIMIT: Duration = Duration::from_secs(480);

/// East, west, east, west, under load. At first, west has room for only one pod.
pub(super) async fn there_and_back(namespace: Namespace) -> TestResult {
    let mut sites = Sites::new(&namespace, 3, 256).await?;
    sites.refuses_without_room().await?;
    sites.hand_over().await?;
    for _ in 0..2 {
        wait_until_archiving(&sites.to).await?;
        sites.run("Move back").await?;
        sites = sites.reversed();
        sites.hand_over().await?;
    }
    sites.to.namespace.delete().await
}

/// Prints the pause for a store of `KVS_E2E_STANDBY_MB`, by default 100 MB.
pub(super) async fn large_store(namespace: Namespace) -> TestResult {
    let megabytes: u32 = std::env::var("KVS_E2E_STANDBY_MB").ok().and_then(|it| it.parse().ok()).unwrap_or(100);
    let sites = Sites::new(&namespace, 3, 1024 + 3 * megabytes).await?;
    let fill = "for key = 1, 500 do redis.call('SET', ARGV[1] .. '/' .. key, string.rep('x', 10000)) end";
    for part in 0..megabytes / 5 {
        sites.from.client(["--timeout=60", "redis", "EVAL", fill, "0", &part.to_string()]).succeed().await?;
    }
    eprintln!("    the store has {megabytes} MB");
    sites.hand_over().await?;
    let keys: u32 = sites.to.client(["count"]).succeed().await?.trim().parse().unwrap_or(0);
    assert!(keys > megabytes / 5 * 500, "west has only {keys} keys");
    sites.to.namespace.delete().await
}

/// A hand-over whose standby has failed is cancelled, and the standby loses its keys. Then east is lost, and returns
/// after two users have forced a hand-over. It can then be backed up, but not restored.
pub(super) async fn region_is_lost(namespace: Namespace) -> TestResult {
    let sites = Sites::new(&namespace, 1, 256).await?;
    let Sites { from: east, to: west, .. } = &sites;
    let hand_over = |store: &Store, flags: &[&str]| plugin(store, "hand-over", &["orders"]).args(flags);
    let manifest = sites.manifest()?;
    for (field, words) in [("  shards: 2\n", "combined with shards"), ("    until: latest\n", "remove until")] {
        let apply = west.namespace.kubectl(["apply", "--filename=-"]).input(format!("{manifest}{field}"));
        assert!(apply.fail().await?.stderr.contains(words));
    }
    east.set("order", "kept").await?;
    seal_without_standby(east).await?;
    hand_over(east, &["--to=failed"]).succeed().await?;
    sites.run("Cancel a switchover").await?;

    let revoked = r#"{"stringData": {"AWS_ACCESS_KEY_ID": "revoked"}}"#;
    west.namespace.kubectl(["patch", "secret/s3-keys", "--patch", revoked]).succeed().await?;
    west.namespace.apply(manifest).await?;
    wait_until_degraded(west, "StandbyFailing").await?;
    assert!(plugin(west, "doctor", &["orders"]).fail().await?.stdout.contains("denied access"));
    sites.bucket.create_secret(&west.namespace).await?;
    // A change of the pod makes its node read the Secret now.
    west.namespace.kubectl(["annotate", "pod/orders-0", "keys=new"]).succeed().await?;
    wait_until_following(west, Timestamp::UNIX_EPOCH).await?;
    let printed = sites.run("Keep a standby in another region").await?;
    assert!(printed.contains("west is at most") && printed.contains("next: nothing"), "{printed}");
    assert!(hand_over(west, &["--to=west"]).fail().await?.stderr.contains("is a standby"));
    assert!(hand_over(east, &["--to=west", "--force", "--yes"]).fail().await?.stderr.contains("is not the standby"));
    assert!(hand_over(east, &["--to=wset", "--wait=5"]).fail().await?.stderr.contains("nothing was changed"));
    east.set("order", "kept").await?;

    plugin(east, "hibernate", &["orders"]).succeed().await?;
    assert!(hand_over(west, &["--to=west", "--force"]).fail().await?.stderr.contains("would lose all writes since"));
    let force = || sites.run("Take over from a lost region");
    tokio::try_join!(force(), force())?;
    wait_until_archiving(west).await?;
    force().await?;
    assert_eq!(west.get("order").await?, "kept");
    returns_sealed(east).await?;
    west.set("order", "new").await?;
    plugin(east, "backup", &["orders"]).args(sites.bucket.flags()).limit(READY_LIMIT).succeed().await?;
    let refusal = sites.run("Cancel a switchover").await.expect_err("west serves").to_string();
    assert!(refusal.contains("so both would accept writes"), "{refusal}");
    wait_until_sealed(east).await?;
    west.namespace.delete().await
}

/// Leaves a store like a hand-over whose standby has failed right after its response.
async fn seal_without_standby(store: &Store) -> TestResult {
    let mut stream = forward::open(&store.pods(), &store.pod_name(), CLIENT_PORT).await?;
    stream.write_all(b"{\"log\":{\"seal\":\"failed\"}}\n").await.map_err(Failure::io("sealing the store"))?;
    wait_until_degraded(store, "HandedOver").await.map(drop)
}

/// Resumes a store, and prints how long its server and its archiver have run until the seal.
async fn returns_sealed(store: &Store) -> TestResult {
    plugin(store, "resume", &["orders", "--no-wait"]).succeed().await?;
    let sealed_at = wait_until_sealed(store).await?;
    let starts = store.namespace.kubectl(["get", "pods", "--output=jsonpath={..running.startedAt}"]).succeed().await?;
    let start = starts.split_whitespace().filter_map(|time| time.parse().ok()).max().expect("the server runs");
    eprintln!("    east refused writes {} ms after its pods had started", sealed_at.duration_since(start).as_millis());
    Ok(())
}

/// Waits until a store refuses writes, and reports that. Returns the time of the first refusal.
async fn wait_until_sealed(store: &Store) -> Result<Timestamp, Failure> {
    let refused_at = until("the store refuses writes", READY_LIMIT, async || {
        let refusal = store.client(["set", "order", "lost"]).fail().await?.stderr;
        if refusal.contains("READONLY") { Ok(Timestamp::now()) } else { Err(NotYet(refusal)) }
    })
    .await?;
    wait_until_degraded(store, "HandedOver").await?;
    wait_for_reason(store, "Available", "HandedOver").await.map(|_| refused_at)
}

/// Waits until a standby keeps up, and has the entries up to a time.
async fn wait_until_following(store: &Store, time: Timestamp) -> TestResult {
    let time = &format!("{time:.0}")[..];
    until("the standby keeps up", COPY_LIMIT, async || {
        let read = store.read().await?;
        let (ready, until) = (condition(&read, "Ready"), &read.data["status"]["followedUntil"]);
        if ready["reason"] == "Standby" && until.as_str() >= Some(time) {
            Ok(())
        } else {
            Err(NotYet(format!("{until}: {ready}")))
        }
    })
    .await
}

/// The running store and its standby.
struct Sites {
    bucket: S3Server,
    from: Store,
    to: Store,
    /// The name of the standby.
    name: &'static str,
    replicas: u8,
    size: String,
}

impl Sites {
    async fn new(east: &Namespace, replicas: u8, mebibytes: u32) -> Result<Self, Failure> {
        let size = format!("{mebibytes}Mi");
        let (bucket, from) = archived(east, json!({"replicas": replicas, "storage": {"size": size}})).await?;
        let west = Namespace::unique(Rc::clone(&east.cluster), "west").await?;
        bucket.create_secret(&west).await?;
        Ok(Self { bucket, from, to: west.store("orders"), name: "west", replicas, size })
    }

    fn reversed(self) -> Self {
        Self { from: self.to, to: self.from, name: if self.name == "west" { "east" } else { "west" }, ..self }
    }

    /// The page's manifest of the standby.
    fn manifest(&self) -> Result<String, Failure> {
        let page = Page::read("docs/move.md")?
            .take_section(MOVE)?
            .with("{bucket: shop-archive, serviceAccountName: archive}", &self.bucket.object_storage().to_string())
            .with("{mode: Token, tokenSecretRef: {name: orders-token, key: token}}", "{mode: None}")
            .with("replicas: 3", &format!("replicas: {}\n  storage: {{size: {}}}", self.replicas, self.size))
            .with("standby: west", &format!("standby: {}\n    fromStore: {}", self.name, self.from.full_name()));
        let Step::Manifest(manifest) = page.steps().remove(0) else { panic!("the section begins with a manifest") };
        Ok(manifest)
    }

    /// Runs the commands of a section, and returns their output.
    async fn run(&self, title: &str) -> Result<String, Failure> {
        let lines = Page::read("docs/move.md")?.take_section(title)?.block_commands().join(" && ");
        let lines = lines
            .replace("--context east", &format!("--namespace {}", self.from.namespace.name))
            .replace("--context west", &format!("--namespace {}", self.to.namespace.name))
            .replace("--to west", &format!("--to {}", self.name));
        Terminal::open(&self.from).await?.command(&lines).limit(COPY_LIMIT).succeed().await
    }

    /// Creates the standby under a quota for one pod, tries a hand-over, and deletes the quota.
    async fn refuses_without_room(&self) -> TestResult {
        let west = &self.to.namespace;
        west.kubectl(["create", "quota", "team", "--hard=pods=1"]).succeed().await?;
        west.apply(self.manifest()?).await?;
        wait_for_reason(&self.to, "Following", "QuotaTooSmall").await?;
        // The operator has told the standby when it has its report.
        until("the standby reports", COPY_LIMIT, async || {
            let status = self.to.read().await?.data["status"].take();
            if status["followedUntil"].is_string() { Ok(()) } else { Err(NotYet(status.to_string())) }
        })
        .await?;
        let refusal = plugin(&self.from, "hand-over", &["orders", "--to=west", "--wait=15"]).fail().await?.stderr;
        assert!(refusal.contains("nothing was changed"), "{refusal}");
        west.kubectl(["delete", "quota", "team"]).succeed().await.map(drop)
    }

    /// Creates the standby, and hands over while an application writes to both stores.
    async fn hand_over(&self) -> TestResult {
        self.to.namespace.apply(self.manifest()?).await?;
        let mut line = "hand_over.js".to_owned();
        for store in [&self.from, &self.to] {
            let address = ["get", "service/orders", "--output=jsonpath= {.spec.clusterIP}"];
            line += &until("the Service exists", READY_LIMIT, async || {
                Ok(store.namespace.kubectl(address).succeed().await?)
            })
            .await?;
        }
        let (began, mut application) = (Timestamp::now(), Application::run(&self.from, &line).await?);
        application.ask("from").await?;
        wait_until_following(&self.to, began).await?;
        self.run(MOVE).await?;
        application.ask("to").await?;
        assert_eq!(application.ask("missing").await?, 0);
        // The pause is negative, and fails here, if both stores have accepted writes.
        eprintln!("    to {}: writes paused for {} ms", self.name, application.ask("pause").await?);
        wait_until_sealed(&self.from).await.map(drop)
    }
}
