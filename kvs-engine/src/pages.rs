//! The stored form of collections: their heads, their pages and their journals, and the cache of these.

pub mod head;
pub(crate) mod journal;
pub(crate) mod node_cache;
