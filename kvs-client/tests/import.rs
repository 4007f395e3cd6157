//! Tests `kvs-client import`: the stored keys, their order, and the errors.
#![expect(clippy::unwrap_used, reason = "a panic fails the test and names the line")]

use crate::support;

use std::fmt::Write as _;
use std::fs;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::os::fd::AsFd as _;
use std::path::Path;
use std::process::Stdio;
use std::thread;
use std::time::Duration;

use kvs_protocol::{Answer, Client, Verb};
use support::{Outcome, Server, TIMEOUT, client, fake, poll, run, server, until};

/// Reads the values of these keys in one pipeline.
fn get_all(server: &Server, keys: impl Iterator<Item = Vec<u8>>) -> Vec<Option<Vec<u8>>> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let requests: Vec<_> = keys.map(|key| Verb::Get { key }.into()).collect();
    let responses = runtime.block_on(async {
        let stream = tokio::net::TcpStream::connect(server.addr).await.unwrap();
        Client::new(stream).pipeline(&requests).await.unwrap()
    });
    let value = |result| match result {
        Answer::Null => None,
        Answer::Bytes(value) => Some(value),
        other => panic!("a get returned {other:?}"),
    };
    responses.into_iter().map(|response| value(response.body.unwrap())).collect()
}

fn value(number: usize) -> Vec<u8> {
    format!("value {number} {}", "x".repeat(number % 400)).into_bytes()
}

/// Writes an import file with `keys` JSON lines.
fn write_lines(file: &Path, keys: usize) {
    let mut text = String::new();
    for number in 0..keys {
        let value = String::from_utf8(value(number)).unwrap();
        writeln!(text, r#"{{"key":"key {number}","value":"{value}"}}"#).unwrap();
    }
    fs::write(file, text).unwrap();
}

fn keys(count: usize) -> impl Iterator<Item = Vec<u8>> {
    (0..count).map(|number| format!("key {number}").into_bytes())
}

#[test]
fn every_line_of_a_file_is_stored() {
    const KEYS: usize = 12_000;
    let (server, directory) = server();
    let file = directory.path().join("keys.jsonl");
    write_lines(&file, KEYS);
    let outcome = server.run(["import".as_ref(), file.as_os_str()]);
    assert_eq!((outcome.code, outcome.text()), (Some(0), ""), "{}", outcome.errors);
    let last = outcome.errors.lines().last().unwrap();
    assert!(last.starts_with(&format!("imported {KEYS} keys in ")) && last.ends_with("/s)"), "{last}");
    assert!(!outcome.errors.contains(['\r', '\x1b']), "nothing is redrawn without a terminal: {:?}", outcome.errors);
    for (number, found) in get_all(&server, keys(KEYS)).into_iter().enumerate() {
        assert!(found == Some(value(number)), "key {number} came back different");
    }
}

#[test]
fn binary_keys_and_values_are_stored() {
    let (server, directory) = server();
    let file = directory.path().join("keys.jsonl");
    fs::write(&file, "\n{\"key64\":\"AP8=\",\"value64\":\"/wA=\"}\n\n{\"key\":\"empty\",\"value64\":\"\"}").unwrap();
    assert_eq!(server.run(["import".as_ref(), file.as_os_str()]).code, Some(0));
    let found = get_all(&server, [vec![0, 0xff], b"empty".to_vec()].into_iter());
    assert_eq!(found, [Some(vec![0xff, 0]), Some(Vec::new())]);
}

#[test]
fn the_last_line_of_a_key_wins() {
    let (server, directory) = server();
    let file = directory.path().join("keys.jsonl");
    let lines: String =
        (0..9_000).map(|number| format!("{{\"key\":\"{}\",\"value\":\"{number}\"}}\n", number % 3)).collect();
    fs::write(&file, lines).unwrap();
    assert_eq!(server.run(["import".as_ref(), file.as_os_str()]).code, Some(0));
    let found = get_all(&server, ["0", "1", "2"].into_iter().map(|key| key.as_bytes().to_vec()));
    assert_eq!(found, [Some(b"8997".to_vec()), Some(b"8998".to_vec()), Some(b"8999".to_vec())]);
}

#[test]
fn lines_are_stored_while_the_pipe_is_open() {
    let (server, _data_dir) = server();
    let mut child = server.client(["import", "-"]).stdin(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut input = child.stdin.take().unwrap();
    for number in 0..3 {
        writeln!(input, r#"{{"key":"{number}","value":"from a pipe"}}"#).unwrap();
        let key = number.to_string().into_bytes();
        until("a line is stored while the pipe is open", || get_all(&server, [key.clone()].into_iter()).pop().unwrap());
    }
    drop(input);
    let output = child.wait_with_output().unwrap();
    assert!(output.status.success());
    assert!(String::from_utf8(output.stderr).unwrap().starts_with("imported 3 keys"));
}

/// Runs an import whose standard input is a pipe, which `write` fills slowly. Captures only the exit code and
/// standard error.
fn import_slowly(server: &Server, arguments: &[&str], write: impl FnOnce(&mut std::process::ChildStdin)) -> Outcome {
    let mut command = server.client(arguments);
    let mut child = command.stdin(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut input = child.stdin.take().unwrap();
    write(&mut input);
    drop(input);
    let code = until("the import ends by itself", || child.try_wait().unwrap()).code();
    let mut errors = String::new();
    child.stderr.take().unwrap().read_to_string(&mut errors).unwrap();
    Outcome { code, output: Vec::new(), errors }
}

/// Both pauses of the input are longer than the server's idle timeout. The first pause is also longer than the client's
/// response timeout.
#[test]
fn pauses_of_the_input_do_not_time_out() {
    let directory = tempfile::tempdir().unwrap();
    // Disable fsync, so that a busy disk can't delay a response beyond `--timeout`.
    let flags = ["--limits-idle-deadline-ms", "1000", "--sync", "os"];
    let server = Server::start_with(&directory.path().join("data"), &flags);
    let outcome = import_slowly(&server, &["import", "-", "--timeout", "3"], |input| {
        for (number, pause_ms) in [(0, 0), (1, 3_400), (2, 1_400)] {
            thread::sleep(Duration::from_millis(pause_ms));
            writeln!(input, r#"{{"key":"{number}","value":"typed"}}"#).unwrap();
        }
    });
    assert_eq!(outcome.code, Some(0), "{}", outcome.errors);
    assert!(outcome.errors.starts_with("imported 3 keys"), "{}", outcome.errors);
    for key in ["0", "1", "2"] {
        // On a busy machine, the idle timeout can close the connection before the request arrives.
        let found = until("the server responds", || {
            let outcome = server.run(["get", key]);
            (outcome.code == Some(0)).then_some(outcome)
        });
        found.assert_prints("typed\n");
    }
}

#[test]
fn a_rejected_line_is_reported_while_the_pipe_is_open() {
    let (server, _data_dir) = server();
    let too_long = "v".repeat(5 * 1024 * 1024 + 1);
    let outcome = import_slowly(&server, &["import", "-"], |input| {
        writeln!(input, r#"{{"key":"a","value":"b"}}"#).unwrap();
        writeln!(input, r#"{{"key":"long","value":"{too_long}"}}"#).unwrap();
        // Keep the pipe open: the import must not wait for the end of its input.
        let open = input.as_fd().try_clone_to_owned().unwrap();
        thread::spawn(move || {
            let _open = open;
            thread::sleep(TIMEOUT * 2);
        });
    });
    assert_eq!(outcome.code, Some(7), "{}", outcome.errors);
    assert!(outcome.errors.contains("standard input:2: ") && outcome.errors.contains("; 1 keys"), "{}", outcome.errors);
}

/// The CSV parser must not recount all quotes of a record after each line. For this input, that would take hours.
#[test]
#[ignore = "needs much CPU time; make test-all runs it"]
fn a_value_of_many_lines_is_parsed_in_linear_time() {
    const LINES: usize = 4 * 1024 * 1024;
    let directory = tempfile::tempdir().unwrap();
    let server = Server::start_with(&directory.path().join("data"), &["--max-value-bytes", "8388608"]);
    let file = directory.path().join("lines.csv");
    fs::write(&file, format!("key,value\nk,\"{}\"\nlast,v\n", "\n".repeat(LINES))).unwrap();
    let mut child = server.client(["import".as_ref(), file.as_os_str()]).stderr(Stdio::null()).spawn().unwrap();
    let ended = poll(|| child.try_wait().unwrap());
    let _ = child.kill();
    assert_eq!(ended.expect("the import is still reading").code(), Some(0));
    let found = get_all(&server, ["k", "last"].into_iter().map(|key| key.as_bytes().to_vec()));
    assert!(found == [Some("\n".repeat(LINES).into_bytes()), Some(b"v".to_vec())]);
}

#[test]
fn an_invalid_line_is_reported_and_earlier_lines_are_stored() {
    let (server, directory) = server();
    let file = directory.path().join("keys.jsonl");
    write_lines(&file, 3_000);
    let mut text = fs::read_to_string(&file).unwrap();
    text.push_str("{\"key\":\"a\"}\n{\"key\":\"after\",\"value\":\"not read\"}\n");
    fs::write(&file, text).unwrap();
    let outcome = server.run(["import".as_ref(), file.as_os_str()]);
    let last = outcome.errors.lines().last().unwrap();
    assert_eq!((outcome.code, outcome.text()), (Some(7), ""), "{last}");
    let place = format!("kvs-client: {}:3001: ", file.display());
    assert!(last.starts_with(&place) && last.contains("`value`") && last.contains("; 3000 keys"), "{last}");
    assert!(get_all(&server, keys(3_000)).iter().all(Option::is_some));
    assert_eq!(get_all(&server, [b"after".to_vec()].into_iter()), [None]);
}

#[test]
fn an_oversized_line_is_reported_with_the_limit() {
    let (server, directory) = server();
    let file = directory.path().join("keys.jsonl");
    let too_long = "v".repeat(5 * 1024 * 1024 + 1);
    fs::write(&file, format!("{{\"key\":\"a\",\"value\":\"b\"}}\n{{\"key\":\"long\",\"value\":\"{too_long}\"}}\n"))
        .unwrap();
    let outcome = server.run(["import".as_ref(), file.as_os_str()]);
    let last = outcome.errors.lines().last().unwrap();
    assert_eq!(outcome.code, Some(7), "{last}");
    assert!(last.contains("keys.jsonl:2: ") && last.contains("5242880") && last.contains("; 1 keys"), "{last}");
}

#[test]
fn the_count_after_a_refused_line_has_the_later_keys_that_were_stored() {
    let here = tempfile::tempdir().unwrap();
    let single = Server::start(&here.path().join("data"));
    let shards = support::shards::Shards::new(2).start_all(here.path(), "shard-");
    let string = |key: &str| format!("{{\"key\":\"{key}\",\"value\":\"v\"}}\n");
    let list = |key: &str| format!("{{\"key\":\"{key}\",\"type\":\"list\",\"elements\":[\"v\"]}}\n");
    let too_long = "k".repeat(kvs_protocol::limits::MAX_KEY_BYTES + 1);
    let later: String = (0..30).map(|number| string(&format!("s{number}")) + &list(&format!("l{number}"))).collect();
    let file = here.path().join("keys.jsonl");

    for (server, refused) in [(&single, string(&too_long)), (&single, list(&too_long)), (&shards[0], string(&too_long))]
    {
        server.succeed("clear --all --yes");
        fs::write(&file, list("first") + &refused + &later).unwrap();
        let outcome = server.run(["import".as_ref(), file.as_os_str()]);
        let stored: u32 = server.print("count").trim().parse().unwrap();
        let reported = outcome.errors.contains(&format!("; {stored} keys were imported"));
        assert!(outcome.code == Some(7) && stored > 1 && reported, "{stored}: {}", outcome.errors);
    }
}

#[test]
fn a_line_is_reported_if_the_server_closes_in_the_middle_of_it() {
    let addr = fake::listen(|mut stream| {
        // The client asks for the version, the shards and the evictions, and waits for each response.
        for request in BufReader::new(&stream).lines().take(3) {
            let response = fake::respond_to_info(&request.unwrap()).unwrap();
            (&stream).write_all(format!("{response}\n").as_bytes()).unwrap();
        }
        if stream.read_exact(&mut vec![0; 64 * 1024]).is_ok() {
            // Send the line and its newline in one write, as a server does. Nagle's algorithm could delay a separate
            // newline until the connection closes, and the newline would be lost.
            let refusal = r#"{"error":{"code":"too_large","message":"a frame is longer than the limit"}}"#;
            stream.write_all(format!("{refusal}\n").as_bytes()).unwrap();
        }
    });
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("keys.jsonl");
    fs::write(&file, format!("{{\"key\":\"long\",\"value\":\"{}\"}}\n", "v".repeat(16 * 1024 * 1024))).unwrap();
    let outcome =
        run(client(["import".as_ref(), file.as_os_str()]).args(["--timeout", "2", "--addr", &addr.to_string()]));
    let last = outcome.errors.lines().last().unwrap();
    assert_eq!(outcome.code, Some(7), "{last}");
    assert!(last.contains("keys.jsonl:1: a frame is longer than the limit"), "{last}");
}

#[test]
fn a_missing_file_gives_one_error_line() {
    let outcome = run(&mut client(["import", "/nonexistent/keys.jsonl"]));
    outcome.assert_fails_naming(7, &["/nonexistent/keys.jsonl"]);
}

#[test]
fn after_a_temporary_refusal_the_rest_is_sent_again_in_order() {
    for code in ["busy", "no_leader", "outcome_unknown"] {
        let refusal: &str = format!(r#"{{"error":{{"code":"{code}","message":"words"}}}}"#).leak();
        let mut requests = 0;
        let (addr, lines) = fake::store(move |_| {
            requests += 1;
            Some(if requests == 3 { refusal } else { r#"{"ok":null}"# })
        });
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("keys.jsonl");
        let text: String = (1..=5).map(|number| format!("{{\"key\":\"k\",\"value\":\"{number}\"}}\n")).collect();
        fs::write(&file, text).unwrap();
        let outcome = run(client(["import".as_ref(), file.as_os_str()]).args(["--addr", &addr.to_string()]));
        assert_eq!(outcome.code, Some(0), "{}", outcome.errors);
        assert!(outcome.errors.starts_with("imported 5 keys"), "{}", outcome.errors);
        let sent: Vec<String> = lines.try_iter().filter(|line| !line.contains("\"info\"")).collect();
        let values: Vec<u32> = sent.iter().map(|line| line.split('"').rev().nth(1).unwrap().parse().unwrap()).collect();
        assert_eq!(values, [1, 2, 3, 4, 5, 3, 4, 5], "{code}");
    }
}

/// Imports one entry into a fake server. The server rejects one attempt with each of `codes`, and then accepts the
/// entry. Returns the client's exit code and standard error.
fn import_with_refusals(codes: &'static [&str]) -> (Option<i32>, String) {
    let refusal = |code| &*format!(r#"{{"error":{{"code":"{code}","message":"words"}}}}"#).leak();
    let mut refusals = codes.iter().map(refusal);
    let (addr, _lines) = fake::store(move |_| Some(refusals.next().unwrap_or(r#"{"ok":null}"#)));
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("keys.jsonl");
    fs::write(&file, "{\"key\":\"k\",\"value\":\"v\"}\n").unwrap();
    let outcome = run(client(["import".as_ref(), file.as_os_str()]).args(["--addr", &addr.to_string()]));
    (outcome.code, outcome.errors)
}

#[test]
fn an_import_continues_after_the_server_timed_out_inside_a_line() {
    let (code, errors) = import_with_refusals(&["timeout"]);
    assert_eq!(code, Some(0), "{errors}");
}

#[test]
fn an_entry_that_is_refused_after_a_retry_is_named_with_its_line() {
    let (code, errors) = import_with_refusals(&["outcome_unknown", "too_large"]);
    assert!(code == Some(7) && errors.contains("keys.jsonl:1:"), "{code:?}: {errors}");
}

#[test]
fn a_server_crash_is_reported_and_a_second_import_completes() {
    const KEYS: usize = 10_000;
    let (server, directory) = server();
    let addr = server.addr.to_string();
    let file = directory.path().join("keys.jsonl");
    write_lines(&file, KEYS);
    let mut child = server.client(["import", "-"]).stdin(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut input = child.stdin.take().unwrap();
    let text = fs::read(&file).unwrap();
    let (first, rest) = text.split_at(text.len() / 2);
    input.write_all(first).unwrap();
    until("the import is in progress", || get_all(&server, keys(1)).pop().unwrap());
    server.kill();
    // Ignore the error: the client may exit before it has read everything.
    let _ = input.write_all(rest);
    drop(input);
    let output = child.wait_with_output().unwrap();
    let errors = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(3), "{errors}");
    assert!(errors.lines().last().unwrap().contains(&addr), "{errors}");

    let server = Server::start_at(&directory.path().join("data"), &addr);
    assert_eq!(server.run(["import".as_ref(), file.as_os_str()]).code, Some(0));
    assert!(get_all(&server, keys(KEYS)).iter().all(Option::is_some));
}
