//! Lets the clients of this member reach those of the whole group, as if all were connected to one server. `Clients`
//! implements [`Group`] for the threads of the server, and passes their requests to the Raft thread.

pub(crate) mod counting;
pub(crate) mod questions;
mod reporting;

use std::sync::Arc;
use std::time::Duration;

use futures::future::join3;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};

use crate::node::Node;
use kvs_protocol::link::{Group, Subscribers, SubscriptionChange};
use questions::Question;

/// The queues are bounded, because each change and question is a pending request of a client.
struct Clients {
    node: Arc<Node>,
    changes: UnboundedSender<SubscriptionChange>,
    questions: UnboundedSender<Question>,
}

/// Connects the clients of a member to its group. The result serves their requests, until it is dropped.
pub(crate) fn join(node: &Arc<Node>) -> impl Future<Output = ()> + use<> {
    let (changes, sent_changes) = unbounded_channel();
    let (questions, sent_questions) = unbounded_channel();
    let clients = Arc::new(Clients { node: Arc::clone(node), changes, questions });
    node.link.set_group(Arc::downgrade(&clients) as _);
    async move {
        let node = &clients.node;
        join3(reporting::run(node, sent_changes), counting::watch_silence(node), questions::run(node, sent_questions))
            .await;
    }
}

impl Group for Clients {
    fn member(&self) -> u64 {
        *self.node.raft.node_id()
    }

    fn round_trip(&self) -> Duration {
        self.node.network.contacts().values().map(|contact| contact.round_trip).max().unwrap_or_default()
    }

    fn change_subscriptions(&self, change: SubscriptionChange) {
        // The send fails only after the member has stopped.
        let _ = self.changes.send(change);
    }

    fn subscribers(&self) -> Option<&dyn Subscribers> {
        // A member reports to itself only as the leader.
        let is_leader = self.node.subscribers.has_reported(self.member(), 0);
        is_leader.then_some(&*self.node.subscribers)
    }

    fn ask_members(&self, text: String, done: Box<dyn FnOnce(Vec<String>) + Send>) {
        let _ = self.questions.send(Question { text, done });
    }
}
