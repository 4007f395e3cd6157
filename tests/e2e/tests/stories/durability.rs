//! Tests that acknowledged data survives the death of the server and the deletion of the pod under load.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::time::Duration;

use futures::try_join;
use k8s_openapi::api::core::v1::{ContainerStatus, Pod};
use kube::ResourceExt as _;
use kvs_e2e::forward::KvsClient;
use kvs_e2e::namespace::Namespace;
use kvs_e2e::runner::TestResult;
use kvs_e2e::server_process::ServerProcess;
use kvs_e2e::store::{READY_LIMIT, Store, is_ready};
use kvs_e2e::unicode::{self, Character};
use kvs_e2e::{Failure, NotYet, until};
use kvs_protocol::{Answer, ClientError, Request, Verb};
use tokio::io::AsyncWriteExt as _;
use tokio::time::{sleep, timeout};

/// The test kills the server after `KILL_AFTER_LINES` imported lines, and deletes the pod after `DELETE_AFTER_LINES`.
/// The import waits for the kill at `DELETE_AFTER_LINES`, and for the deletion at `END_AFTER_LINES`. So both faults
/// happen during the import, however fast the machine is.
const KILL_AFTER_LINES: usize = 10_000;
const DELETE_AFTER_LINES: usize = 22_000;
const END_AFTER_LINES: usize = 33_000;
/// The number of lines per write to the standard input of `kvs-client import`.
const LINES_AT_ONCE: usize = 500;
/// The time limit for a response, because a stream to a dead pod may stay silent.
const RESPONSE_LIMIT: Duration = Duration::from_secs(5);
/// The number of keys per writer. A writer cycles through its keys, so that the volume does not fill up on a slow
/// cluster.
const KEYS_PER_WRITER: u32 = 4_000;
/// The number of pipelined requests when everything is read back.
const PIPELINE: usize = 1_000;

/// The progress of all tasks, which share one thread.
#[derive(Default)]
struct Progress {
    lines_written: Cell<usize>,
    killed: Cell<bool>,
    deleted: Cell<bool>,
    imported: Cell<bool>,
    finished: Cell<bool>,
    acknowledged: Cell<u64>,
    interrupted: Cell<u64>,
}

/// The keys and values that the server has acknowledged to the writers.
type Acknowledged = BTreeMap<Vec<u8>, Vec<u8>>;

/// Imports 35,000 Unicode character names while other clients write. During the import, the test kills the server with
/// SIGKILL, and later deletes the pod. Afterwards, every acknowledged key must still have its value.
pub(super) async fn acknowledged_keys_survive(namespace: Namespace) -> TestResult {
    let characters = unicode::characters()?;
    let store = namespace.store("names");
    store.apply("{engine: kvs, threadPool: {strategy: sharedQueue}, storage: {size: 128Mi}}").await?;
    store.ready().await?;

    let progress = Progress::default();
    let ((), (), first, second) = try_join!(
        import(&store, &characters, &progress),
        inject_faults(&store, &progress),
        write(&store, "first", &progress),
        write(&store, "second", &progress),
    )?;
    let names =
        characters.into_iter().map(|character| (character.code_point.into_bytes(), character.name.into_bytes()));
    let expected: Acknowledged = names.chain(first).chain(second).collect();
    read_back(&store, &expected).await
}

/// Kills the server and later deletes its pod, while the clients write.
async fn inject_faults(store: &Store, progress: &Progress) -> TestResult {
    wait_until("the import is in its first third", || progress.lines_written.get() >= KILL_AFTER_LINES).await?;
    wait_until("a write is acknowledged", || progress.acknowledged.get() > 0).await?;
    let before = store.pod().await?;
    ServerProcess::of(&before)?.kill()?;
    progress.killed.set(true);
    let restarted = until("the kubelet restarts the server", READY_LIMIT, async || {
        let pod = store.pod().await?;
        match server(&pod) {
            Some(server) if server.restart_count > 0 && is_ready(&pod) => Ok(pod),
            server => Err(NotYet(format!("{server:?}"))),
        }
    })
    .await?;
    let end = server(&restarted).and_then(|server| server.last_state.as_ref()?.terminated.as_ref());
    assert_eq!(end.map(|end| end.exit_code), Some(137), "the server must have been killed by SIGKILL");
    assert_eq!(restarted.uid(), before.uid());

    wait_until("the import is in its last third", || progress.lines_written.get() >= DELETE_AFTER_LINES).await?;
    wait_for_more_acknowledgements(progress).await?;
    store.namespace.kubectl(["delete", "pod", &store.pod_name(), "--wait=false"]).succeed().await?;
    progress.deleted.set(true);
    store.replacement_pod(&before.uid().unwrap_or_default()).await?;
    wait_until("the import is done", || progress.imported.get()).await?;
    wait_for_more_acknowledgements(progress).await?;
    progress.finished.set(true);
    Ok(())
}

/// Waits until the writers have received further acknowledgements.
async fn wait_for_more_acknowledgements(progress: &Progress) -> TestResult {
    let before = progress.acknowledged.get();
    wait_until("more writes are acknowledged", || progress.acknowledged.get() > before + 20).await
}

async fn wait_until(what: &str, condition: impl Fn() -> bool) -> TestResult {
    until(
        what,
        READY_LIMIT,
        async || if condition() { Ok(()) } else { Err(NotYet("the condition does not hold".into())) },
    )
    .await
}

fn server(pod: &Pod) -> Option<&ContainerStatus> {
    pod.status.as_ref()?.container_statuses.as_ref()?.first()
}

/// Pipes all Unicode characters into `kvs-client import`. The import must survive both the server kill and the pod
/// deletion without being restarted.
async fn import(store: &Store, characters: &[Character], progress: &Progress) -> TestResult {
    let program = store.client(["--timeout", "120", "import", "-"]).limit(READY_LIMIT * 2);
    let mut program = program.start()?;
    let mut pipe = program.input.take().ok_or_else(|| Failure::Unexpected("the import has no input".into()))?;
    for lines in characters.chunks(LINES_AT_ONCE) {
        let written = progress.lines_written.get();
        if written >= DELETE_AFTER_LINES {
            wait_until("the server was killed", || progress.killed.get()).await?;
        }
        if written >= END_AFTER_LINES {
            wait_until("the pod was deleted", || progress.deleted.get()).await?;
        }
        let text: String = lines.iter().map(Character::json_line).collect();
        if let Err(error) = pipe.write_all(text.as_bytes()).await {
            // The import process has exited. Prefer its error, which explains why.
            program.finish().await?;
            return Err(Failure::io("writing to the import")(error));
        }
        progress.lines_written.set(written + lines.len());
    }
    drop(pipe);
    let output = program.finish().await?;
    assert!(output.contains(&format!("imported {} keys", characters.len())), "{output}");
    progress.imported.set(true);
    Ok(())
}

/// Sets keys one at a time until the test ends, retrying each set until it is acknowledged. Returns the acknowledged
/// values.
async fn write(store: &Store, writer: &str, progress: &Progress) -> Result<Acknowledged, Failure> {
    let mut acknowledged = Acknowledged::new();
    let mut connection = None;
    let mut number = 0_u32;
    while !progress.finished.get() {
        let key = format!("{writer}/{}", number % KEYS_PER_WRITER).into_bytes();
        // Binary values that differ each time.
        let value: Vec<u8> = number.to_be_bytes().into_iter().chain(0..=255).collect();
        until(format!("key {number} of the {writer} writer is acknowledged"), READY_LIMIT, async || {
            let client = match &mut connection {
                Some(client) => client,
                None => connection.insert(store.connect().await?),
            };
            let response = timeout(RESPONSE_LIMIT, client.set(key.clone(), value.clone())).await;
            if let Some(cause) = cause_of(response) {
                connection = None;
                progress.interrupted.set(progress.interrupted.get() + 1);
                return Err(NotYet(cause));
            }
            Ok(())
        })
        .await?;
        acknowledged.insert(key, value);
        progress.acknowledged.set(progress.acknowledged.get() + 1);
        number += 1;
        // Leave CPU time for the processes that must restart.
        sleep(Duration::from_millis(1)).await;
    }
    Ok(acknowledged)
}

/// The reason why a request was not acknowledged.
fn cause_of(response: Result<Result<(), ClientError>, tokio::time::error::Elapsed>) -> Option<String> {
    match response {
        Ok(Ok(())) => None,
        Ok(Err(error)) => Some(error.to_string()),
        Err(_elapsed) => Some("no response".to_owned()),
    }
}

/// Checks that every key has its value, and that there are no other keys.
async fn read_back(store: &Store, expected: &Acknowledged) -> TestResult {
    let mut client: KvsClient = store.connect().await?;
    let pairs: Vec<(&Vec<u8>, &Vec<u8>)> = expected.iter().collect();
    for pairs in pairs.chunks(PIPELINE) {
        let gets: Vec<Request> = pairs.iter().map(|(key, _)| Verb::Get { key: (*key).clone() }.into()).collect();
        let responses = timeout(READY_LIMIT, client.pipeline(&gets)).await;
        let responses = responses.map_err(|_elapsed| Failure::Unexpected("no response when reading back".into()))?;
        let responses = responses.map_err(|error| Failure::Unexpected(format!("reading back: {error}")))?;
        for ((key, value), response) in pairs.iter().zip(responses) {
            let key = String::from_utf8_lossy(key);
            assert_eq!(
                response.body,
                Ok(Answer::Bytes((*value).clone())),
                "{key} does not have its acknowledged value"
            );
        }
    }
    let keys = store.server_status().await?["keys"].as_u64();
    assert_eq!(keys, u64::try_from(expected.len()).ok(), "the store must have exactly the acknowledged keys");
    Ok(())
}
