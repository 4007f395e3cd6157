//! Tests that a move does not harm Redis, and works with a Redis that is full, busy, restricted or behind a Sentinel.

use std::fs;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, Stdio};

use kvs_testing::resp::{Client, ok};

use super::{Follower, beside, verify};
use crate::support::redis::{Redis, run_commands, servers};
use crate::support::{free_address, until};

#[test]
#[ignore = "needs Redis"]
fn a_full_redis_is_read_in_small_replies() {
    let (redis, server, _directory) = servers(&[]);
    let fill = "for i = 1, 40 do local v = string.rep('v', 40000) .. i; redis.call('RPUSH', 'list', v); \
                redis.call('HSET', 'hash', i, v); redis.call('XADD', 'stream', '*', 'f', v); redis.call('SET', i, v); \
                redis.call('SADD', 'set/' .. i, v); redis.call('APPEND', 'long', v) end";
    // Redis closes a connection whose replies exceed this limit.
    let limits = "CONFIG SET client-output-buffer-limit 'normal 700kb 0 0' maxmemory 1mb";
    run_commands(redis.addr, &format!("EVAL \"{fill}\" 0\n{limits}"));
    assert!(server.succeed(&format!("import --from-redis {}", redis.addr)).starts_with("imported 84 keys"));
    verify(&server, redis.addr).assert_notes("", "compared 84 keys");
    let lengths = "LLEN list\nHLEN hash\nXLEN stream\nSTRLEN long";
    assert_eq!(run_commands(server.addr, lengths), run_commands(redis.addr, lengths));
}

#[test]
#[ignore = "needs Redis"]
fn elements_that_suddenly_grow_cause_no_eviction() {
    let (redis, server, _directory) = servers(&["--maxmemory", "20mb", "--maxmemory-policy", "allkeys-lru"]);
    let fill = "for i = 1, 20120 do \
                redis.call('RPUSH', 'jobs', string.rep('v', i > 10000 and i <= 10120 and 100000 or 20)) end";
    run_commands(redis.addr, &format!("SET session 1\nEVAL \"{fill}\" 0"));
    server.succeed(&format!("import --from-redis {}", redis.addr));
    assert!(run_commands(redis.addr, "INFO stats").contains("evicted_keys:0"));
    assert!(run_commands(server.addr, "LLEN jobs").starts_with(":20120"));
}

#[test]
#[ignore = "needs Redis"]
fn pushes_between_the_pages_of_a_list_repeat_no_element() {
    let (redis, server, _directory) = servers(&[]);
    run_commands(redis.addr, "EVAL \"for i = 1, 20000 do redis.call('RPUSH', 'jobs', i) end\" 0");
    let import = || server.succeed(&format!("import --from-redis {} --accept-loss writes", redis.addr));
    let messages = beside(redis.addr, |job| format!("LPUSH jobs new-{job}"), import);
    let oldest = "LRANGE jobs -20000 -1";
    assert!(run_commands(server.addr, oldest) == run_commands(redis.addr, oldest), "{messages}");
}

#[test]
#[ignore = "needs Redis"]
fn closed_connections_and_long_scripts_cause_no_second_copy() {
    let (redis, server, _directory) = servers(&["--busy-reply-threshold", "1"]);
    run_commands(redis.addr, "SELECT 3\nSET early 1");
    let follower = Follower::start(&server, redis.addr, &[]);
    let script = "local function now() local t = redis.call('TIME') return t[1] + t[2] / 1e6 end \
                  local last = now() + 0.3 while now() < last do end";
    run_commands(redis.addr, &format!("CLIENT KILL TYPE normal\nSELECT 3\nSET late 1\nEVAL \"{script}\" 0"));
    let (code, messages) = follower.end();
    assert!(code == Some(0) && !messages.contains("again"), "{messages}");
    server.run(["get", "late", "--db", "3"]).assert_prints("1\n");
}

#[test]
#[ignore = "needs Redis"]
fn changes_arrive_with_either_protocol_alone() {
    for (settings, rule) in [(&["--rename-command", "HELLO", ""][..], "-memory"), (&[], "-subscribe -client|id")] {
        let (redis, server, _directory) = servers(settings);
        run_commands(redis.addr, &format!("ACL SETUSER default {rule}"));
        let follower = Follower::start(&server, redis.addr, &[]);
        run_commands(redis.addr, "RPUSH late 1");
        follower.assert_ends(0, "is in step");
        server.run(["exists", "late"]).assert_prints("true\n");
    }
}

struct Sentinel(Child);

impl Drop for Sentinel {
    fn drop(&mut self) {
        let _ = (self.0.kill(), self.0.wait());
    }
}

#[test]
#[ignore = "needs Redis"]
fn a_sentinel_leads_to_its_primary_and_is_asked_again_at_the_end() {
    let (redis, server, directory) = servers(&[]);
    let (other, addr, file) = (Redis::start(directory.path(), &[]), free_address(), directory.path().join("conf"));
    let monitor = |name: &str, redis: &Redis| format!("sentinel monitor {name} 127.0.0.1 {} 1", redis.addr.port());
    fs::write(&file, format!("bind 127.0.0.1\nport {}\n{}\n", addr.port(), monitor("main", &redis))).unwrap();
    let mut command = Command::new("redis-check-rdb");
    let _process = Sentinel(command.arg0("redis-sentinel").arg(file).stdout(Stdio::null()).spawn().unwrap());
    let mut sentinel = until("the Sentinel listens", || Client::try_connect(addr));
    run_commands(redis.addr, "SET session 1");
    Follower::start(&server, addr, &[]).assert_ends(0, "is in step");
    verify(&server, addr).assert_notes("", "compared 1 keys");

    assert_eq!(sentinel.run(&monitor("second", &other)), ok());
    verify(&server, addr).assert_fails_naming(2, &["main", "second", "--redis-sentinel-name"]);
    let follower = Follower::start(&server, addr, &["--delete-extra", "--redis-sentinel-name", "main"]);
    assert_eq!([sentinel.run("sentinel remove main"), sentinel.run(&monitor("main", &other))], [ok(), ok()]);
    follower.assert_ends(1, "replaced");
}
