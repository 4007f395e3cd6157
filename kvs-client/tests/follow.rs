//! Tests the moves from and to a real Redis: `--follow`, `--verify`, and the import of an AOF.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

mod field_times;
mod into_redis;
mod round_trip;
mod source;
mod verdict;

use crate::support;

use std::fmt::Write as _;
use std::fs;
use std::io::{BufRead as _, BufReader, Lines};
use std::net::SocketAddr;
use std::process::{Child, ChildStderr, Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use support::redis::{run_commands, servers};
use support::{Outcome, Server, run};

/// The settings of a managed Redis.
const MANAGED: [&str; 6] = ["--rename-command", "PSYNC", "", "--rename-command", "CONFIG", ""];

struct Follower {
    child: Child,
    lines: Lines<BufReader<ChildStderr>>,
}

impl Follower {
    fn start(server: &Server, redis: SocketAddr, flags: &[&str]) -> Self {
        Self::start_at(server, &redis.to_string(), &[&["--all-databases"], flags].concat())
    }

    fn start_at(server: &Server, url: &str, flags: &[&str]) -> Self {
        let mut command = server.client(["import", "--follow", "--from-redis", url]);
        command.args(flags);
        Self::spawn(command)
    }

    /// Starts an import or an export, and waits until it has copied all keys.
    fn spawn(mut command: Command) -> Self {
        command.env("KVS_IMPORT_QUIET_TIME", "200ms").env("KVS_EXPORT_QUIET_TIME", "200ms");
        let mut child = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
        let mut follower = Self { lines: BufReader::new(child.stderr.take().unwrap()).lines(), child };
        follower.wait_for("expected stop: up to ");
        follower.wait_for("changes follow");
        follower
    }

    fn wait_for(&mut self, words: &str) {
        let (mut seen, began) = (String::new(), Instant::now());
        while !seen.contains(words) {
            assert!(began.elapsed() < Duration::from_secs(120), "{seen}");
            seen += &self.lines.next().unwrap_or_else(|| panic!("no {words:?} in {seen}")).unwrap();
        }
    }

    #[track_caller]
    fn assert_ends(self, expected: i32, words: &str) {
        let (code, messages) = self.end();
        // A signal that arrives while the command fails by itself can determine the exit code.
        let has_failed_early = expected != 0 && code == Some(143) && messages.contains("NOT in step");
        assert!(has_failed_early || (code == Some(expected) && messages.contains(words)), "{code:?}: {messages}");
    }

    fn end(self) -> (Option<i32>, String) {
        self.signal();
        self.wait()
    }

    fn signal(&self) {
        kill_process(Pid::from_child(&self.child), Signal::TERM).unwrap();
    }

    /// Returns the exit code and the remaining messages.
    fn wait(mut self) -> (Option<i32>, String) {
        let messages = self.lines.by_ref().map(Result::unwrap).collect();
        (self.child.wait().unwrap().code(), messages)
    }
}

impl Drop for Follower {
    fn drop(&mut self) {
        let _ = (self.child.kill(), self.child.wait());
    }
}

/// Ends the loop of an application, also if its test panics.
struct Stop<'a>(&'a AtomicBool);
impl Drop for Stop<'_> {
    fn drop(&mut self) {
        self.0.store(true, SeqCst);
    }
}

fn verify(server: &Server, redis: SocketAddr) -> Outcome {
    server.run(["import", "--all-databases", "--verify", "--from-redis", &redis.to_string()])
}

/// Runs `act` while an application works on a queue in Redis.
fn beside_a_queue<T>(redis: SocketAddr, act: impl FnOnce() -> T) -> T {
    let work = |job: i64| {
        let old = job - 5;
        let work = format!("LPUSH wait {job}\nHSET job/{job} n 1\nRPOP wait\nDEL job/{old}\nZADD done {job}.1 {job}");
        format!("{work}\nSET lock/{job} x PX 50\nINCR key/{job}")
    };
    beside(redis, work, act)
}

/// Runs `act` while an application repeats the commands of `work`, which gets the number of the round.
fn beside<T>(redis: SocketAddr, work: impl Fn(i64) -> String + Sync, act: impl FnOnce() -> T) -> T {
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let _stop = Stop(&is_over);
        scope.spawn(|| {
            for job in (0..).take_while(|_| !is_over.load(SeqCst)) {
                run_commands(redis, &work(job));
                std::thread::sleep(Duration::from_millis(2));
            }
        });
        act()
    })
}

#[test]
#[ignore = "needs Redis"]
fn a_move_under_load_loses_nothing() {
    let (redis, server, _directory) = servers(&MANAGED);
    let mut commands = "XADD events 1-1 a b\nXADD events 2-1 c d\nXGROUP CREATE events workers 0\n".to_owned();
    (0..6000).for_each(|number| writeln!(commands, "SET key/{number} 0\nLPUSH wait old-{number}").unwrap());
    run_commands(redis.addr, &format!("{commands}SELECT 2\nSET flushed 1"));
    let follower = beside_a_queue(redis.addr, || {
        let mut follower = Follower::start(&server, redis.addr, &[]);
        run_commands(redis.addr, "SELECT 2\nFLUSHDB");
        follower.wait_for("was flushed");
        // No message announces this removal.
        run_commands(redis.addr, "CLIENT KILL TYPE pubsub\nDEL key/5999");
        follower.wait_for("changes follow");
        follower
    });
    run_commands(redis.addr, "XREADGROUP GROUP workers ann COUNT 1 STREAMS events >\nEXPIRE key/5998 9000");
    run_commands(redis.addr, "XADD trimmed 1-1 a b\nXGROUP CREATE trimmed g 0\nXREADGROUP GROUP g c STREAMS trimmed >");
    run_commands(redis.addr, "XTRIM trimmed MAXLEN 0");
    run_commands(redis.addr, "DEL key/5997\nSADD key/5997 retyped\nRENAME key/5996 renamed\nSELECT 7\nSET new 1");
    run_commands(
        redis.addr,
        r##"FUNCTION LOAD "#!lua name=jobs\nredis.register_function('f', function() return 7 end)""##,
    );
    let (code, messages) = follower.end();
    assert!(code == Some(0) && messages.contains("is in step"), "{messages}");
    let questions = "LRANGE wait 0 -1\nZRANGE done 0 -1\nMGET key/0 key/5999 renamed\nSMEMBERS key/5997\nKEYS job/0\n\
                     XPENDING events workers\nSELECT 2\nDBSIZE\nSELECT 7\nGET new\nFCALL f 0";
    assert_eq!(run_commands(server.addr, questions), run_commands(redis.addr, questions));
    let compared = verify(&server, redis.addr);
    assert_eq!((compared.code, compared.text()), (Some(0), ""), "{}", compared.errors);
}

#[test]
#[ignore = "needs Redis"]
fn a_follower_never_claims_more_than_it_knows() {
    let (redis, server, _directory) = servers(&[]);
    let addr = redis.addr;
    let (code, messages) = beside_a_queue(addr, || Follower::start(&server, addr, &["--quiet-time", "2s"]).end());
    assert!(code == Some(1) && messages.contains("NOT in step") && messages.contains("still receives"), "{messages}");

    run_commands(server.addr, "SET of-the-store 1");
    let again = server.run(["import", "--follow", "--from-redis", &addr.to_string()]);
    again.assert_fails_naming(2, &["nothing was copied", "--delete-extra"]);
    server.run(["get", "of-the-store"]).assert_prints("1\n");
    let mut follower = Follower::start(&server, addr, &["--delete-extra", "--timeout", "2"]);
    assert_eq!(run_commands(server.addr, "EXISTS of-the-store"), ":0\r\n+OK\r\n");

    drop(redis);
    follower.wait_for("NOT in step");
    assert_eq!(follower.child.wait().unwrap().code(), Some(3));
}

#[test]
#[ignore = "needs Redis"]
fn a_follower_outlasts_a_restart_of_the_store_and_notices_lost_keys() {
    let (redis, server, directory) = servers(&[]);
    run_commands(redis.addr, "SET early 1");
    let (mut follower, addr) = (Follower::start(&server, redis.addr, &[]), server.addr.to_string());
    server.kill();
    run_commands(redis.addr, "SET late 1");
    follower.wait_for("will be copied again");
    let server = Server::start_at(&directory.path().join("data"), &addr);
    follower.wait_for("changes follow");
    server.run(["get", "late"]).assert_prints("1\n");

    run_commands(server.addr, "FLUSHALL");
    let (code, messages) = follower.end();
    assert!(code == Some(1) && messages.contains("has lost keys"), "{messages}");
}

#[test]
#[ignore = "needs Redis"]
fn a_redis_that_restarts_empty_deletes_nothing() {
    let (redis, server, directory) = servers(&[]);
    run_commands(redis.addr, "SET only-copy 1");
    let (mut follower, port) = (Follower::start(&server, redis.addr, &["--delete-extra"]), redis.addr.port());
    drop(redis);
    let empty = kvs_testing::Redis::start(directory.path(), &[]);
    run_commands(empty.addr, &format!("CONFIG SET port {port}"));
    follower.wait_for("was restarted");
    assert_eq!(follower.child.wait().unwrap().code(), Some(1));
    let again = server.run(["import", "--follow", "--delete-extra", "--from-redis", &format!("127.0.0.1:{port}")]);
    again.assert_fails_naming(2, &["the only copy"]);
    server.run(["get", "only-copy"]).assert_prints("1\n");
}

#[test]
#[ignore = "needs Redis"]
fn verify_names_each_key_that_differs_and_changes_nothing() {
    let (redis, server, _directory) = servers(&[]);
    let same = "ZADD same 0.1 a 1e30 b\nSET timed 1 EX 1000\nXADD s 1-1 a b\nXGROUP CREATE s g 0\nSADD set a b c";
    run_commands(redis.addr, &format!("{same}\nSET text a\nRPUSH list a b\nSET type a\nSET ttl a\nSET theirs a"));
    run_commands(server.addr, &format!("{same}\nSET text b\nRPUSH list b a\nSADD type a\nSET ttl a EX 1000"));
    run_commands(server.addr, "XREADGROUP GROUP g ann STREAMS s >\nSELECT 3\nSET ours a");
    for _ in 0..2 {
        let outcome = verify(&server, redis.addr);
        let mut lines: Vec<_> = outcome.text().lines().collect();
        lines.sort_unstable();
        let expected = [
            "database 0, 'list': another value",
            "database 0, 's': another value",
            "database 0, 'text': another value",
            "database 0, 'theirs': only in Redis",
            "database 0, 'ttl': another expiry",
            "database 0, 'type': another type",
            "database 3, 'ours': only in the store",
        ];
        assert_eq!((outcome.code, &lines[..]), (Some(1), &expected[..]), "{}", outcome.errors);
    }
}

#[test]
#[ignore = "needs Redis"]
fn an_aof_is_imported_whole_or_not_at_all() {
    let (redis, server, directory) = servers(&["--appendonly", "yes", "--appendfsync", "always"]);
    run_commands(redis.addr, "RPUSH jobs finished\nSET gone 1 PX 1\nSAVE\nLPOP jobs\nSET newer 1");
    drop(redis);
    let (here, parts) = (directory.path(), directory.path().join("appendonlydir"));
    let import = |path: &str| run(server.client(["import", "--rdb-reader", "redis-check-rdb", path]).current_dir(here));
    let later = b"*2\r\n$4\r\nLPOP\r\n$4\r\njobs\r\n*3\r\n$3\r\nSET\r\n$5\r\nnewer\r\n$1\r\n1\r\n";
    let (old_form, log) =
        ([fs::read(here.join("dump.rdb")).unwrap(), later.into()].concat(), "appendonly.aof.1.incr.aof");
    let written = fs::read(parts.join(log)).unwrap();
    fs::write(here.join("with-snapshot"), &old_form).unwrap();
    fs::write(here.join("commands"), &written).unwrap();
    for path in [".", "appendonlydir", "appendonlydir/appendonly.aof.manifest", "with-snapshot", "commands"] {
        import(path).assert_notes("", "imported 1 keys");
        assert_eq!(run_commands(server.addr, "KEYS *\nDEL newer"), "*1\r\n$5\r\nnewer\r\n:1\r\n+OK\r\n", "{path}");
    }
    assert_eq!(fs::read(parts.join(log)).unwrap(), written);

    let cut = &old_form[..old_form.len() - 3];
    fs::write(here.join("cut.aof"), cut).unwrap();
    import("cut.aof").assert_fails_naming(7, &["cannot read the AOF"]);
    assert_eq!(fs::read(here.join("cut.aof")).unwrap(), cut);
    let manifest = fs::read_to_string(parts.join("appendonly.aof.manifest")).unwrap();
    fs::write(parts.join("cut.manifest"), manifest.lines().next().unwrap()).unwrap();
    import("appendonlydir/cut.manifest").assert_fails_naming(7, &["cut short", log]);
    fs::remove_file(parts.join("cut.manifest")).unwrap();
    import("appendonlydir/appendonly.aof.1.base.rdb").assert_fails_naming(7, &["only a part"]);
    fs::remove_file(parts.join(log)).unwrap();
    import("appendonlydir").assert_fails_naming(7, &["lacks", log]);
    server.run(["count"]).assert_prints("0\n");
}
