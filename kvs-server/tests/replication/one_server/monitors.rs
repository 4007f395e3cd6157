//! `MONITOR` shows the requests of all members, and no secrets. A monitor that stops reading loses lines.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::net::SocketAddr;

use kvs_protocol::monitor::{DROPPED, Line, MISSING, RESUMED, SCRIPT, SERVER};
use kvs_testing::resp::{Client, Reply, command, is_error, ok};
use rustix::process::Signal;
use tempfile::{TempDir, tempdir};

use crate::replication::clients;
use crate::replication::group::Members;
use crate::support::{Process, Wire, has_line_with};

const ADMIN: &str = "token-of-the-administrator";
const READER: &str = "token-of-the-autoscaler";
const SHOP: &str = "token-of-the-web-shop";

fn start_with_tokens() -> (Process, TempDir) {
    let here = tempdir().unwrap();
    let tokens = format!(
        "tokens:\n- {{name: admin, role: write, token: {ADMIN}}}\n- {{name: reader, role: read, token: {READER}}}\n\
         - {{name: shop, role: write, token: {SHOP}, databases: [0]}}\n"
    );
    std::fs::write(here.path().join("tokens"), tokens).unwrap();
    (Process::start(here.path(), &["--auth-tokens", "tokens"]), here)
}

fn connect(addr: SocketAddr, token: &str) -> Client {
    let mut client = Client::connect(addr);
    assert_eq!(client.ask(&["AUTH", token]), ok());
    client
}

fn begin(mut client: Client) -> Client {
    assert_eq!(client.run("MONITOR"), ok());
    client
}

/// The sender of the next line, and its words in one text.
fn next_line(monitor: &mut Client) -> (String, String) {
    let Some(Reply::Word(text)) = monitor.reply() else { panic!("the monitor has ended") };
    let line = Line::parse(&text).unwrap();
    (line.sender.to_owned(), String::from_utf8_lossy(&line.words.join(&b' ')).into_owned())
}

/// Skips the lines before the first one that begins with these words. Returns its sender.
fn wait_for(monitor: &mut Client, beginning: &str) -> String {
    std::iter::repeat_with(|| next_line(monitor)).find(|(_, words)| words.starts_with(beginning)).unwrap().0
}

#[test]
fn each_kind_of_request_is_shown_in_order_without_secrets() {
    let (server, _here) = start_with_tokens();
    let mut monitor = begin(connect(server.addr, ADMIN));
    let mut client = connect(server.addr, ADMIN);
    let address = client.stream.local_addr().unwrap().to_string();
    assert_eq!(next_line(&mut monitor), (address.clone(), "AUTH (redacted)".to_owned()));

    let long = format!("SET k {}", "x".repeat(1_000));
    let cut = format!("SET k {}... (744 more bytes)", "x".repeat(256));
    let plain = ["SET k 1", "GET k", "INCR k", "HSET h f v", "HGET h f", "MULTI", "DEL k", "EXEC", "PING"];
    let hidden = [
        ("HELLO 2 AUTH default token-of-the-administrator", "HELLO (redacted)"),
        ("CONFIG SET requirepass secret", "CONFIG SET (redacted)"),
        ("AUHT secret", "(redacted)"),
        (ADMIN, "(redacted)"),
        ("ACL SETUSER ann >secret", "ACL (redacted)"),
        (&long, &cut),
    ];
    for (line, shown) in plain.map(|line| (line, line)).into_iter().chain(hidden) {
        client.run(line);
        assert_eq!(next_line(&mut monitor), (address.clone(), shown.to_owned()));
    }

    // These pipelines take shortcuts.
    for words in [&["SET", "k", "v"][..], &["GET", "k"], &["HGET", "h", "f"]] {
        client.send(command(words).repeat(20));
        for _ in 0..20 {
            client.reply();
            assert_eq!(next_line(&mut monitor).1, words.join(" "));
        }
    }

    client.run("EVAL return(redis.call('incr','calls')) 0");
    assert_eq!(wait_for(&mut monitor, "EVAL"), address);
    assert_eq!(next_line(&mut monitor), (SCRIPT.to_owned(), "incr calls".to_owned()));

    let mut wire = Wire::connect(server.addr);
    for (request, shown) in [
        (&format!(r#"{{"auth":{{"token":"{ADMIN}"}}}}"#)[..], "AUTH (redacted)"),
        (r#"{"set":{"key":"k","value":"v"}}"#, "SET k v"),
        (r#"{"get":{"key":"k"},"db":3}"#, "GET k"),
        (r#"{"auht":{"token":"secret"}}"#, "KVS.INVALID"),
    ] {
        wire.ask(request);
        assert_eq!(next_line(&mut monitor).1, shown);
    }
}

#[test]
fn a_monitor_needs_the_rights_of_a_backup_as_long_as_it_lasts() {
    let (server, here) = start_with_tokens();
    assert!(is_error(&Client::connect(server.addr).run("MONITOR"), "NOAUTH"));
    for token in [READER, SHOP] {
        assert!(is_error(&connect(server.addr, token).run("MONITOR"), "NOPERM"));
    }

    let mut monitor = begin(connect(server.addr, ADMIN));
    let narrower = format!("tokens: [{{name: admin, role: write, token: {ADMIN}, keys: ['shop:*']}}]");
    std::fs::write(here.path().join("tokens"), narrower).unwrap();
    server.signal(Signal::HUP);
    assert!(is_error(&monitor.reply().unwrap(), "NOPERM"));
    assert_eq!(monitor.reply(), None);
    assert!(has_line_with(&server.stop(), &["monitor", "token_name", "admin"]));
}

#[test]
fn a_monitor_that_stops_reading_delays_nobody_and_is_told_what_it_has_lost() {
    const PIPELINES: usize = 40;
    const REQUESTS: usize = 100;
    let here = tempdir().unwrap();
    let server = Process::start(here.path(), &[]);
    let mut monitor = begin(Client::connect(server.addr));

    // The line of this request has 32 KiB, because each byte is escaped.
    let request = command(&[vec![b"EXISTS".to_vec()], vec![vec![0xff; 256]; 31]].concat());
    let mut client = Client::connect(server.addr);
    for _ in 0..PIPELINES {
        client.send(request.repeat(REQUESTS));
        assert!((0..REQUESTS).all(|_| client.reply() == Some(Reply::Number(0))));
    }

    let (mut shown, mut dropped) = (0, 0);
    while shown + dropped < PIPELINES * REQUESTS {
        let (sender, words) = next_line(&mut monitor);
        match words.strip_prefix(DROPPED) {
            Some(count) if sender == SERVER => dropped += count.trim().parse::<usize>().unwrap(),
            _ => shown += 1,
        }
    }
    assert!(shown + dropped == PIPELINES * REQUESTS && dropped > shown, "{shown} shown, {dropped} dropped");
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn a_monitor_shows_all_members_and_goes_on_through_a_failover() {
    let members = Members::start();
    members.wait_until_connected();
    let [leader, follower, other] = members.by_role();
    let mut monitor = begin(Client::connect(members.addrs[follower]));
    let assert_shown = |monitor: &mut Client, member: usize| {
        let key = format!("key-{member}");
        clients::command(&members, member, &["EVAL", "redis.call('incr', KEYS[1])", "1", &key]);
        wait_for(monitor, "EVAL");
        assert_eq!(wait_for(monitor, &format!("incr {key}")), SCRIPT);
    };
    for member in [leader, follower, other] {
        assert_shown(&mut monitor, member);
    }

    members.take(leader).kill();
    assert_eq!(wait_for(&mut monitor, &format!("{MISSING} {}", members.name(leader))), SERVER);
    assert_shown(&mut monitor, other);

    members.start_one(leader);
    wait_for(&mut monitor, &format!("{RESUMED} {}", members.name(leader)));
    assert_shown(&mut monitor, leader);
}
