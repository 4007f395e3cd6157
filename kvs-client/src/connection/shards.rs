//! Works on a store with several shards. `map` reads the map of the shards, and opens a session with each. `Router`
//! sends a request to the shard of its key, or to all shards.
//!
//! Invariant: the commands for keys learn about shards from a server's refusal. So in a store without shards, they
//! send no additional request and compute no slot.

mod map;
mod router;

pub(crate) use map::{session_of, status, status_of};
pub(crate) use router::{Layout, Router, needs_shard};
