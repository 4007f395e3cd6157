//! Serves runs of consecutive gets or sets without a job, if the thread pool is `inline`. [`Shortcut`] lists the runs,
//! and [`admit`] decides for all of them.
//!
//! Invariants:
//! * a get takes a shortcut only if no earlier request is pending, and a set only if all earlier requests have run.
//!   So requests take effect in order, and responses stay in order;
//! * on a member, a get takes a shortcut only if a majority has confirmed the leader after the get arrived;
//! * a shortcut sends no error. A request that would fail or wait stays where it is, and runs in a job.

use std::time::Instant;

use kvs_commands::Scope;
use kvs_commands::json::{GET, SET};
use kvs_engine::DiskRead;

use super::buffers::Buffers;
use super::client::Client;
use super::writer::ResponseWriter;
use crate::handler::{PREFETCHED_REQUESTS, key_batch};
use crate::limits::TURN_TIME;
use crate::memory::MemoryReservation;
use crate::responses::pending::ResponseFormat;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Shortcut {
    /// Decoded gets of either protocol. The engine copies durable values directly into the output.
    WaitingGets,
    /// Like `WaitingGets`, for Redis GETs whose keys stay in the input buffer.
    InputGets,
    /// Redis SETs whose keys and values stay in the input buffer. They share one entry in the response queue, which
    /// counts them like other requests.
    InputSets,
}

/// What the requests that the fast path has left must do.
pub(super) enum Rest {
    MayRun,
    WaitsForTurn,
    WaitsForDisk(Box<dyn DiskRead>),
    WaitsForConfirmation,
}

/// Whether the order of requests, the limits and the client's rights let a run begin. A client that is limited to some
/// databases takes no shortcut.
#[inline]
fn admit(shortcut: Shortcut, client: &Client, buffers: &Buffers, now: Instant) -> bool {
    let pipeline = &buffers.pipeline;
    let has_room_for_values = || buffers.output_room_bytes() > 0 && !buffers.is_memory_short();
    let (row, fits) = match shortcut {
        Shortcut::WaitingGets => (GET, pipeline.are_all_waiting() && has_room_for_values()),
        Shortcut::InputGets => (GET, pipeline.is_empty() && has_room_for_values() && buffers.may_accept_request()),
        Shortcut::InputSets => {
            (SET, pipeline.have_all_begun() && pipeline.responses.waiting_writes() == 0 && buffers.may_accept_request())
        }
    };
    let is_admitted = fits && client.shared.pool.is_inline() && client.session.permits(row.role(), || Scope::DATABASES);
    if is_admitted && shortcut != Shortcut::WaitingGets {
        // These requests are not in the pipeline yet. If the engine hangs, the metrics must show a waiting client.
        pipeline.responses.activity.set_oldest_pending(pipeline.oldest().or(Some(now)));
    }
    is_admitted
}

/// Takes the GETs at the start of the undecoded input, and then the SETs. Returns whether it has taken any.
pub(super) fn serve_input(client: &Client, buffers: &mut Buffers, now: Instant) -> bool {
    // In a group, requests go through the leader.
    if !buffers.reader.may_begin_with_get_or_set() || client.shared.handler.writes.is_of_group() {
        return false;
    }
    match buffers.reader.leading_gets().map(|gets| gets.take(2).count()) {
        // A single GET gains little, and would ask twice whether its record is cached.
        None | Some(1) => false,
        Some(0) => begin_input_sets(client, buffers, now),
        Some(_) => serve_input_gets(client, buffers, now) | begin_input_sets(client, buffers, now),
    }
}

/// Serves the consecutive gets at the front of the waiting requests.
pub(super) fn serve_waiting_gets(client: &Client, buffers: &mut Buffers, now: Instant) -> Rest {
    let is_confirmed = client.shared.handler.writes.is_of_group().then_some(true);
    if is_confirmed.is_some() && buffers.pipeline.needs_confirmation() {
        return Rest::WaitsForConfirmation;
    }
    let has_get = buffers.pipeline.plain_gets(0, is_confirmed).next().is_some();
    if !has_get || !admit(Shortcut::WaitingGets, client, buffers, now) {
        return Rest::MayRun;
    }
    let (mut run, mut read) = (Gets::new(client, buffers, now), None);
    let Buffers { pipeline, writer, memory, .. } = buffers;
    client.shared.pool.run_here(|| {
        loop {
            read = client.shared.handler.disk.for_keys(pipeline.waiting.range(run.done..).take(PREFETCHED_REQUESTS));
            let (keys, count) = key_batch(pipeline.plain_gets(run.done, is_confirmed));
            if read.is_some() || !run.show(&keys[..count], writer, memory, |get| &pipeline.waiting[get].0.format) {
                break;
            }
        }
    });
    let gets = pipeline.waiting.range(..run.done).map(|(get, _)| (get.number, get.received, &get.format));
    client.record_gets(gets, run.hits, now, writer.stalled_until());
    pipeline.remove_waiting(run.done);
    read.map_or(if run.has_room { Rest::MayRun } else { Rest::WaitsForTurn }, Rest::WaitsForDisk)
}

fn serve_input_gets(client: &Client, buffers: &mut Buffers, now: Instant) -> bool {
    let Some(resp_format) = buffers.reader.get_format().filter(|_| admit(Shortcut::InputGets, client, buffers, now))
    else {
        return false;
    };
    let (mut run, format, mut bytes) = (Gets::new(client, buffers, now), ResponseFormat::Resp(resp_format), 0);
    let Buffers { reader, pipeline, writer, memory, .. } = buffers;
    client.shared.pool.run_here(|| {
        let Some(mut gets) = reader.leading_gets() else { return };
        let mut continues = true;
        while continues {
            let (batch, done) = (InputBatch::of(gets.by_ref()), run.done);
            let keys = batch.commands();
            continues = client.shared.handler.disk.are_cached(keys) && run.show(keys, writer, memory, |_| &format);
            bytes = batch.end_of(run.done - done).unwrap_or(bytes);
        }
    });
    let first = pipeline.skip(run.done);
    let gets = (0..run.done).map(|get| (first + get as u64, now, &format));
    client.record_gets(gets, run.hits, now, writer.stalled_until());
    reader.skip_commands(run.done, bytes, resp_format);
    run.done > 0
}

fn begin_input_sets(client: &Client, buffers: &mut Buffers, now: Instant) -> bool {
    let mut has_begun = false;
    loop {
        let count = begin_batch_of_sets(client, buffers, now).unwrap_or(0);
        has_begun |= count > 0;
        if count < PREFETCHED_REQUESTS || now.elapsed() >= TURN_TIME {
            return has_begun;
        }
        client.shared.handler.commit_if_due(Instant::now);
    }
}

/// Returns the number of SETs that the engine has taken.
fn begin_batch_of_sets(client: &Client, buffers: &mut Buffers, now: Instant) -> Option<usize> {
    let (batch, format) = {
        let (mut sets, format) = buffers.reader.leading_sets()?;
        let first = sets.next().filter(|_| admit(Shortcut::InputSets, client, buffers, now))?;
        let room = client.limits.pipeline_requests - (buffers.pipeline.len() - buffers.pipeline.subscribing.count());
        (InputBatch::of(std::iter::once(first).chain(sets).take(room)), format)
    };
    let (mut begun, mut bytes) = (0, 0);
    client.shared.pool.run_here(|| {
        client.shared.handler.enqueue_sets(batch.commands(), &mut |count| {
            (begun, bytes) = (count, batch.end_of(count).expect("the engine has taken a set"));
            buffers.pipeline.begin_sets(count, bytes, format, now)
        });
    });
    buffers.reader.skip_commands(begun, bytes, format);
    Some(begun)
}

/// Commands in the input buffer that are prefetched together.
struct InputBatch<T> {
    commands: [T; PREFETCHED_REQUESTS],
    /// The position in the input after each command.
    ends: [usize; PREFETCHED_REQUESTS],
    len: usize,
}

impl<T: Copy + Default> InputBatch<T> {
    #[inline]
    fn of(commands: impl Iterator<Item = (T, usize)>) -> Self {
        let mut batch = Self { commands: [T::default(); _], ends: [0; _], len: 0 };
        for command in commands.take(PREFETCHED_REQUESTS) {
            (batch.commands[batch.len], batch.ends[batch.len]) = command;
            batch.len += 1;
        }
        batch
    }

    fn commands(&self) -> &[T] {
        &self.commands[..self.len]
    }

    /// The position after the first `count` commands; `None` if `count` is 0.
    fn end_of(&self, count: usize) -> Option<usize> {
        self.ends[..count].last().copied()
    }
}

/// A run of gets, and its limits.
struct Gets<'a> {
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

impl<'a> Gets<'a> {
    fn new(client: &'a Client, buffers: &Buffers, began: Instant) -> Self {
        Self {
            client,
            began,
            max_output_bytes: buffers.max_output_bytes(),
            other_bytes: buffers.used_bytes() - buffers.writer.output.capacity_bytes(),
            done: 0,
            hits: 0,
            has_room: true,
        }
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
        client.shared.handler.show_values(keys, &mut |value| {
            // The token can be revoked while a value is read from the disk.
            if !client.session.permits(GET.role(), || Scope::DATABASES) {
                return false;
            }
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
