//! Tests what users type out of habit, on the command line and at the prompt.

use crate::support::{Server, client, run, server, with_input};

#[test]
fn commands_of_redis_work_in_any_case() {
    let (server, _data_dir) = server();
    server.run(["SET", "user/A", "GET"]).assert_prints("");
    server.run(["Batch", "SET", "b", "1", "SET", "c", "2", "DEL", "c"]).assert_prints("");
    server.run(["-o", "raw", "GET", "user/A"]).assert_prints("GET");
    server.run(["KEYS", "user/*"]).assert_prints("user/A\n");
    server.run(["keys", "*/A"]).assert_fails_naming(2, &["'*/A'", "grep"]);
    server.run(["del", "user/A"]).assert_prints("");
    server.run(["ls"]).assert_prints("b\n");
    with_input(&server, &["repl"], b"Add c 3\nRM b\nLS\nQUIT\nls\n").assert_prints("3\nc\n");
}

#[test]
fn the_prompt_runs_upper_case_commands_as_redis_does() {
    let (server, _data_dir) = server();
    let prints = |lines: &str, output: &str| with_input(&server, &["repl"], lines.as_bytes()).assert_prints(output);
    prints("SET user:1 ann EX 60\nSet user:1 bob NX\nEXPIRE user:1 600\nGET nobody", "OK\n(nil)\n1\n(nil)\n");
    prints("EXISTS user:1 user:1 nobody\nKEYS *:1\nSCAN 0 COUNT 100000", "2\n1) user:1\n1) 0\n2) 1) user:1\n");
    prints("WATCH k\nMULTI\nINCR k\nEXEC", "OK\nOK\nQUEUED\n1) 1\n");
    prints("SET k --help\nGET k\nSET k -- -x\nGET k -o json\nSET k @file", "OK\n--help\nOK\n{\"reply\":\"-x\"}\nOK\n");
}

#[test]
fn the_prompt_keeps_its_own_commands_in_lower_case() {
    let (server, _data_dir) = server();
    let run = |lines: &str| with_input(&server, &["repl"], lines.as_bytes());
    run("set 0k v --ttl 60s\nexists 0k\nget nobody").assert_prints("true\nKey not found\n");
    run("scan 0").assert_notes("0k\n", "type SCAN");
    run("rm 0k").assert_prints("");
    server.run(["SCAN", "0"]).assert_notes("", "redis SCAN 0");
    for mixed in ["set k two words", "set k v nx --ttl 5s", "set k @/dev/null ex 60", "expire k soon"] {
        let refused = run(mixed);
        assert!(refused.code == Some(2) && refused.errors.contains("for that of Redis, type"), "{refused:?}");
    }
    run("count").assert_prints("0\n");
}

#[test]
fn the_prompt_runs_lower_case_lines_that_only_redis_accepts() {
    let (server, _data_dir) = server();
    let prints = |lines: &str, output: &str| with_input(&server, &["repl"], lines.as_bytes()).assert_prints(output);
    prints("set a1 v ex 600\nset a1 w nx\nexpire a1 900\nexists a1 b", "OK\n(nil)\n1\n1\n");
    prints("scan 0 match a* count 100000\nkeys *1\nkeys a*", "1) 0\n2) 1) a1\n1) a1\na1\n");
    prints("exists a1 b -o json\nexists a1 -o raw\nexpire a1 15m\nset ex nx\nget ex", "{\"reply\":1}\ntrue\nnx\n");
}

#[test]
fn the_prompt_reports_a_partial_removal_and_suggests_the_closest_command() {
    let (server, _data_dir) = server();
    let run = |lines: &str| with_input(&server, &["repl"], lines.as_bytes());
    let removal = run("set a 1\ndel a missing");
    let errors = "kvs-client: removed 1 of 2 keys\nkvs-client: Key not found: missing\n";
    assert_eq!((removal.code, removal.text(), &removal.errors[..]), (Some(1), "", errors));
    for (line, advice) in [("hgetal h", "mean HGETALL?"), ("cuont", "mean count?"), ("nonsense", "`help`")] {
        run(line).assert_fails_naming(2, &[advice]);
    }
}

#[test]
fn help_describes_commands_of_redis_with_their_arguments() {
    let (server, _data_dir) = server();
    for (topic, start) in [
        ("hset", "HSET key field value [field value ...]\n    Sets fields"),
        ("SET", "SET key value [NX|XX|IFEQ old|IFNE old] [GET] [EX seconds|PX ms|"),
        ("client unblock", "CLIENT UNBLOCK id [TIMEOUT|ERROR]\n"),
        ("@hash", "HDEL key field [field ...]\n"),
        ("set", "Store a value under a key"),
    ] {
        let help = with_input(&server, &["repl"], format!("help {topic}").as_bytes());
        assert!(help.text().starts_with(start), "{topic}: {help:?}");
    }
    with_input(&server, &["repl"], b"help nonsense").assert_fails_naming(2, &["nonsense"]);
}

#[test]
#[ignore = "needs redis-cli"]
fn the_help_of_redis_cli_shows_the_arguments() {
    let (server, _data_dir) = server();
    let mut redis_cli = std::process::Command::new("redis-cli");
    let help = run(redis_cli.args(["-p", &server.addr.port().to_string(), "help", "hset"]));
    assert!(help.text().contains("key field value [field value ...]"), "{help:?}");
}

#[test]
fn addr_takes_the_url_of_an_application() {
    let directory = tempfile::tempdir().unwrap();
    let token = directory.path().join("token");
    std::fs::write(&token, "a-secret-of-some-length").unwrap();
    let server = Server::start_with(&directory.path().join("data"), &["--auth-tokens".as_ref(), token.as_os_str()]);
    let at = |url: &str, line: &str| {
        run(client(["--addr", &url.replace("HOST", &server.addr.to_string())]).args(line.split(' ')))
    };
    at("redis://:a-secret-of-some-length@HOST/3", "set k v").assert_prints("");
    at("redis://default:a-secret-of-some-length@HOST", "--db 3 get k").assert_prints("v\n");
    for (url, advice) in [
        ("rediss://:a-secret@HOST", "--tls-ca"),
        ("redis://:a-secret@HOST/16", "0 to 15"),
        ("http://:a-secret@HOST", "redis://"),
    ] {
        let refused = at(url, "get k");
        assert!(refused.assert_fails(2).contains(advice) && !refused.errors.contains("a-secret"), "{refused:?}");
    }
}

#[test]
fn the_prompt_stores_json_and_paths_as_typed() {
    let (server, _data_dir) = server();
    let script = "\u{feff}set j {\"n\": [1, \"\\t\"]}\r\nget j\r\nset p D:\\tools\\run\r\nget p\r\n";
    let utf16: Vec<u8> = script.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for input in [script.as_bytes(), &utf16] {
        with_input(&server, &["repl"], input).assert_prints("{\"n\": [1, \"\\t\"]}\nD:\\tools\\run\n");
    }
}
