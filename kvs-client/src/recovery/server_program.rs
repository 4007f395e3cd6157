//! Finds `kvs-server`, which reads old data for the client. Only the server can decode a store and its log.

use std::io;
use std::process::Stdio;

use tokio::process::Command;

use crate::error::Error;

pub(super) const SERVER: &str = "kvs-server";

/// A command of the server beside this program, or else of that in `PATH`.
pub(super) fn command() -> Command {
    let beside = std::env::current_exe().ok().map(|own| own.with_file_name(SERVER)).filter(|path| path.is_file());
    let mut command = Command::new(beside.unwrap_or_else(|| SERVER.into()));
    // Ctrl-C must reach only the client, which cleans up.
    command.stdin(Stdio::null()).process_group(0);
    command
}

pub(super) fn cannot_run(error: &io::Error) -> Error {
    Error::Data(format!("cannot run {SERVER}, which reads the old data: {error}; install it beside this program"))
}

/// The text of a line of the server's log, if that line reports the progress of long work.
pub(crate) fn progress_in(line: &str) -> Option<String> {
    let Ok(fields) = serde_json::from_str::<serde_json::Value>(line) else {
        return line.split_once(" INFO progress: ").map(|(_, progress)| progress.trim_end().to_owned());
    };
    fields["message"].as_str().filter(|_| fields["target"] == "progress").map(str::to_owned)
}
