//! `AwaitedReports` tells a new leader when it can count subscribers: the members that respond have reported theirs.

use openraft::Instant as _;
use openraft::async_runtime::watch::WatchReceiver as _;

use crate::base::tasks::Instant;
use crate::node::Node;

#[derive(Default)]
pub(super) struct AwaitedReports {
    term: u64,
    /// When the wait of that term began; `None` once it is over.
    since: Option<Instant>,
}

impl AwaitedReports {
    /// Whether the leader of `term` still waits. It waits no longer than a member may be silent.
    pub(super) fn are_missing(&mut self, node: &Node, term: u64) -> bool {
        if self.term != term {
            *self = Self { term, since: Some(Instant::now()) };
        }
        let Some(since) = self.since else { return false };
        let have_all_reported = reporters(node).into_iter().all(|member| node.subscribers.has_reported(member, term));
        if have_all_reported || since.elapsed() >= node.own.timing.silence() {
            self.since = None;
        }
        self.since.is_some()
    }
}

/// The ids of this member, and of the other members that respond.
fn reporters(node: &Node) -> Vec<u64> {
    let members = node.raft.metrics().borrow_watched().membership_config.clone();
    let others = node.network.responding().into_iter().map(|(_, member)| member);
    others.filter(|member| members.membership().get_node(member).is_some()).chain([*node.raft.node_id()]).collect()
}
