//! Parses the command line and the environment variables of this process into a `CommandLine`.
//!
//! Invariants: empty environment variables set nothing; an error message has one line, and quotes no secret.

mod manual;

use std::ffi::OsString;
use std::io;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{ArgMatches, Command, CommandFactory as _, FromArgMatches as _, Parser};

use kvs_protocol::secrets::{without_argument, without_value};
use kvs_protocol::version::long_version;

use crate::commands;
#[cfg(feature = "replication")]
use crate::commands::history::History;
use crate::settings::arguments::Arguments;

/// The server of Aryavarth KVS, a persistent key-value store
///
/// Without a command, the server starts. Most commands work on the data of a store that no server has open. SIGHUP
/// reloads the configuration, SIGTERM shuts the server down gracefully.
#[derive(Debug, Parser)]
#[command(name = "kvs-server", version = long_version(), max_term_width = 110, args_conflicts_with_subcommands = true)]
#[command(
    after_help = "Examples:\n  kvs-server --data-dir kvs\n  kvs-server --config kvs.yaml --admin-addr 127.0.0.1:9090"
)]
pub struct CommandLine {
    /// The command to run instead of the server.
    #[command(subcommand)]
    pub verb: Option<commands::Command>,

    /// The settings of the server.
    #[command(flatten)]
    pub arguments: Arguments,
}

impl CommandLine {
    /// Parses the arguments and environment variables of this process.
    ///
    /// # Errors
    /// Returns clap's error, which [`one_line`] can shorten. A request for help or the version is also an error.
    pub fn read() -> Result<Self, clap::Error> {
        Self::from_arg_matches_mut(&mut Self::matches()?).map_err(|error| error.format(&mut Self::command()))
    }

    /// Runs `man` or `completion`, or returns `None` if the arguments of this process ask for something else.
    pub fn print_manual() -> Option<io::Result<()>> {
        manual::run(Self::with_manual(), &Self::matches().ok()?, &mut io::stdout())
    }

    /// Runs `history`, or returns `None` if the arguments of this process ask for something else.
    #[cfg(feature = "replication")]
    pub fn print_history() -> Option<Result<commands::Verdict, crate::error::ServerError>> {
        let history = History::from_arg_matches(Self::matches().ok()?.subcommand_matches("history")?).ok()?;
        Some(history.run(&mut io::BufWriter::new(io::stdout().lock())))
    }

    fn with_manual() -> Command {
        let command = Self::command();
        #[cfg(feature = "replication")]
        let command = command.subcommand(History::command());
        command.subcommands(manual::commands())
    }

    fn matches() -> Result<ArgMatches, clap::Error> {
        // Subcommands ignore the environment variables of server settings, because `kvs-client` gives some of those
        // variables another meaning. For example, `KVS_ADDR` can be a host name for `kvs-client`.
        let for_commands = Self::with_manual().mut_args(|argument| argument.env(None::<&str>));
        match without_empty_variables(for_commands).try_get_matches() {
            Ok(matches) if matches.subcommand_name().is_some() => Ok(matches),
            _ => without_empty_variables(Self::with_manual()).try_get_matches(),
        }
    }
}

/// Makes the command ignore empty environment variables, because scripts often use `NAME=` to unset a variable.
fn without_empty_variables(command: Command) -> Command {
    let command = command.mut_args(|argument| {
        let value = argument.get_env().and_then(std::env::var_os);
        if value.is_some_and(|value| value.is_empty()) { argument.env(None::<&str>) } else { argument }
    });
    command.mut_subcommands(without_empty_variables)
}

/// Reduces clap's message to one line: the cause, a suggestion, and a pointer to the help. If an invalid value comes
/// from an environment variable, the line names the variable instead of the flag.
#[must_use]
pub fn one_line(error: &clap::Error, arguments: impl IntoIterator<Item = OsString>) -> String {
    let arguments = Vec::from_iter(arguments);
    let text = without_secrets(error, &arguments);
    let paragraphs = text.split("\n\n").map(|paragraph| paragraph.split_whitespace().collect::<Vec<_>>().join(" "));
    let message = paragraphs.enumerate().filter(|(place, paragraph)| *place == 0 || paragraph.starts_with("tip:"));
    let message = message.map(|(_, paragraph)| paragraph).collect::<Vec<_>>().join("; ");
    let message = message.strip_prefix("error: ").unwrap_or(&message);

    // The help of the program does not list the flags of its commands.
    let program = CommandLine::with_manual();
    match arguments.iter().take(2).find_map(|word| program.find_subcommand(word)) {
        Some(command) => format!("{message}; see kvs-server {} --help", command.get_name()),
        None => format!("{message}; see kvs-server --help"),
    }
}

/// clap's message, without the input that may be a secret. A value from an environment variable has that variable's name.
fn without_secrets(error: &clap::Error, arguments: &[OsString]) -> String {
    let context = |kind| if let Some(ContextValue::String(text)) = error.get(kind) { text.as_str() } else { "" };
    let argument = context(ContextKind::InvalidArg);
    let value = context(ContextKind::InvalidValue);
    let text = without_argument(&error.to_string(), context(ContextKind::InvalidSubcommand));

    match error.kind() {
        ErrorKind::UnknownArgument => without_argument(&text, argument),
        _ => match variable_of(argument, arguments) {
            Some(name) => without_value(&text, value).replace(&format!(" for '{argument}'"), &format!(" in {name}")),
            None => without_argument(&text, value),
        },
    }
}

/// The environment variable of the flag that clap prints as `argument`; `None` if the command line has that flag.
fn variable_of(argument: &str, arguments: &[OsString]) -> Option<String> {
    let flag = argument.split(' ').next()?.strip_prefix("--")?;
    let is_flag = |word: &str| word.strip_prefix("--").and_then(|word| word.split('=').next()) == Some(flag);
    let is_given = arguments.iter().any(|word| word.to_str().is_some_and(is_flag));
    (!is_given).then(|| format!("KVS_{}", flag.replace('-', "_").to_uppercase()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks the examples in the help of `command` and of all its subcommands. `path` lists the subcommand names that
    /// lead to `command`.
    fn check_examples(command: &Command, path: &[&str]) {
        let help = command.get_after_help().map(ToString::to_string).unwrap_or_default();
        let examples: Vec<&str> = help.strip_prefix("Examples:\n").unwrap_or_default().lines().collect();
        assert_eq!(examples.len(), 2, "`{}` needs two examples", command.get_name());
        for example in examples {
            // The shell handles redirections and further commands, so the program does not receive these words.
            let words: Vec<&str> =
                example.split_whitespace().take_while(|word| !matches!(*word, "<" | ">" | "|" | "&&")).collect();
            assert!(words[0] == "kvs-server" && words[1..].starts_with(path), "{example}: belongs to another command");
            if let Err(error) = CommandLine::with_manual().try_get_matches_from(words) {
                panic!("{example}: {error}");
            }
        }
        for subcommand in command.get_subcommands() {
            check_examples(subcommand, &[path, &[subcommand.get_name()]].concat());
        }
    }

    #[test]
    fn every_command_has_two_examples_that_parse() {
        check_examples(&CommandLine::with_manual(), &[]);
    }
}
