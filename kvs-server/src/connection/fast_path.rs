//! Serves `get` requests on a fast path if the thread pool is `inline`. The fast path copies durable values from the
//! engine directly into the output, without a job or the response queue.
//!
//! Invariant: a get takes the fast path only if no earlier request is pending, so responses stay in order.

use std::time::Instant;

use kvs_engine::DiskRead;

use super::buffers::Buffers;
use super::client::Client;
use crate::diagnostics::slowlog::Times;
use crate::handler::{PREFETCHED_REQUESTS, key_batch};
use crate::limits::TURN_TIME;

/// What the requests that the fast path has left must do.
pub(super) enum Rest {
    MayRun,
    WaitsForTurn,
    WaitsForDisk(Box<dyn DiskRead>),
}

/// Serves the consecutive `get` requests at the front of the waiting requests. All other requests, and gets that fail,
/// are left to a job.
pub(super) fn serve_gets(client: &Client, buffers: &mut Buffers, now: Instant) -> Rest {
    let may_begin = client.shared.pool.is_inline()
        && buffers.pipeline.are_all_waiting()
        && buffers.output_room_bytes() > 0
        && !buffers.is_memory_short();
    if !may_begin || buffers.pipeline.plain_gets(0).next().is_none() {
        return Rest::MayRun;
    }
    let max_output_bytes = buffers.max_output_bytes();
    let other_bytes = buffers.used_bytes() - buffers.writer.output.capacity_bytes();
    let Buffers { pipeline, writer, memory, .. } = buffers;
    let (mut done, mut hits, mut has_room, mut read) = (0, 0, true, None);
    client.shared.pool.run_here(|| {
        loop {
            read = client.shared.handler.disk_read_for(pipeline.waiting.range(done..).take(PREFETCHED_REQUESTS));
            if read.is_some() {
                break;
            }
            let (keys, count) = key_batch(pipeline.plain_gets(done));
            let wanted = done + count;
            client.shared.handler.show_values(&keys[..count], &client.session, &mut |value| {
                let bytes = value.map_or(0, <[u8]>::len);
                let used_bytes = other_bytes + writer.output.capacity_bytes() + bytes;
                if bytes > 0 && !memory.try_set(used_bytes, bytes) {
                    return false;
                }
                writer.write_value(&pipeline.waiting[done].0.format, value);
                hits += u64::from(value.is_some());
                done += 1;
                // The output limits are checked after the value is written, so the last value may exceed them.
                has_room = !writer.is_turn_over() && writer.output.unread().len() < max_output_bytes;
                has_room
            });
            // A turn also has a time limit, because even a short value can need a slow disk read.
            has_room &= count < PREFETCHED_REQUESTS || now.elapsed() < TURN_TIME;
            if count < PREFETCHED_REQUESTS || done < wanted || !has_room {
                break;
            }
        }
    });
    if done > 0 {
        complete_gets(client, buffers, done, hits, now);
    }
    read.map_or(if has_room { Rest::MayRun } else { Rest::WaitsForTurn }, Rest::WaitsForDisk)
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
