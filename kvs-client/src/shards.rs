//! Works on a store with several shards. `map` reads the map of the shards, and opens a session with each.

mod map;

pub(crate) use map::{session_of, status};
