//! Defines the commands of `kubectl kvs` and their flags.
//!
//! Invariants: `kubectl kvs` and `kvs-client kubectl` take the same arguments; every flag has an environment variable.

mod target;

use std::path::PathBuf;
use std::time::Duration;

use clap::builder::BoolishValueParser;
use clap::{Arg, Args, Subcommand};
use kvs_objects::archive::{TimelineId, Until};
use kvs_protocol::hand_over::Successor;

use super::history::HistoryQuery;
use super::restore::KeyFlags;

pub(crate) use target::TargetFlags;

/// The commands of `kubectl kvs`.
#[derive(Debug, Subcommand)]
pub(crate) enum KubectlCommand {
    /// Print the state of a store and the next command to type
    #[command(after_help = "Examples:\n  kubectl kvs status quickstart\n  kubectl kvs status quickstart -o json")]
    Status {
        /// The store's name; by default all stores of the namespace
        name: Option<String>,
        #[arg(from_global)]
        namespace: Option<String>,
    },
    /// Find out why a store does not work, and print the next command to type
    #[command(
        after_help = "Examples:\n  kubectl kvs doctor quickstart\n  kubectl kvs doctor quickstart || kubectl kvs report quickstart"
    )]
    Doctor {
        #[command(flatten)]
        store: StoreFlags,
    },
    /// Print the logs of a store's servers, including the logs before the last restart
    #[command(
        after_help = "Examples:\n  kubectl kvs logs quickstart\n  kubectl kvs logs quickstart --previous --tail 100"
    )]
    Logs(LogsFlags),
    /// Write a report for a maintainer into a directory, without the values of Secrets
    #[command(
        after_help = "Examples:\n  kubectl kvs report quickstart\n  kubectl kvs report quickstart --to /tmp/report"
    )]
    Report(ReportFlags),
    /// Stop a store and keep its data
    #[command(
        after_help = "Examples:\n  kubectl kvs hibernate quickstart\n  kubectl kvs hibernate quickstart --no-wait"
    )]
    Hibernate(ChangeFlags),
    /// Start a hibernated store
    #[command(after_help = "Examples:\n  kubectl kvs resume quickstart\n  kubectl kvs resume quickstart --wait 60")]
    Resume(ChangeFlags),
    /// Stop the operator from changing a store
    #[command(
        after_help = "Examples:\n  kubectl kvs pause quickstart\n  kubectl kvs pause quickstart --namespace default"
    )]
    Pause(ChangeFlags),
    /// Let the operator manage a store again
    #[command(
        after_help = "Examples:\n  kubectl kvs unpause quickstart\n  kubectl kvs unpause quickstart --namespace default"
    )]
    Unpause(ChangeFlags),
    /// Back up a store onto a volume of its namespace, or into a bucket
    #[command(
        after_help = "Examples:\n  kubectl kvs backup quickstart --claim backups\n  kubectl kvs backup quickstart --bucket shop --secret keys --name monday"
    )]
    Backup(KubectlBackupFlags),
    /// List the backups and the archive on a volume or in a bucket
    #[command(
        after_help = "Examples:\n  kubectl kvs backups quickstart\n  kubectl kvs backups --bucket shop --secret keys"
    )]
    Backups(KubectlBackupsFlags),
    /// List the changes of a key or a --prefix from the archive, to find the time to restore
    #[command(
        after_help = "Examples:\n  kubectl kvs history quickstart queue:mail\n  kubectl kvs history quickstart --prefix cart: --since 14:00"
    )]
    History(HistoryFlags),
    /// Restore a backup or a time of an archive: into a new store, --in-place, or only a --key, --prefix or --db
    #[command(
        after_help = "Examples:\n  kubectl kvs restore copy --from monday\n  kubectl kvs restore copy --bucket shop --secret keys --path quickstart --newest\n  kubectl kvs restore quickstart --in-place --until before-flush\n  kubectl kvs restore quickstart --key queue:mail --until 14:02 --as restored:"
    )]
    Restore(RestoreFlags),
    /// Hand a store over to its standby in another cluster; with --force, let a standby replace a lost store
    #[command(
        after_help = "Examples:\n  kubectl kvs hand-over quickstart --to west\n  kubectl kvs hand-over quickstart --to west --force"
    )]
    HandOver(KubectlHandOverFlags),
    /// Restore the newest backup into a scratch store, verify it, and delete the scratch store
    #[command(after_help = "Examples:\n  kubectl kvs drill quickstart\n  kubectl kvs drill quickstart --claim backups")]
    Drill(DrillFlags),
    /// Give the members new volumes of the class and size in the spec, one at a time; prints the plan and asks first
    #[command(
        after_help = "Examples:\n  kubectl kvs replace-volumes quickstart\n  kubectl kvs replace-volumes quickstart --member 1"
    )]
    ReplaceVolumes(ReplaceVolumesFlags),
    /// Replace the generated token; the old one works until a second call with --revoke
    #[command(
        after_help = "Examples:\n  kubectl kvs rotate-token quickstart\n  kubectl kvs rotate-token quickstart --revoke"
    )]
    RotateToken(RotateTokenFlags),
    /// Find out which keys of a damaged, hibernated store can be saved; with --yes, save them
    #[command(after_help = "Examples:\n  kubectl kvs repair quickstart\n  kubectl kvs repair quickstart --yes")]
    Repair(RepairFlags),
    /// Show the last entry of each member of a store that has lost most of its data; with --yes, start a new group
    #[command(after_help = "Examples:\n  kubectl kvs recover quickstart\n  kubectl kvs recover quickstart --yes")]
    Recover {
        #[command(flatten)]
        store: StoreFlags,
        /// Start a new group from the member with the newest entry; writes that it did not receive are lost
        #[arg(long, env = "KVS_RECOVER_YES", value_parser = BoolishValueParser::new())]
        yes: bool,
        #[command(flatten)]
        wait: WaitFlags,
    },
}

impl KubectlCommand {
    /// The namespace and the name of the store that the command applies to. Only `status` and `backups` can lack
    /// the name.
    pub(crate) fn store(&self) -> (Option<&str>, Option<&str>) {
        let StoreFlags { name, namespace } = match self {
            Self::Status { name, namespace } | Self::Backups(KubectlBackupsFlags { name, namespace, .. }) => {
                return (namespace.as_deref(), name.as_deref());
            }
            Self::Doctor { store } | Self::Recover { store, .. } => store,
            Self::Logs(flags) => &flags.store,
            Self::Report(flags) => &flags.store,
            Self::Hibernate(flags) | Self::Resume(flags) | Self::Pause(flags) | Self::Unpause(flags) => &flags.store,
            Self::Backup(flags) => &flags.store,
            Self::Restore(flags) => &flags.store,
            Self::History(flags) => &flags.store,
            Self::ReplaceVolumes(flags) => &flags.store,
            Self::RotateToken(flags) => &flags.store,
            Self::HandOver(flags) => &flags.store,
            Self::Drill(flags) => &flags.store,
            Self::Repair(flags) => &flags.store,
        };
        (namespace.as_deref(), Some(name))
    }
}

/// The flag `--namespace`, which can precede or follow the command, as for kubectl.
pub(super) fn namespace_flag() -> Arg {
    let flag = Arg::new("namespace").long("namespace").short('n').value_name("NAME").env("KVS_NAMESPACE").global(true);
    flag.help("The namespace; by default the namespace of the kubeconfig's context")
}

/// The name and namespace of a store.
#[derive(Debug, Clone, Args)]
pub(crate) struct StoreFlags {
    /// The store's name
    pub(crate) name: String,
    #[arg(from_global)]
    pub(crate) namespace: Option<String>,
}

/// Whether to wait for completion, and how long.
#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct WaitFlags {
    /// Return immediately instead of waiting for completion
    #[arg(long, env = "KVS_KUBECTL_NO_WAIT", value_parser = BoolishValueParser::new())]
    no_wait: bool,
    /// The maximum time to wait for completion. A restore of some keys continues while it makes progress
    #[arg(long, value_name = "SECONDS", default_value_t = 300, env = "KVS_KUBECTL_WAIT",
          value_parser = clap::value_parser!(u64).range(1..=86_400))]
    wait: u64,
}

impl WaitFlags {
    /// The maximum time to wait; `None` with `--no-wait`.
    pub(crate) fn limit(self) -> Option<Duration> {
        (!self.no_wait).then(|| Duration::from_secs(self.wait))
    }

    /// The maximum time to wait for a step that later ones need, even with `--no-wait`.
    pub(crate) const fn limit_of_a_step(self) -> Duration {
        Duration::from_secs(self.wait)
    }
}

/// The arguments of `hibernate`, `resume`, `pause` and `unpause`.
#[derive(Debug, Clone, Args)]
pub(crate) struct ChangeFlags {
    #[command(flatten)]
    pub(crate) store: StoreFlags,
    #[command(flatten)]
    pub(crate) wait: WaitFlags,
}

/// The arguments of `logs`.
#[derive(Debug, Clone, Args)]
pub(crate) struct LogsFlags {
    #[command(flatten)]
    pub(crate) store: StoreFlags,
    /// The maximum number of lines of each log, from its end
    #[arg(long, value_name = "LINES", default_value_t = 1_000, env = "KVS_LOGS_TAIL",
          value_parser = clap::value_parser!(i64).range(1..=1_000_000))]
    pub(crate) tail: i64,
    /// Print only the logs before the last restart
    #[arg(long, short, env = "KVS_LOGS_PREVIOUS", value_parser = BoolishValueParser::new())]
    pub(crate) previous: bool,
}

/// The arguments of `report`.
#[derive(Debug, Clone, Args)]
pub(crate) struct ReportFlags {
    #[command(flatten)]
    pub(crate) store: StoreFlags,
    /// The new directory; by default NAME-report
    #[arg(long, value_name = "DIR", env = "KVS_REPORT_TO")]
    pub(crate) to: Option<PathBuf>,
}

/// The arguments of `kubectl kvs backup`, which differ from those of `kvs-client backup`.
#[derive(Debug, Clone, Args)]
pub(crate) struct KubectlBackupFlags {
    #[command(flatten)]
    pub(crate) store: StoreFlags,
    #[command(flatten)]
    pub(crate) target: Box<TargetFlags>,
    /// The name of the KvsBackup; by default the store's name and the time
    #[arg(long = "name", value_name = "NAME", env = "KVS_KUBECTL_BACKUP_NAME")]
    pub(crate) backup: Option<String>,
    #[command(flatten)]
    pub(crate) wait: WaitFlags,
}

/// The arguments of `kubectl kvs backups`.
#[derive(Debug, Clone, Args)]
pub(crate) struct KubectlBackupsFlags {
    /// The store's name, which need not exist; by default all backups on the volume or in the bucket
    pub(crate) name: Option<String>,
    #[arg(from_global)]
    pub(crate) namespace: Option<String>,
    #[command(flatten)]
    pub(crate) target: Box<TargetFlags>,
    /// Print only the state that a restore to this time would give: such as 14:02, latest or before-flush
    #[arg(long, value_name = "TIME", env = "KVS_BACKUPS_UNTIL", requires = "name")]
    pub(crate) until: Option<Until>,
    /// With --until, the store, if the archive has several
    #[arg(long, value_name = "NAMESPACE/NAME", env = "KVS_BACKUPS_FROM_STORE", requires = "until")]
    pub(crate) from_store: Option<String>,
    /// The server image that reads the backups; by default that of the store or the operator
    #[arg(long, value_name = "IMAGE", env = "KVS_KUBECTL_IMAGE")]
    pub(crate) image: Option<String>,
    /// The maximum time to wait for the list
    #[arg(long, value_name = "SECONDS", default_value_t = 300, env = "KVS_KUBECTL_WAIT",
          value_parser = clap::value_parser!(u64).range(1..=86_400))]
    pub(crate) wait: u64,
}

/// The arguments of `history`.
#[derive(Debug, Clone, Args)]
pub(crate) struct HistoryFlags {
    #[command(flatten)]
    pub(crate) store: StoreFlags,
    #[command(flatten)]
    pub(crate) query: Box<HistoryQuery>,
    #[command(flatten)]
    pub(crate) target: Box<TargetFlags>,
    /// The server image that reads the archive; by default that of the store or the operator
    #[arg(long, value_name = "IMAGE", env = "KVS_KUBECTL_IMAGE")]
    pub(crate) image: Option<String>,
    /// The maximum time to wait for the history
    #[arg(long, value_name = "SECONDS", default_value_t = 900, env = "KVS_HISTORY_WAIT",
          value_parser = clap::value_parser!(u64).range(1..=86_400))]
    pub(crate) wait: u64,
}

/// The arguments of `restore`.
#[derive(Debug, Clone, Args)]
#[command(group = clap::ArgGroup::new("choice").args(["newest", "until"]))]
pub(crate) struct RestoreFlags {
    #[command(flatten)]
    pub(crate) store: StoreFlags,
    /// Replace the data of the existing store, by default with its newest backup; prints the plan and asks first
    #[arg(long, env = "KVS_RESTORE_IN_PLACE", value_parser = BoolishValueParser::new())]
    #[arg(conflicts_with_all = ["like", "size", "no_wait"])]
    pub(crate) in_place: bool,
    /// Finish an interrupted restore in place without asking; never starts a restore
    #[arg(long = "continue", env = "KVS_RESTORE_CONTINUE", value_parser = BoolishValueParser::new())]
    #[arg(conflicts_with_all = ["like", "size", "no_wait", "until", "from", "newest"])]
    pub(crate) continues: bool,
    #[command(flatten)]
    pub(crate) keys: Box<KeyFlags>,
    /// With --in-place, --key, --prefix or --db, don't ask
    #[arg(long, env = "KVS_RESTORE_YES", value_parser = BoolishValueParser::new())]
    pub(crate) yes: bool,
    /// Restore this time from the archive: such as 14:02, '2026-03-01 14:02:30 UTC' or '10m ago'; or latest; or before-flush
    #[arg(long, value_name = "TIME", env = "KVS_RESTORE_UNTIL", conflicts_with = "from")]
    pub(crate) until: Option<String>,
    /// The KvsBackup, in the same namespace; it takes precedence over --claim and --bucket
    #[arg(long, value_name = "BACKUP", env = "KVS_RESTORE_FROM")]
    pub(crate) from: Option<String>,
    #[command(flatten)]
    pub(crate) target: Box<TargetFlags>,
    /// Restore the newest backup in --path; without this flag, --path is the directory of one backup
    #[arg(long, env = "KVS_KUBECTL_RESTORE_NEWEST", value_parser = BoolishValueParser::new(), conflicts_with = "from")]
    pub(crate) newest: bool,
    /// With --newest or --until, the store whose data to restore, if --path has backups of several stores
    #[arg(long, value_name = "NAMESPACE/NAME", env = "KVS_RESTORE_FROM_STORE", requires = "choice")]
    pub(crate) from_store: Option<String>,
    /// Copy the spec of this store; with --from, by default the spec of the store that was backed up
    #[arg(long, value_name = "STORE", env = "KVS_RESTORE_LIKE")]
    pub(crate) like: Option<String>,
    /// The size of the new store's volume, such as 10Gi; by default the size in the copied spec, or 1Gi
    #[arg(long, value_name = "SIZE", env = "KVS_RESTORE_SIZE")]
    pub(crate) size: Option<String>,
    #[command(flatten)]
    pub(crate) wait: WaitFlags,
}

/// The arguments of `kubectl kvs hand-over`.
#[derive(Debug, Clone, Args)]
pub(crate) struct KubectlHandOverFlags {
    #[command(flatten)]
    pub(crate) store: StoreFlags,
    /// The name in the standby's spec.bootstrap.standby
    #[arg(long, value_name = "NAME", env = "KVS_HAND_OVER_TO")]
    pub(crate) to: Successor,
    /// In the standby's cluster: take over without the writes that the archive lacks; prints the loss and asks first
    #[arg(long, env = "KVS_KUBECTL_HAND_OVER_FORCE", value_parser = BoolishValueParser::new())]
    pub(crate) force: bool,
    /// With --force, after the store has started empty: the timeline of the former data
    #[arg(long, value_name = "NAME", env = "KVS_HAND_OVER_TIMELINE", requires = "force",
          value_parser = |name: &str| TimelineId::try_from(name.to_owned()))]
    pub(crate) timeline: Option<TimelineId>,
    /// Don't ask
    #[arg(long, env = "KVS_HAND_OVER_YES", value_parser = BoolishValueParser::new())]
    pub(crate) yes: bool,
    /// The maximum time to wait for each step
    #[arg(long, value_name = "SECONDS", default_value_t = 300, env = "KVS_KUBECTL_WAIT",
          value_parser = clap::value_parser!(u64).range(1..=86_400))]
    pub(crate) wait: u64,
}

/// The arguments of `drill`.
#[derive(Debug, Clone, Args)]
pub(crate) struct DrillFlags {
    #[command(flatten)]
    pub(crate) store: StoreFlags,
    #[command(flatten)]
    pub(crate) target: Box<TargetFlags>,
    /// Restore this time from the archive instead: such as 14:02, latest or before-flush
    #[arg(long, value_name = "TIME", env = "KVS_DRILL_UNTIL")]
    pub(crate) until: Option<String>,
    /// The store whose backup to restore; by default the store itself
    #[arg(long, value_name = "NAMESPACE/NAME", env = "KVS_DRILL_FROM_STORE")]
    pub(crate) from_store: Option<String>,
    /// The server image that reads and restores the backup; by default that of the store or the operator
    #[arg(long, value_name = "IMAGE", env = "KVS_KUBECTL_IMAGE")]
    pub(crate) image: Option<String>,
    /// The size of the scratch store's volume, such as 2Gi; by default that of the store
    #[arg(long, value_name = "SIZE", env = "KVS_DRILL_SIZE")]
    pub(crate) size: Option<String>,
    /// The maximum time to wait for the list of backups, and then for progress of the restore
    #[arg(long, value_name = "SECONDS", default_value_t = 3_600, env = "KVS_DRILL_WAIT",
          value_parser = clap::value_parser!(u64).range(1..=86_400))]
    pub(crate) wait: u64,
}

/// The arguments of `replace-volumes`.
#[derive(Debug, Clone, Args)]
pub(crate) struct ReplaceVolumesFlags {
    #[command(flatten)]
    pub(crate) store: StoreFlags,
    /// Replace the volume of this member, for example after the loss of its node; by default all that differ from the spec
    #[arg(long, value_name = "NUMBER", env = "KVS_REPLACE_VOLUMES_MEMBER")]
    pub(crate) member: Option<usize>,
    /// Don't ask
    #[arg(long, env = "KVS_REPLACE_VOLUMES_YES", value_parser = BoolishValueParser::new())]
    pub(crate) yes: bool,
    /// The maximum time to wait for each member
    #[arg(long, value_name = "SECONDS", default_value_t = 3_600, env = "KVS_REPLACE_VOLUMES_WAIT",
          value_parser = clap::value_parser!(u64).range(1..=86_400))]
    pub(crate) wait: u64,
}

/// The arguments of `rotate-token`.
#[derive(Debug, Clone, Args)]
pub(crate) struct RotateTokenFlags {
    #[command(flatten)]
    pub(crate) store: StoreFlags,
    /// Revoke the old token; first names the clients that still use it, and asks
    #[arg(long, env = "KVS_ROTATE_TOKEN_REVOKE", value_parser = BoolishValueParser::new())]
    pub(crate) revoke: bool,
    /// Don't ask
    #[arg(long, env = "KVS_ROTATE_TOKEN_YES", value_parser = BoolishValueParser::new())]
    pub(crate) yes: bool,
    /// The maximum time to wait until all members have loaded the tokens
    #[arg(long, value_name = "SECONDS", default_value_t = 1_800, env = "KVS_ROTATE_TOKEN_WAIT",
          value_parser = clap::value_parser!(u64).range(1..=86_400))]
    pub(crate) wait: u64,
}

/// The arguments of `repair`.
#[derive(Debug, Clone, Args)]
pub(crate) struct RepairFlags {
    #[command(flatten)]
    pub(crate) store: StoreFlags,
    /// Replace the damaged data with the keys that can be saved; the damaged data stays on the volume
    #[arg(long, env = "KVS_REPAIR_YES", value_parser = BoolishValueParser::new())]
    pub(crate) yes: bool,
    /// The maximum time to wait for each of the two Jobs
    #[arg(long, value_name = "SECONDS", default_value_t = 3_600, env = "KVS_REPAIR_WAIT",
          value_parser = clap::value_parser!(u64).range(1..=86_400))]
    pub(crate) wait: u64,
}
