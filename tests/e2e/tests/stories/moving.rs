//! Moves from a real Redis with the Job of docs/redis-migration.md.
//!
//! Invariant: like the S3 server, Redis listens only on the link between this machine and the test cluster.

use std::os::unix::fs::symlink;

use kvs_e2e::Failure;
use kvs_e2e::namespace::Namespace;
use kvs_e2e::page::{Page, Step};
use kvs_e2e::runner::TestResult;
use kvs_e2e::terminal::Terminal;

use crate::access;
use crate::s3_server::{address_for_pods, beside_the_cluster};

const PASSWORD: &str = "password-of-this-test";
/// The page's steps, with a write while the Job follows. `REDIS` stands for the command line of Redis' client.
const MOVE: &str = "set -e
    kubectl wait --for=jsonpath={.status.ready}=1 job/move --timeout=120s
    kubectl logs --follow job/move >log &
    until grep --quiet 'changes follow' log; do sleep 0.2; done
    REDIS RPUSH jobs second
    kubectl delete job move
    wait
    cat log";

pub(super) async fn job_follows_redis(namespace: Namespace) -> TestResult {
    let store = namespace.store("queues");
    let terminal = Terminal::open(&store).await?;
    let page = Page::read("docs/redis-migration.md")?.take_section("Replace the Redis of a Helm chart")?;
    let [install, copy_url] = &page.block_commands()[..] else { panic!("the section has two commands") };
    let install = format!("{install} --namespace {} --set storage.size=64Mi", namespace.name);
    namespace.cluster.shell(&install).succeed().await?;
    let image = store.ready().await?.data["status"]["image"].as_str().unwrap_or_default().to_owned();

    // Debian's redis-tools has the server, which chooses its job by the name of its program.
    let directory = tempfile::tempdir().map_err(Failure::io("creating the directory of Redis"))?;
    let program = directory.path().join("redis-server");
    symlink("/usr/bin/redis-check-rdb", &program).map_err(Failure::io("linking redis-server"))?;
    let (host, port) = address_for_pods(&namespace).await?;
    let flags = ["--bind", &host, "--port", &port.to_string(), "--save", "", "--requirepass", PASSWORD];
    let _redis = beside_the_cluster(&namespace, directory.path()).args([program]).args(flags).start()?;
    let redis = format!("REDISCLI_AUTH={PASSWORD} redis-cli -e -h {host} -p {port}");
    terminal.run(&format!("until {redis} RPUSH jobs first; do sleep 0.1; done; {redis} -n 2 SET kept 1")).await?;
    access::secret(&namespace, "shop-redis", &[("redis-password", PASSWORD)]).await?;

    let page = page.with("RELEASE-redis-master:6379", &format!("{host}:{port}"));
    for step in page.with("RELEASE", "shop").with("IMAGE", &image).steps() {
        if let Step::Manifest(job) = step {
            namespace.apply(job).await?;
        }
    }
    let log = terminal.run(&MOVE.replace("REDIS", &redis)).await?;
    assert!(log.contains("the store is in step with Redis"), "{log}");
    let jobs = store.client(["redis", "LRANGE", "jobs", "0", "-1"]).succeed().await?;
    assert!(jobs.contains("first") && jobs.contains("second"), "{jobs}");
    assert_eq!(store.client(["--db", "2", "get", "kept"]).succeed().await?.trim(), "1");
    terminal.run(copy_url).await.map(drop)
}
