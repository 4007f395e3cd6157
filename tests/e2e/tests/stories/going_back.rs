//! Tests archives in the bucket of a real S3 server, restores in place, and restores of some keys.

use std::fs;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::{Duration, Instant};

use kvs_e2e::namespace::Namespace;
use kvs_e2e::page::Page;
use kvs_e2e::process::{Background, Program};
use kvs_e2e::runner::TestResult;
use kvs_e2e::server_process::ServerProcess;
use kvs_e2e::store::{READY_LIMIT, Store, condition};
use kvs_e2e::terminal::Terminal;
use kvs_e2e::{Failure, NotYet, until};
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt as _;
use tokio::time::sleep;

use crate::access::certificate;
use crate::backup::{BACKUP_LIMIT, back_up_orders, create_backup_pvc, wait_for_backup_reason};
use crate::commands::GOING_BACK;
use crate::doctor::{json_of, plugin};
use crate::group::{first_with_role, kill_leader, members, wait_for_voters};
use crate::incidents::wait_until_degraded;
use crate::s3_server::S3Server;
use crate::shards::settle;

/// The time limit of a restore in place.
const RESTORE_LIMIT: Duration = Duration::from_secs(300);

/// BullMQ runs on three members while the leader is killed. One command undoes a flush, and the application goes on.
pub(super) async fn flush_is_undone(namespace: Namespace) -> TestResult {
    queues_return(&namespace, Duration::from_secs(5)).await
}

/// The same, after the bucket was away for two minutes.
pub(super) async fn flush_is_undone_after_an_outage(namespace: Namespace) -> TestResult {
    queues_return(&namespace, Duration::from_secs(120)).await
}

async fn queues_return(namespace: &Namespace, outage: Duration) -> TestResult {
    let (server, store) = archived(namespace, json!({"replicas": 3})).await?;
    let mut application = Application::start(&store, "").await?;
    application.ask("progress").await?;
    let bucket: PathBuf = server.file("").components().collect();
    let away = bucket.with_file_name("away");
    fs::rename(&bucket, &away).map_err(Failure::io("removing the bucket"))?;
    kill_leader(&store).await?;
    sleep(outage).await;
    application.ask("progress").await?;
    fs::rename(&away, &bucket).map_err(Failure::io("returning the bucket"))?;
    undo_flush(&store, &mut application).await?;
    wait_for_voters(&store, 3).await?;
    wait_until_archiving(&store).await
}

/// The same with a store that goes from one shard to two before the flush.
pub(super) async fn flush_of_shards_is_undone(namespace: Namespace) -> TestResult {
    let (_server, store) = archived(&namespace, json!({"replicas": 3, "shards": 1})).await?;
    let mut application = Application::start(&store, "cluster").await?;
    application.ask("progress").await?;
    assert_eq!(settle(&store, 2).await?, [8192, 8192]);
    wait_for_equal_settings(&store).await?;
    kill_leader(&store).await?;
    application.ask("progress").await?;
    undo_flush(&store, &mut application).await?;
    wait_until_archiving(&store).await
}

/// A leader with the former number of shards would move the slots back, and a flush is refused during a move.
async fn wait_for_equal_settings(store: &Store) -> TestResult {
    let names = ["orders-0", "orders-1", "orders-2"];
    store.namespace.kubectl(["annotate", "pods"]).args(names).args(["settings=new"]).succeed().await?;
    until("all members have the same settings", READY_LIMIT, async || {
        let mut settings = Vec::new();
        for name in names {
            let pod = store.pods().get(name).await.map_err(Failure::kubernetes("reading a pod"))?;
            let file = ServerProcess::of(&pod)?.root().join("etc/kvs/shard.yaml");
            settings.push(fs::read_to_string(file).map_err(Failure::io("reading the settings"))?);
        }
        settings.dedup();
        if settings.len() == 1 { Ok(()) } else { Err(NotYet(settings.concat())) }
    })
    .await
}

async fn undo_flush(store: &Store, application: &mut Application) -> TestResult {
    let jobs = application.ask("flush").await?;
    assert!(jobs >= 40 && application.ask("missing").await? == jobs);
    let generation = store.read().await?.metadata.generation;
    let printed = restore(store, &["--until", "before-flush", "--yes"]).succeed().await?;
    eprintln!("    {jobs} jobs were flushed\n{printed}");
    application.ask("progress").await?;
    assert_eq!(application.ask("missing").await?, 0);
    assert_eq!(store.read().await?.metadata.generation, generation, "the spec must stay");
    assert!(restore(store, &["--continue"]).fail().await?.stderr.contains("is finished"));
    Ok(())
}

/// The commands of docs/backup.md bring keys back into a store with shards, TLS, a token and a cache. Interrupted
/// commands leave nothing behind.
pub(super) async fn some_keys_return(namespace: Namespace) -> TestResult {
    certificate(&namespace, "orders").await?;
    let spec = json!({
        "shards": 2, "cache": {"prefixes": ["cache:"]},
        "auth": {"mode": "Token", "generateToken": true}, "tls": {"mode": "Server", "secretName": "orders-tls"},
    });
    let (_server, store) = archived(&namespace, spec).await?;
    settle(&store, 2).await?;
    let terminal = Terminal::open(&store).await?;
    let redis = async |line: &str| terminal.run(&format!("kvs-client redis {line}")).await;
    let objects = || namespace.kubectl(["get", "kvsstores,jobs,pvc,secrets", "--output=name"]).succeed();
    let before = objects().await?;
    // Waits until the archive has the second shard.
    terminal.run("kubectl kvs history orders '$(HOME)'").await?;
    for line in [
        "SET cart:1 tea",
        "SET cart:2 tea",
        "SET cart:3 tea",
        "HSET bull:mail:1 name send",
        "SET cart:lock 1 EX 9",
        "RPUSH queue:mail a b",
        "DEL queue:mail",
        "SET cart:1 wrong",
        "DEL cart:2",
    ] {
        redis(line).await?;
    }
    let end_ms = terminal.run("date +%s%3N").await?;
    redis("SET cart:3 coffee").await?;
    let page = Page::read("docs/backup.md")?.take_section(GOING_BACK)?;
    let mut commands = page.with("14:02:09.950", end_ms.trim()).block_commands();
    commands.retain(|line| line.contains(" 14:"));
    let of_prefix = terminal.run(&commands.remove(0).replace("14:00", "5m")).await?;
    assert!(of_prefix.contains("  before  ") && of_prefix.contains("  removed  cart:2\n"), "{of_prefix}");
    let history = terminal.run(&commands.remove(0).replace("14:00", "'5m ago'")).await?;
    eprintln!("{history}");
    let time = history.lines().find_map(|line| line.strip_suffix("  written  list, 2 elements"));
    let time = time.filter(|_| history.contains("  removed\n")).ok_or_else(|| Failure::Unexpected(history.clone()))?;
    let lines: Vec<_> = commands.iter().map(|line| line.replace("14:02:07.296", &format!("{time} --yes"))).collect();

    for signal in ["INT", "KILL"] {
        let command = terminal.command(&format!("exec {}", lines[0])).start()?;
        until("the scratch store has a PVC", READY_LIMIT, async || {
            let found = objects().await?;
            if found.contains("data-orders-keys-") { Ok(()) } else { Err(NotYet(found)) }
        })
        .await?;
        terminal.run(&format!("kill -{signal} {}", command.pid().expect("the command runs"))).await?;
        assert!(command.finish().await.is_err());
        if signal == "KILL" {
            terminal
                .run(r#"kubectl patch $(kubectl get jobs -o name) -p '{"spec":{"ttlSecondsAfterFinished":1}}'"#)
                .await?;
        }
        until(format!("nothing is left after SIG{signal}"), READY_LIMIT, async || {
            let found = objects().await?;
            if found == before { Ok(()) } else { Err(NotYet(found)) }
        })
        .await?;
    }
    assert_eq!(store.get("cart:1").await?, "wrong");
    assert!(restore(&store, &["--db=1", "--yes"]).fail().await?.stderr.contains("whole store"));

    let run = |number: usize| terminal.command(&lines[number]).limit(RESTORE_LIMIT).succeed();
    let (carts, ..) = tokio::try_join!(run(0), run(1), run(2))?;
    eprintln!("{carts}");
    assert!(carts.contains("not restored: 1 key of the selection"), "{carts}");
    assert!(carts.contains("1 to create, 1 to replace") && lines.len() == 3);
    assert_eq!(store.get("cart:3").await?, "coffee");
    assert_eq!([store.get("cart:1").await?, store.get("cart:2").await?], ["tea"; 2]);
    assert!(redis("LLEN restored:queue:mail").await?.contains('2'));
    assert!(redis("HGET restored:bull:mail:1 name").await?.contains("send"));
    Ok(())
}

/// A single server with a generated token gets the data of a backup. The first run is interrupted.
pub(super) async fn backup_is_restored_in_place(namespace: Namespace) -> TestResult {
    let store = namespace.store("orders");
    create_backup_pvc(&namespace).await?;
    store.apply("{auth: {mode: Token, generateToken: true}}").await?;
    store.ready().await?;
    store.set("order", "monday").await?;
    back_up_orders(&namespace, "monday", "").await?;
    wait_for_backup_reason(&namespace, "monday", "Complete").await?;
    store.set("order", "tuesday").await?;
    let identities =
        || namespace.kubectl(["get", "service,secret,pvc", "--output=jsonpath={..metadata.uid}"]).succeed();
    let before = identities().await?;

    let beside = ["orders", "--from=monday", "--key=order", "--as=old:", "--yes"];
    plugin(&store, "restore", &beside).limit(RESTORE_LIMIT).succeed().await?;
    assert_eq!(store.get("old:order").await?, "monday");

    let plan = restore(&store, &[]).fail().await?.stdout;
    assert!(plan.contains("orders/monday-") && plan.contains("lost: all writes"), "{plan}");
    assert_eq!(store.get("order").await?, "tuesday");
    let interrupted = restore(&store, &["--yes"]).start()?;
    until("the restore has begun", READY_LIMIT, async || {
        let jobs = namespace.kubectl(["get", "jobs", "--output=name"]).succeed().await?;
        if jobs.contains("kvs-restore-") { Ok(()) } else { Err(NotYet(jobs)) }
    })
    .await?;
    drop(interrupted);
    wait_until_degraded(&store, "RestoreInterrupted").await?;
    let report = json_of(&plugin(&store, "doctor", &["orders", "--output=json"]).fail().await?.stdout)?;
    assert_eq!(report["findings"][0]["cause"], "RestoringInPlace", "{report}");
    assert!(restore(&store, &["--yes"]).succeed().await?.contains("finish the interrupted restore"));
    assert_eq!((store.get("order").await?, identities().await?), ("monday".to_owned(), before));

    // A restore that is interrupted in its last step ends by itself, and the next one is a new one.
    interrupt_at(&store, &["--yes"], "start").await?;
    store.ready().await?;
    store.set("order", "wednesday").await?;
    restore(&store, &["--continue"]).fail().await?;
    restore(&store, &["--yes"]).succeed().await?;
    assert_eq!(store.get("order").await?, "monday");
    Ok(())
}

/// A node is away before a restore, and again in its swap, where the annotation is lost too. That node has the only
/// restored copy. Two users then finish the restore at once.
pub(super) async fn node_is_away(namespace: Namespace) -> TestResult {
    let (_server, store) = archived(&namespace, json!({"replicas": 3})).await?;
    store.set("order", "kept").await?;
    store.client(["redis", "FLUSHALL"]).succeed().await?;
    let node = store.pod().await?.spec.and_then(|spec| spec.node_name).unwrap_or_default();
    let (flags, kubectl) =
        (["--until", "before-flush", "--yes"], |verb| namespace.kubectl([verb, node.as_str()]).succeed());
    let result = async {
        kubectl("cordon").await?;
        let refusal = restore(&store, &flags).fail().await?.stderr;
        kubectl("uncordon").await?;
        interrupt_at(&store, &flags, "swap").await?;
        kubectl("cordon").await?;
        namespace.kubectl(["delete", "jobs", "--all"]).succeed().await?;
        namespace.kubectl(["annotate", "kvsstore/orders", "kvs.aryavarth.io/restore-in-place-"]).succeed().await?;
        wait_until_degraded(&store, "RestoreAnnotationLost").await?;
        let failure = restore(&store, &["--continue"]).fail().await?.stderr;
        let degraded = wait_until_degraded(&store, "RestoreStuck").await?;
        let report = plugin(&store, "doctor", &["orders"]).fail().await?.stdout;
        namespace.kubectl(["delete", "pvc", "data-orders-0"]).succeed().await?;
        let finish = || restore(&store, &["--continue"]).succeed();
        tokio::try_join!(finish(), finish())?;
        Ok::<_, Failure>([refusal, failure, degraded, report])
    }
    .await;
    kubectl("uncordon").await?;
    for text in result? {
        eprintln!("    {text}");
        assert!(text.contains(&node) && text.contains("data-orders-0"));
    }
    assert_eq!(store.get("order").await?, "kept");
    assert_eq!(namespace.kubectl(["get", "jobs", "--output=name"]).succeed().await?.trim(), "");
    Ok(())
}

/// Starts a restore, and kills the command when the operator has read this step.
async fn interrupt_at(store: &Store, flags: &[&str], step: &str) -> TestResult {
    let _command = restore(store, flags).start()?;
    until(format!("the restore is in the step {step}"), RESTORE_LIMIT, async || {
        let noted = store.read().await?.data["status"]["restoreInPlace"].take();
        let is_there =
            noted["state"] == "Unfinished" && json_of(noted["plan"].as_str().unwrap_or_default())?["step"] == step;
        if is_there { Ok(()) } else { Err(NotYet(noted.to_string())) }
    })
    .await
}

/// The bucket refuses the keys with which the archiver has started. The same process takes new ones from the Secret.
pub(super) async fn changed_keys_are_used(namespace: Namespace) -> TestResult {
    let (server, store) = archived(&namespace, json!({})).await?;
    let (archiver, revoked) =
        ("--selector=kvs.aryavarth.io/archiver", r#"{"stringData": {"AWS_ACCESS_KEY_ID": "revoked"}}"#);
    namespace.kubectl(["patch", "secret/s3-keys", "--patch", revoked]).succeed().await?;
    namespace.kubectl(["delete", "pods", archiver]).succeed().await?;
    store.set("order", "kept").await?;
    let says = async |words: &str| {
        until(format!("Archiving says {words}"), Duration::from_secs(150), async || {
            let found = condition(&store.read().await?, "Archiving").to_string();
            if found.contains(words) { Ok(()) } else { Err(NotYet(found)) }
        })
        .await
    };
    says("denied access").await?;
    let container = || namespace.kubectl(["get", "pods", archiver, "--output=jsonpath={..containerID}"]).succeed();
    let (before, began) = (container().await?, Instant::now());
    server.create_secret(&namespace).await?;
    says("keeps up").await?;
    eprintln!("    the new keys were in use after {} s", began.elapsed().as_secs());
    assert_eq!(container().await?, before);

    // Without the archiver, the last flush in the archive need not be the last flush of the store.
    plugin(&store, "pause", &["orders"]).succeed().await?;
    namespace.kubectl(["scale", "deployment/orders-archiver", "--replicas=0"]).succeed().await?;
    namespace.kubectl(["delete", "pods", archiver]).succeed().await?;
    let refusal = plugin(&store, "drill", &["orders", "--until=before-flush"]).fail().await?.stderr;
    assert!(refusal.contains("lacks the writes of the last"), "{refusal}");
    Ok(())
}

/// The backup of two shards is on a volume that only one node can mount. Each shard has a member on that node.
pub(super) async fn shards_are_restored_from_a_volume(namespace: Namespace) -> TestResult {
    let store = namespace.store("orders");
    create_backup_pvc(&namespace).await?;
    store.apply("{replicas: 3, shards: 2, scheduling: {spread: Required}}").await?;
    settle(&store, 2).await?;
    // The slots of these keys are 3300 and 15495.
    store.set("b", "monday").await?;
    store.set("a", "monday").await?;
    back_up_orders(&namespace, "monday", "").await?;
    wait_for_backup_reason(&namespace, "monday", "Complete").await?;
    store.set("b", "tuesday").await?;
    store.set("a", "tuesday").await?;
    restore(&store, &["--from", "monday", "--yes"]).succeed().await?;
    assert_eq!([store.get("b").await?, store.get("a").await?], ["monday"; 2]);
    Ok(())
}

/// A namespace is deleted 10 s after a write. The manifest and the bucket bring that write back.
pub(super) async fn deleted_namespace_returns(namespace: Namespace) -> TestResult {
    let (server, store) = archived(&namespace, json!({})).await?;
    store.set("order", "kept").await?;
    sleep(Duration::from_secs(10)).await;
    namespace.kubectl(["delete", "namespace", &namespace.name]).limit(BACKUP_LIMIT).succeed().await?;
    Namespace::create(Rc::clone(&namespace.cluster), namespace.name.clone()).await?;
    server.create_secret(&namespace).await?;
    let storage = json!({"objectStorage": server.object_storage()});
    let bootstrap = json!({"objectStorage": server.object_storage(), "until": "latest"});
    store.apply(&json!({"archive": {"target": storage}, "bootstrap": bootstrap}).to_string()).await?;
    assert!(store.ready().await?.data["status"]["restored"]["point"].is_string());
    assert_eq!(store.get("order").await?, "kept");
    // The new store takes the path over when the deleted one has been silent for three minutes.
    let takeover = ["wait", "--for=condition=Archiving", "kvsstore/orders", "--timeout=290s"];
    namespace.kubectl(takeover).limit(RESTORE_LIMIT).succeed().await?;
    wait_until_archiving(&store).await?;

    let refused = restore(&store, &["--until", "2020-01-01 14:02 Asia/Kolkata", "--yes"]).fail().await?.stderr;
    assert!(refused.contains("2020-01-01T08:32:00Z; the nearest time that works is"), "{refused}");
    let drill = plugin(&store, "drill", &["orders", "--until=latest", "--output=json"]).limit(2 * BACKUP_LIMIT);
    assert_eq!(json_of(&drill.succeed().await?)?["keys"], 1);
    store.apply(&json!({"bootstrap": bootstrap}).to_string()).await?;
    namespace.kubectl(["wait", "--for=delete", "deployment/orders-archiver", "--timeout=60s"]).succeed().await?;
    store.ready().await?;
    assert_eq!(store.get("order").await?, "kept");
    Ok(())
}

/// Creates the store `orders` with an archive, and waits until that archive can be restored.
pub(super) async fn archived(namespace: &Namespace, mut spec: Value) -> Result<(S3Server, Store), Failure> {
    let (server, store) = (S3Server::start(namespace, "https").await?, namespace.store("orders"));
    server.create_secret(namespace).await?;
    spec["archive"] = json!({"target": {"objectStorage": server.object_storage()}, "keep": "1d"});
    if spec["storage"].is_null() {
        // The members keep their log in a quarter of the free space.
        spec["storage"] = json!({"size": if spec["replicas"] == 3 { "1Gi" } else { "64Mi" }});
    }
    store.apply(&spec.to_string()).await?;
    store.ready().await?;
    wait_until_archiving(&store).await?;
    Ok((server, store))
}

pub(super) async fn wait_until_archiving(store: &Store) -> TestResult {
    until("the archive is current", READY_LIMIT, async || {
        let found = condition(&store.read().await?, "Archiving");
        if found["reason"] == "Archiving" { Ok(()) } else { Err(NotYet(found.to_string())) }
    })
    .await
}

fn restore(store: &Store, flags: &[&str]) -> Program {
    plugin(store, "restore", &["orders", "--in-place"]).args(flags).env_var("TZ", "UTC").limit(RESTORE_LIMIT)
}

/// A program of tests/clients/node, on a node of the cluster.
pub(super) struct Application(Background);

impl Application {
    async fn start(store: &Store, mode: &str) -> Result<Self, Failure> {
        Self::run(store, &format!("going_back.js orders.{}.svc {mode}", store.namespace.name)).await
    }

    /// Runs a command line on the node of a member.
    pub(super) async fn run(store: &Store, line: &str) -> Result<Self, Failure> {
        first_with_role(store, "Leader").await?;
        let (cluster, node) = (&store.namespace.cluster, members(store).await?.remove(0)["node"].take());
        let network = cluster.network_of(node.as_str().unwrap_or_default());
        let line = format!("exec nsenter --net={network} node tests/clients/node/{line}");
        let modules = cluster.settings.tools.join("clients/node/node_modules");
        cluster.shell(&line).env_var("NODE_PATH", modules).limit(READY_LIMIT).start().map(Self)
    }

    pub(super) async fn ask(&mut self, command: &str) -> Result<u64, Failure> {
        if let Some(input) = &mut self.0.input {
            input.write_all(format!("{command}\n").as_bytes()).await.map_err(Failure::io("asking the application"))?;
        }
        let line = self.0.next_line().await?;
        line.parse().map_err(|_| Failure::Unexpected(format!("the application answers {command} with {line}")))
    }
}
