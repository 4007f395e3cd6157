//! Implements `kvs-server config`, which checks a configuration file or prints the settings of a server.
//!
//! Invariant: the output of `print` is a valid configuration file.

use std::io::Write;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};

use super::result::{Verdict, print_error};
use crate::access::Credentials;
use crate::error::ServerError;
use crate::settings::Settings;
use crate::settings::arguments::Arguments;
use crate::settings::config::ConfigFile;
use crate::settings::fields::{FIELDS, flat};
use crate::settings::files::PipeCache;
use crate::tls;

/// The arguments of `kvs-server config`.
#[derive(Debug, Args)]
pub struct Config {
    #[command(subcommand)]
    what: What,
}

#[derive(Debug, Subcommand)]
enum What {
    /// Check a configuration file, and the certificates and tokens that it names
    ///
    /// Flags and environment variables are ignored. Exit code 0: the file is valid, 2: it is invalid.
    #[command(
        after_help = "Examples:\n  kvs-server config check kvs.yaml\n  kvs-server config check /etc/kvs/kvs.yaml && echo ready"
    )]
    Check {
        /// The configuration file
        file: PathBuf,
    },
    /// Print the effective settings, and where each value comes from
    #[command(
        after_help = "Examples:\n  kvs-server config print\n  kvs-server config print --config kvs.yaml --threads 4"
    )]
    Print {
        /// The arguments of the server.
        #[command(flatten)]
        arguments: Box<Arguments>,
    },
}

impl Config {
    /// Runs the command and writes the result to `out`.
    pub(super) fn run(self, out: &mut dyn Write) -> Result<Verdict, ServerError> {
        match self.what {
            What::Check { file } => {
                check(&file)?;
                writeln!(out, "{}: the configuration is valid", file.display()).map_err(print_error)?;
            }
            What::Print { arguments } => print(&arguments, out)?,
        }
        Ok(Verdict::Sound)
    }
}

/// Checks a configuration file and the files that it names, as the server does at its start.
fn check(path: &Path) -> Result<(), ServerError> {
    let file = ConfigFile::read(path, &PipeCache::default())?;
    let settings = Settings::from_config(file.config.clone()).map_err(|error| file.with_file_name(error))?;
    if let Some(files) = &settings.tls {
        tls::load_files(files)?;
    }
    if let Some(tokens) = &settings.auth_tokens {
        Credentials::read(tokens)?;
    }
    Ok(())
}

/// Prints the settings as a valid configuration file, with the source of each value in a comment.
fn print(arguments: &Arguments, out: &mut dyn Write) -> Result<(), ServerError> {
    let settings = flat(&arguments.settings()?.to_config());
    let in_file = flat(&arguments.read_file()?.config);
    let mut group = "";
    for field in FIELDS {
        let (its_group, name) = field.path.split_once('.').unwrap_or(("", field.path));
        let indent = if its_group.is_empty() { "" } else { "  " };
        let is_new_group = std::mem::replace(&mut group, its_group) != its_group && !its_group.is_empty();
        if is_new_group {
            writeln!(out, "{its_group}:").map_err(print_error)?;
        }
        let file = arguments.file().filter(|_| in_file.contains_key(field.path));
        let source = arguments.source(field).or_else(|| file.map(|path| format!("file {}", path.display())));
        let line = match settings.get(field.path) {
            Some(value) => format!("{indent}{name}: {value}  # {}", source.as_deref().unwrap_or("default")),
            None => format!("{indent}# {name}: {}", field.usual),
        };
        writeln!(out, "{line}").map_err(print_error)?;
    }
    Ok(())
}
