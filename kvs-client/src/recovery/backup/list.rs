//! `backups`: lists the complete backups in a directory or below a URL, and one level further down. Also lists
//! the archive in that directory.

use std::path::Path;

use kvs_objects::Location;
use kvs_objects::archive::time::Zone;
use kvs_objects::backups::{self, Backup};
use kvs_objects::origin::{Origin, Wanted};
use kvs_objects::shards::PartList;
use serde_json::{Value, json};

use super::archived::{Resolved, Summary};
use super::job;
use crate::arguments::BackupsFlags;
use crate::error::{Error, cannot_read};
use crate::escape;
use crate::output::{Output, print_info};

/// Runs `backups` and prints one line for each backup, oldest first. With a `database`, `before-flush` ignores the flushes
/// of the others.
pub(crate) fn run(flags: &BackupsFlags, database: Option<u8>, output: Output) -> Result<(), Error> {
    let lines = lines(flags, database);
    if let (Err(error), Some(path)) = (&lines, &flags.termination_log) {
        job::write_termination_log(path, &error.as_json())?;
    }
    let lines = lines?;
    if lines.is_empty() && output != Output::Json {
        print_info(&format!("{} holds no complete backup", flags.location.display()));
    }
    lines.iter().try_for_each(|(text, object)| output.report(text, object))
}

/// What the command prints, as text and as JSON.
fn lines(flags: &BackupsFlags, database: Option<u8>) -> Result<Vec<(String, Value)>, Error> {
    let (target, zone) = (Location::parse(&flags.location)?, Zone::local());
    if let Some(until) = flags.until {
        let wanted = flags.from_store.as_deref().map_or(Wanted::Own(flags.own_store.as_deref()), Wanted::Named);
        let of_user = flags.zone.as_deref().and_then(Zone::named).unwrap_or_else(Zone::local);
        let point = Resolved::find(&target, until, database, wanted, &of_user)?;
        return Ok(vec![(point.describe(&zone), json!({"point": point}))]);
    }
    let backups = backup_lines(&flags.location)?;
    let line = |summary: Summary| (escape::join(&summary.lines(&zone)), json!({"archive": summary}));
    Ok(backups.into_iter().chain(Summary::all(&target)?.into_iter().map(line)).collect())
}

/// Each backup as text and as JSON.
fn backup_lines(location: &Path) -> Result<Vec<(String, Value)>, Error> {
    let found = backups::find(&Location::parse(location)?, 1).map_err(|error| cannot_read(location, &error))?;
    let line = |Backup { location, path, completed, bytes }| {
        let (completed, Origin { store, store_id, last_sequence }) =
            (job::time_text(completed), job::origin(&location)?);
        let (time, id) = (completed.as_deref().unwrap_or("-"), store_id.as_deref().unwrap_or("-"));
        let text = escape::line(&format!("{time}  {bytes:>12} bytes  store {id}  {path}"));
        let mut object = json!({
            "path": path, "completed": completed, "bytes": bytes,
            "store": store, "storeId": store_id, "lastSequence": last_sequence,
        });
        // A damaged list is reported by the restore.
        if let Ok(Some(list)) = PartList::of(&location) {
            object["shards"] = json!(list.shards());
        }
        Ok((text, object))
    };
    found.into_iter().map(line).collect()
}
