//! Connects a connection with `MONITOR`: shows its requests in JSON, and writes the lines if it is a monitor itself.
//!
//! Invariant: a client gets lines only while its token permits `MONITOR`, and until its `RESET`.

use std::task::{Context, Poll, ready};

use futures::StreamExt as _;
use kvs_commands::Request;
use kvs_commands::json::show_as_commands;
use kvs_protocol::{Verb, WireError};

use super::buffers::Buffers;
use super::client::Client;

/// Shows a request in JSON to the monitors. `verb` is `None` for an invalid request.
#[inline]
pub(super) fn show_json(client: &Client, buffers: &Buffers, database: u8, verb: Option<&Verb>) {
    let traffic = client.shared.handler.waiting().channels.traffic();
    if traffic.is_read()
        && let Some(address) = buffers.pipeline.responses.peer(None).address
    {
        match verb {
            Some(verb) => show_as_commands(verb, &mut |words| traffic.record(database, address, words)),
            None => traffic.record(database, address, &[b"KVS.INVALID"]),
        }
    }
}

/// Writes the next lines, when they are ready and the socket has taken the earlier ones. A stalled monitor
/// therefore holds one chunk.
pub(super) fn poll(context: &mut Context<'_>, client: &Client, buffers: &mut Buffers) -> Poll<()> {
    let has_room = buffers.writer.output.is_empty();
    let Some(monitor) = buffers.writer.monitor.as_mut().filter(|_| has_room) else { return Poll::Pending };
    let Some(lines) = ready!(monitor.poll_next_unpin(context)) else {
        buffers.writer.monitor = None;
        return Poll::Ready(());
    };

    // If the token was just revoked, the next pass of the connection ends the monitor.
    if client.session.permits(&Request::monitor())
        && let Some(resp_client) = buffers.pipeline.responses.resp_client.get()
    {
        let output = &mut buffers.writer.output;
        if let Some(subscriber) = resp_client.subscriber() {
            // The output may end inside of a message.
            subscriber.inbox().write(resp_client.version(), output.unread().len(), output.tail());
        }
        output.tail().extend_from_slice(&lines);
    }
    Poll::Ready(())
}

/// Ends the monitor of a client that is closing, has sent `RESET`, or has lost its right.
///
/// # Errors
/// The client has lost its right.
pub(super) fn update(client: &Client, buffers: &mut Buffers, is_closing: bool) -> Result<(), WireError> {
    let Some(monitor) = buffers.writer.monitor.take().filter(|_| !is_closing) else { return Ok(()) };

    // `RESET` may run on another thread. It ends the monitor before it logs out.
    let is_permitted = client.session.permits(&Request::monitor());
    if !buffers.pipeline.responses.resp_client.get().is_some_and(|client| client.is_monitoring()) {
        return Ok(());
    }
    if !is_permitted {
        client.session.authorize(&Request::monitor(), None)?;
    }
    buffers.writer.monitor = Some(monitor);
    Ok(())
}
