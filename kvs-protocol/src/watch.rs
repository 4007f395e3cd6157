//! The request `watch` and its responses. A watch streams the durable changes of the keys under a prefix, each with a
//! position from which a client can resume.
//!
//! A watch takes over its connection, so it is separate from [`Request`](crate::Request) and
//! [`Response`](crate::Response).

pub use crate::request::watch::Watch;
pub use crate::response::watch::WatchLine;

/// The longest time between two lines of a watch. If nothing changes, the server repeats the position.
pub const HEARTBEAT: std::time::Duration = std::time::Duration::from_secs(5);
