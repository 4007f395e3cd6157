//! Defines `Programs`, through which a member forwards [programs](Program) whose types this crate does not know.

use std::sync::Arc;

use kvs_engine::{Program, own_programs};
use kvs_protocol::forwarded::ClientContext;
use serde_json::value::RawValue;

/// Long texts that many programs share, such as scripts, each with a name that no other text has.
pub type Attached = Vec<(String, Arc<[u8]>)>;

/// The programs of one kind of server.
pub trait Programs: Send + Sync {
    /// The form in which a program goes to the leader. Passes each of its [shared texts](Attached) to `attach`.
    fn encode(&self, program: &dyn Program, attach: &mut dyn FnMut(&str, &[u8])) -> (Box<RawValue>, ClientContext);

    /// The inverse of [`encode`](Self::encode), on the leader.
    ///
    /// # Errors
    /// Why the text is no program.
    fn decode(&self, json: &RawValue, context: ClientContext, attached: Attached) -> Result<Box<dyn Program>, String>;

    /// Whether the result of a program may depend on the subscribers of the group.
    fn counts_subscribers(&self, program: &dyn Program) -> bool;
}

/// The programs of a member that accepts only operations from the others.
pub struct NoPrograms;

impl Programs for NoPrograms {
    fn encode(&self, program: &dyn Program, _: &mut dyn FnMut(&str, &[u8])) -> (Box<RawValue>, ClientContext) {
        (own_programs::to_json(program).unwrap_or_default(), ClientContext::default())
    }

    fn decode(&self, _: &RawValue, _: ClientContext, _: Attached) -> Result<Box<dyn Program>, String> {
        Err("this member runs only operations".to_owned())
    }

    fn counts_subscribers(&self, _: &dyn Program) -> bool {
        false
    }
}
