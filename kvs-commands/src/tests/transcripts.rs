//! Runs the files of `kvs-commands/transcripts`, as a single server and as a follower. With `KVS_REWRITE=1`, the test
//! writes the actual replies into the files; review them with `git diff`.
//! `kvs-server/tests/replication/transcripts.rs` runs them on three real members.
//!
//! | line | meaning |
//! |---|---|
//! | `## title` | begins with an empty store, at 2,000,000,000 s since 1970 |
//! | `# text` | a comment |
//! | `# Not on members: reason` | real members skip this section |
//! | `> command`, `other> command` | an inline command of the first or the second connection |
//! | `@ 1500 ms` | advances the clock, so real members skip this section |
//! | any other | a reply, or after `other:` or `first:` a message to that connection. `[..]` matches any text |

use std::fs;

use kvs_testing::resp::Frame;
use kvs_testing::transcript::{CONNECTIONS, command_of, files, fits, is_reply, line_of, sections};

use crate::testing::connection::{Connection, Route};
use crate::testing::fuzzing::check_session;
use crate::testing::host::Store;

/// Returns the transcript with the actual replies. An expected reply stays if it fits.
fn replay(text: &str, route: Route) -> String {
    let connect = |store| (CONNECTIONS.map(|_| Connection::new(&store, route)), store);
    let (mut connections, mut store) = connect(Store::new());
    let (mut lines, mut actual) = (text.lines().peekable(), Vec::new());
    while let Some(line) = lines.find(|line| !is_reply(line)) {
        actual.push(line.to_owned());
        if line.starts_with("## ") {
            (connections, store) = connect(Store::new());
        } else if let Some(time) = line.strip_prefix('@') {
            store.clock.advance_to(store.clock.now() + time.trim_end_matches("ms").trim().parse::<u64>().unwrap());
        } else if let Some((index, command)) = command_of(line) {
            for reply in send(&mut connections, index, command) {
                let expected = lines.next_if(|line| is_reply(line)).filter(|expected| fits(expected, &reply));
                actual.push(expected.map_or(reply, str::to_owned));
            }
        }
    }
    actual.join("\n") + "\n"
}

fn send(connections: &mut [Connection; 2], index: usize, command: &str) -> Vec<String> {
    let (accepted, mut reply, mut messages) = (connections[index].accept_line(command), Vec::new(), Vec::new());
    let note = match connections[index].reply(accepted, &mut reply).map(|wait| wait.timeout) {
        Some(None) => return vec!["(blocks)".to_owned()],
        Some(Some(timeout)) => format!("(blocks for {timeout:?}) "),
        None => String::new(),
    };
    connections[1 - index].write_messages(&mut messages);
    let messages = values(&messages).map(|message| format!("{}: {message}", CONNECTIONS[1 - index].0));
    values(&reply).map(|reply| format!("{note}{reply}")).chain(messages).collect()
}

fn values(mut bytes: &[u8]) -> impl Iterator<Item = String> {
    std::iter::from_fn(move || Frame::read(&mut bytes).map(|frame| line_of(&frame)))
}

#[test]
fn commands_reply_as_in_their_transcripts() {
    let mut differences = Vec::new();
    for (path, mut text) in files() {
        if std::env::var_os("KVS_REWRITE").is_some() {
            text = replay(&text, Route::Direct);
            // The other tests read the file meanwhile, so it is replaced in one step.
            let new = path.with_file_name("../transcript.new");
            fs::write(&new, &text).and_then(|()| fs::rename(&new, &path)).unwrap();
        }
        for route in [Route::Direct, Route::Forwarded] {
            let actual = replay(&text, route);
            let mut pairs = text.lines().chain(["(end)"]).zip(actual.lines().chain(["(end)"])).zip(1..);
            if let Some(((expected, actual), line)) = pairs.find(|((expected, actual), _)| expected != actual) {
                differences.push(format!("{}:{line}, {route:?}\n- {expected}\n+ {actual}", path.display()));
            }
        }
    }
    assert!(differences.is_empty(), "{}\nKVS_REWRITE=1 accepts the new replies", differences.join("\n"));
}

/// `tests/bin/fuzz` makes the same seeds for the target `resp`.
#[test]
fn the_commands_of_each_section_pass_the_checks_of_the_fuzzer() {
    let mut compared = 0;
    for section in sections() {
        let commands: Vec<_> = section.commands().map(|(_, command)| command).collect();
        compared += usize::from(check_session(format!("@{}\n", commands.join("\n")).as_bytes()));
    }
    assert!(compared > 40, "only {compared} sections were compared");
}
