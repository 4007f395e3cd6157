//! `Turns` limits the requests that a member has proposed or forwarded at once, because the leader holds copies of them.
//! The others stay in the queue. Large requests have a limit of their own, so the small ones of other lanes pass them.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use kvs_memory::caps::FORWARDED;

/// A request is large if it and its result are expected to have this many bytes.
pub(crate) const LARGE_BYTES: usize = 64 * 1024;
/// The memory that the leader needs for a request besides its bytes.
const REQUEST_BYTES: usize = 384;

/// The expected bytes of the requests that are on their way.
#[derive(Default)]
pub(crate) struct Turns {
    small_bytes: Arc<AtomicUsize>,
    large_bytes: Arc<AtomicUsize>,
}

/// The turn of one request, which ends when this value is dropped.
pub(crate) struct Turn {
    total_bytes: Arc<AtomicUsize>,
    bytes: usize,
}

impl Turns {
    /// `None` if the request must wait. That depends only on its kind, so the turns go in the order of the queue.
    pub(crate) fn take(&self, expected_bytes: usize) -> Option<Turn> {
        let total_bytes = if expected_bytes < LARGE_BYTES { &self.small_bytes } else { &self.large_bytes };
        (total_bytes.load(Ordering::Relaxed) < FORWARDED.bytes()).then(|| {
            let bytes = REQUEST_BYTES + expected_bytes;
            total_bytes.fetch_add(bytes, Ordering::Relaxed);
            Turn { total_bytes: Arc::clone(total_bytes), bytes }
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
            let large = FORWARDED.bytes();
            for (lane, key, bytes) in [(0, "a", large), (0, "b", large), (0, "c", 0), (1, "d", 0)] {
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
