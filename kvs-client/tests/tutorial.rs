//! Runs the commands of docs/tutorial.md word for word, in one shell, and then the mistakes of a new user.
//!
//! The programs are those of the test build. Celery is the one of `scripts/tools test`, so that the test needs no
//! network. With `KVS_TUTORIAL_INSTALLS=1`, it is installed as the page says.
#![expect(clippy::unwrap_used, reason = "a panic fails the test and names the line")]

use std::fs::{self, File};
use std::io::Write as _;
use std::net::TcpListener;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process_group};

use crate::support::checkout::Checkout;
use crate::support::console::fits;
use crate::support::poll;

const TUTORIAL: &str = include_str!("../../docs/tutorial.md");
const START: &str = "make run MEMBERS=3";
/// The shell prints these lines after each block of commands, and after each command that fails.
const DONE: &str = "the commands have ended";
const FAILED: &str = "a command has failed";
const LINK_CELERY: &str =
    r#"ln -s "${KVS_TOOLS:-${XDG_CACHE_HOME:-$HOME/.cache}/aryavarth-kvs/tools}/clients/python" playground/python"#;

/// A shell in a new checkout.
struct Shell {
    bash: Child,
    checkout: Checkout,
}

impl Shell {
    fn new(first_port: u16) -> Self {
        let checkout = Checkout::new();
        let mut bash = checkout.bash();
        bash.env("FIRST_PORT", first_port.to_string()).stdin(Stdio::piped()).process_group(0);
        let mut shell = Self { bash: bash.spawn().unwrap(), checkout };
        shell.run(&format!("trap : INT; trap 'echo {FAILED}' ERR"));
        shell
    }

    fn enter(&mut self, commands: &str) {
        File::create(self.checkout.path().join("printed")).unwrap();
        writeln!(self.bash.stdin.as_mut().unwrap(), "{{ {commands}\necho {DONE}; }} </dev/null &>>printed").unwrap();
    }

    fn printed(&self) -> String {
        fs::read_to_string(self.checkout.path().join("printed")).unwrap()
    }

    fn wait_for(&self, lines: &str) -> String {
        let printed = poll(|| Some(self.printed()).filter(|printed| has_lines(printed, lines)));
        printed.unwrap_or_else(|| panic!("want:\n{lines}\nfound:\n{}", self.printed()))
    }

    fn attempt(&mut self, commands: &str) -> String {
        self.enter(commands);
        self.wait_for(DONE)
    }

    fn run(&mut self, commands: &str) -> String {
        let printed = self.attempt(commands);
        assert!(!printed.contains(FAILED), "{commands}\n{printed}");
        printed
    }

    fn assert_prints(&mut self, commands: &str, lines: &str) {
        let printed = self.run(commands);
        assert!(has_lines(&printed, lines), "{commands}\nwant:\n{lines}\nfound:\n{printed}");
    }

    /// Presses Ctrl-C when the commands have printed these lines.
    fn interrupt(&mut self, commands: &str, lines: &str) {
        self.enter(commands);
        self.wait_for(lines);
        kill_process_group(Pid::from_child(&self.bash), Signal::INT).unwrap();
        self.wait_for(DONE);
    }
}

impl Drop for Shell {
    fn drop(&mut self) {
        let _ = kill_process_group(Pid::from_child(&self.bash), Signal::KILL);
        let _ = self.bash.wait();
    }
}

/// Whether the output has these lines in this order, among others.
fn has_lines(printed: &str, lines: &str) -> bool {
    let mut printed = printed.lines();
    lines.lines().all(|pattern| printed.any(|line| fits(pattern, line)))
}

/// A port from `lowest` on. Each test has its own range, below the ports of `free_address`.
fn first_port(lowest: u16) -> u16 {
    lowest + 25 * fastrand::u16(..60)
}

#[test]
#[ignore = "needs Celery"]
fn the_commands_of_the_tutorial_work() {
    let mut shell = Shell::new(first_port(16_000));
    let steps: Vec<&str> = TUTORIAL.split("```sh\n").skip(1).collect();
    assert!(steps.len() > 10, "{steps:?}");
    for step in steps {
        let (commands, text) = step.split_once("```").unwrap();
        let lines = text.split_once("```text\n").map_or("", |(_, rest)| rest.split_once("```").unwrap().0);
        if commands.contains("pip install") {
            // pip needs the caller's environment, for a proxy or a mirror.
            let commands = if std::env::var_os("KVS_TUTORIAL_INSTALLS").is_some() { commands } else { LINK_CELERY };
            let status = Command::new("bash").args(["-ec", commands]).current_dir(shell.checkout.path()).status();
            assert!(status.unwrap().success(), "{commands}");
        } else if text.contains("Press Ctrl-C") {
            shell.interrupt(commands, lines);
        } else if commands.contains("kvs-client status") || commands.contains("kvs-client history") {
            // These commands change nothing, and report an event a moment after it.
            let seen = poll(|| has_lines(&shell.attempt(commands), lines).then_some(()));
            assert!(seen.is_some(), "{commands}\nwant:\n{lines}\nfound:\n{}", shell.printed());
        } else {
            shell.assert_prints(commands, lines);
        }
    }
}

#[test]
#[ignore = "needs much time; make test-all runs it"]
fn three_members_start_after_the_mistakes_of_a_new_user() {
    let taken = poll(|| TcpListener::bind(("127.0.0.1", first_port(18_000))).ok()).unwrap();
    let mut shell = Shell::new(taken.local_addr().unwrap().port());
    shell.interrupt(START, "start the members ...");
    let printed = shell.run(&format!("{START}; source playground/env; kvs-client set greeting mine"));
    let page = printed.split_once("status page: http://").unwrap().1.split('/').next().unwrap();
    assert_eq!(kvs_testing::http_get(page.parse().unwrap(), "/").0, 200);
    let pids = shell.run("cat playground/*.pid");
    shell.assert_prints(&format!("{START}; cat playground/*.pid"), &pids);

    // After a reboot, other programs may have a port and the former process ids.
    shell.run("make stop; for name in $(cat playground/ports) archive; do echo $$ >playground/$name.pid; done");
    let other = TcpListener::bind(page).unwrap();
    let printed = shell.attempt(START);
    assert!(printed.contains(FAILED) && printed.contains(page) && printed.contains("a port is in use"), "{printed}");
    drop(other);
    // A process that another test starts holds a copy of the socket for a moment.
    poll(|| std::net::TcpStream::connect(page).err()).unwrap();
    shell.assert_prints(START, "[..]greeting is \"mine\"[..]");

    shell.assert_prints(&format!("mv playground deleted; {START}"), "[..]greeting is \"hello\"[..]");
    shell.assert_prints("make stop; make stop", "[..]programs: 4 [..]\n[..]programs: 0 [..]");
}
