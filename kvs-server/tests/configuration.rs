//! The configuration: `config check`, `config print`, reloads, and docs/configuration.md. If `KVS_FIX` is set, one test
//! rewrites the table of settings in that document.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use crate::support;

use std::path::Path;
use std::process::{ChildStdout, Command, Stdio};
use std::time::Duration;

use kvs_protocol::config::ServerConfig;
use kvs_server::FIELDS;
use rustix::process::Signal;
use support::certificates::{Ca, Files};
use support::{Process, Wire, assert_names, command, output, until};
use tempfile::tempdir;

/// Runs `kvs-server config ...`. Returns exit code, output and errors.
fn config(directory: &Path, arguments: &[&str]) -> (Option<i32>, String, String) {
    output(command().current_dir(directory).arg("config").args(arguments))
}

#[test]
fn config_check_validates_the_file_and_the_files_it_references() {
    let here = tempdir().unwrap();
    let ca = Ca::new();
    Files::write(here.path(), &ca, &ca.server());
    std::fs::write(here.path().join("tokens"), "a-token-of-some-length").unwrap();
    let check = |text: &str| {
        std::fs::write(here.path().join("kvs.yaml"), text).unwrap();
        config(here.path(), &["check", "kvs.yaml"])
    };
    let whole = "addr: 0.0.0.0:4000\nauthTokens: tokens\ntls:\n  cert: cert.pem\n  key: key.pem\n  clientCa: ca.pem\n\
        limits:\n  connections: 100\n  idleDeadlineMs: 60000\nlog: {level: debug}\n";
    let valid = check(whole);
    assert!(valid.0 == Some(0) && valid.1.starts_with("kvs.yaml: ") && valid.2.is_empty(), "{valid:?}");
    assert_eq!(check("\u{feff}pool: rayon\r\nthreads: 2\r\n"), valid, "a byte order mark and CRLF are accepted");
    for (text, names) in [
        ("poool: rayon\n", &["kvs.yaml", "`poool`", "`pool`", "line 1 column 1"][..]),
        ("limits:\n  conections: 3\n", &["`conections`", "`connections`", "line 2 column 3"]),
        ("threads: many\n", &["line 1 column 10"]),
        ("engine: kvs\nlimits:\n  queueJobs: 0\n", &["kvs.yaml", "limits-queue-jobs", "1 to 1048576"]),
        ("log:\n  level: warning\n", &["level", "'warning'"]),
        ("addr: 0.0.0.0:4000\n", &["--allow-unauthenticated"]),
        ("pool: rayon\ndataDir: ''\n", &["dataDir is empty"]),
        ("addr: 127.0.0.1:1\nadminAddr: 127.0.0.1:1\n", &["admin-addr", "127.0.0.1:1"]),
        ("tls: {cert: cert.pem}\n", &["tls-cert", "tls-key"]),
        ("tls: {cert: cert.pem, key: missing.pem}\n", &["tls-key missing.pem", "os error 2"]),
        ("tls: {cert: key.pem, key: key.pem}\n", &["tls-cert key.pem", "PEM"]),
        ("authTokens: kvs.yaml\n", &["auth-tokens kvs.yaml", "line 1"]),
        ("store: shop/orders\nauthTokens:\n", &["kvs.yaml", "authTokens is empty"]),
        ("authTokens: ''\n", &["authTokens is empty"]),
        ("tls: {cert: ~, key: ~}\n", &["tls.cert is empty"]),
        ("tls: {cert: cert.pem, key: key.pem, clientCa: null}\n", &["tls.clientCa is empty"]),
        ("allowFlush:\n", &["allowFlush is empty"]),
        ("replication: {members: 'a:1', self: 'a:1', secretFile: /missing}\n", &["replication-secret-file /missing"]),
        ("a: [\n", &["line"]),
        ("no fields at all\n", &["line 1 column 1"]),
    ] {
        let (code, out, error) = check(text);
        assert_eq!((code, out.as_str(), error.lines().count()), (Some(2), "", 1), "{text}: {error}");
        assert_names(&error, names);
    }
    assert_eq!(config(here.path(), &["check", "missing.yaml"]).0, Some(2));
    let (code, _, error) = config(here.path(), &[]);
    assert_eq!((code, error.lines().count()), (Some(2), 1), "{error}");
    assert_names(&error, &["check", "print", "--help"]);
}

#[test]
fn redeliver_refuses_a_switch_that_would_count_as_a_queue() {
    let here = tempdir().unwrap();
    let check = |value: &str| {
        std::fs::write(here.path().join("kvs.yaml"), format!("redeliver: {value}")).unwrap();
        config(here.path(), &["check", "kvs.yaml"])
    };
    for value in ["off", "[mail, 'false']", "None"] {
        let (code, _, error) = check(value);
        assert_eq!(code, Some(2), "{value}");
        assert_names(&error, &["redeliver", "write none", "db0="]);
    }
    assert_eq!(["none", "db0=off", "offers"].map(|value| check(value).0), [Some(0); 3]);
}

#[test]
fn printed_settings_name_their_sources_and_are_a_valid_file() {
    let here = tempdir().unwrap();
    std::fs::write(here.path().join("kvs.yaml"), "pool: naive\nsync: os\nlimits: {queueJobs: 7}\n").unwrap();
    let mut command = command();
    command.current_dir(here.path()).args(["config", "print", "--config", "kvs.yaml", "--pool", "rayon"]);
    let (code, out, error) = output(command.envs([("KVS_POOL", "inline"), ("KVS_THREADS", "5")]));
    assert_eq!((code, error.as_str()), (Some(0), ""));
    for line in [
        "addr: 127.0.0.1:4000  # default",
        "pool: rayon  # flag --pool",
        "threads: 5  # variable KVS_THREADS",
        "sync: os  # file kvs.yaml",
        "  queueJobs: 7  # file kvs.yaml",
        "  idleDeadlineMs: 0  # default",
        "# engine: the engine of the data in dataDir, else kvs",
    ] {
        assert!(out.lines().any(|found| found == line), "{line} is not in {out}");
    }
    let read = ServerConfig::from_yaml(&out).unwrap();
    assert_eq!((read.threads, read.limits.unwrap().queue_jobs), (Some(5), Some(7)));
    assert_eq!(std::fs::read_dir(here.path()).unwrap().count(), 1, "nothing was written");
}

/// Returns a pipe that yields the content of `file` once, as `--config <(cat kvs.yaml)` does.
fn piped(file: &Path) -> ChildStdout {
    let mut cat = Command::new("cat").arg(file).stdout(Stdio::piped()).spawn().unwrap();
    let pipe = cat.stdout.take().unwrap();
    cat.wait().unwrap();
    pipe
}

#[test]
fn the_configuration_can_be_read_from_a_pipe() {
    let here = tempdir().unwrap();
    let file = here.path().join("kvs.yaml");
    std::fs::write(&file, "addr: 127.0.0.1:0\npool: naive\nlimits: {idleDeadlineMs: 60000}\n").unwrap();
    let words = ["--config", "/dev/stdin"];
    let (code, out, error) =
        output(command().current_dir(here.path()).args(["config", "print"]).args(words).stdin(piped(&file)));
    assert_eq!((code, error.as_str()), (Some(0), ""));
    assert!(out.contains("pool: naive  # file /dev/stdin"), "{out}");

    let server = Process::spawn(command().current_dir(here.path()).args(words).stdin(piped(&file)));
    assert!(server.log().contains("\"pool\":\"naive\""), "{}", server.log());
    server.signal(Signal::HUP);
    let line = until("the server logs the reload", || {
        server.log().lines().find(|line| line.contains("reloaded: ")).map(str::to_owned)
    });
    assert!(line.contains("no change"), "{line}");
    server.stop();
}

#[test]
fn a_reload_applies_dynamic_settings_and_logs_those_that_need_a_restart() {
    let here = tempdir().unwrap();
    let file = here.path().join("kvs.yaml");
    std::fs::write(&file, "log: {level: info}\n").unwrap();
    let server = Process::start(here.path(), &["--config", "kvs.yaml", "--max-value-bytes", "5242880"]);
    let mut before = Wire::connect(server.addr);
    assert_eq!(before.ask(r#"{"ping":{}}"#), r#"{"ok":"pong"}"#);
    let mut reloads = 0;
    let mut reloaded = |text: &str| {
        std::fs::write(&file, text).unwrap();
        server.signal(Signal::HUP);
        reloads += 1;
        let count =
            || server.log().lines().filter(|line| line.contains("reloaded: ") || line.contains("\"ERROR\"")).count();
        until("the server has reloaded the file", || (count() == reloads).then_some(()));
        server.log().lines().last().unwrap().to_owned()
    };

    let line = reloaded("log: {level: debug}\nlimits: {idleDeadlineMs: 400, inFlightBytes: 70000000}\npool: rayon\n");
    assert_names(&line, &["log.level", "info", "debug", "limits.idleDeadlineMs"]);
    let warning = server.log().lines().find(|line| line.contains("restart")).map(str::to_owned).unwrap();
    assert_names(&warning, &["WARN", "pool", "inline", "rayon"]);
    assert_eq!(server.metric("kvs_in_flight_limit_bytes"), 70_000_000.0);
    // New connections use the new deadline, and existing connections keep the old deadline.
    let mut after = Wire::connect(server.addr);
    assert_eq!(after.line(), None, "the idle client is disconnected");
    assert_eq!(before.ask(r#"{"ping":{}}"#), r#"{"ok":"pong"}"#);

    let line = reloaded("log: {level: debug}\nlimits: {idleDeadlineMs: 0, inFlightBytes: 70000000}\n");
    assert_names(&line, &["limits.idleDeadlineMs", " 400 ", " 0"]);
    let mut idle = Wire::connect(server.addr);
    std::thread::sleep(Duration::from_millis(600));
    assert_eq!(idle.ask(r#"{"ping":{}}"#), r#"{"ok":"pong"}"#, "0 disables the limit");

    for (text, names) in [
        ("log: {level: debug}\npoool: rayon\n", ["kvs.yaml", "`poool`", "line 2"]),
        ("limits:\n  outputBytes: 1\n", ["kvs.yaml", "limits-output-bytes", "4096 to 1073741824"]),
        ("log: {level: loud}\n", ["kvs.yaml", "level", "'loud'"]),
    ] {
        assert_names(&reloaded(text), &names);
        assert_eq!(server.metric("kvs_config_last_reload_successful"), 0.0);
        assert_eq!(server.metric("kvs_in_flight_limit_bytes"), 70_000_000.0, "the old settings stay in use");
    }
    reloaded("log: {level: info}\n");
    assert_eq!(server.metric("kvs_config_last_reload_successful"), 1.0);
    assert_eq!(server.metric("kvs_in_flight_limit_bytes"), 67_108_864.0, "a removed setting has its default");
    assert_eq!(before.ask(r#"{"ping":{}}"#), r#"{"ok":"pong"}"#);
    server.stop();
}

#[test]
fn a_reload_keeps_the_memory_limit_that_max_value_bytes_needs() {
    let here = tempdir().unwrap();
    let file = here.path().join("kvs.yaml");
    std::fs::write(&file, "maxValueBytes: 67000000\n").unwrap();
    let server = Process::start(here.path(), &["--config", "kvs.yaml"]);
    let room = server.metric("kvs_in_flight_limit_bytes");
    std::fs::write(&file, "log: {level: debug}\n").unwrap();
    let logged = |names: &[&str]| support::has_line_with(&server.log(), names);
    until("the new level is in use", || logged(&["INFO", "log.level", "debug"]).then_some(()));
    assert!(logged(&["WARN", "maxValueBytes", "67000000"]), "{}", server.log());
    assert_eq!(server.metric("kvs_in_flight_limit_bytes"), room);
    server.stop();
}

#[test]
fn a_changed_file_is_reloaded_without_a_signal() {
    let here = tempdir().unwrap();
    let file = here.path().join("kvs.yaml");
    std::fs::write(&file, "log: {level: info}\n").unwrap();
    let server = Process::start(here.path(), &["--config", "kvs.yaml"]);
    std::fs::write(&file, "log: {level: debug}\n").unwrap();
    let logged = |name: &str| server.log().lines().filter(|line| line.contains(name)).count();
    until("the new level is in use", || (logged("log.level") == 1).then_some(()));
    std::fs::write(&file, "log: {level: loud}\n").unwrap();
    until("the error is logged", || (logged("'loud'") == 1).then_some(()));
    std::fs::write(&file, "log: {level: warn}\n").unwrap();
    until("the next reload succeeds", || (server.metric("kvs_config_last_reload_successful") == 1.0).then_some(()));
    assert_eq!(logged("'loud'"), 1, "once");
    server.stop();
}

/// Opening a FIFO blocks until a writer opens it too. A blocked reload would delay all other reloads.
#[test]
fn a_fifo_in_place_of_a_file_does_not_block_reloads() {
    let here = tempdir().unwrap();
    let ca = Ca::new();
    let mut flags = Files::write(here.path(), &ca, &ca.server()).flags();
    flags.extend(["--config", "kvs.yaml", "--auth-tokens", "tokens"].map(str::to_owned));
    std::fs::write(here.path().join("kvs.yaml"), "log: {level: info}\n").unwrap();
    std::fs::write(here.path().join("tokens"), "a-token-of-some-length\n").unwrap();
    let server = Process::start(here.path(), &flags.iter().map(String::as_str).collect::<Vec<_>>());
    for name in ["kvs.yaml", "tokens", "cert.pem"] {
        let (path, aside) = (here.path().join(name), here.path().join("aside"));
        std::fs::rename(&path, &aside).unwrap();
        assert!(Command::new("mkfifo").arg(&path).status().unwrap().success());
        server.signal(Signal::HUP);
        let refusal = ["ERROR", &format!("{name} "), "regular file"];
        until("the pipe is refused", || support::has_line_with(&server.log(), &refusal).then_some(()));
        std::fs::rename(&aside, &path).unwrap();
        server.signal(Signal::HUP);
        until("the reload succeeds", || (server.metric("kvs_config_last_reload_successful") == 1.0).then_some(()));
    }
    server.stop();
}

#[test]
fn a_failed_reload_is_reported_until_the_same_file_reloads() {
    let here = tempdir().unwrap();
    let (settings, tokens) = (here.path().join("kvs.yaml"), here.path().join("tokens"));
    std::fs::write(&settings, "log: {level: info}\n").unwrap();
    std::fs::write(&tokens, "a-token-of-some-length\n").unwrap();
    let server = Process::start(here.path(), &["--config", "kvs.yaml", "--auth-tokens", "tokens"]);
    let is_well = || server.metric("kvs_config_last_reload_successful") == 1.0;
    let taken = || server.log().matches("reloaded: 1 tokens").count();

    std::fs::write(&settings, "log: {level: loud}\n").unwrap();
    server.signal(Signal::HUP);
    until("the reload has failed", || (!is_well()).then_some(()));
    // Tokens are reloaded as soon as they change, without a signal.
    let before = taken();
    std::fs::write(&tokens, "another-token-of-some-length\n").unwrap();
    until("the new tokens are in use", || (taken() > before).then_some(()));
    assert!(!is_well(), "the settings are still invalid");

    std::fs::write(&settings, "log: {level: info}\n").unwrap();
    server.signal(Signal::HUP);
    until("the reload succeeds", || is_well().then_some(()));
    server.stop();
}

#[test]
fn environment_variables_are_named_after_the_flags() {
    let here = tempdir().unwrap();
    let variables =
        [("KVS_LIMITS_OUTPUT_BYTES", "8192"), ("KVS_ALLOW_UNAUTHENTICATED", "true"), ("KVS_ADDR", "0.0.0.0:0")];
    let (code, out, error) = output(command().current_dir(here.path()).args(["config", "print"]).envs(variables));
    assert_eq!((code, error.as_str()), (Some(0), ""));
    assert!(out.contains("  outputBytes: 8192  # variable KVS_LIMITS_OUTPUT_BYTES"), "{out}");
    assert!(out.contains("allowUnauthenticated: true  # variable KVS_ALLOW_UNAUTHENTICATED"), "{out}");
    let (code, _, error) = output(command().args(["config", "print"]).env("KVS_LIMITS_OUTPUT_BYTES", "much"));
    assert_eq!(code, Some(2));
    assert_names(&error, &["a whole number", "KVS_LIMITS_OUTPUT_BYTES"]);
}

/// The environment variables whose absence turns a protection off.
const PROTECTIONS: [&str; 4] = ["KVS_AUTH_TOKENS", "KVS_TLS_CERT", "KVS_TLS_CLIENT_CA", "KVS_ALLOW_FLUSH"];

#[test]
fn config_print_refuses_the_variables_that_the_server_refuses() {
    for (name, value) in [("KVS_AUTH_TOKENS", ""), ("KVS_DATADIR", "data")] {
        let (code, out, error) = output(command().args(["config", "print"]).env(name, value));
        assert!(code == Some(2) && out.is_empty() && error.contains(name), "{error}");
    }
}

#[test]
fn an_empty_environment_variable_counts_as_unset() {
    let here = tempdir().unwrap();
    let printed = |variables: &[String]| {
        let mut command = command();
        command.current_dir(here.path()).args(["config", "print"]).envs(variables.iter().map(|name| (name, "")));
        output(&mut command)
    };
    let mut all: Vec<String> = FIELDS.iter().map(kvs_server::Field::variable).collect();
    all.retain(|name| !PROTECTIONS.contains(&name.as_str()) && name != "KVS_DATA_DIR");
    all.push("KVS_CONFIG".to_owned());
    let (code, out, error) = printed(&all);
    assert_eq!((code, error.as_str()), (Some(0), ""));
    assert_eq!(out, printed(&[]).1);
}

#[test]
fn an_empty_environment_variable_turns_no_protection_off() {
    for name in PROTECTIONS {
        // Without the check, the server would exit because of its directory.
        let (code, _, error) = output(command().args(["--data-dir", "/dev/null/data"]).env(name, ""));
        assert!(code == Some(2) && error.contains(&format!("{name} is empty")), "{error}");
    }
}

#[test]
fn a_mistyped_environment_variable_turns_no_protection_off() {
    // A server that passes the check exits because of its directory.
    let error = |name: &str, flags: &[&str]| {
        output(command().args(["--data-dir", "/dev/null/data"]).args(flags).env(name, "a-secret")).2
    };
    for (typed, meant) in [
        ("KVS_ALOW_FLUSH", "KVS_ALLOW_FLUSH"),
        ("KVS_AUTH_TOKEN", "KVS_AUTH_TOKENS"),
        ("kvs_tls_client_ca", "KVS_TLS_CLIENT_CA"),
    ] {
        let error = error(typed, &[]);
        assert_names(&error, &[typed, meant]);
        assert!(!error.contains("a-secret"), "{error}");
    }

    assert_names(&error("KVS_ALOW_FLUSH", &["--allow-flush=false"]), &["/dev/null/data"]);
    for of_the_client in ["KVS_TLS_CA", "KVS_TOKEN_FILE"] {
        assert_names(&error(of_the_client, &[]), &["/dev/null/data"]);
    }
}

#[test]
fn the_document_lists_every_setting_with_its_default_and_reloadability() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/configuration.md");
    let document = std::fs::read_to_string(&path).unwrap();
    let (begin, end) = ("<!-- the table of all fields -->\n", "<!-- end of the table -->\n");
    let (head, rest) = document.split_once(begin).unwrap();
    let (found, tail) = rest.split_once(end).unwrap();
    let mut table = "| in the file | default | SIGHUP | meaning |\n|---|---|---|---|\n".to_owned();
    for field in FIELDS {
        let reloads = if field.reloads { "yes" } else { "restart" };
        table.push_str(&format!("| `{}` | {} | {reloads} | {} |\n", field.path, field.usual, field.meaning));
    }
    if std::env::var_os("KVS_FIX").is_some() {
        std::fs::write(&path, format!("{head}{begin}{table}{end}{tail}")).unwrap();
        return;
    }
    assert_eq!(found, table, "KVS_FIX=1 cargo test --test server configuration:: rewrites the table");

    // The server must accept each example in the document as a configuration file.
    let here = tempdir().unwrap();
    let block = |language: &str, begin: &str| {
        let fence = format!("```{language}\n");
        let mut blocks = document.split(&fence).skip(1).map(|rest| rest.split("```").next().unwrap());
        blocks.find(|block| block.starts_with(begin)).unwrap_or_else(|| panic!("no block with {begin}"))
    };
    let ca = Ca::new();
    Files::write(here.path(), &ca, &ca.server());
    std::fs::write(here.path().join("tokens.yaml"), block("yaml", "tokens:")).unwrap();
    std::fs::write(here.path().join("kvs.yaml"), block("yaml", "addr:")).unwrap();
    let (code, _, error) = config(here.path(), &["check", "kvs.yaml"]);
    assert_eq!((code, error.as_str()), (Some(0), ""));
}

#[test]
fn files_are_read_as_editors_save_them_or_refused_with_the_cause() {
    let here = tempdir().unwrap();
    let print = |bytes: &[u8]| {
        std::fs::write(here.path().join("kvs.yaml"), bytes).unwrap();
        config(here.path(), &["print", "--config", "kvs.yaml"])
    };
    let marked = "\u{feff}threads: \"7\"\r\n";
    let utf16 = |unit: fn(u16) -> [u8; 2]| marked.encode_utf16().flat_map(unit).collect::<Vec<_>>();
    for bytes in [marked.into(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)] {
        let (_, out, err) = print(&bytes);
        assert!(out.contains("threads: 7 "), "{err}");
    }
    std::fs::write(here.path().join("tokens"), "[".repeat(100_000)).unwrap();
    std::fs::write(here.path().join("kvs.yaml"), "authTokens: tokens").unwrap();
    assert!(config(here.path(), &["check", "kvs.yaml"]).2.contains("limit of 128 levels"));
    for (text, cause) in [
        ("log:\n\tlevel: info\n".to_owned(), "line 2 is indented with a tab"),
        ("```yaml\nthreads: 7\n```\n".to_owned(), "line 1 is a code fence"),
        ("threads:\u{a0}7\n".to_owned(), "line 1 has a no-break space"),
        (format!("terminationLog: {}", "[".repeat(100_000)), "limit of 128 levels"),
        ("{a:\n".repeat(100_000), "limit of 128 levels at line 129"),
        ("- ".repeat(100_000), "limit of 128 levels"),
        (format!("replication:\n  members: [&a x{}]", ", *a".repeat(129)), "limit of 128 aliases"),
    ] {
        let (code, _, err) = print(text.as_bytes());
        assert!(code == Some(2) && err.contains(cause), "{cause}: {err}");
    }
}
