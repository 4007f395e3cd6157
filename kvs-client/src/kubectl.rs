//! Runs the commands of `kubectl kvs`, which manage the KvsStores of a cluster through its API server. `kvs-client
//! kubectl` runs the same commands.
//!
//! Invariants: the commands use the permissions of the calling user, and each command needs only the permissions for
//! its own calls. An error names the missing permission. No output contains the value of a Secret.

mod backup;
mod change;
mod collect;
mod doctor;
mod logs;
mod repair;
mod report;
mod restore;
mod status;
mod store_view;

use std::time::Duration;

use crate::arguments::{KubectlCommand, StoreFlags};
use crate::cluster::Cluster;
use crate::error::Error;
use crate::kubernetes::ClusterAccess;
use crate::output::Output;

/// Runs one command.
pub(crate) async fn run(
    command: KubectlCommand,
    access: &ClusterAccess,
    timeout: Duration,
    output: Output,
) -> Result<(), Error> {
    let StoreFlags { name, namespace } = command.store();
    let cluster = &Cluster::connect(access, namespace.clone(), timeout).await?;
    match &command {
        KubectlCommand::Status { .. } => status::run(cluster, name, output).await,
        KubectlCommand::Doctor { .. } => doctor::run(cluster, name, output).await,
        KubectlCommand::Logs(flags) => logs::run(cluster, flags).await,
        KubectlCommand::Report(flags) => report::run(cluster, flags, output).await,
        KubectlCommand::Backup(flags) => backup::run(cluster, flags, output).await,
        KubectlCommand::Restore(flags) => restore::run(cluster, flags, output).await,
        KubectlCommand::Repair(flags) => repair::run(cluster, flags, output).await,
        KubectlCommand::Hibernate(flags) => change::HIBERNATE.run(cluster, flags, output).await,
        KubectlCommand::Resume(flags) => change::RESUME.run(cluster, flags, output).await,
        KubectlCommand::Pause(flags) => change::PAUSE.run(cluster, flags, output).await,
        KubectlCommand::Unpause(flags) => change::UNPAUSE.run(cluster, flags, output).await,
    }
}
