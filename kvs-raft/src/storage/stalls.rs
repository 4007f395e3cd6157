//! Defines `Stalls`, through which the log and the store wait for disk space or for file descriptors.
//!
//! Invariant: a member has no space while an entry waits. The engine alone can't tell that, because it still accepts
//! small writes when only a large segment or a new manifest does not fit.

use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use kvs_engine::{Error, Result};

use crate::base::lock::Lock as _;
use crate::base::tasks::sleep;

/// The time between two attempts to write an entry.
const RETRY: Duration = Duration::from_millis(200);

/// The last refusal of each waiting entry. No I/O happens under the lock.
#[derive(Debug, Default)]
pub(crate) struct Stalls(Mutex<Vec<Weak<Error>>>);

/// The attempts to write one entry. It counts as waiting from the first refusal until it is dropped.
#[derive(Default)]
pub(super) struct Attempts(Option<Arc<Error>>);

impl Stalls {
    /// Fails with the refusal of an entry that waits.
    pub(crate) fn check(&self) -> Result<()> {
        self.0.locked().iter().find_map(Weak::upgrade).map_or(Ok(()), |refusal| Err(Error::clone(&refusal)))
    }

    /// Waits before the next attempt.
    pub(super) async fn wait(&self, attempts: &mut Attempts, refusal: Error) {
        {
            let mut refusals = self.0.locked();
            refusals.push(Arc::downgrade(attempts.0.insert(Arc::new(refusal))));
            refusals.retain(|refusal| refusal.strong_count() > 0);
        }
        sleep(RETRY).await;
    }
}
