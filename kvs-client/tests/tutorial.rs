//! Runs the commands of docs/tutorial.md word for word, in one shell, and then the mistakes of a new user.
//!
//! The programs are those of the test build. Celery is the one of `scripts/tools test`, so that the test needs no
//! network. With `KVS_TUTORIAL_INSTALLS=1`, it is installed as the page says.

use std::net::TcpListener;
use std::process::Command;

use crate::support::poll;
use crate::support::shell::{FAILED, Shell, has_lines, steps};

const TUTORIAL: &str = include_str!("../../docs/tutorial.md");
const START: &str = "make run MEMBERS=3";
const LINK_CELERY: &str =
    r#"ln -s "${KVS_TOOLS:-${XDG_CACHE_HOME:-$HOME/.cache}/aryavarth-kvs/tools}/clients/python" playground/python"#;

/// A port from `lowest` on. Each test has its own range, below the ports of `free_address`.
fn first_port(lowest: u16) -> u16 {
    lowest + 25 * fastrand::u16(..60)
}

#[test]
#[ignore = "needs Celery"]
fn the_commands_of_the_tutorial_work() {
    let mut shell = Shell::new(first_port(16_000));
    let steps = steps(TUTORIAL);
    assert!(steps.len() > 10, "{steps:?}");
    for [commands, lines, text] in steps {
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
