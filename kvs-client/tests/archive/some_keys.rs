//! Restores some keys into a running store.

use std::fs;
use std::process::Stdio;

use kvs_testing::Running;
use kvs_testing::resp::{Client, Reply, bulk};
use rustix::process::{Pid, Signal, kill_process};

use super::{Scene, WRITES, content, moment, progress, spawn};
use crate::support::shards::Shards;
use crate::support::{Server, programs, run, until, until_slowly};

/// The fields of a hash that is larger than the queue of an import.
const FIELDS: i64 = 1_500;

impl Scene {
    fn restore_command(&self, server: &Server, flags: &str) -> std::process::Command {
        fs::create_dir_all(self.path("scratch")).unwrap();
        self.command(&format!("kvs-client --addr {} restore --scratch-dir scratch {flags}", server.addr))
    }

    #[track_caller]
    fn restore_keys(&self, server: &Server, flags: &str, code: i32, words: &str) -> String {
        let outcome = run(&mut self.restore_command(server, flags));
        let said = format!("{}{}", outcome.text(), outcome.errors);
        assert!(outcome.code == Some(code) && said.contains(words), "{:?}: {said}", outcome.code);
        assert_eq!(self.leftovers(), 0);
        said
    }

    fn leftovers(&self) -> usize {
        fs::read_dir(self.path("scratch")).unwrap().count()
    }
}

#[test]
fn keys_return_beside_or_in_place_of_the_present_ones_and_mistakes_change_nothing() {
    let scene = Scene::new(None);
    let server = scene.member("data");
    let (_archiver, mut client) = (scene.archive(&server, "1d"), Client::connect(server.addr));
    let more = ["HSET cart:1 tea 2", "SADD cart:2 tea", "ZADD cart:3 1.5 tea", "SET jobs:count 1"];
    WRITES.iter().chain(&more).for_each(|line| drop(client.run(line)));
    server.succeed("--db 1 set cart:1 other");
    let old = content(&server);
    client.run("SET other-lock mine PX 1000");
    client.run("SET lock mine PX 1000");
    let before = moment();
    for line in ["DEL jobs events cart:2 session", "RPUSH jobs new", "SET cart:1 wrong", "INCR jobs:count"] {
        client.run(line);
    }
    until("the lock expires", || (client.run("GET lock") == Reply::Nil).then_some(()));
    let (after, broken) = (moment(), content(&server));
    let at = |time: &str, flags: &str, code, words| {
        scene.restore_keys(&server, &format!("--from TARGET --until {time} {flags}"), code, words)
    };

    at(&before, "--prefix cart: --replace", 1, "1 to create, 2 to replace");
    at(&before, "--prefix cart:", 1, "cart:1 (hash, 1 element): the present value stays");
    scene.restore_keys(&server, "--from TARGET --key jobs --yes", 2, "name a time with --until");
    let (tokens, flags) = (scene.path("tokens"), format!("--from TARGET --until {before} --key jobs --yes"));
    fs::write(&tokens, "tokens: [{name: viewer, role: read, token: only-for-reading-1}]").unwrap();
    fs::write(scene.path("token"), "only-for-reading-1").unwrap();
    let other = Server::start_with(&scene.path("other"), &[format!("--auth-tokens={}", tokens.display())]);
    let refused = run(&mut scene.restore_command(&other, &format!("{flags} --token-file token")));
    assert!(refused.code != Some(0) && refused.text().is_empty(), "{refused:?}");
    assert!(refused.errors.contains("another store") && refused.errors.contains("write"), "{refused:?}");
    at(&before, "--key jobs --yes", 1, "--as PREFIX");
    at(&after, "--key jobs --key events --replace --yes", 1, "lacks the key 'events'");
    at(&before, "--prefix cart:* --yes", 1, "not a wildcard");
    at(&before, "--prefix= --replace --yes", 2, "empty");
    at(&before, "--replace --yes", 2, "--key");
    at(&before, "--key lock --yes", 1, "expired since, and not restored: 1 key of the selection");
    at(&before, "--key jobs --db 1 --yes", 1, "try --db 0");
    at("2020-01-01T00:00:00Z", "--key jobs --yes", 7, "the nearest time");
    scene.restore_keys(&server, "--from nowhere --key jobs --yes", 7, "nothing was restored");
    assert_eq!(run(scene.restore_command(&server, "--from TARGET --replace --yes").env("KVS_DB", "0")).code, Some(2));
    assert_eq!(content(&server), broken);

    at(&before, "--key jobs --as old: --yes", 0, "old:jobs (list, 2 elements)\nrestored 1 key\n");
    assert_eq!(client.run("LPOP old:jobs"), bulk("b"));
    at(&before, "--key jobs --as old: --yes", 1, "another --as");
    assert_eq!(["LPOP old:jobs", "GET jobs:count"].map(|line| client.run(line)), [bulk("c"), bulk("2")]);
    at(&before, "--prefix cart: --key cart:2 --yes", 1, "because 1 existing key kept another value");
    assert_eq!(client.run("SREM cart:2 tea"), Reply::Number(1));
    at(&before, "--prefix cart: --keep-later-writes --yes", 0, "restored 1 key; 2 existing keys stayed");
    let said = at(&before, "--db 0 --replace --yes", 0, "restored 8 keys");
    assert_eq!(content(&server), old);
    at(
        said.split("--until ").nth(1).unwrap().split(' ').next().unwrap(),
        "--key cart:1 --replace --yes",
        0,
        "restored",
    );
    assert_eq!(client.run("GET cart:1"), bulk("wrong"));
    for line in ["set page 1", "redis FLUSHDB"] {
        server.succeed(&format!("--db 2 {line}"));
    }
    for line in ["--db 1 set cart:2 later", "--db 1 redis FLUSHDB", "--db 2 set page 2", "--db 2 redis FLUSHDB"] {
        server.succeed(line);
    }
    let said = at("before-flush", "--db 1 --yes", 0, "restored 2 keys");
    assert!(said.matches("\nflush: ").count() == 1 && said.contains("2 keys of database 1\n"), "{said}");
    server.run(["--db", "1", "get", "cart:1"]).assert_prints("other\n");
}

#[test]
fn a_restore_fails_for_each_existing_key_unless_it_has_the_old_value() {
    let scene = Scene::new(None);
    let server = Server::start(&scene.path("data"));
    let mut client = Client::connect(server.addr);
    let keys = [
        ("SET text old EX 900", "SET text new"),
        ("RPUSH list a b", "LSET list 1 c"),
        ("HSETEX hash EX 900 FIELDS 1 f old", "HSET hash f new"),
        ("SADD set a b", "SREM set b"),
        ("ZADD zset 1.5 a", "ZADD zset 2 a"),
        ("XADD stream 1-1 f old", "XADD stream 2-1 f new"),
    ];
    let large = "for n = 1, 300 do redis.call('RPUSH', 'large', string.rep('x', 8000) .. n) end";
    client.ask(&["EVAL", large, "0"]);
    let others = ["XGROUP CREATE stream mail 0", "XREADGROUP GROUP mail ann STREAMS stream >", "SET lost old"];
    for line in keys.map(|(create, _)| create).into_iter().chain(others) {
        client.run(line);
    }
    scene.succeed(&format!("kvs-client --addr {} backup monday", server.addr));

    client.run("DEL lost");
    scene.restore_keys(&server, "--from monday --db 0 --yes", 0, "restored 1 key; 7 existing keys stayed");
    for line in keys.map(|(_, change)| change).into_iter().chain(["DEL lost"]) {
        client.run(line);
    }
    scene.restore_keys(&server, "--from monday --db 0 --yes", 1, "because 6 existing keys kept another value");
    assert_eq!(client.run("MGET lost text"), Reply::Array(vec![bulk("old"), bulk("new")]));
}

#[test]
fn a_team_restores_its_own_keys_and_no_others() {
    let scene = Scene::new(None);
    let source = Server::start_scratch(&scene.path("source"));
    for line in ["set shop:cart book", "redis RPUSH shop:jobs a", "set motd hi", "set bank:card 4111"] {
        source.succeed(line);
    }
    let backup = scene.path("backup").display().to_string();
    source.succeed(&format!("backup {backup}"));

    let tokens = scene.path("tokens");
    fs::write(&tokens, "tokens: [{name: shop, role: write, token: token-of-the-shop, keys: ['shop:*', motd]}]")
        .unwrap();
    fs::write(scene.path("token"), "token-of-the-shop").unwrap();
    let server = Server::start_with(&scene.path("data"), &[format!("--auth-tokens={}", tokens.display())]);
    let restore = |flags: &str, code, words| {
        scene.restore_keys(&server, &format!("--from {backup} --yes --token-file token {flags}"), code, words)
    };

    restore("--prefix shop:", 0, "restored 2 keys");
    restore("--key motd", 0, "restored 1 key");
    restore("--key shop:cart --as shop:old:", 0, "restored 1 key");
    restore("--key shop:cart --key bank:card --replace", 4, "limited to the keys [shop:*, motd]");
}

#[test]
fn a_restore_names_the_held_jobs_of_its_queues() {
    let scene = Scene::new(None);
    let server = Server::start_scratch(&scene.path("data"));
    let mut client = Client::connect(server.addr);
    let holds = ["HSET kvs:redeliver mail 0", "HSET {mail}:held 1:1:1:right held"];
    for line in holds.into_iter().chain(["RPUSH mail waiting", "RPUSH other job", "SET {mail}:count 1"]) {
        client.run(line);
    }
    let backup = scene.path("backup").display().to_string();
    server.succeed(&format!("backup {backup}"));
    client.run("FLUSHDB");
    let restore =
        |flags: &str| scene.restore_keys(&server, &format!("--from {backup} --yes {flags}"), 0, "restored 1 key");

    assert!(restore("--key mail").contains("in '{mail}:held'"));
    assert!(restore("--prefix ma --as old:").contains("in '{mail}:held'"));
    assert!(!restore("--key other").contains("held"));
    assert_eq!(client.run("DBSIZE"), Reply::Number(3));

    restore("--key {mail}:held --as old:");
    assert_eq!(client.run("HVALS old:{mail}:held"), Reply::Array(vec![bulk("held")]));
}

#[test]
fn an_earlier_flush_does_not_stand_in_for_one_that_the_archiver_has_missed() {
    let scene = Scene::new(None);
    let server = scene.member("data");
    let archiver = scene.archive(&server, "1d");
    let flush = |value| [&format!("set job {value}"), "redis FLUSHALL"].map(|line| server.succeed(line));
    flush("monday");
    scene.wait_until_archived();
    until_slowly("the store knows its archive", || progress(server.addr)?.range_ms);
    drop(archiver);
    flush("tuesday");
    scene.restore_keys(&server, "--from TARGET --until before-flush --db 0 --yes", 7, "may lack the last flush");
    assert_eq!(content(&server), [""; 0]);
}

#[test]
fn the_plan_of_before_flush_names_the_flush_before_it() {
    let scene = Scene::new(None);
    let server = scene.member("data");
    let _archiver = scene.archive(&server, "1d");
    let flush = |key| [&format!("set {key} value"), "redis FLUSHDB"].map(|line| server.succeed(line));
    flush("cart");
    // Flushes within 10 s count as one.
    std::thread::sleep(std::time::Duration::from_millis(10_100));
    flush("other");
    let said = scene.restore_keys(&server, "--from TARGET --until before-flush --key cart --yes", 1, "earlier flush: ");
    let point = said.split(' ').find(|word| word.starts_with("before-flush@")).unwrap();
    scene.restore_keys(&server, &format!("--from TARGET --until {point} --key cart --yes"), 0, "restored 1 key");
}

#[test]
fn a_restore_warns_of_the_archive_of_another_store() {
    let scenes = [Scene::new(None), Scene::new(None)];
    let servers = scenes.each_ref().map(|scene| scene.member("data"));
    let _archivers = [0, 1].map(|number| scenes[number].archive(&servers[number], "1d"));
    servers[0].succeed("set cart value");
    for (server, warns) in servers.iter().zip([false, true]) {
        until_slowly("the store reports its archive", || progress(server.addr)?.range_ms);
        let said = scenes[0].restore_keys(server, "--from TARGET --until latest --key cart --replace", 1, "keys: ");
        assert_eq!(said.contains("may belong to another store"), warns, "{said}");
    }
}

#[test]
fn a_restore_into_a_sealed_store_does_not_blame_the_archiver() {
    let scene = Scene::new(None);
    let server = scene.member("data");
    let _archiver = scene.archive(&server, "1d");
    super::hand_over::seal(&server, "west");
    server.succeed("hand-over --to west");
    let said = scene.restore_keys(&server, "--from TARGET --until latest --db 0", 7, "handed over to west");
    assert!(!said.contains("archiver"), "{said}");
}

#[test]
fn keys_return_to_their_shards() {
    let scene = Scene::new(None);
    let live = Shards::new(2).start_all(scene.here.path(), "live-");
    let _archiver = scene.archive(&live[0], "1d");
    // The slots of these keys are 3300 and 15495.
    let each = |line: &str| ["b", "a"].map(|key| live[0].succeed(&line.replace("KEY", key)));
    each("redis RPUSH KEY job");
    let (before, old) = (moment(), content(&live[0]));
    scene.succeed(&format!("kvs-client --addr {} backup monday", live[0].addr));
    for source in [&format!("TARGET --until {before}"), "monday"] {
        each("redis DEL KEY");
        scene.restore_keys(&live[1], &format!("--from {source} --key a --key b --yes"), 0, "restored 2 keys");
        assert_eq!(content(&live[0]), old);
    }
    scene.restore_keys(&live[0], "--from monday --key a --as old: --yes", 0, "other slots");
    assert!(!scene.restore_keys(&live[0], "--from monday --key a --as {a} --yes", 0, "{a}a").contains("other slots"));
}

#[test]
fn a_key_stays_whole_through_interruptions_an_eviction_and_a_second_user() {
    let scene = Scene::new(None);
    let server = Server::start(&scene.path("data"));
    let mut client = Client::connect(server.addr);
    let fill = "for n = ARGV[1], ARGV[1] + 99 do redis.call('HSET', 'big', n, string.rep('x', 8000)) end";
    (0..FIELDS).step_by(100).for_each(|first| drop(client.ask(&["EVAL", fill, "0", &first.to_string()])));
    scene.succeed(&format!("kvs-client --addr {} backup monday", server.addr));
    let start = || {
        let mut command = scene.restore_command(&server, "--from monday --key big --replace --yes");
        Running(command.stdout(Stdio::null()).spawn().unwrap())
    };
    // Each step: whether the import has begun, and the signal. Without one, the incomplete copy is removed.
    for (is_importing, signal) in [
        (false, Some(Signal::INT)),
        (false, Some(Signal::KILL)),
        (true, Some(Signal::TERM)),
        (true, Some(Signal::HUP)),
        (true, None),
    ] {
        client.run("SET big present");
        let mut restore = start();
        let pid = Pid::from_child(&restore.0);
        let has_data =
            || fs::read_dir(scene.path("scratch")).unwrap().any(|it| it.unwrap().path().join("data").exists());
        until("the step has begun", || {
            let has_begun = if is_importing { client.run("DBSIZE") == Reply::Number(2) } else { has_data() };
            (has_begun || restore.0.try_wait().unwrap().is_some()).then_some(())
        });
        let evict = "for _, key in ipairs(redis.call('KEYS', 'big.*')) do \
                     if redis.call('HLEN', key) < tonumber(ARGV[1]) then redis.call('DEL', key) end end";
        match signal.filter(|_| restore.0.try_wait().unwrap().is_none()) {
            Some(signal) => kill_process(pid, signal).unwrap(),
            None => drop(client.ask(&["EVAL", evict, "0", &FIELDS.to_string()])),
        }
        let status = restore.0.wait().unwrap();
        let is_restored = client.run("HLEN big") == Reply::Number(FIELDS);
        assert!(is_restored || !status.success() && client.run("GET big") == bulk("present"), "{signal:?}: {status}");
        assert_eq!(client.run("DBSIZE"), Reply::Number(1), "{signal:?}");
        assert!(scene.leftovers() == 0 || signal == Some(Signal::KILL), "{signal:?}");
        // Waits for the server of a killed restore.
        for directory in fs::read_dir(scene.path("scratch")).unwrap() {
            fs::File::open(directory.unwrap().path()).unwrap().lock().unwrap();
        }
    }
    assert_eq!([start(), start()].map(|mut restore| restore.0.wait().unwrap().code()), [Some(0); 2]);
    assert_eq!(["HLEN big", "DBSIZE"].map(|line| client.run(line)), [FIELDS, 1].map(Reply::Number));
}

#[test]
fn an_archiver_under_nohup_outlives_its_terminal() {
    let scene = Scene::new(None);
    let server = scene.member("data");
    let mut nohup = kvs_testing::clean_command(std::path::PathBuf::from("/usr/bin/nohup"));
    nohup.arg(programs().join("kvs-client")).arg(format!("--addr={}", server.addr));
    let mut archiver = spawn(nohup.args(["archive", "--interval=50ms"]).arg(scene.path("target")));
    scene.wait_until_archived();
    kill_process(Pid::from_child(&archiver.0), Signal::HUP).unwrap();
    server.succeed("set later write");
    scene.wait_until_archived();
    assert_eq!(archiver.0.try_wait().unwrap(), None);
}

#[test]
fn an_export_and_a_dump_name_the_functions_that_they_lack() {
    let scene = Scene::new(None);
    let server = Server::start(&scene.path("data"));
    assert!(!server.succeed("export").contains("functions"));
    let library = "#!lua name=billing\nredis.register_function('one', function() return 1 end)";
    assert_eq!(Client::connect(server.addr).ask(&["FUNCTION", "LOAD", library]), bulk("billing"));
    assert!(server.lose("export", "functions").contains("were not exported: billing;"));
    server.kill();
    let dump = "kvs-server dump --data-dir data";
    let refused = scene.run(dump);
    assert!(refused.code == Some(1) && refused.errors.ends_with("--accept-loss functions\n"), "{refused:?}");
    scene.run(&format!("{dump} --accept-loss functions")).assert_notes("\n", "not in the dump: billing");
}

#[test]
fn fields_return_with_their_times_unless_they_have_expired_since() {
    let scene = Scene::new(None);
    let server = scene.member("data");
    let _archiver = scene.archive(&server, "1d");
    let mut client = Client::connect(server.addr);
    client.run("HSETEX cart:1 PXAT 4102444800000 FIELDS 1 tea 2");
    let lasting = content(&server);
    client.run("HSETEX cart:1 PX 2000 FIELDS 1 offer 1");
    client.run("HSETEX cart:2 PX 2000 FIELDS 1 offer 1");
    let before = moment();
    client.run("DEL cart:1");
    until("the offer expires", || (client.run("EXISTS cart:2") == Reply::Number(0)).then_some(()));
    scene.restore_keys(&server, &format!("--from TARGET --until {before} --prefix cart: --yes"), 0, "expired");
    assert_eq!(content(&server), lasting);
}
