//! Measures how long a client command takes against a local server, from process start to exit.
#![expect(clippy::unwrap_used, reason = "a panic fails the test and names the line")]

use crate::support;

use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use support::{Server, client, is_full, say};

/// The number of runs of each command.
const STARTS: usize = 50;
/// The limit for the median duration of a command. The test checks this limit only in a release build.
const LONGEST: Duration = Duration::from_millis(15);

/// Runs `command` repeatedly and returns the median duration.
fn median(command: &mut Command) -> Duration {
    command.stdout(Stdio::null());
    let mut times: Vec<Duration> = (0..STARTS)
        .map(|_| {
            let begin = Instant::now();
            assert!(command.status().unwrap().success());
            begin.elapsed()
        })
        .collect();
    times.sort_unstable();
    times[STARTS / 2]
}

#[test]
fn a_command_starts_quickly() {
    let directory = tempfile::tempdir().unwrap();
    let server = Server::start(&directory.path().join("data"));
    server.run(["set", "k", "v"]).assert_prints("");
    for (name, mut command) in [("--version", client(["--version"])), ("get", server.client(["get", "k"]))] {
        let median = median(&mut command);
        say(&format!("kvs-client {name}: a median of {median:.1?} over {STARTS} starts"));
        assert!(!is_full() || median <= LONGEST, "`kvs-client {name}` takes {median:?}, more than {LONGEST:?}");
    }
}
