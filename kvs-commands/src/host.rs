//! Defines `Host`, through which a command reaches its connection and its server. Commands that concern all keys use it
//! too, because they may take long, and a draft would keep other requests waiting.

use std::sync::Arc;

use kvs_engine::database::DatabaseStats;
use kvs_engine::{Completion, Kind, Listing};
use kvs_protocol::{Token, WireError};

use crate::channels::Channels;
use crate::clients::Client;
use crate::rights::Rights;

/// A section of `INFO`: its name in lower case, and its fields.
pub type Section = (&'static str, Vec<(String, String)>);

/// Some keys with their types, and the cursor of the next page.
pub type KeyPage = (Vec<(Vec<u8>, Kind)>, u64);

/// A request in the slow log, which stores no keys and no values.
#[derive(Debug, Clone)]
pub struct SlowEntry {
    /// The number of the entry since the server started.
    pub number: u64,
    /// When the request ended, in seconds since 1970.
    pub at_s: u64,
    /// The duration of the request, in microseconds.
    pub took_us: u64,
    /// The name of the command, or the label of a request in JSON.
    pub operation: &'static str,
}

/// The server, as one connection sees it.
///
/// # Errors
/// Each error goes to the client.
pub trait Host {
    /// The connection.
    fn client(&self) -> &Client;
    /// The limits of the running request. [`scan`](Self::scan), [`visit_keys`](Self::visit_keys) and
    /// [`list_at_once`](Self::list_at_once) leave out the keys that they forbid.
    fn rights(&self) -> &Rights;
    /// Gives the connection the role of a token.
    fn authenticate(&self, token: &Token) -> Result<(), WireError>;
    /// Takes the role of its token from the connection.
    fn log_out(&self);
    /// Whether the connection has the role `read`.
    fn only_reads(&self) -> bool {
        false
    }
    /// Makes the connection's next transaction fail if this stored key changes.
    fn watch(&self, key: &[u8]) -> Result<(), WireError>;
    /// Ends all watches of the connection.
    fn unwatch(&self);
    /// The subscriptions of all connections.
    fn channels(&self) -> &Arc<Channels>;
    /// Sends the requests of all clients to the connection. The running command replies when they are recorded.
    fn monitor(&self);
    /// Ends the wait of the connection with this number; returns whether it was blocked.
    fn unblock(&self, number: u64, with_error: bool) -> bool;
    /// One page of at most `count` keys with a prefix. The first and the last cursor are 0.
    fn scan(&self, database: u8, prefix: &[u8], cursor: u64, count: usize) -> Result<KeyPage, WireError>;
    /// Passes each key of a scan to `visit`, until `visit` returns `false`.
    fn visit_keys(&self, database: u8, visit: &mut dyn FnMut(Vec<u8>) -> bool) -> Result<(), WireError>;
    /// See [`Backend::list_at_once`](kvs_engine::Backend::list_at_once).
    fn list_at_once(&self, listing: Listing<'_>) -> Result<Option<Vec<Vec<u8>>>, WireError>;
    /// The memory that a reply may take before it is encoded, in bytes.
    fn reply_memory_bytes(&self) -> usize {
        usize::MAX
    }
    /// The number of keys in a database.
    fn count(&self, database: u8) -> Result<u64, WireError>;
    /// Removes the keys of a database; `None` stands for all databases.
    fn flush(&self, database: Option<u8>) -> Result<(), WireError>;
    /// The sections of `INFO`, except `keyspace`.
    fn info(&self) -> Vec<Section>;
    /// The statistics of the databases; `None` if they would take long and `may_block` is not set.
    fn databases(&self, may_block: bool) -> Result<Option<Vec<DatabaseStats>>, WireError>;
    /// The slow log, with the newest request first.
    fn slow_requests(&self) -> Vec<SlowEntry>;
    /// Like [`slow_requests`](Self::slow_requests), with the address and the name of each client.
    fn slow_requests_with_clients(&self) -> Vec<(SlowEntry, [String; 2])> {
        self.slow_requests().into_iter().map(|entry| (entry, Default::default())).collect()
    }
    /// The name of the token that has sent an entry of the slow log.
    fn token_name_of_slow_request(&self, _number: u64) -> Option<Arc<str>> {
        None
    }
    /// Empties the slow log.
    fn clear_slow_requests(&self);
    /// Whether a write is on a disk when it is acknowledged.
    fn is_durable(&self) -> bool {
        true
    }
    /// Lets the running command reply later, through the result; what its function returns is then ignored. `None`
    /// inside a transaction, where it must reply at once.
    fn defer(&self) -> Option<Completion> {
        None
    }
    /// How many further servers have every acknowledged write on their disks.
    fn replicas(&self) -> u64;
}
