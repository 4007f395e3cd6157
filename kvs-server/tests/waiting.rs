//! Clients that wait: blocking commands, subscriptions and watches, on real sockets.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::{Process, Wire, has_line_with, until};
use kvs_testing::resp::{Client, Reply, bulk, command, is_error, ok};

fn start(arguments: &[&str]) -> (Process, Client, TempDir) {
    let directory = tempfile::tempdir().unwrap();
    let server = Process::start(directory.path(), arguments);
    let client = Client::connect(server.addr);
    (server, client, directory)
}

fn ask(client: &mut Client, line: &str) -> Reply {
    client.ask(&line.split(' ').collect::<Vec<_>>())
}

/// An array of strings and numbers.
fn array(words: &str) -> Reply {
    Reply::Array(words.split(' ').map(|word| word.parse().map_or_else(|_| bulk(word), Reply::Number)).collect())
}

fn await_metric(server: &Process, series: &str, value: f64) {
    until(series, || (server.metric(series) == value).then_some(()));
}

/// Connects a client, and waits until it is blocked in the first of its commands.
fn block(server: &Process, commands: &str) -> Client {
    let blocked = server.metric("kvs_blocked_clients");
    let mut client = Client::connect(server.addr);
    client.send(format!("{commands}\r\n"));
    await_metric(server, "kvs_blocked_clients", blocked + 1.0);
    client
}

fn watch(server: &Process, request: &Value) -> (Wire, Value) {
    let mut wire = Wire::connect(server.addr);
    let first: Value = serde_json::from_str(&wire.ask(&request.to_string())).unwrap();
    (wire, first["ok"].clone())
}

/// The next line of a watch that is not a heartbeat.
fn change(wire: &mut Wire) -> Value {
    let mut lines = std::iter::from_fn(|| wire.line()).map(|line| serde_json::from_str::<Value>(&line).unwrap());
    lines.find(|line| line["ok"].as_object().is_none_or(|fields| fields.len() > 1)).unwrap()
}

#[test]
fn blocked_clients_are_served_oldest_first_and_their_later_commands_wait() {
    for arguments in [["--pool", "inline"], ["--pool", "sharedQueue"], ["--engine", "sled"]] {
        let (server, mut client, _directory) = start(&arguments);
        let mut waiters = [(); 3].map(|()| block(&server, "BLPOP other jobs 0\r\nINCR served"));
        assert_eq!(ask(&mut client, "GET served"), Reply::Nil);
        assert_eq!(server.metric("kvs_request_longest_wait_seconds"), 0.0);
        assert_eq!(ask(&mut client, "RPUSH jobs a b c"), Reply::Number(3));
        for (waiter, job) in waiters.iter_mut().zip(["jobs a", "jobs b", "jobs c"]) {
            assert_eq!(waiter.reply(), Some(array(job)), "{arguments:?}");
            assert!(matches!(waiter.reply(), Some(Reply::Number(_))));
        }
        await_metric(&server, "kvs_blocked_clients", 0.0);
    }
}

#[test]
fn every_way_to_fill_a_key_wakes_its_waiter() {
    let (server, mut client, _directory) = start(&[]);
    let script = "EVAL redis.call('lmove','from','to','left','left') 0";
    for fill in ["RENAME from to", "LMOVE from to LEFT LEFT", script, "COPY from to"] {
        let mut waiter = block(&server, "BRPOP to 0");
        ask(&mut client, "RPUSH from a");
        ask(&mut client, fill);
        assert_eq!(waiter.reply(), Some(array("to a")), "{fill}");
    }
    let mut readers = [(); 2].map(|()| block(&server, "XREAD BLOCK 0 STREAMS log $"));
    ask(&mut client, "XADD log 1-1 field value");
    let entries = Reply::Array(vec![Reply::Array(vec![bulk("1-1"), array("field value")])]);
    let read = Reply::Array(vec![Reply::Array(vec![bulk("log"), entries])]);
    readers.iter_mut().for_each(|reader| assert_eq!(reader.reply().as_ref(), Some(&read)));
}

#[test]
fn no_job_is_lost_or_left_waiting_among_racing_workers() {
    let (server, mut client, _directory) = start(&["--sync", "os"]);
    let work = || {
        let mut worker = Client::connect(server.addr);
        (0..50).for_each(|_| assert_eq!(ask(&mut worker, "BLMOVE jobs done LEFT LEFT 0"), bulk("job")));
    };
    std::thread::scope(|scope| {
        (0..8).for_each(|_| drop(scope.spawn(work)));
        (0..200).for_each(|_| drop(ask(&mut client, "RPUSH jobs job job")));
    });
    assert_eq!(ask(&mut client, "LLEN done"), Reply::Number(400));
}

#[test]
fn a_wait_ends_with_its_timeout_its_connection_or_the_server() {
    let (server, mut client, _directory) = start(&[]);
    assert_eq!(ask(&mut client, "BLPOP jobs 0.01"), Reply::Nil);
    client.send("MULTI\r\nBLPOP jobs 0\r\nEXEC\r\n");
    assert_eq!([(); 3].map(|()| client.reply())[2], Some(Reply::Array(vec![Reply::Nil])));

    block(&server, "BLPOP jobs 0\r\nBLPOP jobs 0").disconnect();
    ask(&mut client, "RPUSH jobs a");
    await_metric(&server, "kvs_blocked_clients", 0.0);
    assert_eq!(ask(&mut client, "LPOP jobs"), bulk("a"));

    let mut waiter = block(&server, "CLIENT ID\r\nBLPOP jobs 0\r\nBLPOP jobs 0");
    let Some(Reply::Number(id)) = waiter.reply() else { panic!("no id") };
    assert_eq!(ask(&mut client, &format!("CLIENT UNBLOCK {id} ERROR")), Reply::Number(1));
    assert!(is_error(&waiter.reply().unwrap(), "UNBLOCKED"));
    drop(client);
    assert!(!server.stop().contains("still open"));
    assert_eq!(waiter.reply(), None);
}

#[test]
fn a_subscriber_gets_messages_and_in_resp2_nothing_else() {
    let (server, mut client, _directory) = start(&[]);
    let mut subscriber = Client::connect(server.addr);
    subscriber.send("SET k v\r\nSUBSCRIBE a b\r\nPSUBSCRIBE *\r\nSSUBSCRIBE a\r\nGET k\r\nPING x\r\n");
    assert_eq!(subscriber.reply(), Some(ok()));
    let expect = |subscriber: &mut Client, replies: &[&str]| {
        replies.iter().for_each(|reply| assert_eq!(subscriber.reply(), Some(array(reply))));
    };
    expect(&mut subscriber, &["subscribe a 1", "subscribe b 2", "psubscribe * 3", "ssubscribe a 1"]);
    assert!(is_error(&subscriber.reply().unwrap(), "ERR Can't execute 'get'"));
    expect(&mut subscriber, &["pong x"]);

    assert_eq!(ask(&mut client, "PUBSUB NUMSUB a c"), array("a 1 c 0"));
    assert_eq!(ask(&mut client, "PUBSUB CHANNELS"), array("a b"));
    assert_eq!(ask(&mut client, "PUBLISH a one"), Reply::Number(2));
    assert_eq!(ask(&mut client, "EVAL return(redis.call('publish','c','two')) 0"), Reply::Number(1));
    assert_eq!(ask(&mut client, "SPUBLISH a three"), Reply::Number(1));
    subscriber.send("UNSUBSCRIBE\r\n");
    expect(&mut subscriber, &["message a one", "pmessage * a one", "pmessage * c two", "smessage a three"]);
    expect(&mut subscriber, &["unsubscribe a 2", "unsubscribe b 1"]);
    assert_eq!(ask(&mut subscriber, "RESET"), Reply::Word("RESET".into()));
    assert_eq!(ask(&mut client, "PUBLISH a four"), Reply::Number(0));
    assert_eq!(ask(&mut subscriber, "GET k"), bulk("v"));
}

#[test]
fn in_resp3_messages_are_pushed_to_a_blocked_client() {
    let (server, mut client, _directory) = start(&[]);
    let mut wire = Wire::connect(server.addr);
    wire.send("HELLO 3\r\nSUBSCRIBE a\r\nBLPOP jobs 0\r\n");
    await_metric(&server, "kvs_blocked_clients", 1.0);
    let Reply::Bulk(list) = ask(&mut client, "CLIENT LIST") else { panic!("no list") };
    assert!(String::from_utf8(list).unwrap().contains("flags=Pb db=0 sub=1 psub=0"));
    ask(&mut client, "PUBLISH a one");
    ask(&mut client, "RPUSH jobs job");
    let lines = std::iter::from_fn(|| wire.line()).map(|line| line.trim_end().to_owned());
    let lines: Vec<String> = lines.take_while(|line| line != "job").filter(|line| !line.starts_with('$')).collect();
    assert!(lines.join(" ").ends_with(">3 subscribe a :1 >3 message a one *2 jobs"), "{lines:?}");
}

#[test]
fn removals_and_expiries_are_notified_by_default() {
    let (server, mut client, _directory) = start(&[]);
    let (mut subscriber, mut other) = (Client::connect(server.addr), Client::connect(server.addr));
    ask(&mut subscriber, "PSUBSCRIBE __key*");
    ask(&mut other, "PSUBSCRIBE *");
    ["SELECT 1", "SET a v", "DEL a", "SET b v PX 1"].iter().for_each(|line| drop(ask(&mut client, line)));
    until("the key expires", || (ask(&mut client, "EXISTS b") == Reply::Number(0)).then_some(()));
    for (key, event) in [("a", "del"), ("b", "expire"), ("b", "expired")] {
        for message in [format!("__keyspace@1__:{key} {event}"), format!("__keyevent@1__:{event} {key}")] {
            assert_eq!(subscriber.reply(), Some(array(&format!("pmessage __key* {message}"))));
        }
    }
    assert_eq!(ask(&mut other, "PING x"), array("pong x"));
}

#[test]
fn a_blocked_consumer_gets_an_error_when_its_stream_disappears() {
    let (server, mut client, _directory) = start(&[]);
    for (line, error) in
        [("DEL s", "NOGROUP"), ("RENAME s t", "NOGROUP"), ("FLUSHALL", "NOGROUP"), ("SET s v", "WRONGTYPE")]
    {
        assert_eq!(client.run("XGROUP CREATE s g $ MKSTREAM"), ok());
        let mut consumer = Client::connect(server.addr);
        consumer.send(command(&["XREADGROUP", "GROUP", "g", "c", "BLOCK", "0", "STREAMS", "s", ">"]));
        until("the consumer is blocked", || (server.metric("kvs_blocked_clients") == 1.0).then_some(()));
        client.run(line);
        let reply = consumer.reply().unwrap();
        assert!(matches!(&reply, Reply::Error(text) if text.starts_with(error)), "{line}: {reply:?}");
        until("no client is blocked", || (server.metric("kvs_blocked_clients") == 0.0).then_some(()));
    }
}

#[test]
fn only_a_subscriber_that_lags_is_disconnected() {
    let (server, mut client, _directory) = start(&[]);
    let mut subscribers = [(); 2].map(|()| Client::connect(server.addr));
    subscribers.iter_mut().for_each(|subscriber| drop(ask(subscriber, "SUBSCRIBE a")));
    let publish = command(&[&b"PUBLISH"[..], b"a", &vec![b'x'; 1_000_000]]);
    let is_closed = (0..100).any(|_| {
        client.send(&publish);
        assert!(subscribers[0].reply().is_some());
        client.reply() == Some(Reply::Number(1))
    });
    assert!(is_closed);
    await_metric(&server, r#"kvs_connections_closed_total{listener="client",reason="lagged"}"#, 1.0);
    until("the log line", || has_line_with(&server.log(), &["closed subscribers"]).then_some(()));
}

#[test]
fn a_watch_sends_changes_and_resumes_at_a_position() {
    let (server, mut client, _directory) = start(&[]);
    let (mut wire, start) = watch(&server, &json!({"watch": {"prefix": "p/"}, "id": 7}));
    ["SET p/a v", "SET q v", "HSET p/h f v", "DEL p/a"].iter().for_each(|line| drop(ask(&mut client, line)));
    let [set, hash, removed] = [(); 3].map(|()| change(&mut wire));
    let position = &set["ok"]["position"];
    assert_eq!(set, json!({"ok": {"position": position, "key": "p/a", "type": "string", "value": "v"}, "id": 7}));
    assert_eq!((&hash["ok"]["type"], &removed["ok"]["removed"]), (&json!("hash"), &json!(true)));

    let (mut resumed, _) = watch(&server, &json!({"watch": {"prefix": "p/", "after": position}, "id": 7}));
    assert_eq!([(); 2].map(|()| change(&mut resumed)), [hash, removed]);
    drop((wire, resumed));
    await_metric(&server, "kvs_watchers", 0.0);

    (0..17).for_each(|_| assert_eq!(client.ask(&[&b"SET"[..], b"q", &vec![b'x'; 1_000_000]]), ok()));
    for after in [&start["position"], &json!("other:1:0")] {
        let (mut wire, first) = watch(&server, &json!({"watch": {"after": after}}));
        assert_eq!((first, wire.line()), (json!({"compacted": true}), None));
    }
}

#[test]
fn a_revoked_token_ends_subscriptions_and_watches() {
    let secrets = tempfile::tempdir().unwrap();
    let file = secrets.path().join("tokens");
    let allow = |token: &str| {
        std::fs::write(&file, json!({"tokens": [{"name": "a", "role": "read", "token": token}]}).to_string()).unwrap();
    };
    let token = "the-first-token-of-this-test";
    allow(token);
    let (server, mut subscriber, _directory) = start(&["--auth-tokens", file.to_str().unwrap()]);
    assert!(is_error(&ask(&mut subscriber, "SUBSCRIBE a"), "NOAUTH"));
    subscriber.ask(&["AUTH", token]);
    assert!(is_error(&ask(&mut subscriber, "PUBLISH a b"), "NOPERM"));
    assert_eq!(ask(&mut subscriber, "SUBSCRIBE a"), array("subscribe a 1"));
    let mut wire = Wire::connect(server.addr);
    assert!(wire.ask(r#"{"watch":{}}"#).contains("unauthenticated"));
    wire.ask(&json!({"auth": {"token": token}}).to_string());
    assert!(wire.ask(r#"{"watch":{}}"#).contains("position"));

    allow("the-second-token-of-this-test");
    server.signal(rustix::process::Signal::HUP);
    assert_eq!(subscriber.reply(), None);
    assert!(change(&mut wire).to_string().contains("unauthenticated"));
    assert_eq!(wire.line(), None);
}

#[test]
fn string_requests_explain_a_collection_and_its_pages_are_swept() {
    let (server, mut client, _directory) = start(&[]);
    let live_bytes = || server.metric(r#"kvs_engine_log_bytes{kind="live"}"#);
    ask(&mut client, &format!("RPUSH list {}", vec!["x".repeat(400); 2_000].join(" ")));
    await_metric(&server, r#"kvs_engine_keys_by_type{type="list"}"#, 1.0);
    let mut wire = Wire::connect(server.addr);
    assert_eq!(wire.ask(r#"{"exists":{"key":"list"}}"#), r#"{"ok":true}"#);
    assert!(wire.ask(r#"{"get":{"key":"list"}}"#).contains("LRANGE"));
    assert!(is_error(&ask(&mut client, "GET list"), "WRONGTYPE"));
    assert_eq!(ask(&mut client, &format!("MGET{}", " list".repeat(10_001))), Reply::Array(vec![Reply::Nil; 10_001]));

    assert!(live_bytes() > 800_000.0);
    ask(&mut client, "DEL list");
    until("the pages are freed", || (live_bytes() < 1_000.0).then_some(()));
}

#[test]
fn a_blocked_pop_shares_the_fsync_of_its_push() {
    const JOBS: u32 = 20;
    let (server, mut producer, _directory) = start(&[]);

    for (pop, push) in [("BRPOP queue:mail 0", "LPUSH queue:mail job"), ("BZPOPMIN due 0", "ZADD due 1 job")] {
        let mut fsyncs = 0.0;
        for _ in 0..JOBS {
            let mut worker = block(&server, pop);
            let before = server.metric("kvs_wal_fsyncs_total");
            assert_eq!(ask(&mut producer, push), Reply::Number(1));
            assert!(matches!(worker.reply(), Some(Reply::Array(taken)) if taken[1] == bulk("job")));
            fsyncs += server.metric("kvs_wal_fsyncs_total") - before;
        }
        // On a busy machine, a pop may come too late.
        assert!(fsyncs < f64::from(2 * JOBS - 2), "{pop}: {fsyncs} fsyncs");
    }
}
