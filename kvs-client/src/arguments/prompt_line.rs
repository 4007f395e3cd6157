//! Parses a line at the prompt, which is a command line without the program's name.
//!
//! Invariant: a quoted word is never a flag, even if it begins with a hyphen.

use std::any::TypeId;
use std::ffi::{OsStr, OsString};

use clap::builder::{OsStringValueParser, TypedValueParser as _};
use clap::{CommandFactory as _, Parser, Subcommand};

use super::connection::database;
use super::data::DataCommand;
use super::parser::{self, QUOTED, without_mark};
use crate::error::Error;
use crate::output::Output;

/// A line at the prompt: a command without the program's name.
#[derive(Debug, Parser)]
#[command(name = "", no_binary_name = true, disable_version_flag = true)]
#[command(about = "The commands of the prompt; `quit` or Ctrl-D exits")]
pub(crate) struct PromptLine {
    /// The output format of this command; by default the format that the prompt was started with
    #[arg(long, short, global = true, value_name = "FORMAT")]
    pub(crate) output: Option<Output>,
    #[command(subcommand)]
    pub(crate) command: PromptCommand,
}

/// The commands of the prompt.
#[derive(Debug, Subcommand)]
pub(crate) enum PromptCommand {
    #[command(flatten)]
    Data(DataCommand),
    /// Choose the database of the following commands
    Select {
        /// The database, 0 to 15
        #[arg(value_name = "NUMBER", value_parser = database, allow_negative_numbers = true)]
        database: u8,
    },
}

impl PromptLine {
    /// Whether the prompt has a command of its own with this name in lower case.
    pub(crate) fn has_command(name: &str) -> bool {
        name == "help" || Self::command().find_subcommand(name).is_some()
    }

    /// Parses the words of a line. The `bool` of a word is true if the word was quoted. A quoted word is never a flag.
    /// Returns `None` after printing the help.
    pub(crate) fn parse(words: impl IntoIterator<Item = (OsString, bool)>) -> Result<Option<Self>, Error> {
        let words = words.into_iter().map(|(word, is_quoted)| {
            let begins_with = |start: &str| word.as_encoded_bytes().starts_with(start.as_bytes());
            let is_marked = (is_quoted && begins_with("-")) || begins_with(QUOTED);
            if is_marked { [OsStr::new(QUOTED), &word].into_iter().collect() } else { word }
        });
        let accept_marks = |command: clap::Command| {
            command.mut_args(|argument| {
                // Strip the `QUOTED` mark only from keys and values. Numbers and times keep their own parsers.
                match argument.get_value_parser().type_id() == TypeId::of::<OsString>() {
                    true => argument.value_parser(OsStringValueParser::new().map(without_mark)),
                    false => argument,
                }
            })
        };
        let command = || Self::command().mut_subcommands(accept_marks);
        parser::parse(command, &words.collect::<Vec<_>>()).map_err(|error| match error {
            Error::Usage(line) => Error::Usage(line.replace(QUOTED, "")),
            error => error,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prompt_line_can_set_its_output_format() {
        PromptLine::command().debug_assert();
        for (line, format) in [
            ("get k", None),
            ("get k -o raw", Some(Output::Raw)),
            ("-ojson get k", Some(Output::Json)),
            ("set k -- -oraw", None),
        ] {
            let words = line.split_whitespace().map(|word| (word.into(), false));
            let parsed = PromptLine::parse(words).unwrap().unwrap();
            assert_eq!(parsed.output, format, "{line}");
        }
        let error = PromptLine::parse([("get".into(), false)]).unwrap_err().to_string();
        assert!(error.contains("usage: get "), "the program is not named: {error}");
    }

    #[test]
    fn a_quoted_value_of_a_flag_may_begin_with_a_hyphen() {
        for line in ["rm k --if-value", "set k v --if-value", "clear --prefix"] {
            let words = line.split_whitespace().map(|word| (word.into(), false)).chain([("-x".into(), true)]);
            let parsed = format!("{:?}", PromptLine::parse(words).unwrap().unwrap());
            assert!(parsed.contains(r#""-x""#), "{parsed}");
        }
    }
}
