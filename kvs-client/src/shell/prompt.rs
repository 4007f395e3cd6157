//! `repl`: reads commands line by line and runs them over one connection. On a terminal, a separate thread runs the
//! line editor, which also reads and writes the history file.
//!
//! Invariants on a terminal: the async runtime keeps running while the user edits a line, because the runtime drives
//! the port forwarding. After an error, the prompt continues. Ctrl-C cancels the running command and discards the input
//! that was typed ahead, but does not end the prompt.
//!
//! `line` decides which lines are commands of Redis.
//!
//! After a refused `select`, no command runs until a `select` succeeds. Otherwise the next lines of a script would
//! change the wrong database.

mod completion;
mod editor;
mod line;
mod redis_help;
mod words;

use std::io::IsTerminal as _;
use std::ops::ControlFlow::{self, Break, Continue};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use clap::CommandFactory as _;
use kvs_protocol::Verb;
use serde_json::json;
use tokio::runtime::Handle;
use tokio::sync::Mutex;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::arguments::{DataCommand, PromptCommand, PromptLine};
use crate::connection::shards::Router;
use crate::error::Error;
use crate::escape;
use crate::input::{Input, Lines};
use crate::interrupt::{enter_prompt, interruptible};
use crate::output::{self, Output, print_error, print_info};
use crate::shell::command;

use completion::{Suggester, find_keys};
use editor::{Editor, Read};
use line::Word;
use redis_help::RedisHelp;

/// The commands that end the prompt.
const QUIT_COMMANDS: [&str; 2] = ["quit", "exit"];
/// The commands that may change the store, besides those of Redis.
const CHANGES: [&str; 8] = ["set", "rm", "del", "expire", "add", "clear", "batch", "redis"];
/// The end of the general help.
const REDIS_HELP: &str = "
Commands of Redis work too, such as SET k v EX 60.
A name above is Redis' command in upper case, or with arguments that only Redis takes.
`help HSET` describes one command, and `help @hash` a group: @string, @list, @set, @sorted-set, @stream, @generic and more.
";
/// How long the start of the prompt waits for the commands of Redis.
const HELP_TIMEOUT: Duration = Duration::from_secs(2);
/// How long to search the remaining input for commands that change the store. If the prompt stops because it can't
/// write a result, it must report that these commands were not run. The search needs a time limit, because the input
/// may pause or never end.
const LOOKAHEAD_TIMEOUT: Duration = Duration::from_secs(1);

/// Reads and runs lines until the input ends.
pub(crate) async fn run(mut session: Router, history: Option<PathBuf>, output: Output) -> Result<(), Error> {
    let is_terminal = std::io::stdin().is_terminal();
    let is_drawn = is_terminal && std::io::stdout().is_terminal();
    let mut prompt = Prompt { output, exit: None, is_drawn, has_database: true };
    if is_terminal {
        // Report an unreachable server at once, not with the first command.
        session.call(Verb::Ping).await?;
        enter_prompt().map_err(Error::Runtime)?;
        prompt.edit(session, history).await
    } else {
        prompt.read(session).await
    }
}

struct Prompt {
    output: Output,
    /// The exit code of the first line that failed.
    exit: Option<u8>,
    /// Whether the prompt and the results appear on the same terminal.
    is_drawn: bool,
    /// False if the last `select` was refused.
    has_database: bool,
}

impl Prompt {
    /// Reads lines from a terminal.
    async fn edit(&mut self, mut session: Router, history: Option<PathBuf>) -> Result<(), Error> {
        // Without them, the prompt still works, and only completes less.
        let redis = timeout(HELP_TIMEOUT, RedisHelp::fetch(&mut session)).await.ok().and_then(Result::ok);
        let name = escape::line(&session.target_name());
        output::write(&[format!("{name}: `help` lists the commands, Ctrl-D ends\n").as_bytes()])?;
        // The editor blocks, so it runs on another thread. It uses the session to complete keys.
        let session = Arc::new(Mutex::new(session));
        let (shared, runtime) = (Arc::clone(&session), Handle::current());
        let search = move |prefix| runtime.block_on(async { find_keys(&mut *shared.lock().await, prefix).await });
        let mut editor = Editor::new(Suggester::new(search, redis.unwrap_or_default()), history)?;
        loop {
            let prompt = prompt_text(&name, &*session.lock().await);
            let reading = spawn_blocking(move || (editor.read(&prompt), editor));
            let (read, returned) = reading.await.map_err(|error| Error::Runtime(error.into()))?;
            editor = returned;
            match read? {
                Read::Lines(lines) => match interruptible(self.lines(&lines, &mut *session.lock().await)).await {
                    Ok(Continue(())) => {}
                    Ok(Break(())) => return Ok(()),
                    Err(error @ Error::Interrupted) => {
                        self.fail(&error, self.output);
                        editor.discard_buffered_input()?;
                    }
                    Err(error) => return Err(error),
                },
                Read::NoText => self.fail(&no_text(", and the other pasted lines were not run"), self.output),
                Read::Cancelled => {}
                Read::End => return Ok(()),
            }
        }
    }

    /// Runs the lines that were typed or pasted together. Ctrl-C cancels all of them.
    async fn lines(&mut self, lines: &[String], session: &mut Router) -> Result<ControlFlow<()>, Error> {
        for line in lines {
            if self.line(line, session).await?.is_break() {
                return Ok(Break(()));
            }
        }
        Ok(Continue(()))
    }

    /// Reads lines from a pipe or a file.
    async fn read(&mut self, mut session: Router) -> Result<(), Error> {
        let mut lines = Input::Available.lines().await?;
        while let Some((number, line)) = lines.next().await? {
            let Some(line) = text_of(&line) else {
                self.fail(&no_text(""), self.output);
                continue;
            };
            let error = match self.line(line, &mut session).await {
                Ok(Continue(())) => continue,
                Ok(Break(())) => break,
                Err(error) => error,
            };
            // The remaining lines are skipped. A closed output pipe counts as an error only if a skipped line would
            // have changed the store.
            if timeout(LOOKAHEAD_TIMEOUT, has_change(&mut lines)).await.unwrap_or(false) {
                self.fail(&Error::Data(format!("{error}; the lines from {} on were not run", number + 1)), self.output);
            } else if !error.is_closed_pipe() {
                self.fail(&error, self.output);
            }
            break;
        }
        if let Err(error) = command::check_no_transaction(&session) {
            self.fail(&error, self.output);
        }
        self.exit.map_or(Ok(()), |exit| Err(Error::Reported(exit)))
    }

    /// Runs one line, and returns `Break` if it ends the prompt. If the command fails, its error is printed. `Err`
    /// means that the output could not be written.
    async fn line(&mut self, line: &str, session: &mut Router) -> Result<ControlFlow<()>, Error> {
        let words = words::split(line).map_err(Error::Usage);
        let typed = words.as_deref().ok().and_then(line::command).map(|(position, name)| (position, name.to_owned()));
        let (position, typed) = typed.unwrap_or_else(|| (0, line.split_whitespace().next().unwrap_or_default().into()));
        let (name, is_in_transaction) = (typed.to_ascii_lowercase(), session.is_in_transaction());
        let parsed = match words {
            Ok(words) if words.is_empty() => Ok(None),
            Ok(words) if is_quit(&words) => return Ok(Break(())),
            Ok(words) if name == "help" => help(words, position, session).await.map(|()| None),
            Ok(words) => {
                words::notice(&words).inspect(|notice| print_info(notice));
                let is_of_redis = line::is_of_redis(&typed, is_in_transaction)
                    || line::has_form_of_redis(&name, &words[position + 1..]);
                if line::command(&words).is_some() && is_of_redis {
                    PromptLine::parse(line::for_redis(words, position))
                } else {
                    let is_cursor = typed == "scan" && words.get(position + 1).is_some_and(|(word, _)| word == "0");
                    let blocks = typed == "watch" && self.is_drawn;
                    let parsed = PromptLine::parse(words);
                    if line::is_shared(&typed) && (parsed.is_err() || is_cursor || blocks) {
                        let redis = typed.to_uppercase();
                        print_info(&format!("`{typed}` is the prompt's own command; for that of Redis, type {redis}"));
                    }
                    parsed
                }
            }
            Err(error) => Err(error),
        };
        let parsed = parsed.inspect_err(|error| self.fail(error, self.output));
        if parsed.is_err() && name == "select" {
            self.has_database = false;
        }
        let Ok(Some(PromptLine { output, command })) = parsed else { return Ok(Continue(())) };
        let output = output.unwrap_or(self.output);
        let command = match command {
            PromptCommand::Data(command) if self.has_database => command,
            PromptCommand::Data(_) => {
                self.fail(&Error::Usage("the last `select` failed; select a database first".into()), output);
                return Ok(Continue(()));
            }
            PromptCommand::Select { database } => {
                (session.database, self.has_database) = (database, true);
                return output.done(&json!({ "db": database })).map(Continue);
            }
        };
        // Raw output has no final newline. Add one on a terminal, because the editor would otherwise erase the last
        // line of the output.
        let is_raw = output == Output::Raw
            && matches!(
                command,
                DataCommand::Get { .. } | DataCommand::Scan(_) | DataCommand::Keys(_) | DataCommand::Redis { .. }
            );
        match command::run(command, session, Input::Prompt, output).await {
            Ok(()) if is_raw && self.is_drawn => output::write(&[b"\n"])?,
            Ok(()) => {}
            Err(error @ Error::Output(_)) => return Err(error),
            // After a semicolon, the server names the alternative to a command that it lacks.
            Err(Error::Data(text)) if text.contains("ERR unknown command") && !text.contains("; ") => {
                let is_for_server = is_in_transaction || PromptLine::has_command(&name);
                let error = if is_for_server { Error::Data(text) } else { unknown_command(&typed, session).await };
                self.fail(&error, output);
            }
            Err(error) => self.fail(&error, output),
        }
        Ok(Continue(()))
    }

    fn fail(&mut self, error: &Error, output: Output) {
        print_error(error, output);
        self.exit.get_or_insert(error.exit_code());
    }
}

/// The text before the cursor, which shows the database and an open transaction.
fn prompt_text(name: &str, session: &Router) -> String {
    let database = if session.database == 0 { String::new() } else { format!("[{}]", session.database) };
    format!("{name}{database}{}> ", if session.is_in_transaction() { "(TX)" } else { "" })
}

/// The error for a name that neither the prompt nor the server has. It suggests the closest name of both.
async fn unknown_command(typed: &str, session: &mut Router) -> Error {
    let (own, redis) = (PromptLine::command(), RedisHelp::fetch(session).await.unwrap_or_default());
    let names = own.get_subcommands().map(clap::Command::get_name).chain(redis.names().map(String::as_str));
    let distances = names.map(|name| (strsim::osa_distance(&name.to_lowercase(), &typed.to_lowercase()), name));
    let advice = match distances.min_by_key(|(distance, _)| *distance) {
        Some((distance, name)) if distance <= (typed.len() / 3).min(2) => format!("did you mean {name}?"),
        _ => "`help` lists the commands".to_owned(),
    };
    Error::Usage(format!("unknown command '{typed}'; {advice}"))
}

/// Prints the help that `words` ask for. `position` is that of the word `help`.
async fn help(words: Vec<Word>, position: usize, session: &mut Router) -> Result<(), Error> {
    let topic: Vec<_> = words[position + 1..].iter().map(|(word, _)| word.to_string_lossy()).collect();
    let Some(first) = topic.first() else {
        return PromptLine::parse(words).and_then(|_| output::write(&[REDIS_HELP.as_bytes()]));
    };
    if line::is_of_redis(first, false)
        && let Some(text) = RedisHelp::fetch(session).await?.describe(&topic.join(" "))
    {
        return output::write(&[text.as_bytes()]);
    }
    PromptLine::parse(words).map(drop)
}

/// A line as text, without its line ending; `None` if the line is not UTF-8.
fn text_of(line: &[u8]) -> Option<&str> {
    std::str::from_utf8(line).ok().map(|text| text.lines().next().unwrap_or_default())
}

/// The error for a line that is not UTF-8. `others` is added to the message to say what happened to the other pasted
/// lines.
fn no_text(others: &str) -> Error {
    Error::Usage(format!("the line is not UTF-8{others}; write each invalid byte as \\xNN within double quotes"))
}

/// Whether a line ends the prompt.
fn is_quit(words: &[Word]) -> bool {
    matches!(words, [(word, _)] if QUIT_COMMANDS.iter().any(|last| word.eq_ignore_ascii_case(last)))
}

/// Whether one of the remaining lines may change the store.
async fn has_change(lines: &mut Lines) -> bool {
    while let Ok(Some((_, line))) = lines.next().await {
        let words = words::split(text_of(&line).unwrap_or_default()).unwrap_or_default();
        if is_quit(&words) {
            return false;
        }
        let name = line::command(&words).map(|(_, name)| name.to_ascii_lowercase());
        if name.is_some_and(|name| CHANGES.contains(&name.as_str()) || !PromptLine::has_command(&name)) {
            return true;
        }
    }
    false
}
