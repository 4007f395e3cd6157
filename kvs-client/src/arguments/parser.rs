//! Parses command lines with clap, and turns clap's errors into messages of one line. Prints the help or the
//! version if the command line asks for it.
//!
//! Invariants: an error is one line that helps the user to correct the mistake. If a wrong value comes from an
//! environment variable, the error names that variable. If the command is missing or unknown, the error lists the valid
//! commands. No error quotes input that may be a secret, and the help shows no value of a variable.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStringExt as _;

use clap::Parser;
use clap::error::{ContextKind, ContextValue, ErrorKind};
use kvs_protocol::secrets::{shown, without_argument, without_value};

use crate::error::Error;

/// A mark before a word with a leading hyphen, so that clap does not parse the word as a flag. Unicode reserves this
/// character for internal use by programs. The prompt also marks a word that begins with this character, so removing one
/// mark restores the original word.
pub(super) const QUOTED: &str = "\u{fdd0}";

/// Removes one leading `QUOTED` mark from `word`.
pub(super) fn without_mark(word: OsString) -> OsString {
    match word.as_encoded_bytes().strip_prefix(QUOTED.as_bytes()) {
        Some(typed) => OsString::from_vec(typed.to_vec()),
        None => word,
    }
}

/// Marks the score `-inf` after `redis`, because clap does not take it for a negative number.
fn with_marked_infinity(words: &[OsString]) -> Vec<OsString> {
    let first = words.iter().position(|word| word == "redis").unwrap_or(words.len());
    let mark = |(index, word): (usize, &OsString)| match index > first + 1 && word.eq_ignore_ascii_case("-inf") {
        true => [OsStr::new(QUOTED), word].into_iter().collect(),
        false => word.clone(),
    };
    words.iter().enumerate().map(mark).collect()
}

/// Parses the arguments with the definition that `command` builds. Returns `None` after printing the help or the
/// version.
pub(super) fn parse<P: Parser>(command: impl Fn() -> clap::Command, words: &[OsString]) -> Result<Option<P>, Error> {
    let matches = match with_variables(command()).try_get_matches_from(words) {
        Err(error) if error.kind() == ErrorKind::UnknownArgument => {
            let marked = with_variables(command()).try_get_matches_from(with_marked_infinity(words));
            marked.ok().filter(|matches| matches.subcommand_name() == Some("redis")).ok_or(error)
        }
        matches => matches,
    };
    let error = match matches.and_then(|mut matches| P::from_arg_matches_mut(&mut matches)) {
        Ok(parsed) => return Ok(Some(parsed)),
        Err(error) => error,
    };
    if let Some(words) = with_lowercase_command(&error, words) {
        return parse(command, &words);
    }
    let mut command = command();
    let names = command_names(&command, words);
    let line = one_line(&without_secrets(&error));
    let line = match error.kind() {
        ErrorKind::DisplayHelp if command.get_name() == "kvs-client" && names_host(words, &names) => {
            "-h prints the help, and takes no value; name a server with --addr HOST:PORT".to_owned()
        }
        ErrorKind::UnknownArgument if command.get_name() == "kvs-client" && names_port(&error) => {
            "there is no flag -p; name a server with --addr HOST:PORT, and write `--` before a key or a value that \
             begins with a hyphen"
                .to_owned()
        }
        ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => match taken_for_help(words) {
            Some(word) => {
                let word = word.to_string_lossy();
                let word = shown(&word);
                format!("'{word}' looks like a flag; write `--` before a key or a value that begins with a hyphen")
            }
            None => return error.print().map(|()| None).map_err(Error::Output),
        },
        ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand | ErrorKind::MissingSubcommand => {
            format!("name a command: {names}")
        }
        // A user who types `put` needs the list of commands.
        ErrorKind::InvalidSubcommand if error.get(ContextKind::SuggestedSubcommand).is_none() => {
            format!("{}; the commands are {names}", line.split("; usage: ").next().unwrap_or_default())
        }
        _ => {
            // clap can format a flag only after `build`.
            command.build();
            with_variable(line, &error, &command, |name| std::env::var(name).ok())
        }
    };
    let has_redis = error.kind() == ErrorKind::InvalidSubcommand && names.contains("redis") && command.get_name() != "";
    let hint = if has_redis { "; `kvs-client redis COMMAND` runs a command of Redis" } else { "" };
    Err(Error::Usage(format!("{line}{hint} (see --help)")))
}

/// If clap refused a command that has capital letters, such as `SET`, returns the words with that command in lower case.
fn with_lowercase_command(error: &clap::Error, words: &[OsString]) -> Option<Vec<OsString>> {
    let Some(ContextValue::String(name)) = error.get(ContextKind::InvalidSubcommand) else { return None };
    let index = words.iter().position(|word| word == name.as_str())?;
    let mut changed = words.to_vec();
    changed[index].make_ascii_lowercase();
    (error.kind() == ErrorKind::InvalidSubcommand && changed != words).then_some(changed)
}

/// Finds an argument that clap mistook for `-h` or `-V`. For example, clap parses the value `-hello` as `-h` followed
/// by more flags. Without this check, `set` with such a value would print the help and exit with code 0.
fn taken_for_help(words: &[OsString]) -> Option<&OsString> {
    let mut flags = words.iter().take_while(|word| *word != "--");
    let is_flag = |word: &&OsString| ["-h", "-V", "--help", "--version"].iter().any(|flag| *word == flag);
    let has_flag_prefix =
        |word: &&OsString| [b"-h", b"-V"].iter().any(|flag| word.as_encoded_bytes().starts_with(*flag));
    // clap stops at the first argument that looks like the help or version flag, so only that argument matters.
    flags.find(|word| is_flag(word) || has_flag_prefix(word)).filter(|word| !is_flag(word))
}

/// Whether a word follows `-h`, as a host does in `redis-cli`. `-h get` asks for help, but `-h redis get KEY` names a
/// host. `commands` is the result of [`command_names`].
fn names_host(words: &[OsString], commands: &str) -> bool {
    let Some(index) = words.iter().take_while(|word| *word != "--").position(|word| word == "-h") else { return false };
    match &words[index + 1..] {
        [] => false,
        [last] if commands.split(", ").any(|name| last == name) => false,
        [next, ..] => !next.as_encoded_bytes().starts_with(b"-"),
    }
}

/// Whether the unknown flag is `-p`, which names the port in `redis-cli`.
fn names_port(error: &clap::Error) -> bool {
    matches!(error.get(ContextKind::InvalidArg), Some(ContextValue::String(flag)) if flag == "-p")
}

/// clap's message, without a refused word that may be a secret.
fn without_secrets(error: &clap::Error) -> String {
    let refused = match error.kind() {
        ErrorKind::UnknownArgument => ContextKind::InvalidArg,
        ErrorKind::InvalidSubcommand => ContextKind::InvalidSubcommand,
        _ => ContextKind::InvalidValue,
    };
    let message = error.render().to_string();
    let Some(ContextValue::String(word)) = error.get(refused) else { return message };
    without_argument(&message, word)
}

/// Makes clap ignore environment variables that are empty, because many scripts unset a variable by making it empty.
/// Also keeps the values of variables out of the help.
fn with_variables(command: clap::Command) -> clap::Command {
    let command = command.mut_args(|argument| {
        let value = argument.get_env().and_then(std::env::var_os);
        // An empty history file name is a valid value: it disables the history.
        let is_unset = value.is_some_and(|value| value.is_empty()) && argument.get_id() != "history";
        if is_unset { argument.env(None::<&str>) } else { argument.hide_env_values(true) }
    });
    command.mut_subcommands(with_variables)
}

/// Lists the valid commands at the level where a command is unknown or missing. For example, `put get` lists the
/// top-level commands, because `put` is unknown.
fn command_names(command: &clap::Command, words: &[OsString]) -> String {
    let innermost = words.iter().fold(command, |command, word| {
        command.find_subcommand(word).filter(|found| found.has_subcommands()).unwrap_or(command)
    });
    innermost.get_subcommands().map(clap::Command::get_name).collect::<Vec<_>>().join(", ")
}

/// clap's error message for an invalid value always names the flag. If the value came from an environment variable,
/// this function replaces the flag with the variable's name, and hides the value.
fn with_variable(
    line: String,
    error: &clap::Error,
    command: &clap::Command,
    variable: impl Fn(&OsStr) -> Option<String>,
) -> String {
    let Some(ContextValue::String(flag)) = error.get(ContextKind::InvalidArg) else { return line };
    let Some(ContextValue::String(value)) = error.get(ContextKind::InvalidValue) else { return line };
    let name = argument_of(command, flag).and_then(clap::Arg::get_env);
    match name.filter(|name| variable(name).as_ref() == Some(value)) {
        Some(name) => {
            without_value(&line, value).replace(&format!(" for '{flag}'"), &format!(" in {}", name.display()))
        }
        None => line,
    }
}

/// Finds the flag that clap prints as `flag`, in a command or its subcommands.
fn argument_of<'a>(command: &'a clap::Command, flag: &str) -> Option<&'a clap::Arg> {
    let own = command.get_arguments().find(|argument| argument.to_string() == flag);
    own.or_else(|| command.get_subcommands().find_map(|command| argument_of(command, flag)))
}

/// Joins the paragraphs of clap's error into one line. Omits the last paragraph, which points to the help.
fn one_line(rendered: &str) -> String {
    let text = rendered.strip_prefix("error: ").unwrap_or(rendered);
    let paragraphs = text.split("\n\n").map(|paragraph| paragraph.split_whitespace().collect::<Vec<_>>().join(" "));
    let kept = paragraphs.filter(|paragraph| !paragraph.is_empty() && !paragraph.starts_with("For more information"));
    kept.collect::<Vec<_>>().join("; ").replace("; Usage: ", "; usage: ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::arguments::tests::parse;
    use crate::arguments::{Arguments, Command, DataCommand, PromptLine};

    #[test]
    fn an_invalid_value_error_names_its_flag_or_environment_variable() {
        use clap::CommandFactory as _;
        let mut command = Arguments::command();
        command.build();
        for (line, flag, variable) in [
            ("--timeout x get k", "--timeout", "KVS_TIMEOUT"),
            ("get k --timeout=x", "--timeout", "KVS_TIMEOUT"),
            ("get k -ox", "--output", "KVS_OUTPUT"),
        ] {
            // clap reports an invalid flag and an invalid environment variable with the same error, so testing the flag
            // covers both.
            let error = Arguments::try_parse_from(["kvs-client"].into_iter().chain(line.split(' '))).unwrap_err();
            for (value, named, other) in
                [(None, flag, variable), (Some("5"), flag, variable), (Some("x"), variable, flag)]
            {
                let read = |name: &OsStr| value.filter(|_| name == variable).map(str::to_owned);
                let message = with_variable(one_line(&error.render().to_string()), &error, &command, read);
                assert!(message.contains(named) && !message.contains(other), "{message}");
                assert_eq!(message.contains("'x'"), named == flag, "{message}");
            }
        }
    }

    #[test]
    fn a_missing_command_error_lists_the_commands() {
        let error = parse("").expect_err("there is nothing to do").to_string();
        assert!(error.contains("set, get, rm, ") && !error.contains("Usage"), "{error}");
        let error = parse("kubectl").expect_err("there is nothing to do").to_string();
        assert!(error.contains("status, doctor, "), "{error}");
        let error = PromptLine::parse([("-oraw".into(), false)]).unwrap_err().to_string();
        assert!(error.contains("set, get, rm, "), "{error}");
    }

    #[test]
    fn an_unknown_command_error_lists_or_suggests_commands() {
        for (line, words) in
            [("put k", "set, get, rm, "), ("put get", "set, get, rm, "), ("kubectl put k", "status, doctor, ")]
        {
            let error = parse(line).expect_err(line).to_string();
            assert!(error.contains("'put'") && error.contains(words), "{error}");
        }
        let error = parse("imprt f").expect_err("nearly right").to_string();
        assert!(error.contains("'import'") && !error.contains("set, get"), "{error}");
    }

    #[test]
    fn every_usage_error_is_one_line() {
        let mistakes = [
            "",
            "set",
            "set key",
            "set key value more",
            "get",
            "get a b",
            "rm",
            "nonsense",
            "get key --nonsense",
            "get key --addr nonsense",
            "get key --addr",
            "get key --timeout 0",
            "import",
            "get key --store nonsense",
        ];
        for line in mistakes {
            let error = parse(line).expect_err(line).to_string();
            assert!(!error.contains('\n') && !error.starts_with("error") && error.len() > 20, "{line}: {error}");
        }
        let error = parse("get").unwrap_err().to_string();
        assert!(error.contains("kvs-client get <KEY>") && error.matches("--help").count() == 1, "{error}");
    }

    #[test]
    fn an_empty_history_file_name_is_accepted() {
        let words = ["kvs-client", "repl", "--history", ""].map(OsString::from);
        let Command::Repl { history } = Arguments::parse(words).unwrap().unwrap().command else { panic!("a prompt") };
        assert_eq!(history, Some(std::path::PathBuf::new()));
    }

    #[test]
    fn a_host_behind_the_help_flag_is_refused() {
        for line in ["-h db get k", "-h db", "-h redis get k", "get k -h 10.0.0.1 -p 4000", "-p 4000 -h db get k"] {
            let error = parse(line).expect_err(line).to_string();
            assert!(error.contains("--addr"), "{line}: {error}");
        }
        for line in ["-h", "get -h", "-h get", "-h -o json"] {
            assert!(parse(line).unwrap().is_none(), "{line}");
        }
    }

    #[test]
    fn a_value_that_starts_like_the_help_flag_does_not_print_help() {
        for line in ["set k -hello", "set -Very long", "batch set k -hello"] {
            let error = parse(line).expect_err(line).to_string();
            assert!(error.contains("`--`"), "{line}: {error}");
        }
        for line in ["set k -- -hello", "set -- k -hello"] {
            let Command::Data(DataCommand::Set { value, .. }) = parse(line).unwrap().unwrap().command else {
                panic!("a set")
            };
            assert_eq!(value.unwrap(), "-hello");
        }
    }
}
