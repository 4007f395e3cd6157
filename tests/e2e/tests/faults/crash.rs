//! Kills the operator just before or after its writes, and tests that the restarted operator completes the interrupted
//! work.
//!
//! The long version of a test runs under `make torture-operator`; every other run uses the short version.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use futures::{StreamExt as _, TryStreamExt as _, stream};
use kvs_e2e::Failure;
use kvs_e2e::namespace::Namespace;
use kvs_e2e::proxy::{RecordedRequest, Verdict};
use kvs_e2e::runner::TestResult;

use crate::fixture::Fixture;
use crate::is_torture;
use crate::scenarios::{Baseline, SECRETS_AND_BACKUPS, SPEC_CHANGES};

/// The number of parallel runs in the long version.
const PARALLEL_RUNS: usize = 8;

/// Kills each operator process after its first write has taken effect.
pub(super) async fn after_each_write(namespace: Namespace) -> TestResult {
    let baseline = &*SPEC_CHANGES.baseline(&namespace).await?;
    kill_every_operator(&namespace, "crash-a", baseline, 1, Verdict::KillAfter).await
}

/// Kills each operator process before its second write reaches the API server.
pub(super) async fn before_each_second_write(namespace: Namespace) -> TestResult {
    let baseline = &*SPEC_CHANGES.baseline(&namespace).await?;
    kill_every_operator(&namespace, "crash-b", baseline, 2, Verdict::KillBefore).await
}

/// Kills operators during the scenario `SECRETS_AND_BACKUPS`. The short version kills each operator after its first
/// write. The long version also kills operators before writes.
pub(super) async fn with_secrets_and_backups(namespace: Namespace) -> TestResult {
    let baseline = &*SECRETS_AND_BACKUPS.baseline(&namespace).await?;
    kill_every_operator(&namespace, "crash-d", baseline, 1, Verdict::KillAfter).await?;
    if is_torture() {
        kill_every_operator(&namespace, "crash-e", baseline, 2, Verdict::KillBefore).await?;
        kill_at_writes(&namespace, "crash-f", baseline, all_kill_points(baseline)).await?;
    }
    Ok(())
}

async fn kill_every_operator(
    parent: &Namespace,
    name: &str,
    baseline: &Baseline,
    nth: u64,
    verdict: Verdict,
) -> TestResult {
    let fixture = Fixture::new(parent, name).await?;
    let on_start = kill_at(&fixture, nth, verdict);
    baseline.replay(&fixture, on_start).await?;
    assert_killed_often(&fixture, name);
    fixture.tear_down().await
}

/// Kills each operator at its `nth` write. Call the returned function whenever an operator starts, to reset the write
/// count.
pub(super) fn kill_at(fixture: &Fixture, nth: u64, verdict: Verdict) -> impl Fn() + use<'_> {
    // The number of writes before the current process started.
    let base = Arc::new(AtomicU64::new(0));
    let shared_base = Arc::clone(&base);
    fixture.proxy.set_policy(move |request| {
        let own_writes = request.writes.saturating_sub(shared_base.load(Ordering::Relaxed));
        if is_counted(request) && own_writes >= nth { verdict.clone() } else { Verdict::Pass }
    });
    move || base.store(fixture.proxy.writes().len() as u64, Ordering::Relaxed)
}

/// Checks that the operator was killed at least 10 times.
pub(super) fn assert_killed_often(fixture: &Fixture, name: &str) {
    let exits = fixture.exits.get();
    eprintln!("    {name}: the operator was killed {exits} times");
    assert!(exits >= 10, "the operator was killed only {exits} times");
}

/// Repeats the whole scenario with a single kill per run, just before or just after one chosen write. The short version
/// tests two writes, the long version all of them.
pub(super) async fn at_a_single_write(namespace: Namespace) -> TestResult {
    let baseline = &*SPEC_CHANGES.baseline(&namespace).await?;
    let chosen = if is_torture() {
        all_kill_points(baseline)
    } else {
        // One write while the store is being created, and one during a later spec change.
        vec![(5, false), (baseline.writes * 2 / 3, true)]
    };
    kill_at_writes(&namespace, "crash-c", baseline, chosen).await
}

/// Two kill points for every write of a run. A kill point is (number of the write, whether the kill comes after it).
fn all_kill_points(baseline: &Baseline) -> Vec<(u64, bool)> {
    (1..=baseline.writes).flat_map(|write| [(write, false), (write, true)]).collect()
}

async fn kill_at_writes(
    parent: &Namespace,
    prefix: &str,
    baseline: &Baseline,
    kill_points: Vec<(u64, bool)>,
) -> TestResult {
    let runs = kill_points.len();
    let results = stream::iter(kill_points.into_iter().map(|(write, is_after)| async move {
        let name = format!("{prefix}{write}-{}", if is_after { "a" } else { "b" });
        let fixture = Fixture::new(parent, &name).await?;
        // On a busy machine, an operator may exit because it can't renew its Lease. Such an exit does not count as a
        // kill.
        let kills = Arc::new(AtomicU64::new(0));
        let counted = Arc::clone(&kills);
        fixture.proxy.set_policy(move |request| {
            if !is_counted(request) || request.writes != write {
                return Verdict::Pass;
            }
            counted.fetch_add(1, Ordering::Relaxed);
            if is_after { Verdict::KillAfter } else { Verdict::KillBefore }
        });
        baseline.replay(&fixture, || {}).await?;
        fixture.tear_down().await?;
        Ok::<_, Failure>(kills.load(Ordering::Relaxed))
    }));
    let kills: u64 = results.buffer_unordered(PARALLEL_RUNS).try_collect::<Vec<u64>>().await?.iter().sum();
    eprintln!("    {prefix}: {runs} runs and {kills} kills");
    // The number of status writes depends on timing, so a run may end before it reaches its kill point.
    assert!(kills * 10 >= runs as u64 * 9, "only {kills} of {runs} operators were killed");
    Ok(())
}

fn is_counted(request: &RecordedRequest) -> bool {
    request.is_write() && !request.is_lease()
}
