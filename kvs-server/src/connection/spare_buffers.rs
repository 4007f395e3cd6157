//! Keeps the buffers of long replies for the next ones, of any connection. A new buffer of 1 MB causes 250 page faults,
//! which take longer than sending it.
//!
//! Invariant: a spare buffer is empty, and is freed within a second unless a reply takes it.

use std::sync::{Mutex, MutexGuard, PoisonError};

use kvs_memory::caps;

/// A reply takes no buffer that is more than this many times as long, because the buffer counts for its connection.
const MAX_EXCESS: usize = 3;

/// The spare buffers of this process.
pub(crate) static SPARE_BUFFERS: SpareBuffers = SpareBuffers(Mutex::new(Vec::new()));

/// The lock is held only to add or remove a buffer.
#[derive(Default)]
pub(crate) struct SpareBuffers(Mutex<Vec<Vec<u8>>>);

impl SpareBuffers {
    /// An empty buffer with room for this many bytes, if there is one.
    pub(super) fn take(&self, bytes: usize) -> Option<Vec<u8>> {
        let mut buffers = self.lock();
        let fitting = buffers.iter().rposition(|buffer| (bytes..=MAX_EXCESS * bytes).contains(&buffer.capacity()));
        fitting.map(|position| buffers.swap_remove(position))
    }

    /// Keeps an empty buffer, if there is room.
    pub(super) fn keep(&self, buffer: Vec<u8>) {
        debug_assert!(buffer.is_empty(), "the reply has been sent");
        let mut buffers = self.lock();
        if buffers.iter().map(Vec::capacity).sum::<usize>() + buffer.capacity() <= caps::SPARE_BUFFERS.bytes() {
            buffers.push(buffer);
        }
    }

    /// Frees all buffers. Call it once a second, and while the memory pool is short.
    pub(crate) fn free_all(&self) {
        let buffers = std::mem::take(&mut *self.lock());
        drop(buffers);
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Vec<u8>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reply_takes_only_a_kept_buffer_of_about_its_size() {
        let spare = SpareBuffers::default();
        spare.keep(Vec::with_capacity(caps::SPARE_BUFFERS.bytes() + 1));
        spare.keep(Vec::with_capacity(400_000));

        let sizes = [100_000, 500_000, caps::SPARE_BUFFERS.bytes(), 200_000, 200_000];
        let capacities = sizes.map(|bytes| spare.take(bytes).map(|buffer| buffer.capacity()));
        assert_eq!(capacities, [None, None, None, Some(400_000), None]);
    }
}
