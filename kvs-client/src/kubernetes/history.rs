//! `history`: lists the changes of one key. A Job runs `kvs-server history` on the archive.
//!
//! Invariant: the Job never prints a value, because its output goes into the logs of the cluster.

use std::time::Duration;

use kvs_objects::archive::changes::Line;
use kvs_objects::archive::time::{self, Zone};
use kvs_protocol::backup_record::to_hex;
use serde_json::json;

use super::backups::{self, Reader};
use super::target::Target;
use super::{shards, source};
use crate::arguments::HistoryFlags;
use crate::cluster::StoreName;
use crate::connection::api_server::Cluster;
use crate::error::Error;
use crate::escape;
use crate::output::{Output, print_info};

/// Prints the history, oldest first.
pub(super) async fn run(
    cluster: &Cluster,
    id: &StoreName,
    database: u8,
    flags: &HistoryFlags,
    output: Output,
) -> Result<(), Error> {
    let (times, zone) = (time::range(flags.since, flags.until).map_err(Error::Usage)?, Zone::local());
    let store = &cluster.store_if_any(&id.name).await?;
    shards::require_whole(store, id)?;
    let target = Target::find_archive_for("a history", store, &id.name, &flags.target)?;
    if Target::of_archive(store).as_ref() == Some(&target) {
        source::writes_by(cluster, store, time::now().min(*times.end())).await.iter().for_each(|lack| print_info(lack));
    }
    // Kubernetes would expand `$(NAME)` in a key, and takes only UTF-8.
    let mut words = vec![
        "--hex".to_owned(),
        to_hex(flags.key.as_encoded_bytes()),
        format!("--db={database}"),
        format!("--limit={}", flags.limit),
        format!("--since={}", zone.exact(*times.start())),
        format!("--own-store={}", backups::name_on_volumes(store, id)),
    ];
    words.extend(flags.until.map(|until| format!("--until={}", zone.exact(until))));
    words.extend(flags.from_store.as_ref().map(|store| format!("--from-store={store}")));
    let reader = Reader { cluster, store, image: flags.image.as_deref(), limit: Duration::from_secs(flags.wait) };
    for text in reader.run(&["/kvs-server", "history", "--json", "--from"], &target, &words).await?.lines() {
        match serde_json::from_str::<Line>(text) {
            Ok(line) => output.report(&escape::line(&line.text(&zone)), &json!(line))?,
            Err(_) => print_info(text),
        }
    }
    Ok(())
}
