//! A member's side of subscriptions: keeps the numbers of its subscribers, and reports them to the leader. Each new
//! leader and each new connection gets all numbers, and then the changes. The leader's own clients take the same steps.
//!
//! Invariant: a change is done only when this member has applied the position of a report that includes the change.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::io;
use std::mem::take;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::future::join;
use openraft::async_runtime::watch::WatchReceiver as _;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::{Notify, oneshot};

use super::counting;
use crate::base::lock::Lock as _;
use crate::base::tasks::{sleep, spawn, timeout};
use crate::node::Node;
use crate::peers::connection::{Connection, unexpected};
use crate::peers::{Request, Response, SubscriberReport};
use crate::storage::types::EntryId;
use crate::subscribers::Registration;
use kvs_protocol::link::{Boundary, Direction, Subject, SubscriptionChange};

/// The pause after a failed report.
const RETRY: Duration = Duration::from_millis(25);
/// How often a change checks whether this member has applied its position.
const APPLY_CHECK: Duration = Duration::from_millis(1);
/// A change waits this many times as long as a write, because the leader may run scripts meanwhile.
const PATIENCE_FACTOR: u32 = 3;

/// See [`SubscriptionChange::done`].
type Done = Box<dyn FnOnce(Boundary) + Send>;

/// Reports the changes. Never ends.
pub(super) async fn run(node: &Arc<Node>, mut changes: UnboundedReceiver<SubscriptionChange>) {
    let reporter = Reporter { node, own: Mutex::default(), has_changed: Notify::new() };
    let take_changes = async {
        while let Some(change) = changes.recv().await {
            reporter.add(change);
        }
    };
    join(take_changes, reporter.follow_leader()).await;
}

struct Reporter<'a> {
    node: &'a Arc<Node>,
    own: Mutex<OwnSubscribers>,
    has_changed: Notify,
}

#[derive(Default)]
struct OwnSubscribers {
    counts: BTreeMap<Subject, usize>,
    /// The subjects whose numbers are not in a report yet.
    changed: BTreeSet<Subject>,
    /// The batches of changes that wait for a position, oldest first.
    waiting: Vec<oneshot::Sender<EntryId>>,
    /// Adds a change to the last batch, until a report includes that batch.
    open_batch: Option<UnboundedSender<Done>>,
}

/// The leader of one term.
#[derive(PartialEq)]
struct Elected {
    term: u64,
    leader: u64,
    address: String,
}

/// The way to the leader.
enum Link {
    Local(Option<Registration>),
    Remote(Connection),
}

impl Reporter<'_> {
    fn add(&self, SubscriptionChange { subjects, direction, done }: SubscriptionChange) {
        let mut own = self.own.locked();
        for subject in subjects {
            own.count(subject, direction);
        }
        if let Some(done) = done {
            own.add_to_batch(self.node, done);
        }
        self.has_changed.notify_one();
    }

    /// Reports to each leader for as long as its term lasts.
    async fn follow_leader(&self) {
        // The full metrics change several times for each entry.
        let mut roles = self.node.raft.server_metrics();
        loop {
            let current = elected(self.node);
            // The end of an election also ends the pause, because the new leader holds scripts until it has the reports.
            let report_and_pause = async {
                let _ = self.report_to(current.as_ref()).await;
                sleep(RETRY).await;
            };
            tokio::select! {
                biased;
                changed = roles.wait_until(|_| elected(self.node) != current) => if changed.is_err() { return },
                () = report_and_pause => {}
            }
            self.own.locked().waiting.retain(|change| !change.is_closed());
        }
    }

    /// Sends all numbers, and then each change, until a report fails.
    async fn report_to(&self, elected: Option<&Elected>) -> io::Result<Infallible> {
        let mut link = Link::open(self.node, elected.ok_or(io::ErrorKind::NotConnected)?).await?;
        self.own.locked().mark_all();
        loop {
            let (counts, included) = self.own.locked().take_report();
            let member = *self.node.raft.node_id();
            let report = SubscriberReport { member, term: self.node.local().term(), counts, awaited: included > 0 };
            let position = link.send(self.node, report).await?;
            for change in self.own.locked().waiting.drain(..included) {
                // The send fails if the change has timed out.
                let _ = change.send(position);
            }
            while self.own.locked().is_reported() {
                tokio::select! {
                    biased;
                    error = link.closed() => return Err(error),
                    () = self.has_changed.notified() => {}
                }
            }
        }
    }
}

impl OwnSubscribers {
    fn count(&mut self, subject: Subject, direction: Direction) {
        let before = self.counts.remove(&subject).unwrap_or(0);
        let count = match direction {
            Direction::Subscribe => before + 1,
            Direction::Unsubscribe => before.saturating_sub(1),
        };
        if count > 0 {
            self.counts.insert(subject.clone(), count);
        }
        self.changed.insert(subject);
    }

    /// The changes of one report share a task, because a pipeline can have thousands of them.
    fn add_to_batch(&mut self, node: &Arc<Node>, done: Done) {
        self.open_batch.take_if(|batch| batch.is_closed());
        let batch = self.open_batch.get_or_insert_with(|| {
            let (sender, position) = oneshot::channel();
            let (batch, changes) = unbounded_channel();
            self.waiting.push(sender);
            spawn(finish_batch(Arc::clone(node), position, changes));
            batch
        });
        // The send fails only after the member has stopped.
        let _ = batch.send(done);
    }

    /// Makes the next report have all numbers.
    fn mark_all(&mut self) {
        self.changed = self.counts.keys().cloned().collect();
    }

    /// The numbers that have changed, and how many of the waiting batches they include.
    fn take_report(&mut self) -> (Vec<(Subject, usize)>, usize) {
        let with_count = |subject: Subject| {
            let count = self.counts.get(&subject).copied().unwrap_or(0);
            (subject, count)
        };
        let counts = take(&mut self.changed).into_iter().map(with_count).collect();
        self.open_batch = None;
        (counts, self.waiting.len())
    }

    fn is_reported(&self) -> bool {
        self.changed.is_empty() && self.waiting.is_empty()
    }
}

impl Link {
    async fn open(node: &Node, Elected { leader, address, .. }: &Elected) -> io::Result<Self> {
        if leader == node.raft.node_id() {
            return Ok(Self::Local(None));
        }
        Ok(Self::Remote(node.network.take(address, *leader).await?.keep().await?))
    }

    /// Returns the position of the report.
    async fn send(&mut self, node: &Node, report: SubscriberReport) -> io::Result<EntryId> {
        match self {
            Self::Local(registration) => counting::count(node, registration, report).await.map_err(io::Error::other),
            Self::Remote(connection) => match connection.call(&Request::Subscribers(report)).await? {
                Response::Position(position) => Ok(position),
                other => Err(unexpected(other)),
            },
        }
    }

    /// Waits until an idle connection ends. The leader has then dropped its numbers.
    async fn closed(&mut self) -> io::Error {
        match self {
            Self::Local(_) => std::future::pending().await,
            Self::Remote(connection) => connection.receive().await.map_or_else(|error| error, unexpected),
        }
    }
}

fn elected(node: &Node) -> Option<Elected> {
    let metrics = node.raft.metrics();
    let metrics = metrics.borrow_watched();
    let leader = metrics.current_leader?;
    let address = metrics.membership_config.membership().get_node(&leader)?.addr.clone();
    Some(Elected { term: metrics.current_term, leader, address })
}

async fn finish_batch(node: Arc<Node>, position: oneshot::Receiver<EntryId>, mut changes: UnboundedReceiver<Done>) {
    let reached = timeout(PATIENCE_FACTOR * node.own.timing.outage(), reach(&node, position)).await;
    let boundary = reached.unwrap_or(Boundary::Unknown);

    changes.close();
    while let Some(done) = changes.recv().await {
        done(boundary);
    }
}

/// Waits for the position of a change, and until this member has applied it.
async fn reach(node: &Node, position: oneshot::Receiver<EntryId>) -> Boundary {
    let Ok((term, index)) = position.await else { return Boundary::Unknown };
    let leadership = &node.frontend.leadership;
    while (leadership.applied_term(), leadership.applied_index()) < (term, index) {
        sleep(APPLY_CHECK).await;
    }
    // The log of a later leader may end before the position.
    Boundary::After(index.min(leadership.applied_index()))
}
