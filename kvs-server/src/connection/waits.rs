//! Serves a client that waits for other clients: in a blocking command, as a subscriber, with a watch, or as a monitor.
//! Such a client is not idle, and the server keeps reading from it, to detect that it has disconnected.
//!
//! Invariants:
//! * no wait outlasts the client's input, the client's token, or the start of a shutdown;
//! * messages are written between replies, and never before the reply to a pending `HELLO` or `RESET`.

use std::task::{Context, Poll};
use std::time::Instant;

use kvs_commands::Loss;
use kvs_commands::limits::MAX_LAG_BYTES;
use kvs_memory::ACCOUNT;
use kvs_protocol::resp::Version;
use kvs_protocol::{ErrorCode, WireError};
use tokio::net::TcpStream;

use super::blocking::Miss;
use super::buffers::Buffers;
use super::client::Client;
use super::intake::Intake;
use super::stalled_reader::address;
use super::tcp_state::has_closed;
use super::{clock, invalidations, monitoring};
use crate::close_reason::CloseReason;
use crate::limits::{MESSAGE_OUTPUT_BYTES, SMALL_SHARE_BYTES, STALLED_SUBSCRIBER};

/// Continues the waits before the connection runs its requests. Returns the reason if it must be closed at once.
pub(super) fn resume(
    client: &Client,
    intake: &mut Intake,
    buffers: &mut Buffers,
    socket: Option<&TcpStream>,
    now: Instant,
) -> Option<CloseReason> {
    buffers.tokens_generation = client.session.generation();
    let is_connected = || !socket.is_some_and(has_closed);
    if buffers.blocking.as_mut().is_some_and(|blocking| {
        intake.close_reason().is_none() && !blocking.resume(&mut buffers.pipeline, now, is_connected)
    }) {
        intake.stop(CloseReason::Client);
    }
    let messages = buffers.subscriber().filter(|subscriber| subscriber.is_subscribed()).map(|it| it.inbox());
    let inboxes = [messages, invalidations::inbox(buffers)];
    inboxes.iter().flatten().next()?;
    if listens_without_role(client, buffers) {
        return Some(CloseReason::Unauthenticated);
    }
    buffers.pipeline.responses.resp_client.get()?.set_rights(&client.session.rights());
    if buffers.holds_scarce_messages() {
        buffers.memory.pool().announce_shortage();
    }
    let loss = inboxes.iter().flatten().find_map(|inbox| inbox.loss());
    let loss =
        loss.or_else(|| (blocks_others(buffers, now) || lacks_memory_for_copy(intake, buffers)).then_some(Loss::Lag))?;
    report_loss(client, loss, socket);
    Some(if loss == Loss::Forbidden { CloseReason::Unauthenticated } else { CloseReason::Lagged })
}

/// Whether an unauthenticated client would get messages or invalidations. After `RESET`, it gets neither.
fn listens_without_role(client: &Client, buffers: &Buffers) -> bool {
    let is_subscribed = || buffers.subscriber().is_some_and(|subscriber| subscriber.is_subscribed());
    let gets_invalidations = || {
        let client = buffers.pipeline.responses.resp_client.get();
        client.is_some_and(|client| client.invalidations().is_some() && client.version() == Version::Three)
    };
    // `RESET` or `HELLO` may run on another thread. The first changes the role last, and the second changes it first.
    let lacks_role = || client.session.is_unauthenticated();
    lacks_role() && (is_subscribed() || gets_invalidations()) && lacks_role()
}

/// Whether a subscriber has stopped reading, and holds memory that others need.
fn blocks_others(buffers: &Buffers, now: Instant) -> bool {
    let output = &buffers.writer.output;
    output.unread_since().is_some_and(|since| now.duration_since(since) >= STALLED_SUBSCRIBER)
        && (buffers.memory.pool().is_full() && output.unread().len() > SMALL_SHARE_BYTES
            || buffers.holds_scarce_messages())
}

/// Whether a subscriber that does not read would get its own copy of its messages, for which there is no memory.
fn lacks_memory_for_copy(intake: &Intake, buffers: &Buffers) -> bool {
    let Some(subscriber) = buffers.subscriber().filter(|_| buffers.writer.output.unread_since().is_some()) else {
        return false;
    };
    !only_listens(intake, buffers) && {
        let bytes = subscriber.inbox().queued_bytes();
        bytes > MESSAGE_OUTPUT_BYTES && !ACCOUNT.has_free(bytes + ACCOUNT.kept_bytes())
    }
}

/// Updates the waits after the connection has written its responses. `blocked` is a request that has found nothing.
pub(super) fn update(client: &Client, intake: &mut Intake, buffers: &mut Buffers, blocked: Option<Miss>) {
    if let Some(miss) = blocked {
        park(client, buffers, miss);
    }
    let is_closing = intake.close_reason().is_some();
    if let Some(ended) = buffers.blocking.take_if(|it| buffers.pipeline.is_empty() || is_closing && it.is_parked())
        && ended.is_parked()
    {
        // Without a reply to this command, the client would mistake the replies to its later commands.
        ended.abandon(&mut buffers.pipeline);
        buffers.reader.discard();
    }
    write_messages(intake, buffers);
    if is_closing && buffers.pipeline.is_empty() && !buffers.reader.has_input() {
        buffers.subscriber().inspect(|subscriber| subscriber.clear());
    }
    if let Err(refusal) = monitoring::update(client, buffers, is_closing) {
        intake.fail(buffers, CloseReason::Unauthenticated, refusal, clock::now());
    }
    if let Some(request) = buffers.writer.watch_request() {
        buffers.reader.discard();
        if let Err(error) = client.session.authorize(request, None) {
            intake.stop(buffers.writer.end_watch(Some(error), CloseReason::Unauthenticated));
        } else if let Some(reason) = intake.close_reason() {
            let message = "the server is shutting down; resume the watch at its last position";
            let error = (reason == CloseReason::Drain).then(|| WireError::new(ErrorCode::ShuttingDown, message));
            buffers.writer.end_watch(error, reason);
        }
    }
}

/// Lets a request that has found nothing wait, or refuses it if the server has no room for the wait.
fn park(client: &Client, buffers: &mut Buffers, mut miss: Miss) {
    let waiting = client.shared.handler.waiting();
    let responses = &buffers.pipeline.responses;
    let blocking = buffers.blocking.as_mut().expect("the row of a command that blocks says so");
    if let Err(refusal) = blocking.register(&mut miss, &waiting.clients.registrations) {
        return responses.refuse(miss.request, refusal, clock::now());
    }

    if miss.wait.timeout.is_none() && blocking.is_consumer() {
        // Only the feed can tell this consumer that its stream is gone. The others notice at their next command.
        waiting.channels.keep_strings();
    }
    blocking.park(miss, responses.resp_client.get().expect("only Redis commands block"), &waiting.waiters);
}

/// Moves the messages of a subscriber, and the invalidations that are due, to the output.
pub(super) fn write_messages(intake: &Intake, buffers: &mut Buffers) {
    let has_invalidations = invalidations::are_due(buffers) && may_write(buffers);
    if let Some(client) = buffers.pipeline.responses.resp_client.get()
        && let Some(subscriber) = client.subscriber()
    {
        let room_bytes = if has_invalidations { usize::MAX } else { room_for_messages(intake, buffers) };
        let output = &mut buffers.writer.output;
        subscriber.inbox().write_some(client.version(), output.unread().len(), room_bytes, output.tail());
    }
    if has_invalidations {
        invalidations::write(buffers);
    }
}

/// Whether anything may be written before the next reply.
fn may_write(Buffers { pipeline, writer, blocking, .. }: &Buffers) -> bool {
    (blocking.is_some() || !pipeline.ends_with_barrier()) && !writer.has_unknown_outcome()
}

/// Waits until a wait needs another pass of the connection's loop.
pub(super) fn poll(context: &mut Context<'_>, client: &Client, intake: &mut Intake, buffers: &mut Buffers) -> Poll<()> {
    if buffers.tokens_generation != client.session.generation() {
        return Poll::Ready(());
    }
    if may_write(buffers) && monitoring::poll(context, client, buffers).is_ready() {
        return Poll::Ready(());
    }
    if let Poll::Ready(ended) = buffers.writer.poll_watch(context) {
        ended.into_iter().for_each(|reason| intake.stop(reason));
        return Poll::Ready(());
    }
    let is_woken = buffers.blocking.as_ref().is_some_and(|blocking| blocking.poll(context).is_ready())
        || buffers
            .subscriber()
            .is_some_and(|it| it.inbox().poll(context, room_for_messages(intake, buffers) > 0).is_ready())
        || invalidations::inbox(buffers)
            .is_some_and(|it| it.poll(context, invalidations::wants_more(buffers)).is_ready());
    if is_woken { Poll::Ready(()) } else { Poll::Pending }
}

/// How many bytes of messages the output takes now. Before a reply or the end of the connection, it takes all.
fn room_for_messages(intake: &Intake, buffers: &Buffers) -> usize {
    if !may_write(buffers) {
        return 0;
    }
    let unread_bytes = buffers.writer.output.unread().len();
    if only_listens(intake, buffers) { MESSAGE_OUTPUT_BYTES.saturating_sub(unread_bytes) } else { usize::MAX }
}

fn only_listens(intake: &Intake, Buffers { pipeline, reader, .. }: &Buffers) -> bool {
    pipeline.is_empty() && !reader.has_input() && intake.close_reason().is_none()
}

fn report_loss(client: &Client, loss: Loss, socket: Option<&TcpStream>) {
    // Without zero linger, the kernel would keep the unread messages for minutes. An error means that it has none.
    let _ = socket.map(TcpStream::set_zero_linger);
    let Some(times) = client.shared.lagged_closed.count() else { return };
    let (connection, client) = (client.number, address(socket));
    match loss {
        Loss::Lag => tracing::warn!(
            times,
            client,
            connection,
            bytes = MAX_LAG_BYTES,
            "closed subscribers that did not read their messages fast enough; this line shows the latest one"
        ),
        Loss::Gap => tracing::warn!(
            times,
            client,
            connection,
            "closed subscribers because this member misses messages of its group; this line shows the latest one"
        ),
        Loss::Forbidden => tracing::warn!(
            times,
            client,
            connection,
            "closed subscribers whose tokens no longer permit their channels; this line shows the latest one"
        ),
    }
}
