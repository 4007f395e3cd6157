//! Tests every exit code that `--help` lists, each by making a typical user mistake.
#![expect(clippy::unwrap_used, reason = "a panic fails the test and names the line")]

use crate::support;

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::process::{Child, Command, Stdio};
use std::thread;

use rustix::process::{Pid, Signal, kill_process};
use support::{Server, client, fake, run, until};

/// Asserts a command's exit code, and that its standard error contains `words`.
fn check(code: i32, words: &str, command: &mut Command) {
    let outcome = run(command);
    assert_eq!(outcome.code, Some(code), "{outcome:?}");
    assert!(outcome.errors.contains(words), "{outcome:?}");
}

#[test]
fn a_backup_that_the_server_cancels_fails_at_the_third_attempt() {
    let cancelled = r#"{"error":{"code":"no_space","message":"enlarge the volume"}}"#;
    let directory = tempfile::tempdir().unwrap();
    let (addr, lines) =
        fake::respond_to_lines(move |line| Some(if line.contains("backup") { cancelled } else { r#"{"ok":"pong"}"# }));
    let outcome = run(client(["--addr", &addr.to_string(), "backup"]).arg(directory.path().join("monday")));
    assert!(outcome.code != Some(0) && outcome.errors.contains("enlarge the volume"), "{outcome:?}");
    assert_eq!(lines.try_iter().filter(|line| line.contains("backup")).count(), 3);
    assert_eq!(std::fs::read_dir(&directory).unwrap().count(), 0);
}

#[test]
fn every_exit_code_is_reached() {
    let help = run(&mut client(["--help"]));
    let listed = help.text().split_once("Exit codes:\n").unwrap().1;
    let listed: Vec<i32> = listed.lines().map_while(|line| line.split_whitespace().next()?.parse().ok()).collect();
    let directory = tempfile::tempdir().unwrap();
    let server = Server::start(&directory.path().join("data"));
    let unused = fake::unused_address().to_string();
    let refusal = |code: &str| {
        let line = format!("{{\"error\":{{\"code\":\"{code}\",\"message\":\"words\"}}}}");
        let line: &'static str = line.leak();
        fake::respond_to_lines(move |_| Some(line)).0.to_string()
    };
    let silent = fake::listen(|stream| {
        loop {
            let _stream = &stream;
            thread::park();
        }
    });

    check(0, "", &mut server.client(["get", "nobody"]));
    check(1, "Key not found", &mut server.client(["rm", "nobody"]));
    check(1, "", &mut server.client(["exists", "nobody"]));
    check(2, "'import'", &mut client(["imprt", "k"]));
    check(3, &unused, &mut client(["get", "k", "--addr", &unused]));
    check(4, "words", &mut client(["get", "k", "--addr", &refusal("unauthenticated")]));
    check(4, "words", &mut client(["get", "k", "--addr", &refusal("forbidden")]));
    check(5, " 1 s", &mut client(["get", "k", "--timeout", "1", "--addr", &silent.to_string()]));
    for code in ["no_space", "shutting_down", "poisoned", "internal", "unknown_verb", "of_a_newer_server"] {
        check(6, "words", &mut client(["set", "k", "v", "--addr", &refusal(code)]));
    }
    for code in ["too_large", "invalid_request", "corruption"] {
        check(7, "words", &mut client(["set", "k", "v", "--addr", &refusal(code)]));
    }
    let forgetful = fake::respond_to_lines(|line| {
        Some(if line.starts_with(r#"{"get""#) { r#"{"ok":"x"}"# } else { r#"{"ok":null}"# })
    });
    check(7, "`kvs-server verify`", &mut client(["check", "--addr", &forgetful.0.to_string()]));
    check(7, "/nonexistent", &mut client(["import", "/nonexistent", "--addr", &unused]));
    // A client that was built without Kubernetes support reports a different error, but also exits with 8.
    check(8, "kube", &mut client(["get", "k", "--store", "a/b", "--kubeconfig", "/nonexistent"]));
    let compacted = fake::respond_to_lines(|_| Some(r#"{"ok":{"compacted":true}}"#)).0.to_string();
    check(9, "scan", &mut client(["watch", "--after", "1", "--addr", &compacted]));
    assert_eq!(listed, [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 130], "--help lists an exit code that this test does not check");
}

#[test]
fn a_transaction_that_has_not_run_whole_exits_with_1() {
    let (server, _data_dir) = support::server();
    for (lines, words) in [
        ("MULTI\nSET k 1", "MULTI has no EXEC"),
        ("MULTI\nSET k 1\nquit", "MULTI has no EXEC"),
        ("WATCH k\nset k text\nMULTI\nDEL k\nEXEC", "a watched key has changed"),
        ("MULTI\nINCR k\nSET other 1\nEXEC", "1 of the 2 commands"),
    ] {
        let outcome = support::with_input(&server, &["repl"], lines.as_bytes());
        assert!(outcome.code == Some(1) && outcome.errors.contains(words), "{lines}: {outcome:?}");
    }
    check(1, "MULTI has no EXEC", &mut server.client(["redis", "MULTI"]));
    support::with_input(&server, &["repl"], b"MULTI\nEXEC\nMULTI\nDISCARD")
        .assert_prints("OK\n(empty array)\nOK\nOK\n");
}

#[test]
fn a_closed_pipe_is_a_success_only_for_a_command_that_just_prints() {
    let ((server, _data_dir), (other, _other_dir)) = (support::server(), support::server());
    server.succeed("batch set a 1 set b 2");
    let verify = format!("import --verify --from-redis {}", other.addr);
    for (line, code) in [("scan", 0), ("export", 7), ("exists nobody", 7), (&verify, 7), ("rm a b -o json", 7)] {
        let (_, closed) = std::io::pipe().unwrap();
        check(code, "", server.client(line.split(' ')).stdout(closed));
    }
}

/// Sends SIGINT to `child` as soon as `child` has installed a signal handler.
fn interrupt(child: &Child) {
    // The kernel lists a handler a moment before it works. The thread starts after that moment.
    until("the handler for Ctrl-C is installed", || {
        let mut threads = std::fs::read_dir(format!("/proc/{}/task", child.id())).unwrap().flatten();
        threads.find(|thread| std::fs::read(thread.path().join("comm")).is_ok_and(|name| name == b"signals\n"))
    });
    kill_process(Pid::from_child(child), Signal::INT).unwrap();
}

#[test]
fn an_interrupted_command_prints_a_message_and_exits_with_130() {
    let (sender, accepted) = std::sync::mpsc::channel();
    let addr = fake::listen(move |stream| sender.send(stream).unwrap());
    for arguments in [&["get", "k"][..], &["set", "k", "-"], &["repl"]] {
        let mut command = client(arguments);
        command.args(["--addr", &addr.to_string()]).stdin(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().unwrap();
        // Keep the connection open, so that the client waits for its response.
        let _stream = (arguments[0] == "get").then(|| until("the client has connected", || accepted.try_recv().ok()));
        interrupt(&child);
        let _input = child.stdin.take();
        let output = child.wait_with_output().unwrap();
        assert_eq!(output.status.code(), Some(130));
        assert_eq!(String::from_utf8(output.stderr).unwrap(), "kvs-client: interrupted\n");
    }
}

#[test]
fn an_interruption_skips_the_remaining_input_lines() {
    let (sender, accepted) = std::sync::mpsc::channel();
    let addr = fake::listen(move |stream| sender.send(stream).unwrap());
    let mut command = client(["repl", "--addr", &addr.to_string()]);
    let mut child = command.stdin(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    child.stdin.take().unwrap().write_all(b"rm first\nrm second\n").unwrap();
    let mut stream = BufReader::new(until("the client has connected", || accepted.try_recv().ok()));
    let mut sent = String::new();
    stream.read_line(&mut sent).unwrap();
    assert!(sent.contains("first"), "the first line is in progress: {sent}");
    interrupt(&child);
    let output = child.wait_with_output().unwrap();
    assert_eq!((output.status.code(), output.stderr.as_slice()), (Some(130), &b"kvs-client: interrupted\n"[..]));
    stream.read_to_string(&mut sent).unwrap();
    assert!(!sent.contains("second") && accepted.try_recv().is_err(), "{sent}");
}

/// An exit code shows that a handler ran. Without a handler, process 1 of a container would ignore the signal.
#[test]
fn signals_end_a_command_that_is_blocked_on_its_output() {
    let (server, _data_dir) = support::server();
    assert_eq!(support::with_input(&server, &["set", "k", "-"], &vec![b'v'; 1 << 20]).code, Some(0));
    for (signal, code) in [(Signal::TERM, 143), (Signal::INT, 130)] {
        let mut child = server.client(["get", "k"]).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
        child.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
        kill_process(Pid::from_child(&child), signal).unwrap();
        assert_eq!(until("the command ends", || child.try_wait().unwrap()).code(), Some(code));
    }
}

#[test]
fn sigterm_ends_the_prompt_and_restores_the_terminal() {
    let (server, _data_dir) = support::server();
    let mut terminal = support::terminal::Terminal::start(&mut server.client(["repl", "--history", ""]));
    terminal.wait_for("> ", 1);
    assert!(!terminal.echoes());
    terminal.signal(Signal::TERM);
    assert_eq!(terminal.wait().code(), Some(143));
    assert!(terminal.echoes());
}
