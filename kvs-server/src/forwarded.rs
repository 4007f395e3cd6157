//! `Forwarded` encodes the programs that a member sends to its leader, and decodes them there: the batches of clients,
//! and the engine's own programs.

use std::any::Any;
use std::sync::Arc;

use kvs_commands::{Batch, Channels, Scripts};
use kvs_engine::cache::Unexpiring;
use kvs_engine::{Program, own_programs};
use kvs_protocol::forwarded::ClientContext;
use kvs_raft::{Attached, Programs};
use serde_json::value::RawValue;

pub(crate) struct Forwarded {
    pub(crate) scripts: Arc<Scripts>,
    pub(crate) channels: Arc<Channels>,
    pub(crate) unexpiring: Unexpiring,
}

impl Programs for Forwarded {
    fn encode(&self, program: &dyn Program, attach: &mut dyn FnMut(&str, &[u8])) -> (Box<RawValue>, ClientContext) {
        let Some(batch) = as_batch(program) else {
            // The leader refuses any other program as unreadable.
            return (own_programs::to_json(program).unwrap_or_default(), ClientContext::default());
        };
        batch.attached_scripts().for_each(|(digest, source)| attach(digest, source));
        (batch.to_json(), batch.context())
    }

    fn decode(&self, json: &RawValue, context: ClientContext, attached: Attached) -> Result<Box<dyn Program>, String> {
        match Batch::from_json(json, Arc::clone(&self.scripts)) {
            Ok(batch) => Ok(Box::new(batch.with_context(context, attached).with_channels(&self.channels))),
            Err(error) => own_programs::from_json(json, &self.unexpiring).ok_or(error),
        }
    }

    fn counts_subscribers(&self, program: &dyn Program) -> bool {
        as_batch(program).is_some_and(Batch::counts_subscribers)
    }
}

fn as_batch(program: &dyn Program) -> Option<&Batch> {
    (program as &dyn Any).downcast_ref()
}
