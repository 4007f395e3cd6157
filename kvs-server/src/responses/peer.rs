//! Defines `Peer`, by which the logs name the client of a connection.

use std::net::SocketAddr;
use std::sync::Arc;

/// The client of a connection.
#[derive(Debug, Clone, Default)]
pub(crate) struct Peer {
    /// The number of the connection, which is also its id in `CLIENT LIST`.
    pub(crate) connection: u64,
    pub(crate) address: Option<SocketAddr>,
    /// The name from `CLIENT SETNAME`; empty if there is none.
    pub(crate) name: String,
    /// The name of the client's entry in the token file.
    pub(crate) token_name: Option<Arc<str>>,
}
