//! Compares the replies of the server with those of Redis, command by command. The test starts both servers as
//! processes on loopback ports. If Redis is not installed, the test is skipped, or fails if `CI` is set.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use crate::support;

use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Instant;

use support::resp::{Client, Reply};
use support::{Process, say, until};
use tempfile::tempdir;

/// The commands to compare, one per line. `@name` stands for the script `name` of a library, and `=release` for
/// `RELEASE`.
const COMMANDS: &str = include_str!("support/redis_commands.txt");
const EFFECTS: &str = include_str!("support/script_effects.lua");
/// The script of docs/redis-compatibility.md that releases a lock.
const RELEASE: &str = r#"return redis.call("get", KEYS[1]) == ARGV[1] and redis.call("del", KEYS[1]) or 0"#;
/// Debian's package redis-tools installs the `redis-server` binary under this name.
const PROGRAM: &str = "/usr/bin/redis-check-rdb";
/// The prefix of the commands that return a counter and a TTL in milliseconds.
const RATE_LIMIT: &str = "EVAL @rate-limit-redis-";

/// An empty Redis server process, which is killed when the test ends.
struct Redis(Child);

impl Drop for Redis {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn start_redis(here: &Path) -> (Redis, SocketAddr) {
    let program = here.join("redis-server");
    symlink(PROGRAM, &program).unwrap();
    let addr = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    let mut command = Command::new(program);
    command.args(["--bind", "127.0.0.1", "--save", "", "--port", &addr.port().to_string()]);
    let redis = Redis(command.current_dir(here).stdout(Stdio::null()).spawn().unwrap());
    until("Redis listens", || TcpStream::connect(addr).ok());
    (redis, addr)
}

/// The words of a command for Redis, and for the server. In place of a library's script, Redis gets the script of
/// `EFFECTS` with the same effect, and the server gets the digest of the library's text.
fn words(line: &str) -> (Vec<String>, Vec<String>) {
    let word = |word| if word == "=release" { RELEASE } else { word }.to_owned();
    let mut redis: Vec<String> = line.split(' ').map(word).collect();
    let mut ours = redis.clone();
    if let Some(name) = line.strip_prefix("EVAL @").and_then(|rest| rest.split(' ').next()) {
        let (shared, effects) = EFFECTS.split_once("\n\n").unwrap();
        let (_, rest) = effects.split_once(&format!("-- {name} ")).unwrap();
        let (digest, rest) = rest.split_once('\n').unwrap();
        redis[1] = format!("{shared}\n{}", rest.split("\n\n").next().unwrap());
        (ours[0], ours[1]) = ("EVALSHA".to_owned(), digest.to_owned());
    }
    (redis, ours)
}

/// By how much the time in the reply to `line` may differ, in the unit of that time. Returns 0 for other replies.
/// The two servers run each command at different moments, which are at most `elapsed_ms` apart.
fn tolerance(line: &str, elapsed_ms: u64) -> u64 {
    match line.split(' ').next().unwrap() {
        // The commands set whole seconds, and the reply is rounded to the nearest second.
        "TTL" => elapsed_ms / 500,
        "EXPIRETIME" => elapsed_ms / 1000 + 1,
        "PTTL" | "PEXPIRETIME" => elapsed_ms,
        _ if line.starts_with(RATE_LIMIT) => elapsed_ms,
        _ => 0,
    }
}

/// Whether two replies to `line` match. Our error message may have extra text at the end, and a time may differ by its
/// `tolerance`. `queued` has the commands of the last transaction.
fn agree(line: &str, queued: &[&str], elapsed_ms: u64, redis: &Reply, ours: &Reply) -> bool {
    match (redis, ours) {
        (Reply::Error(redis), Reply::Error(ours)) => ours.starts_with(redis.trim_end_matches([' ', '.'])),
        // A negative number is a code, not a time.
        (Reply::Number(redis @ 0..), Reply::Number(ours @ 0..)) => redis.abs_diff(*ours) <= tolerance(line, elapsed_ms),
        (Reply::Array(redis), Reply::Array(ours)) if redis.len() == ours.len() => {
            redis.iter().zip(ours).enumerate().all(|(place, (redis, ours))| match line {
                "EXEC" => agree(queued[place], &[], elapsed_ms, redis, ours),
                _ if line.starts_with(RATE_LIMIT) && place == 0 => redis == ours,
                _ => agree(line, &[], elapsed_ms, redis, ours),
            })
        }
        _ => redis == ours,
    }
}

#[test]
fn replies_match_those_of_redis() {
    if !Path::new(PROGRAM).exists() {
        assert!(std::env::var_os("CI").is_none(), "CI needs the package redis-tools");
        return say("not compared with Redis: install the package redis-tools");
    }
    let (here, theirs) = (tempdir().unwrap(), tempdir().unwrap());
    let server = Process::start(here.path(), &["--sync", "os"]);
    let (_redis, addr) = start_redis(theirs.path());
    let (mut redis, mut ours) = (Client::connect(addr), Client::connect(server.addr));
    let (began, mut queued, mut wrong) = (Instant::now(), Vec::new(), Vec::new());
    for line in COMMANDS.lines().filter(|line| !line.is_empty()) {
        let (for_redis, for_us) = words(line);
        let (expected, found) = (redis.ask(&for_redis), ours.ask(&for_us));
        match &expected {
            Reply::Word(_) if line == "MULTI" => queued.clear(),
            Reply::Word(word) if word == "QUEUED" => queued.push(line),
            _ => {}
        }
        // The extra 10 ms cover the resolution of the servers' clocks.
        let elapsed_ms = u64::try_from(began.elapsed().as_millis()).unwrap() + 10;
        if !agree(line, &queued, elapsed_ms, &expected, &found) {
            wrong.push(format!("{line}\n  Redis: {expected:?}\n  here:  {found:?}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    server.stop();
}
