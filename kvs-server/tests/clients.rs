//! An administrator can find the client or the key that causes trouble, and close a connection.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use tempfile::tempdir;

use crate::support::{Process, assert_names, has_line_with, until};
use kvs_testing::resp::{self, Client, Reply, bulk, ok};

fn text(reply: Reply) -> String {
    let Reply::Bulk(bytes) = reply else { panic!("{reply:?}") };
    String::from_utf8(bytes).unwrap()
}

fn named(server: &Process, name: &str) -> Client {
    let mut client = Client::connect(server.addr);
    assert_eq!(client.ask(&["CLIENT", "SETNAME", name]), ok());
    client
}

#[test]
fn a_blocked_client_is_listed_and_killed_without_taking_a_job() {
    let here = tempdir().unwrap();
    let server = Process::start(here.path(), &[]);
    let (mut admin, mut worker, mut listener) =
        (named(&server, "admin"), named(&server, "worker"), named(&server, "news"));
    listener.run("SUBSCRIBE news");
    worker.run("SELECT 3");
    worker.send(resp::command(&["BLPOP", "jobs", "0"]));
    let line = until("the worker is blocked", || {
        Some(text(admin.run("CLIENT LIST NAME worker"))).filter(|line| line.contains("flags=b"))
    });
    let address = worker.stream.local_addr().unwrap();
    assert_names(&line, &[&format!(" addr={address} "), " db=3 ", " cmd=blpop "]);
    assert_eq!(text(admin.run("CLIENT LIST")).lines().count(), 3);
    assert_names(&text(admin.run("CLIENT LIST TYPE pubsub")), &[" name=news ", " sub=1 "]);

    assert_eq!(admin.run(&format!("CLIENT KILL ADDR {address}")), Reply::Number(1));
    assert_eq!(worker.reply(), None);
    admin.run("SELECT 3");
    admin.run("RPUSH jobs one");
    assert_eq!(admin.run("LPOP jobs"), bulk("one"));
    assert_eq!(admin.run("CLIENT KILL TYPE pubsub"), Reply::Number(1));
    assert_eq!(listener.reply(), None);
}

#[test]
fn commands_are_counted_by_name() {
    let here = tempdir().unwrap();
    let server = Process::start(here.path(), &[]);
    let mut client = Client::connect(server.addr);
    for line in ["SET a 1", "GET a", "GET b", "HSET h f v", "LPUSH h x"] {
        client.run(line);
    }
    let statistics = text(client.run("INFO commandstats"));
    assert_names(&statistics, &["cmdstat_get:calls=2,", "cmdstat_set:calls=1,", "cmdstat_hset:calls=1,"]);
    assert!(has_line_with(&statistics, &["cmdstat_lpush:", "failed_calls=1"]), "{statistics}");
}

/// Datadog's check and django-redisboard read these names.
#[test]
fn monitors_find_their_settings_and_fields() {
    let here = tempdir().unwrap();
    let server = Process::start(here.path(), &[]);
    let mut client = Client::connect(server.addr);

    let info = text(client.run("INFO"));
    let limit = info.lines().find_map(|line| line.strip_prefix("maxclients:")).unwrap();
    for (name, value) in [("maxclients", limit), ("slowlog-max-len", "128")] {
        assert_eq!(client.ask(&["CONFIG", "GET", name]), Reply::Array(vec![bulk(name), bulk(value)]));
    }

    assert_names(&info, &["used_cpu_sys:", "used_cpu_user:", "uptime_in_seconds:", "total_commands_processed:"]);
    assert_names(&info, &["used_cpu_sys_children:0\r\n", "used_cpu_user_children:0\r\n"]);
    assert_names(&info, &["used_memory_scripts_human:0.00K", "maxmemory_human:0B", "maxmemory_policy:noeviction"]);
}

#[test]
fn the_slow_log_names_the_command_and_its_client_but_no_key() {
    let here = tempdir().unwrap();
    std::fs::write(here.path().join("config.yaml"), "limits: {slowRequestMs: 1}").unwrap();
    let server = Process::start(here.path(), &["--config", "config.yaml"]);
    let (_first, mut client) = (named(&server, "idle"), named(&server, "report"));
    let script = "local sum = 0 for i = 1, 5e5 do sum = sum + i end return redis.call('set', KEYS[1], sum)";
    assert_eq!(client.ask(&["EVAL", script, "1", "canary"]), ok());
    let entry = until("the script is in the slow log", || {
        let Reply::Array(entries) = client.run("SLOWLOG GET 100") else { return None };
        entries.into_iter().find_map(|entry| match entry {
            Reply::Array(fields) if matches!(&fields[3], Reply::Array(words) if words[0] == bulk("eval")) => {
                Some(fields)
            }
            _ => None,
        })
    });
    assert_eq!(entry[4..], [bulk(client.stream.local_addr().unwrap().to_string()), bulk("report")]);
    let Reply::Array(words) = &entry[3] else { panic!() };
    assert!(!words.iter().any(|word| text(word.clone()).contains("canary")), "{words:?}");
}

#[test]
fn a_flush_is_logged_with_its_client() {
    let here = tempdir().unwrap();
    let server = Process::start(here.path(), &[]);
    let mut client = named(&server, "deploy-script");
    assert_eq!([client.run("SET a 1"), client.run("FLUSHALL")], [ok(), ok()]);
    let (address, log) = (client.stream.local_addr().unwrap().to_string(), server.stop());
    assert!(has_line_with(&log, &["flush", &address, "deploy-script"]), "{log}");
}

#[test]
fn a_store_that_forbids_flushes_keeps_its_keys() {
    let here = tempdir().unwrap();
    let server = Process::start(here.path(), &["--allow-flush", "false"]);
    let mut client = Client::connect(server.addr);
    assert_eq!(client.run("SET a 1"), ok());
    for flush in ["FLUSHALL", "FLUSHALL ASYNC", "FLUSHDB"] {
        let reply = client.run(flush);
        assert!(
            matches!(&reply, Reply::Error(text) if text.starts_with("NOPERM") && text.contains("allowFlush")),
            "{reply:?}"
        );
    }
    for indirect in [&["MULTI"][..], &["FLUSHALL"], &["EXEC"], &["EVAL", "redis.call('FLUSHDB')", "0"]] {
        client.ask(indirect);
    }
    assert_eq!([client.run("GET a"), client.run("DEL a")], [bulk("1"), Reply::Number(1)]);
}

#[test]
fn memory_usage_estimates_a_collection_within_a_factor_of_two() {
    let here = tempdir().unwrap();
    let server = Process::start(here.path(), &[]);
    let mut client = Client::connect(server.addr);
    for add in
        ["'RPUSH', 'k', v", "'SADD', 'k', v", "'HSET', 'k', i, v", "'ZADD', 'k', i, v", "'XADD', 'k', '*', 'f', v"]
    {
        // The first half of the elements is short, and the second half is long.
        let script = format!(
            "redis.call('DEL', 'k') for i = 1, 2000 do local v = string.rep('x', i > 1000 and 380 or 20) .. i; redis.call({add}) end"
        );
        client.ask(&["EVAL", &script, "0"]);
        let usage = client.run("MEMORY USAGE k");
        assert!(matches!(usage, Reply::Number(204_000..=816_000)), "{add}: {usage:?}");
    }
}

#[test]
fn a_client_can_send_its_token_before_the_server_requires_one() {
    let here = tempdir().unwrap();
    let server = Process::start(here.path(), &[]);
    assert_eq!(Client::connect(server.addr).run("AUTH default some-token"), ok());
    assert!(matches!(Client::connect(server.addr).run("HELLO 3 AUTH default some-token"), Reply::Map(_)));
}
