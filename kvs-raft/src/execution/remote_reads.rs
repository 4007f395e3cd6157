//! Serves the connection on which a follower sends the reads of its clients. Each result is sent as soon as it exists,
//! so a read that needs a round or the disk delays no other message.
//!
//! Invariants:
//! * the reads of one client run in their order;
//! * while the unsent results exceed [their cap](FORWARDED), further reads wait in the queue.

use std::collections::BTreeMap;
use std::mem::take;
use std::sync::{Arc, Mutex};

use futures::Stream;
use kvs_engine::lanes::Lane;
use kvs_engine::{Complete, Completion, Error, Outcome, Result, Work};
use kvs_memory::caps::FORWARDED;
use tokio::sync::Notify;

use crate::base::lock::Lock as _;
use crate::base::platform;
use crate::base::tasks::spawn;
use crate::execution::confirm::is_confirmed_by;
use crate::execution::propose::DEADLINE;
use crate::execution::submit::{decode, read_from_disk};
use crate::node::Node;
use crate::peers::{Reads, Response};
use crate::requests::pending::Origin;
use crate::requests::programs::Programs;
use crate::storage::wire_result::WireResult;

/// The leader's end of one connection. Both ends number its reads from 0.
#[derive(Default)]
pub(crate) struct RemoteReads {
    results: Arc<Results>,
    next_number: u64,
}

#[derive(Default)]
struct Results {
    unsent: Mutex<Unsent>,
    changed: Notify,
}

#[derive(Default)]
struct Unsent {
    complete: Vec<(u64, WireResult)>,
    complete_bytes: usize,
    /// The size of each result that waits for a commit, and their sum.
    charges: BTreeMap<u64, usize>,
    charged_bytes: usize,
    has_ended: bool,
}

/// The reads of one client within one message.
struct ClientReads {
    results: Arc<Results>,
    lane: Lane,
}

impl RemoteReads {
    /// All responses of the connection.
    pub(crate) fn responses(&self) -> impl Stream<Item = Response> + use<> {
        futures::stream::unfold(Arc::clone(&self.results), |results| async {
            Some((Response::Read(results.next().await?), results))
        })
    }

    /// Begins to run the reads of a message.
    pub(crate) fn serve(&mut self, reads: Reads, node: &Arc<Node>, programs: &Arc<dyn Programs>) {
        let mut completions = Vec::new();
        for texts in &reads.clients {
            let client = Arc::new(ClientReads { results: Arc::clone(&self.results), lane: Lane::default() });
            for _ in texts {
                completions.push(Completion::new(Arc::clone(&client) as _, self.next_number));
                self.next_number += 1;
            }
        }
        spawn(run(reads, completions, Arc::clone(node), Arc::clone(programs)));
    }
}

impl Drop for RemoteReads {
    fn drop(&mut self) {
        self.results.unsent.locked().has_ended = true;
        self.results.changed.notify_one();
    }
}

async fn run(reads: Reads, completions: Vec<Completion>, node: Arc<Node>, programs: Arc<dyn Programs>) {
    let Reads { follower, term, clients } = reads;
    // A dropped completion makes the follower send its read again, by the way of the writes.
    let Ok(requests) = decode(clients.into_iter().flatten().collect(), Arc::default(), programs).await else {
        return;
    };
    read_from_disk(&node, requests.iter().flatten().collect()).await;
    let is_confirmed = is_confirmed_by(&node, follower, term) || node.frontend.is_confirmed().await;
    for (work, completion) in requests.into_iter().zip(completions) {
        match work {
            Ok(work) if work.is_read_only() => read(&node, work, completion, is_confirmed).await,
            // In this version, the command writes. It needs a receipt.
            Ok(_) => completion.complete(Err(Error::NoLeader)),
            Err(error) => completion.complete(Err(error)),
        }
    }
    node.frontend.queue.wake();
}

/// Tries a read on the Raft thread, and repeats a slow one on another thread, as when a collection comes from the disk.
async fn read(node: &Node, work: Work, completion: Completion, is_confirmed: bool) {
    if let Some(result) = platform::within(DEADLINE, || node.frontend.try_at_once(&work, &completion, is_confirmed)) {
        return node.frontend.complete_or_queue(result, work, Origin::Local, completion);
    }
    let (_turn, frontend) = (node.slow_read_lock.lock().await, Arc::clone(&node.frontend));
    let again = move || (frontend.try_at_once(&work, &completion, is_confirmed), work, completion);
    let (result, work, completion) = platform::compute(again).await;
    node.frontend.complete_or_queue(result, work, Origin::Local, completion);
}

impl Results {
    /// Waits for results, and takes them; `None` when the connection has ended.
    async fn next(&self) -> Option<Vec<(u64, WireResult)>> {
        loop {
            {
                let mut unsent = self.unsent.locked();
                if unsent.has_ended {
                    return None;
                }
                if !unsent.complete.is_empty() {
                    unsent.complete_bytes = 0;
                    return Some(take(&mut unsent.complete));
                }
            }
            self.changed.notified().await;
        }
    }
}

impl Complete for ClientReads {
    fn complete(&self, number: u64, result: Result<Outcome>) {
        let mut unsent = self.results.unsent.locked();
        if unsent.has_ended {
            return;
        }
        unsent.charged_bytes -= unsent.charges.remove(&number).unwrap_or(0);
        unsent.complete_bytes += result.as_ref().map_or(0, Outcome::value_bytes);
        unsent.complete.push((number, result.into()));
        self.results.changed.notify_one();
    }

    fn lane(&self) -> Option<&Lane> {
        Some(&self.lane)
    }

    fn has_memory(&self) -> bool {
        let unsent = self.results.unsent.locked();
        unsent.has_ended || unsent.complete_bytes + unsent.charged_bytes < FORWARDED.bytes()
    }

    fn charge(&self, number: u64, bytes: usize) {
        let mut unsent = self.results.unsent.locked();
        unsent.charged_bytes -= unsent.charges.insert(number, bytes).unwrap_or(0);
        unsent.charged_bytes += bytes;
    }
}
