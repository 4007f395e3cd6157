//! Hands stores over to standbys, with a fault at each step.

mod buckets;
mod model;

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::thread::{self, JoinHandle};

use kvs_objects::Location;
use kvs_objects::archive::{Catalogue, Directory, End, time};
use kvs_protocol::hand_over::Following;
use kvs_protocol::status::Status;
use kvs_testing::resp::{Client, Reply, is_error};
use kvs_testing::{Group, Running, try_http_get};

use super::{Scene, content, progress, ready, spawn};
use crate::support::s3::S3;
use crate::support::shards::Shards;
use crate::support::terminal::Terminal;
use crate::support::{Server, free_address, until, until_slowly};

/// A running `kvs-server restore --standby`.
struct Standby {
    process: Running,
    admin: SocketAddr,
}

impl Standby {
    /// `place` is the data directory, and any further flags.
    fn start(scene: &Scene, name: &str, place: &str) -> Self {
        let admin = free_address();
        let line = format!("kvs-server restore --from TARGET --standby {name} --admin-addr {admin} --data-dir {place}");
        Self { process: spawn(&mut scene.command(&line)), admin }
    }

    fn report(&self) -> Option<Following> {
        serde_json::from_str::<Status>(&try_http_get(self.admin, "/status").ok()?.1).unwrap().standby
    }

    fn reaches(&self, at: u64) {
        until("the standby keeps up", || self.report().filter(|it| it.at_ms >= Some(at) && it.problem.is_none()));
    }

    fn complains(&self, words: &str) {
        until(&format!("the standby reports {words}"), || self.report()?.problem.filter(|it| it.contains(words)));
    }

    fn finishes(mut self) {
        assert!(until("the standby takes over", || self.process.0.try_wait().unwrap()).success());
    }
}

/// Starts an archiver, and waits until the store has its report.
fn archive(scene: &Scene, server: &Server) -> Running {
    let archiver = scene.start_archiver(server.addr, "--interval 100ms");
    let now = time::now();
    until_slowly("the archive works", || {
        progress(server.addr).filter(|it| it.problem.is_none())?.range_ms.filter(|it| it.1 > now)
    });
    archiver
}

/// Starts the only member of a group in the directory `east`.
fn start_east(scene: &Scene, group: &Group) -> Server {
    Server::start_member(&scene.path("east"), group, 0, &[])
}

/// Increments a counter until the store is sealed. Returns the last acknowledged value.
fn count(server: &Server) -> JoinHandle<i64> {
    let (addr, mut client) = (server.addr, Client::connect(server.addr));
    thread::spawn(move || {
        let mut acknowledged = 0;
        loop {
            match client.try_ask(&["INCR", "counter"]) {
                Some(Reply::Number(value)) => acknowledged = value,
                Some(reply) if is_error(&reply, "READONLY ") => return acknowledged,
                Some(reply) => assert!(is_error(&reply, "LOADING "), "{reply:?}"),
                // A member without a leader closes its connections.
                None => client = Client::connect(addr),
            }
        }
    })
}

/// Seals a store, like a command that is killed then, and whose standby fails right after its response.
pub(super) fn seal(server: &Server, to: &str) {
    until("the store grants the seal", || {
        let mut stream = TcpStream::connect(server.addr).unwrap();
        writeln!(stream, r#"{{"log":{{"seal":"{to}"}}}}"#).unwrap();
        BufReader::new(stream).lines().next();
        server.run(["count"]).errors.contains("READONLY").then_some(())
    });
}

fn is_sealed(server: &Server) {
    let ask = |line: &str| {
        let reply = || Client::connect(server.addr).try_ask(&Vec::from_iter(line.split(' ')));
        until("the store has a leader", || reply().filter(|reply| !is_error(reply, "LOADING ")))
    };
    until("the store is sealed", || is_error(&ask("GET counter"), "READONLY ").then_some(()));
    for line in ["SET key value", "MSET a 1 b 2", "LPUSH jobs one", "DEL counter", "FLUSHALL", "SCAN 0"] {
        let reply = ask(line);
        assert!(is_error(&reply, "READONLY "), "{line}: {reply:?}");
    }
}

#[test]
fn a_store_goes_to_another_namespace_and_back_under_load() {
    let scene = Scene::new(None);
    let start = |directory: &str, name: &str| scene.named_member(directory, &format!("{name}/orders"));
    let (mut server, mut total) = (start("0", "east"), 0);
    // The second standby with the name west must ignore the first hand-over.
    for (directory, name) in [("1", "west"), ("2", "east"), ("3", "west")] {
        let _archiver = archive(&scene, &server);
        let standby =
            Standby::start(&scene, name, &format!("{directory} --store {name}/orders --from-store east/orders"));
        standby.reaches(0);
        let counters = [(); 4].map(|()| count(&server));
        (0..2).for_each(|_| drop(server.succeed(&format!("hand-over --to {name}"))));
        total = counters.into_iter().map(|counter| counter.join().unwrap()).fold(total, i64::max);
        standby.finishes();
        server = start(directory, name);
        total += 1;
        assert_eq!(Client::connect(server.addr).run("INCR counter"), Reply::Number(total));
    }
    let _archiver = archive(&scene, &server);
    assert_eq!(scene.restored("latest"), content(&server));
    let events = scene.events("counter --limit 1");
    assert!(!events.contains("gap") && !events.contains("start"), "{events}");
}

#[test]
fn a_hand_over_survives_the_death_of_its_command_archiver_members_and_standby() {
    let group = Group::of(3);
    let scene = Scene::new(None);
    let start = |number| scene.member_of(&group, number, &[]);
    let members = [0, 1, 2].map(start).map(ready);
    drop(archive(&scene, &members[0]));
    Standby::start(&scene, "west", "west").reaches(0);
    members[0].succeed("set counter 0");
    let counters = members.each_ref().map(count);
    seal(&members[1], "west");
    let total = counters.into_iter().map(|counter| counter.join().unwrap()).fold(0, i64::max);
    members[2].run(["hand-over", "--to", "west", "--wait", "1ms"]).assert_fails_naming(6, &["has not ended"]);
    drop(members);

    // The founder, which was the leader, stays away.
    let members = [1, 2].map(start);
    members.iter().for_each(is_sealed);
    let (standby, _archiver) =
        (Standby::start(&scene, "west", "west"), scene.start_archiver(members[0].addr, "--interval 50ms"));
    members[1].succeed("hand-over --to west");
    standby.finishes();
    Standby::start(&scene, "west", "west").finishes();
    assert!(scene.member("west").run(["get", "counter"]).text().trim().parse::<i64>().unwrap() >= total);
}

/// Runs a command for the standbys `west` and `north` at once. Returns the name that has won, and the other one.
fn race(scene: &Scene, line: &str) -> [&'static str; 2] {
    let start = |name| (name, spawn(&mut scene.command(&format!("{line} --to {name}"))));
    let mut ends = ["west", "north"].map(start).map(|(name, mut it)| (!it.0.wait().unwrap().success(), name));
    ends.sort_unstable();
    assert_eq!(ends.map(|(has_failed, _)| has_failed), [false, true]);
    ends.map(|(_, name)| name)
}

#[test]
fn a_restore_cancels_a_hand_over_whose_standby_has_failed() {
    let scene = Scene::new(None);
    let server = scene.member("data");
    server.run(["hand-over", "--to", "west"]).assert_fails_naming(6, &["nothing was changed"]);
    server.run(["hand-over", "--to", "the west"]).assert_fails(2);
    let archiver = archive(&scene, &server);
    server.succeed("set last write");
    let expected = content(&server);
    let [winner, loser] = ["west", "north"];
    seal(&server, winner);
    server.run(["hand-over", "--to", loser]).assert_fails_naming(7, &["already handed over to west"]);
    let standby = Standby::start(&scene, loser, "standby");
    standby.complains(&format!("handed over to {winner}"));
    server.succeed(&format!("backup {}", scene.path("backup").display()));

    // A copy of the manifest can neither take the path nor hand it over.
    let staging = scene.member("staging");
    let second = scene.start_archiver(staging.addr, "--interval 50ms");
    until_slowly("the copy reports its mistake", || {
        progress(staging.addr)?.problem.filter(|it| it.contains("handed over"))
    });
    staging.run(["hand-over", "--to", loser]).assert_fails_naming(6, &["another store"]);
    staging.succeed("set still serving");

    drop((archiver, second, server));
    scene.succeed("kvs-server restore --replace --from TARGET --until latest --data-dir data");
    let (restored_at, server) = (time::now(), scene.member("data"));
    assert_eq!(content(&server), expected);
    let late = Standby::start(&scene, winner, "late");
    late.complains("has cancelled the hand-over");
    assert!(scene.run(&format!("kvs-client hand-over --force TARGET --to {winner}")).errors.contains("has cancelled"));
    let _archiver = archive(&scene, &server);
    standby.reaches(restored_at);
    late.reaches(restored_at);
}

/// Tries to replace the data of `east`.
fn restore_is_refused(scene: &Scene, source: &str, cause: &str) {
    let outcome = scene.run(&format!("kvs-server restore --replace --data-dir east --from {source}"));
    assert!(outcome.code != Some(0) && outcome.errors.contains(cause), "{}", outcome.errors);
}

#[test]
fn no_restore_and_no_recovery_lifts_the_seal_when_the_standby_has_taken_over() {
    let group = Group::of(1);
    let scene = Scene::new(None);
    let east = ready(start_east(&scene, &group));
    let archiver = archive(&scene, &east);
    seal(&east, "west");
    east.succeed("hand-over --to west");
    // The backup also writes the seal into the files of the store.
    east.succeed(&format!("backup {}", scene.path("backup").display()));
    drop((archiver, east));
    restore_is_refused(&scene, "TARGET --until 2020-01-01T00:00:00Z", "does not cover");
    Standby::start(&scene, "west", "west").finishes();
    restore_is_refused(&scene, "TARGET --until latest", "has taken over");
    restore_is_refused(&scene, "backup --archive TARGET", "has taken over");
    restore_is_refused(&scene, "backup", "whether that standby serves");

    scene.succeed("kvs-server recover --data-dir east");
    let flags = group.flags(0).join(" ");
    let start = scene.run(&format!("kvs-server --addr 127.0.0.1:0 --data-dir east {flags}"));
    assert!(start.errors.contains("was handed over to west"), "{}", start.errors);
    fs::remove_file(scene.path("east/raft/LEAVE")).unwrap();
    is_sealed(&start_east(&scene, &group));
}

/// The `--timeline` that a forced hand-over asks for.
fn timeline_to_force(scene: &Scene) -> String {
    let plan = scene.run("kvs-client hand-over --to west --force TARGET");
    plan.errors.split_whitespace().next_back().unwrap().to_owned()
}

/// Forces a hand-over to a new standby `west`, and waits until it has taken over.
fn force(scene: &Scene) {
    let standby = Standby::start(scene, "west", "west");
    scene.succeed(&format!("kvs-client hand-over --to west --force TARGET --timeline {}", timeline_to_force(scene)));
    standby.finishes();
}

#[test]
fn a_store_that_is_recovered_after_a_forced_hand_over_is_sealed() {
    let scene = Scene::new(None);
    drop(archive(&scene, &scene.member("east")));
    force(&scene);
    restore_is_refused(&scene, "TARGET --until latest", "has taken over");
    scene.succeed("kvs-server recover --data-dir east");
    let east = scene.member("east");
    let _archiver = scene.start_archiver(east.addr, "--interval 50ms");
    is_sealed(&east);
}

#[test]
fn a_restored_store_that_waits_for_the_path_is_sealed_by_a_forced_hand_over() {
    let scene = Scene::new(None);
    let lost = scene.member("lost");
    drop((archive(&scene, &lost), lost));
    scene.succeed("kvs-server restore --from TARGET --until latest --data-dir east");
    let east = scene.member("east");
    // With this interval, the archiver waits for 72 s.
    let archiver = scene.start_archiver(east.addr, "--interval 2s");
    until_slowly("east waits", || {
        progress(east.addr)?.problem.filter(|it| it.contains("was restored from this archive"))
    });
    force(&scene);
    is_sealed(&east);
    east.run(["hand-over", "--to", "west"]).assert_fails_naming(7, &["was forced"]);

    drop(archiver);
    let _archiver = scene.start_archiver(east.addr, "--interval 50ms");
    let west = scene.member("west");
    west.succeed("set later write");
    drop(archive(&scene, &west));
    assert_eq!(scene.restored("latest"), content(&west));
}

/// Starts an empty store whose archiver waits for the path, for 72 s after the last upload.
fn waiting_empty_store(scene: &Scene) -> (Server, Running) {
    let empty = scene.member("empty");
    let archiver = scene.start_archiver(empty.addr, "--interval 2s");
    until_slowly("the empty store waits", || {
        progress(empty.addr)?.problem.filter(|it| it.contains("has started empty"))
    });
    (empty, archiver)
}

#[test]
fn an_empty_store_that_waits_for_the_path_is_sealed_by_a_forced_hand_over() {
    let scene = Scene::new(None);
    let lost = scene.member("lost");
    lost.succeed("set order kept");
    drop((archive(&scene, &lost), lost));
    let (empty, _archiver) = waiting_empty_store(&scene);
    force(&scene);
    is_sealed(&empty);
    scene.member("west").run(["get", "order"]).assert_prints("kept\n");
}

#[test]
fn an_empty_store_keeps_serving_if_the_owner_of_the_path_has_run_beside_it() {
    let scene = Scene::new(None);
    let east = scene.member("east");
    drop(archive(&scene, &east));
    let (staging, _waiting) = waiting_empty_store(&scene);
    let reports = |words| until_slowly(words, || progress(staging.addr)?.problem.filter(|it| it.contains(words)));
    let _archiver = archive(&scene, &east);
    reports("another store, which writes");
    force(&scene);
    reports("another store, which was handed over");
    staging.succeed("set still serving");
}

#[test]
fn a_mistyped_timeline_is_named_as_the_cause() {
    let scene = Scene::new(None);
    drop(archive(&scene, &scene.member("east")));
    let outcome = scene.run("kvs-client hand-over --to west --force TARGET --timeline shard-0-7");
    outcome.assert_fails_naming(7, &["has no timeline shard-0-7", "nothing was changed"]);
}

#[test]
fn on_a_terminal_a_hand_over_shows_its_plan_and_needs_a_yes() {
    let scene = Scene::new(None);
    let east = scene.member("east");
    east.succeed("redis MSET a 1 b 2");
    let _archiver = archive(&scene, &east);
    let standby = Standby::start(&scene, "west", "west");
    let start = |flags: &str| Terminal::start(&mut east.client(format!("hand-over {flags}").split(' ')));
    let answer = |keys: &str| {
        let mut terminal = start("--to west");
        terminal.wait_for("stops serving its 2 keys for good", 1);
        terminal.wait_for("Hand over? [y/N]", 1);
        terminal.press(keys);
        terminal
    };
    for refusal in ["n\n", "\n", "\u{4}"] {
        let mut terminal = answer(refusal);
        terminal.wait_for("nothing was changed", 1);
        assert!(!terminal.wait().success());
        east.succeed("set a again");
    }
    assert_eq!(start("--to wset --yes --wait 300ms").wait().code(), Some(6), "--yes skips only the question");
    let mut terminal = answer("y\n");
    assert!(terminal.wait().success());
    terminal.wait_for("Ctrl-C no longer stops the hand-over", 1);
    terminal.wait_for("kvs-server restore --from ARCHIVE --until latest", 1);
    standby.finishes();
    is_sealed(&east);
    assert!(start("--to west").wait().success(), "a repetition does not ask");
}

#[test]
fn a_hand_over_says_that_it_waits_for_a_dead_archiver() {
    let scene = Scene::new(None);
    let east = scene.member("east");
    drop(archive(&scene, &east));
    Terminal::start(&mut east.client(["hand-over", "--to", "west", "--yes"])).wait_for("waiting for the archiver", 1);
    east.run(["hand-over", "--to", "west", "--wait", "1s"]).assert_fails_naming(6, &["archiver", "raise --wait"]);
}

#[test]
fn only_one_of_two_standbys_with_the_same_name_takes_over() {
    let scene = Scene::new(None);
    let east = scene.member("east");
    let _archiver = archive(&scene, &east);
    seal(&east, "west");
    east.succeed("hand-over --to west");
    let take_over =
        |directory| scene.run(&format!("kvs-server restore --from TARGET --standby west --data-dir {directory}"));
    assert_eq!(take_over("west").code, Some(0));
    for _ in 0..2 {
        let second = take_over("wset");
        assert!(second.code == Some(1) && second.errors.contains("another standby with the name west"), "{second:?}");
        assert!(!scene.path("wset/MANIFEST").exists());
    }

    // The winner has crashed after its decision, and has only its id.
    fs::create_dir(scene.path("crashed")).unwrap();
    fs::copy(scene.path("west/standby.json"), scene.path("crashed/standby.json")).unwrap();
    assert_eq!(take_over("crashed").code, Some(0));
}

#[test]
fn the_admin_port_cannot_block_a_standby_that_has_no_operator() {
    let scene = Scene::new(None);
    let east = scene.member("east");
    let _archiver = archive(&scene, &east);
    let standby = Standby::start(&scene, "west", "west");
    standby.reaches(0);
    assert_eq!(try_http_get(standby.admin, "/status?room=no").unwrap().0, 200);
    east.succeed("hand-over --to west");
    standby.finishes();
}

#[test]
fn a_planned_hand_over_needs_only_a_majority() {
    let group = Group::of(3);
    let scene = Scene::new(None);
    let start = |number| scene.member_of(&group, number, &[]);
    let members = [0, 1, 2].map(start).map(ready);
    members[0].succeed("set all vote");
    drop(members);
    let members = [0, 1].map(start).map(ready);
    let _archiver = archive(&scene, &members[0]);
    let standby = Standby::start(&scene, "west", "west");
    until_slowly("the store is handed over", || {
        (members[0].run(["hand-over", "--to", "west"]).code == Some(0)).then_some(())
    });
    standby.finishes();
    members.iter().for_each(is_sealed);
}

#[test]
fn a_store_that_returns_without_the_member_of_its_archiver_is_sealed() {
    let scene = Scene::new(None);
    let group = Group::of(3);
    let addresses = [(); 3].map(|()| free_address());
    let start = |number: usize| {
        let flags = group.flags(number).join(" ");
        spawn(&mut scene.command(&format!("kvs-server --addr {} --data-dir east-{number} {flags}", addresses[number])))
    };
    let read = |addr: &SocketAddr| scene.run(&format!("kvs-client --addr {addr} count"));
    let members = [0, 1, 2].map(start);
    until_slowly("all members serve", || addresses.iter().all(|addr| read(addr).code == Some(0)).then_some(()));
    let archiver = scene.start_archiver(addresses[0], "--interval 50ms");
    scene.wait_until_archived();
    drop((archiver, members));
    force(&scene);
    drop(archive(&scene, &scene.member("west")));

    let _members = [1, 2].map(start);
    let _archiver = scene.start_archiver(addresses[0], "--interval 50ms");
    until_slowly("east is sealed", || read(&addresses[1]).errors.contains("READONLY").then_some(()));
}

#[test]
fn a_standby_replaces_a_store_that_has_started_empty() {
    let scene = Scene::new(None);
    let lost = scene.named_member("lost", "east/orders");
    lost.succeed("set order kept");
    let expected = content(&lost);
    let archiver = archive(&scene, &lost);
    let standby = Standby::start(&scene, "west", "west --store west/orders --from-store east/orders");
    standby.reaches(0);
    drop((archiver, lost));
    let empty = scene.named_member("empty", "east/orders");
    let _archiver = archive(&scene, &empty);
    standby.complains("keeps the former data");
    empty.run(["hand-over", "--to", "west", "--wait", "300ms"]).assert_fails_naming(6, &["nothing was changed"]);

    let line = format!("kvs-client hand-over --to west --force TARGET --timeline {}", timeline_to_force(&scene));
    scene.succeed(&line);
    standby.finishes();
    is_sealed(&empty);
    let west = scene.named_member("west", "west/orders");
    assert_eq!(content(&west), expected);
    drop(archive(&scene, &west));
    scene.succeed(&line);
    assert_eq!(scene.restored("latest"), expected);
}

#[test]
fn the_directory_of_a_standby_outlasts_its_archive_and_starts_no_empty_store() {
    let scene = Scene::new(None);
    let east = scene.member("east");
    east.succeed("set order kept");
    drop(archive(&scene, &east));
    Standby::start(&scene, "west", "west").reaches(0);
    fs::remove_dir_all(scene.path("target")).unwrap();
    Standby::start(&scene, "west", "west").complains("there is no archive");

    let mut server = spawn(&mut scene.command("kvs-server --addr 127.0.0.1:0 --data-dir west"));
    assert!(!until("the server refuses the directory", || server.0.try_wait().unwrap()).success());
    scene.copy("west/.restoring", "rescued");
    scene.member("rescued").run(["get", "order"]).assert_prints("kept\n");
}

/// Seals a store, and checks that it ends waits and closes connections. Returns its response to `/readyz`.
fn seal_with_clients(more_flags: &[&str]) -> (u16, String) {
    let scene = Scene::new(None);
    let admin = free_address();
    let flags = ["--admin-addr", &admin.to_string()];
    let server = ready(Server::start_member(&scene.path("east"), &Group::of(1), 0, &[&flags, more_flags].concat()));
    let mut worker = Client::connect(server.addr);
    let mut idle = Client::connect(server.addr);
    let waiting = thread::spawn(move || worker.try_ask(&["BRPOP", "jobs", "0"]));
    let clients = || server.run(["redis", "INFO", "clients"]);
    until_slowly("the worker waits", || clients().text().contains("blocked_clients:1").then_some(()));
    seal(&server, "west");
    assert!(waiting.join().unwrap().is_none_or(|reply| is_error(&reply, "READONLY ")));
    until("the connection is closed", || idle.try_ask(&["PING"]).is_none().then_some(()));
    let mut reconnected = Client::connect(server.addr);
    until("a new connection is closed too", || reconnected.try_ask(&["PING"]).is_none().then_some(()));
    try_http_get(admin, "/readyz").unwrap()
}

#[test]
fn a_sealed_store_ends_waits_closes_connections_and_is_not_ready() {
    assert_eq!(seal_with_clients(&[]), (503, "handed over to west\n".to_owned()));
}

#[test]
fn clients_leave_a_sealed_kvsstore_although_its_pod_stays_ready() {
    assert_eq!(seal_with_clients(&["--store", "east/orders"]).0, 200);
}

fn force_and_return(scene: &Scene) {
    let group = Group::of(1);
    let start = || start_east(scene, &group);
    let east = ready(start());
    east.succeed("set archived write");
    let expected = content(&east);
    drop(archive(scene, &east));
    east.succeed("set lost write");
    east.kill();
    let plan = scene.run("kvs-client hand-over --to west --force TARGET");
    assert!(plan.code == Some(2) && plan.text().contains("would lose all writes since"), "{}", plan.errors);
    assert!(plan.errors.contains("if the store still runs, omit --force"), "{}", plan.errors);
    let timeline = plan.errors.split_whitespace().next_back().unwrap();
    let force = format!("kvs-client hand-over --force TARGET --timeline {timeline}");
    let standbys = ["west", "north"].map(|name| (name, Standby::start(scene, name, name)));
    let [winner, _] = race(scene, &force);
    standbys.into_iter().find(|(name, _)| *name == winner).unwrap().1.finishes();
    let west = scene.member(winner);
    assert_eq!(content(&west), expected);
    drop(archive(scene, &west));
    scene.succeed(&format!("{force} --to {winner}"));
    west.succeed("set later write");

    let east = start();
    let _archivers = [scene.start_archiver(east.addr, "--interval 50ms"), archive(scene, &west)];
    is_sealed(&east);
    east.run(["hand-over", "--to", winner]).assert_fails_naming(7, &["was forced"]);
    assert_eq!(scene.restored("latest"), content(&west));
    assert_eq!(scene.events("lost"), "none begin gap start end");
}

#[test]
fn a_store_that_returns_after_a_forced_hand_over_is_sealed() {
    force_and_return(&Scene::new(None));
}

#[test]
#[ignore = "needs an S3 server"]
fn a_hand_over_is_forced_in_a_bucket() {
    force_and_return(&Scene::new(Some(S3::start(&[]))));
}

#[test]
fn uploads_during_a_forced_hand_over_are_dropped() {
    let scene = Scene::new(None);
    let server = scene.member("east");
    server.succeed("set key kept");
    let (_archiver, expected) = (archive(&scene, &server), content(&server));
    // These are the two steps of the command.
    let target = Location::Local(scene.path("target"));
    let (id, listed) = Catalogue::read(&target).unwrap().timelines.pop_first().unwrap();
    let standby = Standby::start(&scene, "west", "west");
    standby.reaches(0);
    server.succeed("set key dropped");
    standby.reaches(time::now());
    Directory::new(&target, id).finish(End::after(*listed.runs.last().unwrap(), "west".parse().unwrap())).unwrap();
    is_sealed(&server);
    standby.finishes();
    assert_eq!([content(&scene.member("west")), scene.restored("latest")], [expected.clone(), expected]);
    assert!(scene.succeed("kvs-client backups TARGET").contains("later entries were dropped"));
}

#[test]
fn a_standby_never_starts_without_the_last_object() {
    let scene = Scene::new(None);
    let standby = Standby::start(&scene, "west", "west");
    standby.complains("there is no archive");
    drop(standby);
    let server = scene.member("east");
    let _archiver = archive(&scene, &server);
    server.succeed("set last write");
    seal(&server, "west");
    server.succeed("hand-over --to west");
    let last = scene.objects().pop().unwrap();
    fs::rename(&last, scene.path("aside")).unwrap();
    let standby = Standby::start(&scene, "west", "west");
    standby.complains("lacks the last entries");
    // Even root can't write a file in the place of a directory.
    let probe = last.ancestors().nth(3).unwrap().join("STANDBY.west");
    fs::create_dir(&probe).unwrap();
    fs::write(&last, "damage").unwrap();
    standby.complains("cannot write");
    fs::remove_dir(probe).unwrap();
    standby.complains("is damaged");
    fs::rename(scene.path("aside"), last).unwrap();
    standby.finishes();
    scene.member("west").run(["get", "last"]).assert_prints("write\n");
}

#[test]
fn shards_are_not_handed_over() {
    let scene = Scene::new(None);
    let shards = Shards::new(2).start_all(scene.here.path(), "shard-");
    let _archiver = scene.archive(&shards[0], "1d");
    shards[0].run(["hand-over", "--to", "west"]).assert_fails_naming(2, &["shards"]);
    scene.run("kvs-client hand-over --to west --force TARGET").assert_fails_naming(2, &["shards"]);
    Standby::start(&scene, "west", "west").complains("shards");
}
