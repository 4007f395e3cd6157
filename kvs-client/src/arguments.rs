//! Defines and parses the command line: the command, its flags, and the server or store to connect to.
//!
//! Invariants: a wrong command line is reported in one line on standard error, with exit code 2, before any connection
//! is opened. A flag takes precedence over its environment variable, and the variable over the default. An empty
//! environment variable counts as unset.

mod batch;
mod commands;
mod connection;
mod data;
mod expiry;
mod help;
mod history;
mod keep;
mod kubectl;
mod parser;
mod prompt_line;
mod restore;
mod transfer;

use std::ffi::OsString;
use std::path::Path;

use clap::{Arg, CommandFactory as _, Parser, Subcommand, ValueEnum as _};
use kvs_protocol::version::long_version;

use crate::error::{EXIT_CODES, Error};
use crate::output::Output;

pub(crate) use commands::{
    AdoptShardsFlags, ArchiveFlags, BackupFlags, BackupsFlags, BenchFlags, Command, ForfeitFlags, HandOverFlags,
};
pub(crate) use connection::ConnectionFlags;
pub(crate) use data::{DataCommand, ScanFlags, SetOptions, WatchFlags};
pub(crate) use expiry::time_left;
pub(crate) use history::{HistoryQuery, LocalHistoryFlags};
pub(crate) use kubectl::{
    ChangeFlags, DrillFlags, HistoryFlags, KubectlBackupFlags, KubectlBackupsFlags, KubectlCommand,
    KubectlHandOverFlags, LogsFlags, RepairFlags, ReplaceVolumesFlags, ReportFlags, RestoreFlags, RotateTokenFlags,
    TargetFlags,
};
pub(crate) use prompt_line::{PromptCommand, PromptLine};
pub(crate) use restore::{KeyFlags, LocalRestoreFlags};
pub(crate) use transfer::{ExportFlags, FileFormat, FileName, ImportFlags, Loss};

/// The command line of `kvs-client`.
pub(crate) type Arguments = CommandLine<Command>;

/// The global flags and a command of `kvs-client` or of `kubectl kvs`.
#[derive(Debug, Parser)]
#[command(name = "kvs-client", version = long_version(), propagate_version = true, after_long_help = EXIT_CODES)]
#[command(about = "The client of Aryavarth KVS, for a server or for a KvsStore in Kubernetes")]
pub(crate) struct CommandLine<C: Subcommand> {
    #[command(flatten)]
    pub(crate) connection: ConnectionFlags,
    /// The output format
    #[arg(long, short, global = true, value_name = "FORMAT", default_value = "text", env = "KVS_OUTPUT")]
    #[arg(help_heading = "Output")]
    pub(crate) output: Output,
    #[command(subcommand)]
    pub(crate) command: C,
}

impl Arguments {
    /// Parses the command line. Returns `None` after printing the help or the version.
    pub(crate) fn parse(arguments: impl IntoIterator<Item = OsString>) -> Result<Option<Self>, Error> {
        let mut arguments: Vec<OsString> = arguments.into_iter().collect();
        keep::spell_out_operator_minutes(&mut arguments);
        let mut parsed = Self::parse_either(&arguments)?;
        if let Some(Self { connection, .. }) = &mut parsed {
            connection.has_db_flag =
                arguments.iter().any(|word| word.to_string_lossy().split('=').next() == Some("--db"));
        }
        Ok(parsed)
    }

    /// Parses the command line of `kvs-client` or of `kubectl kvs`.
    fn parse_either(arguments: &[OsString]) -> Result<Option<Self>, Error> {
        let program = arguments.first().and_then(|program| Path::new(program).file_stem());
        if program.is_none_or(|name| name != PLUGIN) {
            return parser::parse(|| grouped(Self::command(), arguments), arguments);
        }
        let plugin = || help::with_groups(plugin_command(), "kubectl kvs", help::OF_PLUGIN);
        let Some(CommandLine { connection, output, command }) = parser::parse(plugin, arguments)? else {
            return Ok(None);
        };
        Ok(Some(Self { connection, output, command: Command::Kubectl { command } }))
    }

    /// The output format of results and errors.
    pub(crate) fn format(&self) -> Output {
        match &self.command {
            Command::Bench(BenchFlags { json: true, .. }) => Output::Json,
            _ => self.output,
        }
    }
}

/// The file name under which the program runs as `kubectl kvs`.
const PLUGIN: &str = "kubectl-kvs";
/// Flags of direct connections to a server. The plugin's help hides them, because its commands don't need them.
const SERVER_FLAGS: [&str; 8] =
    ["addr", "store", "db", "tls_ca", "tls_cert", "tls_key", "tls_server_name", "token_file"];

/// Groups the commands of `kvs-client` if `words` may ask for help. Otherwise that would only delay the start.
fn grouped(command: clap::Command, words: &[OsString]) -> clap::Command {
    if !words.iter().any(|word| word == "-h" || word == "--help" || word == "help") {
        return command;
    }
    let command = command.mut_subcommand("kubectl", |it| help::with_groups(it, "kvs-client kubectl", help::OF_PLUGIN));
    help::with_groups(command, "kvs-client", help::OF_CLIENT)
}

/// The command line of `kubectl kvs`.
fn plugin_command() -> clap::Command {
    let hide = |flag: Arg| if SERVER_FLAGS.contains(&flag.get_id().as_str()) { flag.hide(true) } else { flag };
    let command = CommandLine::<KubectlCommand>::command().mut_args(hide).arg(kubectl::namespace_flag());
    command.name(PLUGIN).bin_name("kubectl kvs").about("Manage KvsStores")
}

/// Selects the format of the error message if the command line can't be parsed. The format comes from the raw
/// arguments, or else from `KVS_OUTPUT`.
pub(crate) fn error_format(words: &[OsString], variable: impl Fn(&str) -> Option<String>) -> Output {
    let words: Vec<&str> = words.iter().filter_map(|word| word.to_str()).take_while(|word| *word != "--").collect();
    let value = words.iter().enumerate().find_map(|(index, word)| match *word {
        // `bench --json` is the same as `bench -o json`.
        "--json" => Some("json"),
        "--output" | "-o" => words.get(index + 1).copied(),
        word => {
            let value = word.strip_prefix("--output=").or_else(|| word.strip_prefix("-o"))?;
            Some(value.strip_prefix('=').unwrap_or(value))
        }
    });
    let value = value.map(str::to_owned).or_else(|| variable("KVS_OUTPUT")).unwrap_or_default();
    Output::from_str(&value, false).unwrap_or(Output::Text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::connection::session::Target;

    pub(super) fn parse(line: &str) -> Result<Option<Arguments>, Error> {
        Arguments::parse(std::iter::once("kvs-client").chain(line.split_whitespace()).map(OsString::from))
    }

    fn target(line: &str, variables: &[(&str, &str)]) -> Result<String, String> {
        let arguments = parse(line).map_err(|error| error.to_string())?.expect("not a request for help");
        let variable =
            |name: &str| variables.iter().find(|(known, _)| *known == name).map(|(_, value)| (*value).to_owned());
        match arguments.connection.target(variable).map_err(|error| error.to_string())? {
            Target::Address { address, .. } => Ok(address.to_string()),
            Target::Store(store) => Ok(format!("store {}", store.name)),
        }
    }

    #[test]
    fn the_command_line_is_consistent() {
        Arguments::command().debug_assert();
    }

    #[test]
    fn plugin_command_line_is_consistent_and_hides_server_flags() {
        plugin_command().debug_assert();
        let help = plugin_command().render_long_help().to_string();
        assert!(help.contains("Usage: kubectl kvs") && help.contains("--kubeconfig"), "{help}");
        assert!(!help.contains("--addr") && !help.contains("--token-file"), "{help}");
    }

    #[test]
    fn flags_override_the_environment_which_overrides_defaults() {
        let both = [("KVS_ADDR", "10.0.0.1:1"), ("KVS_STORE", "shop/orders")];
        assert_eq!(target("get k", &[]).unwrap(), "127.0.0.1:4000");
        assert_eq!(target("get k", &[("KVS_ADDR", "")]).unwrap(), "127.0.0.1:4000");
        assert_eq!(target("get k", &both[..1]).unwrap(), "10.0.0.1:1");
        assert_eq!(target("get k", &both[1..]).unwrap(), "store shop/orders");
        assert_eq!(target("get k --addr localhost:5", &both).unwrap(), "localhost:5");
        assert_eq!(target("--store a/b get k", &both).unwrap(), "store a/b");
        assert!(target("get k", &both).unwrap_err().contains("KVS_ADDR and KVS_STORE"));
    }

    #[test]
    fn conflicting_flags_are_rejected() {
        for line in ["get k --addr localhost:5 --store a/b", "--addr localhost:5 get k --store a/b"] {
            assert!(target(line, &[]).unwrap_err().contains("--addr and --store"), "{line}");
        }
        assert!(target("get k --context c", &[]).unwrap_err().contains("--context"));
        assert!(target("get k", &[("KVS_ADDR", "nonsense")]).unwrap_err().contains("value in KVS_ADDR"));
        assert!(target("get k", &[("KVS_STORE", "nonsense")]).unwrap_err().contains("value in KVS_STORE"));
    }

    #[test]
    fn usage_errors_use_the_requested_output_format() {
        let variable = |name: &str| (name == "KVS_OUTPUT").then(|| "json".to_owned());
        for (line, expected) in [
            ("get", Output::Json),
            ("get -o json", Output::Json),
            ("-ojson get", Output::Json),
            ("get --output=json", Output::Json),
            ("get -o=text", Output::Text),
            ("get --output text", Output::Text),
            ("get -o", Output::Json),
            ("get -o nonsense", Output::Text),
            ("set -- -o text", Output::Json),
        ] {
            let words: Vec<OsString> = line.split_whitespace().map(OsString::from).collect();
            assert_eq!(error_format(&words, variable), expected, "{line}");
        }
        assert_eq!(error_format(&["bench".into(), "--json".into()], |_| None), Output::Json);
        assert_eq!(error_format(&["get".into()], |_| None), Output::Text);
    }

    #[test]
    fn the_namespace_can_precede_or_follow_the_command() {
        for program in ["kubectl-kvs", "kvs-client kubectl"] {
            for line in ["-n shop logs orders", "logs orders -n shop", "--namespace=shop -o json LOGS orders"] {
                let arguments = Arguments::parse(format!("{program} {line}").split(' ').map(OsString::from));
                let Command::Kubectl { command } = arguments.unwrap().unwrap().command else { panic!("{line}") };
                assert_eq!(command.store(), (Some("shop"), Some("orders")), "{program} {line}");
            }
        }
    }

    #[test]
    fn negative_numbers_are_valid_keys_and_values() {
        let Command::Data(DataCommand::Set { key, value, .. }) = parse("set -1 -2.5").unwrap().unwrap().command else {
            panic!("a set")
        };
        assert_eq!((key.to_str(), value.unwrap().to_str()), (Some("-1"), Some("-2.5")));
    }

    /// A flag's environment variable is either declared to clap or named in the flag's help text.
    #[test]
    fn every_flag_has_an_environment_variable() {
        fn check(command: &clap::Command, seen: &mut usize) {
            for argument in command.get_arguments() {
                let Some(flag) = argument.get_long().filter(|flag| !matches!(*flag, "help" | "version")) else {
                    continue;
                };
                let help = argument.get_help().map(ToString::to_string).unwrap_or_default();
                let name = argument.get_env().map(|name| name.to_string_lossy().into_owned());
                let is_named = name.is_some_and(|name| name.starts_with("KVS_")) || help.contains("[env: KVS_");
                assert!(is_named, "--{flag} of {} has no variable", command.get_name());
                *seen += 1;
            }
            command.get_subcommands().for_each(|command| check(command, seen));
        }
        let mut seen = 0;
        check(&Arguments::command(), &mut seen);
        assert!(seen > 20, "{seen} flags");
    }
}
