//! Serves runs of consecutive reads or sets without a job, if the thread pool is `inline`. A *read* is a get, or a
//! command that only reads named keys. [`Shortcut`] lists the runs, and [`admit`] decides for all of them.
//!
//! Invariants:
//! * a read takes a shortcut only if no earlier request is pending, and a set only if it passes no earlier request.
//!   So requests take effect in order, and responses stay in order;
//! * on a member, a read takes a shortcut only if a majority has confirmed the leader after the read arrived;
//! * a shortcut sends no error. A request that would fail or wait stays where it is, and runs in a job. Only a set on a
//!   member can fail later, and then gets its own error.

use std::time::Instant;

use kvs_commands::json::{GET, SET};
use kvs_commands::{Reads, Scope};
use kvs_engine::DiskRead;

use super::buffers::Buffers;
use super::client::{Arrival, Client};
use super::pipeline::Pipeline;
use super::read_run::{Progress, ReadRun};
use super::reader::RequestReader;
use crate::handler::PREFETCHED_REQUESTS;
use crate::limits::TURN_TIME;
use crate::responses::pending::ResponseFormat;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Shortcut {
    /// Decoded reads of either protocol. Their replies go directly into the output.
    WaitingReads,
    /// Like `WaitingReads`, for Redis commands whose words stay in the input buffer.
    InputReads,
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

/// Whether the order of requests, the limits and the client's rights let a run begin. A run of reads checks the database
/// of each read. A client that is limited to some databases takes no shortcut for sets, and one with `keys` takes none.
#[inline]
fn admit(shortcut: Shortcut, client: &Client, buffers: &Buffers, now: Instant) -> bool {
    let pipeline = &buffers.pipeline;
    let may_reply =
        || buffers.output_room_bytes() > 0 && !buffers.is_memory_short() && !buffers.writer.has_unknown_outcome();
    let fits = match shortcut {
        Shortcut::WaitingReads => pipeline.are_all_waiting() && may_reply(),
        Shortcut::InputReads => pipeline.is_empty() && may_reply() && buffers.may_accept_request(),
        Shortcut::InputSets => {
            pipeline.have_all_begun() && keeps_order(client, pipeline) && buffers.may_accept_request()
        }
    };
    let (row, scope) = if shortcut == Shortcut::InputSets { (SET, Scope::DATABASES) } else { (GET, Scope::NOTHING) };

    let is_admitted = fits && client.shared.pool.is_inline() && client.session.permits_shortcut(row.role(), || scope);
    if is_admitted && shortcut != Shortcut::WaitingReads {
        // These requests are not in the pipeline yet. If the engine hangs, the metrics must show a waiting client.
        pipeline.responses.activity.set_oldest_pending(pipeline.oldest().or(Some(now)));
    }
    is_admitted
}

/// Whether SETs would pass none of the requests that have begun. A member queues SETs behind those requests, except
/// for subscriptions, which take another way.
fn keeps_order(client: &Client, pipeline: &Pipeline) -> bool {
    match client.shared.handler.deployment.queues_all_requests {
        true => !pipeline.subscribing.is_last(),
        false => pipeline.responses.waiting_writes() == 0,
    }
}

/// Takes the reads at the start of the undecoded input, and then the SETs. Returns whether it has taken any.
pub(super) fn serve_input(client: &Client, buffers: &mut Buffers, now: Instant) -> bool {
    let last_number = buffers.pipeline.last_number();
    if !client.shared.handler.deployment.confirms_reads
        && !buffers.reader.may_begin_with_set()
        && let Some(format) = buffers.reader.get_format()
    {
        // The remaining reads are decoded, and then find out what they must wait for.
        let source = Source::Input { get_format: ResponseFormat::Resp(format), received: now };
        serve_reads(&source, client, buffers, now);
    }
    if buffers.reader.may_begin_with_set() {
        begin_input_sets(client, buffers, now);
    }
    buffers.pipeline.last_number() > last_number
}

/// Serves the consecutive reads at the front of the waiting requests.
pub(super) fn serve_waiting_reads(client: &Client, buffers: &mut Buffers, now: Instant) -> Rest {
    let is_confirmed = client.shared.handler.deployment.confirms_reads.then_some(true);
    if is_confirmed.is_some() && buffers.pipeline.needs_confirmation() {
        return Rest::WaitsForConfirmation;
    }
    serve_reads(&Source::Waiting { is_confirmed }, client, buffers, now)
}

/// Serves one batch of reads after another, until a request must take another way, or the turn ends.
fn serve_reads(source: &Source, client: &Client, buffers: &mut Buffers, now: Instant) -> Rest {
    let mut progress = Progress::new(now);
    while admit(source.shortcut(), client, buffers, now) {
        let (reads, ends) = source.next_batch(&buffers.reader, &buffers.pipeline);
        if reads.is_empty() {
            break;
        }
        if let Some(read) = source.disk_read(client, &reads, &buffers.pipeline) {
            return Rest::WaitsForDisk(read);
        }

        let mut run = ReadRun {
            client,
            client_id: buffers.pipeline.responses.resp_client.get().map_or(0, |client| client.id),
            max_output_bytes: buffers.max_output_bytes(),
            other_bytes: buffers.used_bytes() - buffers.writer.output.capacity_bytes(),
            writer: &mut buffers.writer,
            memory: &mut buffers.memory,
            turn_began: now,
            progress: Progress::new(progress.now),
        };
        client.shared.pool.run_here(|| run.serve(&reads, |position| source.arrival(&buffers.pipeline, position)));
        progress = run.progress;

        let may_have_more = progress.done == reads.len() && reads.is_full();
        drop(reads);
        source.remove(buffers, &ends, progress);
        if !progress.has_room {
            return Rest::WaitsForTurn;
        }
        if !may_have_more {
            break;
        }
    }
    Rest::MayRun
}

/// Where a run finds its reads.
enum Source {
    /// The waiting requests with this [confirmation](crate::responses::pending::PendingRequest::is_confirmed).
    Waiting { is_confirmed: Option<bool> },
    /// The undecoded input of a Redis client.
    Input { get_format: ResponseFormat, received: Instant },
}

impl Source {
    const fn shortcut(&self) -> Shortcut {
        match self {
            Self::Waiting { .. } => Shortcut::WaitingReads,
            Self::Input { .. } => Shortcut::InputReads,
        }
    }

    /// The next reads. For the input, also the position after each read.
    fn next_batch<'a>(&self, reader: &'a RequestReader, pipeline: &'a Pipeline) -> (Reads<'a>, Vec<usize>) {
        match self {
            Self::Waiting { is_confirmed } => (pipeline.waiting_reads(*is_confirmed), Vec::new()),
            Self::Input { .. } => reader.leading_reads().unwrap_or_default(),
        }
    }

    /// The read from the disk that the next requests would wait for.
    fn disk_read(&self, client: &Client, reads: &Reads<'_>, pipeline: &Pipeline) -> Option<Box<dyn DiskRead>> {
        let disk = &client.shared.handler.disk;
        match self {
            Self::Waiting { .. } => disk.for_keys(pipeline.waiting.iter().take(PREFETCHED_REQUESTS)),
            Self::Input { .. } => disk.for_stored_keys(reads.keys()),
        }
    }

    /// The read at this position of the batch.
    #[inline]
    fn arrival<'a>(&'a self, pipeline: &'a Pipeline, position: usize) -> Arrival<'a> {
        match self {
            Self::Waiting { .. } => {
                let (request, _) = &pipeline.waiting[position];
                Arrival { number: request.number, received: request.received, format: &request.format }
            }
            Self::Input { get_format, received } => Arrival {
                number: pipeline.last_number() + 1 + position as u64,
                received: *received,
                format: get_format,
            },
        }
    }

    /// Removes the reads that have their replies.
    fn remove(&self, buffers: &mut Buffers, ends: &[usize], Progress { done, last_command, .. }: Progress) {
        match self {
            Self::Waiting { .. } => buffers.pipeline.remove_waiting(done),
            Self::Input { .. } => {
                let format = last_command.or_else(|| buffers.reader.get_format()).expect("the protocol is RESP");
                buffers.pipeline.skip(done);
                buffers.reader.skip_commands(done, ends[..done].last().copied().unwrap_or(0), format);
            }
        }
    }
}

fn begin_input_sets(client: &Client, buffers: &mut Buffers, now: Instant) {
    while begin_batch_of_sets(client, buffers, now) == Some(PREFETCHED_REQUESTS) && now.elapsed() < TURN_TIME {
        client.shared.handler.commit_if_due(Instant::now);
    }
}

/// Returns the number of SETs that the engine has taken.
fn begin_batch_of_sets(client: &Client, buffers: &mut Buffers, now: Instant) -> Option<usize> {
    let (batch, format) = {
        let (sets, format) = buffers.reader.leading_sets()?;
        // A member takes no SET with an expiry, so the later ones need not be parsed.
        let has_own_clock = client.shared.handler.deployment.has_own_clock;
        let mut sets = sets.take_while(|(set, _)| has_own_clock || set.lifetime_ms.is_none());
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
