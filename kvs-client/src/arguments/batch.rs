//! Defines the words of `batch`, where `--file FILE` can stand in place of any value.

use std::ffi::OsString;

use clap::{ArgMatches, Args, FromArgMatches};

use crate::input::Argument;

/// The words and the files of a batch, in the order of the command line.
#[derive(Debug)]
pub(crate) struct BatchWords(pub(crate) Vec<Argument>);

/// The same arguments as clap parses them, in two lists.
#[derive(Args)]
struct Lists {
    /// `set KEY VALUE` and `rm KEY`, each VALUE as for `set`; by default, JSON lines from standard input, such as {"set":{"key":"k","value":"v"}} and {"rm":{"key":"k"}}
    #[arg(value_name = "CHANGE", allow_negative_numbers = true)]
    changes: Vec<OsString>,
    /// In place of a VALUE, read the value from this file; can be repeated
    #[arg(long, value_name = "FILE", env = "KVS_BATCH_FILE")]
    file: Vec<OsString>,
}

impl FromArgMatches for BatchWords {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let Lists { changes, file } = Lists::from_arg_matches(matches)?;
        let positions = |id| matches.indices_of(id).into_iter().flatten();
        let texts = positions("changes").zip(changes.into_iter().map(Argument::Text));
        let files = positions("file").zip(file.into_iter().map(Argument::File));

        let mut words = Vec::from_iter(texts.chain(files));
        words.sort_by_key(|(position, _)| *position);
        Ok(Self(words.into_iter().map(|(_, word)| word).collect()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

impl Args for BatchWords {
    fn augment_args(command: clap::Command) -> clap::Command {
        Lists::augment_args(command)
    }

    fn augment_args_for_update(command: clap::Command) -> clap::Command {
        Lists::augment_args_for_update(command)
    }
}
