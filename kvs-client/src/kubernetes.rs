//! Runs the commands of `kubectl kvs`, which manage the KvsStores of a cluster through its API server. `kvs-client
//! kubectl` runs the same commands.
//!
//! Invariants: the commands use the permissions of the calling user, and each command needs only the permissions for
//! its own calls. An error names the missing permission. No output contains the value of a Secret.

mod backup;
mod backups;
mod change;
mod collect;
mod doctor;
mod drill;
mod finding;
mod group;
mod hand_over;
mod history;
mod in_place;
mod job;
mod logs;
mod nodes;
mod progress;
mod recover;
mod repair;
mod replace_volumes;
mod report;
mod restore;
mod restore_keys;
mod rotate_token;
mod scratch;
mod shards;
mod source;
mod standby;
mod status;
mod target;

use crate::arguments::{ConnectionFlags, KubectlCommand};
use crate::cluster::{ClusterAccess, StoreName};
use crate::connection::api_server::Cluster;
use crate::connection::session::{Session, Target};
use crate::connection::store::Store;
use crate::error::Error;
use crate::output::Output;

/// Runs one command.
pub(crate) async fn run(
    command: KubectlCommand,
    access: &ClusterAccess,
    connection: &ConnectionFlags,
    output: Output,
) -> Result<(), Error> {
    let (namespace, name) = command.store();
    let cluster = &Cluster::connect(access, namespace.map(str::to_owned), connection.timeout()).await?;
    let id = &StoreName { namespace: cluster.namespace.clone(), name: name.unwrap_or_default().to_owned() };
    match &command {
        KubectlCommand::Status { name: None, .. } => status::run_all(cluster, output).await,
        KubectlCommand::Status { .. } => status::run(cluster, id, output).await,
        KubectlCommand::Doctor { .. } => doctor::run(cluster, id, output).await,
        KubectlCommand::Logs(flags) => logs::run(cluster, id, flags).await,
        KubectlCommand::Report(flags) => report::run(cluster, id, flags, output).await,
        KubectlCommand::Backup(flags) => backup::run(cluster, id, flags, output).await,
        KubectlCommand::Backups(flags) if let Some(until) = flags.until => {
            let database = connection.db.filter(|_| connection.has_db_flag);
            backups::print_point(cluster, id, until, database, flags, output).await
        }
        KubectlCommand::Backups(flags) => backups::run(cluster, flags, output).await,
        KubectlCommand::HandOver(flags) if flags.force => hand_over::forced(cluster, id, flags, output).await,
        KubectlCommand::HandOver(flags) => {
            let store = Target::Store(Box::new(Store::new(id.clone(), access.clone(), connection.security.clone())));
            hand_over::planned(cluster, id, &mut Session::new(store, connection.timeout()), flags, output).await
        }
        KubectlCommand::Drill(flags) => drill::run(cluster, id, flags, output).await,
        KubectlCommand::History(flags) => history::run(cluster, id, connection, flags, output).await,
        KubectlCommand::Restore(flags) if flags.keys.is_used() || connection.has_db_flag => {
            restore_keys::run(cluster, id, connection, flags, output).await
        }
        KubectlCommand::Restore(flags) if flags.in_place || flags.continues => {
            in_place::run(cluster, id, flags, output).await
        }
        KubectlCommand::Restore(flags) => restore::run(cluster, id, flags, output).await,
        KubectlCommand::ReplaceVolumes(flags) => replace_volumes::run(cluster, id, flags, output).await,
        KubectlCommand::RotateToken(flags) => rotate_token::run(cluster, id, connection, flags, output).await,
        KubectlCommand::Repair(flags) => repair::run(cluster, id, flags, output).await,
        KubectlCommand::Recover { yes, wait, .. } => recover::run(cluster, id, *yes, wait.limit(), output).await,
        KubectlCommand::Hibernate(flags) => change::HIBERNATE.run(cluster, id, flags, output).await,
        KubectlCommand::Resume(flags) => change::RESUME.run(cluster, id, flags, output).await,
        KubectlCommand::Pause(flags) => change::PAUSE.run(cluster, id, flags, output).await,
        KubectlCommand::Unpause(flags) => change::UNPAUSE.run(cluster, id, flags, output).await,
    }
}
