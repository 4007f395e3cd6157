//! Tests commands without a server. `check` takes pairs of an inline command and its reply. The tests of `kvs-server`
//! compare the replies with those of a real Redis.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::sync::{Arc, mpsc};

use kvs_engine::{Completion, KvsEngine as _, MemoryEngine, Outcome, Program};
use kvs_protocol::resp::{Splitter, Version};

use crate::encoding::{format_double, unwrap};
use crate::json::operation_of;
use crate::{Accepted, Batch, Clients, Replies, Request, Scripts, Session, rows};

/// How a batch reaches the engine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Route {
    Direct,
    /// As JSON, to a leader that has a cache of its own.
    Forwarded,
    OldLeader,
}

struct Connection {
    engine: MemoryEngine,
    session: Session,
    scripts: Arc<Scripts>,
    route: Route,
}

impl Connection {
    fn new(route: Route) -> Self {
        let session = Session::new(Arc::new(Clients::default()).add(None));
        Self { engine: MemoryEngine::new(), session, scripts: Arc::default(), route }
    }

    fn accept(&mut self, line: &str) -> Accepted {
        let line = format!("{line}\n");
        let read = |words: Option<kvs_protocol::resp::Words>| self.session.accept(words.unwrap(), usize::MAX, &|_| 0);
        Splitter::default().next(line.as_bytes(), usize::MAX, read).unwrap().unwrap().1.unwrap()
    }

    /// The reply in RESP2, with blanks in place of line ends. A command that needs a host replies with its name.
    fn ask(&mut self, line: &str) -> String {
        let Accepted { request, format, .. } = self.accept(line);
        let result = match request {
            Request::Verb(verb, _) => self.engine.execute(operation_of(verb).unwrap()).map_err(Into::into),
            Request::Command(command) if command.needs_draft() => {
                format.open(self.run(Batch::of_command(command, Version::Two, Arc::clone(&self.scripts))))
            }
            Request::Refused(failure) => Err(failure),
            Request::Command(command) => return command.row.name.to_owned(),
            Request::Transaction(commands) => return format!("{} commands", commands.len()),
            Request::Queued => return "queued".to_owned(),
            Request::Watch(_) => unreachable!("only JSON has this request"),
        };
        let mut reply = Vec::new();
        Replies::default().write(format, result, &mut reply);
        String::from_utf8_lossy(&reply).trim_end().replace("\r\n", " ")
    }

    fn run(&self, mut batch: Batch) -> Outcome {
        batch.attach_scripts();
        if self.route == Route::OldLeader {
            let (operation, convert) = batch.to_operation();
            return convert(self.engine.execute(operation)).unwrap();
        }
        if self.route == Route::Forwarded {
            batch = Batch::from_json(&batch.to_json(), Arc::default()).unwrap();
        }
        let (sender, result) = mpsc::channel();
        self.engine.run(Box::new(batch), Completion::call(move |result| sender.send(result).unwrap()));
        result.recv().unwrap().unwrap()
    }

    /// Sends each command. An expected reply that ends with `...` is the beginning of the reply.
    fn check(&mut self, pairs: &[(&str, &str)]) {
        for (line, expected) in pairs {
            let reply = self.ask(line);
            let is_expected = expected.strip_suffix("...").map_or(reply == *expected, |start| reply.starts_with(start));
            assert!(is_expected, "{line} got `{reply}` instead of `{expected}`, on the route {:?}", self.route);
        }
    }
}

/// Checks the replies of an empty store, as a single server and as a follower.
fn check(pairs: &[(&str, &str)]) {
    [Route::Direct, Route::Forwarded].into_iter().for_each(|route| Connection::new(route).check(pairs));
}

#[test]
fn a_command_that_becomes_a_verb_has_the_reply_and_the_effect_of_its_row() {
    let (mut with_verbs, mut with_rows) = (Connection::new(Route::Direct), Connection::new(Route::Direct));
    with_verbs.session = with_verbs.session.with_own_clock(true);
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
        assert_eq!(matches!(with_verbs.accept(line).request, Request::Verb(..)), is_verb, "{line}");
        let of_row = if line.eq_ignore_ascii_case("INCR k") { "INCRBY k 1" } else { line };
        assert!(matches!(with_rows.accept(of_row).request, Request::Command(_)), "{of_row}");
        assert_eq!(with_verbs.ask(line), with_rows.ask(of_row), "{line}");
        for read in ["GET k", "TTL k"] {
            assert_eq!(with_verbs.ask(read), with_rows.ask(read), "{read} after {line}");
        }
    }
}

#[test]
fn rename_moves_the_value_and_the_expiry() {
    check(&[
        ("RENAME a b", "-ERR no such key"),
        ("SET a 1 EX 100", "+OK"),
        ("RENAME a a", "+OK"),
        ("RENAME a b", "+OK"),
        ("MGET a b", "*2 $-1 $1 1"),
        ("TTL b", ":100"),
        ("SET a 2", "+OK"),
        ("RENAMENX a b", ":0"),
    ]);
}

#[test]
fn a_key_has_one_type_until_it_is_empty_or_replaced() {
    let wrong = "-WRONGTYPE ...";
    check(&[
        ("HSET k f v", ":1"),
        ("TYPE k", "+hash"),
        ("GET k", wrong),
        ("INCR k", wrong),
        ("LPUSH k v", wrong),
        ("MGET k", "*1 $-1"),
        ("HDEL k f", ":1"),
        ("ZADD k 1.5 m", ":1"),
        ("SET k v", "+OK"),
        ("ZCARD k", wrong),
    ]);
}

#[test]
fn a_move_to_a_key_of_another_type_keeps_the_element() {
    check(&[
        ("RPUSH jobs a b", ":2"),
        ("SET text v", "+OK"),
        ("LMOVE jobs text LEFT RIGHT", "-WRONGTYPE ..."),
        ("LMOVE jobs jobs LEFT RIGHT", "$1 a"),
        ("LRANGE jobs 0 -1", "*2 $1 b $1 a"),
    ]);
}

#[test]
fn a_blocking_command_in_a_script_returns_at_once() {
    let pop = "EVAL \"return redis.call('blpop', 'jobs', 0)\" 0";
    check(&[(pop, "$-1"), ("RPUSH jobs a", ":1"), (pop, "*2 $4 jobs $1 a")]);
}

#[test]
fn each_row_is_found_by_its_name_and_declares_its_keys() {
    let mut connection = Connection::new(Route::Direct);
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
fn databases_have_separate_keys() {
    check(&[
        ("SET k zero", "+OK"),
        ("SELECT 15", "select"),
        ("GET k", "$-1"),
        ("SET k fifteen", "+OK"),
        ("MOVE k 0", ":0"),
        ("MOVE k 1", ":1"),
        ("EVAL \"redis.call('select', 1) return redis.call('get', 'k')\" 0", "$7 fifteen"),
        ("EXISTS k", ":0"),
        ("SELECT 0", "select"),
        (r#"GET "\x00kvs/1/k""#, r"-ERR keys that begin with \0kvs/1/ are reserved..."),
        (r#"EVAL "return redis.pcall('del', KEYS[1])" 1 "\x00kvs/1/k""#, "-ERR keys that begin with..."),
        ("GET k", "$4 zero"),
    ]);
}

#[test]
fn a_refused_select_blocks_all_keys_until_one_succeeds() {
    for select in ["SELECT 16", "SELECT -1", "SELECT one", "SELECT"] {
        let refused = "-ERR the last SELECT was refused...";
        check(&[
            (select, "-ERR ..."),
            ("GET k", refused),
            ("SET k v", refused),
            ("FLUSHDB", refused),
            ("EVAL \"return 1\" 0", refused),
            ("PING", "ping"),
            ("SELECT 1", "select"),
            ("SET k v", "+OK"),
        ]);
    }
}

#[test]
fn a_select_in_a_transaction_takes_effect_only_with_exec() {
    for (end, reply, value) in [("DISCARD", "discard", "$1 v"), ("EXEC", "1 commands", "$-1")] {
        check(&[("SET k v", "+OK"), ("MULTI", "multi"), ("SELECT 1", "queued"), (end, reply), ("GET k", value)]);
    }
}

#[test]
fn a_failed_command_changes_nothing_and_a_failed_script_keeps_its_writes() {
    check(&[
        (
            "EVAL \"return redis.pcall('mset', 'a', 1, 'b', string.rep('x', 2^20 + 1))\" 0",
            "-ERR value of 1048577 bytes...",
        ),
        ("EVAL \"redis.call('set', 'c', 1) redis.call('incr', 'c', 2)\" 0", "-ERR Wrong number of args..."),
        ("EVAL \"return redis.call('pfadd', 'c', 2)\" 0", "-ERR unknown command 'pfadd'..."),
        (
            "EVAL \"return redis.call('keys', '*')\" 0",
            "-ERR This Redis command is not allowed from script: KEYS visits...",
        ),
        ("EVAL_RO \"return redis.call('del', 'c')\" 0", "-ERR Write commands are not allowed..."),
        ("EVAL \"return redis.call('eval', 'return 1', 0)\" 0", "-ERR This Redis command is not allowed..."),
        ("MGET a c", "*2 $-1 $1 1"),
    ]);
}

#[test]
fn a_script_that_exceeds_a_limit_changes_nothing() {
    let write_17_mib = "local mib = string.rep('x', 2^20) for key = 1, 17 do redis.pcall('set', key, mib) end";
    let mut connection = Connection::new(Route::Direct);
    let Request::Command(command) = connection.accept(&format!("EVAL \"{write_17_mib}\" 0")).request else { panic!() };
    let (sender, result) = mpsc::channel();
    let batch = Box::new(Batch::of_command(command, Version::Two, Arc::default()));
    connection.engine.run(batch, Completion::call(move |result| sender.send(result).unwrap()));
    assert!(result.recv().unwrap().is_err_and(|error| error.to_string().starts_with("batch of")));
    connection.check(&[("EVAL \"redis.call('set', 'k', 1) while true do end\" 0", "-ERR ..."), ("EXISTS k 1", ":0")]);
}

#[test]
fn a_new_leader_gets_the_scripts_that_a_member_has_seen() {
    let digest = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db";
    let (evalsha, loaded) = (format!("EVALSHA {digest} 0"), format!("$40 {digest}"));
    check(&[(&evalsha, "-NOSCRIPT ..."), ("SCRIPT LOAD \"return 1\"", &loaded), (&evalsha, ":1")]);
}

#[test]
fn an_old_leader_runs_the_commands_and_scripts_of_its_version() {
    let release =
        r#"EVAL 'return redis.call("get", KEYS[1]) == ARGV[1] and redis.call("del", KEYS[1]) or 0' 1 lock ann"#;
    for route in [Route::Direct, Route::OldLeader] {
        Connection::new(route).check(&[
            ("INCRBY n 5", ":5"),
            ("INCRBY n x", "-ERR value is not an integer or out of range"),
            ("SET lock ann NX PX 100000", "+OK"),
            ("SET lock bob NX GET", "$3 ann"),
            ("MGET n lock nothing", "*3 $1 5 $3 ann $-1"),
            ("TTL lock", ":100"),
            (release, ":1"),
            ("EVALSHA ffffffffffffffffffffffffffffffffffffffff 0", "-NOSCRIPT ..."),
            ("DEL n lock", ":1"),
        ]);
    }
    let again = "-TRYAGAIN ...";
    let pairs = [("RENAME a b", again), ("EVAL \"return 1\" 0", again), ("SELECT 1", "select"), ("DECR n", again)];
    Connection::new(Route::OldLeader).check(&pairs);
}

/// Members of different versions exchange this text.
#[test]
fn a_forwarded_batch_keeps_its_form() {
    let run = |json: &str| {
        let batch = Batch::from_json(&serde_json::from_str::<Box<_>>(json).unwrap(), Arc::default()).unwrap();
        let text = batch.to_json().get().to_owned();
        (text, unwrap(Connection::new(Route::Direct).run(batch)).map_err(|failure| failure.text))
    };
    let json = r#"{"resp":3,"watched":[["k",0]],"steps":[{"command":{"db":2,"words":["GET",{"base64":"/w=="}]}},{"reply":"+OK\r\n"}]}"#;
    assert_eq!(run(json), (json.to_owned(), Ok(b"*2\r\n_\r\n+OK\r\n".to_vec())));
    assert!(run(&json.replace("GET", "NEWER")).1.is_err_and(|text| text.starts_with("TRYAGAIN")));
}

#[test]
fn doubles_are_written_like_in_c() {
    let numbers = [1.5, 3.0, -0.0001, 1e17, 1.25e-7, f64::NEG_INFINITY, f64::NAN];
    assert_eq!(numbers.map(format_double), ["1.5", "3", "-0.0001", "1e+17", "1.25e-07", "-inf", "nan"]);
}
