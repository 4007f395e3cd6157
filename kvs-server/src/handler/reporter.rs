//! Gives `INFO` the state of this server inside a transaction or a script.
//!
//! Invariant: the request holds the locks of all keys, so nothing here waits for a write or for another member.

use std::sync::{Arc, Weak};

use kvs_commands::{Report, Reporter, Scripts};
use kvs_engine::Backend;
use kvs_engine::database::DatabaseStats;
use kvs_engine::feed::Feed;

use super::redis_info;
use super::server_info::ServerInfo;
use crate::waiting::Waiting;

/// The references are weak, because the scripts own the reporter, and the store of a member owns the scripts.
pub(super) struct ServerReporter {
    pub(super) store: Weak<dyn Backend>,
    pub(super) server_info: Weak<ServerInfo>,
    pub(super) scripts: Weak<Scripts>,
    pub(super) waiting: Weak<Waiting>,
    pub(super) feed: Weak<Feed>,
    /// The port for clients.
    pub(super) port: u16,
}

impl Reporter for ServerReporter {
    fn report(&self, has_index: bool) -> Option<Report> {
        let store = self.store.upgrade()?;
        let server_info = self.server_info.upgrade()?;
        let scripts = self.scripts.upgrade()?;
        let waiting = self.waiting.upgrade()?;

        let stats = has_index.then(|| store.stats());
        let mut sections =
            redis_info::sections(&server_info, stats.as_ref(), &scripts, waiting.figures(), Some(self.port));
        sections.extend(self.feed.upgrade().map(|feed| redis_info::writes(feed.write_rules.counts())));
        Some(Report { sections, clients: Arc::clone(&waiting.clients) })
    }

    fn databases(&self) -> Vec<DatabaseStats> {
        self.store.upgrade().and_then(|store| store.database_stats()).unwrap_or_default()
    }
}
