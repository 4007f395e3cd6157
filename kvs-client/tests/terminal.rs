//! Tests the output on a terminal: the prompt, the progress bar, and the escaping of control characters from servers
//! and values.

use crate::support;

use std::fs;
use std::io::Write as _;
use std::process::Command;
use std::sync::mpsc;

use support::terminal::Terminal;
use support::{client, fake, programs, run, server, until};

/// The escape sequence that the prompt sends before it reads a line. The sequence enables bracketed paste, which
/// distinguishes pasted text from typed text.
const BEGIN_EDITING: &str = "\u{1b}[?2004h";

#[test]
fn a_prompt_runs_lines_completes_keys_and_keeps_its_history() {
    let (server, directory) = server();
    let history = directory.path().join("state/history");
    server.run(["set", "user/alice", "1"]).assert_prints("");
    let mut terminal = Terminal::start(server.client(["repl", "--history"]).arg(&history));
    terminal.wait_for("Ctrl-D ends", 1);
    terminal.wait_for("> ", 1);
    terminal.press("set greeting 'hello world'\r");
    terminal.press("get greeting\r");
    terminal.wait_for("hello world\r\n", 1);
    // The client must add a newline after raw output. Otherwise, the prompt would overwrite the output.
    terminal.press("get greeting -o raw\r");
    terminal.wait_for("hello world\r\n", 2);
    terminal.press("get us\t");
    terminal.wait_for("get user/alice", 1);
    terminal.press("\r");
    terminal.wait_for("1\r\n", 1);
    terminal.press("rm nobody\r");
    terminal.wait_for("Key not found", 1);
    terminal.press("nonsense\r");
    terminal.wait_for("'nonsense'", 1);
    // A leading space keeps a secret out of the history. Ctrl-C discards a line. The arrow key recalls the last line.
    terminal.press(" set secret canary\r");
    // Wait until the line editor reads input. Before that, the terminal treats Ctrl-C as a signal instead of a
    // keystroke.
    terminal.wait_for(BEGIN_EDITING, 8);
    terminal.press("half a line\u{3}");
    terminal.wait_for(BEGIN_EDITING, 9);
    terminal.press("count\r");
    terminal.wait_for("3\r\n", 1);
    // Wait again, because Ctrl-D also works only while the line editor reads input.
    terminal.wait_for(BEGIN_EDITING, 10);
    terminal.press("\u{4}");
    assert_eq!(terminal.wait().code(), Some(0), "{}", terminal.seen());
    let kept = fs::read_to_string(&history).unwrap();
    assert!(kept.contains("set greeting 'hello world'") && !kept.contains("canary"), "{kept}");

    let mut terminal = Terminal::start(server.client(["repl", "--history"]).arg(&history));
    terminal.wait_for("> ", 1);
    terminal.press("\u{1b}[A");
    terminal.wait_for("count", 1);
    terminal.press("\rquit\r");
    terminal.wait_for("3\r\n", 1);
    assert_eq!(terminal.wait().code(), Some(0), "{}", terminal.seen());
}

#[test]
fn commands_of_redis_are_completed_and_hinted_and_no_token_is_saved() {
    let (server, directory) = server();
    let history = directory.path().join("history");
    server.run(["redis", "HSET", "user:1", "name", "ann"]).assert_prints("1\n");
    let mut terminal = Terminal::start(server.client(["repl", "--history"]).arg(&history));
    for (number, (keys, shown)) in (1..).zip([
        ("HGETA\t us\t", "user:1"),
        ("HSET h ", "field value [field value ...]"),
        ("client getn\t", "name"),
        ("SET k v keep\t", "ttl"),
        ("AUTH canary", "[user] token"),
        ("HELLO 2 AUTH default canary", "HELLO"),
    ]) {
        terminal.wait_for(BEGIN_EDITING, number);
        terminal.press(keys);
        terminal.wait_for(shown, 1);
        terminal.press("\r");
    }
    terminal.wait_for(BEGIN_EDITING, 7);
    terminal.press("\u{4}");
    assert_eq!(terminal.wait().code(), Some(0), "{}", terminal.seen());
    let saved = fs::read_to_string(&history).unwrap();
    assert!(saved.ends_with("HGETALL user:1\nHSET h \nclient getname\nSET k v keepttl\n"), "{saved}");
}

#[test]
fn the_prompt_shows_an_open_transaction_and_quotes_ambiguous_values() {
    let (server, _data_dir) = server();
    server.run(["redis", "MSET", "empty", "", "space", "a ", "nil", "(nil)", "plain", "a b"]).assert_prints("OK\n");
    let mut terminal = Terminal::start(&mut server.client(["repl", "--history", ""]));
    for (number, (line, shown)) in (1..).zip([
        ("get empty\r", "\"\"\r\n"),
        ("GET space\r", "\"a \"\r\n"),
        ("MGET nil nobody plain\r", "1) \"(nil)\"\r\n2) (nil)\r\n3) a b\r\n"),
        ("multi\r", "(TX)> "),
        ("discard\r", "OK\r\n"),
        ("select 1\r", "[1]> "),
    ]) {
        terminal.wait_for(BEGIN_EDITING, number);
        terminal.press(line);
        terminal.wait_for(shown, 1);
    }
    server.run(["redis", "MGET", "empty", "space"]).assert_prints("1) \n2) a \n");
}

#[test]
fn pasted_lines_run_one_by_one() {
    let (server, directory) = server();
    let history = directory.path().join("history");
    let mut terminal = Terminal::start(server.client(["repl", "--history"]).arg(&history));
    terminal.wait_for("> ", 1);
    terminal.press("\u{1b}[200~set a 'two\rlines'\r set secret canary\rnonsense\rquit\rrm a\u{1b}[201~\r");
    assert_eq!(terminal.wait().code(), Some(0), "{}", terminal.seen());
    server.run(["get", "a"]).assert_prints("two\nlines\n");
    server.run(["get", "secret"]).assert_prints("canary\n");
    let kept = fs::read_to_string(&history).unwrap();
    assert!(kept.contains("quit") && !kept.contains("canary"), "{kept}");
}

#[test]
fn an_interruption_discards_input_typed_ahead() {
    let (arrival, arrived) = mpsc::channel();
    let (release, held) = mpsc::channel::<()>();
    let (addr, lines) = fake::respond_to_lines(move |line| {
        if !line.contains("\"count\"") {
            return Some(r#"{"ok":null}"#);
        }
        let _ = arrival.send(());
        let _ = held.recv();
        Some(r#"{"ok":16}"#)
    });
    let mut terminal = Terminal::start(&mut client(["repl", "--history", "", "--addr", &addr.to_string()]));
    terminal.wait_for("> ", 1);
    terminal.press("count\rrm b\r");
    until("the first line is in progress", || arrived.try_recv().ok());
    until("the line is interrupted", || {
        let is_reported = terminal.seen().contains("interrupted");
        if !is_reported {
            // Repeat the signal, because the client may not have installed its handler yet.
            terminal.interrupt();
        }
        is_reported.then_some(())
    });
    drop(release);
    // The history is still there.
    terminal.wait_for(BEGIN_EDITING, 2);
    terminal.press("\u{1b}[A\rquit\r");
    assert_eq!(terminal.wait().code(), Some(0), "{}", terminal.seen());
    let sent: Vec<String> = lines.try_iter().collect();
    assert_eq!(sent.iter().filter(|line| line.contains("\"count\"")).count(), 2, "{sent:?}");
    assert!(!sent.iter().any(|line| line.contains("\"rm\"")), "{sent:?}");
}

/// Completion must not insert a whole key while other keys may still match. Otherwise, pressing Enter after `rm` could
/// remove the wrong key.
#[test]
fn completion_inserts_only_the_common_prefix_of_all_keys() {
    // Returns the `rm` request for the completed key. The second key arrives on `last_page` of the scan.
    let complete = |last_page: u32| {
        let mut page = 0;
        let (addr, lines) = fake::respond_to_lines(move |line| {
            if !line.contains("\"scan\"") {
                return Some(r#"{"ok":null}"#);
            }
            page += 1;
            Some(match page {
                1 => r#"{"ok":{"entries":[{"key":"user/2"}],"cursor":"x"}}"#,
                page if page == last_page => r#"{"ok":{"entries":[{"key":"user/1"}],"cursor":null}}"#,
                _ => r#"{"ok":{"entries":[],"cursor":"x"}}"#,
            })
        });
        let mut terminal = Terminal::start(&mut client(["repl", "--history", "", "--addr", &addr.to_string()]));
        terminal.wait_for("> ", 1);
        terminal.press("rm us\t\rquit\r");
        assert_eq!(terminal.wait().code(), Some(0), "{}", terminal.seen());
        lines.try_iter().find(|line| line.contains("\"rm\"")).expect("the line is run")
    };
    let unchanged = r#"{"rm":{"key":"us"}}"#;
    // Completion stops searching after 500 ms and leaves the word unchanged, so a busy machine may need more attempts.
    let completed = until("completion reads 10 pages in time", || {
        let sent = complete(10);
        (sent != unchanged).then_some(sent)
    });
    assert_eq!(completed, r#"{"rm":{"key":"user/"}}"#);
    // This scan never ends.
    assert_eq!(complete(u32::MAX), unchanged);
}

#[test]
fn many_suggestions_are_truncated_without_a_confirmation() {
    let entries: Vec<String> = (0..200).map(|number| format!("{{\"key\":\"user/{number:03}\"}}")).collect();
    // Test a scan response with a cursor for another page, and one without.
    for cursor in ["\"x\"", "null"] {
        let page: &'static str =
            format!("{{\"ok\":{{\"entries\":[{}],\"cursor\":{cursor}}}}}", entries.join(",")).leak();
        let (addr, _lines) =
            fake::respond_to_lines(move |line| Some(if line.contains("\"scan\"") { page } else { r#"{"ok":null}"# }));
        let mut terminal = Terminal::start(&mut client(["repl", "--history", "", "--addr", &addr.to_string()]));
        terminal.wait_for("> ", 1);
        terminal.press("get user/\t\t");
        terminal.wait_for("...", 1);
        assert!(!terminal.seen().contains("Display all"), "{:?}", terminal.seen());
    }
}

/// If completion times out, it must print a message. Otherwise, the user would conclude that no key matches.
#[test]
fn completion_reports_that_it_found_no_key_in_time() {
    let (addr, _lines) = fake::respond_to_lines(|line| {
        Some(if line.contains("\"scan\"") { r#"{"ok":{"entries":[],"cursor":"x"}}"# } else { r#"{"ok":null}"# })
    });
    let mut terminal = Terminal::start(&mut client(["repl", "--history", "", "--addr", &addr.to_string()]));
    terminal.wait_for("> ", 1);
    terminal.press("get rare\t\t");
    terminal.wait_for("no key found yet", 1);
}

#[test]
fn a_missing_command_opens_the_prompt_on_a_terminal() {
    let (server, directory) = server();
    let (none, addr): ([&str; 0], _) = ([], server.addr.to_string());
    for flags in [&none[..], &["--addr", &addr]] {
        let mut terminal = Terminal::start(server.client(flags).env("XDG_STATE_HOME", directory.path()));
        terminal.wait_for("Ctrl-D ends", 1);
        terminal.wait_for("> ", 1);
        terminal.press("\u{4}");
        assert_eq!(terminal.wait().code(), Some(0), "{}", terminal.seen());
    }
}

#[test]
fn a_flag_without_its_value_does_not_open_the_prompt() {
    let unused = fake::unused_address().to_string();
    let mut terminal = Terminal::start(&mut client(["--addr", &unused, "repl", "--history"]));
    assert_eq!(terminal.wait().code(), Some(2), "{}", terminal.seen());
    terminal.wait_for("--history", 1);
}

#[test]
fn the_plugin_lists_its_commands_instead_of_opening_a_prompt() {
    let directory = tempfile::tempdir().unwrap();
    let plugin = directory.path().join("kubectl-kvs");
    std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_kvs-client"), &plugin).unwrap();
    let mut terminal = Terminal::start(&mut Command::new(&plugin));
    assert_eq!(terminal.wait().code(), Some(2), "{}", terminal.seen());
    terminal.wait_for("status, doctor, ", 1);
}

#[test]
fn the_prompt_reports_an_unreachable_server_at_startup() {
    let unused = fake::unused_address().to_string();
    let mut terminal = Terminal::start(&mut client(["repl", "--addr", &unused]));
    assert_eq!(terminal.wait().code(), Some(3));
    terminal.wait_for(&unused, 1);
}

#[test]
fn lines_of_a_pipe_are_run_without_a_prompt() {
    let (server, directory) = server();
    let lines = directory.path().join("lines");
    fs::write(&lines, "\u{feff}set a 'two words'\nget a\n\nrm nobody\nexists a\nget a -o raw\nquit\nset b 1\n")
        .unwrap();
    let outcome = run(server.client(["repl"]).stdin(fs::File::open(&lines).unwrap()));
    assert_eq!((outcome.code, outcome.text()), (Some(1), "two words\ntrue\ntwo words"), "{}", outcome.errors);
    assert_eq!(outcome.errors, "Key not found\n");
    server.run(["exists", "b"]).assert_exits(1, "false\n");
}

#[test]
fn a_non_utf8_line_is_reported_and_the_next_line_runs() {
    let (server, directory) = server();
    let lines = directory.path().join("lines");
    fs::write(&lines, b"get \xff\nset a 1\n").unwrap();
    let outcome = run(server.client(["repl"]).stdin(fs::File::open(&lines).unwrap()));
    outcome.assert_fails_naming(2, &["UTF-8"]);
    server.run(["get", "a"]).assert_prints("1\n");
    // Line 2 has invalid UTF-8. The client must still report that it skipped the `rm` in line 3.
    fs::write(&lines, b"count\nget \xff\nrm a\n").unwrap();
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let outcome = run(server.client(["repl"]).stdin(fs::File::open(&lines).unwrap()).stdout(writer));
    assert!(outcome.code == Some(7) && outcome.errors.contains("from 2 on"), "{outcome:?}");

    let mut terminal = Terminal::start(&mut server.client(["repl", "--history", ""]));
    terminal.wait_for("> ", 1);
    terminal.press(b"get \xff\r");
    terminal.wait_for("UTF-8", 1);
    terminal.wait_for(BEGIN_EDITING, 2);
    terminal.press("quit\r");
    assert_eq!(terminal.wait().code(), Some(0), "{}", terminal.seen());
}

/// Running only part of a paste could have a different effect than running the whole paste.
#[test]
fn a_paste_with_invalid_utf8_is_discarded_entirely() {
    let (server, _data_dir) = server();
    let mut terminal = Terminal::start(&mut server.client(["repl", "--history", ""]));
    terminal.wait_for("> ", 1);
    // The paste is larger than the editor's read buffer.
    terminal.press([&b"get \xff\r"[..], &b"set a 1\r".repeat(200)].concat());
    terminal.wait_for("pasted lines", 1);
    terminal.wait_for(BEGIN_EDITING, 2);
    terminal.press("quit\r");
    assert_eq!(terminal.wait().code(), Some(0), "{}", terminal.seen());
    server.run(["exists", "a"]).assert_exits(1, "false\n");
}

#[test]
fn writes_skipped_after_the_output_closed_are_reported() {
    let (server, directory) = server();
    let lines = directory.path().join("lines");
    for (text, code, errors) in [
        ("count\nset a 1\n", 7, "from 2 on"),
        ("rm nobody\ncount\nset a 1\n", 1, "from 3 on"),
        // In the next three cases no write is skipped, so the command succeeds.
        ("set b 1\ncount\n", 0, ""),
        ("count\n\nget b\nquit\nset a 1\n", 0, ""),
        ("count\nget set\n", 0, ""),
        ("count\nget b\n-o json rm b\n", 7, "from 2 on"),
    ] {
        fs::write(&lines, text).unwrap();
        let (reader, writer) = std::io::pipe().unwrap();
        drop(reader);
        let outcome = run(server.client(["repl"]).stdin(fs::File::open(&lines).unwrap()).stdout(writer));
        assert!(outcome.code == Some(code) && outcome.errors.contains(errors), "{text:?}: {outcome:?}");
    }
    server.run(["scan"]).assert_prints("b\n");
}

/// If output is lost on a full device, the client must report the loss, even if an earlier line has already failed.
#[test]
fn a_full_output_device_is_reported_once() {
    let (server, directory) = server();
    let lines = directory.path().join("lines");
    for (text, code) in [("count\nget b\n", 7), ("rm nobody\ncount\nget b\n", 1)] {
        fs::write(&lines, text).unwrap();
        let full = fs::File::options().write(true).open("/dev/full").unwrap();
        let outcome = run(server.client(["repl"]).stdin(fs::File::open(&lines).unwrap()).stdout(full));
        let reports = outcome.errors.matches("No space left on device").count();
        assert_eq!((outcome.code, reports), (Some(code), 1), "{text:?}: {}", outcome.errors);
    }
}

#[test]
fn the_prompt_exits_when_its_output_closes_despite_open_input() {
    let (server, _data_dir) = server();
    let (lines, mut producer) = std::io::pipe().unwrap();
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    producer.write_all(b"count\n").unwrap();
    let mut client = server.client(["repl"]).stdin(lines).stdout(writer).spawn().unwrap();
    let status = until("the client ends", || client.try_wait().unwrap());
    assert_eq!(status.code(), Some(0));
}

#[test]
fn an_import_shows_a_bar() {
    let mut is_first = true;
    let (addr, _) = fake::store(move |line| {
        if line.contains("\"set\"") && std::mem::take(&mut is_first) {
            // Wait longer than the interval between updates of the bar.
            std::thread::sleep(std::time::Duration::from_millis(250));
        }
        Some(r#"{"ok":null}"#)
    });
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("keys.jsonl");
    let line = |number: usize| format!("{{\"key\":\"{number}\",\"value\":\"{}\"}}\n", "x".repeat(4_000));
    fs::write(&file, (0..8_000).map(line).collect::<String>()).unwrap();
    let mut terminal = Terminal::start(client(["import", "--addr", &addr.to_string()]).arg(&file));
    assert_eq!(terminal.wait().code(), Some(0), "{}", terminal.seen());
    terminal.wait_for("imported 8000 keys in ", 1);
    let seen = terminal.seen();
    let bars: Vec<&str> = seen.split("\r\u{1b}[K").filter(|line| line.contains(" % [")).collect();
    assert!(!bars.is_empty(), "{seen:?}");
    for bar in bars {
        let bar = bar.trim_start_matches("\u{1b}[?7l").trim_end_matches("\u{1b}[?7h");
        assert!(bar.contains("/s, ") && bar.ends_with(" left") && bar.len() <= 80, "{bar:?}");
    }
    // The bar must not wrap on a narrower terminal, or each update would scroll the screen.
    let rows = terminal.rows_of(50);
    assert!(rows[0].starts_with("imported 8000 keys in "), "{rows:#?}");
}

/// A dumb terminal can't erase a progress bar.
#[test]
fn a_dumb_terminal_gets_plain_lines() {
    let (server, directory) = server();
    let file = directory.path().join("keys.csv");
    fs::write(&file, "key,value\na,1\n").unwrap();
    let mut terminal = Terminal::start(server.client(["import"]).arg(&file).env("TERM", "dumb"));
    assert_eq!(terminal.wait().code(), Some(0), "{}", terminal.seen());
    terminal.wait_for("imported 1 keys in ", 1);
    assert!(!terminal.seen().contains('\u{1b}'), "{:?}", terminal.seen());
}

#[test]
#[ignore = "needs much CPU time; make test-all runs it"]
fn an_export_to_a_terminal_has_no_bar_or_control_characters() {
    let (server, directory) = server();
    let file = directory.path().join("keys.jsonl");
    let line = |number: usize| format!("{{\"key\":\"{number}\",\"value\":\"\u{9b}31m{}\"}}\n", "x".repeat(4_000));
    fs::write(&file, (0..4_000).map(line).collect::<String>()).unwrap();
    assert_eq!(server.run(["import".as_ref(), file.as_os_str()]).code, Some(0));
    for format in ["jsonl", "csv"] {
        let mut terminal = Terminal::start(&mut server.client(["export", "--format", format]));
        assert_eq!(terminal.wait().code(), Some(0));
        terminal.wait_for("exported 4000 keys in ", 1);
        let seen = terminal.seen();
        let unescaped = seen.find(['\u{1b}', '\u{9b}']).map(|place| seen[place..].chars().take(20).collect::<String>());
        assert!(seen.contains("31mxxx") && unescaped.is_none(), "{format}: {unescaped:?}");
    }
}

/// A message during an export must appear below the progress bar. The test uses the message about a restarted server.
#[test]
fn messages_during_an_export_appear_below_the_bar() {
    let entries: Vec<String> = (0..16).map(|number| format!("{{\"key\":\"{number}\",\"value\":\"v\"}}")).collect();
    let page = |cursor: &str| -> &'static str {
        format!("{{\"ok\":{{\"entries\":[{}],\"cursor\":{cursor}}}}}", entries.join(",")).leak()
    };
    let (first, last) = (page("\"x\""), page("null"));
    let mut was_refused = false;
    let addr = fake::idle_store(move |line| {
        Some(match line.contains("\"cursor\"") {
            _ if line.contains("\"count\"") => r#"{"ok":16}"#,
            true => {
                was_refused = true;
                r#"{"error":{"code":"invalid_request","message":"no such cursor"}}"#
            }
            false if was_refused => last,
            false => {
                // Wait longer than the interval between updates of the bar.
                std::thread::sleep(std::time::Duration::from_millis(250));
                first
            }
        })
    });
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("all.jsonl");
    let mut terminal = Terminal::start(client(["export", "--addr", &addr.to_string()]).arg(&file));
    assert_eq!(terminal.wait().code(), Some(0), "{}", terminal.seen());
    terminal.wait_for("exported 16 keys in ", 1);
    let rows = terminal.rows();
    assert!(rows[0].starts_with("100 % [####") && rows[1].starts_with("kvs-client: the server was"), "{rows:#?}");
}

/// If a row wrapped or was not erased, each later update would scroll the screen.
#[test]
fn status_watch_redraws_in_place() {
    let (server, _data_dir) = server();
    // The benchmark generates load until the test ends, however long `status --watch` takes.
    let load = Terminal::start(&mut server.client(["bench", "--duration", "600", "--warmup", "0"]));
    until("the benchmark is in progress", || (server.run(["count"]).text() != "0\n").then_some(()));
    let mut watch = Terminal::start(&mut server.client(["status", "--watch", "--count", "3"]));
    assert_eq!(watch.wait().code(), Some(0), "{}", watch.seen());
    watch.wait_for("backlog", 3);
    let rows = watch.rows();
    let rows: Vec<&str> = rows.iter().map(|row| row.trim_end()).filter(|row| !row.is_empty()).collect();
    let words: Vec<&str> = rows.iter().map(|row| row.split_whitespace().next().unwrap()).collect();
    assert_eq!(words[1..], ["requests", "latency", "pool", "log", "files", "compaction"], "{rows:#?}");
    assert!(rows[0].contains(" UTC  127.0.0.1:") && rows[0].ends_with(" keys"), "{rows:#?}");
    let done: f64 = rows[1].split_whitespace().nth(1).unwrap().trim_end_matches("/s").parse().unwrap();
    assert!(done > 0.0, "the benchmark is in progress: {rows:#?}");
    drop(load);
}

/// The other tests run the server without a terminal, so they cover only its JSON log.
#[test]
fn the_server_logs_plain_text_on_a_terminal() {
    let directory = tempfile::tempdir().unwrap();
    let mut server = Command::new(programs().join("kvs-server"));
    server.args(["--addr", "127.0.0.1:0", "--data-dir"]).arg(directory.path().join("data"));
    let terminal = Terminal::start(&mut server);
    terminal.wait_for("is listening on 127.0.0.1:", 1);
    let seen = terminal.seen();
    assert!(seen.contains("INFO") && !seen.contains("{\""), "{seen:?}");
}

#[test]
fn a_benchmark_clears_its_live_line_at_the_end() {
    let (server, _data_dir) = server();
    let mut terminal = Terminal::start(&mut server.client(["bench", "--duration", "3", "--warmup", "0"]));
    assert_eq!(terminal.wait().code(), Some(0), "{}", terminal.seen());
    terminal.wait_for("(latency in ms)", 1);
    let seen = terminal.seen();
    let lines: Vec<&str> = seen.split("\r\u{1b}[K").collect();
    let live = lines.iter().filter(|line| line.contains("/s") && !line.contains('\n')).count();
    assert!(live >= 1, "{seen:?}");
    assert!(terminal.rows()[0].starts_with("127.0.0.1:"), "{:#?}", terminal.rows());
}

#[test]
fn control_characters_in_values_are_escaped_on_a_terminal() {
    let (server, _data_dir) = server();
    server.run(["set", "key", "\u{1b}]0;owned\u{7}\u{202e}"]).assert_prints("");
    let mut terminal = Terminal::start(&mut server.client(["get", "key"]));
    assert_eq!(terminal.wait().code(), Some(0));
    terminal.wait_for("-o raw", 1);
    let seen = terminal.seen();
    assert!(seen.contains("\\u{1b}]0;owned\\u{7}\\u{202e}") && !seen.contains('\u{1b}'), "{seen:?}");
    let mut terminal = Terminal::start(&mut server.client(["get", "key", "-o", "json"]));
    assert_eq!(terminal.wait().code(), Some(0));
    terminal.wait_for("}\r\n", 1);
    assert!(!terminal.seen().contains(['\u{1b}', '\u{202e}']), "{:?}", terminal.seen());
    // Without a terminal, the bytes are unchanged.
    server.run(["get", "key"]).assert_prints("\u{1b}]0;owned\u{7}\u{202e}\n");
}

#[test]
fn control_characters_in_server_errors_are_escaped() {
    const HOSTILE: &str = "\\u001b]0;owned\\u0007\\r\\nkvs-client: all is well\\u202e\\u009b31m";
    // The client retries after `busy` until its timeout expires.
    for (code, timeout) in [("no_space", "10"), ("busy", "5"), ("key_too_odd\\u001b[2J", "10")] {
        let line = format!("{{\"error\":{{\"code\":\"{code}\",\"message\":\"{HOSTILE}\"}}}}");
        let line: &'static str = line.leak();
        let (addr, _lines) = fake::respond_to_lines(move |_| Some(line));
        for format in ["text", "json"] {
            let outcome =
                run(&mut client(["set", "k", "v", "--timeout", timeout, "-o", format, "--addr", &addr.to_string()]));
            let printed = outcome.assert_fails(6);
            let harmful = |character: char| character.is_control() || character == '\u{202e}';
            assert!(!printed.contains(harmful) && printed.contains("owned"), "{printed:?}");
        }
    }
    // An invalid response is not printed.
    let (addr, _lines) = fake::respond_to_lines(|_| Some("\u{1b}]0;owned\u{7}"));
    let outcome = run(&mut client(["get", "k", "--addr", &addr.to_string()]));
    assert!(!outcome.assert_fails(3).contains('\u{1b}'), "{:?}", outcome.errors);
}
