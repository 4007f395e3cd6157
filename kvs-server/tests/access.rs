//! Authentication, the limits for unauthenticated clients, and the protection of secrets. `access_matrix.rs` tests the
//! permissions. The tests start real server processes; one test makes the server listen on `0.0.0.0`.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use crate::support;

use std::path::Path;
use std::time::{Duration, Instant};

use kvs_server::limits::{AUTH_DEADLINE, FAILED_AUTH_DELAY, MAX_FAILED_AUTHS, UNAUTHENTICATED_FRAME_BYTES};
use rustix::process::Signal;
use support::certificates::{Ca, Files};
use support::secure::{Talk, client_config};
use support::{Process, command, output, until};
use tempfile::tempdir;

const READER: &str = "reader-token-of-some-length";
const WRITER: &str = "writer-token-of-some-length";
const REVOKED: &str = "a-writer-that-is-revoked";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Protocol {
    Json,
    Resp,
}

fn resp(words: &[&str]) -> String {
    let mut text = format!("*{}\r\n", words.len());
    for word in words {
        text.push_str(&format!("${}\r\n{word}\r\n", word.len()));
    }
    text
}

fn tokens(with_revoked: bool) -> String {
    let mut text = format!(
        "tokens:\n- {{name: reader, role: read, token: {READER}}}\n- {{name: writer, role: write, token: {WRITER}}}\n"
    );
    if with_revoked {
        text.push_str(&format!("- {{name: old, role: write, token: {REVOKED}}}\n"));
    }
    text + "certificates:\n- {name: reader, role: read, dns: reader.example}\n\
        - {name: writer, role: write, uri: 'spiffe://here/writer'}\n"
}

fn auth(protocol: Protocol, token: &str) -> String {
    match protocol {
        Protocol::Json => format!("{{\"auth\":{{\"token\":\"{token}\"}}}}\n"),
        Protocol::Resp => resp(&["AUTH", token]),
    }
}

fn authenticate(client: &mut Talk, protocol: Protocol, token: &str) -> String {
    client.send(auth(protocol, token));
    client.line().unwrap()
}

const PROTOCOLS: [Protocol; 2] = [Protocol::Json, Protocol::Resp];

/// Runs `scenario` against a server with a short authentication deadline. The scenario gets the server, its token file
/// and the deadline. On a busy machine, a client may miss the deadline. The scenario then returns `None`, and runs
/// again with a new server and a longer deadline.
fn with_short_deadline(scenario: impl Fn(&Process, &Path, Duration) -> Option<()>) {
    let passed = [700, 2_800, 8_000].into_iter().find_map(|ms| {
        let deadline = Duration::from_millis(ms);
        assert!(deadline < AUTH_DEADLINE, "the deadline is shortened for this test");
        let here = tempdir().unwrap();
        let file = here.path().join("tokens");
        std::fs::write(&file, tokens(true)).unwrap();
        let server =
            Process::start(here.path(), &["--auth-tokens", "tokens", "--limits-auth-deadline-ms", &ms.to_string()]);
        scenario(&server, &file, deadline)
    });
    assert!(passed.is_some(), "a client missed even the longest deadline");
}

/// Sends `request` from an unauthenticated client, and returns the first response. Returns `None` if the server has
/// closed the connection, which it must not do before `earliest_close`.
fn ask_in_time(client: &mut Talk, request: &str, earliest_close: Instant) -> Option<String> {
    client.send(request);
    let response = client.line();
    assert!(response.is_some() || Instant::now() >= earliest_close, "disconnected before the deadline");
    response
}

/// Opens a connection for `ask_in_time`. Returns the client and the first response.
fn connect_in_time(server: &Process, request: &str, deadline: Duration) -> Option<(Talk, String)> {
    let earliest_close = Instant::now() + deadline;
    let mut client = Talk::plain(server.addr);
    let response = ask_in_time(&mut client, request, earliest_close)?;
    Some((client, response))
}

#[test]
fn unauthenticated_clients_have_a_small_frame_limit_and_a_deadline() {
    with_short_deadline(|server, _, deadline| {
        // After `auth`, the server accepts a long line.
        let long = format!("{{\"set\":{{\"key\":\"k\",\"value\":\"{}\"}}}}\n", "v".repeat(UNAUTHENTICATED_FRAME_BYTES));
        let (mut client, response) = connect_in_time(server, &(auth(Protocol::Json, WRITER) + &long), deadline)?;
        assert_eq!(response, r#"{"ok":null}"#);
        assert_eq!(client.line().unwrap(), r#"{"ok":null}"#);

        // A client that does not authenticate is disconnected. An authenticated client stays connected.
        let began = Instant::now();
        let (mut silent, response) = connect_in_time(server, "{\"ping\":{}}\n", deadline)?;
        assert_eq!(response, r#"{"ok":"pong"}"#);
        assert_eq!(silent.line(), None);
        assert!(began.elapsed() >= deadline);
        assert_eq!(client.ask(r#"{"exists":{"key":"k"}}"#).unwrap(), r#"{"ok":true}"#);
        let ended = "kvs_connections_closed_total{listener=\"client\",reason=\"unauthenticated\"}";
        until("the metric counts the client", || (server.metric(ended) == 1.0).then_some(()));

        // Before `auth`, the server refuses the long line without waiting for its end.
        let (_, response) = connect_in_time(server, &long, deadline)?;
        assert!(
            response.contains("\"too_large\"") && response.contains("16384") && response.contains("authenticated"),
            "{response}"
        );
        let (_, response) = connect_in_time(server, "*2\r\n$3\r\nGET\r\n$16384\r\n", deadline)?;
        assert!(
            response.starts_with("-ERR ") && response.contains("16384") && response.contains("authenticated"),
            "{response}"
        );

        // An unauthenticated client may have only one pending request, but one command can expand to several requests.
        let (_, response) = connect_in_time(server, &resp(&["DEL", "a", "b", "c"]), deadline)?;
        assert!(response.starts_with("-NOAUTH "), "the client gets an error at once");
        Some(())
    });
}

#[test]
fn revoking_a_token_restarts_the_authentication_deadline() {
    with_short_deadline(|server, file, deadline| {
        let connect = |token| connect_in_time(server, &auth(Protocol::Json, token), deadline).map(|(client, _)| client);
        let mut clients = [connect(READER)?, connect(REVOKED)?, connect(REVOKED)?];
        // Wait until a newer connection times out. By then, the original deadline of the three clients has passed too.
        assert_eq!(Talk::plain(server.addr).line(), None);
        let [reader, silent, renewed] = &mut clients;
        for client in [&mut *reader, &mut *silent, &mut *renewed] {
            assert_eq!(client.ask(r#"{"get":{"key":"k"}}"#).unwrap(), r#"{"ok":null}"#);
        }
        let began = Instant::now();
        std::fs::write(file, tokens(false)).unwrap();
        server.signal(Signal::HUP);
        until("the server has reloaded the tokens", || server.log().contains("2 tokens").then_some(()));
        ask_in_time(renewed, &auth(Protocol::Json, WRITER), began + deadline)?;
        assert_eq!(silent.line(), None, "the silent client is disconnected");
        assert!(began.elapsed() >= deadline, "disconnected before the deadline, after {:?}", began.elapsed());
        for client in [reader, renewed] {
            assert_eq!(
                client.ask(r#"{"get":{"key":"k"}}"#).unwrap(),
                r#"{"ok":null}"#,
                "authenticated clients stay connected"
            );
        }
        Some(())
    });
}

#[test]
fn failed_authentications_are_delayed_counted_and_close_the_connection() {
    let here = tempdir().unwrap();
    std::fs::write(here.path().join("tokens"), tokens(false)).unwrap();
    let server = Process::start(here.path(), &["--auth-tokens", "tokens"]);
    for pipelined in [false, true] {
        let mut client = Talk::plain(server.addr);
        let began = Instant::now();
        let guess = "{\"auth\":{\"token\":\"guess\"}}\n";
        if pipelined {
            client.send(guess.repeat(100));
        }
        for _ in 0..MAX_FAILED_AUTHS {
            if !pipelined {
                client.send(guess);
            }
            let response = client.line().unwrap();
            assert!(response.contains("\"unauthenticated\"") && !response.contains("guess"), "{response}");
        }
        assert_eq!(client.line(), None, "the connection is closed");
        assert!(began.elapsed() >= FAILED_AUTH_DELAY * MAX_FAILED_AUTHS);
    }
    assert_eq!(server.metric("kvs_auth_failures_total"), f64::from(2 * MAX_FAILED_AUTHS));
    // Meanwhile, a client with a valid token can still connect.
    let mut client = Talk::plain(server.addr);
    assert_eq!(authenticate(&mut client, Protocol::Json, READER), r#"{"ok":null}"#);
    // An authenticated client may pipeline many requests, but pipelining gives it no additional guesses. A valid token
    // after too many wrong ones is refused.
    let guesses = "{\"auth\":{\"token\":\"guess\"}}\n".repeat(100);
    client.send(format!(
        "{guesses}{{\"auth\":{{\"token\":\"{WRITER}\"}}}}\n{{\"set\":{{\"key\":\"k\",\"value\":\"v\"}}}}\n"
    ));
    let responses: Vec<String> = std::iter::from_fn(|| client.line()).collect();
    assert!(!responses.iter().any(|response| response.contains("\"ok\"")), "{responses:?}");
    assert_eq!(server.metric("kvs_auth_failures_total"), f64::from(3 * MAX_FAILED_AUTHS));
}

#[test]
fn a_required_client_certificate_grants_access_without_a_token_file() {
    let here = tempdir().unwrap();
    let ca = Ca::new();
    let files = Files::write(here.path(), &ca, &ca.server());
    let flags = files.mutual_flags("required");
    let server = Process::start(here.path(), &flags.iter().map(String::as_str).collect::<Vec<_>>());
    let config = client_config(&ca, Some(&ca.identity(&["anybody.example"])));
    let mut client = Talk::secure(server.addr, &config).unwrap();
    assert_eq!(client.ask(r#"{"set":{"key":"k","value":"v"}}"#).unwrap(), r#"{"ok":null}"#);
}

#[test]
fn reset_leaves_the_role_of_the_certificate() {
    let here = tempdir().unwrap();
    let ca = Ca::new();
    std::fs::write(here.path().join("tokens"), tokens(false)).unwrap();
    let flags = Files::write(here.path(), &ca, &ca.server()).mutual_flags("optional");
    let flags: Vec<_> = flags.iter().map(String::as_str).chain(["--auth-tokens", "tokens"]).collect();
    let server = Process::start(here.path(), &flags);
    let config = client_config(&ca, Some(&ca.identity(&["reader.example"])));
    let mut client = Talk::secure(server.addr, &config).unwrap();
    assert_eq!(authenticate(&mut client, Protocol::Resp, WRITER), "+OK");

    client.send("SET k v\r\nRESET\r\nEXISTS k\r\nDEL k\r\n");
    assert_eq!([(); 3].map(|()| client.line().unwrap()), ["+OK", "+RESET", ":1"]);
    assert!(client.line().unwrap().starts_with("-NOPERM"));
}

#[test]
fn reset_gives_no_further_guesses() {
    let here = tempdir().unwrap();
    std::fs::write(here.path().join("tokens"), tokens(false)).unwrap();
    let server = Process::start(here.path(), &["--auth-tokens", "tokens"]);
    let mut client = Talk::plain(server.addr);

    client.send("RESET\r\nAUTH guess\r\n".repeat(2 * MAX_FAILED_AUTHS as usize));
    while client.line().is_some() {}
    assert_eq!(server.metric("kvs_auth_failures_total"), f64::from(MAX_FAILED_AUTHS));
}

#[test]
fn a_public_address_needs_authentication_or_allow_unauthenticated() {
    let here = tempdir().unwrap();
    // Create a regular file in place of the data directory. If the server wrongly accepts the address, it then fails to
    // start instead of hanging the test.
    std::fs::write(here.path().join("kvs"), "no directory").unwrap();
    let (code, _, error) = output(command().current_dir(here.path()).args(["--addr", "0.0.0.0:0"]));
    std::fs::remove_file(here.path().join("kvs")).unwrap();
    assert_eq!(code, Some(2), "{error}");
    assert!(error.contains("--auth-tokens") && error.contains("--allow-unauthenticated"), "{error}");
    let open = ["--addr", "0.0.0.0:0", "--allow-unauthenticated"];
    let log = Process::spawn(command().current_dir(here.path()).args(open)).stop();
    assert!(log.contains("without authentication"), "{log}");
    std::fs::write(here.path().join("tokens"), tokens(false)).unwrap();
    let guarded = ["--addr", "0.0.0.0:0", "--auth-tokens", "tokens"];
    Process::spawn(command().current_dir(here.path()).args(guarded)).stop();
}

/// `kvs-client` also reads `KVS_STORE`, so the environment variable may not be meant for the server.
#[test]
fn only_the_pod_of_a_kvs_store_permits_unauthenticated_access_by_default() {
    let here = tempdir().unwrap();
    std::fs::write(here.path().join("kvs.yaml"), "store: shop/orders\n").unwrap();
    let print = |arguments: &[&str], variables: &[(&str, &str)]| {
        let mut command = command();
        command.current_dir(here.path()).args(["config", "print"]).args(arguments);
        output(command.env("KVS_ADDR", "0.0.0.0:0").envs(variables.iter().copied()))
    };
    let variable = ("KVS_STORE", "shop/orders");
    let pod = ("KUBERNETES_SERVICE_HOST", "10.0.0.1");
    for (arguments, variables) in
        [(&[][..], &[variable, pod][..]), (&["--store", "shop/orders"], &[]), (&["--config", "kvs.yaml"], &[])]
    {
        let (code, _, error) = print(arguments, variables);
        assert_eq!(code, Some(2), "{arguments:?} {variables:?}: {error}");
        assert!(error.contains("--auth-tokens") && error.contains("--allow-unauthenticated"), "{error}");
    }
    for (arguments, variables) in
        [(&["--config", "kvs.yaml"][..], &[pod][..]), (&[], &[variable, ("KVS_ALLOW_UNAUTHENTICATED", "true")])]
    {
        let (code, out, error) = print(arguments, variables);
        assert_eq!(code, Some(0), "{arguments:?} {variables:?}: {error}");
        assert!(out.contains("store: shop/orders  #") && out.contains("allowUnauthenticated: true  #"), "{out}");
    }
    // The store name from the environment still applies on a loopback address.
    let (_, out, _) = print(&["--addr=127.0.0.1:0"], &[variable]);
    assert!(out.contains("store: shop/orders  # variable KVS_STORE"), "{out}");
}

#[test]
fn tokens_are_reloaded_and_an_invalid_file_revokes_only_those_that_it_lacks() {
    let here = tempdir().unwrap();
    let file = here.path().join("tokens");
    std::fs::write(&file, tokens(false)).unwrap();
    let server = Process::start(here.path(), &["--auth-tokens", "tokens"]);
    let mut reader = Talk::plain(server.addr);
    authenticate(&mut reader, Protocol::Json, READER);
    let get = r#"{"get":{"key":"k"}}"#;
    assert_eq!(reader.ask(get).unwrap(), r#"{"ok":null}"#);

    let mut writer = Talk::plain(server.addr);
    authenticate(&mut writer, Protocol::Json, WRITER);

    std::fs::write(&file, tokens(false).replace("role: read", "role: canary").replace("- {name: writer", "#")).unwrap();
    until("the reload has failed", || (server.metric("kvs_config_last_reload_successful") == 0.0).then_some(()));
    assert_eq!(reader.ask(get).unwrap(), r#"{"ok":null}"#, "a token in the file stays valid");
    assert!(writer.ask(get).unwrap().contains("unauthenticated"), "a token in a comment is revoked");
    until("the error is logged", || server.log().contains("line 2").then_some(()));
    assert!(!server.log().contains("canary"), "{}", server.log());

    // Change the file without sending a signal, as Kubernetes does when it updates a Secret.
    std::fs::write(&file, "another-token-of-some-length\n").unwrap();
    until("the old token is revoked", || reader.ask(get).unwrap().contains("unauthenticated").then_some(()));
    assert_eq!(authenticate(&mut reader, Protocol::Json, "another-token-of-some-length"), r#"{"ok":null}"#);
    assert_eq!(reader.ask(get).unwrap(), r#"{"ok":null}"#);

    std::fs::write(&file, "").unwrap();
    until("an empty file has revoked the token", || reader.ask(get).unwrap().contains("unauthenticated").then_some(()));
}

#[test]
fn the_status_tells_the_tokens_in_use_apart_unless_one_is_short() {
    let here = tempdir().unwrap();
    let file = here.path().join("tokens");
    std::fs::write(&file, "first-token-of-some-length").unwrap();
    let server = Process::start(here.path(), &["--auth-tokens", "tokens"]);
    let check =
        || serde_json::from_str::<serde_json::Value>(&server.admin("/status").1).unwrap()["tokensCheck"].as_u64();
    assert_eq!(check(), Some(0x9be9));
    std::fs::write(&file, "short").unwrap();
    until("the short token is loaded", || check().is_none().then_some(()));
    until("the log warns of it", || server.log().contains("short enough to be guessed").then_some(()));
}

/// Lists the files under `directory` that contain `needle`.
fn files_with(directory: &Path, needle: &[u8]) -> Vec<std::path::PathBuf> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(files_with(&path, needle));
        } else if std::fs::read(&path).unwrap().windows(needle.len()).any(|window| window == needle) {
            found.push(path);
        }
    }
    found
}

#[test]
fn secrets_do_not_leak_into_logs_responses_or_files() {
    let here = tempdir().unwrap();
    let (token, wrong, value) = ("canary-token-41c9d6", "canary-guess-77ab02", "canary-value-e0d1f5");
    std::fs::write(here.path().join("tokens"), format!("tokens:\n- {{name: a, role: write, token: {token}}}\n"))
        .unwrap();
    let cause = here.path().join("cause");
    let data = here.path().join("data");
    let arguments = [
        "--auth-tokens",
        "tokens",
        "--log-level",
        "trace",
        "--data-dir",
        data.to_str().unwrap(),
        "--termination-log",
        cause.to_str().unwrap(),
    ];
    let server = Process::start(here.path(), &arguments);
    let mut seen = Vec::new();
    for protocol in PROTOCOLS {
        let mut client = Talk::plain(server.addr);
        seen.push(authenticate(&mut client, protocol, wrong));
        seen.push(authenticate(&mut client, protocol, token));
    }
    let mut client = Talk::plain(server.addr);
    seen.push(authenticate(&mut client, Protocol::Json, token));
    seen.push(client.ask(&format!("{{\"set\":{{\"key\":\"k\",\"value\":\"{value}\"}}}}")).unwrap());
    // Send invalid requests that contain a token. If an error message quoted them, the token would leak into the log.
    for line in [
        format!("{{\"auth\":{{\"tokn\":\"{token}\"}}}}"),
        format!("{{\"auth\":\"{token}\"}}"),
        format!("{{\"auth\":{{\"token\":[\"{token}\"]}}}}"),
        format!("{{\"set\":{{\"key\":\"k\",\"value\":{{\"{value}\":1}}}}}}"),
    ] {
        seen.push(client.ask(&line).unwrap_or_default());
    }
    for path in ["/metrics", "/status", "/version"] {
        seen.push(server.admin(path).1);
    }
    let environment = std::fs::read(format!("/proc/{}/environ", server.pid())).unwrap();
    seen.push(String::from_utf8_lossy(&environment).into_owned());
    // The server's memory contains secrets, so the server must disable core dumps by lowering the hard limit.
    let limits = std::fs::read_to_string(format!("/proc/{}/limits", server.pid())).unwrap();
    let longest = limits.lines().find_map(|line| line.strip_prefix("Max core file size")).unwrap();
    assert!(matches!(longest.split_whitespace().nth(1), Some("0" | "1")), "{longest}");
    let (_, printed, _) = output(command().current_dir(here.path()).args(["config", "print"]).args(arguments));
    assert!(printed.contains("authTokens: tokens"), "{printed}");
    seen.push(printed);
    seen.push(server.stop());
    // Start a server on an occupied port, so that it fails and writes the cause to the termination log.
    let occupied = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let addr = occupied.local_addr().unwrap().to_string();
    let (_, _, error) = output(command().current_dir(here.path()).args(arguments).args(["--addr", &addr]));
    seen.push(error);
    seen.push(std::fs::read_to_string(&cause).unwrap());
    let (_, dump, _) = output(command().current_dir(here.path()).args(["dump", "--data-dir", data.to_str().unwrap()]));
    assert!(dump.contains(value), "a dump has the value: {dump}");
    assert!(!dump.contains(token) && !dump.contains(wrong), "{dump}");
    for text in &seen {
        for secret in [token, wrong, value] {
            assert!(!text.contains(secret), "{secret} in {text}");
        }
    }
    assert_eq!(files_with(&data, token.as_bytes()), Vec::<std::path::PathBuf>::new());
    assert_eq!(files_with(&data, wrong.as_bytes()), Vec::<std::path::PathBuf>::new());
    assert!(!files_with(&data, value.as_bytes()).is_empty(), "the store has the value");
}
