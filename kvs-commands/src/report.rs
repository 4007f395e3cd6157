//! Defines `Report`, from which `INFO` describes a server. A transaction or a script may run on another member than that
//! of its connection, so it gets the report from a [`Reporter`] of the server that runs it.

use std::sync::Arc;

use kvs_engine::database::DatabaseStats;

use crate::clients::Clients;
use crate::host::Section;

/// The state of a server, apart from its keys.
pub struct Report {
    /// See [`Host::info`](crate::Host::info).
    pub sections: Vec<Section>,
    /// The connections, which count their commands.
    pub clients: Arc<Clients>,
}

/// The server, as a request sees it while it holds the locks of all keys.
pub trait Reporter: Send + Sync {
    /// `None` once the server has stopped. Only an engine that `has_index` can report its own figures under these locks.
    fn report(&self, has_index: bool) -> Option<Report>;
    /// The statistics of the databases, without the running request. The engine must have an index.
    fn databases(&self) -> Vec<DatabaseStats>;
}
