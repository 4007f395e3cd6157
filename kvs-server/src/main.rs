//! Starts the program `kvs-server`: parses the arguments, starts the log, adjusts the resource limits of the process,
//! runs the server or a command, and sets the exit code. If the server fails, writes the termination log.

mod allocator;

use std::fs::{File, Permissions};
use std::io;
use std::os::fd::AsFd as _;
use std::os::unix::fs::PermissionsExt as _;
use std::process::ExitCode;

use kvs_protocol::secrets::without_credentials;
use kvs_protocol::version::set_commit;
use kvs_server::{
    Arguments, Command, CommandLine, EXIT_DAMAGED, EXIT_USAGE, ServerError, Source, Stop, Verdict, WrittenLog,
    exit_on_signals, keep_secrets_out_of_core_dumps, last_word, logging_for_commands, one_line, raise_limit, run,
    start_logging,
};

/// Up to this memory limit, freed buffers are worth less than the memory that they hold.
const SMALL_MEMORY_BYTES: usize = 1 << 30;
const MEMBER_ADVICE: &str = "start this member again, and it gets a new copy if the others are intact; if it keeps \
                             exiting, keep its files, and follow the runbook KvsMembersDamaged";

fn main() -> ExitCode {
    set_commit(option_env!("KVS_COMMIT"));
    kvs_protocol::name_service::use_built_in_sources();
    if let Err(error) = exit_on_signals() {
        print_error(&format!("cannot listen to signals: {error}"));
        return ExitCode::FAILURE;
    }
    let _flush_log_on_exit = WrittenLog;
    match CommandLine::print_manual() {
        Some(Err(error)) if error.kind() != io::ErrorKind::BrokenPipe => {
            print_error(&format!("cannot write the output: {error}"));
            return ExitCode::FAILURE;
        }
        Some(_) => return ExitCode::SUCCESS,
        None => {}
    }
    #[cfg(feature = "replication")]
    if let Some(result) = CommandLine::print_history() {
        return exit_code(result.or_else(ignore_closed_pipe));
    }
    match CommandLine::read() {
        Ok(CommandLine { verb: Some(command), .. }) => run_command(command),
        Ok(CommandLine { verb: None, arguments }) => serve(arguments),
        Err(error) if error.use_stderr() => {
            print_error(&one_line(&error, std::env::args_os()));
            ExitCode::from(EXIT_USAGE)
        }
        // Help and version go to standard output.
        Err(error) => error.exit(),
    }
}

fn serve(arguments: Arguments) -> ExitCode {
    let mut termination_log = arguments.termination_log();
    let source = Source::of(arguments);
    let mut has_other_members = false;
    let result = source.settings().and_then(|settings| {
        has_other_members = settings.replication.as_ref().is_some_and(|group| group.members.len() > 1);
        termination_log.clone_from(&settings.termination_log);
        start_logging(&settings.log)?;
        raise_limit();
        keep_secrets_out_of_core_dumps(&settings);
        kvs_memory::ACCOUNT.set_allocator(allocator::RELEASE);
        if settings.memory_bytes() <= SMALL_MEMORY_BYTES {
            allocator::return_freed_memory();
        }
        run(settings, source, &Stop::default())
    });
    let Err(error) = result else { return ExitCode::SUCCESS };
    print_error(&match &error {
        // The engine advises a restore, which would take the whole group back.
        ServerError::Engine(kvs_engine::Error::Corruption { file, offset, sequence, reason }) if has_other_members => {
            format!("{}: corruption at byte {offset} (sequence {sequence}): {reason}; {MEMBER_ADVICE}", file.display())
        }
        error => error.to_string(),
    });
    if let Some(path) = termination_log {
        error.write_termination_log(&path);
    }
    ExitCode::from(error.exit_code())
}

fn run_command(command: Command) -> ExitCode {
    raise_limit();
    if matches!(command, Command::Dump(_)) {
        // Best effort: the file may belong to another user, or its file system may have no permissions.
        let _ = make_output_private();
    }
    let mut out = io::BufWriter::new(io::stdout().lock());
    let only_prints = command.only_prints();
    let result = start_logging(&logging_for_commands()).and_then(|()| command.run(&mut out));
    exit_code(if only_prints { result.or_else(ignore_closed_pipe) } else { result })
}

fn ignore_closed_pipe(error: ServerError) -> Result<Verdict, ServerError> {
    if error.is_broken_pipe() { Ok(Verdict::Sound) } else { Err(error) }
}

/// Prints the error of a command, if it has failed.
fn exit_code(result: Result<Verdict, ServerError>) -> ExitCode {
    match result {
        Ok(Verdict::Sound) => ExitCode::SUCCESS,
        Ok(Verdict::Damaged) => ExitCode::from(EXIT_DAMAGED),
        Err(error) => {
            print_error(&error.to_string());
            ExitCode::from(error.exit_code())
        }
    }
}

/// If standard output is an empty file, as after `> FILE`, lets only its owner access it, like a data file.
fn make_output_private() -> io::Result<()> {
    let output = File::from(io::stdout().as_fd().try_clone_to_owned()?);
    let found = output.metadata()?;
    if found.is_file() && found.len() == 0 { output.set_permissions(Permissions::from_mode(0o600)) } else { Ok(()) }
}

/// Prints the final error message to standard error. If standard error is closed, only the exit code reports the
/// failure.
fn print_error(line: &str) {
    last_word(&format!("kvs-server: {}", without_credentials(line)));
}
