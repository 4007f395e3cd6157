//! Derives the limits of a Redis request from the server's memory limit.

use kvs_engine::limits::{MAX_BATCH_BYTES, ProgramLimits};
use kvs_engine::{Footprint, MemoryBudget};
use kvs_memory::caps;

use crate::process_memory;

/// The default of `maxChangeBytes` with enough memory.
const AMPLE_CHANGE_BYTES: usize = 64 * 1024 * 1024;

/// A single server holds about 4 copies of a request's changes, and a leader 8 to 10. Both hold fewer of a reply.
pub(super) fn limits(change_bytes: Option<u64>, memory_bytes: usize, is_replicated: bool) -> ProgramLimits {
    let share = (memory_bytes / if is_replicated { 16 } else { 8 }).max(MAX_BATCH_BYTES);
    let change_bytes =
        change_bytes.and_then(|bytes| usize::try_from(bytes).ok()).unwrap_or(share.min(AMPLE_CHANGE_BYTES));
    ProgramLimits { change_bytes, result_bytes: 2 * share.max(change_bytes) }
}

/// A request may take the free memory, and always a small part of the limit, so that a full server can still remove keys.
pub(super) fn memory_budget(is_replicated: bool) -> MemoryBudget {
    let granted_bytes = caps::granted_changes(process_memory::limit().map_or(usize::MAX, |limit| limit.bytes));
    MemoryBudget::new(if is_replicated { bytes_on_leader } else { bytes_on_server }, granted_bytes)
}

/// The peak of memory while a single server stores a request. The factors are measured, and have a margin of about a tenth.
fn bytes_on_server(it: &Footprint) -> usize {
    let keys = 560 * it.removals + 690 * it.values + 760 * it.expiring_values + 1_250 * it.collections;
    let messages = 150 * it.messages + 3 * it.message_bytes / 2;
    keys + 20 * it.elements + 5 * it.change_bytes + 3 * it.change_escape_bytes + messages
}

/// Like [`bytes_on_server`], for a leader. A follower needs less.
fn bytes_on_leader(it: &Footprint) -> usize {
    let keys = 840 * it.removals + 920 * it.values + 1_030 * it.expiring_values + 1_250 * it.collections;
    let messages = 240 * it.messages + 6 * it.message_bytes + 5 * it.message_escape_bytes;
    keys + 20 * it.elements + 7 * it.change_bytes + 5 * it.change_escape_bytes + messages
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_of_changes_follows_the_memory_limit() {
        let mebibytes = |memory: usize, is_replicated| limits(None, memory << 20, is_replicated).change_bytes >> 20;
        assert_eq!([64, 256, 4096].map(|memory| mebibytes(memory, false)), [16, 32, 64]);
        assert_eq!([256, 512].map(|memory| mebibytes(memory, true)), [16, 32]);
    }
}
