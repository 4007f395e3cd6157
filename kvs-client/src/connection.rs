//! Reaches a store. A request passes through these modules, in order:
//! * `shards` chooses the server of each request, if the store has several shards.
//! * `session` holds one connection at a time, and retries requests.
//! * `stream` sends requests and receives responses, and `redis` does so in Redis' protocol. Both use TCP, or a pod's port
//!   that `store` forwards through `api_server`.

pub(crate) mod address;
#[cfg(feature = "kubernetes")]
pub(crate) mod api_server;
pub(crate) mod databases;
pub(crate) mod idempotency;
pub(crate) mod redis;
pub(crate) mod release;
pub(crate) mod retry;
pub(crate) mod scan;
pub(crate) mod security;
pub(crate) mod session;
pub(crate) mod shards;
pub(crate) mod store;
pub(crate) mod stream;
