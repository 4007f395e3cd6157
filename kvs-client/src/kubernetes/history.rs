//! `history`: lists the changes of a key or a prefix. A Job runs `kvs-server history` on the archive.
//!
//! Invariant: the Job never prints a value, because its output goes into the logs of the cluster.

use std::time::Duration;

use kvs_objects::archive::time;

use super::backups::{self, Reader};
use super::target::Target;
use super::{shards, source};
use crate::arguments::{ConnectionFlags, HistoryFlags};
use crate::cluster::StoreName;
use crate::connection::api_server::Cluster;
use crate::error::Error;
use crate::output::{Output, print_info};
use crate::recovery::history;

/// The command of the Job, up to the archive.
pub(super) const COMMAND: [&str; 4] = ["/kvs-server", "history", "--json", "--from"];

/// Prints the history, oldest first.
pub(super) async fn run(
    cluster: &Cluster,
    id: &StoreName,
    connection: &ConnectionFlags,
    flags: &HistoryFlags,
    output: Output,
) -> Result<(), Error> {
    let mut words = history::server_flags(&flags.query, connection.db.unwrap_or(0), connection.has_db_flag)?;
    let store = &cluster.store_if_any(&id.name).await?;
    shards::require_whole(store, id)?;
    let target = Target::find_archive_for("a history", store, &id.name, &flags.target)?;
    if Target::of_archive(store).as_ref() == Some(&target)
        && let Some(lack) = source::writes_by(cluster, store, flags.query.until.unwrap_or_else(time::now)).await
    {
        print_info(&lack);
    }
    words.push(format!("--own-store={}", backups::name_on_volumes(store, id)));
    let reader = Reader { cluster, store, image: flags.image.as_deref(), limit: Duration::from_secs(flags.wait) };
    let lines = reader.run(&COMMAND, &target, &words).await?;
    history::print(&lines, &flags.query, (&id.plugin("restore"), connection.db.unwrap_or(0)), output)
}
