//! Defines who sends a simulated request. A follower chooses the way of a read by the other requests of its sender.

use std::sync::{Arc, Mutex};

use kvs_engine::lanes::Lane;
use kvs_engine::{Complete, Completion, Outcome, Result};
use tokio::sync::oneshot;

use crate::base::lock::Lock as _;

pub(crate) enum Sender {
    /// The member itself, whose requests have no lane.
    Member,
    /// A client without other requests.
    Client,
    /// A client that sends further requests before it has the results.
    Pipeline(Arc<Lane>),
}

struct Reply {
    lane: Option<Arc<Lane>>,
    result: Mutex<Option<oneshot::Sender<Result<Outcome>>>>,
}

impl Sender {
    /// The completion of one request, and its result.
    pub(crate) fn completion(&self) -> (Completion, oneshot::Receiver<Result<Outcome>>) {
        let lane = match self {
            Self::Member => None,
            Self::Client => Some(Arc::default()),
            Self::Pipeline(lane) => Some(Arc::clone(lane)),
        };
        let (result, received) = oneshot::channel();
        (Completion::new(Arc::new(Reply { lane, result: Mutex::new(Some(result)) }), 0), received)
    }
}

impl Complete for Reply {
    fn complete(&self, _: u64, result: Result<Outcome>) {
        // The send fails if the client has given up.
        let _ = self.result.locked().take().expect("a request has one result").send(result);
    }

    fn lane(&self) -> Option<&Lane> {
        self.lane.as_deref()
    }
}
