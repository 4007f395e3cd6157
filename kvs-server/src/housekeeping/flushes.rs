//! Sweeps the keys that [flushes](kvs_engine::flushes) hide, also after a restart or a failover, and wakes the requests
//! that wait for that.

use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use kvs_commands::wire_error;
use kvs_engine::{Backend, Error, LogThrottle};

use super::seconds::next_second;
use crate::handler::flush_waits::SweepState;
use crate::shared::Shared;

/// The pause after a failed step. On a full volume, a compaction must first free the space of the removed keys.
const RETRY: Duration = Duration::from_millis(100);
/// Requests stop waiting for a sweep whose steps have failed for this long. An election takes less.
const PATIENCE: Duration = Duration::from_secs(10);

/// Ends all waits when it is dropped, because the server stops.
struct Reporter<'a> {
    state: &'a SweepState,
    failing_since: Option<Instant>,
    failures: LogThrottle,
}

/// Runs until the task is aborted.
pub(super) async fn run(shared: &Shared, store: Weak<dyn Backend>) {
    let handler = &shared.handler;
    let mut reporter = Reporter { state: &handler.sweep_state, failing_since: None, failures: LogThrottle::default() };
    // The changes of the flushes before the last step that found nothing to do.
    let mut settled = None;
    while let Some(store) = store.upgrade() {
        let flushes = store.flushes();
        let changes = Some(flushes.changes_in(None));
        let has_work = flushes.is_running_in(None) || changes != settled;
        let result = if has_work { step(shared, store).await } else { Ok(false) };
        reporter.report(result.as_ref().err());

        match result {
            Ok(true) => {}
            Ok(false) => {
                settled = changes;
                tokio::select! {
                    () = handler.waiting().flush_changed.notified() => {}
                    () = next_second() => {}
                }
            }
            Err(_) => tokio::time::sleep(RETRY).await,
        }
    }
}

/// Returns whether the next step has more to do.
async fn step(shared: &Shared, store: Arc<dyn Backend>) -> Result<bool, Error> {
    let group = shared.handler.server_info().group();
    if store.flushes().is_running_in(None) && (group.has_lost_group() || group.is_sealed()) {
        return Err(Error::NoLeader);
    }
    tokio::task::spawn_blocking(move || store.sweep_flushes()).await.unwrap_or(Err(Error::Closed))
}

impl Reporter<'_> {
    fn report(&mut self, error: Option<&Error>) {
        self.failing_since = error.map(|_| self.failing_since.unwrap_or_else(Instant::now));
        let lasting = error.filter(|_| self.failing_since.is_some_and(|since| since.elapsed() >= PATIENCE));
        if let Some(error) = lasting
            && let Some(times) = self.failures.count()
        {
            tracing::warn!(times, %error, "cannot remove the keys of a flush, which stay hidden; will retry");
        }
        let _ = self.state.send_replace(lasting.map(wire_error).map_or(Ok(()), Err));
    }
}

impl Drop for Reporter<'_> {
    fn drop(&mut self) {
        let _ = self.state.send_replace(Err(wire_error(&Error::Closed)));
    }
}
