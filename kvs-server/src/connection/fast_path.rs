//! Serves `get` requests on a fast path if the thread pool is `inline`. The fast path copies durable values from the
//! engine directly into the output, without a job or the response queue. A pipeline of Redis GETs is not even
//! decoded into requests: its keys stay in the input buffer.
//!
//! Invariant: a get takes the fast path only if no earlier request is pending, so responses stay in order.

use std::time::Instant;

use kvs_engine::DiskRead;

use super::buffers::Buffers;
use super::client::Client;
use super::writer::ResponseWriter;
use crate::diagnostics::slowlog::Times;
use crate::handler::{PREFETCHED_REQUESTS, key_batch};
use crate::limits::TURN_TIME;
use crate::memory::MemoryReservation;
use crate::responses::pending::ResponseFormat;

/// What the requests that the fast path has left must do.
pub(super) enum Rest {
    MayRun,
    WaitsForTurn,
    WaitsForDisk(Box<dyn DiskRead>),
}

/// Serves the GETs at the start of the undecoded input, up to the first one that must wait. Returns whether it has
/// served any. A single GET gains little, and would ask twice whether its record is cached.
pub(super) fn serve_input(client: &Client, buffers: &mut Buffers, now: Instant) -> bool {
    let may_serve = buffers.pipeline.is_empty()
        && !client.shared.handler.is_replicated()
        && buffers.reader.leading_gets().is_some_and(|mut gets| gets.nth(1).is_some())
        && !client.session.is_unauthenticated()
        && buffers.may_accept_request();
    let Some(mut run) = may_serve.then(|| Run::begin(client, buffers, now)).flatten() else { return false };
    let Buffers { reader, pipeline, writer, memory, .. } = buffers;
    // If the engine hangs, the metrics must show a waiting client.
    pipeline.responses.activity.set_oldest_pending(Some(now));
    let (format, mut ends) = (reader.plain_format(), Vec::with_capacity(PREFETCHED_REQUESTS));
    client.shared.pool.run_here(|| {
        let mut gets = reader.leading_gets().into_iter().flatten().inspect(|(_, end)| ends.push(*end));
        loop {
            let (keys, count) = key_batch(gets.by_ref().map(|(key, _)| key));
            if !client.shared.handler.are_cached(&keys[..count])
                || !run.show(&keys[..count], writer, memory, |_| &format)
            {
                break;
            }
        }
    });
    let Some(&bytes) = ends[..run.done].last() else { return false };
    reader.skip_commands(run.done, bytes);
    let (numbers, took) = (pipeline.skip(run.done), now.elapsed());
    client.shared.metrics.requests.gets_completed(run.hits, std::iter::repeat_n(took, run.done));
    if took >= client.limits.slow_request {
        numbers.for_each(|number| client.log_slow_get(number, Times { began: now, ended: now + took, sync: None }));
    }
    true
}

/// Serves the consecutive `get` requests at the front of the waiting requests. All other requests, and gets that fail,
/// are left to a job.
pub(super) fn serve_gets(client: &Client, buffers: &mut Buffers, now: Instant) -> Rest {
    let may_serve = buffers.pipeline.are_all_waiting() && buffers.pipeline.plain_gets(0).next().is_some();
    let Some(mut run) = may_serve.then(|| Run::begin(client, buffers, now)).flatten() else { return Rest::MayRun };
    let (Buffers { pipeline, writer, memory, .. }, mut read) = (&mut *buffers, None);
    client.shared.pool.run_here(|| {
        loop {
            read = client.shared.handler.disk_read_for(pipeline.waiting.range(run.done..).take(PREFETCHED_REQUESTS));
            let (keys, count) = key_batch(pipeline.plain_gets(run.done));
            if read.is_some() || !run.show(&keys[..count], writer, memory, |get| &pipeline.waiting[get].0.format) {
                break;
            }
        }
    });
    if run.done > 0 {
        complete_gets(client, buffers, run.done, run.hits, now);
    }
    read.map_or(if run.has_room { Rest::MayRun } else { Rest::WaitsForTurn }, Rest::WaitsForDisk)
}

/// Consecutive gets on the fast path, and their limits.
struct Run<'a> {
    client: &'a Client,
    began: Instant,
    max_output_bytes: usize,
    /// The memory of the connection without its output, in bytes.
    other_bytes: usize,
    done: usize,
    hits: u64,
    /// Whether the output and the turn have room for more values.
    has_room: bool,
}

impl<'a> Run<'a> {
    fn begin(client: &'a Client, buffers: &Buffers, began: Instant) -> Option<Self> {
        let may_begin = client.shared.pool.is_inline() && buffers.output_room_bytes() > 0 && !buffers.is_memory_short();
        may_begin.then(|| Self {
            client,
            began,
            max_output_bytes: buffers.max_output_bytes(),
            other_bytes: buffers.used_bytes() - buffers.writer.output.capacity_bytes(),
            done: 0,
            hits: 0,
            has_room: true,
        })
    }

    /// Writes the values of a batch of keys, and returns whether another batch may follow. `format_of` gets the
    /// position of a get in the run.
    fn show<'f>(
        &mut self,
        keys: &[&[u8]],
        writer: &mut ResponseWriter,
        memory: &mut MemoryReservation,
        format_of: impl Fn(usize) -> &'f ResponseFormat,
    ) -> bool {
        let (client, wanted, is_last) = (self.client, self.done + keys.len(), keys.len() < PREFETCHED_REQUESTS);
        client.shared.handler.show_values(keys, &client.session, &mut |value| {
            let bytes = value.map_or(0, <[u8]>::len);
            if bytes > 0 && !memory.try_set(self.other_bytes + writer.output.capacity_bytes() + bytes, bytes) {
                return false;
            }
            writer.write_value(format_of(self.done), value);
            self.hits += u64::from(value.is_some());
            self.done += 1;
            // The output limits are checked after the value is written, so the last value may exceed them.
            self.has_room = !writer.is_turn_over() && writer.output.unread().len() < self.max_output_bytes;
            self.has_room
        });
        // A turn also has a time limit, because even a short value can need a slow disk read.
        self.has_room &= is_last || self.began.elapsed() < TURN_TIME;
        !is_last && self.done == wanted && self.has_room
    }
}

/// Removes the first `count` waiting requests, which began to run at `began`, and records them as completed.
fn complete_gets(client: &Client, buffers: &mut Buffers, count: usize, hits: u64, began: Instant) {
    let now = Instant::now();
    let (pipeline, stalled_until) = (&mut buffers.pipeline, buffers.writer.stalled_until());
    let times = pipeline.waiting.range(..count).map(|(get, _)| now.duration_since(get.received.max(stalled_until)));
    client.shared.metrics.requests.gets_completed(hits, times);
    for _ in 0..count {
        let (request, _) = pipeline.waiting.pop_front().expect("each value belongs to a waiting request");
        pipeline.release(&request);
        if now.duration_since(request.received) >= client.limits.slow_request {
            client.log_slow(&request, Times { began, ended: now, sync: None }, None, now);
        }
    }
}
