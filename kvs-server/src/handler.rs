//! Defines `Handler`, which runs each client request by converting it to an operation of the engine. All client
//! requests pass through this module.
//!
//! Invariants:
//! * `access` authorizes a request before any part of it runs;
//! * [slow](Handler::is_slow) requests, such as `scan` and `clear`, run on threads that the `Handler` starts for them,
//!   so that they do not block the threads that serve clients.

mod all_keys;
mod backup_stream;
mod clear_lock;
mod cursors;
pub(crate) mod operations;
pub(crate) mod server_info;
pub(crate) mod write_coalescer;

use std::sync::Arc;
use std::time::Instant;

use kvs_engine::limits::DEFAULT_PAGE_KEYS;
use kvs_engine::{Action, Cursor, Operation, Scan};
use kvs_protocol::limits::MAX_PAGE_BYTES;
use kvs_protocol::{Answer, Entry, ErrorCode, Page, Verb, VerbName, WireError};
use tokio::sync::Semaphore;

use crate::access::Session;
use crate::diagnostics::slowlog::SlowLog;
use crate::limits::{MAX_BACKUPS, NUMBERED_PAGE_BYTES, SLOW_QUEUE_JOBS, SLOW_THREADS};
use crate::memory::too_many_bytes;
use crate::pool::{Pool as _, PoolError, PoolOptions, SharedQueuePool};
use crate::responses::ResponseQueue;
use crate::responses::reply::Reply;
use crate::store::Store;

use clear_lock::ClearLock;
use cursors::Cursors;
use server_info::ServerInfo;

/// Maximum number of requests whose keys are prefetched together.
pub(crate) const PREFETCHED_REQUESTS: usize = 32;

/// Passes requests to the engine.
pub(crate) struct Handler {
    store: Arc<dyn Store>,
    server_info: ServerInfo,
    cursors: Cursors,
    /// Limits the number of backups that are streamed at the same time.
    backups: Arc<Semaphore>,
    clear_lock: ClearLock,
    slow_log: SlowLog,
    /// The threads for slow requests; see `is_slow`.
    slow: SharedQueuePool,
    is_replicated: bool,
}

impl Handler {
    /// A handler for the requests to this store.
    ///
    /// # Errors
    /// Every [`PoolError`].
    pub(crate) fn new(store: Arc<dyn Store>, server_info: ServerInfo, is_replicated: bool) -> Result<Self, PoolError> {
        let options = PoolOptions { queue_jobs: SLOW_QUEUE_JOBS, ..PoolOptions::new(SLOW_THREADS) };
        let slow = SharedQueuePool::with_options(options)?;
        Ok(Self {
            store,
            server_info,
            cursors: Cursors::default(),
            backups: Arc::new(Semaphore::new(MAX_BACKUPS)),
            clear_lock: ClearLock::default(),
            slow_log: SlowLog::default(),
            slow,
            is_replicated,
        })
    }

    /// The latest slow requests.
    pub(crate) const fn slow_log(&self) -> &SlowLog {
        &self.slow_log
    }

    /// Prefetches the keys of the next requests in one batch. Skips a single key, which gains nothing from prefetching.
    pub(crate) fn prefetch<'a>(&self, requests: impl Iterator<Item = &'a Verb>) {
        let (keys, count) = key_batch(requests.filter_map(key_of));
        if count > 1 {
            self.store.prefetch(&keys[..count]);
        }
    }

    /// Reads values that are already durable, for authorized sessions; see
    /// [`KvsEngine::show_values`](kvs_engine::KvsEngine::show_values).
    pub(crate) fn show_values(&self, keys: &[&[u8]], session: &Session, show: &mut dyn FnMut(Option<&[u8]>) -> bool) {
        if !session.permits(VerbName::Get) {
            return;
        }
        self.commit_if_due(Instant::now);
        self.store.show_values(keys, &mut |value| {
            // The permission is checked for each value, because the token can be revoked while another value is read
            // from the disk.
            let continues = session.permits(VerbName::Get) && show(value);
            self.commit_if_due(Instant::now);
            continues
        });
    }

    /// Whether a request may block its thread for long: it scans or clears the store, or waits for the Raft leader.
    pub(crate) const fn is_slow(&self, verb: &Verb) -> bool {
        let needs_leader = self.is_replicated && matches!(verb, Verb::Watch { .. });
        let is_clear = matches!(verb, Verb::Clear { .. } | Verb::ClearMatching { .. });
        needs_leader || is_clear || matches!(verb, Verb::Scan { .. } | Verb::Count | Verb::Keys { .. })
    }

    /// Runs a job on one of the threads for slow requests. If their queue is full, the job is dropped.
    pub(crate) fn spawn_slow(&self, job: impl FnOnce() + Send + 'static) {
        let _ = self.slow.spawn(job);
    }

    /// Runs one request, if the session has the permission. `responses` gets the reply at once, or when the write is
    /// durable.
    pub(crate) fn handle(&self, verb: Verb, number: u64, session: &Session, responses: &Arc<ResponseQueue>) {
        if let Err(refusal) = session.authorize_request(&verb) {
            if matches!(verb, Verb::Transaction { .. }) {
                responses.watched.take();
            }
            return responses.finish(number, Reply::Refused(refusal));
        }
        // Reserve memory before reading the value, because it is too late to refuse the request afterwards. The engine
        // may hold the value until a commit, and a `take` has already removed the key by then.
        if reads_value(&verb) {
            let bytes = self.result_bytes_at_most(&verb);
            // `exists` and `length` hold the value only briefly, so they run even without a reservation.
            let is_sent = !matches!(verb, Verb::Exists { .. } | Verb::Length { .. });
            if bytes > 0 && !responses.reserve(number, bytes) && is_sent {
                return responses.finish(number, Reply::Refused(too_many_bytes()));
            }
        }
        let finish = |reply| responses.finish(number, reply);
        let operation = match verb {
            Verb::Ping => return finish(Reply::Direct(Answer::Bytes(b"pong".to_vec()))),
            Verb::Auth { token } => {
                let responses = Arc::clone(responses);
                return session.authenticate(&token, move |result| {
                    let done = |()| Reply::Direct(Answer::Null);
                    responses.finish(number, result.map_or_else(Reply::Refused, done));
                });
            }
            Verb::Scan { prefix, cursor, limit, values, numbered } => {
                return finish(Reply::direct(self.scan(prefix, cursor.as_deref(), limit, values, numbered)));
            }
            Verb::Count => {
                let number = |count| Answer::Number(i64::try_from(count).unwrap_or(i64::MAX));
                return finish(Reply::direct(self.store.count().map(number)));
            }
            Verb::Clear { prefix } => {
                return finish(self.clear(|store| all_keys::clear(store, prefix).map(|()| Answer::Null)));
            }
            Verb::ClearMatching { pattern } => {
                return finish(self.clear(|store| all_keys::clear_matching(store, &pattern).map(Answer::Number)));
            }
            Verb::Keys { pattern } => return finish(all_keys::keys(&*self.store, &pattern)),
            Verb::Watch { keys } => return finish(self.watch(keys, responses)),
            Verb::Unwatch => {
                responses.watched.take();
                return finish(Reply::Direct(Answer::Null));
            }
            Verb::Info { section } => {
                return finish(self.server_info.info(section.as_deref(), &*self.store, &self.slow_log));
            }
            Verb::Backup => {
                let parts = backup_stream::begin(&self.store, &self.backups);
                return finish(parts.map_or_else(Reply::Refused, Reply::Backup));
            }
            Verb::Transaction { conditions, verbs, watched: is_exec } => {
                let watched = if is_exec { responses.watched.take() } else { Vec::new() };
                // `EXEC` runs all commands even if one of them fails, whereas a script stops at the first error.
                operations::transaction(watched, conditions, verbs, !is_exec)
            }
            verb => operations::operation(verb),
        };
        let Some(operation) = operation else {
            let message = "this request is not possible in a transaction";
            return finish(Reply::Refused(WireError::new(ErrorCode::InvalidRequest, message)));
        };
        let completion = responses.completion(number);
        match operation {
            Operation::Get { .. } | Operation::Update { action: Action::ReadExpiry, .. } => {
                self.store.submit(operation, completion);
            }
            _ => write_coalescer::enqueue(&*self.store, operation, completion),
        }
    }

    /// Requests a commit of the writes of this thread.
    pub(crate) fn commit(&self) {
        write_coalescer::commit(&*self.store);
    }

    /// Requests a commit if the oldest uncommitted write of this thread has waited long enough.
    pub(crate) fn commit_if_due(&self, now: impl FnOnce() -> Instant) {
        write_coalescer::commit_if_due(&*self.store, now);
    }

    /// An upper bound for the size of the values in the result, in bytes.
    fn result_bytes_at_most(&self, verb: &Verb) -> usize {
        match verb {
            Verb::Transaction { verbs, .. } => {
                verbs.iter().filter(|verb| reads_value(verb)).map(|verb| self.result_bytes_at_most(verb)).sum()
            }
            verb => key_of(verb).map_or(0, |key| self.store.value_bytes_at_most(key)),
        }
    }

    /// Watches keys: the connection's next transaction fails if one of them has changed.
    fn watch(&self, keys: Vec<Vec<u8>>, responses: &ResponseQueue) -> Reply {
        for key in keys {
            let watched = match self.store.version(&key) {
                Ok(version) => responses.watched.add(key, version),
                Err(error) => return Reply::Engine(Err(error)),
            };
            if let Err(refusal) = watched {
                return Reply::Refused(refusal);
            }
        }
        Reply::Direct(Answer::Null)
    }

    /// Runs a request that removes many keys. Releases the `ClearLock` before the response is sent, so that the client
    /// may then send the next `clear`.
    fn clear(&self, clear: impl FnOnce(&dyn Store) -> kvs_engine::Result<Answer>) -> Reply {
        let Some(_guard) = self.clear_lock.acquire() else {
            let message = "another clear request is in progress; try again later";
            return Reply::Refused(WireError::new(ErrorCode::Busy, message));
        };
        Reply::direct(clear(&*self.store))
    }

    /// Reads one page of a scan. If `numbered` is set, the cursors are numbers, as Redis clients expect.
    fn scan(
        &self,
        prefix: Vec<u8>,
        cursor: Option<&str>,
        limit: Option<u32>,
        values: bool,
        numbered: bool,
    ) -> kvs_engine::Result<Answer> {
        let after = cursor.map(|text| if numbered { self.cursors.parse(text) } else { text.parse() }).transpose()?;
        let max_keys = limit.map_or(DEFAULT_PAGE_KEYS, |limit| usize::try_from(limit).unwrap_or(usize::MAX));
        let max_bytes = if numbered { NUMBERED_PAGE_BYTES } else { MAX_PAGE_BYTES };
        let page = self.store.scan(&Scan { prefix, after, max_keys, max_bytes, values })?;
        let entry = |kvs_engine::Entry { key, value, expires_at }| Entry { key, value, expires_at_ms: expires_at };
        let text = |next: Cursor| if numbered { self.cursors.number_of(next).to_string() } else { next.to_string() };
        Ok(Answer::Page(Page { entries: page.entries.into_iter().map(entry).collect(), cursor: page.next.map(text) }))
    }
}

/// Collects up to [`PREFETCHED_REQUESTS`] keys without an allocation. Returns the keys and their number.
pub(crate) fn key_batch<'a>(keys: impl Iterator<Item = &'a [u8]>) -> ([&'a [u8]; PREFETCHED_REQUESTS], usize) {
    let (mut batch, mut count) = ([&[][..]; PREFETCHED_REQUESTS], 0);
    for (slot, key) in batch.iter_mut().zip(keys) {
        *slot = key;
        count += 1;
    }
    (batch, count)
}

/// Whether the engine returns a stored value for this request.
const fn reads_value(verb: &Verb) -> bool {
    match verb {
        Verb::Get { .. } | Verb::Exists { .. } | Verb::Length { .. } | Verb::Take { .. } => true,
        Verb::Transaction { .. } => true,
        Verb::SetIf { old, .. } => *old,
        _ => false,
    }
}

/// The key of a single-key request; `None` for other requests.
fn key_of(verb: &Verb) -> Option<&[u8]> {
    match verb {
        Verb::Get { key }
        | Verb::Exists { key }
        | Verb::Length { key }
        | Verb::Take { key }
        | Verb::Remove { key }
        | Verb::Set { key, .. }
        | Verb::SetIf { key, .. } => Some(key),
        Verb::Update(update) => Some(&update.key),
        _ => None,
    }
}
