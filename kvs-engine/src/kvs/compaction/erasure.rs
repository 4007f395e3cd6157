//! Rewrites every segment, so that no obsolete record stays. The count of live bytes is rounded, so it can't tell that a
//! segment has none.
//!
//! Invariant: ordinary compactions run between the steps, so writes do not fill the volume meanwhile.

use std::time::Duration;

use super::Compactor;
use super::picker::fitting;
use crate::error::Result;
use crate::log::segments::segment::Segment;
use crate::system::progress::Progress;
use crate::system::sync::Lock as _;

/// The pause between two steps, in which the background thread can take its turn.
const PAUSE: Duration = Duration::from_millis(2);

impl Compactor {
    /// Returns the number of reclaimed bytes.
    pub(in crate::kvs) fn rewrite_all(&self) -> Result<u64> {
        let before_bytes = self.counters.locked().compaction_reclaimed_bytes;
        let last = self.log.seal_appended()?;
        self.rewrite_each(|it| it.sealed.get().is_some_and(|it| it.first <= last && it.compacted_at < Some(last)))?;
        // A removal has the name of its key, and could not go while an older value existed.
        let with_removals =
            Vec::from_iter(self.log.segments.all().iter().filter(|it| it.kept_bytes() > 0).map(|it| it.id));
        self.rewrite_each(|segment| with_removals.contains(&segment.id))?;
        self.log.await_space();
        Ok(self.counters.locked().compaction_reclaimed_bytes - before_bytes)
    }

    /// Rewrites sealed segments, oldest first, until `is_left` accepts none.
    fn rewrite_each(&self, is_left: impl Fn(&Segment) -> bool) -> Result<()> {
        let list = || Vec::from_iter(self.log.segments.all().into_iter().filter(|it| is_left(it)));
        let progress = Progress::new("compacting all files", list().len() as u64);
        loop {
            self.background.wake();
            self.background.pause(PAUSE)?;
            let _running = self.background.begin_job();
            let mut inputs = list();
            if inputs.is_empty() {
                return Ok(());
            }
            inputs.sort_by_key(|segment| segment.sealed.get().map(|sealed| sealed.first));
            inputs.truncate(fitting(&inputs, self.options.segment_bytes));
            progress.add(inputs.len() as u64);
            let done = self.rewrite(inputs);
            self.log.segments.delete_reusable();
            done?;
        }
    }
}
