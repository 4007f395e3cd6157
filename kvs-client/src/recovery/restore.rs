//! `restore`: brings some keys back into a running store. It restores these keys beside the store, exports them from
//! there, and imports them. `kubectl kvs restore` does the first two steps in a scratch store.

mod held_jobs;
mod left_alone;
mod plan;
mod report;
mod scratch;
mod undone;

use std::ffi::OsString;
use std::time::Duration;

use kvs_objects::Location;
use kvs_objects::archive::Until;
use kvs_objects::archive::backlog::{Backlog, Decision};
use kvs_objects::archive::time::{self, Zone};
use kvs_objects::origin::Wanted;
use kvs_objects::selection::Selection;
use kvs_protocol::archive::Progress;

use crate::arguments::LocalRestoreFlags;
use crate::connection::release;
use crate::connection::retry::Retry;
use crate::connection::shards::Router;
use crate::error::Error;
use crate::output::{Output, print_info};
use crate::recovery::archive::{entries_after, group_of};
use crate::recovery::backup::archived::Resolved;
use crate::transfer::import::OldKeys;

pub(crate) use plan::KeyRestore;
pub(crate) use report::Report;
use scratch::Scratch;

/// The archiver uploads new changes within this time.
pub(crate) const CHANGES_WAIT: Duration = Duration::from_secs(15);
/// This many changed keys take about 600 MB of memory.
const MAX_CHANGED_KEYS: usize = 10_000_000;

/// Runs `kvs-client restore`.
pub(crate) async fn run(
    session: Router,
    selection: &Selection,
    flags: &LocalRestoreFlags,
    output: Output,
) -> Result<(), Error> {
    let mut restore =
        KeyRestore { session, selection, flags: &flags.keys, is_confirmed: flags.yes, declined_code: 1, output };
    let (target, zone) = (Location::parse(&flags.from)?, Zone::local());
    release::check_store(&mut restore.session).await?;

    let mut source: Vec<OsString> = vec!["--from".into(), flags.from.clone().into()];
    let wanted = flags.from_store.as_deref().map_or(Wanted::Own(None), Wanted::Named);
    let (mut flushes, mut resolved) = (Vec::new(), None);
    let description = match flags.until {
        None if Resolved::find(&target, Until::Latest, None, wanted, &zone).is_ok() => {
            let advice = "name a time with --until; `kvs-client history` lists the changes of a key";
            return Err(Error::Usage(format!("{target} is an archive, and not one backup; {advice}")));
        }
        None => format!("the backup {target}"),
        Some(until) => {
            wait_for_archive(&mut restore, until).await?;
            let point = &*resolved.insert(Resolved::find(&target, until, Some(selection.database), wanted, &zone)?);
            restore.check_times(Some(point))?;
            let has_archive = restore.archive().await.is_some();
            let is_foreign =
                has_archive && group_of(&mut restore.session).await.is_ok_and(|group| !point.groups.contains(&group));
            restore.check_later_writes_are_known(has_archive && !is_foreign)?;
            if !has_archive {
                print_info("the store reports no archive, so this one may belong to another store; check the address");
            } else if is_foreign {
                print_info(&format!(
                    "the store does not write the archive in {target}, which may belong to another store; check --from. \
                     Only the store's own archive can undo this restore"
                ));
            }
            flushes = point.flush_lines(&zone);
            source.extend(point.server_flags().into_iter().map(OsString::from));
            let owner = point.store.as_ref().map(|store| format!(" of {store}")).unwrap_or_default();
            format!("the state of {} (archive{owner} in {target})", point.describe(&zone))
        }
    };
    let parent = flags.scratch_dir.clone().unwrap_or_else(std::env::temp_dir);
    let needs = format!("a copy of the selected keys in {}, until they are read", parent.display());
    restore.begin(&description, &needs, flushes).await?;
    let mut old = OldKeys::new(&parent)?;
    let report = Scratch::create(&parent)?.export(&source, selection, &old).await?;
    restore.check_old_keys(&mut old, &report)?;
    let history = async |words: Vec<String>| super::history::read(&flags.from, &words).await;
    let undone = restore.find_undone(&mut old, resolved.as_ref(), MAX_CHANGED_KEYS, history).await?;
    restore.finish(&old, undone).await
}

/// Gives the store's archiver the time to upload the mistake, which may be seconds old.
async fn wait_for_archive(restore: &mut KeyRestore<'_>, until: Until) -> Result<(), Error> {
    let asked_ms = time::now();
    let mut retry = Retry::new(CHANGES_WAIT);
    let mut can_wait = true;
    while let Some(archive) = restore.archive().await.filter(|archive| archive.handed_over.is_none()) {
        match backlog(restore, archive, can_wait).await.decide(until, asked_ms) {
            Decision::Current => break,
            Decision::Wait => {
                retry.announce("the archive gets the last writes");
                can_wait = retry.pause().await;
            }
            Decision::Warn(cause) => {
                print_info(&format!("the archive is not current ({cause}); check that the archiver runs"));
                break;
            }
            Decision::Refuse { missing, cause } => {
                let advice = "check that the archiver runs and repeat the command, or name a time instead";
                return Err(Error::Data(format!("the archive may lack {missing} ({cause}); {advice}")));
            }
        }
    }
    Ok(())
}

/// The archive of an idle store is behind too, so only the store's log shows an archiver that has just stopped.
async fn backlog(restore: &mut KeyRestore<'_>, archive: Progress, can_wait: bool) -> Backlog {
    let fault = archive.fault(time::now()).or(archive.problem);
    let mut backlog = Backlog { end_ms: archive.range_ms.map(|(_, end)| end), can_wait, fault, log: None };
    if !can_wait && backlog.fault.is_none() {
        match entries_after(&mut restore.session, archive.index).await {
            Ok(log) => backlog.log = Some(log),
            // A token for some databases can't read the log.
            Err(error) => {
                print_info(&format!("cannot tell whether the archive is current, so check its time: {error}"))
            }
        }
    }
    backlog
}
