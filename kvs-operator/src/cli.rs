//! Defines the command line of the operator: the commands `run`, `crd` and `selftest`, and their flags. `run.rs`
//! executes the commands.

use std::net::{Ipv6Addr, SocketAddr};

use clap::{Parser, Subcommand};
use kvs_protocol::config::ADMIN_PORT;
use kvs_protocol::version::long_version;
use kvs_resources::image::DEFAULT_SERVER_IMAGE;

use crate::names;

/// The Kubernetes operator of Aryavarth KVS.
#[derive(Debug, Parser)]
#[command(name = "kvs-operator", version = long_version(), propagate_version = true)]
pub struct Cli {
    /// The command to run.
    #[command(subcommand)]
    pub command: Command,
}

/// The commands of the operator.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run the operator until SIGTERM
    #[command(
        after_help = "Examples:\n  kvs-operator run\n  kvs-operator run --watch-namespace shop --admin-addr 127.0.0.1:9090"
    )]
    Run(RunArguments),
    /// Print the CRDs of KvsStore, KvsBackup and KvsBackupSchedule as YAML
    #[command(
        after_help = "Examples:\n  kvs-operator crd > crds.yaml\n  kvs-operator crd | kubectl apply --server-side -f -"
    )]
    Crd,
    /// Print the JSON schema for the values of the chart kvs-store, which is generated from the CRD
    #[command(hide = true)]
    StoreValuesSchema,
    /// Test the operator: create a store, wait until it is Ready, and delete it with its data
    #[command(
        after_help = "Examples:\n  kvs-operator selftest\n  kvs-operator selftest --namespace shop --storage-class fast --timeout-seconds 300"
    )]
    Selftest(SelftestArguments),
}

/// The arguments of `kvs-operator run`.
#[derive(Debug, clap::Args)]
pub struct RunArguments {
    /// Server image for stores without spec.image; existing stores get it at their next restart
    #[arg(long, env = "KVS_SERVER_IMAGE", default_value = DEFAULT_SERVER_IMAGE)]
    pub server_image: String,
    /// The namespace to manage; by default all namespaces
    #[arg(long, env = "KVS_WATCH_NAMESPACE", value_name = "NAMESPACE")]
    pub watch_namespace: Option<String>,
    /// The address for /livez, /readyz and /metrics; the default covers all IPv4 and IPv6 addresses
    #[arg(long, env = "KVS_ADMIN_ADDR", default_value_t = SocketAddr::from((Ipv6Addr::UNSPECIFIED, ADMIN_PORT)), value_name = "IP:PORT")]
    pub admin_addr: SocketAddr,
    /// The maximum number of concurrent reconciles, 1 to 256
    #[arg(long, env = "KVS_CONCURRENCY", default_value_t = 16, value_parser = clap::value_parser!(u16).range(1..=256))]
    pub concurrency: u16,
    /// The Lease for leader election; operators that manage the same stores must use the same one
    #[arg(long, env = "KVS_LEASE_NAME", default_value = names::OPERATOR, value_name = "NAME")]
    pub lease_name: String,
    /// The namespace of the Lease; by default that of the pod or of the kubeconfig
    #[arg(long, env = "KVS_LEASE_NAMESPACE", value_name = "NAMESPACE")]
    pub lease_namespace: Option<String>,
    /// The name of the operator's pod, for events and for the holder of the Lease
    #[arg(long, env = "POD_NAME", hide = true)]
    pub pod_name: Option<String>,
    /// The UID of the operator's pod
    #[arg(long, env = "POD_UID", hide = true)]
    pub pod_uid: Option<String>,
}

/// The arguments of `kvs-operator selftest`.
#[derive(Debug, clap::Args)]
pub struct SelftestArguments {
    /// The namespace for the test store; by default that of the kubeconfig or of the pod
    #[arg(long)]
    pub namespace: Option<String>,
    /// The maximum time to wait for Ready, in seconds
    #[arg(long, default_value_t = 120, value_parser = clap::value_parser!(u64).range(1..=3600))]
    pub timeout_seconds: u64,
    /// The size of the volume
    #[arg(long, default_value = "64Mi")]
    pub storage_size: String,
    /// The StorageClass of the volume; by default that of the cluster
    #[arg(long)]
    pub storage_class: Option<String>,
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn each_visible_command_has_two_examples_that_parse() {
        for command in Cli::command().get_subcommands().filter(|command| !command.is_hide_set()) {
            let name = command.get_name();
            let help = command.get_after_help().map(ToString::to_string).unwrap_or_default();
            let examples: Vec<&str> = help.lines().skip(1).collect();
            assert_eq!(examples.len(), 2, "{name}");
            for example in examples {
                // The shell handles a pipe or a redirection, and everything after it.
                let words = example.split_whitespace().take_while(|word| !matches!(*word, "|" | ">"));
                let matches = Cli::command().try_get_matches_from(words).expect(example);
                assert_eq!(matches.subcommand_name(), Some(name), "{example}");
            }
        }
    }
}
