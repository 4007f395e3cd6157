//! Passes the Redis SETs at the start of the undecoded input to the engine, if the thread pool is `inline`. Their keys and
//! values are not copied into requests, and consecutive SETs share one entry in the response queue.
//!
//! Invariants:
//! * a SET takes this path only if all earlier requests have begun, so requests still take effect in order;
//! * a SET that can't be stored stays in the input, and gets its error as an ordinary request.

use std::time::Instant;

use kvs_engine::PlainSet;

use super::buffers::Buffers;
use super::client::Client;
use crate::handler::PREFETCHED_REQUESTS;
use crate::limits::TURN_TIME;

/// Begins SETs up to the first one that must wait, within the limits of the pipeline. Returns whether it has begun any.
pub(super) fn begin(client: &Client, buffers: &mut Buffers, now: Instant) -> bool {
    let mut has_begun = false;
    while may_begin(client, buffers) {
        let count = begin_batch(client, buffers, now);
        has_begun |= count > 0;
        if count < PREFETCHED_REQUESTS || now.elapsed() >= TURN_TIME {
            break;
        }
        client.shared.handler.commit_if_due(Instant::now);
    }
    has_begun
}

fn may_begin(client: &Client, buffers: &Buffers) -> bool {
    client.shared.pool.is_inline()
        && !client.shared.handler.is_replicated()
        && buffers.reader.leading_sets().is_some_and(|(mut sets, _)| sets.next().is_some())
        && buffers.pipeline.have_all_begun()
        && buffers.may_accept_request()
}

/// Begins the SETs that are prefetched together, and returns their number.
fn begin_batch(client: &Client, Buffers { reader, pipeline, .. }: &mut Buffers, now: Instant) -> usize {
    let Some((leading, format)) = reader.leading_sets() else { return 0 };
    let (mut sets, mut ends, mut count) = ([PlainSet::default(); PREFETCHED_REQUESTS], [0; PREFETCHED_REQUESTS], 0);
    for set in leading.take(PREFETCHED_REQUESTS.min(client.limits.pipeline_requests - pipeline.len())) {
        (sets[count], ends[count]) = set;
        count += 1;
    }
    // If the engine hangs, the metrics must show a waiting client.
    pipeline.responses.activity.set_oldest_pending(pipeline.oldest().or(Some(now)));
    let mut begun = 0;
    client.shared.pool.run_here(|| {
        client.shared.handler.enqueue_sets(&sets[..count], &client.session, &mut |count| {
            begun = count;
            pipeline.begin_sets(count, ends[count - 1], format, now)
        });
    });
    if let Some(&bytes) = ends[..begun].last() {
        reader.skip_commands(begun, bytes);
    }
    begun
}
