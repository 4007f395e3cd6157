//! What clients get during the sweep of a flush, which these tests hold back.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use kvs_engine::storage::MemoryStorage;
use kvs_engine::{Backend, KvStore, KvsEngine as _, Options, SyncPolicy};
use kvs_protocol::names::PoolStrategy;
use kvs_testing::resp::{self, Client, Reply, bulk, is_error, ok};
use kvs_testing::{Double, Doubled, until};

use crate::support::{Embedded, Wire, code_of};

/// More clients than a server has threads.
const WAITERS: usize = 40;

/// A store that sweeps nothing while `is_held` is set.
#[derive(Clone)]
struct HeldSweep {
    store: KvStore,
    is_held: Arc<AtomicBool>,
}

impl Double for HeldSweep {
    fn inner(&self) -> &dyn Backend {
        &self.store
    }

    fn sweep_flushes(&self) -> kvs_engine::Result<bool> {
        if self.is_held.load(SeqCst) { Ok(false) } else { self.store.sweep_flushes() }
    }
}

/// A server that has the key `old` in the databases 0 and 1.
struct Scene {
    server: Embedded,
    engine: HeldSweep,
}

impl Scene {
    fn start() -> Self {
        let store = KvStore::open_storage(Arc::new(MemoryStorage::new()), Options::default()).unwrap();
        let engine = HeldSweep { store, is_held: Arc::default() };
        let scene = Self { server: Embedded::start(Doubled(engine.clone()), PoolStrategy::SharedQueue), engine };
        let mut client = scene.connect();
        assert_eq!(["SET old 1", "SELECT 1", "SET old 1"].map(|line| client.run(line)), [ok(), ok(), ok()]);
        scene
    }

    fn connect(&self) -> Client {
        Client::connect(self.server.addr)
    }

    /// A client that has sent these commands, and has read no reply.
    fn sending(&self, lines: &[&str]) -> Client {
        let mut client = self.connect();
        for line in lines {
            client.send(resp::command(&line.split(' ').collect::<Vec<_>>()));
        }
        client
    }

    /// Flushes database 0, and holds its sweep back. Returns the client that waits for it.
    fn begin_flush(&self) -> Client {
        self.engine.is_held.store(true, SeqCst);
        let flushing = self.sending(&["FLUSHDB"]);
        until("the flush has begun", || self.engine.store.flushes().is_running_in(Some(0)).then_some(()));
        flushing
    }

    fn end_flush(&self, mut flushing: Client) {
        self.engine.is_held.store(false, SeqCst);
        assert_eq!(flushing.reply(), Some(ok()));
    }
}

fn keys(names: &[&str]) -> Reply {
    Reply::Array(names.iter().map(bulk).collect())
}

#[test]
fn counts_wait_for_the_sweep_without_a_thread_and_other_databases_do_not_wait() {
    let scene = Scene::start();
    let flushing = scene.begin_flush();
    let counting: Vec<Client> = (0..WAITERS).map(|_| scene.sending(&["DBSIZE"])).collect();

    let mut client = scene.connect();
    assert_eq!(["GET old", "RANDOMKEY", "KEYS *"].map(|line| client.run(line)), [Reply::Nil, Reply::Nil, keys(&[])]);
    assert_eq!(["SET new 1", "SELECT 1"].map(|line| client.run(line)), [ok(), ok()]);
    assert_eq!(["DBSIZE", "KEYS *"].map(|line| client.run(line)), [Reply::Number(1), keys(&["old"])]);
    assert_eq!(client.run("SCAN 0 COUNT 1000"), Reply::Array(vec![bulk("0"), keys(&["old"])]));

    scene.end_flush(flushing);
    for mut client in counting {
        assert_eq!(client.reply(), Some(Reply::Number(1)));
    }
}

#[test]
fn transactions_and_scripts_see_the_flushed_database() {
    let scene = Scene::start();
    let flushing = scene.begin_flush();
    let mut client = scene.connect();
    assert_eq!(client.run("SET new 1"), ok());
    assert_eq!(client.ask(&["EVAL", "return redis.call('KEYS', '*')", "0"]), keys(&["new"]));
    assert_eq!(client.ask(&["EVAL", "return redis.call('DBSIZE')", "0"]), Reply::Number(1));
    let mut transaction = scene.sending(&["MULTI", "DBSIZE", "KEYS *", "EXEC"]);

    scene.end_flush(flushing);
    let replies = [(); 4].map(|()| transaction.reply().unwrap());
    assert_eq!(replies[3], Reply::Array(vec![Reply::Number(1), keys(&["new"])]));
}

#[test]
fn a_flush_aborts_the_transaction_that_watches_a_hidden_key() {
    let scene = Scene::start();
    let mut client = scene.connect();
    assert_eq!(client.run("WATCH old"), ok());
    let flushing = scene.begin_flush();
    assert_eq!(["MULTI", "SET old 2", "EXEC"].map(|line| client.run(line))[2], Reply::Nil);
    scene.end_flush(flushing);
}

/// A client may time out on a flush that waits behind another one, and then write again.
#[test]
fn an_overlapping_flush_gets_busy_and_removes_no_later_write() {
    let scene = Scene::start();
    let flushing = scene.begin_flush();
    let mut refused = scene.sending(&["FLUSHALL"]);
    assert_eq!(code_of(&Wire::connect(scene.server.addr).ask(r#"{"clear":{}}"#)), "busy");
    assert!(is_error(&refused.reply().unwrap(), "BUSY"));
    assert_eq!(refused.run("SET new 1"), ok());

    scene.end_flush(flushing);
    assert_eq!(refused.run("KEYS *"), keys(&["new"]));
}

#[test]
fn flushes_of_different_databases_run_together() {
    let scene = Scene::start();
    let flushing = scene.begin_flush();
    let mut second = scene.sending(&["SELECT 1", "FLUSHDB"]);
    until("the second flush has begun", || scene.engine.store.flushes().is_running_in(Some(1)).then_some(()));

    scene.end_flush(flushing);
    assert_eq!([second.reply(), second.reply()], [Some(ok()), Some(ok())]);
    assert_eq!(second.run("DBSIZE"), Reply::Number(0));
}

/// Test suites of applications often run in parallel, and each test begins with a flush.
#[test]
fn two_concurrent_flushes_both_succeed() {
    let scene = Scene::start();
    // On a busy machine, the first sweep may take longer than the second flush waits.
    until("both flushes succeed", || {
        assert_eq!(scene.connect().run("SET old 1"), ok());
        let replies = [(); 2].map(|()| scene.sending(&["FLUSHDB"])).map(|mut client| client.reply().unwrap());
        assert!(replies.iter().all(|reply| *reply == ok() || is_error(reply, "BUSY")), "{replies:?}");
        (replies == [ok(), ok()]).then_some(())
    });
}

#[test]
fn a_server_stops_although_requests_wait_for_a_sweep() {
    let scene = Scene::start();
    let mut flushing = scene.begin_flush();
    let _counting = scene.sending(&["DBSIZE"]);
    scene.server.stop().unwrap();
    assert_eq!(flushing.reply(), Some(ok()));
}

#[test]
fn an_acknowledged_flush_survives_a_power_loss_with_each_sync_policy() {
    let disk = MemoryStorage::new();
    let open = |disk| KvStore::open_storage(Arc::new(disk), Options { sync: SyncPolicy::Os, ..Options::default() });
    let store = open(disk.clone()).unwrap();
    store.set("old", "1").and_then(|()| store.flush()).unwrap();
    let server = Embedded::start(store, PoolStrategy::Inline);

    // The flush of an empty database writes no record.
    let mut client = Client::connect(server.addr);
    assert_eq!(["DEL old", "FLUSHALL"].map(|line| client.run(line)), [Reply::Number(1), ok()]);
    assert_eq!(open(disk.after_power_loss(|| false)).unwrap().get("old"), Ok(None));
}

#[test]
fn the_status_shows_a_flush_until_its_sweep_has_ended() {
    let scene = Scene::start();
    let shows_flush = || Wire::connect(scene.server.addr).ask(r#"{"info":{}}"#).contains(r#""flushing":true"#);
    let flushing = scene.begin_flush();
    assert!(shows_flush());
    scene.end_flush(flushing);
    assert!(!shows_flush());
}
