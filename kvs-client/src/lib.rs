//! Implements `kvs-client` and `kubectl kvs`, the command-line clients of Aryavarth KVS.
//!
//! `arguments` parses the command line, and `output` prints the results. Between them runs one of four programs:
//! * `shell`: the commands for keys, the status and the prompt.
//! * `transfer`: import and export.
//! * `recovery`: backup, archive, history, the restore of some keys, and hand-over.
//! * `kubernetes`: `kubectl kvs`.
//!
//! All reach a store through `connection`.
//!
//! Invariants: data goes to standard output, everything else to standard error. An error says what happened, where, and
//! what to do next. It is one line and has no control characters. Kubernetes is used only if the command line or
//! `KVS_STORE` names a store.

#![forbid(unsafe_code)]
#![cfg_attr(
    not(feature = "kubernetes"),
    allow(
        dead_code,
        unused_imports,
        reason = "the flags and helpers of the Kubernetes commands; the default build checks them"
    )
)]

mod arguments;
mod cluster;
mod connection;
mod error;
mod escape;
mod input;
mod interrupt;
#[cfg(feature = "kubernetes")]
mod kubernetes;
mod output;
mod recovery;
mod shell;
mod transfer;

use std::ffi::OsString;
use std::io::{self, IsTerminal as _};
use std::path::PathBuf;
use std::process::ExitCode;

use arguments::{Arguments, Command, error_format};
use connection::session::Session;
use connection::shards::Router;
use error::Error;
use input::Input;
use output::Output;
use recovery::{archive, backup, history, restore};
use shell::{adopt_shards, bench, command, compact, forfeit, manual, prompt};
use transfer::{export, import};

/// Runs one command and returns its exit code, as listed by `--help`.
pub fn run(arguments: impl IntoIterator<Item = OsString>) -> ExitCode {
    let words: Vec<OsString> = arguments.into_iter().collect();
    let format = error_format(&words, |name| std::env::var(name).ok());
    let parsed = Arguments::parse(words.clone());
    let arguments = match parsed.or_else(|error| prompt_of(words).map(Some).ok_or(error)) {
        Ok(Some(arguments)) => arguments,
        Ok(None) => return ExitCode::SUCCESS,
        Err(error) if error.is_closed_pipe() => return ExitCode::SUCCESS,
        Err(error) => return report(&error, format),
    };
    let format = arguments.format();
    let may_stop_at_output = arguments.command.may_stop_at_output();
    match run_command(arguments) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) if error.is_closed_pipe() && may_stop_at_output => ExitCode::SUCCESS,
        Err(error) => report(&error, format),
    }
}

/// If the command line has no command and runs on a terminal, returns the arguments that open the prompt. Returns
/// `None` in a script and for the kubectl plugin, where a missing command is an error.
fn prompt_of(mut words: Vec<OsString>) -> Option<Arguments> {
    if !io::stdin().is_terminal() || !io::stdout().is_terminal() {
        return None;
    }
    // Insert `repl` directly after the program's name. As the last argument, `repl` could become the value of an
    // incomplete flag. If the user already named a command, parsing fails and no prompt opens.
    words.insert(words.len().min(1), "repl".into());
    Arguments::parse(words).ok().flatten()
}

fn run_command(arguments: Arguments) -> Result<(), Error> {
    interrupt::handle_signals(arguments.format()).map_err(Error::Runtime)?;
    // A single-threaded runtime is enough for one connection, and starts faster than a thread pool.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(Error::Runtime)?;
    let result = runtime.block_on(dispatch(arguments));
    // Don't wait for blocking tasks, such as a DNS lookup or a read from standard input.
    runtime.shutdown_background();
    result
}

async fn dispatch(arguments: Arguments) -> Result<(), Error> {
    let (output, flags) = (arguments.format(), arguments.connection);
    let variable = |name: &str| std::env::var(name).ok();
    // Only commands that use a server read the connection flags. A shell that loads its completion must not fail
    // because, for example, the token file is missing.
    let session = || {
        let mut session = Session::new(flags.target(variable)?, flags.timeout());
        session.database = flags.database(variable)?.unwrap_or(0);
        Ok::<_, Error>(Router::new(session))
    };
    match arguments.command {
        Command::Data(command) => {
            let session = &mut session()?;
            command::run(command, session, Input::Available, output).await?;
            command::check_no_transaction(session)
        }
        Command::Check => command::check(&mut session()?, output).await,
        Command::Import(import) => import::run(&mut session()?, flags.database(variable)?, import, output).await,
        Command::Export(export) => export::run(&mut session()?, flags.database(variable)?, export, output).await,
        Command::Backup(backup) => backup::run(&mut *session()?, backup, output).await,
        Command::Backups(backups) => backup::list::run(&backups, flags.db.filter(|_| flags.has_db_flag), output),
        Command::Archive(flags) => archive::run(session(), &flags).await,
        Command::History(history) => {
            history::run(&history, flags.database(variable)?.unwrap_or(0), flags.has_db_flag, output).await
        }
        Command::Restore(restore) => {
            let selection = restore.keys.selection(flags.database(variable)?.unwrap_or(0), flags.has_db_flag)?;
            restore::run(session()?, &selection, &restore, output).await
        }
        Command::HandOver(flags) => match &flags.force {
            Some(target) => archive::hand_over::forced(target, &flags, output),
            None => archive::hand_over::planned(&mut *session()?, flags.to, flags.wait, flags.yes, output).await,
        },
        Command::Compact => compact::run(&mut session()?, output).await,
        Command::AdoptShards(flags) => adopt_shards::run(&mut *session()?, &flags, output).await,
        Command::Forfeit(flags) => forfeit::run(&mut *session()?, &flags, output).await,
        Command::Bench(bench) => bench::run(&mut session()?, bench, output).await,
        Command::Repl { history } => prompt::run(session()?, history_file(history), output).await,
        #[cfg(feature = "kubernetes")]
        Command::Kubectl { command } => kubernetes::run(command, &flags.cluster(variable)?, &flags, output).await,
        #[cfg(not(feature = "kubernetes"))]
        Command::Kubectl { .. } => flags.cluster(variable).and(Err(cluster::ClusterError::NotBuilt.into())),
        Command::Completion { shell } => manual::completion(shell),
        Command::Man { dir } => manual::pages(dir.as_deref()),
    }
}

/// The history file of the prompt: from the flag, else in the user's state directory.
fn history_file(flag: Option<PathBuf>) -> Option<PathBuf> {
    if let Some(file) = flag {
        return Some(file).filter(|file| !file.as_os_str().is_empty());
    }
    let directory = |name: &str| std::env::var_os(name).map(PathBuf::from).filter(|directory| directory.is_absolute());
    let state = directory("XDG_STATE_HOME").or_else(|| Some(directory("HOME")?.join(".local/state")))?;
    Some(state.join("kvs-client/history"))
}

/// Prints an error and returns its exit code.
fn report(error: &Error, format: Output) -> ExitCode {
    output::print_error(error, format);
    ExitCode::from(error.exit_code())
}
