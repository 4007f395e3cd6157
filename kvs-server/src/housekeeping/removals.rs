//! Removes what collections leave behind, in one loop: each step sweeps the trash, which frees the pages of removed
//! collections, and retires some idle journals.
//!
//! Invariant: while the trash grows, each step takes twice as many records as the one before, without a pause. Otherwise,
//! the loop pauses after each step for as long as the step took, so clients get at least half of the time. A step waits
//! for each of its parts, so a client's request queues behind at most one.

use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use kvs_engine::collection::{Retire, Sweep};
use kvs_engine::{Backend, Completion, Error, LogThrottle, Outcome, Program, Run, Work};
use tokio::sync::mpsc;

use super::seconds::next_second;
use crate::shared::Shared;

/// The longest pause between two steps with work. Without work, a step runs once a second.
const MAX_PAUSE: Duration = Duration::from_secs(1);
/// The range of the number of trash records in one step. Each frees at most 256 pages.
const MIN_STEP_RECORDS: usize = 64;
const MAX_STEP_RECORDS: usize = 2048;
/// The number of parts of a full step. The records of a part share an fsync. A step also retires this many journals.
const PARTS: usize = 16;

/// What a step reports.
enum Report {
    /// The number of trash records before the step.
    Backlog(u64),
    /// A trash record or a journal is gone.
    Removed,
}

type Reports = mpsc::UnboundedSender<Result<Report, Error>>;

/// Runs until the task is aborted.
pub(super) async fn run(shared: &Shared, store: Weak<dyn Backend>) {
    let failures = LogThrottle::default();
    let (mut pause, mut step_records, mut backlog, mut is_growing) = (None, MIN_STEP_RECORDS, 0, false);
    let mut idle = Vec::new();
    loop {
        match pause {
            Some(pause) => tokio::time::sleep(pause).await,
            None => next_second().await,
        }
        let began = Instant::now();
        // The store gives up a journal that it has to name twice.
        if idle.is_empty() {
            idle = store.upgrade().map(|store| store.idle_collections()).unwrap_or_default();
        }
        let journals = idle.split_off(idle.len().saturating_sub(PARTS));
        let (sender, mut reports) = mpsc::unbounded_channel();
        let (handler, store) = (Arc::downgrade(&shared.handler), store.clone());
        shared.handler.spawn_slow(move || {
            let may_sweep = || handler.upgrade().is_some_and(|handler| handler.server_info().group().may_write());
            let Some(store) = store.upgrade() else { return };
            if let Err(error) = sweep(&*store, step_records, may_sweep, &sender) {
                drop(sender.send(Err(error)));
            }
            // After a failure, a journal stays until its collection is used again.
            for _ in journals.into_iter().flat_map(|key| run_part(&*store, [Retire { key }])) {
                drop(sender.send(Ok(Report::Removed)));
            }
        });
        pause = None;
        while let Some(report) = reports.recv().await {
            match report {
                Ok(Report::Backlog(records)) => {
                    (is_growing, backlog) = (records >= backlog && records > step_records as u64, records);
                    shared.metrics.trash_records.set(records.cast_signed());
                }
                Ok(Report::Removed) => {
                    pause = Some(if is_growing { Duration::ZERO } else { began.elapsed().min(MAX_PAUSE) });
                }
                Err(Error::NoLeader | Error::OutcomeUnknown | Error::Closed) => {}
                Err(error) => {
                    if let Some(times) = failures.count() {
                        tracing::warn!(times, %error, "cannot free the space of removed collections; will retry");
                    }
                }
            }
        }
        // Steps shrink more slowly than they grow, so that the trash of a steady load decreases.
        step_records = (if is_growing { step_records * 2 } else { step_records / 8 * 7 })
            .clamp(MIN_STEP_RECORDS, MAX_STEP_RECORDS);
    }
}

/// Sweeps up to `records` trash records.
fn sweep(store: &dyn Backend, records: usize, may_sweep: impl Fn() -> bool, reports: &Reports) -> Result<(), Error> {
    let backlog = store.trash_records()?;
    // A send fails only after the task was aborted.
    drop(reports.send(Ok(Report::Backlog(backlog))));
    if backlog > 0 && may_sweep() {
        for part in store.trash(records)?.chunks(records / PARTS) {
            let sweeps = part.iter().cloned().map(Sweep).inspect(|sweep| store.read_ahead(sweep));
            for result in run_part(store, sweeps) {
                // The damage of one record must not keep the others from being swept, but without a leader none can be.
                if let Err(error @ (Error::NoLeader | Error::OutcomeUnknown | Error::Closed)) = result {
                    return Err(error);
                }
                drop(reports.send(result.map(|_| Report::Removed)));
            }
        }
    }
    Ok(())
}

/// Submits some programs together. Reading their results waits for them.
fn run_part<P: Program + 'static>(
    store: &dyn Backend,
    programs: impl IntoIterator<Item = P>,
) -> std::sync::mpsc::Receiver<Result<Outcome, Error>> {
    let (sender, results) = std::sync::mpsc::channel();
    for (program, sender) in programs.into_iter().zip(std::iter::repeat(sender)) {
        store.begin(Run::now(
            Work::Program(Box::new(program)),
            Completion::call(move |result| drop(sender.send(result))),
        ));
    }
    store.kick();
    results
}
