//! Two teams and an analyst share database 0. The team `shop` tries each way to the keys and channels of `mail`.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use kvs_testing::resp::Reply::{self, Array, Number};
use kvs_testing::resp::{Client, bulk, command, error, is_error, ok};
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::replication::group::{MEMBERS, Members, previous_program, server_program};
use crate::replication::stores::{follower, store_of};
use crate::support::{Wire, code_of, has_line_with, until};

const ADMIN: &str = "token-of-the-administrator";
const SHOP: &str = "token-of-the-web-shop";
const MAIL: &str = "token-of-the-mail-service";
const ANALYST: &str = "token-of-the-data-analyst";

const SHOP_RULES: &str = r#"keys: ["shop:*"], channels: ["shop:*", "__*"]"#;
/// A script that runs its arguments as a command, so it declares no key.
const CALL: &str = "EVAL return(redis.call(unpack(ARGV))) 0";

struct Store {
    members: Members,
    /// The member that the teams connect to: a follower, if there is one.
    member: usize,
}

impl Store {
    /// Starts a group, or one server without replication.
    fn start(count: usize, engine: &'static str) -> Self {
        let members = Self::members(count, engine);
        members.start_all();
        Self::with_data(follower(&members), members)
    }

    /// The servers with the tokens of the teams, before their start.
    fn members(count: usize, engine: &'static str) -> Members {
        let arguments = ["--auth-tokens", "tokens", "--engine", engine, "--redeliver", "shop:jobs,mail:jobs"];
        let members = store_of(count, &arguments);
        write_tokens(&members, SHOP_RULES);
        members
    }

    fn with_data(member: usize, members: Members) -> Self {
        let store = Self { members, member };
        let mut admin = store.connect(ADMIN);
        assert_eq!(admin.run("MSET shop:cart mine mail:secret hidden"), ok());
        assert_eq!(admin.run("RPUSH shop:names secret"), Number(1));
        store
    }

    fn connect(&self, token: &str) -> Client {
        let mut client = Client::connect(self.members.addrs[self.member]);
        assert_eq!(client.ask(&["AUTH", token]), ok());
        client
    }

    fn connect_in_json(&self, token: &str) -> Wire {
        let mut wire = Wire::connect(self.members.addrs[self.member]);
        assert!(wire.ask(&json!({"auth": {"token": token}}).to_string()).starts_with(r#"{"ok""#));
        wire
    }

    /// Gives the shop other rules, and waits for one more line with these words in the log.
    fn reload(&self, rules: &str, logged: &str) {
        let count = || self.members.with(self.member, |server| server.log().matches(logged).count());
        let before = count();
        write_tokens(&self.members, rules);
        self.members.with(self.member, |server| server.signal(Signal::HUP));
        until("the server has read the tokens", || (count() > before).then_some(()));
    }
}

fn write_tokens(members: &Members, shop_rules: &str) {
    let tokens = format!(
        "tokens:\n- {{name: admin, role: write, token: {ADMIN}}}\n\
         - {{name: shop, role: write, token: {SHOP}, {shop_rules}}}\n\
         - {{name: mail, role: write, token: {MAIL}, keys: ['mail:*'], channels: ['mail:*'], commands: ['-del']}}\n\
         - {{name: analyst, role: read, token: {ANALYST}, channels: [], commands: ['-@scripting', '-keys', '-get']}}\n"
    );
    write_token_file(members, &tokens);
}

fn write_token_file(members: &Members, text: &str) {
    let [new, path] = ["tokens.new", "tokens"].map(|name| members.directory.path().join(name));
    std::fs::write(&new, text).and_then(|()| std::fs::rename(new, path)).unwrap();
}

fn list(items: &[&str]) -> Reply {
    Array(items.iter().map(bulk).collect())
}

/// The words of a reply, in one text.
fn text(reply: Reply) -> String {
    match reply {
        Reply::Bulk(bytes) => String::from_utf8_lossy(&bytes).into_owned(),
        Array(items) | Reply::Map(items) => Vec::from_iter(items.into_iter().map(text)).join(" "),
        other => format!("{other:?}"),
    }
}

/// The reply to `EXEC`, after one command.
fn exec(client: &mut Client, line: &str) -> Reply {
    client.run("MULTI");
    client.run(line);
    client.run("EXEC")
}

/// Sends a command alone, in a transaction, and from a script.
fn in_each_way(client: &mut Client, line: &str) -> [String; 3] {
    [client.run(line), exec(client, line), client.run(&format!("{CALL} {line}"))].map(text)
}

#[track_caller]
fn assert_refused(client: &mut Client, line: &str) {
    let reply = client.run(line);
    assert!(error(&reply).is_some_and(|text| text.contains("NOPERM")), "{line}: {reply:?}");
}

fn assert_no_command_uses_another_key(store: &Store) {
    let mut shop = store.connect(SHOP);
    for line in [
        "GET mail:secret",
        "SET mail:secret forged",
        "INCR mail:count",
        "MGET shop:cart mail:secret",
        "MSET shop:cart changed mail:secret forged",
        "RENAME shop:cart mail:secret",
        "COPY mail:secret shop:copy",
        "OBJECT ENCODING mail:secret",
        "MEMORY USAGE mail:secret",
        "SORT shop:names BY nosort GET mail:*",
        "SORT_RO shop:names BY mail:* ALPHA",
        "SORT shop:names ALPHA STORE shop:sorted STORE mail:secret",
        "ZUNIONSTORE shop:sum 2 shop:scores mail:scores",
        "XREAD COUNT 1 STREAMS shop:events mail:events 0 0",
        "XREADGROUP GROUP streams streams STREAMS mail:events >",
        "LMPOP 1 mail:jobs LEFT",
        "PUBLISH mail:news forged",
        "SPUBLISH mail:news forged",
    ] {
        for reply in in_each_way(&mut shop, line) {
            assert!(reply.contains("NOPERM") || reply.contains("EXECABORT"), "{line}: {reply}");
        }
    }
    for line in ["WATCH mail:secret", "BLPOP shop:none mail:jobs 0", "BLMOVE shop:names mail:jobs LEFT LEFT 0"] {
        assert_refused(&mut shop, line);
    }
    assert_eq!(shop.run("UNWATCH"), ok());
    // Other tokens get shortcuts for such pipelines.
    for words in [&["GET", "mail:secret"][..], &["SET", "mail:secret", "forged"], &["HGET", "mail:hash", "field"]] {
        shop.send(command(words).repeat(20));
        assert!((0..20).all(|_| is_error(&shop.reply().unwrap(), "NOPERM")), "{words:?}");
    }
    assert_eq!(store.connect(ADMIN).run("MGET shop:cart mail:secret"), list(&["mine", "hidden"]));
    assert_eq!(in_each_way(&mut shop, "SORT shop:names BY nosort GET shop:cart*"), ["Nil"; 3]);
    assert_eq!(in_each_way(&mut shop, "GET shop:cart"), ["mine"; 3]);
}

fn assert_no_list_names_another_key(store: &Store) {
    let mut shop = store.connect(SHOP);
    let slot = format!("CLUSTER GETKEYSINSLOT {} 10", kvs_protocol::shards::slot_of(b"mail:secret"));
    for line in ["KEYS *", "KEYS mail:*", "SCAN 0 COUNT 100", "SCAN 0 MATCH mail:*", "INFO everything", &slot] {
        let replies = in_each_way(&mut shop, line);
        assert!(!replies.concat().contains("mail:"), "{line}: {replies:?}");
    }
    for line in ["KEYS *", "SCAN 0 COUNT 100"] {
        let replies = in_each_way(&mut shop, line);
        assert!(replies[..2].iter().all(|reply| reply.contains("shop:cart")), "{line}: {replies:?}");
    }
    for _ in 0..10 {
        let replies = in_each_way(&mut shop, "RANDOMKEY");
        assert!(replies[0].starts_with("shop:") && !replies.concat().contains("mail:"), "{replies:?}");
    }
}

fn assert_nothing_concerns_all_clients(store: &Store) {
    let mut shop = store.connect(SHOP);
    for line in [
        "FLUSHDB",
        "FLUSHALL",
        "MONITOR",
        "SCRIPT FLUSH",
        "FUNCTION LOAD code",
        "FUNCTION DELETE any",
        "CLIENT KILL TYPE normal",
        "CLIENT UNBLOCK 1",
        "PUBLISH __keyevent@0__:del mail:secret",
        "PUBLISH __redis__:invalidate mail:secret",
        "SLOWLOG RESET",
        "CONFIG RESETSTAT",
    ] {
        assert_refused(&mut shop, line);
    }
}

fn assert_json_keeps_the_rules(store: &Store) {
    for (token, request) in [
        (SHOP, json!({"get": {"key": "mail:secret"}})),
        (SHOP, json!({"set": {"key": "mail:secret", "value": "forged", "ttlMs": 5}})),
        (SHOP, json!({"batch": [{"rm": {"key": "shop:cart"}}, {"rm": {"key": "mail:secret"}}]})),
        (SHOP, json!({"clear": {"prefix": "mail:"}})),
        (SHOP, json!({"scan": {"prefix": "mail:"}})),
        (SHOP, json!({"watch": {"prefix": "mail:"}})),
        (SHOP, json!({"backup": {}})),
        (SHOP, json!({"log": {"seal": "west"}})),
        (MAIL, json!({"rm": {"key": "mail:secret"}})),
        (ANALYST, json!({"get": {"key": "shop:cart"}})),
        (ANALYST, json!({"scan": {}})),
    ] {
        assert_eq!(code_of(&store.connect_in_json(token).ask(&request.to_string())), "forbidden", "{request}");
    }

    let mut shop = store.connect_in_json(SHOP);
    let (mut keys, mut cursor) = (Vec::new(), Value::Null);
    loop {
        let request = json!({"scan": {"limit": 1, "cursor": cursor}}).to_string();
        let page = serde_json::from_str::<Value>(&shop.ask(&request)).unwrap()["ok"].take();
        keys.extend(page["entries"].as_array().unwrap().iter().map(|entry| entry["key"].clone()));
        cursor = page["cursor"].clone();
        let Some(text) = cursor.as_str() else { break };
        assert!(text.parse::<u64>().is_ok(), "the cursor {text} may contain a key");
    }
    assert_eq!(keys, ["shop:cart"]);
}

fn assert_no_message_names_another_key(store: &Store) {
    let [mut admin, mut subscriber, mut tracker] = [ADMIN, SHOP, SHOP].map(|token| store.connect(token));
    assert_eq!(admin.run("CONFIG SET notify-keyspace-events KE$"), ok());
    subscriber.run("PSUBSCRIBE __key*");
    tracker.run("HELLO 3");
    assert_eq!(tracker.run("CLIENT TRACKING ON BCAST"), ok());
    let mut watcher = store.connect_in_json(SHOP);
    assert!(watcher.ask(r#"{"watch":{"prefix":""}}"#).contains("position"));

    assert_eq!([admin.run("SET mail:secret hidden"), admin.run("SET shop:cart mine")], [ok(), ok()]);
    assert_eq!(subscriber.reply(), Some(list(&["pmessage", "__key*", "__keyspace@0__:shop:cart", "set"])));
    assert_eq!(Reply::from(tracker.frame().unwrap().items.remove(1)), list(&["shop:cart"]));
    let change = std::iter::from_fn(|| watcher.line()).find(|line| line.contains("key")).unwrap();
    assert!(change.contains("shop:cart"), "{change}");
}

fn assert_channels_are_private(store: &Store) {
    let [mut mail, mut listener, mut shop] = [MAIL, SHOP, SHOP].map(|token| store.connect(token));
    mail.run("SUBSCRIBE mail:news");
    listener.run("SUBSCRIBE shop:news");
    listener.run("PSUBSCRIBE shop:orders:*");
    for line in ["SUBSCRIBE shop:news mail:news", "SSUBSCRIBE mail:news", "PSUBSCRIBE *", "PSUBSCRIBE shop*"] {
        assert_refused(&mut shop, line);
    }
    assert_refused(&mut store.connect(ANALYST), "SUBSCRIBE shop:news");

    assert_eq!(in_each_way(&mut shop, "PUBSUB CHANNELS"), ["shop:news"; 3]);
    assert!(!in_each_way(&mut shop, "PUBSUB NUMSUB mail:news").concat().contains("Number(1)"));
    assert_eq!(shop.run("PUBLISH shop:orders:1 paid"), Number(1));
    assert_eq!(listener.reply(), Some(list(&["pmessage", "shop:orders:*", "shop:orders:1", "paid"])));
}

fn assert_commands_are_taken_away(store: &Store) {
    let [mut analyst, mut mail] = [ANALYST, MAIL].map(|token| store.connect(token));
    for line in ["KEYS *", "GET shop:cart", "EVAL return(1) 0", "SCRIPT LOAD return(1)"] {
        assert_refused(&mut analyst, line);
    }
    assert_eq!(analyst.run("STRLEN mail:secret"), Number(6));
    assert_refused(&mut mail, "DEL mail:secret");
    assert_refused(&mut mail, &format!("{CALL} DEL mail:secret"));
}

fn assert_held_jobs_belong_to_their_team(store: &Store) {
    let [mut shop, mut mail] = [SHOP, MAIL].map(|token| store.connect(token));
    for (worker, queue) in [(&mut shop, "shop:jobs"), (&mut mail, "mail:jobs")] {
        assert_eq!(worker.run(&format!("LPUSH {queue} job")), Number(1));
        assert_eq!(worker.run(&format!("BRPOP {queue} 0")), list(&[queue, "job"]));
    }

    let mut colleague = store.connect(SHOP);
    assert!(matches!(colleague.run("EXISTS {shop:jobs}:held {shop:jobs}:abandoned"), Number(_)));
    for key in ["{mail:jobs}:held", "{mail:jobs}:abandoned", "kvs:redeliver"] {
        assert_refused(&mut colleague, &format!("TYPE {key}"));
    }
    let keys = text(colleague.run("KEYS *"));
    assert!(!keys.contains("mail") && !keys.contains("kvs:"), "{keys}");
}

fn assert_a_changed_file_applies_to_open_connections(store: &Store) {
    let [mut admin, mut idle, mut queued, mut blocked, mut subscriber] =
        [ADMIN, SHOP, SHOP, SHOP, SHOP].map(|token| store.connect(token));
    assert_eq!([queued.run("MULTI"), queued.run("DEL shop:cart")], [ok(), Reply::Word("QUEUED".into())]);
    subscriber.run("SUBSCRIBE shop:news");
    blocked.send("BLPOP shop:later 0\r\n");
    until("the worker is blocked", || text(admin.run("CLIENT LIST")).contains(" flags=b ").then_some(()));

    store.reload(r#"keys: ["shop:new:*"], commands: ["-kyes"]"#, "cannot reload");
    assert_eq!(idle.run("GET shop:cart"), bulk("mine"));
    let log = store.members.with(store.member, |server| server.log());
    assert!(has_line_with(&log, &["cannot reload", "item 1 of `commands`"]), "{log}");

    store.reload(r#"keys: ["shop:new:*"], channels: []"#, "reloaded: 4 tokens");
    assert_refused(&mut idle, "GET shop:cart");
    assert_refused(&mut queued, "EXEC");
    assert!(is_error(&blocked.reply().unwrap(), "NOPERM"));
    assert_eq!(subscriber.reply(), None);
    assert_eq!(admin.run("GET shop:cart"), bulk("mine"));
}

fn assert_all(store: &Store) {
    assert_no_command_uses_another_key(store);
    assert_no_list_names_another_key(store);
    assert_nothing_concerns_all_clients(store);
    assert_json_keeps_the_rules(store);
    assert_no_message_names_another_key(store);
    assert_channels_are_private(store);
    assert_commands_are_taken_away(store);
    assert_held_jobs_belong_to_their_team(store);
    assert_a_changed_file_applies_to_open_connections(store);
}

#[test]
fn a_team_reaches_nothing_of_another_team_on_one_server() {
    assert_all(&Store::start(1, "kvs"));
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn a_team_reaches_nothing_of_another_team_through_a_follower() {
    assert_all(&Store::start(MEMBERS, "kvs"));
}

#[test]
fn the_cursors_of_an_engine_with_sorted_keys_name_no_other_key() {
    assert_json_keeps_the_rules(&Store::start(1, "sled"));
}

#[test]
#[ignore = "slow; make test-long SUITE=upgrades runs it"]
fn a_team_reaches_nothing_of_another_team_during_an_upgrade() {
    let mut members = Store::members(MEMBERS, "kvs");
    members.program = previous_program();
    members.start_all();
    members.wait_until_whole();

    let upgraded = follower(&members);
    members.take(upgraded).stop();
    members.program = server_program();
    members.start_one(upgraded);
    members.wait_until_whole();
    assert_all(&Store::with_data(upgraded, members));
}
