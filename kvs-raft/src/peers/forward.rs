//! `Forwarder`: passes operations of this member's clients to the leader.
//!
//! Invariant: a group whose answer is lost is sent again only if it changes nothing.

use std::collections::VecDeque;
use std::io;
use std::pin::pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use kvs_engine::Error;
use openraft::async_runtime::watch::WatchReceiver as _;
use serde::Serialize;
use serde_json::value::RawValue;
use tokio::io::AsyncWriteExt as _;

use super::Response;
use super::connection::{Connection, Own, Reader, Writer, receive};
use crate::queue::{Group, Queue, Ticket};
use crate::status::Metrics;
use crate::tasks::{Task, sleep, timeout};

/// [`Request::Submit`](super::Request::Submit), without a copy of the operations.
#[derive(Serialize)]
struct Submit<'a> {
    submit: &'a [Box<RawValue>],
}

/// How long the leader may take to read a group.
const PATIENCE: Duration = Duration::from_secs(1);
/// How long the leader's machine may take to confirm that it received something, and how long a replaced leader may take
/// to answer. After a lost network, no other sign comes.
const NETWORK_PATIENCE: Duration = Duration::from_millis(800);

/// The connection to the leader.
pub(crate) struct Forwarder {
    own: Arc<Own>,
    queue: Arc<Queue>,
    metrics: Metrics,
    link: Option<Link>,
}

struct Link {
    leader: u64,
    writer: Writer,
    sent: Arc<Mutex<Sent>>,
    _receiving: Task,
}

impl Drop for Link {
    fn drop(&mut self) {
        self.end();
    }
}

impl Link {
    /// Whether answers can still come.
    fn is_awaited(&self) -> bool {
        let sent = self.sent.lock().unwrap_or_else(PoisonError::into_inner);
        !sent.is_broken && !sent.groups.is_empty()
    }

    fn end(&self) -> bool {
        self.sent.lock().unwrap_or_else(PoisonError::into_inner).end(false)
    }
}

/// Groups that wait for their answers.
struct Sent {
    groups: VecDeque<Ticket>,
    queue: Arc<Queue>,
    is_broken: bool,
    /// Whether groups went back into the queue.
    has_returned: bool,
}

impl Sent {
    /// Puts refused and read-only groups back into the queue; the others fail with `OutcomeUnknown`. Returns whether a
    /// group went back, also in an earlier call.
    fn end(&mut self, are_refused: bool) -> bool {
        self.is_broken = true;
        for group in self.groups.drain(..).filter_map(|ticket| ticket.take()) {
            if are_refused || group.only_reads {
                self.has_returned = true;
                self.queue.put_back(group);
            } else {
                group.refuse(&Error::OutcomeUnknown);
            }
        }
        self.has_returned
    }
}

impl Forwarder {
    pub(crate) fn new(own: Arc<Own>, queue: Arc<Queue>, metrics: Metrics) -> Self {
        Self { own, queue, metrics, link: None }
    }

    /// Sends a group to the leader. If that is not possible, returns the group.
    pub(crate) async fn send(&mut self, leader: u64, address: &str, group: Group) -> Result<(), Group> {
        let is_usable =
            |link: &Link| link.leader == leader && !link.sent.lock().unwrap_or_else(PoisonError::into_inner).is_broken;
        if self.link.as_ref().is_some_and(|link| link.leader != leader && link.is_awaited()) {
            // A leader that hands over still answers what it has begun.
            return Err(group);
        }
        if !self.link.as_ref().is_some_and(is_usable) {
            // Groups that go back were submitted before this one, and must be sent before it.
            if self.link.take().is_some_and(|link| link.end()) {
                return Err(group);
            }
            match self.connect(leader, address).await {
                Ok(link) => self.link = Some(link),
                Err(error) => {
                    tracing::debug!(%error, leader, "the leader can't be reached");
                    return Err(group);
                }
            }
        }
        let Some(link) = &mut self.link else { return Err(group) };
        let mut line = serde_json::to_vec(&Submit { submit: &group.operations }).expect("it is JSON already");
        line.push(b'\n');
        {
            let mut sent = link.sent.lock().unwrap_or_else(PoisonError::into_inner);
            if sent.is_broken {
                return Err(group);
            }
            sent.groups.push_back(self.queue.send(group));
        }
        let writing = async {
            link.writer.write_all(&line).await?;
            link.writer.flush().await
        };
        if !matches!(timeout(PATIENCE, writing).await, Ok(Ok(()))) {
            self.link = None;
        }
        Ok(())
    }

    async fn connect(&mut self, leader: u64, address: &str) -> io::Result<Link> {
        let (connection, hello) = tokio::select! {
            biased;
            opened = Connection::open(address, &self.own, Some(NETWORK_PATIENCE)) => opened?,
            _ = self.metrics.wait_until(|metrics| metrics.current_leader != Some(leader)) => {
                return Err(io::Error::other("it does not lead any more"));
            }
        };
        if hello.node != leader {
            return Err(io::Error::other(format!("{address} is another member")));
        }
        let (reader, writer) = connection.split();
        let sent =
            Sent { groups: VecDeque::new(), queue: Arc::clone(&self.queue), is_broken: false, has_returned: false };
        let sent = Arc::new(Mutex::new(sent));
        let mut metrics = self.metrics.clone();
        let replaced = async move {
            let _ = metrics.wait_until(|metrics| metrics.current_leader.is_some_and(|other| other != leader)).await;
            // A leader that stops still answers what it has begun.
            sleep(NETWORK_PATIENCE).await;
        };
        let receiving = Task::spawn(receive_all(reader, replaced, Arc::clone(&sent)));
        Ok(Link { leader, writer, sent, _receiving: receiving })
    }
}

/// Receives answers until the connection breaks or the leader was `replaced`.
async fn receive_all(mut reader: Reader, replaced: impl Future<Output = ()>, sent: Arc<Mutex<Sent>>) {
    let mut line = Vec::new();
    let mut replaced = pin!(replaced);
    loop {
        let response = tokio::select! {
            biased;
            response = receive(&mut reader, &mut line) => response,
            () = &mut replaced => Err(io::ErrorKind::TimedOut.into()),
        };
        let ticket = {
            let mut sent = sent.lock().unwrap_or_else(PoisonError::into_inner);
            match &response {
                Ok(Response::Submit(_)) => sent.groups.pop_front(),
                // It does not lead any more. It has done neither this group nor those after it.
                Ok(_) => {
                    sent.end(true);
                    return;
                }
                Err(_) => {
                    sent.end(false);
                    return;
                }
            }
        };
        if let (Some(group), Ok(Response::Submit(answers))) = (ticket.and_then(|ticket| ticket.take()), response) {
            group.answer(answers.into_iter().map(Into::into).collect());
        }
    }
}
