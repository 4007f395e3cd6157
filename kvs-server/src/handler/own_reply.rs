//! Completes a command with a reply that this member has computed, in place of the leader's.

use std::sync::Arc;

use kvs_engine::lanes::Lane;
use kvs_engine::{Complete, Completion, Outcome, Result};

use crate::responses::ResponseQueue;

struct OwnReply {
    responses: Arc<ResponseQueue>,
    reply: Outcome,
}

/// Returns a completion that passes on `reply` if the command succeeds.
pub(super) fn with_reply(responses: &Arc<ResponseQueue>, number: u64, reply: Outcome) -> Completion {
    Completion::new(Arc::new(OwnReply { responses: Arc::clone(responses), reply }), number)
}

impl Complete for OwnReply {
    fn complete(&self, number: u64, result: Result<Outcome>) {
        let replace = |outcome| if matches!(outcome, Outcome::Value(_)) { self.reply.clone() } else { outcome };
        self.responses.complete(number, result.map(replace));
    }

    fn lane(&self) -> Option<&Lane> {
        self.responses.lane()
    }

    fn has_memory(&self) -> bool {
        self.responses.has_memory()
    }
}
