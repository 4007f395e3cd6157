//! Shared helpers: run the client and the server as processes, and wait with a deadline. The first use of the server
//! may run `cargo build` (see `server_program`).
#![allow(
    dead_code,
    clippy::unwrap_used,
    unreachable_pub,
    reason = "each test file uses only a part; a panic fails the test"
)]

pub mod certificates;
pub mod checkout;
pub mod cluster;
pub mod console;
pub mod fake;
pub mod proxy;
pub mod redis;
pub mod s3;
pub mod service;
pub mod shards;
pub mod shell;
pub mod terminal;

use std::ffi::OsStr;
use std::io::Write as _;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::OnceLock;
use std::time::Duration;

use kvs_testing::{Group, ServerProcess, clean_command, until_within};
pub use kvs_testing::{TIMEOUT, free_address, is_full, poll, tool, unmarked, until};

/// The exit code and output of a command.
#[derive(Debug, PartialEq, Eq)]
pub struct Outcome {
    pub code: Option<i32>,
    pub output: Vec<u8>,
    pub errors: String,
}

impl Outcome {
    /// The standard output as text.
    pub fn text(&self) -> &str {
        std::str::from_utf8(&self.output).unwrap()
    }

    /// Asserts that the command succeeded, printed `output`, and wrote nothing to standard error.
    #[track_caller]
    pub fn assert_prints(&self, output: &str) {
        assert_eq!((self.code, self.text(), self.errors.as_str()), (Some(0), output, ""));
    }

    /// Asserts that the command succeeded, printed `output`, and wrote one line with `words` to standard error.
    #[track_caller]
    pub fn assert_notes(&self, output: &str, words: &str) {
        assert_eq!((self.code, self.text(), self.errors.lines().count()), (Some(0), output, 1), "{}", self.errors);
        assert!(self.errors.contains(words), "want {words:?} in: {}", self.errors);
    }

    /// Asserts that the command exited with `code`, printed `output`, and wrote nothing to standard error.
    #[track_caller]
    pub fn assert_exits(&self, code: i32, output: &str) {
        assert_eq!((self.code, self.text(), self.errors.as_str()), (Some(code), output, ""));
    }

    /// Asserts that the command exited with `code` and printed only one line, to standard error. Returns that line.
    #[track_caller]
    pub fn assert_fails(&self, code: i32) -> &str {
        assert_eq!((self.code, self.text()), (Some(code), ""), "{}", self.errors);
        let line = self.errors.strip_suffix('\n').expect("standard error ends its line");
        assert!(!line.is_empty() && !line.contains('\n'), "one line: {line:?}");
        line
    }

    /// Like [`assert_fails`](Self::assert_fails), but also asserts that the error line contains all of `names`.
    #[track_caller]
    pub fn assert_fails_naming(&self, code: i32, names: &[&str]) {
        let line = self.assert_fails(code);
        assert!(names.iter().all(|name| line.contains(name)), "want {names:?} in: {line}");
    }

    /// Like [`assert_fails`](Self::assert_fails), for a command with `-o json`. Returns the `code` of the JSON error.
    #[track_caller]
    pub fn error_code(&self, exit: i32) -> String {
        let error: serde_json::Value = serde_json::from_str(self.assert_fails(exit)).unwrap();
        error["error"]["code"].as_str().unwrap().to_owned()
    }
}

/// Builds a `kvs-client` command with `arguments`.
pub fn client<A: AsRef<OsStr>>(arguments: impl IntoIterator<Item = A>) -> Command {
    let mut command = clean_command(env!("CARGO_BIN_EXE_kvs-client"));
    command.args(arguments);
    command
}

/// The client of the previous release, which `tests/bin/previous client` builds.
pub fn previous_client() -> Command {
    clean_command(
        std::env::var_os("KVS_CLIENT_PREVIOUS").expect("KVS_CLIENT_PREVIOUS is set; see tests/fixtures/previous"),
    )
}

/// Runs a command and waits for it to exit.
pub fn run(command: &mut Command) -> Outcome {
    let output = command.output().unwrap();
    let errors = String::from_utf8(output.stderr).unwrap();
    Outcome { code: output.status.code(), output: output.stdout, errors }
}

/// Runs a command against `server`, with `input` on standard input.
pub fn with_input(server: &Server, arguments: &[&str], input: &[u8]) -> Outcome {
    let mut command = server.client(arguments);
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    // Ignore the error: a command that fails early does not read its whole input.
    let _ = child.stdin.take().unwrap().write_all(input);
    let output = child.wait_with_output().unwrap();
    let errors = String::from_utf8(output.stderr).unwrap();
    Outcome { code: output.status.code(), output: output.stdout, errors }
}

/// Like [`until`], with long pauses. It is for checks that start a program, which would otherwise occupy a whole core.
#[track_caller]
pub fn until_slowly<T>(what: &str, check: impl FnMut() -> Option<T>) -> T {
    until_within(TIMEOUT, Duration::from_millis(100), what, check)
}

/// The directory of the built programs.
pub fn programs() -> &'static Path {
    server_program().parent().unwrap()
}

/// The path of the `kvs-server` binary, next to the client binary. Cargo does not build the server for these tests,
/// because the server belongs to another package. So this function builds it:
/// * always in a release build, so that the tests never measure an outdated binary;
/// * in a debug build only if the binary is missing, because the workspace build normally provides it.
fn server_program() -> &'static Path {
    static PROGRAM: OnceLock<PathBuf> = OnceLock::new();
    PROGRAM.get_or_init(|| {
        let program = Path::new(env!("CARGO_BIN_EXE_kvs-client")).with_file_name("kvs-server");
        let is_release = !cfg!(debug_assertions);
        if is_release || !program.is_file() {
            let mut build = Command::new(env!("CARGO"));
            build.args(["build", "--package", "kvs-server", "--bin", "kvs-server", "--target-dir"]);
            build.arg(program.parent().and_then(Path::parent).unwrap());
            if is_release {
                build.arg("--release");
            }
            let built = build.current_dir(env!("CARGO_MANIFEST_DIR")).status().unwrap();
            assert!(built.success(), "these tests need the server: cargo build -p kvs-server");
        }
        program
    })
}

/// Starts a server. Also returns a temporary directory, which holds the server's data and the test's files.
pub fn server() -> (Server, tempfile::TempDir) {
    let directory = tempfile::tempdir().unwrap();
    (Server::start_with(&directory.path().join("data"), &["--max-value-bytes", "5242880"]), directory)
}

/// A running `kvs-server`, killed when the test ends.
pub struct Server {
    pub process: ServerProcess,
    pub addr: SocketAddr,
}

impl Server {
    /// Starts a server on a free port, with its data in `directory`. Returns once the server is listening.
    pub fn start(directory: &Path) -> Self {
        Self::start_at(directory, "127.0.0.1:0")
    }

    /// Like [`start`](Self::start), but the server listens on `addr`.
    pub fn start_at(directory: &Path, addr: &str) -> Self {
        Self::start_with(directory, &["--addr", addr])
    }

    /// Like [`start`](Self::start), but passes `flags` to the server.
    pub fn start_with<A: AsRef<OsStr>>(directory: &Path, flags: &[A]) -> Self {
        let mut command = clean_command(server_program());
        if !flags.iter().any(|flag| flag.as_ref() == "--addr") {
            command.args(["--addr", "127.0.0.1:0"]);
        }
        command.args(flags).arg("--data-dir").arg(directory);
        let process = ServerProcess::spawn(&mut command);
        Self { addr: process.addr, process }
    }

    /// Like [`start`](Self::start), as a scratch store, which leaves held jobs and their index alone.
    pub fn start_scratch(directory: &Path) -> Self {
        let mut command = clean_command(server_program());
        command
            .env(kvs_objects::selection::VARIABLE, "{}")
            .args(["--addr", "127.0.0.1:0", "--data-dir"])
            .arg(directory);
        let process = ServerProcess::spawn(&mut command);
        Self { addr: process.addr, process }
    }

    /// Like [`start_with`](Self::start_with), for the member of `group` with this number.
    pub fn start_member(directory: &Path, group: &Group, number: usize, flags: &[&str]) -> Self {
        let mut all = group.flags(number);
        all.extend(flags.iter().map(ToString::to_string));
        Self::start_with(directory, &all)
    }

    /// Builds a `kvs-client` command with `arguments` that connects to this server.
    pub fn client<A: AsRef<OsStr>>(&self, arguments: impl IntoIterator<Item = A>) -> Command {
        let mut command = client(arguments);
        command.env("KVS_ADDR", self.addr.to_string());
        command
    }

    /// Runs `kvs-client` with these arguments against this server.
    pub fn run<A: AsRef<OsStr>>(&self, arguments: impl IntoIterator<Item = A>) -> Outcome {
        run(&mut self.client(arguments))
    }

    /// Runs a command line whose words have no spaces. Asserts that it succeeds, and returns its standard error.
    #[track_caller]
    pub fn succeed(&self, line: &str) -> String {
        let Outcome { code, errors, .. } = self.run(line.split(' '));
        assert_eq!(code, Some(0), "{line}: {errors}");
        errors
    }

    /// Runs a copy that must fail for exactly these `losses`, and succeed once they are accepted. Returns the standard
    /// error of the failure.
    #[track_caller]
    pub fn lose(&self, line: &str, losses: &str) -> String {
        let Outcome { code, errors, .. } = self.run(line.split(' '));
        assert!(code == Some(1) && errors.contains(&format!("--accept-loss {losses}\n")), "{line}: {code:?} {errors}");
        self.succeed(&format!("{line} --accept-loss {losses}"));
        errors
    }

    /// Like [`succeed`](Self::succeed), but returns standard output.
    #[track_caller]
    pub fn print(&self, line: &str) -> String {
        let outcome = self.run(line.split(' '));
        assert_eq!(outcome.code, Some(0), "{line}: {}", outcome.errors);
        outcome.text().to_owned()
    }

    /// Exports all keys, and returns the lines without their marks.
    #[track_caller]
    pub fn export(&self) -> String {
        unmarked(&self.print("export"))
    }

    /// Kills the server with SIGKILL.
    pub fn kill(self) {
        self.process.kill();
    }
}
