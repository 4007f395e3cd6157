//! The request `watch` and its responses. A watch streams the durable changes of the keys under a prefix, each with a
//! position from which a client can resume.
//!
//! A watch takes over its connection, so its lines are no [`Response`](crate::Response)s.

pub use crate::response::watch::WatchLine;

/// The longest time between two lines of a watch. If nothing changes, the server repeats the position.
pub const HEARTBEAT: std::time::Duration = std::time::Duration::from_secs(5);

/// A request for the changes of the keys that begin with a prefix.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Watch {
    /// The beginning of the watched keys; empty for all keys.
    pub prefix: Vec<u8>,
    /// The last position that the client has received; `None` to begin with the next change.
    pub after: Option<String>,
}
