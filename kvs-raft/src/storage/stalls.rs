//! Defines `Stalls`, through which the log and the store wait for disk space.
//!
//! Invariant: a member has no space while an entry waits. The engine alone can't tell that, because it still accepts
//! small writes when only a large segment or a new manifest does not fit.

use std::sync::Arc;
use std::time::Duration;

use crate::base::tasks::sleep;

/// The time between two attempts to write an entry.
const RETRY: Duration = Duration::from_millis(200);

/// Each waiting entry holds a clone of the `Arc`.
#[derive(Debug, Default)]
pub(crate) struct Stalls(Arc<()>);

/// The attempts to write one entry. It counts as waiting from the first refusal until it is dropped.
#[derive(Default)]
pub(super) struct Attempts(Option<Arc<()>>);

impl Stalls {
    /// Whether an entry waits for space.
    pub(crate) fn has_any(&self) -> bool {
        Arc::strong_count(&self.0) > 1
    }

    /// Waits before the next attempt.
    pub(super) async fn wait(&self, attempts: &mut Attempts) {
        attempts.0.get_or_insert_with(|| Arc::clone(&self.0));
        sleep(RETRY).await;
    }
}
