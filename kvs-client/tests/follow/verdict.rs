//! Tests that a move succeeds only if the application may start.

use std::thread;

use super::{Follower, beside, verify};
use crate::support::redis::{Redis, run_commands, servers};
use crate::support::{Server, free_address, until};

#[test]
#[ignore = "needs Redis"]
fn each_kind_of_write_in_the_quiet_time_fails_the_move() {
    let check = |work: &str, flags: &[&str]| {
        let (redis, server, _directory) = servers(&[]);
        run_commands(redis.addr, "XADD app/s 1-1 a b\nXGROUP CREATE app/s g 0\nXREADGROUP GROUP g c STREAMS app/s >");
        let follower = Follower::start(&server, redis.addr, &[&["--quiet-time", "2s"], flags].concat());
        beside(redis.addr, |_| work.to_owned(), || follower.assert_ends(1, "still receives writes"));
    };
    thread::scope(|scope| {
        for work in ["MULTI\nSET app/lock 1\nDEL app/lock\nEXEC", "XCLAIM app/s g c 0 1-1"] {
            scope.spawn(move || check(work, &[]));
            scope.spawn(move || check(work, &["--prefix", "app/"]));
        }
    });
}

#[test]
#[ignore = "needs Redis"]
fn expiry_and_other_applications_do_not_fail_the_move() {
    let (redis, server, _directory) = servers(&[]);
    run_commands(redis.addr, "SET app/kept 1\nSELECT 1\nSET other 1");
    for flag in ["--follow", "--verify"] {
        let mistyped = server.run(["import", flag, "--prefix", "app/*", "--from-redis", &redis.addr.to_string()]);
        assert!(mistyped.code == Some(1) && mistyped.errors.contains("none of the chosen"), "{}", mistyped.errors);
    }
    let work = |_| "SELECT 1\nINCR other".to_owned();
    beside(redis.addr, work, || {
        Follower::start_at(&server, &format!("{}/0", redis.addr), &[]).assert_ends(0, "in step")
    });

    let follower = Follower::start(&server, redis.addr, &["--delete-extra"]);
    run_commands(redis.addr, "EVAL \"for i = 1, 100 do redis.call('SET', i, i, 'PX', i * 20) end\" 0");
    follower.assert_ends(0, "is in step");
}

#[test]
#[ignore = "needs Redis"]
fn all_databases_are_followed_but_only_the_named_ones_lose_keys() {
    let (redis, server, _directory) = servers(&[]);
    let url = redis.addr.to_string();
    run_commands(redis.addr, "SET k 0\nSELECT 1\nSET k 1");
    server.succeed("set extra 0");
    let follower = Follower::start_at(&server, &url, &["--delete-extra"]);
    server.succeed("set foreign 7 --db 7");
    run_commands(redis.addr, "SELECT 9\nFLUSHDB\nSELECT 2\nSET k 2");
    follower.assert_ends(0, "is in step");
    server.succeed("rm foreign --db 7");
    verify(&server, redis.addr).assert_notes("", "compared 3 keys");

    server.succeed("set extra 1 --db 1");
    let again = server.run(["import", "--follow", "--delete-extra", "--from-redis", &url]);
    again.assert_fails_naming(2, &["database 1", "--all-databases"]);
    server.run(["get", "extra", "--db", "1"]).assert_prints("1\n");
}

#[test]
#[ignore = "needs Redis"]
fn changes_that_redis_does_not_announce_are_copied() {
    let (redis, server, _directory) = servers(&[]);
    let library = r##"FUNCTION LOAD "#!lua name=jobs\nredis.register_function('f', function() return 7 end)""##;
    run_commands(redis.addr, &format!("XADD s 1-1 a b\n{library}"));
    for change in ["XSETID s 9-9\nFUNCTION DELETE jobs", "SWAPDB 0 4"] {
        let follower = Follower::start(&server, redis.addr, &["--delete-extra"]);
        run_commands(redis.addr, change);
        follower.assert_ends(0, "is in step");
        verify(&server, redis.addr).assert_notes("", "compared 1 keys");
    }
    assert!(run_commands(server.addr, "FUNCTION LIST").starts_with("*0"));
}

#[test]
#[ignore = "needs Redis"]
fn a_failover_fails_the_move() {
    let (redis, server, directory) = servers(&[]);
    let replica = Redis::start(directory.path(), &["--replicaof", "127.0.0.1", &redis.addr.port().to_string()]);
    let has = |line: &str| until(line, || run_commands(redis.addr, "INFO replication").contains(line).then_some(()));
    has("connected_slaves:1");
    let follower = Follower::start(&server, redis.addr, &[]);
    run_commands(replica.addr, "REPLICAOF NO ONE");
    has("connected_slaves:0");
    follower.assert_ends(1, "may have become the primary");

    let demote = format!("REPLICAOF 127.0.0.1 {}", free_address().port());
    for commands in [format!("{demote}\nREPLICAOF NO ONE"), demote] {
        let follower = Follower::start(&server, redis.addr, &[]);
        run_commands(redis.addr, &commands);
        follower.assert_ends(1, "failover");
    }
}

#[test]
#[ignore = "needs Redis"]
fn an_eviction_fails_the_copy_and_is_not_mirrored() {
    let (redis, server, _directory) = servers(&["--maxmemory-policy", "allkeys-lru"]);
    run_commands(redis.addr, "SET session 1");
    let follower = Follower::start(&server, redis.addr, &[]);
    run_commands(redis.addr, "CONFIG SET maxmemory 1\nPING");
    follower.assert_ends(1, "--accept-loss evicted");
    server.run(["get", "session"]).assert_prints("1\n");

    run_commands(redis.addr, "CONFIG SET maxmemory 3mb");
    run_commands(server.addr, "EVAL \"for i = 1, 300 do redis.call('SET', i, string.rep('v', 10000)) end\" 0");
    let export = format!("export --to-redis {}", redis.addr);
    let outcome = server.run(export.split(' '));
    assert!(outcome.code == Some(1) && outcome.errors.contains("has evicted"), "{}", outcome.errors);
    server.succeed(&format!("{export} --accept-loss evicted"));
}

#[test]
#[ignore = "needs Redis"]
fn each_loss_needs_its_own_consent() {
    let (redis, server, _directory) = servers(&[]);
    let url = format!("{}/0", redis.addr);
    run_commands(redis.addr, "SET bitmap short\nACL SETUSER default -info");
    let outcome = server.run(["import", "--follow", "--from-redis", &url, "--accept-loss", "keys"]);
    outcome.assert_fails_naming(1, &["INFO", "--accept-loss unchecked"]);
    let follower = Follower::start_at(&server, &url, &["--accept-loss", "keys,unchecked"]);
    run_commands(redis.addr, "SETRANGE bitmap 68000000 x");
    follower.assert_ends(0, "except that 1 keys were not copied");
    server.run(["count"]).assert_prints("0\n");
    for flags in [&[][..], &["--follow", "--accept-loss", "unchecked"]] {
        let outcome = server.run([&["import", "--from-redis", &url], flags].concat());
        assert!(outcome.code == Some(1) && outcome.errors.contains("'bitmap'"), "{}", outcome.errors);
    }
}

#[test]
#[ignore = "needs Redis"]
fn writes_that_a_full_redis_refuses_fail_the_move() {
    let (redis, server, _directory) = servers(&[]);
    run_commands(redis.addr, "SET session 1\nCONFIG SET maxmemory 1");
    let follower = Follower::start(&server, redis.addr, &["--quiet-time", "2s"]);
    let refused = |_| "EVAL \"redis.pcall('SET', 'late', 1)\" 0".to_owned();
    beside(redis.addr, refused, || follower.assert_ends(1, "still receives writes"));
    assert!(run_commands(redis.addr, "EXISTS late").starts_with(":0"));
}

#[test]
#[ignore = "needs Redis"]
fn a_store_that_evicts_the_copies_fails_the_move() {
    let directory = tempfile::tempdir().unwrap();
    let redis = Redis::start(directory.path(), &[]);
    let flags = ["--cache-databases=0", "--cache-max-data-bytes=33554432", "--cache-only-expiring=false"];
    let server = Server::start_with(&directory.path().join("data"), &flags);
    let follower = Follower::start(&server, redis.addr, &[]);
    run_commands(redis.addr, "EVAL \"for i = 1, 80 do redis.call('SET', i, string.rep('v', 500000)) end\" 0");
    until("the store evicts", || (!run_commands(server.addr, "INFO stats").contains("evicted_keys:0")).then_some(()));
    follower.assert_ends(1, "the store has evicted");
}
