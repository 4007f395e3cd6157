//! Tests `kvs-client export --to-redis` against a real Redis server, which runs as a child process.

use std::fmt::Write as _;

use crate::support::redis::{run_commands, servers};
use crate::support::{run, with_input};

#[test]
#[ignore = "needs Redis"]
fn values_and_expiry_are_copied() {
    const KEYS: usize = 11_000;
    let (redis, server, _directory) = servers(&["--requirepass", "secret"]);
    let mut lines =
        r#"{"key":"far","value":"","expiresAtMs":9223372036854775807}{"key":"bytes","value64":"AA0K"}"#.to_owned();
    (0..KEYS).for_each(|number| writeln!(lines, r#"{{"key":"k{number}","value":"v"}}"#).unwrap());
    assert_eq!(with_input(&server, &["import", "-"], lines.as_bytes()).code, Some(0));
    server.succeed("set lock ann --ttl 950s");
    run_commands(redis.addr, "AUTH secret\nSET k1 older EX 5000\nSET lock bob");
    let mut export = server.client(["export", "--to-redis", &redis.addr.to_string(), "-o", "json"]);
    assert_eq!(run(&mut export).error_code(4), "security");
    let outcome = run(export.env("REDISCLI_AUTH", "secret"));
    assert!(outcome.text().contains(&format!("\"exported\":{}", KEYS + 3)), "{outcome:?}");
    let found = run_commands(redis.addr, "AUTH secret\nDBSIZE\nGET bytes\nGET k1\nTTL k1\nPERSIST far\nTTL lock");
    let expected = format!("+OK\r\n:{}\r\n$3\r\n\0\r\n\r\n$1\r\nv\r\n:-1\r\n:1\r\n:", KEYS + 3);
    let seconds: u32 = found.strip_prefix(&expected).expect(&found).lines().next().unwrap().parse().unwrap();
    assert!((1..=950).contains(&seconds), "{seconds}");
}

#[test]
#[ignore = "needs Redis"]
fn keys_that_the_store_lacks_need_a_decision() {
    let (redis, server, _directory) = servers(&[]);
    run_commands(redis.addr, "SET app/kept old\nSET app/deleted old\nSET other old\nRPUSH app/list a");
    server.succeed("set app/kept new");
    let export = format!("export --to-redis {}", redis.addr);
    let state = || {
        run_commands(redis.addr, "GET app/kept\nEXISTS app/deleted\nEXISTS other\nEXISTS app/list").replace("\r\n", " ")
    };
    server
        .run(export.split(' '))
        .assert_fails_naming(1, &["2 in database 0", "'app/list'", "--delete-extra", "--keep-extra"]);
    assert_eq!(state(), "$3 old :1 :1 :1 +OK ");
    server.succeed(&format!("{export} --keep-extra"));
    assert_eq!(state(), "$3 new :1 :1 :1 +OK ");
    let some = format!("{export} --delete-extra --prefix app/");
    server.run(some.split(' ')).assert_fails_naming(1, &["'app/list'", "--delete-extra-collections"]);
    assert!(server.succeed(&format!("{some} --accept-loss extra-keys")).contains("1 strings were deleted"));
    assert_eq!(state(), "$3 new :0 :1 :1 +OK ");

    server.succeed("set app/list text");
    server.run(export.split(' ').chain(["--keep-extra"])).assert_fails_naming(7, &["'app/list'", "--delete-extra"]);
    assert!(run_commands(redis.addr, "TYPE app/list").starts_with("+list"));
    server.succeed(&format!("{export} --delete-extra"));
    assert!(run_commands(redis.addr, "TYPE app/list\nDBSIZE").starts_with("+string\r\n:2\r\n"));
    for wrong in ["export --delete-extra", "export file --keep-extra", &format!("{export} file")] {
        server.run(wrong.split(' ')).assert_fails(2);
    }
}

#[test]
#[ignore = "needs Redis"]
fn databases_are_never_merged() {
    let (redis, server, _directory) = servers(&["--databases", "8"]);
    run_commands(redis.addr, "SELECT 2\nSET session old");
    server.succeed("set k zero");
    server.succeed("set k one --db 1");
    let export = format!("export --to-redis redis://{}", redis.addr);
    server.run(format!("{export}/5").split(' ')).assert_fails_naming(2, &["outside database 0 (in 1)", "--db"]);
    server.run(format!("{export} --db 1").split(' ')).assert_fails_naming(2, &["PORT/1"]);
    server.run(export.split(' ')).assert_fails_naming(1, &["1 in database 2", "'session'"]);
    server.succeed("set k nine --db 9");
    server.run(export.split(' ').chain(["--delete-extra"])).assert_fails_naming(7, &["out of range"]);
    server.succeed("rm k --db 9");
    server.succeed(&format!("{export}/5 --db 1 --delete-extra"));
    let found = run_commands(redis.addr, "DBSIZE\nSELECT 2\nDBSIZE\nSELECT 5\nGETDEL k").replace("\r\n", " ");
    assert_eq!(found, ":0 +OK :1 +OK $3 one +OK ");
    server.succeed(&format!("{export} --delete-extra"));
    let found = run_commands(redis.addr, "GET k\nSELECT 1\nGET k\nSELECT 2\nDBSIZE").replace("\r\n", " ");
    assert_eq!(found, "$4 zero +OK $3 one +OK :0 +OK ");
}

#[test]
#[ignore = "needs Redis"]
fn held_jobs_are_a_loss() {
    let (redis, server, _directory) = servers(&[]);
    run_commands(server.addr, "HSET kvs:redeliver mail 0\nHSET {mail}:held 1:1:1:right job");
    let said = server.lose(&format!("export --to-redis {}", redis.addr), "held-jobs");
    assert!(said.contains("1 held job, of queues such as 'mail', and Redis does not return"), "{said}");
}

#[test]
#[ignore = "needs Redis"]
fn a_refused_write_names_its_key() {
    let (redis, server, _directory) = servers(&["--maxmemory", "1"]);
    server.succeed("set lock ann");
    let outcome = server.run(["export", "--to-redis", &redis.addr.to_string()]);
    assert!(
        outcome.code == Some(7) && outcome.errors.contains("OOM") && outcome.errors.contains("'lock'"),
        "{outcome:?}"
    );
}

#[test]
#[ignore = "needs Redis"]
fn neither_an_empty_store_nor_a_lack_of_room_costs_redis_a_key() {
    let (redis, server, _directory) = servers(&["--maxmemory", "6mb", "--maxmemory-policy", "allkeys-lru"]);
    run_commands(redis.addr, "SET session 1");
    let export = |flag| server.run(["export", "--to-redis", &redis.addr.to_string(), flag]);
    export("--delete-extra").assert_fails_naming(7, &["the store has no keys"]);
    let push = "EVAL \"for i = 1, 100 do redis.call('RPUSH', 'jobs', string.rep('v', 10000)) end\" 0";
    run_commands(server.addr, &[push; 6].join("\n"));
    let outcome = export("--keep-extra");
    assert!(outcome.code == Some(7) && outcome.errors.contains("no room for a copy of 'jobs'"), "{}", outcome.errors);
    assert!(run_commands(redis.addr, "KEYS *").starts_with("*1\r\n$7\r\nsession"));
}
