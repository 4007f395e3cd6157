//! `Store` and `TestHost` stand in for the server. The keys are in memory, and by default only a test advances the clock.

use std::cell::RefCell;
use std::sync::{Arc, mpsc};

use kvs_engine::database::DatabaseStats;
use kvs_engine::feed::{Event, Listener};
use kvs_engine::flushes::Flush;
use kvs_engine::{Backend, Clock, Completion, Kind, Listing, MemoryEngine, Outcome, Run, Scan, Work};
use kvs_protocol::{ErrorCode, Token, WireError};

use crate::rights::UNLIMITED;
use crate::{
    Batch, Channels, Client, Clients, Host, KeyPage, Report, Reporter, Rights, Scripts, Section, SlowEntry, WatchedKey,
    names, wire_error,
};

/// The time of a new store, in milliseconds since 1970.
const START_MS: u64 = 2_000_000_000_000;
/// The token that `AUTH` accepts. No command needs it, because only the server checks roles.
const TOKEN: &[u8] = b"known-token";

/// The state that all connections share.
#[derive(Clone)]
pub(crate) struct Store {
    pub(crate) engine: MemoryEngine,
    pub(crate) clock: Clock,
    pub(crate) scripts: Arc<Scripts>,
    pub(crate) clients: Arc<Clients>,
    pub(crate) channels: Arc<Channels>,
}

impl Store {
    pub(crate) fn new() -> Self {
        Self::with_clock(Clock::new(|| START_MS))
    }

    pub(crate) fn with_clock(clock: Clock) -> Self {
        let channels = Arc::<Channels>::default();
        let engine = MemoryEngine::with_clock(clock.clone());
        let feed = engine.feed().expect("the engine has a feed");
        channels.connect(&feed);
        feed.listen(Arc::new(Delivery(Arc::clone(&channels))));
        // On a busy machine, the default would end a script that a test expects to finish.
        let time_limit = crate::limits::DEFAULT_SCRIPT_TIME * if cfg!(fuzzing) { 1 } else { 100 };
        let scripts = Arc::new(Scripts::with_limits(time_limit, kvs_engine::limits::ProgramLimits::default()));
        let store = Self { engine, clock, scripts, clients: Clients::new(names(), None), channels };
        store.scripts.set_reporter(TestReporter(Arc::clone(&store.clients)));
        store
    }

    /// The scripts of a new leader, whose cache is empty.
    pub(crate) fn scripts_of_leader(&self) -> Arc<Scripts> {
        let scripts = Arc::<Scripts>::default();
        scripts.set_reporter(TestReporter(Arc::clone(&self.clients)));
        scripts
    }

    pub(crate) fn connect(&self) -> Arc<Client> {
        self.clients.add(None)
    }

    fn keys(&self, database: u8, prefix: &[u8]) -> Vec<(Vec<u8>, Kind)> {
        let (mut keys, mut scan) = (Vec::new(), Scan { prefix: prefix.to_vec(), values: false, ..Scan::default() });
        loop {
            let (page, kinds) = self.engine.scan_kinds(Some(database), &scan).expect("memory can be read");
            keys.extend(page.entries.into_iter().map(|entry| entry.key).zip(kinds));
            match page.next {
                None => return keys,
                next => scan.after = next,
            }
        }
    }
}

pub(crate) fn run_batch(engine: &impl Backend, batch: Batch) -> kvs_engine::Result<Outcome> {
    let (sender, result) = mpsc::channel();
    engine.begin(Run::now(Work::Program(Box::new(batch)), Completion::call(move |result| drop(sender.send(result)))));
    engine.kick();
    result.recv().expect("the engine completes every batch")
}

fn sections() -> Vec<Section> {
    vec![("server", Vec::new()), ("cpu", vec![("used_cpu_sys".to_owned(), "0.5".to_owned())])]
}

struct TestReporter(Arc<Clients>);

impl Reporter for TestReporter {
    fn report(&self, _: bool) -> Option<Report> {
        Some(Report { sections: sections(), clients: Arc::clone(&self.0) })
    }

    fn databases(&self) -> Vec<DatabaseStats> {
        unreachable!("the engine has no index")
    }
}

struct Delivery(Arc<Channels>);

impl Listener for Delivery {
    fn receive(&self, events: &[Event]) {
        self.0.deliver_all(events);
    }

    fn gap(&self) {
        self.0.report_gap();
    }
}

/// The store, as one connection sees it. The slow log begins with one entry.
pub(crate) struct TestHost {
    store: Store,
    client: Arc<Client>,
    watched: RefCell<Vec<WatchedKey>>,
    slow_log: RefCell<Vec<SlowEntry>>,
}

impl TestHost {
    pub(crate) fn new(store: Store, client: Arc<Client>) -> Self {
        let slow = SlowEntry { number: 0, at_s: START_MS / 1000, took_us: 25_000, operation: "set" };
        Self { store, client, watched: RefCell::default(), slow_log: vec![slow].into() }
    }

    pub(crate) fn take_watched(&self) -> Vec<WatchedKey> {
        self.watched.take()
    }
}

impl Host for TestHost {
    fn client(&self) -> &Client {
        &self.client
    }

    fn rights(&self) -> &Rights {
        &UNLIMITED
    }

    fn authenticate(&self, token: &Token) -> Result<(), WireError> {
        if token.as_bytes() == TOKEN { Ok(()) } else { Err(WireError::new(ErrorCode::Unauthenticated, "wrong token")) }
    }

    fn log_out(&self) {}

    fn watch(&self, key: &[u8]) -> Result<(), WireError> {
        let stamp = self.store.engine.feed().expect("the engine has a feed").write_rules.watch(key);
        let version = self.store.engine.version(key).map_err(|error| wire_error(&error))?;
        self.watched.borrow_mut().push(WatchedKey { key: key.to_vec(), version, stamp });
        Ok(())
    }

    fn unwatch(&self) {
        self.watched.take();
    }

    fn channels(&self) -> &Arc<Channels> {
        &self.store.channels
    }

    fn monitor(&self) {}

    fn unblock(&self, _: u64, _: bool) -> bool {
        false
    }

    fn scan(&self, database: u8, prefix: &[u8], cursor: u64, count: usize) -> Result<KeyPage, WireError> {
        let mut rest = self.store.keys(database, prefix).into_iter().skip(cursor.try_into().unwrap_or(usize::MAX));
        let page = rest.by_ref().take(count).collect();
        Ok((page, rest.next().map_or(0, |_| cursor + count as u64)))
    }

    fn visit_keys(&self, database: u8, visit: &mut dyn FnMut(Vec<u8>) -> bool) -> Result<(), WireError> {
        self.store.keys(database, b"").into_iter().map(|(key, _)| key).all(visit);
        Ok(())
    }

    fn list_at_once(&self, listing: Listing<'_>) -> Result<Option<Vec<Vec<u8>>>, WireError> {
        let mut keys = self.store.engine.list_at_once(listing).map_err(|error| wire_error(&error))?;
        keys.iter_mut().for_each(|keys| keys.sort());
        Ok(keys)
    }

    fn count(&self, database: u8) -> Result<u64, WireError> {
        Ok(self.store.keys(database, b"").len() as u64)
    }

    fn flush(&self, database: Option<u8>) -> Result<(), WireError> {
        let sent = Batch::of_flush(&Flush { id: 1, database, prefix: Vec::new() }).to_json();
        let batch = Batch::from_json(&sent, Arc::default()).expect("a batch can be read back");
        let outcome = run_batch(&self.store.engine, batch).expect("memory has room");
        assert!(Batch::has_flushed(outcome)?, "this engine ends each flush at once");
        Ok(())
    }

    fn info(&self) -> Vec<Section> {
        sections()
    }

    fn databases(&self, _: bool) -> Result<Option<Vec<DatabaseStats>>, WireError> {
        Ok(self.store.engine.database_stats())
    }

    fn slow_requests(&self) -> Vec<SlowEntry> {
        self.slow_log.borrow().clone()
    }

    fn clear_slow_requests(&self) {
        self.slow_log.take();
    }

    fn replicas(&self) -> u64 {
        0
    }
}
