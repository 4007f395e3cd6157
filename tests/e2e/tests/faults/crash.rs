//! Tests that a new operator continues the work of one that was killed, at any point.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use futures::{StreamExt as _, TryStreamExt as _, stream};
use kvs_e2e::Failure;
use kvs_e2e::namespace::Namespace;
use kvs_e2e::proxy::{Asked, Verdict};
use kvs_e2e::runner::Told;

use crate::ground::Ground;
use crate::is_torture;
use crate::lifetime::{SAFETY, SHAPES, Undisturbed};

/// The number of parallel runs in the long version.
const LIVES: usize = 8;

/// Kills each operator after its first write has taken effect.
pub(super) async fn after_each_write(namespace: Namespace) -> Told {
    let undisturbed = SHAPES.undisturbed(&namespace).await?;
    each(&namespace, "crash-a", undisturbed, 1, Verdict::KillAfter).await
}

/// Kills each operator before its second write is sent.
pub(super) async fn before_each_second(namespace: Namespace) -> Told {
    let undisturbed = SHAPES.undisturbed(&namespace).await?;
    each(&namespace, "crash-b", undisturbed, 2, Verdict::KillBefore).await
}

/// Kills operators during a run with rotated Secrets, a backup, and another store that is restored from the backup. The
/// short version only kills operators after each write.
pub(super) async fn among_secrets_and_backups(namespace: Namespace) -> Told {
    let undisturbed = SAFETY.undisturbed(&namespace).await?;
    each(&namespace, "crash-d", undisturbed, 1, Verdict::KillAfter).await?;
    if is_torture() {
        each(&namespace, "crash-e", undisturbed, 2, Verdict::KillBefore).await?;
        at_calls(&namespace, "crash-f", undisturbed, every_call(undisturbed)).await?;
    }
    Ok(())
}

async fn each(parent: &Namespace, name: &str, undisturbed: &Undisturbed, nth: u64, verdict: Verdict) -> Told {
    let ground = Ground::new(parent, name).await?;
    let begins = kill_at(&ground, nth, verdict);
    undisturbed.again(&ground, begins).await?;
    was_killed(&ground, name);
    ground.leave().await
}

/// Kills each operator at its `nth` write. Call the returned function at each start of an operator.
pub(super) fn kill_at(ground: &Ground, nth: u64, verdict: Verdict) -> impl Fn() + use<'_> {
    // The number of writes before the current process started.
    let base = Arc::new(AtomicU64::new(0));
    let judged = Arc::clone(&base);
    ground.proxy.judge(move |asked| {
        let own = asked.writes.saturating_sub(judged.load(Ordering::Relaxed));
        if is_counted(asked) && own >= nth { verdict.clone() } else { Verdict::Pass }
    });
    move || base.store(ground.proxy.writes().len() as u64, Ordering::Relaxed)
}

/// Checks that the operator was killed often.
pub(super) fn was_killed(ground: &Ground, name: &str) {
    let ends = ground.ends.get();
    eprintln!("    {name}: the operator was killed {ends} times");
    assert!(ends >= 10, "the operator was killed only {ends} times");
}

/// Runs the whole sequence once for each write, and kills the operator only before or after that write. The short
/// version tests two writes, the long version all of them.
pub(super) async fn at_one_call(namespace: Namespace) -> Told {
    let undisturbed = SHAPES.undisturbed(&namespace).await?;
    let chosen = if is_torture() {
        every_call(undisturbed)
    } else {
        // One write during the creation, and one during a change.
        vec![(5, false), (undisturbed.writes * 2 / 3, true)]
    };
    at_calls(&namespace, "crash-c", undisturbed, chosen).await
}

/// Every write of a run, each with a kill before and after it.
fn every_call(undisturbed: &Undisturbed) -> Vec<(u64, bool)> {
    (1..=undisturbed.writes).flat_map(|call| [(call, false), (call, true)]).collect()
}

async fn at_calls(parent: &Namespace, prefix: &str, undisturbed: &Undisturbed, calls: Vec<(u64, bool)>) -> Told {
    let lives = calls.len();
    let told = stream::iter(calls.into_iter().map(|(call, is_after)| async move {
        let name = format!("{prefix}{call}-{}", if is_after { "a" } else { "b" });
        let ground = Ground::new(parent, &name).await?;
        // On a busy machine, an operator may exit because it can't renew its Lease. Such an exit does not count as a
        // kill.
        let deaths = Arc::new(AtomicU64::new(0));
        let counted = Arc::clone(&deaths);
        ground.proxy.judge(move |asked| {
            if !is_counted(asked) || asked.writes != call {
                return Verdict::Pass;
            }
            counted.fetch_add(1, Ordering::Relaxed);
            if is_after { Verdict::KillAfter } else { Verdict::KillBefore }
        });
        undisturbed.again(&ground, || {}).await?;
        ground.leave().await?;
        Ok::<_, Failure>(deaths.load(Ordering::Relaxed))
    }));
    let deaths: u64 = told.buffer_unordered(LIVES).try_collect::<Vec<u64>>().await?.iter().sum();
    eprintln!("    {prefix}: {lives} runs and {deaths} kills");
    // The number of status writes depends on the timing, so the last writes of one run may not occur in another.
    assert!(deaths * 10 >= lives as u64 * 9, "only {deaths} of {lives} operators were killed");
    Ok(())
}

fn is_counted(asked: &Asked) -> bool {
    asked.is_write() && !asked.is_lease()
}
