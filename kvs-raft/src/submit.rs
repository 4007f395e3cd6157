//! Submits the requests that another member has forwarded to this leader, and collects their results.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use kvs_engine::{Complete, Completion, KvsEngine as _, Outcome};
use serde_json::value::RawValue;
use tokio::sync::oneshot;

use crate::lock::Lock as _;
use crate::node::{Leader, Node};
use crate::peers::Response;
use crate::platform;
use crate::queue::{Forwarding, Origin};
use crate::wire_result::WireResult;
use crate::work::{ReadProgram, Work};

const NOT_LEADER: &str = "this member is not the leader";
/// A longer program is read on another thread, because reading may compile a script.
const MAX_QUICK_PROGRAM_BYTES: usize = 4096;

/// Decides until when a connection may forward requests. Its sender may give up on requests that are still unread, and
/// send later ones by another way. The unread ones must then never run, or they would overwrite the later ones.
#[derive(Default)]
pub(crate) struct Permit {
    /// The only term in which the connection may forward.
    term: Option<u64>,
    /// The sender, and the number of this connection among its connections; `None` if the sender is too old to tell.
    connection: Option<(u64, u64)>,
}

impl Permit {
    /// Ends the permits of the earlier connections of `sender`.
    pub(crate) fn new(node: &Node, sender: u64) -> Self {
        let number = *node.forwarders.locked().entry(sender).and_modify(|count| *count += 1).or_default();
        Self { term: Some(node.local().term()), connection: Some((sender, number)) }
    }

    fn is_valid(&mut self, node: &Node, term: u64) -> bool {
        let is_last = |(sender, number)| node.forwarders.locked().get(&sender) == Some(&number);
        *self.term.get_or_insert(term) == term && self.connection.is_none_or(is_last)
    }
}

/// The requests of one message, ready to be submitted.
pub(crate) struct Prepared {
    requests: Vec<kvs_engine::Result<Work>>,
    /// The message counts as in progress from its decoding on, so that a leader that stops still responds to it.
    forwarded: Arc<()>,
}

/// Decodes messages, and reads the records of all their requests from the disk side by side, so that the Raft thread
/// does not wait for the disk.
pub(crate) async fn prepare(
    messages: Vec<Vec<Box<RawValue>>>,
    node: &Node,
    read_program: &ReadProgram,
) -> Vec<Result<Prepared, String>> {
    let mut prepared = Vec::with_capacity(messages.len());
    for texts in messages {
        let forwarded = Arc::clone(&node.forwarded);
        let requests = decode(texts, Arc::clone(read_program)).await.map_err(|error| error.to_string());
        prepared.push(requests.map(|requests| Prepared { requests, forwarded }));
    }
    let read = {
        let requests = prepared.iter().flatten().flat_map(|message| message.requests.iter().flatten());
        node.frontend.store.get().disk_read_for(&mut requests.flat_map(Work::keys))
    };
    if let Some(read) = read {
        platform::compute(move || read.run()).await;
    }
    prepared
}

/// Submits forwarded requests in the same way as requests of local clients. An error means that none of the requests
/// was submitted.
pub(crate) fn submit(
    Prepared { requests, forwarded }: Prepared,
    node: &Node,
    permit: &mut Permit,
) -> Result<impl Future<Output = Response> + use<>, String> {
    let forwarding = match node.leader() {
        Leader::Local { term } if permit.is_valid(node, term) && node.frontend.is_open() => {
            Arc::new(Forwarding { term, is_too_late: AtomicBool::new(false) })
        }
        _ => return Err(NOT_LEADER.to_owned()),
    };
    let (sender, receiver) = oneshot::channel();
    let count = requests.len();
    let are_harmless: Vec<bool> =
        requests.iter().map(|work| work.as_ref().ok().is_none_or(Work::is_read_only)).collect();
    let results = Mutex::new(vec![WireResult::OutcomeUnknown; count]);
    let collector = Arc::new(ResultCollector { results, sender: Some(sender) });
    for (number, work) in (0..).zip(requests) {
        let completion = Completion::new(Arc::clone(&collector) as Arc<dyn Complete>, number);
        match work {
            Ok(work) => node.frontend.enqueue(work, Origin::Forwarded(Arc::clone(&forwarding)), completion),
            Err(error) => completion.complete(Err(error)),
        }
    }
    node.frontend.queue.wake();
    node.frontend.store.get().kick();
    Ok(async move {
        let results = receiver.await.unwrap_or_else(|_| vec![WireResult::OutcomeUnknown; count]);
        drop(forwarded);
        let has_no_effect =
            || results.iter().zip(are_harmless).all(|(result, harmless)| harmless || *result == WireResult::NoLeader);
        if forwarding.is_too_late.load(Ordering::Acquire) && has_no_effect() {
            return Response::Refused(NOT_LEADER.to_owned());
        }
        Response::Submit(results)
    })
}

async fn decode(
    texts: Vec<Box<RawValue>>,
    read_program: ReadProgram,
) -> serde_json::Result<Vec<kvs_engine::Result<Work>>> {
    let is_slow = texts.iter().any(|text| text.get().len() > MAX_QUICK_PROGRAM_BYTES && Work::is_program(text));
    let decode_all = move || texts.iter().map(|text| Work::decode(text, &read_program)).collect();
    if is_slow { platform::compute(decode_all).await } else { decode_all() }
}

/// Collects the results of forwarded operations. Each completion holds a reference to the collector. When the last
/// reference is dropped, the collector sends all results.
struct ResultCollector {
    results: Mutex<Vec<WireResult>>,
    sender: Option<oneshot::Sender<Vec<WireResult>>>,
}

impl Complete for ResultCollector {
    fn complete(&self, token: u64, result: kvs_engine::Result<Outcome>) {
        let index = usize::try_from(token).expect("the token is an index into the results");
        self.results.locked()[index] = result.into();
    }
}

impl Drop for ResultCollector {
    fn drop(&mut self) {
        // The other member may have disconnected.
        let _ = self.sender.take().map(|sender| sender.send(std::mem::take(&mut *self.results.locked())));
    }
}
