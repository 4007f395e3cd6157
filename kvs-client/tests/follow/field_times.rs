//! Tests that the times of a hash's fields move from and to Valkey, and through files.

use std::net::SocketAddr;

use kvs_testing::resp::{Client, Reply};

use super::{Follower, beside, verify};
use crate::support::redis::{Redis, run_commands, servers};
use crate::support::{server, until, with_input};

/// A time in the year 2100.
const LATER: i64 = 4_102_444_800_000;

/// Stores a small hash, and one that needs several transactions. In both, the field `0` expires, and `stays` does not.
fn fill(addr: SocketAddr) {
    let value = "v".repeat(400);
    let large = (0..3_000).map(|field| format!("HSETEX large PXAT {} FIELDS 1 {field} {value}", LATER + field));
    run_commands(addr, &large.collect::<Vec<_>>().join("\n"));
    run_commands(addr, &format!("HSETEX small PXAT {LATER} FIELDS 1 0 v\nHSET small stays v\nHSET large stays v"));
}

#[track_caller]
fn assert_filled(addr: SocketAddr, tolerance_ms: u64) {
    let mut client = Client::connect(addr);
    for (key, fields) in [("small", 2), ("large", 3_001)] {
        assert_eq!(client.run(&format!("HLEN {key}")), Reply::Number(fields));
        let Reply::Array(times) = client.run(&format!("HPEXPIRETIME {key} FIELDS 2 0 stays")) else { panic!("{key}") };
        let [Reply::Number(time), Reply::Number(-1)] = times[..] else { panic!("{key}: {times:?}") };
        assert!(time.abs_diff(LATER) <= tolerance_ms, "{key}: {time}");
    }
}

#[test]
fn an_export_and_an_import_keep_the_exact_times_of_fields() {
    let (source, _directory) = server();
    fill(source.addr);
    let exported = source.run(["export"]);
    assert!(exported.text().contains(&format!(r#"[["0","v",{LATER}],["stays","v"]]"#)));
    for flags in [&["import", "-"][..], &["import", "--if-missing", "-"]] {
        let (target, _directory) = server();
        assert_eq!(with_input(&target, flags, exported.text().as_bytes()).code, Some(0));
        assert_filled(target.addr, 0);
    }
}

#[test]
fn a_hash_replaces_its_key_although_its_first_fields_or_all_have_expired() {
    let (server, _directory) = server();
    let mut client = Client::connect(server.addr);
    for (time, fields) in [(LATER, 1), (1_000_000_000_000, 0)] {
        client.run("SET cart old");
        let first = r#"{"key":"cart","type":"hash","elements":[["tea","1",1000000000000]],"more":true}"#;
        let last = format!(r#"{{"key":"cart","type":"hash","elements":[["rice","2",{time}]],"continued":true}}"#);
        let outcome = with_input(&server, &["import", "-"], format!("{first}\n{last}\n").as_bytes());
        assert_eq!(outcome.code, Some(0), "{outcome:?}");
        assert_eq!([client.run("HLEN cart"), client.run("DBSIZE")], [fields; 2].map(Reply::Number));
    }
}

#[test]
#[ignore = "needs Valkey"]
fn the_times_of_fields_move_from_valkey_and_back_and_are_compared() {
    let (server, directory) = server();
    let valkey = Redis::start_valkey(directory.path(), &[]);
    fill(valkey.addr);
    run_commands(valkey.addr, "HSETEX far PXAT 9000000000000000000 FIELDS 1 a 1");
    server.succeed(&format!("import --from-redis {}", valkey.addr));
    assert_filled(server.addr, 60_000);
    assert_eq!(verify(&server, valkey.addr).code, Some(0));

    run_commands(valkey.addr, "HPERSIST small FIELDS 1 0\nHEXPIRE large 3600 FIELDS 1 0");
    let outcome = verify(&server, valkey.addr);
    assert_eq!((outcome.code, outcome.text().matches("another expiry").count()), (Some(1), 2), "{outcome:?}");
    server.succeed(&format!("export --to-redis {}", valkey.addr));
    assert_filled(valkey.addr, 60_000);
}

#[test]
#[ignore = "needs Valkey"]
fn fields_that_expire_do_not_fail_a_move_beside_another_application() {
    let (server, directory) = server();
    let valkey = Redis::start_valkey(directory.path(), &[]);
    run_commands(valkey.addr, "HSET app/cart stays 1");
    let follower = Follower::start(&server, valkey.addr, &["--prefix", "app/", "--quiet-time", "1s"]);
    for time in (1..=30).map(|step| step * 100) {
        let brief = format!("PX {time} FIELDS 1 {time} 1");
        run_commands(valkey.addr, &format!("HSETEX app/cart {brief}\nHSETEX app/{time} {brief}"));
    }
    beside(valkey.addr, |_| "INCR other".to_owned(), || follower.assert_ends(0, "start the application"));
    let mut client = Client::connect(server.addr);
    until("the copies expire", || (client.run("HLEN app/cart") == Reply::Number(1)).then_some(()));
}

#[test]
#[ignore = "needs Valkey"]
fn a_renewed_lease_fails_a_move_although_other_fields_expire() {
    let (server, directory) = server();
    let valkey = Redis::start_valkey(directory.path(), &[]);
    run_commands(valkey.addr, "HSET app/leases worker 1");
    let follower = Follower::start(&server, valkey.addr, &["--prefix", "app/", "--quiet-time", "4s"]);
    let work = |round| format!("HEXPIRE app/leases 60 FIELDS 1 worker\nHSETEX other PX 1 FIELDS 1 {round} 1");
    beside(valkey.addr, work, || follower.assert_ends(1, "still receives writes"));
}

#[test]
#[ignore = "needs Redis"]
fn an_older_redis_gets_no_field_without_its_time_unless_that_is_accepted() {
    let (redis, server, _directory) = servers(&[]);
    let address = redis.addr.to_string();
    run_commands(server.addr, "HSETEX cart EX 3600 FIELDS 1 tea 1");
    for prefix in ["", "cart"] {
        let outcome = server.run(["export", "--to-redis", &address, "--prefix", prefix]);
        assert!(outcome.code == Some(1) && outcome.errors.contains("--accept-loss field-expiry"), "{outcome:?}");
        assert_eq!(Client::connect(redis.addr).run("DBSIZE"), Reply::Number(0));
    }
    let outcome = server.run(["export", "--to-redis", &address, "--accept-loss", "field-expiry"]);
    assert!(outcome.code == Some(0) && outcome.errors.contains("lost their expiry"), "{outcome:?}");
    assert_eq!(Client::connect(redis.addr).run("HLEN cart"), Reply::Number(1));
}
