//! `Editor`: reads lines that a user types or pastes on the terminal, with completion. Loads and saves the history
//! file.

use std::io::{self, ErrorKind};
use std::path::PathBuf;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::termios::{OptionalActions, QueueSelector, tcflush, tcgetattr, tcsetattr};
use rustyline::config::Configurer as _;
use rustyline::error::ReadlineError;
use rustyline::history::DefaultHistory;
use rustyline::{CompletionType, Config};

use super::completion::Suggester;
use super::{line, words};
use crate::error::Error;
use crate::output::print_info;
use crate::transfer::files::parent_of;

/// The maximum number of lines in the history.
const MAX_HISTORY_LINES: usize = 1_000;
/// A paste counts as complete when no input arrives for this long. The delay is longer than the gaps between packets on
/// a slow connection, but too short for users to notice.
const SILENCE: Timespec = Timespec { tv_sec: 0, tv_nsec: 100_000_000 };

/// The result of reading.
pub(super) enum Read {
    /// One line, or several that were pasted.
    Lines(Vec<String>),
    /// The input is not UTF-8: the line is discarded, with everything that was pasted with it.
    NoText,
    /// Ctrl-C: the line is discarded.
    Cancelled,
    /// Ctrl-D on an empty line.
    End,
}

/// Reads lines from the terminal.
pub(super) struct Editor {
    lines: rustyline::Editor<Suggester, DefaultHistory>,
    history: Option<PathBuf>,
}

impl Editor {
    /// Creates an editor that loads its history from a file and saves it there.
    pub(super) fn new(suggestions: Suggester, history: Option<PathBuf>) -> Result<Self, Error> {
        // A line that begins with a space is not saved, so that users can keep secrets out of the history.
        let config = Config::builder().history_ignore_space(true).completion_type(CompletionType::List);
        let config = config.max_history_size(MAX_HISTORY_LINES).and_then(|config| config.history_ignore_dups(true));
        let config = config.map_err(|error| terminal(&error))?.build();
        let mut lines = rustyline::Editor::with_config(config).map_err(|error| terminal(&error))?;
        lines.set_helper(Some(suggestions));
        let mut this = Self { lines, history };
        this.load();
        Ok(this)
    }

    /// Waits for a line.
    pub(super) fn read(&mut self, prompt: &str) -> Result<Read, Error> {
        match self.lines.readline(prompt) {
            Ok(text) => {
                let lines: Vec<String> = words::lines(&text).into_iter().map(str::to_owned).collect();
                self.save(&lines);
                Ok(Read::Lines(lines))
            }
            Err(ReadlineError::Interrupted) => Ok(Read::Cancelled),
            Err(ReadlineError::Eof) => Ok(Read::End),
            Err(ReadlineError::Io(error)) if error.kind() == ErrorKind::InvalidData => {
                // The editor has already discarded its own buffer.
                discard_pending_input().map_err(Error::Runtime)?;
                Ok(Read::NoText)
            }
            Err(error) => Err(terminal(&error)),
        }
    }

    /// Discards the input that the editor has buffered after the last line. The buffer can't be cleared, so the editor
    /// is recreated.
    pub(super) fn discard_buffered_input(&mut self) -> Result<(), Error> {
        let config = self.lines.config_mut().clone();
        let history = std::mem::take(self.lines.history_mut());
        let mut lines = rustyline::Editor::with_history(config, history).map_err(|error| terminal(&error))?;
        lines.set_helper(self.lines.helper().cloned());
        self.lines = lines;
        Ok(())
    }

    fn load(&mut self) {
        let Some(file) = &self.history else { return };
        // If this fails, saving the first line will report the error.
        let _ = std::fs::create_dir_all(parent_of(file));
        if file.exists()
            && let Err(error) = self.lines.load_history(file)
        {
            print_info(&format!("cannot read the history {}: {error}", file.display()));
        }
    }

    /// Saves the new lines. If this fails, the error is reported once and the history file is not written again.
    fn save(&mut self, lines: &[String]) {
        for line in lines.iter().filter(|line| !line::may_have_secret(line)) {
            // Add each line separately, so that the editor can leave out each line that begins with a space. Adding to
            // the in-memory history can't fail.
            let _ = self.lines.add_history_entry(line.as_str());
        }
        if let Some(file) = &self.history
            && let Err(error) = self.lines.append_history(file)
        {
            print_info(&format!("cannot save the history in {}: {error}", file.display()));
            self.history = None;
        }
    }
}

/// Reads and discards the terminal's input, until the input pauses for `SILENCE`.
fn discard_pending_input() -> io::Result<()> {
    let terminal = io::stdin();
    let mode = tcgetattr(&terminal)?;
    // In raw mode, the input is not echoed, has no special characters, and is available before its newline.
    let mut raw = mode.clone();
    raw.make_raw();
    tcsetattr(&terminal, OptionalActions::Flush, &raw)?;
    while let Ok(1..) = poll(&mut [PollFd::new(&terminal, PollFlags::IN)], Some(&SILENCE)) {
        tcflush(&terminal, QueueSelector::IFlush)?;
    }
    Ok(tcsetattr(&terminal, OptionalActions::Flush, &mode)?)
}

fn terminal(error: &ReadlineError) -> Error {
    Error::Runtime(io::Error::other(format!("the terminal: {error}")))
}
