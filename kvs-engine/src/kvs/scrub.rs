//! `Scrubber` finds damage in records that no request reads. A *pass* verifies the checksums of all segments. One runs
//! soon after the store is opened, and then one each day. The first pass skips the segments that the opening or the
//! search for expired keys has verified, because these may read the whole store.
//!
//! Invariants:
//! * a pass changes no file, takes no lock of the index, and leaves the page cache as it is;
//! * it has a thread of its own, so that continuous compactions can't starve it;
//! * it releases a segment that a compaction has replaced. The compaction has verified that segment.

use std::time::{Duration, Instant};

use super::background::Background;
use super::read::Reader;
use crate::error::{Error, Result};
use crate::log::format::header::header_bytes_of;
use crate::log::lines::Lines;
use crate::log::segments::segment::Segment;
use crate::storage::direct::{DIRECT_READ_BYTES, DirectFile};
use crate::system::scheduling::make_thread_patient;
use crate::system::sync::atomic::Ordering;
use crate::system::sync::{Arc, Lock as _, Mutex};

/// The first pass waits this long, so that it does not compete with the start.
const FIRST_DELAY: Duration = Duration::from_secs(3);
/// How often the idle thread checks whether a pass is due.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The pause after each read, which limits a pass to 4 MB/s.
const READ_PAUSE: Duration = Duration::from_millis(16);

pub(super) struct Scrubber {
    reader: Reader,
    background: Arc<Background>,
    /// The lock is never held across I/O or with another lock.
    passes: Mutex<Passes>,
}

#[derive(Default)]
struct Passes {
    /// When the last complete pass began.
    began: Option<Instant>,
    /// When it ended, in milliseconds since 1970.
    ended_ms: Option<u64>,
    /// A caller waits for a pass that begins at this time or later.
    wanted: Option<Instant>,
}

impl Scrubber {
    pub(super) fn new(reader: Reader, background: Arc<Background>) -> Self {
        Self { reader, background, passes: Mutex::default() }
    }

    /// When the last complete pass ended, in milliseconds since 1970.
    pub(super) fn last_end_ms(&self) -> Option<u64> {
        self.passes.locked().ended_ms
    }

    /// See [`KvStore::scrub_since`](crate::KvStore::scrub_since).
    pub(super) fn scrub_since(&self, since: Instant) -> bool {
        let mut passes = self.passes.locked();
        passes.wanted = passes.wanted.max(Some(since));
        passes.began >= Some(since)
    }

    /// Begins a pass after each `interval`, until the store closes.
    pub(super) fn run(&self, interval: Duration) -> Result<()> {
        make_thread_patient();
        let opened = Instant::now();
        loop {
            self.background.pause(POLL_INTERVAL.min(interval))?;
            let Passes { began: last, wanted, .. } = *self.passes.locked();
            let (began, skips_walked) = match last {
                _ if wanted > last => (Instant::now(), false),
                Some(last) if last.elapsed() >= interval => (Instant::now(), false),
                // The skipped segments may have been verified at any time since the store was opened.
                None if opened.elapsed() >= FIRST_DELAY.min(interval) => (opened, true),
                _ => continue,
            };
            self.pass(interval, skips_walked)?;
            let (now, mut passes) = (self.reader.clock.machine_time(), self.passes.locked());
            (passes.began, passes.ended_ms) = (Some(began), Some(now));
        }
    }

    fn pass(&self, interval: Duration, skips_walked: bool) -> Result<()> {
        let segments = self.reader.log.segments.all();
        let reads = segments.iter().map(|segment| segment.record_bytes()).sum::<u64>() / DIRECT_READ_BYTES as u64;
        // The pauses of a large store take half of the interval.
        let pause = READ_PAUSE.min(interval.div_f64(2.0 * (reads + 1) as f64));
        let mut places: Vec<_> = segments.into_iter().map(|segment| (segment.slot(), segment.id)).collect();
        // In a fixed order, a server that restarts often would never reach its last segments.
        fastrand::shuffle(&mut places);
        let is_skipped = |segment: &Segment| skips_walked && segment.was_walked.load(Ordering::Relaxed);
        for segment in places.into_iter().filter_map(|(slot, id)| self.find(slot, id)).filter(|it| !is_skipped(it)) {
            // A single failed read must not cost a member its data.
            match self.check(&segment, pause).or_else(|_| self.check(&segment, pause)) {
                Ok(()) | Err(Error::Closed) => self.background.check_open()?,
                Err(error) => segment.report_damage(&error),
            }
        }
        Ok(())
    }

    /// A segment, unless a compaction has replaced it.
    fn find(&self, slot: u32, id: u64) -> Option<Arc<Segment>> {
        self.reader.log.segments.view().get(slot).filter(|segment| segment.id == id).cloned()
    }

    /// Verifies a segment. Returns [`Error::Closed`] if the store closes or the segment is replaced meanwhile.
    fn check(&self, segment: &Segment, pause: Duration) -> Result<()> {
        let rest = || {
            self.background.pause(pause)?;
            self.find(segment.slot(), segment.id).map(drop).ok_or(Error::Closed)
        };
        rest()?;
        let (log, mut file) = (&self.reader.log, DirectFile::of(segment.file.as_ref()));
        let mut header = vec![0; usize::try_from(segment.header_bytes).expect("a header is short")];
        file.read_exact_at(&mut header, 0).map_err(|error| segment.read_failed(log.storage.as_ref(), 0, error))?;
        if header_bytes_of(&header, log.segments.log(), segment.id).is_none() {
            return Err(segment.corruption(log.storage.as_ref(), 0, 0, "the header is damaged"));
        }
        let mut unpaced_bytes = 0;
        let walked = Lines::all(log, segment).through(file).walk(|_, line| {
            unpaced_bytes += line.bytes();
            while unpaced_bytes >= DIRECT_READ_BYTES {
                unpaced_bytes -= DIRECT_READ_BYTES;
                rest()?;
            }
            Ok(())
        });
        walked.map(drop)
    }
}
