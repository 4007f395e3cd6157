//! Tests commands without a server. A test that consists of commands and replies belongs in a [transcript](transcripts).
//! The tests of `kvs-server` compare the replies with those of a real Redis.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

mod coverage;
mod intersections;
mod rules;
mod scopes;
mod transcripts;
mod work;

use std::sync::Arc;

use crate::result::reply_of;
use kvs_engine::{Clock, Program as _};

use crate::limits::MAX_OPTIONS;
use crate::row::Flag;
use crate::testing::connection::{Connection, Route};
use crate::testing::host::{Store, run_batch};
use crate::{Batch, CommandId, Request, Rights, Scope, names, rows};

impl Connection {
    /// The reply in RESP2, with blanks in place of line ends.
    fn ask(&mut self, line: &str) -> String {
        let (accepted, mut reply) = (self.accept_line(line), Vec::new());
        self.reply(accepted, &mut reply);
        String::from_utf8_lossy(&reply).trim_end().replace("\r\n", " ")
    }

    /// Sends each command. An expected reply that ends with `...` is the beginning of the reply.
    fn check(&mut self, pairs: &[(&str, &str)]) {
        for (line, expected) in pairs {
            let reply = self.ask(line);
            let is_expected = expected.strip_suffix("...").map_or(reply == *expected, |start| reply.starts_with(start));
            assert!(is_expected, "{line} got `{reply}` instead of `{expected}`");
        }
    }
}

fn connect(route: Route) -> Connection {
    Connection::new(&Store::new(), route)
}

#[test]
fn a_command_that_becomes_a_verb_has_the_reply_and_the_effect_of_its_row() {
    let (mut with_verbs, mut with_rows) = (connect(Route::Direct), connect(Route::Forwarded));
    for (line, is_verb) in [
        ("INCR k", true),
        ("set k 7 ex 100", true),
        ("incr k", true),
        ("SET k 9223372036854775807 PX 200000", true),
        ("INCR k", true),
        ("SETEX k 4294967295 text", true),
        ("INCR k", true),
        ("SETEX k 4294967296 v", false),
        ("SETEX k 0 v", false),
        ("SET k v EX -1", false),
        ("SET k v EX 01", false),
        ("SET k v NX GET", false),
        ("SET k v EXAT 1", false),
        ("LPUSH k v", false),
        ("INCR k", true),
        ("SET k v EX 300", true),
    ] {
        assert_eq!(matches!(with_verbs.accept_line(line).request, Request::Verb(..)), is_verb, "{line}");
        let of_row = if line.eq_ignore_ascii_case("INCR k") { "INCRBY k 1" } else { line };
        assert!(matches!(with_rows.accept_line(of_row).request, Request::Command(_)), "{of_row}");
        assert_eq!(with_verbs.ask(line), with_rows.ask(of_row), "{line}");
        for read in ["GET k", "TTL k"] {
            assert_eq!(with_verbs.ask(read), with_rows.ask(read), "{read} after {line}");
        }
    }
}

#[test]
fn each_row_is_found_by_its_name_and_declares_its_keys() {
    let mut connection = connect(Route::Direct);
    let mut names: Vec<&str> = rows().map(|row| row.name).collect();
    names.sort_unstable();
    assert!(names.windows(2).all(|pair| pair[0] != pair[1]), "two rows have the same name");
    for row in rows().flat_map(|row| row.subcommands.iter().chain([row])).filter(|row| row.control.is_none()) {
        // A function that reads an undeclared key, or more words than its arity, panics here.
        for extra in 0..if row.arity < 0 { 5 } else { 1 } {
            let mut words: Vec<&str> = row.name.split('|').collect();
            words.resize(usize::try_from(row.arity.abs()).unwrap() + extra, "1");
            let reply = connection.ask(&words.join(" "));
            assert!(!reply.contains("unknown command"), "{words:?}: {reply}");
        }
    }
}

#[test]
fn each_row_with_computed_keys_tells_cluster_clients_where_they_are() {
    // The computed keys of these commands are not among their words.
    let others = ["copy", "move", "sort_ro"];
    for row in rows().filter(|row| !others.contains(&row.name)) {
        assert_eq!(row.movable.is_some(), row.keys.are_computed, "{}", row.name);
    }
}

#[test]
fn a_read_of_a_stream_is_a_barrier_only_if_it_may_wait() {
    let mut connection = connect(Route::Direct);
    for (line, may_wait) in [
        ("XREAD COUNT 1 STREAMS s 0", false),
        ("XREAD COUNT 1 Block 0 STREAMS s 0", true),
        ("XREADGROUP GROUP g c STREAMS s >", false),
        ("XREADGROUP BLOCK 5 GROUP g c STREAMS s >", true),
        ("XREADGROUP GROUP streams streams BLOCK 0 STREAMS s >", true),
        ("BLPOP l 0", true),
    ] {
        let request = connection.accept_line(line).request;
        assert_eq!([request.is_barrier(), request.blocking().is_some()], [may_wait; 2], "{line}");

        let Request::Command(command) = request else { panic!() };
        assert_eq!(command.attempt_cause().is_some(), may_wait && command.row.is_write(), "{line}");
    }
}

#[test]
fn each_command_has_an_id_of_its_own() {
    let ids: std::collections::BTreeSet<_> = names().map(CommandId::of).chain([CommandId::NONE]).collect();
    assert_eq!(ids.len(), names().count() + 1);
}

#[test]
fn a_script_keeps_the_scope_of_its_client_on_the_leader() {
    let run = |call: &str| {
        let store = Store::new();
        let line = format!("EVAL \"redis.call('set', 'k', 1) return redis.call({call})\" 0");
        let Request::Command(command) = Connection::new(&store, Route::Direct).accept_line(&line).request else {
            panic!()
        };
        let sent = Batch::of_command(command, kvs_protocol::resp::Version::Two, Arc::default());
        let json = sent.within(Rights::of(Scope::database(0).and(Scope::database(2)))).to_json();
        let reply = reply_of(run_batch(&store.engine, Batch::from_json(&json, Arc::default()).unwrap()).unwrap());
        reply.map_or_else(|failure| failure.text, |reply| String::from_utf8(reply).unwrap())
    };
    for call in ["'select', N", "'move', 'k', N", "'copy', 'k', 'k', 'replace', 'DB', N"] {
        assert!(
            run(&call.replace('N', "1")).contains("NOPERM this token is limited to the databases [0, 2]"),
            "{call}"
        );
        assert!(matches!(&run(&call.replace('N', "2"))[..], "+OK\r\n" | ":1\r\n"), "{call}");
    }
}

#[test]
fn a_script_that_exceeds_a_limit_changes_nothing() {
    let write_17_mib = "local mib = string.rep('x', 2^20) for key = 1, 17 do redis.pcall('set', key, mib) end";
    let store = Store::new();
    let mut connection = Connection::new(&store, Route::Direct);
    connection.check(&[(&format!("EVAL \"{write_17_mib}\" 0"), "-ERR batch of ..."), ("EXISTS 1", ":0")]);

    let limits = store.scripts.program_limits();
    let scripts = crate::Scripts::with_limits(std::time::Duration::from_millis(200), limits);
    let mut store = Store::new();
    store.scripts = scripts.into();
    let mut connection = Connection::new(&store, Route::Direct);
    connection.check(&[("EVAL \"redis.call('set', 'k', 1) while true do end\" 0", "-ERR ..."), ("EXISTS k", ":0")]);
}

#[test]
fn a_deadline_ends_scripts_and_reads_and_keeps_the_cache_of_scripts() {
    use std::time::Duration;
    let store = Store::with_clock(Clock::default());
    let batch = |line: &str| {
        let Request::Command(command) = Connection::new(&store, Route::Direct).accept_line(line).request else {
            panic!()
        };
        Batch::of_command(command, kvs_protocol::resp::Version::Two, Arc::clone(&store.scripts))
    };
    // Whether the command has ended in time, and how often it has read the store.
    let run = |line: &str, limit| {
        let mut reads = 0;
        let mut read = |_: &[u8], _| {
            reads += 1;
            Ok(None::<kvs_engine::Held>)
        };
        let mut draft = kvs_engine::Draft::new(&mut read, kvs_engine::Limits::default(), 0);
        let is_in_time = kvs_engine::deadline::within(limit, || batch(line).run(&mut draft)).is_some();
        drop(draft);
        (is_in_time, reads > 0)
    };
    let long = Duration::from_hours(1);
    assert_eq!([long, Duration::ZERO].map(|limit| run("HGET k f", limit)), [(true, true), (false, false)]);
    let script = store.scripts.load(b"for _ = 1, 1000 do end").unwrap();
    assert!(!run("SCRIPT FLUSH", long).0 && !run("SCRIPT LOAD return", long).0);
    assert_eq!(store.scripts.size().0, 1);
    let ends = |limit| {
        kvs_engine::deadline::within(limit, || store.scripts.run(&script, &[], &[], &mut |_| unreachable!())).is_some()
    };
    assert_eq!([long, Duration::ZERO].map(ends), [true, false]);
}

/// Members of different versions exchange this text.
#[test]
fn a_forwarded_batch_keeps_its_form() {
    let run = |json: &str| {
        let batch = Batch::from_json(&serde_json::from_str::<Box<_>>(json).unwrap(), Arc::default()).unwrap();
        let text = batch.to_json().get().to_owned();
        (text, reply_of(run_batch(&Store::new().engine, batch).unwrap()).map_err(|failure| failure.text))
    };
    let json = r#"{"resp":3,"watched":[["k",0]],"steps":[{"command":{"db":2,"words":["GET",{"base64":"/w=="}]}},{"reply":"+OK\r\n"}]}"#;
    assert_eq!(run(json), (json.to_owned(), Ok(b"*2\r\n_\r\n+OK\r\n".to_vec())));
    assert!(run(&json.replace("GET", "NEWER")).1.is_err_and(|text| text.starts_with("TRYAGAIN")));
}

#[test]
fn each_row_that_changes_keys_declares_its_event() {
    let changes_keys = |row: &&crate::Row| row.has(Flag::Write) && matches!(row.run, crate::row::Run::Draft(_));
    let silent = rows().filter(changes_keys).filter(|row| row.event.is_none()).map(|row| row.name);
    // The commands of streams and hashes send their own events.
    assert_eq!(silent.filter(|name| !name.starts_with(['x', 'h'])).collect::<Vec<_>>(), [""; 0]);
}

#[test]
fn info_shows_only_the_databases_of_its_client_on_the_leader() {
    let store = Store::new();
    let mut connection = Connection::new(&store, Route::Direct);
    connection.check(&[("SET k v", "+OK"), ("SELECT 2", "+OK"), ("SET k v", "+OK"), ("MULTI", "+OK")]);
    connection.check(&[("INFO keyspace", "+QUEUED")]);
    let Request::Transaction(mut commands) = connection.accept_line("EXEC").request else { panic!() };

    let sent = Batch::of_command(commands.remove(0), kvs_protocol::resp::Version::Two, Arc::default());
    let json = sent.within(Rights::of(Scope::database(2))).to_json();
    let received = Batch::from_json(&json, store.scripts_of_leader()).unwrap();
    let reply = String::from_utf8(reply_of(run_batch(&store.engine, received).unwrap()).unwrap()).unwrap();
    assert!(reply.contains("db2:keys=1,") && !reply.contains("db0"), "{reply}");
    assert!(json.get().contains(r#"["WITHIN","4","INFO","keyspace"]"#), "{json}");
}

#[test]
fn a_client_tracks_its_limit_of_prefixes_with_one_command() {
    let tracking = |count| {
        let prefixes: Vec<_> = (0..count).map(|number| format!("PREFIX {number}:")).collect();
        format!("CLIENT TRACKING ON BCAST NOLOOP {}", prefixes.join(" "))
    };
    let refusal = "-ERR a client has at most 1024 prefixes of 256 bytes";
    connect(Route::Direct).check(&[
        (&tracking(1025), refusal),
        (&tracking(2000), refusal),
        (&tracking(1024), "+OK"),
        ("CLIENT TRACKING ON BCAST PREFIX more", refusal),
    ]);
}

#[test]
fn a_command_with_too_many_words_is_told_the_limit() {
    let mut connection = connect(Route::Direct);
    let words = " x".repeat(MAX_OPTIONS);
    let all = rows().flat_map(|row| row.subcommands.iter().chain([row]));
    let limited = all.filter(|row| row.arity < 0 && row.subcommands.is_empty() && !row.accepts(MAX_OPTIONS + 2));
    // CONFIG SET refuses its first setting before the words are counted.
    for row in limited.filter(|row| row.name != "config|set") {
        let reply = connection.ask(&(row.name.replace('|', " ") + &words));
        assert_eq!(reply, format!("-ERR the '{}' command exceeds the limit of 1024 words", row.name));
    }

    let script = format!("EVAL \"return redis.call('info', unpack(ARGV))\" 0{words}");
    connection.check(&[
        (&script, "-ERR the 'info' command exceeds the limit of 1024 words..."),
        (&format!("COMMAND INFO{}", &words[..1000]), "-ERR the 'command|info' command exceeds the limit of ..."),
        (&format!("GET{words}"), "-ERR wrong number of arguments for 'get' command"),
    ]);
}
