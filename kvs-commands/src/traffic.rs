//! `Traffic` keeps the lines of `MONITOR` for the requests that this server receives. Each member that has a monitor
//! is a *reader*: it has a queue here, and fetches its lines several times a second.
//!
//! Invariants:
//! * without a reader, a request pays only for [`Traffic::is_read`];
//! * a request never waits for a reader. A full queue drops and counts further lines.

use std::cell::Cell;
use std::collections::{BTreeMap, VecDeque};
use std::fmt::Display;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use kvs_protocol::monitor;
use serde::{Deserialize, Serialize};

/// The memory of one queue, in bytes. It is enough for a burst of 30,000 short requests.
const MAX_QUEUE_BYTES: usize = 4 * 1024 * 1024;
/// The memory that a line takes besides its text.
const LINE_OVERHEAD_BYTES: usize = 48;
/// A reader fetches about this many bytes at once, because the thread of the heartbeats encodes them.
const MAX_FETCHED_BYTES: usize = 128 * 1024;
/// A reader that has not fetched for this long has probably failed, and loses its queue.
const READER_TIMEOUT: Duration = Duration::from_secs(10);

/// The recent requests of one server.
#[derive(Debug, Default)]
pub struct Traffic {
    /// Whether there is a queue.
    is_read: AtomicBool,
    /// By the name of the reader. Last in the lock order.
    queues: Mutex<BTreeMap<String, Queue>>,
}

#[derive(Debug)]
struct Queue {
    lines: VecDeque<Arc<str>>,
    bytes: usize,
    /// The number of lines that were dropped since the last fetch.
    dropped: u64,
    fetched_at: Instant,
}

/// The next lines for a reader.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Fetched {
    /// The oldest lines.
    pub lines: Vec<String>,
    /// The number of lines that were dropped since the last fetch.
    pub dropped: u64,
    /// Whether further lines wait.
    pub has_more: bool,
    /// Whether the reader's queue begins with this fetch.
    pub is_first: bool,
}

impl Traffic {
    /// Whether the server must [record](Self::record) its requests.
    #[inline]
    pub fn is_read(&self) -> bool {
        self.is_read.load(Ordering::Relaxed)
    }

    /// Adds a request to each queue. The caller has hidden its secrets.
    pub fn record(&self, database: u8, sender: impl Display, words: &[&[u8]]) {
        let line = Arc::from(monitor::line(database, sender, words));
        let now = Instant::now();

        let mut queues = self.lock();
        queues.retain(|_, queue| now < queue.fetched_at + READER_TIMEOUT);
        for queue in queues.values_mut() {
            queue.push(&line);
        }
        self.is_read.store(!queues.is_empty(), Ordering::Relaxed);
    }

    /// Takes the next lines of a reader. Its first call begins its queue.
    pub fn fetch(&self, reader: &str) -> Fetched {
        let mut queues = self.lock();
        self.is_read.store(true, Ordering::Relaxed);
        let Some(queue) = queues.get_mut(reader) else {
            let queue = Queue { lines: VecDeque::new(), bytes: 0, dropped: 0, fetched_at: Instant::now() };
            queues.insert(reader.to_owned(), queue);
            return Fetched { is_first: true, ..Fetched::default() };
        };

        queue.fetched_at = Instant::now();
        let lines = queue.pop_oldest();
        let dropped = std::mem::take(&mut queue.dropped);
        let has_more = !queue.lines.is_empty();
        drop(queues);

        Fetched { lines: lines.iter().map(ToString::to_string).collect(), dropped, has_more, is_first: false }
    }

    /// Removes the queue of a reader.
    pub fn end(&self, reader: &str) {
        let mut queues = self.lock();
        queues.remove(reader);
        self.is_read.store(!queues.is_empty(), Ordering::Relaxed);
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Queue>> {
        self.queues.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Queue {
    fn push(&mut self, line: &Arc<str>) {
        if self.bytes >= MAX_QUEUE_BYTES {
            self.dropped += 1;
            return;
        }
        self.bytes += line.len() + LINE_OVERHEAD_BYTES;
        self.lines.push_back(Arc::clone(line));
    }

    fn pop_oldest(&mut self) -> Vec<Arc<str>> {
        let mut lines = Vec::new();
        let mut text_bytes = 0;
        while text_bytes < MAX_FETCHED_BYTES
            && let Some(line) = self.lines.pop_front()
        {
            text_bytes += line.len();
            self.bytes -= line.len() + LINE_OVERHEAD_BYTES;
            lines.push(line);
        }
        lines
    }
}

/// Records the commands that the scripts of a batch call. A late round runs its batch again, and must not repeat them.
pub(crate) struct ScriptCalls<'a> {
    traffic: &'a Traffic,
    /// The number of calls in this run of the batch.
    made: Cell<u64>,
    /// The number of calls that any run has recorded.
    recorded: &'a AtomicU64,
}

impl<'a> ScriptCalls<'a> {
    /// `None` without a reader.
    #[inline]
    pub(crate) fn new(traffic: &'a Traffic, recorded: &'a AtomicU64) -> Option<Self> {
        traffic.is_read().then(|| Self { traffic, made: Cell::new(0), recorded })
    }

    pub(crate) fn record(&self, database: u8, words: &[&[u8]]) {
        let number = self.made.get() + 1;
        self.made.set(number);
        if self.recorded.fetch_max(number, Ordering::Relaxed) < number {
            self.traffic.record(database, monitor::SCRIPT, words);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_queue_counts_each_line_that_it_drops() {
        let traffic = Traffic::default();
        assert!(traffic.fetch("reader").is_first);
        for _ in 0..20_000 {
            traffic.record(0, "client", &[b"SET", b"key", &[b'x'; 200]]);
        }
        assert!(traffic.lock()["reader"].bytes < MAX_QUEUE_BYTES + 1024);

        let first = traffic.fetch("reader");
        let later = std::iter::repeat_with(|| traffic.fetch("reader").lines.len()).take_while(|lines| *lines > 0);
        assert!(first.dropped > 0 && first.has_more);
        assert_eq!((first.lines.len() + later.sum::<usize>()) as u64 + first.dropped, 20_000);
    }

    #[test]
    fn recording_stops_when_the_last_reader_has_ended_or_failed() {
        let traffic = Traffic::default();
        traffic.fetch("ends");
        traffic.fetch("fails");
        traffic.end("ends");
        assert!(traffic.is_read());

        for queue in traffic.lock().values_mut() {
            queue.fetched_at -= READER_TIMEOUT;
        }
        traffic.record(0, "client", &[b"PING"]);
        assert!(!traffic.is_read());
    }

    #[test]
    fn a_second_run_of_a_script_records_only_its_further_calls() {
        let traffic = Traffic::default();
        traffic.fetch("reader");
        let recorded = AtomicU64::new(0);
        for count in [2, 3] {
            let calls = ScriptCalls::new(&traffic, &recorded).expect("there is a reader");
            (0..count).for_each(|_| calls.record(0, &[b"PING"]));
        }
        assert_eq!(traffic.fetch("reader").lines.len(), 3);
    }
}
