//! Compares the history of keys with the record of their client.

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::ops::RangeInclusive;

use kvs_objects::archive::bursts::Bursts;
use kvs_objects::archive::changes::{Digest, Event, Line, State};
use kvs_objects::archive::time;
use kvs_protocol::shards::Moved;
use kvs_testing::resp::{Client, Reply, command, error};
use kvs_testing::{Group, sized, take_permit};

use super::{Scene, content, moment, ready};
use crate::support::shards::Shards;
use crate::support::{Server, until, until_slowly};

/// Each type, and the command that adds an element or a byte.
const TYPES: [(&str, &str); 6] = [
    ("string", "APPEND KEY x"),
    ("list", "RPUSH KEY NEW"),
    ("hash", "HSET KEY NEW string"),
    ("set", "SADD KEY NEW"),
    ("zset", "ZADD KEY 1 NEW"),
    ("stream", "XADD KEY * list NEW"),
];

impl Scene {
    pub(super) fn history(&self, flags: &str) -> Vec<Line> {
        let printed = self.succeed(&format!("kvs-server history --json --from TARGET {flags}"));
        printed.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    }

    pub(super) fn events(&self, flags: &str) -> String {
        Vec::from_iter(self.history(flags).iter().map(|line| <&str>::from(&line.event))).join(" ")
    }
}

/// The number of changes in each line of a prefix.
fn counts(lines: &[Line]) -> Vec<u64> {
    lines
        .iter()
        .filter_map(|line| if let Event::Keys(burst) = &line.event { Some(burst.count) } else { None })
        .collect()
}

fn state(kind: &str, size: u64) -> State {
    State { kind: kind.to_owned(), size, expires_at_ms: None, value: None }
}

/// A client that changes one key of each type, which has the name of that type.
struct Model {
    random: fastrand::Rng,
    since: String,
    /// The size of each key, and its changes with the times between request and response.
    keys: BTreeMap<&'static str, (u64, Vec<Recorded>)>,
}

type Recorded = (RangeInclusive<u64>, Event);

impl Model {
    fn new() -> Self {
        Self { random: fastrand::Rng::with_seed(7), since: moment(), keys: BTreeMap::new() }
    }

    /// Sends each command to the first server that does not redirect it.
    fn write(&mut self, servers: &[SocketAddr]) {
        let mut clients: Vec<_> = servers.iter().map(|addr| Client::connect(*addr)).collect();
        for _ in 0..sized(150, 1_000, 3_000) {
            let (key, command) = self.random.choice(TYPES).unwrap();
            let (size, changes) = self.keys.entry(key).or_default();
            *size = if *size > 0 && self.random.u8(..30) == 0 { 0 } else { *size + 1 };
            let (command, event) = match *size {
                0 => ("DEL KEY", Event::Removed),
                1 if changes.is_empty() => (command, Event::Written(state(key, 1))),
                1 => (command, Event::Created(state(key, 1))),
                size => (command, Event::Changed(state(key, size))),
            };
            // A few such elements fill a page, so the collections get journals.
            let (line, began) = (command.replace("KEY", key).replace("NEW", &format!("{size:0400}")), time::now());
            let reply =
                clients.iter_mut().map(|it| it.run(&line)).find(|it| error(it).and_then(Moved::parse).is_none());
            assert_eq!(error(&reply.unwrap()), None);
            changes.push((began..=time::now(), event));
        }
    }

    fn check(&self, scene: &Scene) {
        let until = moment();
        scene.wait_until_archived();
        for (key, (_, changes)) in &self.keys {
            let mut lines = scene.history(&format!("{key} --limit 9999 --since {} --until {until}", self.since));
            // The archive of a new shard may begin after its first slots have arrived.
            let gap = lines.iter().position(|line| matches!(line.event, Event::Gap { .. }));
            let gap = gap.map(|at| (at, lines.remove(at)));
            assert_eq!(lines.len(), changes.len(), "{key}: {gap:?} {lines:?}");
            for (number, (line, (times, event))) in lines.iter().zip(changes).enumerate() {
                let expected = match event.clone() {
                    Event::Created(it) | Event::Changed(it) if gap.as_ref().is_some_and(|gap| gap.0 == number) => {
                        Event::Written(it)
                    }
                    event => event,
                };
                assert!(
                    line.event == expected && times.contains(&line.at_ms),
                    "{key}: {line:?} is not {event:?} in {times:?}"
                );
            }
        }
    }
}

#[test]
fn the_history_of_each_type_equals_the_model_through_failovers() {
    let group = Group::of(3);
    let scene = Scene::new(None);
    let start = |number| scene.member_of(&group, number, &[]);
    let mut members = Vec::from([0, 1, 2].map(start).map(ready));
    let (_archiver, mut model) = (scene.archive(&members[0], "1d"), Model::new());
    model.write(&[members[0].addr]);
    let leads = |member: &Server| member.run(["status", "-o", "json"]).text().contains(r#""role":"leader""#);
    members.remove(until_slowly("a member leads", || members.iter().position(leads))).kill();
    members[0].succeed("set after the-failover");
    model.write(&[members[0].addr]);
    model.check(&scene);
}

#[test]
fn the_history_of_each_type_equals_the_model_through_a_move() {
    let (scene, store) = (Scene::new(None), Shards::new(2));
    let first = ready(store.first(1).start(0, &scene.path("live-0")));
    let (_archiver, mut model) = (scene.archive(&first, "1d"), Model::new());
    model.write(&[first.addr]);
    first.kill();
    let live = store.start_all(scene.here.path(), "live-");
    scene.wait_until_archived();
    model.write(&store.clients);
    model.check(&scene);
    let since = moment();
    // The slots of these keys are 3300 and 15495.
    for key in ["{b}", "{a}"] {
        live[0].succeed(&format!("set both:{key} 1"));
    }
    scene.wait_until_archived();
    assert_eq!(counts(&scene.history(&format!("--prefix both: --since {since}"))).iter().sum::<u64>(), 2);
}

#[test]
fn a_history_names_expiry_eviction_and_flush_and_has_no_values_unasked() {
    take_permit();
    let scene = Scene::new(None);
    let fill = |server: &Server, numbers: std::ops::Range<u32>| {
        let (mut client, value) = (Client::connect(server.addr), "x".repeat(256 << 10));
        numbers.for_each(|number| drop(client.ask(&["SET", &number.to_string(), &value])));
    };
    // Nearly all of `maxDataBytes` is written without a log, which the archiver would have to compress.
    let single = Server::start(&scene.path("data"));
    single.succeed("--db 1 set key cached");
    fill(&single, 0..127);
    single.kill();
    let flags = ["--cache-databases", "1", "--cache-max-data-bytes", "33554432", "--cache-only-expiring=false"];
    let server = ready(Server::start_member(&scene.path("data"), &Group::of(1), 0, &flags));
    let (_archiver, mut client) = (scene.archive(&server, "1d"), Client::connect(server.addr));
    client.ask(&[&b"SET"[..], b"\xff\"", b"key"]);
    client.run("SET key secret PX 50");
    until("the key expires", || (client.run("GET key") == Reply::Nil).then_some(()));
    ["SET key secret", "SELECT 1"].iter().for_each(|line| drop(client.run(line)));
    fill(&server, 127..130);
    until("the key is evicted", || (client.run("GET key") == Reply::Nil).then_some(()));
    server.succeed("redis FLUSHDB");
    scene.wait_until_archived();
    assert_eq!(scene.events("key --db 1"), "begin evicted end");
    assert_eq!(scene.events("--hex ff22"), "begin written flush removed end");
    assert_eq!(scene.events("key"), "begin written expired created flush removed end");
    let text = |flags| scene.succeed(&format!("kvs-client history --from TARGET {flags}"));
    assert!(!text("key").contains("secret") && text("key --values").contains("created  string, 6 bytes: secret\n"));
    scene.run("kvs-client history --from data key").assert_fails_naming(2, &["no archive"]);
    scene.run("kvs-server history --from TARGET key --since 2999-01-01T00:00:00Z").assert_fails_naming(2, &["--since"]);
}

#[test]
fn restores_gaps_and_damage_are_lines_of_a_history() {
    let scene = Scene::new(None);
    let server = scene.member("data");
    let archiver = scene.archive(&server, "1d");
    let write = |server: &Server| {
        let before = moment();
        server.succeed("add key 1");
        scene.wait_until_archived();
        before
    };
    let (first, second, third) = (write(&server), write(&server), write(&server));
    drop((archiver, server));
    let since = format!("key --since {first}");
    assert_eq!(scene.events(&format!("key --since {second} --until {third}")), "written");
    assert_eq!(scene.events("key --until 2020-01-01T00:00:00Z"), "none begin");
    let has_second = |path: &std::path::PathBuf| {
        let text = std::io::read_to_string(flate2::read::GzDecoder::new(fs::File::open(path).unwrap())).unwrap();
        text.contains(r#""key":"key","value":"2""#)
    };
    let object = scene.objects().into_iter().find(has_second).unwrap();
    scene.succeed(&format!("kvs-server restore --replace --from TARGET --until {second} --data-dir data"));
    let server = scene.member("data");
    let archiver = scene.archive(&server, "1d");
    write(&server);
    drop(archiver);
    assert_eq!(scene.events(&since), "written changed changed gap start written end");
    fs::write(&object, "damaged").unwrap();
    assert_eq!(scene.events(&since), "written error gap written gap start written end");
    fs::remove_file(object).unwrap();
    assert_eq!(scene.events(&since), "written gap written gap start written end");
}

#[test]
fn a_long_history_keeps_each_loss_with_the_size_before_it() {
    let digest = |sizes: &mut dyn Iterator<Item = u64>| {
        let mut digest = Digest::new(2);
        let event = |size| if size == 0 { Event::Removed } else { Event::Written(state("list", size)) };
        sizes.for_each(|size| digest.add(Line { at_ms: size, event: event(size) }));
        let short = |line: Line| {
            if let Event::Omitted { lines } = line.event { format!("({lines})") } else { line.at_ms.to_string() }
        };
        Vec::from_iter(digest.finish().map(short))
    };
    assert_eq!(digest(&mut (1..=500).chain(0..=300).chain(1..=9)).join(" "), "1 (498) 500 0 1 (298) 300 1 (6) 8 9");
    let flapping = digest(&mut (0..30_000).map(|number| number % 2));
    assert_eq!((flapping.len(), &flapping[0][..]), (10_001, "(20000)"));
}

#[test]
fn an_old_change_of_the_expiry_is_a_line_but_a_renewal_is_not() {
    let mut digest = Digest::new(1);
    for second in 0..100 {
        let lifetime = match second {
            20..40 => Some(3_600),
            40..60 => Some(10),
            _ => None,
        };
        let expires_at_ms = lifetime.map(|lifetime| (second + lifetime) * 1_000);
        digest.add(Line { at_ms: second * 1_000, event: Event::Written(State { expires_at_ms, ..state("list", 1) }) });
    }
    let shown = digest.finish().filter(|line| line.event.is_change()).map(|line| line.at_ms / 1_000);
    assert_eq!(Vec::from_iter(shown), [0, 19, 20, 39, 40, 59, 60, 99]);
}

#[test]
fn a_paged_string_is_a_string_in_a_history_a_restore_and_an_export() {
    let scene = Scene::new(None);
    let server = scene.member("data");
    let _archiver = scene.archive(&server, "1d");
    let mut client = Client::connect(server.addr);
    let long = "x".repeat(10_000);
    client.run(&format!("APPEND session {long}"));
    let (exported, before) = (content(&server), moment());
    assert!(exported.len() == 1 && exported[0].contains(&long));

    client.run("SETRANGE session 9999 yz");
    scene.wait_until_archived();
    let events = Vec::from_iter(scene.history("session").into_iter().map(|line| line.event));
    assert!(events.contains(&Event::Changed(state("string", 10_001))), "{events:?}");
    assert!(scene.restored(&before) == exported);
}

#[test]
fn the_history_of_a_renewed_session_has_each_value_that_was_set() {
    let scene = Scene::new(None);
    let server = scene.member("data");
    let _archiver = scene.archive(&server, "1d");
    let mut client = Client::connect(server.addr);

    let values =
        [("a", 2_000), ("b", 2_000), ("c", 70_000), ("d", 70_000), ("e", 600)].map(|(it, bytes)| it.repeat(bytes));
    for value in &values {
        // These changes would share an entry, if each did not replace the pages of the one before.
        let set = command(&["SET", "session", value, "EX", "1000"]);
        let lines = [set, command(&["SETRANGE", "session", "0", "!"]), command(&["EXPIRE", "session", "2000"])];
        client.send(lines.concat());
        (0..3).for_each(|_| assert_eq!(error(&client.reply().unwrap()), None));
        ["GET session", "GET session", "EXPIRE session 3000"].iter().for_each(|line| drop(client.run(line)));
    }
    scene.wait_until_archived();

    let printed = scene.succeed("kvs-client history --from TARGET session --values");
    for value in values {
        let line = format!("{} bytes", value.len());
        let start = format!(": {}\n", &value[..value.len().min(1024)]);
        assert!(
            printed.split_inclusive('\n').any(|it| it.contains(&line) && it.ends_with(&start)),
            "{line}: {printed}"
        );
    }
}

#[test]
fn the_history_of_a_removed_key_has_the_command_that_restores_it() {
    let scene = Scene::new(None);
    let server = scene.member("data");
    let _archiver = scene.archive(&server, "1d");
    let mut client = Client::connect(server.addr);
    for line in ["SET cart old", "MSET cart new cart:2 other", "DEL cart cart:2"] {
        client.run(line);
        moment();
    }
    scene.wait_until_archived();

    let notes = scene.run("kvs-client history --from TARGET cart").errors;
    let command = notes.lines().find_map(|line| line.split_once("the last removal: ")).expect(&notes).1;
    scene.succeed(&format!("{} --yes --addr {}", command.replace('\'', ""), server.addr));
    assert_eq!(client.run("MGET cart cart:2"), Reply::Array(vec![Reply::Bulk("new".into()), Reply::Nil]));
}

#[test]
fn the_undo_of_a_queue_that_was_used_again_keeps_its_old_and_its_new_jobs() {
    let scene = Scene::new(None);
    let server = scene.member("data");
    let _archiver = scene.archive(&server, "1d");
    let mut client = Client::connect(server.addr);
    for line in ["SET lock mine PX 500", "DEL lock", "RPUSH queue:mail old", "DEL queue:mail", "RPUSH queue:mail new"] {
        client.run(line);
        moment();
    }
    scene.wait_until_archived();

    let notes = |keys: &str| scene.run(&format!("kvs-client history --from TARGET {keys}")).errors;
    for keys in ["queue:mail", "--prefix queue:"] {
        let notes = notes(keys);
        let line = notes.lines().find(|line| line.contains("remov")).expect(&notes);
        let command = &line[line.find("kvs-client restore").unwrap()..];
        scene.succeed(&format!("{} --yes --addr {}", command.replace('\'', ""), server.addr));
        assert_eq!(client.run("LPOP restored:queue:mail"), Reply::Bulk("old".into()), "{notes}");
        assert_eq!(client.run("LRANGE queue:mail 0 -1"), Reply::Array(vec![Reply::Bulk("new".into())]));
    }
    until_slowly("no command restores an expired value", || (!notes("lock").contains("--until")).then_some(()));
}

#[test]
fn the_history_of_a_prefix_has_the_time_that_undoes_a_mistake() {
    let scene = Scene::new(None);
    let server = scene.member("data");
    let _archiver = scene.archive(&server, "1d");
    let mut client = Client::connect(server.addr);
    client.ask(&[&b"SET"[..], b"cart:\xff", b"binary"]);
    client.run("MSET cart:1 old cart:2 old other old");
    client.run("SET cart:2 newer");
    server.succeed("--db 1 set celery job");
    let good = content(&server);
    moment();
    client.run("MSET cart:1 damaged cart:2 damaged");
    scene.wait_until_archived();
    let text = |flags| scene.succeed(&format!("kvs-client history --from TARGET {flags}"));
    let printed = text("--prefix cart: --values");
    let before = printed.lines().take_while(|line| !line.contains("damaged")).last().unwrap();
    assert!(
        before.contains("  before  ") && printed.contains("2 times in cart:*") && !printed.contains("gap"),
        "{printed}"
    );
    assert_eq!(scene.restored(before.split(' ').next().unwrap()), good);
    assert_eq!(counts(&scene.history("--prefix cart:")).iter().sum::<u64>(), 6);
    assert_eq!(counts(&scene.history("--prefix=")).iter().sum::<u64>(), 7);
    for (flags, words) in [
        ("--db 1", "written  celery (string, 3 bytes)"),
        ("celery", "try --db 1"),
        ("cart:*", "try --prefix 'cart:'"),
        ("crat:1", "is 'cart:1'"),
        ("--prefix crat:", "is 'cart:'"),
        ("unrelated", "7 changes of other keys"),
        ("cart:1 --until 2020-01-01", "the archive begins after --until"),
        ("cart:1 --since 2999-01-01 --until 2999-01-02", "check that the archiver runs"),
    ] {
        assert!(text(flags).contains(words), "{}", text(flags));
    }
}

#[test]
fn a_mistake_amid_steady_writes_begins_a_line() {
    // The number of keys in each step of the mistake, the pause between the steps in milliseconds, and the change.
    let written = || Event::Written(state("string", 1));
    for (batch, pause_ms, event) in
        [(1_000, 10, written()), (40, 60_000, written()), (1, 2, written()), (1, 500, Event::Removed)]
    {
        let mut random = fastrand::Rng::with_seed(7);
        let mut changes = Vec::from_iter((0..12_000).map(|_| (random.u64(..600_000), written())));
        let mistake = (500_000..560_000).step_by(pause_ms).take(100);
        changes.extend(mistake.flat_map(|at_ms| vec![(at_ms, event.clone()); batch]));
        changes.sort_by_key(|(at_ms, _)| *at_ms);
        let total = changes.len() as u64;
        let mut bursts = Bursts::default();
        for (at_ms, event) in changes {
            bursts.add(0, b"key", Line { at_ms, event });
        }
        let lines = bursts.finish(8);
        let is_just_before = |line: &Line| line.event == Event::Before && (499_950..500_000).contains(&line.at_ms);
        assert!(lines.len() <= 20 && lines.iter().any(is_just_before), "{batch} each {pause_ms} ms: {lines:?}");
        assert_eq!(counts(&lines).iter().sum::<u64>(), total);
    }
}

#[test]
fn no_time_is_offered_to_undo_an_expiry() {
    let mut bursts = Bursts::default();
    bursts.add(0, b"key", Line { at_ms: 10, event: Event::Written(state("string", 1)) });
    bursts.add(0, b"key", Line { at_ms: 20, event: Event::Expired });
    let offered = bursts.finish(8).into_iter().filter(|line| line.event == Event::Before);
    assert_eq!(Vec::from_iter(offered.map(|line| line.at_ms)), [9]);
}
