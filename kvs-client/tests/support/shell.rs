//! `Shell` runs the commands of a guide in one shell, as its reader would.

use std::fs::{self, File};
use std::io::Write as _;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Stdio};

use rustix::process::{Pid, Signal, kill_process_group};

use super::checkout::Checkout;
use super::console::fits;
use super::poll;

/// The shell prints these lines after each block of commands, and after each command that fails.
const DONE: &str = "the commands have ended";
pub const FAILED: &str = "a command has failed";

/// A shell in a new checkout.
pub struct Shell {
    bash: Child,
    pub checkout: Checkout,
}

impl Shell {
    pub fn new(first_port: u16) -> Self {
        let checkout = Checkout::new();
        let mut bash = checkout.bash();
        bash.env("FIRST_PORT", first_port.to_string()).stdin(Stdio::piped()).process_group(0);
        let mut shell = Self { bash: bash.spawn().unwrap(), checkout };
        shell.run(&format!("trap : INT; trap 'echo {FAILED}' ERR"));
        shell
    }

    pub fn enter(&mut self, commands: &str) {
        let printed = self.checkout.path().join("printed");
        File::create(&printed).unwrap();
        writeln!(self.bash.stdin.as_mut().unwrap(), "{{ {commands}\necho {DONE}; }} </dev/null &>>{printed:?}")
            .unwrap();
    }

    pub fn printed(&self) -> String {
        fs::read_to_string(self.checkout.path().join("printed")).unwrap()
    }

    pub fn wait_for(&self, lines: &str) -> String {
        let printed = poll(|| Some(self.printed()).filter(|printed| has_lines(printed, lines)));
        printed.unwrap_or_else(|| panic!("want:\n{lines}\nfound:\n{}", self.printed()))
    }

    pub fn attempt(&mut self, commands: &str) -> String {
        self.enter(commands);
        self.wait_for(DONE)
    }

    pub fn run(&mut self, commands: &str) -> String {
        let printed = self.attempt(commands);
        assert!(!printed.contains(FAILED), "{commands}\n{printed}");
        printed
    }

    pub fn assert_prints(&mut self, commands: &str, lines: &str) {
        let printed = self.run(commands);
        assert!(has_lines(&printed, lines), "{commands}\nwant:\n{lines}\nfound:\n{printed}");
    }

    /// Presses Ctrl-C when the commands have printed these lines.
    pub fn interrupt(&mut self, commands: &str, lines: &str) {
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
pub fn has_lines(printed: &str, lines: &str) -> bool {
    let mut printed = printed.lines();
    lines.lines().all(|pattern| printed.any(|line| fits(pattern, line)))
}

/// Each block of commands in a guide, with the lines that it prints, and the text up to the next block.
pub fn steps(guide: &str) -> Vec<[&str; 3]> {
    let blocks = guide.split("```sh\n").skip(1).map(|step| {
        let (commands, text) = step.split_once("```").unwrap();
        [commands, text.split_once("```text\n").map_or("", |(_, rest)| rest.split_once("```").unwrap().0), text]
    });
    blocks.collect()
}
