//! `Turns` limits the large requests that a member has proposed or forwarded at once. The others stay in the queue, where
//! the small requests of other lanes pass them.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// A request is large if it and its result are expected to have this many bytes.
pub(crate) const LARGE_BYTES: usize = 64 * 1024;
/// A large request waits while others of this size are on their way.
const MAX_BYTES: usize = 4 * 1024 * 1024;

/// The expected bytes of the large requests that are on their way.
#[derive(Default)]
pub(crate) struct Turns(Arc<AtomicUsize>);

/// The turn of one request, which ends when this value is dropped.
pub(crate) struct Turn {
    total_bytes: Arc<AtomicUsize>,
    bytes: usize,
}

impl Turns {
    /// `None` if the request must wait. That does not depend on its size, so the turns go in the order of the queue.
    pub(crate) fn take(&self, bytes: usize) -> Option<Turn> {
        (self.0.load(Ordering::Relaxed) < MAX_BYTES).then(|| {
            self.0.fetch_add(bytes, Ordering::Relaxed);
            Turn { total_bytes: Arc::clone(&self.0), bytes }
        })
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        self.total_bytes.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use kvs_engine::{Completion, Operation, Work};

    use super::*;
    use crate::base::platform::simulate;
    use crate::requests::outbox::Outbox;
    use crate::requests::pending::Origin;
    use crate::requests::queue::Queue;

    #[test]
    fn small_requests_pass_the_large_ones_of_other_lanes_only() {
        simulate(0, async {
            let (queue, lanes) = (Queue::default(), [(); 2].map(|()| Arc::new(Outbox::default())));
            for (lane, key, bytes) in [(0, "a", MAX_BYTES), (0, "b", MAX_BYTES), (0, "c", 0), (1, "d", 0)] {
                let completion = Completion::new(Arc::clone(&lanes[lane]) as _, lanes[lane].add()).expecting(bytes);
                queue.push(Work::Operation(Operation::Get { key: key.into() }), Origin::Local, completion);
            }
            let first = queue.next_batch().await.unwrap();
            assert!(queue.next_batch().now_or_never().is_none());
            let keys = |batch: crate::requests::pending::PendingBatch| -> Vec<u8> {
                batch.requests().flat_map(Work::keys).flatten().map(|key| key[0]).collect()
            };
            assert_eq!(keys(first), b"ad");
            assert_eq!(keys(queue.next_batch().await.unwrap()), b"bc");
        });
    }
}
