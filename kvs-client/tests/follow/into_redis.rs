//! Tests that `export --follow` deletes only what it may, and succeeds only if Redis has a whole copy.

use std::fs;
use std::net::SocketAddr;
use std::thread;

use kvs_testing::resp::{Client, Reply};

use super::{Follower, beside, verify};
use crate::support::redis::{Redis, run_commands, servers};
use crate::support::service::Service;
use crate::support::shards::Shards;
use crate::support::{Server, client, free_address, run, until};

fn follow(server: &Server, redis: SocketAddr, flags: &[&str]) -> Follower {
    let mut command = server.client(["export", "--follow", "--to-redis", &redis.to_string()]);
    command.args(flags);
    Follower::spawn(command)
}

/// The replies of Redis on one line.
fn state(redis: &Redis, commands: &str) -> String {
    run_commands(redis.addr, commands).replace("\r\n", " ")
}

fn await_state(redis: &Redis, commands: &str, expected: &str) {
    until(commands, || state(redis, commands).starts_with(expected).then_some(()));
}

#[test]
#[ignore = "needs Redis"]
fn removals_are_mirrored_and_the_keys_of_other_applications_stay() {
    let (redis, server, _directory) = servers(&[]);
    run_commands(redis.addr, "SET foreign 1\nSELECT 1\nSET single foreign");
    run_commands(server.addr, "SET single 1\nSET unannounced 1\nRPUSH flushed 1");
    let refused = server.run(["export", "--follow", "--to-redis", &redis.addr.to_string()]);
    refused.assert_fails_naming(1, &["nothing was copied", "'foreign'", "--keep-extra"]);

    let service = Service::start(vec![server.addr]);
    let flags = ["--keep-extra", "--addr", &service.addr.to_string()];
    let mut follower = follow(&server, redis.addr, &flags);
    run_commands(redis.addr, "SADD foreign/late 1");
    run_commands(server.addr, "DEL single");
    await_state(&redis, "EXISTS single", ":0");

    service.cut();
    run_commands(server.addr, "DEL unannounced");
    follower.wait_for("changes follow");
    assert_eq!(state(&redis, "EXISTS unannounced\nEXISTS flushed"), ":0 :1 +OK ");

    run_commands(server.addr, "FLUSHALL");
    follower.assert_ends(0, "Redis is in step with the store");
    assert_eq!(state(&redis, "DBSIZE\nEXISTS foreign foreign/late\nSELECT 1\nDBSIZE"), ":2 :2 +OK :1 +OK ");
}

#[test]
#[ignore = "needs Redis"]
fn large_collections_consumer_groups_and_functions_follow() {
    let (redis, server, _directory) = servers(&[]);
    let library = |name| {
        format!(r##"FUNCTION LOAD "#!lua name={name}\nredis.register_function('f', function() return '{name}' end)""##)
    };
    run_commands(redis.addr, "SET old 1\nSADD old/set 1");
    run_commands(server.addr, &format!("XADD s 1-1 a b\nXGROUP CREATE s g 0\nSET long 1\n{}", library("first")));
    let follower = follow(&server, redis.addr, &["--delete-extra", "--delete-extra-collections"]);
    let push = "EVAL \"for i = 1, 70 do redis.call('RPUSH', 'jobs', string.rep('v', 10000) .. i) end\" 0";
    run_commands(server.addr, &format!("{push}\n{push}\nSETRANGE long 900000 x\nXREADGROUP GROUP g c STREAMS s >"));
    run_commands(server.addr, &format!("FUNCTION DELETE first\n{}", library("second")));
    follower.assert_ends(0, "is in step");
    verify(&server, redis.addr).assert_notes("", "compared 3 keys");
    assert_eq!(state(&redis, "FCALL f 0"), "$6 second +OK ");
}

#[test]
#[ignore = "needs Redis"]
fn each_kind_of_write_in_the_quiet_time_fails_the_export() {
    let check = |work: &str, flags: &[&str]| {
        let (redis, server, _directory) = servers(&[]);
        run_commands(server.addr, "XADD app/s 1-1 a b\nXGROUP CREATE app/s g 0\nXREADGROUP GROUP g c STREAMS app/s >");
        let follower = follow(&server, redis.addr, &[&["--quiet-time", "2s"], flags].concat());
        beside(server.addr, |_| work.to_owned(), || follower.assert_ends(1, "the store still receives writes"));
    };
    thread::scope(|scope| {
        scope.spawn(|| check("SET app/lock 1 PX 500\nDEL app/lock", &[]));
        scope.spawn(|| check("XCLAIM app/s g c 0 1-1", &["--prefix", "app/"]));
    });
}

#[test]
#[ignore = "needs Redis"]
fn a_team_follows_its_own_keys_while_they_expire_and_other_teams_write() {
    const TEAM: &str = "0d7e41c2b95a4f7788c3e6a1";
    const OTHER: &str = "6b1f0c9a52de44f0a1c8d2b7";
    let directory = tempfile::tempdir().unwrap();
    let (tokens, token) = (directory.path().join("tokens"), directory.path().join("token"));
    let team = format!("{{name: team, role: read, token: {TEAM}, databases: [2], keys: ['app/*'], channels: []}}");
    fs::write(&tokens, format!("tokens: [{team}, {{name: other, role: write, token: {OTHER}}}]")).unwrap();
    fs::write(&token, TEAM).unwrap();
    let server = Server::start_with(&directory.path().join("data"), &["--auth-tokens", tokens.to_str().unwrap()]);
    let redis = Redis::start(directory.path(), &[]);
    let in_database = |commands: &str| format!("AUTH {OTHER}\nSELECT 2\n{commands}");
    let export = |prefix: &str| {
        let mut command = server.client(["export", "--follow", "--db", "2", "--prefix", prefix, "--to-redis"]);
        command.arg(format!("{}/5", redis.addr)).env("KVS_TOKEN_FILE", &token);
        command
    };
    run_commands(server.addr, &in_database("SET app/removed 1"));
    run(&mut export("app/typo")).assert_fails_naming(1, &["'app/typo'"]);

    let follower = Follower::spawn(export("app/"));
    let expiring = "EVAL \"for i = 1, 100 do redis.call('SET', 'app/' .. i, i, 'PX', i * 20) end\" 0";
    run_commands(server.addr, &in_database(&format!("DEL app/removed\nSET app/kept 1\n{expiring}")));
    beside(server.addr, |_| in_database("INCR other"), || follower.assert_ends(0, "is in step"));
    assert_eq!(state(&redis, "SELECT 5\nEXISTS app/kept\nEXISTS app/removed other"), "+OK :1 :0 +OK ");
}

#[test]
#[ignore = "needs Redis"]
fn the_export_waits_for_held_jobs() {
    let (redis, server, _directory) = servers(&[]);
    run_commands(server.addr, "RPUSH rq:queue:mail first second\nHSET rq:job:first status queued origin mail");
    let impatient = follow(&server, redis.addr, &["--timeout", "2"]);
    let mut worker = Client::connect(server.addr);
    assert!(matches!(worker.run("BLPOP rq:queue:mail rq:queue:other 1"), Reply::Array(_)));
    impatient.assert_ends(1, "1 held job, of queues such as 'rq:queue:mail'");

    let mut follower = follow(&server, redis.addr, &[]);
    follower.signal();
    follower.wait_for("for held jobs");
    // The store changes its index of held jobs by itself.
    let upkeep = |round| format!("HSET kvs:redeliver unused {round}");
    let (code, messages) = beside(server.addr, upkeep, || {
        worker.run("HSET rq:job:first status started");
        follower.wait()
    });
    assert_eq!(code, Some(0), "{messages}");
    assert_eq!(state(&redis, "DBSIZE\nLLEN rq:queue:mail\nHGET rq:job:first status"), ":2 :1 $7 started +OK ");
}

#[test]
#[ignore = "needs Redis"]
fn changes_in_redis_are_repaired_or_fail_the_export() {
    let (redis, server, _directory) = servers(&["--maxmemory-policy", "allkeys-lru"]);
    run_commands(server.addr, "RPUSH jobs 1\nSET session 1 EX 9000");
    for (change, code, words) in [
        ("FLUSHALL", 0, "a database of Redis was flushed"),
        ("LPOP jobs", 1, "Redis has lost keys that were copied, in database 0"),
        ("DEL session", 1, "Redis has lost keys that were copied, such as 'session'"),
        ("SELECT 4\nSET foreign 1", 1, "1 in database 4, such as 'foreign'"),
        ("CONFIG SET maxmemory 1\nPING", 1, "has evicted"),
    ] {
        run_commands(redis.addr, "FLUSHALL");
        let follower = follow(&server, redis.addr, &[]);
        run_commands(redis.addr, change);
        follower.assert_ends(code, words);
    }
}

#[test]
#[ignore = "needs Redis"]
fn a_store_that_restarts_is_followed_and_an_empty_one_deletes_nothing() {
    let (redis, server, directory) = servers(&[]);
    run_commands(server.addr, "SET only-copy 1");
    let (mut follower, addr) = (follow(&server, redis.addr, &["--delete-extra"]), server.addr.to_string());
    server.kill();
    let server = Server::start_at(&directory.path().join("data"), &addr);
    follower.wait_for("changes follow");

    server.kill();
    let _empty = Server::start_at(&directory.path().join("empty"), &addr);
    let (code, messages) = follower.wait();
    assert!(code == Some(1) && messages.contains("leads to another store"), "{messages}");
    assert_eq!(state(&redis, "EXISTS only-copy"), ":1 +OK ");
}

#[test]
#[ignore = "needs Redis"]
fn a_database_without_a_place_in_redis_fails_the_export() {
    let (redis, server, _directory) = servers(&[]);
    let follower = Follower::spawn(server.client(["export", "--follow", "--to-redis", &format!("{}/5", redis.addr)]));
    server.succeed("set late 1 --db 3");
    follower.assert_ends(2, "keys outside database 0 (in 3)");
}

#[test]
fn several_shards_and_files_are_refused() {
    let directory = tempfile::tempdir().unwrap();
    let shards = Shards::new(2).start_all(directory.path(), "shard");
    let unused = free_address().to_string();
    shards[0].run(["export", "--follow", "--to-redis", &unused]).assert_fails_naming(2, &["several shards"]);
    run(&mut client(["export", "--follow"])).assert_fails_naming(2, &["--to-redis"]);
}
