//! Defines `Handler`, which runs each client request. A request about keys goes to the engine, as an operation or as a
//! batch of commands. The handler answers the others itself. All client requests pass through this module.
//!
//! Invariants:
//! * `access` authorizes a request before any part of it runs: in [`Handler::handle`], `runs`, `maintenance`, or
//!   in `connection::fast_path` and its `read_run`;
//! * [slow](Handler::is_slow) requests, such as `scan` and `clear`, run on threads that the `Handler` starts for them,
//!   so that they do not block the threads that serve clients.

mod admission;
mod all_keys;
mod backup_stream;
mod compaction;
mod cursors;
mod deployment;
mod disk_queue;
mod disk_reads;
pub(crate) mod flush_waits;
pub(crate) mod group_log;
mod host;
pub(crate) mod key_types;
mod maintenance;
mod members;
mod monitors;
mod own_batch;
mod redis_info;
mod reporter;
mod runs;
pub(crate) mod server_info;
mod watch_versions;
pub(crate) mod write_coalescer;
mod writes;

use std::borrow::Cow;
use std::cell::Cell;
use std::sync::Arc;
use std::time::Instant;

use kvs_commands::json::operation_of;
use kvs_commands::{
    Batch, Channels, Client, Clients, CommandId, ReadCommand, Registration, Request, Rights, Scripts, Value, to_outcome,
};
use kvs_engine::database::stored_key;
use kvs_engine::{Backend, Completion, PlainSet, Run, Start, Work};
use kvs_protocol::forwarded::{Attempt, AttemptCause};
use kvs_protocol::watch::Watch;
use kvs_protocol::{Answer, ErrorCode, LOADS_SECTION, Verb, WireError, slow};
use serde_json::json;
use tokio::sync::Semaphore;

use crate::access::Session;
use crate::audit::{self, Refusals};
use crate::diagnostics::slowlog::SlowLog;
use crate::limits::{MAX_BACKUPS, SLOW_QUEUE_JOBS, SLOW_THREADS, TURN_BYTES};
use crate::memory::too_many_bytes;
use crate::pool::{Pool as _, PoolError, PoolOptions, SharedQueuePool};
use crate::responses::ResponseQueue;
use crate::responses::pending::WaitingRequests;
use crate::responses::reply::{Reply, internal_error};
use crate::waiting::Waiting;
use crate::waiting::watcher::{Viewer, Watcher};
use admission::Admission;
use all_keys::AllKeys;
use compaction::Compaction;
use deployment::Deployment;
use disk_reads::DiskReads;
use flush_waits::{FlushWait, Postponed, Sequel, SweepState, WaitSlot};
use group_log::GroupLog;
use host::ConnectionHost;
use key_types::KeyTypes;
use members::{Members, Question};
use monitors::Monitors;
use reporter::ServerReporter;
use server_info::ServerInfo;
use writes::Writes;

/// Maximum number of requests whose keys are prefetched together.
pub(crate) const PREFETCHED_REQUESTS: usize = 32;

/// Passes requests to the engine.
pub(crate) struct Handler {
    store: Arc<dyn Backend>,
    server_info: Arc<ServerInfo>,
    all_keys: AllKeys,
    pub(crate) sweep_state: SweepState,
    scripts: Arc<Scripts>,
    waiting: Arc<Waiting>,
    key_types: KeyTypes,
    /// Limits the number of backups that are streamed at the same time.
    backups: Arc<Semaphore>,
    /// `None` without replication.
    group_log: Option<GroupLog>,
    slow_log: Arc<SlowLog>,
    members: Arc<Members>,
    monitors: Arc<Monitors>,
    pub(crate) refusals: Refusals,
    /// The threads for slow requests; see `is_slow`.
    slow: SharedQueuePool,
    pub(crate) disk: DiskReads,
    pub(crate) deployment: Deployment,
    pub(crate) writes: Writes,
}

/// What becomes of a request.
enum Next {
    /// The handler has answered it.
    Reply(Reply),
    /// The engine answers it.
    Submit(Run),
    /// The command has asked other members or has joined a burst, and gets its reply from there.
    Deferred,
    /// It waits for a flush.
    Postpone(Box<Postponed>),
}

impl Next {
    /// Sends a reply, unless the request has noted a wait.
    fn unless_waiting(reply: Reply, request: Request, wait: &WaitSlot) -> Self {
        match wait.take() {
            Some(wait) => Self::Postpone(Box::new(Postponed { wait, request, reply: Some(reply) })),
            None => Self::Reply(reply),
        }
    }
}

impl Handler {
    /// A handler for the requests to this store.
    ///
    /// # Errors
    /// Every [`PoolError`].
    pub(crate) fn new(
        store: Arc<dyn Backend>,
        server_info: ServerInfo,
        scripts: Arc<Scripts>,
        channels: Arc<Channels>,
        is_replicated: bool,
    ) -> Result<Self, PoolError> {
        let options = PoolOptions { queue_jobs: SLOW_QUEUE_JOBS, ..PoolOptions::new(SLOW_THREADS) };
        let slow = SharedQueuePool::with_options(options)?;
        let group_log = server_info.read_log.clone().map(|read| GroupLog::new(&store, read));
        let clients = Clients::new(kvs_commands::names(), server_info.shards.clone());
        let slow_log = Arc::default();
        let copies = Arc::default();
        let members = Arc::new(Members {
            slow_log: Arc::clone(&slow_log),
            metrics: Arc::clone(&server_info.metrics),
            threads: server_info.threads,
            scripts: Arc::clone(&scripts),
            own_name: (server_info.replication)().map(|status| status.address),
            channels: Arc::clone(&channels),
            clients: Arc::clone(&clients),
            watches: store.feed().map(|feed| Arc::clone(&feed.watches)).unwrap_or_default(),
            compaction: Compaction::new(&store, server_info.data_dir.clone(), Arc::clone(&copies)),
        });
        let asked = Arc::clone(&members);
        let deployment = Deployment::new(is_replicated);
        let server_info = Arc::new(server_info);
        Ok(Self {
            monitors: Monitors::new(Arc::clone(&members), Arc::clone(&server_info)),
            members,
            refusals: Refusals::default(),
            all_keys: AllKeys::new(Arc::clone(&store), &server_info),
            sweep_state: SweepState::new(Ok(())),
            group_log,
            waiting: Waiting::new(
                store.feed(),
                channels,
                clients,
                Box::new(move |question| asked.answer_text(question)),
                server_info.metrics.engine.evicted_keys.clone(),
                server_info.metrics.engine.expired_fields.clone(),
                copies,
            ),
            key_types: KeyTypes::default(),
            deployment,
            writes: Writes::new(Arc::clone(&store), deployment),
            disk: DiskReads::new(Arc::clone(&store), Arc::clone(&scripts)),
            store,
            server_info,
            scripts,
            backups: Arc::new(Semaphore::new(MAX_BACKUPS)),
            slow_log,
            slow,
        })
    }

    /// Lets transactions and scripts call `INFO`. `port` is the port for clients.
    pub(crate) fn report_to_scripts(&self, port: u16) {
        self.scripts.set_reporter(ServerReporter {
            store: Arc::downgrade(&self.store),
            server_info: Arc::downgrade(&self.server_info),
            scripts: Arc::downgrade(&self.scripts),
            waiting: Arc::downgrade(&self.waiting),
            feed: self.store.feed().as_ref().map(Arc::downgrade).unwrap_or_default(),
            port,
        });
    }

    /// See [`Members::forget_departed_waiters`].
    pub(crate) async fn forget_departed_waiters(&self) {
        self.members.forget_departed_waiters(&self.server_info).await;
    }

    /// The latest slow requests.
    pub(crate) fn slow_log(&self) -> &SlowLog {
        &self.slow_log
    }

    /// The blocked clients, the subscribers and the watchers.
    pub(crate) fn waiting(&self) -> &Waiting {
        &self.waiting
    }

    pub(crate) fn server_info(&self) -> &ServerInfo {
        &self.server_info
    }

    /// `None` without replication.
    pub(crate) const fn group_log(&self) -> Option<&GroupLog> {
        self.group_log.as_ref()
    }

    /// Whether only the reserve of the disk is left.
    pub(crate) fn is_disk_full(&self) -> bool {
        self.store.is_full()
    }

    /// Adds the setting to the message of a refused write, if the cache could free space with another value of it.
    pub(crate) fn explain_refusal(&self, code: ErrorCode, message: &mut String) {
        if code == ErrorCode::NoSpace && self.store.is_eviction_blocked() {
            message.push_str("; the cache keeps its keys without an expiry unless cache.onlyExpiring is false");
        }
    }

    /// An estimate of the number of keys of each type. Blocks only briefly, even if the disk hangs.
    pub(crate) fn keys_by_type(&self) -> key_types::Counts {
        self.key_types.counts(&self.store, |job| self.spawn_slow(job))
    }

    /// Prefetches the keys of the next requests in one batch. Skips a single key, which gains nothing from prefetching.
    pub(crate) fn prefetch(&self, waiting: &WaitingRequests) {
        let keys = waiting.iter().take(PREFETCHED_REQUESTS).filter_map(|(_, work)| work.request()?.first_key());
        if waiting.len() > 1
            && let (keys, count @ 2..) = &key_batch(keys)
        {
            self.store.prefetch(&keys[..*count]);
        }
    }

    /// Like [`prefetch`](Self::prefetch), for the first of these keys.
    pub(crate) fn prefetch_keys(&self, keys: &[Cow<'_, [u8]>]) {
        if keys.len() > 1 {
            let (keys, count) = key_batch(keys.iter().map(|key| &**key));
            self.store.prefetch(&keys[..count]);
        }
    }

    /// Asks whether the reads that have arrived on a member may use [`show_values`](Self::show_values) and
    /// [`read_directly`](Self::read_directly).
    pub(crate) fn confirm(&self, confirmed: impl FnOnce(bool) + Send + 'static) {
        self.store.confirm(Box::new(confirmed));
    }

    /// Reads values that are already durable; see [`Backend::show_values`](kvs_engine::Backend::show_values). The
    /// caller authorizes the gets, and has them [confirmed](Self::confirm) on a member.
    pub(crate) fn show_values(&self, keys: &[&[u8]], show: &mut dyn FnMut(Option<&[u8]>) -> bool) {
        self.commit_if_due(Instant::now);
        self.store.show_values(keys, &mut |value| {
            let continues = show(value);
            // A round can't run here, inside of the engine.
            if write_coalescer::is_due(Instant::now) {
                self.store.kick();
            }
            continues
        });
    }

    /// The reply to a command of the client with this id; `None` if the command must run in a job, because it needs a
    /// cold page or a round, or fails. The caller authorizes it, and has it [confirmed](Self::confirm) on a member.
    pub(crate) fn read_directly(&self, command: &ReadCommand<'_>, client_id: u64) -> Option<Value> {
        if self.disk.needs_cold_page(command) {
            return None;
        }
        let mut reply = None;
        let holds = self.store.read_confirmed(command.keys, &mut |draft| {
            reply = command.run(draft, &self.scripts, client_id);
        });
        reply.filter(|_| holds)
    }

    /// Stores strings whose old records are probably in memory; see
    /// [`Backend::enqueue_sets`](kvs_engine::Backend::enqueue_sets). The caller authorizes the sets.
    pub(crate) fn enqueue_sets(&self, sets: &[PlainSet<'_>], completion_for: &mut dyn FnMut(usize) -> Completion) {
        if self.store.disk_read_for(&mut sets.iter().map(|set| set.key.into())).is_none() {
            self.writes.submit_sets(sets, completion_for);
        }
    }

    /// Whether a request may block its thread for long: it scans or clears the store, or waits for other members.
    pub(crate) fn is_slow(&self, request: &Request) -> bool {
        request.is_slow(self.deployment.forwards_requests)
            || matches!(request, Request::Verb(Verb::Info { section: Some(name) }, _) if question_for(name).is_some())
    }

    pub(crate) fn admission<'a>(&'a self, responses: &'a ResponseQueue) -> Admission<'a> {
        Admission { store: &*self.store, deployment: self.deployment, writes: &self.writes, responses }
    }

    /// An upper bound for the size of a key's value, in bytes.
    pub(crate) fn value_bytes(&self, key: &[u8]) -> usize {
        self.store.value_bytes_at_most(key)
    }

    /// Runs a job on one of the threads for slow requests. If their queue is full, the job is dropped.
    pub(crate) fn spawn_slow(&self, job: impl FnOnce() + Send + 'static) {
        let _ = self.slow.spawn(|| {
            job();
            kvs_memory::ACCOUNT.end_job();
        });
    }

    /// Runs one decoded request: checks its permission, puts it into the engine's terms, and submits it to the
    /// store. `responses` gets the reply at once, or when the write is durable. `sent_as` is `None` for a request in JSON.
    /// Only a [slow](Self::is_slow) request may be returned instead, for [`resume`](Self::resume).
    pub(crate) fn handle(
        &self,
        mut request: Request,
        sent_as: Option<CommandId>,
        number: u64,
        session: &Arc<Session>,
        responses: &Arc<ResponseQueue>,
    ) -> Option<Box<Postponed>> {
        if session.only_reads() {
            request.make_scripts_read_only();
        }
        let rights = match session.authorize(&request, sent_as) {
            Ok(rights) => rights,
            Err(refusal) => {
                if matches!(request, Request::Transaction(_)) {
                    responses.watched.clear();
                }
                responses.finish(number, Reply::Refused(refusal));
                return None;
            }
        };
        for command in request.administrative_commands() {
            let words = command.to_ascii_uppercase().replace('|', " ");
            audit::act(&responses.peer(session.token_name()), command, None, &format!("sends {words}"));
        }
        let start = self.writes.start_of(&request);
        let next = match request {
            Request::Verb(verb, database) => {
                self.prepare_verb(verb, database, start, &rights, number, session, responses)
            }
            request => self.prepare_command(request, start, rights, number, session, responses),
        };
        match next {
            Next::Submit(run) => self.writes.submit(run),
            Next::Reply(reply) if reply.is_wrong_token() => {
                self.refusals.wrong_token(&responses.peer(session.token_name()));
                let responses = Arc::clone(responses);
                session.delay(move || responses.finish(number, reply));
            }
            Next::Reply(reply) => responses.finish(number, reply),
            Next::Deferred => {}
            Next::Postpone(postponed) => return Some(postponed),
        }
        None
    }

    /// The flushes that a transaction should wait for before it runs.
    #[inline]
    pub(crate) fn wait_before(&self, request: &Request) -> Option<FlushWait> {
        self.all_keys.wait_before(request)
    }

    /// Waits until a postponed request can go on. `since` is when it was first postponed.
    pub(crate) async fn resume(&self, postponed: Postponed, since: Instant) -> Sequel {
        postponed.wait(&*self.store, &self.sweep_state, since).await
    }

    /// Prepares a request of the JSON protocol, or a command that became a verb.
    #[inline]
    #[expect(clippy::too_many_arguments, reason = "they are the parts of one request, which `handle` has taken apart")]
    fn prepare_verb(
        &self,
        verb: Verb,
        database: u8,
        start: Start,
        rights: &Rights,
        number: u64,
        session: &Arc<Session>,
        responses: &Arc<ResponseQueue>,
    ) -> Next {
        let direct = |result: Result<Answer, WireError>| result.map_or_else(Reply::Refused, Reply::Direct);
        Next::Reply(match verb {
            Verb::Ping => Reply::Direct(Answer::Bytes(b"pong".to_vec())),
            Verb::Auth { token } => direct(session.authenticate(&token).map(|()| Answer::Null)),
            Verb::Scan { prefix, cursor, limit, values } => {
                direct(self.all_keys.page(database, prefix, cursor.as_deref(), limit, values, rights).map(Answer::Page))
            }
            Verb::Count => {
                let wait = WaitSlot::default();
                let count = self.all_keys.count(database, &wait).map(|count| Answer::Number(count.cast_signed()));
                return Next::unless_waiting(direct(count), Request::Verb(Verb::Count, database), &wait);
            }
            Verb::Clear { prefix } => {
                let (peer, wait) = (responses.peer(session.token_name()), WaitSlot::default());
                let done = self.all_keys.remove(Some(database), &prefix, &peer, &wait).map(|()| Answer::Null);
                return Next::unless_waiting(direct(done), Request::Verb(Verb::Clear { prefix }, database), &wait);
            }
            Verb::Info { section: Some(name) } if let Some(question) = question_for(&name) => {
                self.members.ask_all(&question, &name, &self.server_info)
            }
            Verb::Info { section } => self.server_info.info(section.as_deref(), &*self.store, &self.slow_log),
            Verb::Backup => {
                audit::act(&responses.peer(session.token_name()), "backup", None, "makes a backup of all data");
                let parts = backup_stream::begin(&self.store, &self.backups);
                parts.map_or_else(Reply::Refused, Reply::Backup)
            }
            Verb::Log(request) => self.read_log(*request, session, &responses.peer(session.token_name())),
            Verb::Forfeit => self.forfeit(&responses.peer(session.token_name())),
            Verb::Compact(request) => self.compact(*request, &responses.peer(session.token_name())),
            Verb::Watch(watch) => return self.prepare_watch(*watch, database, number, session, responses),
            verb => return self.prepare_operation(verb, start, number, responses),
        })
    }

    /// Makes a verb about keys an operation.
    #[inline]
    fn prepare_operation(&self, verb: Verb, start: Start, number: u64, responses: &Arc<ResponseQueue>) -> Next {
        // Reserve memory before reading the value, because it is too late to refuse the request afterwards. The engine
        // may hold the value until a commit, and a `take` has already removed the key by then.
        let reply_bytes = Cell::new(0);
        let is_reserved = |key: &[u8]| {
            let bytes = self.value_bytes(key);
            reply_bytes.set(bytes);
            if responses.resp_client.get().is_none() {
                return responses.reserve(number, bytes);
            }
            // A Redis command has waited for memory. A single server reads the value at once.
            responses.expect(number, bytes, !self.deployment.queues_all_requests);
            true
        };
        match &verb {
            Verb::Get { key } | Verb::Take { key } | Verb::SetIf { key, old: true, .. } if !is_reserved(key) => {
                return Next::Reply(Reply::Refused(too_many_bytes()));
            }
            _ => {}
        }
        let operation = operation_of(verb).expect("`prepare_verb` has answered the verbs without keys");
        let completion = responses.completion(number).expecting(operation.payload_bytes() + reply_bytes.get());
        Next::Submit(Run::new(Work::Operation(operation), completion, start))
    }

    /// Makes a watch a fence, after which it begins.
    fn prepare_watch(
        &self,
        watch: Watch,
        database: u8,
        number: u64,
        session: &Arc<Session>,
        responses: &Arc<ResponseQueue>,
    ) -> Next {
        let Some(feed) = self.store.feed() else {
            return Next::Reply(Reply::Refused(WireError::new(
                ErrorCode::NotSupported,
                "this engine reports no changes",
            )));
        };
        let mut registration = Registration::default();
        if let Err(refusal) = registration.grow_to(watch.prefix.len(), &self.waiting.clients.registrations) {
            return Next::Reply(Reply::Refused(refusal));
        }

        feed.keep_strings();
        if self.deployment.starts_history {
            feed.start_history();
        }
        let prefix = stored_key(database, &watch.prefix).into_owned();
        let running = feed.watches.begin(&prefix);
        let group = self.waiting.channels.group();
        let viewer = Arc::<Session>::clone(session);
        let watcher = Watcher::new(watch, database, viewer, (registration, running), feed, self.waiting.add_watcher());

        // The watch begins after a fence. A single server has then finished the writes that began without reporting
        // strings, and a member gets an entry, which gives it a position.
        let responses = Arc::clone(responses);
        let completion = Completion::call(move |fenced| match fenced {
            Ok(_) => responses.finish(number, Reply::Watch(Box::new(watcher))),
            Err(error) => responses.finish(number, Reply::Engine(Err(error))),
        });
        let work = Work::Program(Box::new(Batch::fence(Arc::clone(&self.scripts))));
        let Some(group) = group else { return Next::Submit(Run::now(work, completion)) };

        // The watch may resume on any member, so all of them must keep its values from the fence on.
        let store = Arc::clone(&self.store);
        let submit_fence = move |_| {
            store.begin(Run::now(work, completion));
            store.kick();
        };
        group.ask_members(json!(Question::Watch(prefix)).to_string(), Box::new(submit_fence));
        Next::Deferred
    }

    /// Makes a Redis command or transaction a program, or answers a command that needs no key.
    fn prepare_command(
        &self,
        request: Request,
        start: Start,
        rights: Rights,
        number: u64,
        session: &Session,
        responses: &Arc<ResponseQueue>,
    ) -> Next {
        let Some(client) = responses.resp_client.get() else { return Next::Reply(Reply::Refused(internal_error())) };
        let Self { store, all_keys, server_info, scripts, slow_log, waiting, monitors, .. } = self;
        let host = ConnectionHost {
            store: &**store,
            all_keys,
            server_info,
            scripts,
            slow_log,
            waiting,
            monitors,
            session,
            rights: &rights,
            client,
            responses,
            deferrable: Cell::new(None),
            flush_wait: WaitSlot::default(),
        };
        let scripts = || Arc::clone(scripts);
        // The size of a reply is known only after its round, so an estimate limits how many requests run at once.
        let mut expected_bytes = request.command_bytes();
        if start != Start::Now {
            let bytes = self.admission(responses).reply_bytes(&request, start == Start::InRoundWithMemory);
            expected_bytes += bytes;
            responses.expect(number, bytes.min(TURN_BYTES), false);
            waiting.waiters.expect_push(&request);
        }
        let mut watch = None;
        let (mut attempt, mut seat) = (None, None);
        let batch = match request {
            Request::Command(command) if command.needs_draft() => {
                watch = command.asks_for_versions().then(|| command.clone());
                attempt = command.attempt_cause().and_then(|cause| self.attempt(cause));
                if command.has_waited() {
                    seat = waiting.waiters.take_seat(client.number);
                }
                Batch::of_command(command, client.version(), scripts())
            }
            Request::Transaction(commands) => match responses.watched.take() {
                Ok(watched) => Batch::of_transaction(commands, Vec::new(), &host, scripts()).watching(watched),
                Err(refusal) => return Next::Reply(Reply::Failed(refusal)),
            },
            request => {
                host.deferrable.set(Some(number));
                let result = request.run(&host);
                if host.deferrable.get().is_none() {
                    return Next::Deferred;
                }
                let encode = |value| Reply::Engine(Ok(to_outcome(Ok(value), client.version())));
                return Next::unless_waiting(result.map_or_else(Reply::Failed, encode), request, &host.flush_wait);
            }
        };
        let mut batch = self.program_of(batch, rights, client);
        if let Some(attempt) = attempt {
            batch.set_attempt(attempt);
        }
        if self.deployment.forwards_requests {
            batch.attach_scripts();
        }
        let completion = match watch {
            Some(watch) => watch_versions::completion(responses, number, watch, &self.waiting.clients.registrations),
            None => responses.completion(number),
        };
        let run = Run::new(Work::Program(batch), completion.expecting(expected_bytes), start);
        match seat {
            Some(seat) => seat.fill(run).map_or(Next::Deferred, Next::Submit),
            None => Next::Submit(run),
        }
    }

    /// Makes a batch the program of a client.
    #[inline]
    fn program_of(&self, batch: Batch, rights: Rights, client: &Client) -> Box<Batch> {
        let mut batch = Box::new(batch.with_channels(&self.waiting.channels).within(rights));
        batch.set_client(client.id);
        batch
    }

    pub(crate) fn scripts(&self) -> Arc<Scripts> {
        Arc::clone(&self.scripts)
    }

    /// Submits a batch that no client has sent.
    pub(crate) fn submit_own(&self, batch: Batch, completion: Completion) {
        let work = Work::Program(Box::new(batch.with_channels(&self.waiting.channels)));
        self.writes.submit(Run::new(work, completion, Start::InRound));
    }

    /// The try of a blocking command, if its client takes turns with those of other members.
    fn attempt(&self, cause: AttemptCause) -> Option<Attempt> {
        Some(Attempt { member: self.waiting.channels.group()?.member(), cause })
    }

    /// Commits if the oldest uncommitted write of this thread has waited long enough.
    pub(crate) fn commit_if_due(&self, now: impl FnOnce() -> Instant) {
        if write_coalescer::is_due(now) {
            self.writes.commit();
        }
    }
}

impl Viewer for Session {
    fn rights(&self) -> Rights {
        Self::rights(self)
    }
}

/// The question to all members that answers a section of `info`; `None` for a section about this server.
fn question_for(section: &str) -> Option<Question> {
    match section {
        slow::SECTION => Some(Question::SlowLog),
        LOADS_SECTION => Some(Question::Load),
        _ => None,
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
