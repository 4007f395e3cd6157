//! Stops archived stores under load, and compares the archive with the writer's record of acknowledged writes.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use kvs_protocol::status::Status;
use kvs_testing::resp::{Client, Reply};
use kvs_testing::{Group, Running, Timers, try_http_get};
use rustix::process::{Pid, Signal, kill_process};

use super::{Scene, progress, ready};
use crate::support::shards::Shards;
use crate::support::{Server, until, until_slowly};

/// Part of the warning of a member that has waited in vain.
const WARNING: &str = "the archive may lack the last writes";

/// Increments a counter until its server closes the connection.
struct Writer {
    addr: SocketAddr,
    key: String,
    acknowledged: Arc<AtomicI64>,
    thread: JoinHandle<()>,
}

impl Writer {
    fn start(addr: SocketAddr, key: &str) -> Self {
        let acknowledged = Arc::new(AtomicI64::new(0));
        let thread = Self::spawn(addr, key, Arc::clone(&acknowledged));
        let mut writer = Self { addr, key: key.to_owned(), acknowledged, thread };
        writer.wait_for_writes();
        writer
    }

    fn spawn(addr: SocketAddr, key: &str, acknowledged: Arc<AtomicI64>) -> JoinHandle<()> {
        let line = ["INCR".to_owned(), key.to_owned()];
        let mut client = Client::connect(addr);
        thread::spawn(move || {
            while let Some(reply) = client.try_ask(&line) {
                if let Reply::Number(value) = reply {
                    acknowledged.store(value, Ordering::SeqCst);
                }
                thread::sleep(Duration::from_millis(2));
            }
        })
    }

    fn wait_for_writes(&mut self) {
        let wanted = self.acknowledged.load(Ordering::SeqCst) + 20;
        until("the writer makes progress", || {
            // A member closes its connections during a long election.
            if self.thread.is_finished() {
                self.thread = Self::spawn(self.addr, &self.key, Arc::clone(&self.acknowledged));
            }
            (self.acknowledged.load(Ordering::SeqCst) >= wanted).then_some(())
        });
    }

    /// The last acknowledged value.
    fn finish(self) -> i64 {
        self.thread.join().unwrap();
        self.acknowledged.load(Ordering::SeqCst)
    }
}

impl Scene {
    fn archived_group(&self, size: usize) -> Vec<Server> {
        // These tests depend on the time limits of a shutdown.
        let group = Group::of(size).with_timers(Timers::Production);
        let flags = ["--replication-archived", "--admin-addr", "127.0.0.1:0"];
        let members: Vec<_> = (0..size).map(|number| self.member_of(&group, number, &flags)).collect();
        for member in &members {
            until("all members vote and respond", || {
                let group = status(member)?.replication?;
                (group.voters().count() == size && group.peers.len() == size - 1).then_some(())
            });
        }
        members.into_iter().map(ready).collect()
    }

    /// Makes the first base, and starts an archiver that makes no regular upload during the test.
    fn slow_archiver(&self, server: &Server) -> Running {
        drop(self.archive(server, "1d"));
        server.succeed("set b before-the-archiver");
        let before = self.objects().len();
        let archiver = self.start_archiver(server.addr, "--interval 10m");
        until("the archiver uploads", || (self.objects().len() > before).then_some(()));
        archiver
    }

    /// Asserts that `latest` has each acknowledged write of the writers, whose keys are their numbers.
    fn assert_archived(&self, writers: Vec<Writer>) {
        self.succeed("kvs-server restore --from TARGET --until latest --data-dir copy");
        let copy = Server::start(&self.path("copy"));
        for (number, writer) in writers.into_iter().enumerate() {
            assert_restored(&copy, &number.to_string(), writer);
        }
    }
}

fn assert_restored(copy: &Server, key: &str, writer: Writer) {
    let restored: i64 = copy.run(["get", key]).text().trim().parse().unwrap_or(0);
    let acknowledged = writer.finish();
    assert!(restored >= acknowledged, "the archive has {restored} of {acknowledged} writes");
}

fn status(member: &Server) -> Option<Status> {
    serde_json::from_str(&try_http_get(member.process.admin_addr?, "/status").ok()?.1).ok()
}

fn start_writers(members: &[Server]) -> Vec<Writer> {
    members.iter().enumerate().map(|(number, member)| Writer::start(member.addr, &number.to_string())).collect()
}

/// Sends SIGTERM to all members, and waits until they have exited.
fn stop(members: Vec<Server>) {
    for member in &members {
        member.process.signal(Signal::TERM);
    }
    for member in members {
        let (status, log) = member.process.wait();
        assert!(status.success() && !log.contains(WARNING), "{status}: {log}");
    }
}

fn hibernate(size: usize) {
    let scene = Scene::new(None);
    let members = scene.archived_group(size);
    let _archiver = scene.slow_archiver(&members[size - 1]);
    let writers = start_writers(&members);
    stop(members);
    scene.assert_archived(writers);
}

fn delete_namespace(size: usize) {
    let scene = Scene::new(None);
    let members = scene.archived_group(size);
    let mut archiver = scene.slow_archiver(&members[size - 1]);
    let mut writers = start_writers(&members);
    kill_process(Pid::from_child(&archiver.0), Signal::TERM).unwrap();
    // The members take writes during their `preStop` hook.
    writers[0].wait_for_writes();
    stop(members);
    assert_eq!(until("the archiver exits", || archiver.0.try_wait().unwrap()).code(), Some(143));
    scene.assert_archived(writers);
}

#[test]
fn the_archive_has_each_write_after_one_member_stops() {
    hibernate(1);
}

#[test]
fn the_archive_has_each_write_after_three_members_stop() {
    hibernate(3);
}

#[test]
fn the_archive_has_each_write_after_one_member_stops_with_its_archiver() {
    delete_namespace(1);
}

#[test]
fn the_archive_has_each_write_after_three_members_stop_with_their_archiver() {
    delete_namespace(3);
}

#[test]
fn the_archive_has_each_write_after_the_member_of_the_archiver_stops_first() {
    let scene = Scene::new(None);
    let mut members = scene.archived_group(3);
    let _archiver = scene.slow_archiver(&members[2]);
    let mut writers = start_writers(&members);
    stop(members.split_off(2));
    writers[0].wait_for_writes();
    stop(members);
    scene.assert_archived(writers);
}

#[test]
fn an_idle_shard_does_not_cut_off_the_last_writes_of_another_one() {
    let scene = Scene::new(None);
    let shards = Shards::new(2).start_all(scene.here.path(), "live-");
    let _archiver = scene.slow_archiver(&shards[0]);
    until_slowly("shard 1 has a report", || progress(shards[1].addr));
    // This key belongs to shard 1.
    let writer = Writer::start(shards[1].addr, "a");
    stop(shards);
    for shard in 0..2 {
        scene.succeed(&format!(
            "kvs-server restore --from TARGET --until latest --shard {shard} --data-dir copy-{shard}"
        ));
    }
    assert_restored(&Shards::new(2).start_all(scene.here.path(), "copy-")[0], "a", writer);
}

#[test]
fn without_an_archiver_only_the_last_majority_waits_and_reports_it() {
    let scene = Scene::new(None);
    let mut members = scene.archived_group(3);
    drop(scene.archive(&members[0], "1d"));
    members[0].succeed("set not archived");
    stop(members.split_off(2));

    for member in &members {
        member.process.signal(Signal::TERM);
    }
    for member in &members {
        until("the member reports its wait", || {
            status(member)?.replication?.unarchived_for_ms.filter(|ms| *ms >= 1_500)
        });
        member.run(["set", "late", "write"]).assert_fails_naming(6, &["shutting down"]);
        assert_eq!(Client::connect(member.addr).try_ask(&["SET", "late", "write"]), None);
    }
    // A new archiver can still connect, and ends the wait.
    let _archiver = scene.start_archiver(members[0].addr, "--interval 10m");
    for member in members {
        assert!(!member.process.wait().1.contains(WARNING));
    }
    assert_eq!(scene.restored("latest"), [r#"{"key":"not","value":"archived"}"#]);
}

/// In a deleted namespace, the archiver may be unable to connect again.
#[test]
fn a_reader_of_the_log_keeps_its_connection_until_it_writes() {
    let scene = Scene::new(None);
    let member = scene.archived_group(1).remove(0);
    member.succeed("set not archived");
    let mut stream = TcpStream::connect(member.addr).unwrap();
    let mut responses = BufReader::new(stream.try_clone().unwrap()).lines().map(Result::unwrap);
    writeln!(stream, r#"{{"log":{{}}}}"#).unwrap();
    assert!(responses.any(|line| line.contains(r#""end""#)));

    member.process.signal(Signal::TERM);
    until("the member waits", || status(&member)?.replication?.unarchived_for_ms);
    writeln!(stream, r#"{{"log":{{}}}}"#).unwrap();
    assert!(responses.any(|line| line.contains(r#""end""#)));
    writeln!(stream, r#"{{"set":{{"key":"late","value":"write"}}}}"#).unwrap();
    assert!(responses.next().unwrap().contains("shutting_down"));
    // A second signal ends the wait.
    stop(vec![member]);
}

#[test]
#[ignore = "slow; make test-long SUITE=slow runs it"]
fn a_member_reports_a_dead_archiver_for_8_s_and_then_exits() {
    let scene = Scene::new(None);
    let member = scene.archived_group(1).remove(0);
    member.succeed("set not archived");
    member.process.signal(Signal::TERM);
    until("the member reports its wait", || status(&member)?.replication?.unarchived_for_ms.filter(|ms| *ms >= 8_000));
    let (status, log) = member.process.wait();
    assert!(status.success() && log.contains(WARNING), "{status}: {log}");
}
