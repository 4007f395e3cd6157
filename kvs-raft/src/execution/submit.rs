//! Submits the requests that another member has forwarded to this leader, and turns their results into responses.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use futures::Stream;
use kvs_engine::{Backend as _, Complete, Completion, Work};
use serde_json::value::RawValue;

use crate::base::lock::Lock as _;
use crate::base::platform;
use crate::node::{Leader, Node};
use crate::peers::Response;
use crate::requests::attachments::Attachments;
use crate::requests::outbox::Outbox;
use crate::requests::pending::{Forwarding, Origin};
use crate::requests::programs::Programs;
use crate::requests::work;
use crate::storage::wire_result::WireResult;

const NOT_LEADER: &str = "this member is not the leader";

/// Decides until when a connection may forward requests. Its sender may give up on requests that are still unread, and
/// send later ones by another way. The unread ones must then never run, or they would overwrite the later ones.
#[derive(Default)]
pub(crate) struct Grant {
    /// The only term in which the connection may forward.
    term: Option<u64>,
    outbox: Arc<Outbox>,
    attachments: Arc<Mutex<Attachments>>,
}

impl Grant {
    /// Ends the grant of the earlier connection of `sender`. `receipts` is the id of the new connection.
    pub(crate) fn new(node: &Node, sender: u64, receipts: Option<u64>) -> Self {
        let outbox = Arc::new(Outbox::new(receipts));
        let mut forwarders = node.forwarders.locked();
        // A rebuilt member has a new id, so its old entry would stay for ever.
        forwarders.retain(|_, outbox| outbox.strong_count() > 0);
        let earlier = forwarders.insert(sender, Arc::downgrade(&outbox));
        drop(forwarders);

        earlier.and_then(|earlier| earlier.upgrade()).inspect(|earlier| earlier.end());
        Self { term: Some(node.local().term()), outbox, attachments: Arc::default() }
    }

    pub(crate) fn term(&self) -> Option<u64> {
        self.term
    }

    fn is_valid(&mut self, term: u64) -> bool {
        *self.term.get_or_insert(term) == term && !self.outbox.has_ended()
    }
}

/// The requests of one message, ready to be submitted.
pub(crate) struct Prepared {
    requests: Vec<kvs_engine::Result<Work>>,
    /// For each request, whether its sender wants a receipt.
    want_receipts: Vec<bool>,
    /// The message counts as in progress from its decoding on, so that a leader that stops still responds to it.
    forwarded: Arc<()>,
}

/// Decodes messages, and reads the records of all their requests from the disk side by side, so that the Raft thread
/// does not wait for the disk.
pub(crate) async fn prepare(
    messages: Vec<Vec<Box<RawValue>>>,
    node: &Node,
    grant: &Grant,
    programs: &Arc<dyn Programs>,
) -> Vec<Result<Prepared, String>> {
    let mut prepared = Vec::with_capacity(messages.len());
    for texts in messages {
        let forwarded = Arc::clone(&node.forwarded);
        let want_receipts = texts.iter().map(|text| work::wants_receipt(text)).collect();
        let requests = decode(texts, Arc::clone(&grant.attachments), Arc::clone(programs))
            .await
            .map_err(|error| error.to_string());
        prepared.push(requests.map(|requests| Prepared { requests, want_receipts, forwarded }));
    }
    let requests: Vec<_> = prepared.iter().flatten().flat_map(|message| message.requests.iter().flatten()).collect();
    read_from_disk(node, requests).await;
    prepared
}

/// Submits forwarded requests in the same way as requests of local clients. An error means that none of the requests
/// was submitted.
pub(crate) fn submit(
    Prepared { requests, want_receipts, forwarded }: Prepared,
    node: &Node,
    grant: &mut Grant,
) -> Result<impl Stream<Item = Response> + use<>, String> {
    let forwarding = match node.leader() {
        Leader::Local { term } if grant.is_valid(term) && node.frontend.is_open() => {
            Arc::new(Forwarding { term, outbox: Arc::clone(&grant.outbox), is_too_late: AtomicBool::new(false) })
        }
        _ => return Err(NOT_LEADER.to_owned()),
    };
    let are_harmless: Vec<bool> =
        requests.iter().map(|work| work.as_ref().ok().is_none_or(Work::is_read_only)).collect();
    for (work, wants_receipt) in requests.into_iter().zip(want_receipts) {
        let number = grant.outbox.add();
        let ticket = grant.outbox.ticket(number).filter(|_| wants_receipt);
        let completion = Completion::new(Arc::clone(&grant.outbox) as Arc<dyn Complete>, number);
        match work {
            Ok(work) => {
                node.frontend.enqueue(work, Origin::Forwarded(Arc::clone(&forwarding), ticket), completion, false)
            }
            Err(error) => completion.complete(Err(error)),
        }
    }
    node.frontend.queue.wake();
    let responder = Responder { forwarding, are_harmless, _forwarded: forwarded };
    Ok(futures::stream::unfold(Some(responder), |responder| async { Some(responder?.respond().await) }))
}

/// Decodes the requests of one message.
pub(super) async fn decode(
    texts: Vec<Box<RawValue>>,
    attachments: Arc<Mutex<Attachments>>,
    programs: Arc<dyn Programs>,
) -> serde_json::Result<Vec<kvs_engine::Result<Work>>> {
    let is_slow = texts.iter().any(|text| work::is_slow_to_decode(text));
    let decode_all =
        move || texts.iter().map(|text| work::decode(text, &mut attachments.locked(), &*programs)).collect();
    if is_slow { platform::compute(decode_all).await } else { decode_all() }
}

/// Brings the records of some requests from the disk into memory.
pub(super) async fn read_from_disk(node: &Node, requests: Vec<&Work>) {
    let read = node.frontend.store.get().disk_read_for(&mut requests.into_iter().filter_map(Work::keys).flatten());
    if let Some(read) = read {
        platform::compute(move || read.run()).await;
    }
}

/// Produces the responses to one message.
struct Responder {
    forwarding: Arc<Forwarding>,
    /// For each request without a response, whether it can have no effect.
    are_harmless: Vec<bool>,
    _forwarded: Arc<()>,
}

impl Responder {
    /// The next response, and the responder if more responses follow.
    async fn respond(mut self) -> (Response, Option<Self>) {
        let results = self.forwarding.outbox.take(self.are_harmless.len()).await;
        let has_no_effect = (self.are_harmless.drain(..results.len()).zip(&results))
            .all(|(is_harmless, result)| is_harmless || *result == WireResult::NoLeader);
        if !self.are_harmless.is_empty() {
            return (Response::Part(results), Some(self));
        }
        let is_refused = has_no_effect && self.forwarding.is_too_late.load(Ordering::Acquire);
        (if is_refused { Response::Refused(NOT_LEADER.to_owned()) } else { Response::Submit(results) }, None)
    }
}

impl Drop for Responder {
    fn drop(&mut self) {
        // Results remain only if the connection has broken.
        if !self.are_harmless.is_empty() {
            self.forwarding.outbox.end();
        }
    }
}
