//! Implements `kvs-server config`, which checks a configuration file or prints the settings of a server.
//!
//! Invariant: the output of `print` is a valid configuration file.

use std::io::Write;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use kvs_protocol::secrets::{file_name, is_file_name};

use super::result::{Verdict, succeed};
use crate::access::Credentials;
use crate::error::ServerError;
use crate::settings::arguments::Arguments;
use crate::settings::fields::{FIELDS, Field, flat};
use crate::tls;

/// The arguments of `kvs-server config`.
#[derive(Debug, Args)]
// Without a subcommand, clap must return a short error instead of the whole help.
#[command(arg_required_else_help = false)]
pub struct Config {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Check a configuration file, and the certificates, tokens and secrets that it names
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
        match self.command {
            Command::Check { file } => check(&file, out),
            Command::Print { arguments } => print(&arguments, out),
        }
    }
}

/// Checks a configuration file and the files that it names, as the server does at its start.
fn check(file: &Path, out: &mut dyn Write) -> Result<Verdict, ServerError> {
    let settings = Arguments::of_file(file.to_owned()).settings()?;
    settings.tls.as_ref().map(tls::check_files).transpose()?;
    settings.auth_tokens.as_deref().map(Credentials::read).transpose()?;
    #[cfg(feature = "replication")]
    if let Some(replication) = &settings.replication {
        crate::shards::for_replication(settings.shards.as_ref(), &replication.secrets()?)?;
    }
    succeed(out, &format!("{}: the configuration is valid", file.display()))
}

/// Prints the settings as a valid configuration file, with the source of each value in a comment.
fn print(arguments: &Arguments, out: &mut dyn Write) -> Result<Verdict, ServerError> {
    arguments.check_variables()?;
    let settings = flat(&arguments.settings()?.to_config());
    let in_file = flat(&arguments.read_file()?);
    let (mut lines, mut last_group) = (Vec::new(), "");
    for field in FIELDS {
        let (group, name) = field.path.split_once('.').unwrap_or(("", field.path));
        let indent = if group.is_empty() { "" } else { "  " };
        if group != last_group {
            lines.push(format!("{group}:"));
            last_group = group;
        }
        let file = arguments.file().filter(|_| in_file.contains_key(field.path));
        let source = arguments.source(field).or_else(|| file.map(|path| format!("file {}", path.display())));
        lines.push(match settings.get(field.path) {
            Some(value) => {
                format!("{indent}{name}: {}  # {}", shown(field, value), source.as_deref().unwrap_or("default"))
            }
            None => format!("{indent}# {name}: {}", field.usual),
        });
    }
    succeed(out, &lines.join("\n"))
}

/// The value of a setting as YAML, unless a user has given the content of a file instead of its name.
fn shown(field: &Field, yaml: &str) -> String {
    match serde_yaml::from_str::<PathBuf>(yaml) {
        Ok(path) if field.value_name == "FILE" && !is_file_name(&path) => format!("{:?}", file_name(&path)),
        _ => yaml.to_owned(),
    }
}
