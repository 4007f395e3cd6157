//! Accepts clients on the client port, and starts a task for each connection.
//!
//! Invariants:
//! * at the connection limit, `Connections` closes a connection that has been idle long enough, so that idle
//!   connections can't lock out new clients forever;
//! * until a slot is free, one accepted client waits for it, and all other clients wait in the listen backlog;
//! * a client also waits while the server has no memory for it;
//! * a failed `accept` is retried.

pub(crate) mod descriptors;

use std::sync::Arc;

use kvs_engine::LogThrottle;
use kvs_memory::Loan;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::access::{Access, Session};
use crate::close_reason::CloseReason;
use crate::connection::Connection;
use crate::connection::client::Client;
use crate::connection::transport::Transport;
use crate::limits::{CONNECTION_LOAN_BYTES, GRANTED_CONNECTIONS, PLACE_RETRY};
use crate::responses::ResponseQueue;
use crate::shared::Shared;
use crate::shared::connections::Connections;
use crate::socket::accept;
use crate::stop::{Stop, Urgency};
use crate::tls::Tls;

use descriptors::connections_allowed;

/// The TLS handshake and the access rules that apply to each accepted client.
#[derive(Clone)]
pub(crate) struct ClientChecks {
    pub(crate) tls: Option<Arc<Tls>>,
    pub(crate) access: Arc<Access>,
}

/// Accepts clients until `stop` is requested. Returns the listener.
pub(crate) async fn accept_clients(
    listener: TcpListener,
    checks: ClientChecks,
    shared: Arc<Shared>,
    stop: Stop,
) -> TcpListener {
    let slots = Arc::new(Semaphore::new(connections_allowed(shared.limits().connections)));
    let memory_waits = LogThrottle::default();
    loop {
        let next = async {
            let stream = accept(&listener, &shared.metrics.clients).await;
            await_memory(&shared, &memory_waits).await;
            (stream, acquire_slot(&slots, &shared.connections).await)
        };
        let (stream, slot) = tokio::select! {
            next = next => next,
            () = stop.requested(Urgency::Drain) => break,
        };
        shared.metrics.clients.opened();
        // Disables Nagle's algorithm, because responses are small and clients wait for each one. If the call fails, the
        // socket is about to fail anyway.
        let _ = stream.set_nodelay(true);
        let responses = shared.new_responses();
        let number = shared.connections.add(&responses);
        let client = Accepted {
            number,
            shared: Arc::clone(&shared),
            close_reason: CloseReason::Error,
            _allowance: Loan::of(CONNECTION_LOAN_BYTES),
            _slot: slot,
        };
        let task = tokio::spawn(client.serve(stream, responses, checks.clone(), stop.clone()));
        shared.connections.set_task(number, task.abort_handle());
    }
    listener
}

/// Waits until there is memory for another connection, and evicts an idle client if possible.
async fn await_memory(shared: &Shared, waits: &LogThrottle) {
    while let connections @ GRANTED_CONNECTIONS.. = shared.metrics.clients.open.get()
        && !shared.memory.admits_connection()
    {
        if let Some(times) = waits.count() {
            tracing::warn!(times, connections, "new clients wait for memory; raise the server's memory limit");
        }
        shared.connections.evict_idle(std::time::Instant::now());
        tokio::time::sleep(PLACE_RETRY).await;
    }
}

/// Waits for a free connection slot, and evicts an idle client if possible. Otherwise, logs the clients that have the slots.
async fn acquire_slot(slots: &Arc<Semaphore>, connections: &Connections) -> OwnedSemaphorePermit {
    loop {
        if slots.available_permits() == 0 {
            connections.evict_idle(std::time::Instant::now());
        }
        if let Ok(slot) = tokio::time::timeout(PLACE_RETRY, Arc::clone(slots).acquire_owned()).await {
            return slot.expect("the semaphore is never closed");
        }
        connections.log_holders();
    }
}

/// An accepted client. Dropping it records the close reason and releases the slot, also after a panic.
struct Accepted {
    number: u64,
    shared: Arc<Shared>,
    close_reason: CloseReason,
    /// The memory that the connection may take at any time.
    _allowance: Loan,
    /// The client's connection slot. The field is declared last, so that it is released after the other fields.
    _slot: OwnedSemaphorePermit,
}

impl Accepted {
    async fn serve(mut self, stream: TcpStream, responses: Arc<ResponseQueue>, checks: ClientChecks, stop: Stop) {
        self.close_reason = match checks.tls {
            None => self.plain_connection(stream, responses, checks.access).serve().await,
            // Boxes the future, because the state of a handshake is large. Without the box, every connection task would
            // include space for that state, even without TLS.
            Some(tls) => Box::pin(self.serve_securely(stream, responses, &tls, checks.access, &stop)).await,
        };
    }

    fn plain_connection(
        &self,
        stream: TcpStream,
        responses: Arc<ResponseQueue>,
        access: Arc<Access>,
    ) -> Connection<TcpStream> {
        let client = Client::new(self.number, Arc::clone(&self.shared), Session::new(access, None));
        Connection::new(Transport::new(stream, |stream| Some(stream)), client, responses)
    }

    async fn serve_securely(
        &self,
        stream: TcpStream,
        responses: Arc<ResponseQueue>,
        tls: &Tls,
        access: Arc<Access>,
        stop: &Stop,
    ) -> CloseReason {
        let deadline = self.shared.limits().handshake_deadline;
        let patience = tokio::time::timeout(deadline, stop.requested(Urgency::Drain));
        if let Some(_counted) = tls.admit_plain(&stream, patience).await {
            return self.plain_connection(stream, responses, access).serve().await;
        }
        let mut handshake = std::pin::pin!(tls.handshake(stream, deadline));
        let handshake = std::future::poll_fn(|context| {
            // Commit this thread's pending writes before the handshake. A handshake computes a signature, which would
            // delay those writes for too long.
            self.shared.handler.writes.commit();
            handshake.as_mut().poll(context)
        });
        // A shutdown waits for requests, but not for handshakes.
        let secured = tokio::select! {
            secured = handshake => secured,
            () = stop.requested(Urgency::Drain) => None,
        };
        let Some(stream) = secured else { return CloseReason::Tls };
        let client =
            Client::new(self.number, Arc::clone(&self.shared), Session::new(access, stream.certificate_names()));
        Connection::new(Transport::new(stream, |stream| Some(stream.socket())), client, responses).serve().await
    }
}

impl Drop for Accepted {
    fn drop(&mut self) {
        let is_evicted = self.shared.connections.remove(self.number);
        let reason = if is_evicted { CloseReason::Timeout } else { self.close_reason };
        self.shared.metrics.clients.closed(reason);
    }
}
