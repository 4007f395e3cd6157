//! Compares the replies of the server with those of Redis, command by command. The test starts both servers as
//! processes on loopback ports. If Redis is not installed, the test is skipped, or fails if `CI` is set.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use crate::support;

use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use support::resp::{Client, Reply};
use support::{Process, say, until};
use tempfile::tempdir;

/// The commands to compare, one per line. `@name` is a placeholder for the text of the script `name`.
const COMMANDS: &str = include_str!("support/redis_commands.txt");
/// Debian's package redis-tools installs the `redis-server` binary under this name.
const PROGRAM: &str = "/usr/bin/redis-check-rdb";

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

fn words(line: &str) -> Vec<String> {
    let scripts = Path::new(env!("CARGO_MANIFEST_DIR")).join("../kvs-protocol/src/resp/scripts");
    let word = |word: &str| match word.strip_prefix('@') {
        Some(name) => std::fs::read_to_string(scripts.join(format!("{name}.lua"))).unwrap(),
        None => word.to_owned(),
    };
    line.split(' ').map(word).collect()
}

/// Whether two replies match. Our error message may have extra text at the end. Any number above 40 may differ by 20%,
/// because it may be a TTL and the two commands run at different times.
fn agree(redis: &Reply, ours: &Reply) -> bool {
    match (redis, ours) {
        (Reply::Error(redis), Reply::Error(ours)) => ours.starts_with(redis.trim_end_matches([' ', '.'])),
        (Reply::Number(redis), Reply::Number(ours)) => {
            redis == ours || *redis > 40 && (redis - ours).abs() <= redis / 5
        }
        (Reply::Array(redis), Reply::Array(ours)) => {
            redis.len() == ours.len() && redis.iter().zip(ours).all(|(redis, ours)| agree(redis, ours))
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
    let mut wrong = Vec::new();
    for line in COMMANDS.lines().filter(|line| !line.is_empty()) {
        let (expected, found) = (redis.ask(&words(line)), ours.ask(&words(line)));
        if !agree(&expected, &found) {
            wrong.push(format!("{line}\n  Redis: {expected:?}\n  here:  {found:?}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    server.stop();
}
