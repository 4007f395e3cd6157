//! What a restore asks of the store that it has just written: which keys have expired, and to drop all keys but some.
//!
//! Invariant: the caller is the only user of the store, and its clock stands at 0, so that no key expires.

use std::ops::ControlFlow;

use super::backup::{GROUP_KEYS, is_of_group};
use super::index::{PAGE_SPACE, shards_of};
use super::store::KvStore;
use super::walk::walk;
use crate::engine::KvsEngine as _;
use crate::error::Result;
use crate::execution::moving::SHARD_KEY;
use crate::log::segments::segment::Segment;
use crate::system::sync::atomic::Ordering;

impl KvStore {
    /// For each of two times, the number of keys that have expired by then. Reads only the segments with such records.
    ///
    /// # Errors
    /// As [`read`](Self::read).
    pub fn count_expired(&self, times: [u64; 2]) -> Result<[u64; 2]> {
        let _at_rest = self.core().background.begin_job();
        let has_expired = |segment: &Segment| segment.first_expiry.load(Ordering::Relaxed) <= times[0].max(times[1]);
        let mut counts = [0; 2];
        walk(&self.core().reader, 0..PAGE_SPACE, has_expired, &mut |live| {
            for (count, time) in counts.iter_mut().zip(times) {
                *count += u64::from(live.part.element.ends_at().is_some_and(|end| end <= time));
            }
            Ok(ControlFlow::Continue(()))
        })?;
        Ok(counts)
    }

    /// Closes the store with a checkpoint that lacks the keys that `keeps` rejects, so that scans no longer read them.
    /// `keeps` gets each stored key with its expiry; or only the keys in `named`, and all others are rejected.
    ///
    /// This is only for a copy that is deleted soon: pages leak, and some rejected keys may stay or come back. Open the
    /// store without automatic compactions.
    ///
    /// # Errors
    /// As [`read`](Self::read) and [`close`](crate::KvsEngine::close).
    pub fn close_with_only(
        self,
        named: Option<&[Vec<u8>]>,
        keeps: &mut dyn FnMut(&[u8], Option<u64>) -> bool,
    ) -> Result<()> {
        self.finish_flushes()?;
        let core = self.core();
        let (reader, at_rest) = (&core.reader, core.background.begin_job());
        let mut kept = Vec::new();
        let own = GROUP_KEYS.into_iter().chain([SHARD_KEY]);
        for key in own.chain(named.into_iter().flatten().map(Vec::as_slice)) {
            let found = reader.find(reader.index.hash(key), key, false)?;
            if found.content.is_some_and(|content| is_of_group(key) || keeps(key, content.ends_at())) {
                kept.extend(found.place);
            }
        }
        if named.is_none() {
            walk(reader, 0..PAGE_SPACE, |_| true, &mut |live| {
                if !is_of_group(&live.part.key) && keeps(&live.part.key, live.part.element.ends_at()) {
                    kept.push(live.place);
                }
                Ok(ControlFlow::Continue(()))
            })?;
        }
        kept.sort_unstable();
        for shard in reader.index.spaces().filter(|space| *space < PAGE_SPACE).flat_map(shards_of) {
            reader.index.lock_shard(shard).retain(|place| kept.binary_search(&place).is_ok());
        }
        core.compactor.checkpointer.write_full();
        drop(at_rest);
        self.close()
    }
}
