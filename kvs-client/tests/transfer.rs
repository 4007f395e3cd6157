//! Tests export and import: all bytes are preserved in both formats, and a killed run can be resumed.
#![expect(clippy::unwrap_used, reason = "a panic fails the test and names the line")]

use crate::support;

use std::cell::LazyCell;
use std::fmt::Write as _;
use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use support::{Outcome, Server, fake, is_full, run, server, unmarked, until};

fn arguments<'a>(verb: &'a str, file: &'a Path, more: &'a [&'a str]) -> Vec<&'a std::ffi::OsStr> {
    [verb.as_ref(), file.as_os_str()].into_iter().chain(more.iter().map(AsRef::as_ref)).collect()
}

/// Writes JSON lines with binary keys and values.
fn write_bytes(file: &Path, keys: u32) {
    let mut text = String::new();
    for number in 0..keys {
        let bytes: Vec<u8> =
            (0..number % 300).map(|place| (number.wrapping_mul(place) >> 3).to_le_bytes()[0]).collect();
        let key = [&number.to_be_bytes()[..], &bytes[..bytes.len() / 3]].concat();
        let (key, value) = (STANDARD.encode(key), STANDARD.encode(bytes));
        writeln!(text, "{{\"key64\":\"{key}\",\"value64\":\"{value}\"}}").unwrap();
    }
    fs::write(file, text).unwrap();
}

/// The lines of an exported file, without its marks.
fn exported(file: &Path) -> String {
    unmarked(&fs::read_to_string(file).unwrap())
}

/// Sorts lines, because an export writes the keys in no particular order.
fn sorted(lines: &str) -> Vec<String> {
    let mut lines: Vec<String> = lines.lines().map(str::to_owned).collect();
    lines.sort_unstable();
    lines
}

#[test]
fn a_store_round_trips_through_jsonl_and_csv() {
    let (server, directory) = server();
    let file = |name: &str| directory.path().join(name);
    write_bytes(&file("first.jsonl"), 3_000);
    assert_eq!(server.run(arguments("import", &file("first.jsonl"), &[])).code, Some(0));
    for key in ["a,b", "\"quoted\"", "two\nlines\r\n", " spaces ", "\r", "", "größe"] {
        server.run(["set", key, key]).assert_prints("");
    }
    assert_eq!(server.run(arguments("export", &file("all.jsonl"), &[])).code, Some(0));
    assert_eq!(server.run(arguments("export", &file("all.csv"), &[])).code, Some(0));
    assert!(fs::read_to_string(file("all.csv")).unwrap().starts_with("key,value,encoding\n"));

    for format in ["all.jsonl", "all.csv"] {
        let directory = tempfile::tempdir().unwrap();
        let other = Server::start(&directory.path().join("data"));
        let outcome = other.run(arguments("import", &file(format), &[]));
        assert!(outcome.errors.starts_with("imported 3007 keys in "), "{}", outcome.errors);
        let again = directory.path().join("again.jsonl");
        assert_eq!(other.run(arguments("export", &again, &[])).code, Some(0));
        assert!(sorted(&exported(&again)) == sorted(&exported(&file("all.jsonl"))), "{format} lost something");
    }

    let some = server.run(["export", "--prefix", "a", "--format", "csv"]);
    assert_eq!(some.text(), "key,value,encoding\n\"a,b\",\"a,b\",\n", "{}", some.errors);
}

/// The number of keys in the large round trip. `KVS_TORTURE=full` uses `ALL_KEYS`, the size of a realistic store.
const MANY_KEYS: u32 = 20_000;
const ALL_KEYS: u32 = 1_000_000;

#[test]
fn many_binary_keys_round_trip_through_jsonl_and_csv() {
    let keys = if is_full() { ALL_KEYS } else { MANY_KEYS };
    let (server, directory) = server();
    let file = |name: &str| directory.path().join(name);
    write_bytes(&file("first.jsonl"), keys);
    assert_eq!(server.run(arguments("import", &file("first.jsonl"), &[])).code, Some(0));
    assert_eq!(server.run(arguments("export", &file("first.csv"), &[])).code, Some(0));
    let other = Server::start(&file("other"));
    assert_eq!(other.run(arguments("import", &file("first.csv"), &[])).code, Some(0));
    assert_eq!(other.run(arguments("export", &file("last.jsonl"), &[])).code, Some(0));
    other.run(["count"]).assert_prints(&format!("{keys}\n"));
    // Compare the result with another export, because two exports always encode the same bytes in the same way.
    assert_eq!(server.run(arguments("export", &file("same.jsonl"), &[])).code, Some(0));
    assert!(
        sorted(&exported(&file("last.jsonl"))) == sorted(&exported(&file("same.jsonl"))),
        "something was lost or changed"
    );
}

#[test]
fn an_export_never_overwrites_and_is_renamed_only_when_complete() {
    let (server, directory) = server();
    server.run(["set", "k", "v"]).assert_prints("");
    let file = directory.path().join("all.jsonl");
    fs::write(&file, "precious").unwrap();
    let outcome = server.run(arguments("export", &file, &[]));
    assert!(outcome.errors.contains("all.jsonl exists"), "{}", outcome.errors);
    assert_eq!((outcome.code, fs::read_to_string(&file).unwrap().as_str()), (Some(7), "precious"));
    for other in [directory.path(), Path::new("/dev/null")] {
        let outcome = server.run(arguments("export", other, &[]));
        outcome.assert_fails_naming(7, &["`-`"]);
    }
    fs::remove_file(&file).unwrap();
    let unused = fake::unused_address().to_string();
    assert_eq!(run(server.client(arguments("export", &file, &[])).env("KVS_ADDR", &unused)).code, Some(3));
    assert!(!file.exists());
    assert_eq!(server.run(arguments("export", &file, &[])).code, Some(0));
    assert_eq!(exported(&file), "{\"key\":\"k\",\"value\":\"v\"}\n");
    assert!(!directory.path().join("all.jsonl.partial").exists());
}

#[test]
fn two_exports_never_write_into_one_file() {
    let (server, directory) = server();
    server.run(["set", "k", "v"]).assert_prints("");
    let file = directory.path().join("all.jsonl");
    let other = fs::File::create(directory.path().join("all.jsonl.partial")).unwrap();
    other.lock().unwrap();
    fs::write(directory.path().join("all.jsonl.partial"), "half of an export").unwrap();
    let outcome = server.run(arguments("export", &file, &[]));
    outcome.assert_fails_naming(7, &["all.jsonl.partial", "another export"]);
    assert_eq!(fs::read_to_string(directory.path().join("all.jsonl.partial")).unwrap(), "half of an export");
    // A killed export leaves its partial file behind, and the next export replaces that file.
    drop(other);
    assert_eq!(server.run(arguments("export", &file, &[])).code, Some(0));
    assert_eq!(exported(&file), "{\"key\":\"k\",\"value\":\"v\"}\n");
    // If an older version of the client is killed just before it finishes, its partial file can remain as a hard link
    // to the finished export. The next export must not overwrite the finished export through that link.
    let kept = directory.path().join("kept.jsonl");
    fs::rename(&file, &kept).unwrap();
    fs::hard_link(&kept, directory.path().join("all.jsonl.partial")).unwrap();
    server.run(["set", "k", "later"]).assert_prints("");
    assert_eq!(server.run(arguments("export", &file, &[])).code, Some(0));
    assert_eq!(exported(&kept), "{\"key\":\"k\",\"value\":\"v\"}\n");
}

#[test]
fn a_file_created_during_an_export_is_not_replaced() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("all.jsonl");
    let made = file.clone();
    let addr = fake::idle_store(move |line| {
        if line.contains("\"scan\"") {
            fs::write(&made, "precious").unwrap();
        }
        let page = r#"{"ok":{"entries":[{"key":"a","value":"1"}],"cursor":null}}"#;
        Some(if line.contains("\"count\"") { r#"{"ok":1}"# } else { page })
    });
    let outcome = run(support::client(arguments("export", &file, &[])).args(["--addr", &addr.to_string()]));
    assert_eq!((outcome.code, fs::read_to_string(&file).unwrap().as_str()), (Some(7), "precious"));
    assert!(outcome.errors.contains("all.jsonl: ") && outcome.errors.contains("all.jsonl.partial"));
    assert_eq!(exported(&directory.path().join("all.jsonl.partial")), "{\"key\":\"a\",\"value\":\"1\"}\n");
}

/// This export needs only one write to its file. The write fails, and the export receives the error only after it has
/// read the last key.
#[test]
fn an_export_to_a_full_disk_fails_without_creating_the_file() {
    let (server, directory) = server();
    let value = directory.path().join("value");
    fs::write(&value, "v".repeat(500_000)).unwrap();
    server.run(["set", "k", "--file", value.to_str().unwrap()]).assert_prints("");
    let file = directory.path().join("all.jsonl");
    let runs: [&[&str]; 2] = [&[], &["--resume"]];
    for flags in runs {
        let client = server.client(arguments("export", &file, flags));
        // Limit the size of files to 100 KiB, to simulate a full disk.
        let mut shell = Command::new("bash");
        shell.args(["-c", "trap '' XFSZ; ulimit -f 100; exec \"$0\" \"$@\""]);
        shell.arg(client.get_program()).args(client.get_args());
        let outcome = run(shell.env_clear().env("KVS_ADDR", server.addr.to_string()).stdin(Stdio::null()));
        assert_eq!(outcome.code, Some(7), "{}", outcome.errors);
        assert!(outcome.errors.contains("all.jsonl.partial: File too large"), "{}", outcome.errors);
        assert!(!outcome.errors.contains("all.jsonl: ") && !file.exists(), "{}", outcome.errors);
        // The export keeps its partial file only with `--resume`, so that another run can continue the file.
        assert_eq!(directory.path().join("all.jsonl.partial").exists(), !flags.is_empty(), "{flags:?}");
    }
}

#[test]
fn a_killed_import_resumes_at_its_checkpoint() {
    const LINES: usize = 20_000;
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("keys.jsonl");
    let checkpoint = directory.path().join("keys.jsonl.resume");
    let lines: String = (0..LINES).map(|number| format!("{{\"key\":\"{number}\",\"value\":\"v\"}}\n")).collect();
    fs::write(&file, lines).unwrap();
    // The server is so slow that the import takes a few seconds.
    let (addr, sent) = fake::store(|_| {
        std::thread::sleep(std::time::Duration::from_micros(100));
        Some(r#"{"ok":null}"#)
    });
    let mut command = support::client(arguments("import", &file, &["--resume"]));
    command.env("KVS_ADDR", addr.to_string()).stderr(Stdio::null());
    let mut child = command.spawn().unwrap();
    until("a checkpoint is written", || checkpoint.exists().then_some(()));
    child.kill().unwrap();
    child.wait().unwrap();
    let saved: serde_json::Value = serde_json::from_slice(&fs::read(&checkpoint).unwrap()).unwrap();
    let saved = usize::try_from(saved["lines"].as_u64().unwrap()).unwrap();
    assert!(saved > 0 && saved < LINES, "{saved}");
    let before: Vec<String> = sent.try_iter().collect();
    assert!(before.len() >= saved, "the checkpoint has {saved} lines, but {} were sent", before.len());

    let outcome = run(command.stderr(Stdio::piped()));
    assert_eq!(outcome.code, Some(0), "{}", outcome.errors);
    assert!(outcome.errors.contains(&format!("line {saved} ")), "{}", outcome.errors);
    let after: Vec<String> = sent.try_iter().collect();
    let first = format!("{{\"set\":{{\"key\":\"{saved}\",");
    // `after` may begin with lines that the killed import had sent. The resumed import begins with four `info` requests, and
    // ends with one.
    let start = after.iter().position(|line| line.contains("\"info\"")).expect("the version is requested") + 4;
    assert!(after[start].starts_with(&first), "the line after the checkpoint is sent first: {}", after[start]);
    assert_eq!(after.len() - start - 1, LINES - saved, "every line after the checkpoint is sent once");
    assert!(!checkpoint.exists(), "a complete import removes its checkpoint");
}

/// An invalid line is the most common reason for an import to stop early.
#[test]
fn an_import_resumes_after_the_invalid_line_is_fixed() {
    let (server, directory) = server();
    let file = directory.path().join("keys.csv");
    fs::write(&file, "key,value\na,1\nb,2\nbroken\n").unwrap();
    let outcome = server.run(arguments("import", &file, &["--resume"]));
    assert_eq!(outcome.code, Some(7), "{}", outcome.errors);
    assert!(outcome.errors.contains("keys.csv:4: "), "{}", outcome.errors);
    // An import refuses to resume if the lines that it has already imported were changed or removed.
    for other in ["key,value\na,1\nb,3\nc,3\n", "key,value\na,1\n", ""] {
        fs::write(&file, other).unwrap();
        let outcome = server.run(arguments("import", &file, &["--resume"]));
        let line = outcome.assert_fails(7);
        assert!(line.contains("changed") && line.contains("keys.csv.resume"), "{line}");
    }
    fs::write(&file, "key,value\na,1\nb,2\nc,3\n").unwrap();
    let outcome = server.run(arguments("import", &file, &["--resume"]));
    assert_eq!(outcome.code, Some(0), "{}", outcome.errors);
    assert!(outcome.errors.contains("line 3 ") && outcome.errors.contains("imported 1 keys"));
    server.run(["get", "c"]).assert_prints("3\n");
    let outcome = server.run(["import", "-", "--resume"]);
    outcome.assert_fails_naming(2, &["--resume", "standard input"]);
}

#[test]
fn resuming_a_large_import_announces_the_input_check() {
    let (server, directory) = server();
    let file = directory.path().join("keys.csv");
    fs::write(&file, "key,value\na,1\nbroken\n").unwrap();
    let import = || server.run(arguments("import", &file, &["--resume"])).errors;
    import();
    let errors = import();
    assert!(errors.contains("line 2 ") && !errors.contains("checking"), "{errors}");
    let checkpoint = directory.path().join("keys.csv.resume");
    let mut saved: serde_json::Value = serde_json::from_slice(&fs::read(&checkpoint).unwrap()).unwrap();
    saved["bytes"] = (1_u64 << 30).into();
    fs::write(&checkpoint, saved.to_string()).unwrap();
    let errors = import();
    assert!(errors.contains("checking") && errors.contains("changed"), "{errors}");
}

#[test]
fn a_file_can_change_if_none_of_it_was_imported() {
    let (server, directory) = server();
    let file = directory.path().join("keys.csv");
    fs::write(&file, "key,value\nbroken\n").unwrap();
    let outcome = server.run(arguments("import", &file, &["--resume"]));
    assert!(outcome.errors.contains("keys.csv:2: "), "{}", outcome.errors);
    fs::write(&file, "key,value\na,1\n").unwrap();
    assert_eq!(server.run(arguments("import", &file, &["--resume"])).code, Some(0));
}

#[test]
fn a_failed_checkpoint_write_does_not_hide_the_import_error() {
    let (server, directory) = server();
    let file = directory.path().join("keys.csv");
    fs::write(&file, "key,value\na,1\nbroken\n").unwrap();
    fs::create_dir(directory.path().join("keys.csv.resume.new")).unwrap();
    let outcome = server.run(arguments("import", &file, &["--resume"]));
    let last = outcome.errors.lines().last().unwrap();
    assert!(outcome.code == Some(7) && last.contains("keys.csv:3: "), "{}", outcome.errors);
    assert!(outcome.errors.contains("keys.csv.resume: "), "{}", outcome.errors);
}

/// The same address can belong to another store in a later run, for example if the address is a forwarded port.
#[test]
fn a_checkpoint_of_another_store_at_the_same_address_is_rejected() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("keys.csv");
    fs::write(&file, "key,value\na,1\nbroken\n").unwrap();
    let is_another = Arc::new(AtomicBool::new(false));
    let shared = Arc::clone(&is_another);
    let (addr, _sent) = fake::respond_to_lines(move |line| {
        Some(match (line.contains("\"info\""), shared.load(Ordering::SeqCst)) {
            (true, false) => r#"{"ok":{"server":{"version":"99.0.0","storeId":"one"}}}"#,
            (true, true) => r#"{"ok":{"server":{"version":"99.0.0","storeId":"another"}}}"#,
            (false, _) => r#"{"ok":null}"#,
        })
    });
    let import = || run(support::client(arguments("import", &file, &["--resume"])).env("KVS_ADDR", addr.to_string()));
    assert!(import().errors.contains("keys.csv:3: "), "the import stops at the invalid line");
    assert!(import().errors.contains("keys.csv:3: "), "the same store again");
    is_another.store(true, Ordering::SeqCst);
    let outcome = import();
    let line = outcome.assert_fails(7);
    assert!(line.contains("id another") && line.contains("keys.csv.resume"), "{line}");
}

/// Starts a proxy for `server`, and returns its address. On its n-th connection, an export receives one page for a
/// request that contains the n-th of the `stalls`. It writes a checkpoint, and then gets no further page.
fn stalling_proxy(server: &Server, stalls: [&'static str; 2]) -> String {
    let upstream = server.addr;
    let stalls = Arc::new(Mutex::new(stalls.into_iter()));
    let addr = fake::listen(move |client| {
        let stalls = Arc::clone(&stalls);
        let server = TcpStream::connect(upstream).unwrap();
        let (mut responses, mut receiver) = (server.try_clone().unwrap(), client.try_clone().unwrap());
        std::thread::spawn(move || std::io::copy(&mut responses, &mut receiver));
        std::thread::spawn(move || pass_requests(&client, &server, || stalls.lock().unwrap().next()));
    });
    addr.to_string()
}

/// Passes lines on. The first scan calls `stall` for the text of the scans that stall.
fn pass_requests(client: &TcpStream, mut server: &TcpStream, stall: impl FnOnce() -> Option<&'static str>) {
    let stall = LazyCell::new(stall);
    let mut has_scanned = false;
    for request in BufReader::new(client).split(b'\n').map_while(Result::ok) {
        let request = String::from_utf8(request).unwrap() + "\n";
        if request.contains("\"scan\"") && stall.is_some_and(|text| request.contains(text)) {
            if std::mem::replace(&mut has_scanned, true) {
                continue;
            }
            // A checkpoint is due after 1 s.
            std::thread::sleep(std::time::Duration::from_secs(1));
        }
        server.write_all(request.as_bytes()).unwrap();
    }
    let _ = server.shutdown(std::net::Shutdown::Both);
}

#[test]
fn a_killed_export_resumes_without_losing_entries() {
    let (server, directory) = server();
    let input = directory.path().join("keys.jsonl");
    // A page holds at most 1 MiB. So the first run is killed in database 0, and the second one in database 3.
    let database = |number| {
        if number < 1_500 {
            ""
        } else if number < 4_990 {
            ",\"db\":3"
        } else {
            ",\"db\":9"
        }
    };
    let line = |number| format!("{{\"key\":\"{number}\",\"value\":\"{}\"{}}}\n", "x".repeat(1_000), database(number));
    fs::write(&input, (0..5_000).map(line).collect::<String>()).unwrap();
    assert_eq!(server.run(arguments("import", &input, &[])).code, Some(0));
    let file = directory.path().join("all.jsonl");
    let checkpoint = directory.path().join("all.jsonl.resume");
    let mut command = server.client(arguments("export", &file, &["--resume"]));
    command.env("KVS_ADDR", stalling_proxy(&server, ["", "\"db\":3"]));
    for text in ["cursor", "\"database\":3"] {
        let mut child = command.stderr(Stdio::null()).spawn().unwrap();
        until("a new checkpoint is written", || {
            fs::read_to_string(&checkpoint).ok().filter(|found| found.contains(text))
        });
        child.kill().unwrap();
        child.wait().unwrap();
    }
    // The resumed export must discard any data after the checkpoint.
    let partial = directory.path().join("all.jsonl.partial");
    let written = fs::read_to_string(&partial).unwrap();
    fs::write(&partial, written + "{\"key\":\"after the checkpoint\",\"value\":\"\"}\n").unwrap();
    let Outcome { code, errors, .. } = run(command.stderr(Stdio::piped()));
    assert_eq!(code, Some(0), "{errors}");
    assert!(errors.contains("continuing after ") && !errors.contains("starting again"), "{errors}");
    assert!(sorted(&exported(&file)) == sorted(&fs::read_to_string(&input).unwrap()));
    assert!(!checkpoint.exists());
}

#[test]
fn a_resumed_export_reports_the_losses_of_its_earlier_run() {
    let (server, directory) = server();
    let script = "for i = 1, 1500 do redis.call('SET', i, string.rep('v', 1000), 'EX', 9000) end";
    support::redis::run_commands(server.addr, &format!("EVAL \"{script}\" 0"));
    let file = directory.path().join("all.csv");
    let mut command = server.client(arguments("export", &file, &["--resume"]));
    command.env("KVS_ADDR", stalling_proxy(&server, ["", "no scan has this text"]));
    let mut child = command.stderr(Stdio::null()).spawn().unwrap();
    until("a checkpoint is written", || directory.path().join("all.csv.resume").exists().then_some(()));
    child.kill().unwrap();
    child.wait().unwrap();

    server.succeed("set 1 new --ttl 2h");
    let Outcome { code, errors, .. } = run(command.stderr(Stdio::piped()));
    assert!(code == Some(1) && errors.contains("continuing after"), "{errors}");
    assert!(errors.contains("1500 keys have lost their expiry") && errors.ends_with(" expiry,writes\n"), "{errors}");
    assert_eq!(fs::read_to_string(&file).unwrap().lines().count(), 1501);
}

/// A new export to the same file invalidates the checkpoint of the earlier export.
#[test]
fn a_new_export_deletes_the_old_checkpoint() {
    let addr = fake::idle_store(|line| {
        let page = r#"{"ok":{"entries":[{"key":"a","value":"1"}],"cursor":"x"}}"#;
        // The connection breaks after the first page.
        (!line.contains("\"cursor\"")).then_some(page)
    });
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("all.jsonl");
    let checkpoint = directory.path().join("all.jsonl.resume");
    fs::write(&checkpoint, "of another export").unwrap();
    let some = arguments("export", &file, &["--prefix", "user/"]);
    let outcome = run(support::client(some).args(["--addr", &addr.to_string()]));
    assert_eq!(outcome.code, Some(3), "{}", outcome.errors);
    assert!(directory.path().join("all.jsonl.partial").exists() && !checkpoint.exists());
}

/// After a restart, a server rejects the scan cursors that it issued before the restart.
#[test]
fn a_stale_cursor_restarts_a_file_export_and_fails_a_pipe_export() {
    let server = || {
        let mut scans = 0;
        let addr = fake::idle_store(move |line| {
            scans += u32::from(line.contains("\"scan\""));
            Some(match (line.contains("\"cursor\""), scans) {
                _ if line.contains("\"count\"") => r#"{"ok":2}"#,
                (true, 2) => r#"{"error":{"code":"invalid_request","message":"no such cursor"}}"#,
                (true, _) => r#"{"ok":{"entries":[{"key":"b","value":"2"}],"cursor":null}}"#,
                (false, _) => r#"{"ok":{"entries":[{"key":"a","value":"1"}],"cursor":"x"}}"#,
            })
        });
        addr.to_string()
    };
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("all.jsonl");
    let outcome = run(support::client(arguments("export", &file, &[])).args(["--addr", &server()]));
    assert_eq!(outcome.code, Some(0), "{}", outcome.errors);
    assert!(outcome.errors.contains("restarted"), "{}", outcome.errors);
    assert_eq!(sorted(&exported(&file)), [r#"{"key":"a","value":"1"}"#, r#"{"key":"b","value":"2"}"#]);
    // An export into a pipe fails, because it can't discard its earlier output and restart.
    let outcome = run(&mut support::client(["export", "--addr", &server()]));
    assert_eq!(outcome.code, Some(7), "{}", outcome.errors);
    assert!(outcome.errors.contains("restarted"), "{}", outcome.errors);
}

/// The server stores the lines that follow a rejected line. The checkpoint must still stop before the rejected line, so
/// that the next run sends that line again.
#[test]
fn the_checkpoint_never_passes_a_rejected_line() {
    let (server, directory) = server();
    let file = directory.path().join("keys.jsonl");
    let too_long = "v".repeat(5 * 1024 * 1024 + 1);
    let line = |key: &str, value: &str| format!("{{\"key\":\"{key}\",\"value\":\"{value}\"}}\n");
    let lines = [line("a", "1"), line("long", &too_long), line("b", "2"), line("c", "3")].concat();
    fs::write(&file, lines).unwrap();
    let outcome = server.run(arguments("import", &file, &["--resume"]));
    assert_eq!(outcome.code, Some(7), "{}", outcome.errors);
    assert!(outcome.errors.contains("keys.jsonl:2: "), "{}", outcome.errors);
    let checkpoint: serde_json::Value =
        serde_json::from_slice(&fs::read(directory.path().join("keys.jsonl.resume")).unwrap()).unwrap();
    assert_eq!(checkpoint["lines"], 1);
    let again = server.run(arguments("import", &file, &["--resume"]));
    assert!(again.errors.contains("keys.jsonl:2: "), "{}", again.errors);
}
