//! Tests that `export` and `import` copy collections between stores, files and a real Redis, and what the other
//! commands say about a collection.
#![expect(clippy::unwrap_used, reason = "a panic fails the test and names the line")]

use std::fs;
use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::thread;

use crate::support::redis::{run_commands, servers};
use crate::support::{Server, run, server, unmarked, with_input};

/// One small collection of each type, as `export` writes them, in sorted order.
const LINES: &str = r#"{"key":"e","type":"stream","elements":[],"lastId":"0-0"}
{"key":"h","type":"hash","elements":[["f",{"base64":"/w=="}]],"expiresAtMs":4102444800000}
{"key":"l","type":"list","elements":["b","]}","b",""]}
{"key":"s","type":"set","elements":["m"],"db":3}
{"key":"text","value":"v"}
{"key":"x","type":"stream","elements":[["1-0",["f","v","f","w"]]],"lastId":"5-0"}
{"key64":"/w==","type":"zset","elements":[["m","-inf"]]}
"#;

/// Imports lines, and returns the standard error.
#[track_caller]
fn import(server: &Server, flags: &[&str], lines: &str) -> String {
    let outcome = with_input(server, &[&["import", "-"], flags].concat(), lines.as_bytes());
    assert_eq!(outcome.code, Some(0), "{}", outcome.errors);
    outcome.errors
}

/// The sorted lines of an export.
fn exported(server: &Server) -> String {
    let export = server.export();
    let mut lines: Vec<&str> = export.split_inclusive('\n').collect();
    lines.sort_unstable();
    lines.concat()
}

/// A line of the list `queue`, with the end of the object in `rest`.
fn queue_line(element: &str, rest: &str) -> String {
    format!("{{\"key\":\"queue\",\"type\":\"list\",\"elements\":[\"{element}\"]{rest}}}\n")
}

const CONTINUED: &str = r#","continued":true"#;

#[test]
fn an_import_replaces_keys_and_an_export_returns_the_same_lines() {
    let (server, _directory) = server();
    run_commands(server.addr, "SET h text\nRPUSH l old\nPEXPIRE l 900000\nXADD x 9-9 a b\nSADD text m");
    for _ in 0..2 {
        assert!(import(&server, &[], LINES).starts_with("imported 7 keys"));
        assert_eq!(exported(&server), LINES);
    }
    run_commands(server.addr, "DEL h x\nRPUSH l more");
    assert!(import(&server, &["--if-missing"], LINES).contains("5 of these keys existed"));
    assert_eq!(exported(&server), LINES.replace(r#""b",""]"#, r#""b","","more"]"#));
}

#[test]
fn the_last_entry_of_a_key_wins_whatever_its_type() {
    let (server, _directory) = server();
    let (text, list) = ("{\"key\":\"queue\",\"value\":\"v\"}\n", queue_line("a", ""));
    let expired = queue_line("b", r#","expiresAtMs":1000000000000"#) + &queue_line("c", CONTINUED);
    import(&server, &[], &[text, &list, text, &list, &expired].concat());
    assert_eq!(exported(&server), list);
    import(&server, &[], &[&list, text].concat());
    assert_eq!(exported(&server), text);
}

#[test]
#[ignore = "needs Redis"]
fn large_collections_travel_from_redis_through_a_file_and_back() {
    let (redis, first, directory) = servers(&[]);
    let fill = "for i = 1, 300 do local v = string.rep('v', 4000) .. i; redis.call('HSET', 'h', i, v); \
                redis.call('RPUSH', 'l', v); redis.call('SADD', 's', v); redis.call('ZADD', 'z', i / 7, v); \
                redis.call('XADD', 'x', i .. '-1', 'f', v) end";
    run_commands(
        redis.addr,
        &format!(
            "EVAL \"{fill}\" 0\nXDEL x 300-1\nXGROUP CREATE x workers 0\nXREADGROUP GROUP workers ann COUNT 7 STREAMS x >\nEXPIRE l 5000"
        ),
    );
    let state = "local all = {} for _, read in ipairs({{'HVALS', 'h'}, {'SMEMBERS', 's'}, {'LRANGE', 'l', 0, -1}, \
                 {'ZRANGE', 'z', 0, -1, 'WITHSCORES'}, {'XRANGE', 'x', '-', '+'}}) do local found = redis.call(unpack(read)) \
                 if #read == 2 then table.sort(found) end table.insert(all, redis.sha1hex(cjson.encode(found))) end return all";
    let state = || run_commands(redis.addr, &format!("EVAL \"{state}\" 0\nDBSIZE\nXPENDING x workers"));
    let before = state();
    let messages = first.succeed(&format!("import --from-redis {}", redis.addr));
    assert!(messages.starts_with("imported 5 keys"), "{messages}");
    let file = directory.path().join("all.jsonl");
    assert!(first.succeed(&format!("export {} --resume", file.display())).starts_with("exported 5 keys"));
    let text = fs::read_to_string(&file).unwrap();
    assert!(text.matches(CONTINUED).count() >= 5 && text.lines().all(|line| line.len() < 1_200_000));
    let second = Server::start(&directory.path().join("second"));
    second.succeed(&format!("import {}", file.display()));
    run_commands(redis.addr, "RPUSH l stale\nHSET h stale 1");
    second.succeed(&format!("export --to-redis {}", redis.addr));
    assert_eq!(state(), before);
    assert!(
        run_commands(redis.addr, "TTL l\nTTL h").starts_with(":4")
            && run_commands(redis.addr, "TTL h").starts_with(":-1")
    );
    assert!(run_commands(redis.addr, "XINFO STREAM x").contains("last-generated-id\r\n$5\r\n300-1"));
}

#[test]
fn an_interrupted_import_keeps_the_old_list_and_resumes_at_its_first_line() {
    let (server, directory) = server();
    run_commands(server.addr, "RPUSH queue old");
    let file = directory.path().join("all.jsonl");
    let start = ["{\"key\":\"text\",\"value\":\"v\"}\n", &queue_line("a", ""), &queue_line("b", CONTINUED)].concat();
    fs::write(&file, format!("{start}{{\"key\":\"que")).unwrap();
    let command = format!("import {} --resume", file.display());
    assert!(server.run(command.split(' ')).errors.contains("all.jsonl:4: "));
    assert!(run_commands(server.addr, "LRANGE queue 0 -1").starts_with("*1\r\n$3\r\nold"));
    fs::write(&file, start + &queue_line("c", CONTINUED)).unwrap();
    assert!(server.succeed(&command).contains("continuing after line 1 "));
    assert_eq!(exported(&server), queue_line(r#"a","b","c"#, "") + "{\"key\":\"text\",\"value\":\"v\"}\n");
}

#[test]
fn an_export_that_is_cut_between_two_lines_replaces_no_collection() {
    let (server, _directory) = server();
    run_commands(
        server.addr,
        "EVAL \"for i = 1, 3000 do redis.call('RPUSH', 'queue', string.rep('j', 1000) .. i) end\" 0",
    );
    let export = server.run(["export"]);
    let first = export.text().split_inclusive('\n').next().unwrap();
    for rest in ["", "{\"key\":\"text\",\"value\":\"v\"}\n"] {
        let outcome = with_input(&server, &["import", "-"], [first, rest].concat().as_bytes());
        assert!(outcome.code == Some(7) && outcome.errors.contains("'queue'"), "{}", outcome.errors);
        assert!(run_commands(server.addr, "LLEN queue").starts_with(":3000"));
    }
}

#[test]
#[ignore = "needs much CPU time; make test-all runs it"]
fn a_sorted_set_with_unordered_scores_is_imported_at_any_size() {
    let (server, _directory) = server();
    let members: Vec<_> = (0..120_000_u64).map(|n| format!("[\"member:{n}\",{}]", n * 7_919 % 100_003)).collect();
    let lines = members.chunks(20_000).enumerate().map(|(index, chunk)| {
        let rest = if index > 0 { CONTINUED } else { "" };
        format!("{{\"key\":\"z\",\"type\":\"zset\",\"db\":null,\"elements\":[{}]{rest}}}\n", chunk.join(","))
    });
    import(&server, &[], &lines.chain(["{\"key\":\"k\",\"value\":\"v\",\"db\":null}\n".into()]).collect::<String>());
    assert!(
        run_commands(server.addr, "ZCARD z\nZSCORE z member:2\nDBSIZE").starts_with(":120000\r\n$5\r\n15838\r\n:2")
    );
}

#[test]
fn consumer_groups_survive_export_and_import() {
    let ((first, _one), (second, _two)) = (server(), server());
    run_commands(
        first.addr,
        "XADD x 1-1 f a\nXADD x 2-1 f b\nXADD x 3-1 f c\nXGROUP CREATE x mail 0\nXGROUP CREATE x idle $\n\
         XGROUP CREATECONSUMER x idle cyd\nXREADGROUP GROUP mail ann COUNT 2 STREAMS x >\nXCLAIM x mail bob 0 2-1",
    );
    let lines = first.run(["export"]).text().to_owned();
    assert!(lines.contains("\"groups\":"), "{lines}");
    import(&second, &[], &lines);
    let state = |server: &Server| {
        run_commands(server.addr, "XINFO GROUPS x\nXPENDING x mail\nXREADGROUP GROUP mail ann STREAMS x >")
    };
    assert_eq!(state(&second), state(&first));
}

#[test]
#[ignore = "needs Redis"]
fn an_rdb_file_is_read_by_an_installed_redis() {
    let (redis, server, directory) = servers(&[]);
    run_commands(
        redis.addr,
        "SET text v PXAT 4102444800000\nRPUSH l a b\nPFADD visits a b c\nXADD x 1-1 f v\nXGROUP CREATE x mail 0\n\
         XREADGROUP GROUP mail ann STREAMS x >\nSELECT 2\nZADD z 1.5 m\nSAVE",
    );
    let (file, reader) = (directory.path().join("dump.rdb"), Path::new("redis-check-rdb"));
    let import = |reader: &Path| run(server.client(["import", "--rdb-reader"]).args([reader, &file]));
    assert!(server.succeed(&format!("import {} --prefix te", file.display())).starts_with("imported 1 keys"));
    assert!(import(reader).errors.starts_with("imported 5 keys"));
    let read = "LRANGE l 0 -1\nPFCOUNT visits\nXPENDING x mail\nSELECT 2\nZSCORE z m";
    assert_eq!(run_commands(server.addr, read), run_commands(redis.addr, read));
    // The import compares the clocks of both servers, which is exact to a round trip.
    let expiry: u64 = run_commands(server.addr, "EXPIRETIME text")[1..11].parse().unwrap();
    assert!(expiry.abs_diff(4_102_444_800) < 60, "{expiry}");

    import(Path::new("missing-program")).assert_fails_naming(7, &["dump.rdb", "not installed", "--from-redis"]);
    let bytes = fs::read(&file).unwrap();
    fs::write(&file, &bytes[..bytes.len() - 20]).unwrap();
    import(reader).assert_fails_naming(7, &["cannot read the RDB file"]);
}

#[test]
fn any_command_runs_from_the_shell_and_the_largest_keys_are_listed() {
    let (server, _directory) = server();
    server.run(["redis", "RPUSH", "jobs", &"j".repeat(900), "-1"]).assert_prints("2\n");
    server.run(["set", "small", "v"]).assert_prints("");
    server.run(["redis", "LRANGE", "jobs", "-1", "-1"]).assert_prints("1) -1\n");
    server.run(["redis", "GET", "jobs"]).assert_fails_naming(7, &["WRONGTYPE"]);
    let largest = server.run(["largest", "--limit", "1", "-o", "json"]);
    let largest: serde_json::Value = serde_json::from_str(largest.text()).unwrap();
    assert!(largest["key"] == "jobs" && largest["type"] == "list" && largest["elements"] == 2, "{largest}");
}

#[test]
fn a_prefix_is_refused_for_a_file_that_it_would_not_filter() {
    let (server, _directory) = server();
    assert_eq!(with_input(&server, &["import", "-", "--prefix", "h"], b"").code, Some(2));
}

#[test]
fn a_refused_select_abandons_the_transaction_at_the_prompt() {
    let (server, _directory) = server();
    let outcome = with_input(&server, &["repl"], b"MULTI\nRPUSH l a\nselect 1\nRPUSH l b\nEXEC\n");
    assert!(outcome.errors.contains("abandoned"), "{}", outcome.errors);
    assert_eq!(exported(&server), "");
}

#[test]
fn a_refused_element_names_its_line_and_keeps_the_old_key() {
    let (server, _directory) = server();
    import(&server, &[], &queue_line("old", ""));
    let outcome = with_input(&server, &["import", "-"], queue_line(&"v".repeat(5 * 1024 * 1024 + 1), "").as_bytes());
    assert!(outcome.code == Some(7) && outcome.errors.contains("input:1: "), "{}", outcome.errors);
    assert_eq!(exported(&server), queue_line("old", ""));
}

#[test]
fn a_cut_line_of_a_collection_gets_no_advice_that_drops_its_elements() {
    let (server, _directory) = server();
    let outcome = with_input(&server, &["import", "-"], br#"{"key":"a","type":"list","elements":["b","#);
    assert!(outcome.errors.contains("cut off or malformed") && !outcome.errors.contains("jq"), "{}", outcome.errors);
}

/// Starts a proxy for `server`. It passes each pipeline with `word` to the server, and closes the connection instead of
/// passing the replies, except if the previous such pipeline had that fate.
fn forgetful_proxy(server: SocketAddr, word: &'static str) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let addr = listener.local_addr().unwrap();
    thread::spawn(move || {
        for (number, mut client) in listener.incoming().flatten().enumerate() {
            let mut upstream = TcpStream::connect(server).unwrap();
            let (mut from, mut to) = (upstream.try_clone().unwrap(), client.try_clone().unwrap());
            thread::spawn(move || io::copy(&mut from, &mut to));
            thread::spawn(move || {
                // The connections 0 and 1 are the first of each protocol. A later one begins with a repetition.
                let (mut buffer, mut is_repetition) = ([0; 4096], number > 1);
                while let Ok(length @ 1..) = client.read(&mut buffer) {
                    if String::from_utf8_lossy(&buffer[..length]).contains(word) && !std::mem::take(&mut is_repetition)
                    {
                        let mut direct = TcpStream::connect(server).unwrap();
                        direct.write_all(&[&buffer[..length], b"QUIT\r\n"].concat()).unwrap();
                        io::copy(&mut direct, &mut io::sink()).unwrap();
                        return client.shutdown(Shutdown::Both).unwrap();
                    }
                    upstream.write_all(&buffer[..length]).unwrap();
                }
            });
        }
    });
    addr
}

#[test]
fn lost_replies_do_not_double_elements() {
    let (server, _directory) = server();
    let stream = |entries: &str, rest: &str| {
        format!("{{\"key\":\"x\",\"type\":\"stream\",\"elements\":[{entries}],\"lastId\":\"2-0\"{rest}}}\n")
    };
    let (one, two) = (r#"["1-0",["f","v"]]"#, r#"["2-0",["f","w"]]"#);
    let lines = [queue_line("a", ""), queue_line("b", CONTINUED), stream(one, ""), stream(two, CONTINUED)].concat();
    import(&server, &["--addr", &forgetful_proxy(server.addr, "MULTI").to_string()], &lines);
    assert_eq!(exported(&server), queue_line(r#"a","b"#, "") + &stream(&format!("{one},{two}"), ""));
}

#[test]
#[ignore = "needs Redis"]
fn collections_that_only_redis_has_are_deleted_only_on_request() {
    let (redis, server, _directory) = servers(&[]);
    run_commands(redis.addr, "RPUSH done job\nSET queue text");
    import(&server, &[], &queue_line("a", ""));
    let export = format!("export --to-redis {}", redis.addr);
    server.run(export.split(' ')).assert_fails_naming(7, &["'queue' is a list"]);
    let messages = server.lose(&format!("{export} --delete-extra"), "extra-keys");
    assert!(messages.contains("'done'") && messages.contains("--delete-extra-collections"), "{messages}");
    assert!(run_commands(redis.addr, "LLEN queue\nLLEN done").starts_with(":1\r\n:1\r\n"));
    assert!(server.succeed(&format!("{export} --delete-extra-collections")).contains("1 collections were deleted"));
    assert!(run_commands(redis.addr, "LLEN queue\nLLEN done").starts_with(":1\r\n:0\r\n"));
}

#[test]
fn commands_for_strings_name_the_collections_that_they_leave_out() {
    let (server, _directory) = server();
    run_commands(server.addr, "HSET user name ann\nSET text v");
    server.run(["get", "user"]).assert_fails_naming(7, &["'user' is a hash", "HGETALL", "export"]);
    assert_eq!(server.run(["get", "user", "-o", "json"]).error_code(7), "wrong_value");
    server.run(["scan", "--values"]).assert_notes("text\tv\n", "such as 'user'");
    server.run(["scan", "text", "--values"]).assert_prints("text\tv\n");
    server.run(["ls", "u*"]).assert_prints("user\n");
    server.run(["exists", "user"]).assert_prints("true\n");
    let csv = server.run(["export", "--format", "csv"]);
    assert_eq!(csv.text(), "key,value,encoding\ntext,v,\n");
    assert!(csv.errors.contains("1 keys were not exported") && csv.errors.contains("'user'"), "{}", csv.errors);
}

#[test]
fn collections_use_the_token_and_its_role() {
    let directory = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| {
        let path = directory.path().join(name);
        fs::write(&path, text).unwrap();
        path.display().to_string()
    };
    let tokens = "tokens: [{name: r, role: read, token: token-that-may-read}, {name: w, role: write, token: token-that-may-write}]";
    let server = Server::start_with(&directory.path().join("data"), &["--auth-tokens", &write("tokens", tokens)]);
    let (reader, writer) = (write("reader", "token-that-may-read"), write("writer", "token-that-may-write"));
    let line = queue_line("a", "");
    assert_eq!(with_input(&server, &["import", "-", "--token-file", &reader], line.as_bytes()).code, Some(4));
    import(&server, &["--token-file", &writer], &line);
    assert_eq!(unmarked(server.run(["export", "--token-file", &reader]).text()), line);
}

#[test]
fn an_export_of_a_prefix_fails_for_the_held_jobs_of_its_queues() {
    let directory = tempfile::tempdir().unwrap();
    let server = Server::start_scratch(directory.path());
    run_commands(
        server.addr,
        "SELECT 2\nSET max 1\nHSET kvs:redeliver mail 0 idle 0\nHSET {mail}:held 1:1:1:right a 1:2:2:right b",
    );

    let whole = server.succeed("export");
    assert!(!whole.contains("held"), "{whole}");
    for format in ["jsonl", "csv"] {
        let part = server.lose(&format!("export --prefix ma --format {format}"), "held-jobs");
        assert!(part.contains("database 2 had 2 held jobs, of queues such as 'mail'"), "{part}");
    }
    let other = server.succeed("export --prefix idle --accept-loss empty");
    assert!(!other.contains("held"), "{other}");
}
