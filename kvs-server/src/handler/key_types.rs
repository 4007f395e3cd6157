//! `KeyTypes` estimates the number of keys of each type, for the metrics. The estimate reads a sample from the disk, so
//! it runs on another thread. If that takes long, a scrape gets the previous estimate.

use std::sync::{Arc, Mutex, PoisonError, mpsc};
use std::time::Duration;

use kvs_engine::{Backend, Kind};

/// The number of keys of each type, in the order of [`Kind::ALL`].
pub(crate) type Counts = [u64; Kind::ALL.len()];

/// How long a scrape waits for a new estimate.
const WAIT: Duration = Duration::from_millis(100);

/// The latest estimate, and the one that is in progress.
#[derive(Default)]
pub(super) struct KeyTypes(Mutex<(Counts, Option<mpsc::Receiver<Counts>>)>);

impl KeyTypes {
    /// The latest estimate. `spawn` runs a job on a thread that may block.
    pub(super) fn counts(&self, store: &Arc<dyn Backend>, spawn: impl FnOnce(Box<dyn FnOnce() + Send>)) -> Counts {
        let (counts, running) = &mut *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let receiver = running.take().unwrap_or_else(|| {
            let ((sender, receiver), store) = (mpsc::channel(), Arc::clone(store));
            spawn(Box::new(move || {
                let databases = store.database_stats().unwrap_or_default();
                let _ = sender.send(std::array::from_fn(|kind| databases.iter().map(|it| it.keys_by_kind[kind]).sum()));
            }));
            receiver
        });
        match receiver.recv_timeout(WAIT) {
            Ok(new) => *counts = new,
            Err(mpsc::RecvTimeoutError::Timeout) => *running = Some(receiver),
            Err(mpsc::RecvTimeoutError::Disconnected) => {}
        }
        *counts
    }
}
