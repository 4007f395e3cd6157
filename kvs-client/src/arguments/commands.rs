//! Defines the commands of `kvs-client` and their flags.
//!
//! Invariant: every flag has an environment variable. Its name is `KVS_<FLAG>` for a shared flag, and
//! `KVS_<COMMAND>_<FLAG>` for a flag of a single command.

use std::path::PathBuf;
use std::time::Duration;

use clap::builder::{BoolishValueParser, OsStringValueParser, TypedValueParser as _};
use clap::{Args, Subcommand};
use clap_complete::Shell;
use kvs_objects::archive::{TimelineId, Until};
use kvs_protocol::hand_over::Successor;
use kvs_protocol::kubernetes::layout::TERMINATION_LOG;
use kvs_protocol::shards::MAX_SHARDS;

use super::data::DataCommand;
use super::expiry::duration;
use super::history::LocalHistoryFlags;
use super::keep;
use super::kubectl::{KubectlCommand, namespace_flag};
use super::restore::LocalRestoreFlags;
use super::transfer::{ExportFlags, ImportFlags};

/// The commands of `kvs-client`.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    #[command(flatten)]
    Data(DataCommand),
    /// Test a store: set, read, compare and remove a key in each shard
    #[command(after_help = "Examples:\n  kvs-client check\n  kvs-client check --store default/quickstart")]
    Check,
    /// Store the entries of a file (JSON such as {"key":"k","value":"v"}, CSV, RDB or AOF) or of a Redis server
    #[command(
        after_help = "Examples:\n  kvs-client import users.csv --resume\n  kvs-client import --from-redis 127.0.0.1:6379"
    )]
    Import(ImportFlags),
    /// Write all entries into a file, or to standard output, in a format that `import` reads; or copy them into Redis
    #[command(
        after_help = "Examples:\n  kvs-client export all.jsonl\n  kvs-client export users.csv --prefix user/\n  kvs-client export --to-redis 127.0.0.1:6379\n  kvs-client export --to-redis 127.0.0.1:6379 --follow"
    )]
    Export(ExportFlags),
    /// Back up a running store into a directory or into object storage
    #[command(
        after_help = "Examples:\n  kvs-client backup monday\n  kvs-client backup tuesday --remove monday\n  kvs-client backup s3://backups/orders/monday"
    )]
    Backup(BackupFlags),
    /// List the complete backups and the archive in a directory or in object storage, oldest first; needs no server
    #[command(
        after_help = "Examples:\n  kvs-client backups /backups\n  kvs-client backups s3://backups/orders -o json"
    )]
    Backups(BackupsFlags),
    /// Copy every write of a running store into a directory or into object storage, for `history` and `restore --until`
    #[command(
        after_help = "Examples:\n  kvs-client archive /backups\n  kvs-client archive s3://backups/orders --keep 30d"
    )]
    Archive(ArchiveFlags),
    /// List the changes of a key or a --prefix from an archive, to find the time to restore; needs no server
    #[command(
        after_help = "Examples:\n  kvs-client history --from /backups queue:mail\n  kvs-client history --from s3://backups/orders --prefix cart: --since 14:00"
    )]
    History(LocalHistoryFlags),
    /// Bring some keys back from a backup or an archive, while the store serves; prints the plan and asks first
    #[command(
        after_help = "Examples:\n  kvs-client restore --from monday --prefix cart: --replace\n  kvs-client restore --from s3://backups/orders --until 14:02 --key queue:mail --as restored:"
    )]
    Restore(LocalRestoreFlags),
    /// Stop serving for good, and hand the store over to a standby that follows its archive
    #[command(
        after_help = "Examples:\n  kvs-client hand-over --to west\n  kvs-client hand-over --to west --force s3://backups/orders"
    )]
    HandOver(HandOverFlags),
    /// Give up the keys of a shard that has lost its data and has no backup, so that its slots are served again
    #[command(after_help = "Examples:\n  kvs-client forfeit --shard 1\n  kvs-client forfeit --shard 1 --yes")]
    Forfeit(ForfeitFlags),
    /// Make the other shards obey this shard 0, which replaces a lost one at other addresses
    #[command(after_help = "Examples:\n  kvs-client adopt-shards\n  kvs-client --addr db-4:4000 adopt-shards --yes")]
    AdoptShards(AdoptShardsFlags),
    /// Erase deleted values from the files of each member in turn, while the store serves; prints the reclaimed space
    #[command(after_help = "Examples:\n  kvs-client compact\n  kvs-client compact --store shop/orders")]
    Compact,
    /// Measure the throughput and latency of a server under load
    #[command(
        after_help = "Examples:\n  kvs-client bench --connections 64 --reads 90\n  kvs-client bench --rate 1000 --duration 60"
    )]
    Bench(BenchFlags),
    /// Open a prompt, with history and completion of commands and keys
    #[command(after_help = "Examples:\n  kvs-client repl\n  kvs-client repl < commands.txt")]
    Repl {
        /// The history file; an empty name disables the history [default: kvs-client/history in $XDG_STATE_HOME, else in ~/.local/state]
        #[arg(long, value_name = "FILE", env = "KVS_REPL_HISTORY",
              value_parser = OsStringValueParser::new().map(PathBuf::from))]
        history: Option<PathBuf>,
    },
    /// Manage KvsStores in Kubernetes; the same as `kubectl kvs`
    #[command(
        after_help = "Examples:\n  kvs-client kubectl status quickstart\n  kvs-client kubectl doctor quickstart --namespace default"
    )]
    #[command(arg = namespace_flag())]
    Kubectl {
        #[command(subcommand)]
        command: KubectlCommand,
    },
    /// Print the completion script of a shell
    #[command(
        after_help = "Examples:\n  kvs-client completion bash > /etc/bash_completion.d/kvs-client\n  source <(kvs-client completion zsh)"
    )]
    Completion {
        /// The shell
        shell: Shell,
    },
    /// Print the manual page, or write one for each command into a directory
    #[command(after_help = "Examples:\n  kvs-client man | man -l -\n  kvs-client man --dir /usr/local/share/man/man1")]
    Man {
        /// The directory for kvs-client.1, kvs-client-get.1 and so on
        #[arg(long, value_name = "DIR", env = "KVS_MAN_DIR")]
        dir: Option<PathBuf>,
    },
}

impl Command {
    /// Whether only output is left once the command prints, so that its reader may leave early, as `head` does. The
    /// other commands have further work, or a verdict that a closed pipe must not hide.
    pub(crate) const fn may_stop_at_output(&self) -> bool {
        use KubectlCommand::{Backups, History, Logs, Status};
        match self {
            Self::Data(command) => !matches!(command, DataCommand::Rm { .. } | DataCommand::Exists { .. }),
            Self::Kubectl { command } => matches!(command, Status { .. } | Logs(_) | Backups(_) | History(_)),
            Self::Backups(_) | Self::History(_) | Self::Check => true,
            Self::Repl { .. } | Self::Completion { .. } | Self::Man { .. } => true,
            _ => false,
        }
    }
}

/// The arguments of `backup`.
#[derive(Debug, Args)]
pub(crate) struct BackupFlags {
    /// The new directory, or a URL such as s3://BUCKET/PATH, which uses the AWS_* environment variables; the checksums
    /// are written to DIR.sha256
    #[arg(value_name = "DIR")]
    pub(crate) directory: PathBuf,
    /// Create the missing parent directories
    #[arg(long, env = "KVS_BACKUP_PARENTS", value_parser = BoolishValueParser::new())]
    pub(crate) parents: bool,
    /// If DIR is a complete backup of this store already, verify and report it instead of failing
    #[arg(long, env = "KVS_BACKUP_REUSE", value_parser = BoolishValueParser::new())]
    pub(crate) reuse: bool,
    /// Once the new backup is complete, remove this older backup of the same store from the parent directory of DIR; can be repeated
    #[arg(long, value_name = "NAME", env = "KVS_BACKUP_REMOVE", value_delimiter = ',')]
    pub(crate) remove: Vec<String>,
    /// Write the result, or the error, as one JSON object into this file
    #[arg(long, value_name = "FILE", env = "KVS_BACKUP_TERMINATION_LOG")]
    pub(crate) termination_log: Option<PathBuf>,
}

/// The arguments of `backups`.
#[derive(Debug, Args)]
pub(crate) struct BackupsFlags {
    /// A directory, or a URL such as s3://BUCKET/PATH; its subdirectories are searched too, one level deep
    pub(crate) location: PathBuf,
    /// If the command fails, write the error as one JSON object into this file
    #[arg(long, value_name = "FILE", env = "KVS_BACKUPS_TERMINATION_LOG")]
    pub(crate) termination_log: Option<PathBuf>,
    /// Print only the state that a restore to this time would give: such as 14:02, latest or before-flush
    #[arg(long, value_name = "TIME", env = "KVS_BACKUPS_UNTIL")]
    pub(crate) until: Option<Until>,
    /// With --until, the store, if the archive has several
    #[arg(long, value_name = "NAMESPACE/NAME", env = "KVS_BACKUPS_FROM_STORE", requires = "until")]
    pub(crate) from_store: Option<String>,
    /// With --until, the store that would get the data. The Job of `kubectl kvs` sets it
    #[arg(long, value_name = "NAMESPACE/NAME", env = "KVS_BACKUPS_OWN_STORE", hide = true)]
    pub(crate) own_store: Option<String>,
    /// The zone of the times in an error. The Job of `kubectl kvs` gets that of its user
    #[arg(long, value_name = "ZONE", env = "KVS_BACKUPS_ZONE", hide = true)]
    pub(crate) zone: Option<String>,
}

/// The arguments of `archive`.
#[derive(Debug, Args)]
pub(crate) struct ArchiveFlags {
    /// A directory, or a URL such as s3://BUCKET/PATH, which uses the AWS_* environment variables; it can hold the
    /// store's backups too
    #[arg(value_name = "DIR")]
    pub(crate) target: PathBuf,
    /// How far back a restore must be possible, such as 90min, 36h, 30d or 2w
    #[arg(long, value_name = "TIME", default_value = "7d", env = "KVS_ARCHIVE_KEEP", value_parser = keep::parse)]
    pub(crate) keep: Duration,
    /// The time between two uploads. The writes of this time can be lost with all members
    #[arg(long, value_name = "TIME", default_value = "5s", env = "KVS_ARCHIVE_INTERVAL", value_parser = duration)]
    pub(crate) interval: Duration,
    /// If the command fails and this file exists, write the cause into it
    #[arg(long, value_name = "FILE", default_value = TERMINATION_LOG, env = "KVS_ARCHIVE_TERMINATION_LOG", hide = true)]
    pub(crate) termination_log: PathBuf,
}

/// The arguments of `hand-over`.
#[derive(Debug, Args)]
pub(crate) struct HandOverFlags {
    /// The name of the standby
    #[arg(long, value_name = "NAME", env = "KVS_HAND_OVER_TO")]
    pub(crate) to: Successor,
    /// The maximum time to wait for the archiver; the standby gets at most 30 s of it
    #[arg(long, value_name = "TIME", default_value = "5m", env = "KVS_HAND_OVER_WAIT", value_parser = duration)]
    pub(crate) wait: Duration,
    /// Don't ask on a terminal
    #[arg(long, env = "KVS_HAND_OVER_YES", value_parser = BoolishValueParser::new())]
    pub(crate) yes: bool,
    /// The store is lost: print where its archive in DIR ends; needs no server
    #[arg(long, value_name = "DIR", env = "KVS_HAND_OVER_FORCE")]
    pub(crate) force: Option<PathBuf>,
    /// With --force, accept the loss of the later writes, and hand over the data of this timeline
    #[arg(long, value_name = "NAME", env = "KVS_HAND_OVER_TIMELINE", requires = "force",
          value_parser = |name: &str| TimelineId::try_from(name.to_owned()))]
    pub(crate) timeline: Option<TimelineId>,
    /// With --force, the store, if the archive has several
    #[arg(long, value_name = "NAMESPACE/NAME", env = "KVS_HAND_OVER_FROM_STORE", requires = "force")]
    pub(crate) from_store: Option<String>,
    /// The store of the standby. The Job of `kubectl kvs` sets it
    #[arg(long, value_name = "NAMESPACE/NAME", env = "KVS_HAND_OVER_OWN_STORE", hide = true)]
    pub(crate) own_store: Option<String>,
    /// The file for the error of that Job
    #[arg(long, value_name = "FILE", env = "KVS_HAND_OVER_TERMINATION_LOG", hide = true)]
    pub(crate) termination_log: Option<PathBuf>,
}

/// The arguments of `forfeit`.
#[derive(Debug, Args)]
pub(crate) struct ForfeitFlags {
    /// The number of the lost shard. Its members must run, with empty data directories
    #[arg(long, value_name = "NUMBER", env = "KVS_FORFEIT_SHARD",
          value_parser = clap::value_parser!(u32).range(..i64::from(MAX_SHARDS)))]
    pub(crate) shard: u32,
    /// Accept that the keys of the shard are lost
    #[arg(long, env = "KVS_FORFEIT_YES", value_parser = BoolishValueParser::new())]
    pub(crate) yes: bool,
}

/// The arguments of `adopt-shards`.
#[derive(Debug, Args)]
pub(crate) struct AdoptShardsFlags {
    /// Confirm that the former shard 0 will never start again
    #[arg(long, env = "KVS_ADOPT_SHARDS_YES", value_parser = BoolishValueParser::new())]
    pub(crate) yes: bool,
}

/// The arguments of `bench`.
#[derive(Debug, Clone, Args)]
pub(crate) struct BenchFlags {
    /// The duration of the measurement
    #[arg(long, value_name = "SECONDS", default_value_t = 10, env = "KVS_BENCH_DURATION",
          value_parser = clap::value_parser!(u64).range(1..=86_400))]
    pub(crate) duration: u64,
    /// The duration of the load before the measurement
    #[arg(long, value_name = "SECONDS", default_value_t = 1, env = "KVS_BENCH_WARMUP",
          value_parser = clap::value_parser!(u64).range(0..=86_400))]
    pub(crate) warmup: u64,
    /// Open loop: send at this rate regardless of response times, and measure latency from the planned start of each request
    #[arg(long, value_name = "PER_SECOND", env = "KVS_BENCH_RATE",
          value_parser = clap::value_parser!(u64).range(1..=10_000_000))]
    pub(crate) rate: Option<u64>,
    /// The number of connections
    #[arg(long, value_name = "NUMBER", default_value_t = 8, env = "KVS_BENCH_CONNECTIONS",
          value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub(crate) connections: u32,
    /// Closed loop: the number of requests in flight on each connection
    #[arg(long, value_name = "NUMBER", default_value_t = 1, env = "KVS_BENCH_PIPELINE",
          value_parser = clap::value_parser!(u32).range(1..=1_024))]
    pub(crate) pipeline: u32,
    /// The share of reads; the other requests are sets
    #[arg(long, value_name = "PERCENT", default_value_t = 50, env = "KVS_BENCH_READS",
          value_parser = clap::value_parser!(u8).range(0..=100))]
    pub(crate) reads: u8,
    /// The number of different keys
    #[arg(long, value_name = "NUMBER", default_value_t = 10_000, env = "KVS_BENCH_KEYS",
          value_parser = clap::value_parser!(u64).range(1..=100_000_000))]
    pub(crate) keys: u64,
    /// The size of a value
    #[arg(long, value_name = "BYTES", default_value_t = 150, env = "KVS_BENCH_VALUE_BYTES",
          value_parser = clap::value_parser!(u32).range(0..=67_108_864))]
    pub(crate) value_bytes: u32,
    /// Keep the keys `kvs-client/bench/..` in the store
    #[arg(long, env = "KVS_BENCH_KEEP", value_parser = BoolishValueParser::new())]
    pub(crate) keep: bool,
    /// Print the result as one JSON object, like `-o json`
    #[arg(long, env = "KVS_BENCH_JSON", value_parser = BoolishValueParser::new())]
    pub(crate) json: bool,
}
