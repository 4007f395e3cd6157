//! A token that is limited to databases, or that may not flush, keeps its limits on every path to the data. The
//! logs have its name.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use tempfile::{TempDir, tempdir};

use crate::support::{Process, Wire, code_of, has_line_with, until};
use kvs_testing::resp::{Client, Reply, bulk, error, is_error, ok};

const ADMIN: &str = "token-of-the-administrator";
/// The token for the databases 1 and 2, without flushes.
const SHOP: &str = "token-of-the-web-shop";
/// The token for database 1, with flushes.
const CACHE: &str = "token-of-the-page-cache";
/// The token with the role `read`.
const SCALER: &str = "token-of-the-autoscaler";
/// The token for all databases, without flushes. By mistake, it is also its own name.
const DEPLOY: &str = "token-of-the-deployment";

/// A server with the key `secret` in database 0.
fn start() -> (Process, TempDir) {
    let here = tempdir().unwrap();
    let tokens = format!(
        "tokens:\n- {{name: admin, role: write, token: {ADMIN}}}\n\
         - {{name: shop, role: write, token: {SHOP}, databases: [1, 2], flush: false}}\n\
         - {{name: the scaler, role: read, token: {SCALER}}}\n\
         - {{name: {DEPLOY}, role: write, token: {DEPLOY}, flush: false}}\n\
         - {{name: cache, role: write, token: {CACHE}, databases: [1]}}\n"
    );
    std::fs::write(here.path().join("tokens"), tokens).unwrap();
    let server = Process::start(here.path(), &["--auth-tokens", "tokens", "--limits-slow-request-ms", "1"]);
    assert_eq!(connect(&server, ADMIN, 0).run("SET secret hidden"), ok());
    (server, here)
}

fn connect(server: &Process, token: &str, database: u8) -> Client {
    let mut client = Client::connect(server.addr);
    assert_eq!([client.ask(&["AUTH", token]), client.run(&format!("SELECT {database}"))], [ok(), ok()]);
    client
}

#[track_caller]
fn assert_refused(client: &mut Client, line: &str) {
    let reply = client.run(line);
    assert!(error(&reply).is_some_and(|text| text.contains("NOPERM")), "{line}: {reply:?}");
}

#[test]
fn commands_scripts_and_transactions_stay_in_the_databases_of_the_token() {
    let (server, _here) = start();
    let mut client = Client::connect(server.addr);
    assert_eq!(client.ask(&["AUTH", SHOP]), ok());
    for line in ["GET secret", "SET secret x", "KEYS *", "SCAN 0", "DBSIZE", "WATCH secret", "BLPOP secret 1"] {
        assert_refused(&mut client, line);
    }
    assert_refused(&mut client, "EVAL return(redis.call('get','secret')) 0");
    assert_eq!([client.run("SELECT 1"), client.run("SET secret mine")], [ok(), ok()]);
    for line in
        ["SELECT 0", "MOVE secret 0", "COPY secret secret DB 0 REPLACE", "EVAL return(redis.call('select',0)) 0"]
    {
        assert_refused(&mut client, line);
        assert_eq!(client.run("SELECT 1"), ok());
    }
    assert_eq!(client.run("COPY secret secret DB 2"), Reply::Number(1));
    for line in ["MULTI", "SELECT 0", "DEL secret"] {
        client.run(line);
    }
    assert!(error(&client.run("EXEC")).is_some());
    assert_eq!([client.run("SELECT 1"), client.run("GET secret")], [ok(), bulk("mine")]);
    assert_eq!(connect(&server, ADMIN, 0).run("GET secret"), bulk("hidden"));
}

#[test]
fn reports_in_transactions_and_scripts_stay_in_the_databases_of_the_token() {
    let (server, _here) = start();
    assert_eq!(connect(&server, SHOP, 1).run("SET own 1"), ok());
    let keyspace = bulk("# Keyspace\r\ndb1:keys=1,expires=0,avg_ttl=0,subexpiry=0\r\n");
    let exec = |client: &mut Client, line: &str| {
        client.run("MULTI");
        client.run(line);
        client.run("EXEC")
    };

    // This client stays in database 0, which its token may not use.
    let mut client = Client::connect(server.addr);
    assert!(is_error(&exec(&mut client, "INFO"), "NOAUTH"));
    assert_eq!(client.ask(&["AUTH", SHOP]), ok());
    assert_eq!(exec(&mut client, "INFO keyspace"), Reply::Array(vec![keyspace.clone()]));
    for line in ["DBSIZE", "RANDOMKEY", "CLUSTER GETKEYSINSLOT 0 1"] {
        assert!(is_error(&exec(&mut client, line), "NOPERM"), "{line}");
    }

    assert_eq!(connect(&server, SHOP, 2).run("EVAL return(redis.call('info','keyspace')) 0"), keyspace);
    assert_eq!(exec(&mut connect(&server, SCALER, 0), "DBSIZE"), Reply::Array(vec![Reply::Number(1)]));
}

#[test]
fn functions_invalidations_and_unblocking_stay_in_the_databases_of_the_token() {
    let (server, _here) = start();
    let (mut admin, mut shop) = (connect(&server, ADMIN, 0), connect(&server, SHOP, 1));
    let library =
        "#!lua name=any\nredis.register_function('run', function(_, args) return redis.call(unpack(args)) end)";
    assert!(is_error(&shop.ask(&["FUNCTION", "LOAD", library]), "NOPERM"));
    assert_eq!(admin.ask(&["FUNCTION", "LOAD", library]), bulk("any"));
    assert_refused(&mut shop, "FUNCTION FLUSH");
    assert_refused(&mut shop, "FCALL run 0 SELECT 0");

    shop.run("HELLO 3");
    assert_eq!([shop.run("CLIENT TRACKING ON BCAST"), admin.run("SET secret new")], [ok(), ok()]);
    assert_eq!(connect(&server, ADMIN, 1).run("SET cart 1"), ok());
    assert_eq!(Reply::from(shop.frame().unwrap().items.remove(1)), Reply::Array(vec![bulk("cart")]));

    let Reply::Number(id) = admin.run("CLIENT ID") else { panic!("no id") };
    admin.send("BLPOP jobs 0\r\n");
    let is_waiting =
        |info| matches!(info, Reply::Bulk(text) if String::from_utf8_lossy(&text).contains("blocked_clients:1"));
    until("the client waits", || is_waiting(shop.run("INFO clients")).then_some(()));
    let unblock = format!("CLIENT UNBLOCK {id}");
    assert_eq!([shop.run(&unblock), connect(&server, ADMIN, 0).run(&unblock)], [0, 1].map(Reply::Number));
}

#[test]
fn a_flush_needs_its_right_and_all_its_databases() {
    let (server, _here) = start();
    let (mut shop, mut cache) = (connect(&server, SHOP, 1), connect(&server, CACHE, 1));
    assert_eq!(shop.run("SET cart 1"), ok());
    assert_refused(&mut shop, "FLUSHDB");
    assert_refused(&mut shop, "FLUSHALL");
    assert!(error(&shop.run("EVAL return(redis.call('flushdb')) 0")).is_some());
    assert_refused(&mut cache, "FLUSHALL");
    assert_eq!(
        [shop.run("EXISTS cart"), cache.run("FLUSHDB"), shop.run("EXISTS cart")],
        [Reply::Number(1), ok(), Reply::Number(0)]
    );
    assert_eq!(connect(&server, ADMIN, 0).run("GET secret"), bulk("hidden"));
}

#[test]
fn json_requests_watches_and_backups_keep_the_limits() {
    let (server, _here) = start();
    for request in [
        r#"{"get":{"key":"secret"}}"#,
        r#"{"scan":{}}"#,
        r#"{"watch":{"prefix":""}}"#,
        r#"{"backup":{}}"#,
        r#"{"clear":{},"db":1}"#,
        r#"{"batch":[{"rm":{"key":"secret"}}]}"#,
    ] {
        let mut wire = Wire::connect(server.addr);
        wire.ask(&format!(r#"{{"auth":{{"token":"{SHOP}"}}}}"#));
        assert_eq!(wire.ask(r#"{"set":{"key":"k","value":"v"},"db":2}"#), r#"{"ok":null}"#);
        assert_eq!(code_of(&wire.ask(request)), "forbidden", "{request}");
    }
}

#[test]
fn a_token_that_may_archive_may_seal() {
    let (server, _here) = start();
    // This server has no Raft log, which it says only to a client with the right.
    for (token, code) in [(DEPLOY, "not_supported"), (CACHE, "forbidden"), (SCALER, "forbidden")] {
        let mut wire = Wire::connect(server.addr);
        wire.ask(&format!(r#"{{"auth":{{"token":"{token}"}}}}"#));
        assert_eq!(code_of(&wire.ask(r#"{"log":{"seal":"west"}}"#)), code, "{token}");
    }
}

#[test]
fn notifications_of_other_databases_are_not_delivered() {
    let (server, _here) = start();
    let (mut admin, mut subscriber) = (connect(&server, ADMIN, 0), connect(&server, SHOP, 1));
    assert_eq!(admin.run("CONFIG SET notify-keyspace-events E$"), ok());
    subscriber.run("PSUBSCRIBE *");
    for line in ["SET secret again", "SELECT 2", "SET cart 1"] {
        assert_eq!(admin.run(line), ok());
    }
    let message = ["pmessage", "*", "__keyevent@2__:set", "cart"];
    assert_eq!(subscriber.reply(), Some(Reply::Array(message.map(bulk).into())));
}

#[test]
fn a_read_token_changes_no_keyspace_notifications() {
    let (server, _here) = start();
    let (mut admin, mut reader) = (connect(&server, ADMIN, 0), connect(&server, SCALER, 0));
    let setting = |classes| Reply::Array(vec![bulk("notify-keyspace-events"), bulk(classes)]);
    assert_refused(&mut reader, "CONFIG SET notify-keyspace-events E$");
    assert_eq!(reader.run("CONFIG SET notify-keyspace-events Ex"), ok(), "its listeners get these by default");
    assert_eq!(admin.run("CONFIG GET notify-keyspace-events"), setting(""));

    assert_eq!(admin.run("CONFIG SET notify-keyspace-events glE"), ok());
    assert_eq!(reader.run("CONFIG SET notify-keyspace-events El"), ok());
    assert_eq!(admin.run("CONFIG GET notify-keyspace-events"), setting("glE"));
}

#[test]
fn a_limited_token_can_not_close_other_connections() {
    let (server, _here) = start();
    let mut admin = connect(&server, ADMIN, 0);
    assert!(is_error(&connect(&server, SHOP, 1).run("CLIENT KILL TYPE normal"), "NOPERM"));
    assert_eq!(admin.run("GET secret"), bulk("hidden"));
}

#[test]
fn a_narrower_token_applies_to_the_next_invalidation() {
    let (server, _here) = start();
    let (mut admin, mut client) = (connect(&server, ADMIN, 0), connect(&server, ADMIN, 1));
    client.run("HELLO 3");
    assert_eq!([client.run("CLIENT TRACKING ON BCAST"), client.ask(&["AUTH", SHOP])], [ok(), ok()]);
    assert_eq!(["SET secret new", "SELECT 1", "SET cart 1"].map(|line| admin.run(line)), [ok(), ok(), ok()]);
    assert_eq!(Reply::from(client.frame().unwrap().items.remove(1)), Reply::Array(vec![bulk("cart")]));
}

#[test]
fn a_token_without_flushes_loads_functions_but_can_not_remove_them_all() {
    let (server, _here) = start();
    let mut client = connect(&server, DEPLOY, 0);
    for option in ["name=\"one\"", "NAME=one", "'name=one'"] {
        let library = format!("#!lua {option}\nredis.register_function('one', function() return 1 end)");
        assert_eq!(client.ask(&["FUNCTION", "LOAD", "REPLACE", &library]), bulk("one"));
    }
    assert_refused(&mut client, "FUNCTION FLUSH");
    assert_refused(&mut client, "FUNCTION RESTORE payload FLUSH");
    assert_eq!([client.run("FCALL one 0"), client.run("FUNCTION DELETE one")], [Reply::Number(1), ok()]);
}

#[test]
fn a_reader_runs_the_scripts_that_only_read() {
    let (server, _here) = start();
    let (mut admin, mut reader) = (connect(&server, ADMIN, 0), connect(&server, SCALER, 0));
    let library = "#!lua name=any\nlocal function run(_, args) return redis.call(unpack(args)) end \
        redis.register_function('write', run) \
        redis.register_function{function_name='read', callback=run, flags={'no-writes'}}";
    assert_eq!(admin.ask(&["FUNCTION", "LOAD", library]), bulk("any"));
    let script = "return(redis.call(unpack(ARGV)))";
    let digest = text(reader.ask(&["SCRIPT", "LOAD", script]));
    for call in [format!("EVAL {script}"), format!("EVALSHA {digest}"), "FCALL read".to_owned()] {
        assert_eq!(reader.run(&format!("{call} 0 GET secret")), bulk("hidden"));
        for write in ["DEL secret", "PUBLISH news x", "SCRIPT FLUSH", "FLUSHALL"] {
            assert!(error(&reader.run(&format!("{call} 0 {write}"))).is_some(), "{call}: {write}");
        }
        let [.., replies] = ["MULTI", &format!("{call} 0 DEL secret"), &format!("{call} 0 EXISTS secret"), "EXEC"]
            .map(|it| reader.run(it));
        assert!(matches!(replies, Reply::Array(both) if matches!(both[..], [Reply::Error(_), Reply::Number(1)])));
    }
    assert!(error(&reader.run("FCALL write 0 DEL secret")).is_some());
    assert!(is_error(&Client::connect(server.addr).run("EVAL return(1) 0"), "NOAUTH"));
    assert_eq!(admin.run("GET secret"), bulk("hidden"));
}

fn text(reply: Reply) -> String {
    match reply {
        Reply::Bulk(bytes) => String::from_utf8(bytes).unwrap(),
        Reply::Array(items) => items.into_iter().map(text).collect::<Vec<_>>().join(" "),
        other => format!("{other:?}"),
    }
}

#[test]
fn flushes_slow_requests_and_connections_name_their_token_but_not_its_secret() {
    let (server, _here) = start();
    let [mut admin, mut scaler, _deploy] = [ADMIN, SCALER, DEPLOY].map(|token| connect(&server, token, 0));
    scaler.ask(&["EVAL", "local sum = 0 for i = 1, 2e6 do sum = sum + i end", "0"]);
    let is_named = |entries: &String| entries.contains("eval token-name=the_scaler");
    let slow = until("the script is in the slow log", || Some(text(admin.run("SLOWLOG GET -1"))).filter(is_named));
    let mut wire = Wire::connect(server.addr);
    wire.ask(&format!(r#"{{"auth":{{"token":"{CACHE}"}}}}"#));
    assert!(wire.ask(r#"{"info":{"section":"slowlog"}}"#).contains(r#""tokenName":"the_scaler""#));

    let list = text(admin.run("CLIENT LIST"));
    assert!(list.contains(" token-name=admin\n") && list.contains(" token-name=the_scaler\n"), "{list}");
    assert!(text(admin.run("CLIENT INFO")).ends_with(" token-name=admin\n"));
    assert_eq!([admin.run("CLIENT KILL TOKEN-NAME the_scaler"), admin.run("FLUSHALL")], [Reply::Number(1), ok()]);
    wire.ask(r#"{"clear":{},"db":1}"#);
    let log = server.stop();
    assert!(["admin", "cache"].iter().all(|name| has_line_with(&log, &["flushes", "token_name", name])), "{log}");
    assert!(![slow, list, log].concat().contains("token-of-the"));
}

#[test]
fn reset_logs_out_and_keeps_the_connection() {
    let (server, _here) = start();
    let reset = Reply::Word("RESET".into());
    for earlier in [&["MULTI"][..], &["SUBSCRIBE news"], &["HELLO 3", "CLIENT TRACKING ON", "GET secret"]] {
        let mut client = connect(&server, ADMIN, 0);
        for line in earlier {
            client.run(line);
        }

        client.send("RESET\r\nGET secret\r\nSET secret x\r\n");
        assert_eq!(client.reply().unwrap(), reset, "{earlier:?}");
        assert!((0..2).all(|_| is_error(&client.reply().unwrap(), "NOAUTH")), "{earlier:?}");
        assert!(matches!(client.ask(&["HELLO", "3", "AUTH", "default", SCALER]), Reply::Map(_)));
        assert_eq!(client.run("GET secret"), bulk("hidden"));
        assert_refused(&mut client, "SET secret x");
    }
}
