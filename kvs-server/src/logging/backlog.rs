//! Queues the lines of the server's log until a separate thread writes them to standard error.
//!
//! The writer of tracing-appender is unsuitable: it limits lines instead of bytes, and does not mark gaps in the log.
//! It may also drop the final line, which says why the program exited.
//!
//! Invariants:
//! * a thread that logs never waits for the reader of standard error;
//! * at exit, the program waits only briefly for queued lines to be written;
//! * lines are complete and in order;
//! * the size of the queue is limited;
//! * dropped lines are counted, and the log shows where they are missing.

use std::io::{self, Write};
use std::mem;
use std::sync::{Condvar, LazyLock, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

use kvs_protocol::secrets::without_credentials;

use crate::limits::{LOG_BACKLOG_BYTES, LOG_END_DEADLINE};

/// The log queue. It is global because a process has only one standard error stream.
static BACKLOG: Backlog = Backlog::new();

/// Whether a separate thread writes the log. Logging the first line starts that thread. If no thread can be started,
/// each thread writes its own lines.
static HAS_WRITER: LazyLock<bool> =
    LazyLock::new(|| thread::Builder::new().name("kvs-log".to_owned()).spawn(write_lines).is_ok());

/// Lines that are not written yet.
struct Backlog {
    /// The queued lines. The lock is held only to copy lines, never during a write.
    waiting: Mutex<Waiting>,
    changed: Condvar,
}

struct Waiting {
    lines: Vec<u8>,
    /// The number of lines that were dropped after `lines`.
    lost: u64,
    /// The number of lines that were dropped since the start.
    lost_total: u64,
    /// Whether the writer thread has taken lines that it has not written yet.
    is_writing: bool,
}

impl Backlog {
    const fn new() -> Self {
        let waiting = Waiting { lines: Vec::new(), lost: 0, lost_total: 0, is_writing: false };
        Self { waiting: Mutex::new(waiting), changed: Condvar::new() }
    }

    /// Adds a line. After a line was dropped, later lines are dropped too until the next [`take`](Self::take), so that
    /// the dropped lines form one contiguous gap.
    fn add(&self, line: &[u8]) {
        let mut waiting = self.lock();
        if waiting.lost > 0 || waiting.lines.len() + line.len() > LOG_BACKLOG_BYTES {
            waiting.lost += 1;
            waiting.lost_total += 1;
        } else {
            waiting.lines.extend_from_slice(line);
        }
        drop(waiting);
        self.changed.notify_all();
    }

    /// Adds the last line of the program, which is never dropped.
    fn add_last(&self, line: &[u8]) {
        self.lock().lines.extend_from_slice(line);
        self.changed.notify_all();
    }

    /// Waits for queued lines and takes them. Also returns how many lines were dropped after the queue filled up. The
    /// caller must finish writing these lines before it calls `take` again.
    fn take(&self) -> (Vec<u8>, u64) {
        let mut waiting = self.lock();
        waiting.is_writing = false;
        self.changed.notify_all();
        let nothing = |waiting: &mut Waiting| waiting.lines.is_empty() && waiting.lost == 0;
        let mut waiting = self.changed.wait_while(waiting, nothing).unwrap_or_else(PoisonError::into_inner);
        waiting.is_writing = true;
        (mem::take(&mut waiting.lines), mem::take(&mut waiting.lost))
    }

    /// Waits until all lines are written, but at most for `timeout`.
    fn finish(&self, timeout: Duration) {
        let unwritten = |waiting: &mut Waiting| waiting.is_writing || !waiting.lines.is_empty();
        drop(self.changed.wait_timeout_while(self.lock(), timeout, unwritten));
    }

    fn lock(&self) -> MutexGuard<'_, Waiting> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Passes log lines to the backlog, without credentials. Each call of `write` is one complete line.
pub(super) struct Writer;

impl Write for Writer {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let text = without_credentials(&String::from_utf8_lossy(line));
        if *HAS_WRITER {
            BACKLOG.add(text.as_bytes())
        } else {
            write(text.as_bytes())
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Prints the last message of the program as a line of text.
pub fn last_word(line: &str) {
    let line = format!("{line}\n");
    if *HAS_WRITER { BACKLOG.add_last(line.as_bytes()) } else { write(line.as_bytes()) }
}

/// The number of lines that were dropped since the start.
pub(crate) fn lost_lines() -> u64 {
    BACKLOG.lock().lost_total
}

/// A guard that flushes the log on drop, waiting at most `LOG_END_DEADLINE`. `main` holds this guard, so the log is
/// flushed on every exit, including a panic.
pub struct WrittenLog;

impl Drop for WrittenLog {
    fn drop(&mut self) {
        BACKLOG.finish(LOG_END_DEADLINE);
    }
}

fn write_lines() {
    loop {
        let (lines, lost) = BACKLOG.take();
        if lost > 0 {
            // `take` has emptied the queue, so this message comes directly after the gap. Its level is `error`, so that
            // no filter hides the gap.
            tracing::error!(lost, "lines are missing here, because the log was not read fast enough");
        }
        // The lines are written one by one, so that another program that shares the pipe can't split a line.
        lines.split_inclusive(|byte| *byte == b'\n').for_each(write);
    }
}

/// Writes to standard error. If the pipe's reader has exited (`kvs-server 2>&1 | head -1`), the line is lost, and the
/// server continues. `eprintln!` is unsuitable, because it would panic in that case.
fn write(line: &[u8]) {
    // After a partial write, the rest of the line is lost as well.
    let _ = io::stderr().write_all(line);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overflow_drops_one_range_of_lines_and_counts_them() {
        const LINE_BYTES: usize = 1024;
        let backlog = Backlog::new();
        let line = |number: usize| format!("{number:0width$}\n", width = LINE_BYTES - 1);
        let room = LOG_BACKLOG_BYTES / LINE_BYTES;
        for number in 0..room + 7 {
            backlog.add(line(number).as_bytes());
        }
        backlog.add_last(b"last word\n");
        let (lines, lost) = backlog.take();
        let expected: String = (0..room).map(line).chain(["last word\n".to_owned()]).collect();
        assert!(lines == expected.as_bytes(), "the lines are not complete and in order");
        assert_eq!(lost, 7);
        backlog.add(b"next\n");
        assert_eq!(backlog.take(), (b"next\n".to_vec(), 0));
        assert_eq!(backlog.lock().lost_total, 7);
    }

    #[test]
    fn logging_continues_after_an_oversized_line() {
        let backlog = Backlog::new();
        backlog.add(&vec![b'x'; LOG_BACKLOG_BYTES + 1]);
        assert_eq!(backlog.take(), (Vec::new(), 1));
        backlog.add(b"next\n");
        assert_eq!(backlog.take(), (b"next\n".to_vec(), 0));
    }
}
