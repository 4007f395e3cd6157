//! `Broadcast` passes the lines of `MONITOR` to each `Monitor` of this server, which is one connection.
//!
//! Invariants:
//! * all monitors share a fixed number of chunks, so a slow one takes no further memory and delays no other one;
//! * a monitor is told how many requests it has skipped.

use std::sync::Arc;

use futures::stream::{self, BoxStream, StreamExt as _};
use kvs_protocol::monitor::{self, DROPPED};
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::broadcast::{Receiver, Sender};

/// A chunk has at most this many bytes, or one line. It fits into the memory that a connection has for free.
const CHUNK_BYTES: usize = 7 * 1024;
/// A monitor may be behind by this many chunks.
const MAX_CHUNKS: usize = 512;

/// Some lines in RESP.
#[derive(Debug, Default)]
struct Chunk {
    text: Vec<u8>,
    /// The numbers of the requests that the lines stand for.
    requests: std::ops::Range<u64>,
}

pub(crate) struct Broadcast {
    chunks: Sender<Arc<Chunk>>,
    /// The lines that were not sent yet.
    open: Chunk,
}

impl Default for Broadcast {
    fn default() -> Self {
        Self { chunks: Sender::new(MAX_CHUNKS), open: Chunk::default() }
    }
}

impl Broadcast {
    /// A monitor that gets the lines from now on.
    pub(crate) fn add_monitor(&self) -> Monitor {
        debug_assert!(self.open.text.is_empty(), "the earlier lines were flushed");
        Monitor { chunks: self.chunks.subscribe(), next_request: self.open.requests.end }
    }

    pub(crate) fn has_monitors(&self) -> bool {
        self.chunks.receiver_count() > 0
    }

    /// Adds a line that stands for this many requests.
    pub(crate) fn push(&mut self, line: &str, requests: u64) {
        if self.open.text.len() + line.len() > CHUNK_BYTES {
            self.flush();
        }
        write_line(&mut self.open.text, line);
        self.open.requests.end += requests;
    }

    /// Sends the lines that were added.
    pub(crate) fn flush(&mut self) {
        if self.open.text.is_empty() {
            return;
        }
        let next_request = self.open.requests.end;
        let mut chunk =
            std::mem::replace(&mut self.open, Chunk { text: Vec::new(), requests: next_request..next_request });
        chunk.text.shrink_to_fit();
        // The send fails if there is no monitor.
        let _ = self.chunks.send(Arc::new(chunk));
    }
}

/// The lines for one connection.
#[derive(Debug)]
pub(crate) struct Monitor {
    chunks: Receiver<Arc<Chunk>>,
    next_request: u64,
}

/// The lines of a [`Monitor`] in RESP, several at a time.
pub(crate) type MonitorLines = BoxStream<'static, Vec<u8>>;

impl Monitor {
    pub(crate) fn into_lines(self) -> MonitorLines {
        stream::unfold(self, |mut monitor| async move { Some((monitor.next().await?, monitor)) }).boxed()
    }

    /// `None` after the server has stopped.
    async fn next(&mut self) -> Option<Vec<u8>> {
        let chunk = loop {
            match self.chunks.recv().await {
                Ok(chunk) => break chunk,
                Err(RecvError::Lagged(_)) => {}
                Err(RecvError::Closed) => return None,
            }
        };

        let mut text = Vec::new();
        let skipped = chunk.requests.start - self.next_request;
        if skipped > 0 {
            write_line(&mut text, &monitor::notice(DROPPED, skipped));
        }
        self.next_request = chunk.requests.end;
        text.extend_from_slice(&chunk.text);
        Some(text)
    }
}

/// A line is a simple string, in both versions of RESP.
fn write_line(out: &mut Vec<u8>, line: &str) {
    out.push(b'+');
    out.extend_from_slice(line.as_bytes());
    out.extend_from_slice(b"\r\n");
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn a_slow_monitor_is_told_how_many_requests_it_has_skipped() {
        let mut broadcast = Broadcast::default();
        let mut monitor = broadcast.add_monitor();
        for _ in 0..MAX_CHUNKS + 5 {
            broadcast.push("a line for three requests", 3);
            broadcast.flush();
        }

        let text = String::from_utf8(monitor.next().now_or_never().flatten().unwrap()).unwrap();
        assert!(text.ends_with("\"KVS.DROPPED\" \"15\"\r\n+a line for three requests\r\n"), "{text}");
    }
}
