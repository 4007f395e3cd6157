//! Gives the Redis commands that need no draft access to their connection and to the server.

use std::cell::Cell;
use std::sync::Arc;

use kvs_commands::{Channels, Client, Host, KeyPage, Rights, Scripts, Section, SlowEntry, WatchedKey, wire_error};
use kvs_engine::database::DatabaseStats;
use kvs_engine::stamps::NO_STAMP;
use kvs_engine::{Backend, Completion, Listing};
use kvs_protocol::{Token, WireError};

use super::all_keys::AllKeys;
use super::flush_waits::WaitSlot;
use super::monitors::Monitors;
use super::redis_info;
use super::server_info::ServerInfo;
use crate::access::Session;
use crate::diagnostics::slowlog::SlowLog;
use crate::responses::ResponseQueue;
use crate::responses::reply::Reply;
use crate::waiting::Waiting;

/// The server, as one connection sees it.
pub(super) struct ConnectionHost<'a> {
    pub(super) store: &'a dyn Backend,
    pub(super) all_keys: &'a AllKeys,
    pub(super) server_info: &'a ServerInfo,
    pub(super) scripts: &'a Scripts,
    pub(super) slow_log: &'a SlowLog,
    pub(super) waiting: &'a Waiting,
    pub(super) monitors: &'a Arc<Monitors>,
    pub(super) session: &'a Session,
    pub(super) rights: &'a Rights,
    pub(super) client: &'a Client,
    pub(super) responses: &'a Arc<ResponseQueue>,
    /// The number of the running request, if it may [reply later](Host::defer), and has not chosen to.
    pub(super) deferrable: Cell<Option<u64>>,
    pub(super) flush_wait: WaitSlot,
}

impl ConnectionHost<'_> {
    /// Messages and invalidations can arrive before the client's next command.
    fn pass_login_to_client(&self) {
        self.client.set_rights(&self.session.rights());
        self.client.set_token_name(self.session.token_name());
    }
}

impl Host for ConnectionHost<'_> {
    fn client(&self) -> &Client {
        self.client
    }

    fn rights(&self) -> &Rights {
        self.rights
    }

    fn authenticate(&self, token: &Token) -> Result<(), WireError> {
        self.session.authenticate(token)?;
        self.pass_login_to_client();
        Ok(())
    }

    fn log_out(&self) {
        self.session.log_out();
        self.pass_login_to_client();
    }

    fn only_reads(&self) -> bool {
        self.session.only_reads()
    }

    fn watch(&self, key: &[u8]) -> Result<(), WireError> {
        let stamp = self.store.feed().map_or(NO_STAMP, |feed| feed.write_rules.watch(key));
        let version = self.store.version(key).map_err(|error| wire_error(&error))?;
        self.responses
            .watched
            .add(WatchedKey { key: key.to_vec(), version, stamp }, &self.waiting.clients.registrations)
    }

    fn unwatch(&self) {
        self.responses.watched.clear();
    }

    fn channels(&self) -> &Arc<Channels> {
        &self.waiting.channels
    }

    fn monitor(&self) {
        let number = self.deferrable.take().expect("a transaction can't contain MONITOR");
        let responses = Arc::clone(self.responses);
        let begin = move |monitor| responses.finish(number, Reply::Monitor(Box::new(monitor)));
        self.monitors.add(self.session.runtime(), Box::new(begin));
    }

    fn unblock(&self, number: u64, with_error: bool) -> bool {
        self.waiting.waiters.unblock(number, with_error)
    }

    fn scan(&self, database: u8, prefix: &[u8], cursor: u64, count: usize) -> Result<KeyPage, WireError> {
        self.all_keys.numbered_page(database, prefix, cursor, count, self.rights)
    }

    fn visit_keys(&self, database: u8, visit: &mut dyn FnMut(Vec<u8>) -> bool) -> Result<(), WireError> {
        self.all_keys.visit(database, self.rights, visit)
    }

    fn list_at_once(&self, listing: Listing<'_>) -> Result<Option<Vec<Vec<u8>>>, WireError> {
        self.all_keys.list_at_once(listing, self.rights)
    }

    fn reply_memory_bytes(&self) -> usize {
        self.scripts.program_limits().result_bytes
    }

    fn count(&self, database: u8) -> Result<u64, WireError> {
        self.all_keys.count(database, &self.flush_wait)
    }

    fn flush(&self, database: Option<u8>) -> Result<(), WireError> {
        self.all_keys.remove(database, b"", &self.responses.peer(self.session.token_name()), &self.flush_wait)
    }

    fn info(&self) -> Vec<Section> {
        let (stats, waiting) = (self.store.stats(), self.waiting.figures());
        redis_info::sections(self.server_info, Some(&stats), self.scripts, waiting, self.client.server_port())
    }

    fn databases(&self, may_block: bool) -> Result<Option<Vec<DatabaseStats>>, WireError> {
        if may_block {
            self.all_keys.current_stats(&self.flush_wait).map(Some)
        } else {
            Ok(self.store.database_stats())
        }
    }

    fn slow_requests(&self) -> Vec<SlowEntry> {
        self.slow_log.entries().into_iter().map(|(entry, _)| entry).collect()
    }

    fn slow_requests_with_clients(&self) -> Vec<(SlowEntry, [String; 2])> {
        self.slow_log.entries()
    }

    fn token_name_of_slow_request(&self, number: u64) -> Option<Arc<str>> {
        self.slow_log.token_name_of(number)
    }

    fn clear_slow_requests(&self) {
        self.slow_log.clear();
        self.scripts.long_runs.clear();
    }

    fn is_durable(&self) -> bool {
        self.server_info.is_durable
    }

    fn defer(&self) -> Option<Completion> {
        Some(self.responses.completion(self.deferrable.take()?))
    }

    fn replicas(&self) -> u64 {
        self.server_info.group().replicas()
    }
}
