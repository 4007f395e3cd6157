//! Tests damaged data: the server refuses to start, and the KvsStore reports the reason. The test flips a bit on the
//! store's volume from the host, through `/proc`, and kills the server.

use std::fs::{self, OpenOptions};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use kvs_e2e::namespace::Namespace;
use kvs_e2e::runner::TestResult;
use kvs_e2e::server_process::ServerProcess;
use kvs_e2e::store::{Store, condition};
use kvs_e2e::{Failure, NotYet, until};

use super::incidents::wait_until_degraded;

/// The data directory in the server's file system.
pub(super) const DATA_DIRECTORY: &str = "var/lib/kvs/data";
/// The maximum number of files that `flip_a_bit` searches. A store with few keys has fewer files.
const MAX_FILES: usize = 64;
/// The number of keys to write. The damaged record must not be the last one: later records prove to recovery that it
/// was durable.
const KEYS: u32 = 20;
/// The time limit for a restart. It includes the kubelet's back-off, which starts with 10 s and 20 s.
const RESTART_LIMIT: Duration = Duration::from_secs(120);

/// After a bit flip in an acknowledged record, the server serves no data. The conditions name the file, byte and
/// sequence number, and do not change while the node keeps restarting the server.
pub(super) async fn is_reported(namespace: Namespace) -> TestResult {
    let store = namespace.store("orders");
    store.apply("{}").await?;
    store.ready().await?;
    for number in 1..=KEYS {
        store.set(&format!("order/{number}"), &format!("value <{number}>")).await?;
    }
    let process = ServerProcess::of(&store.pod().await?)?;
    let file = flip_a_bit(&process.root().join(DATA_DIRECTORY), b"value <3>")?;
    process.kill()?;

    let message = wait_until_degraded(&store, "LogCorrupted").await?;
    assert!(message.contains(&file) && message.contains("byte") && message.contains("sequence"), "{message}");
    assert_eq!(condition(&store.read().await?, "Ready")["reason"], "LogCorrupted");
    let refused = store.client(["--timeout", "10", "get", "order/1"]).fail().await?;
    assert!(refused.stderr.contains("LogCorrupted"), "the client must report the reason: {}", refused.stderr);

    let audit = &namespace.cluster.audit;
    let quiet_since = audit.wait_until_quiet(&namespace.name).await?;
    let restarts = restarts(&store).await?;
    until("the node has restarted the server again", RESTART_LIMIT, async || {
        let now = self::restarts(&store).await?;
        if now > restarts { Ok(()) } else { Err(NotYet(format!("{now} restarts"))) }
    })
    .await?;
    assert_eq!(condition(&store.read().await?, "Degraded")["message"], message.as_str());
    let writes = audit.operator_writes(&namespace.name, quiet_since)?;
    assert!(writes.is_empty(), "further restarts must cause no writes: {writes:?}");
    Ok(())
}

async fn restarts(store: &Store) -> Result<i32, Failure> {
    let statuses = store.pod().await?.status.and_then(|status| status.container_statuses);
    Ok(statuses.and_then(|statuses| Some(statuses.first()?.restart_count)).unwrap_or(0))
}

/// Searches a directory's files for `bytes`, and flips a bit in the first match. Returns the file's name.
pub(super) fn flip_a_bit(directory: &Path, bytes: &[u8]) -> Result<String, Failure> {
    for path in files(directory)? {
        let content = fs::read(&path).map_err(Failure::io(format!("reading {}", path.display())))?;
        let Some(offset) = content.windows(bytes.len()).position(|window| window == bytes) else { continue };
        let damage = || -> std::io::Result<()> {
            let file = OpenOptions::new().write(true).open(&path)?;
            file.write_all_at(&[content[offset] ^ 1], u64::try_from(offset).expect("an offset fits 64 bits"))?;
            file.sync_all()
        };
        damage().map_err(Failure::io(format!("damaging {}", path.display())))?;
        return Ok(path.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default());
    }
    Err(Failure::Unexpected(format!("no file in {} contains the value", directory.display())))
}

fn files(directory: &Path) -> Result<Vec<PathBuf>, Failure> {
    let entries = fs::read_dir(directory).map_err(Failure::io(format!("listing {}", directory.display())))?;
    let files: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).filter(|path| path.is_file()).collect();
    assert!(files.len() <= MAX_FILES, "{} contains too many files: {}", directory.display(), files.len());
    Ok(files)
}
