//! `backup`: streams a backup of a running store into a directory or a bucket, DIR. `kvs-server restore` creates a
//! store from it. The command also writes DIR.sha256 and the file of `--termination-log`, and deletes the older backups
//! that `--remove` names. Only the modules `directory` and `bucket` depend on the kind of DIR.
//!
//! Invariant: an older backup is removed only after the new backup is complete, and only if both are of the same store.
//! A KvsBackup that a user has written may also remove those of other stores.

pub(crate) mod archived;
mod bucket;
mod directory;
mod existing;
pub(super) mod job;
pub(crate) mod list;
mod partial;
mod shards;
mod sink;
pub(super) mod stream;

use kvs_objects::Location;
use kvs_protocol::ErrorCode;
use kvs_protocol::backup_record::BackupReport;
use kvs_protocol::refusal::Refusal;
use serde_json::json;

use crate::arguments::BackupFlags;
use crate::connection::session::Session;
use crate::connection::shards::{session_of, status};
use crate::error::{Error, cannot_write};
use crate::output::{Output, print_info};
use crate::transfer::files::{ignore_missing, with_suffix};

use existing::{CompletedBackup, exists};
use job::Caller;
pub(super) use partial::FileObserver;
use partial::PartialBackup;

/// How often a backup is begun if the server cancels it. A burst of writes passes, but a slow target stays slow.
const MAX_ATTEMPTS: u32 = 3;

/// Runs `backup` and prints the result.
pub(crate) async fn run(session: &mut Session, flags: BackupFlags, output: Output) -> Result<(), Error> {
    let backup = make(session, &flags).await;
    if let Some(path) = &flags.termination_log {
        let message = backup.as_ref().map_or_else(Error::as_json, |backup| json!(backup));
        job::write_termination_log(path, &message)?;
    }
    let backup = backup?;
    let BackupReport { folder: name, files, bytes, .. } = &backup.report;
    let advice = match backup.shards.len() {
        0 => "--data-dir DIR` makes a store of it".to_owned(),
        count => format!("--shard NUMBER --data-dir DIR` restores one of its {count} shards"),
    };
    let text =
        format!("backed up into {name}: {files} files of {bytes} bytes; `kvs-server restore --from {name} {advice}");
    output.report(&text, &json!(backup))?;

    // A Job reports the kept backups in its termination message, and a failed Job would be repeated.
    if backup.kept.is_empty() || Caller::find() != Caller::User {
        return Ok(());
    }
    Err(Error::Condition(format!(
        "kept {}, which may be the last backup of another store; if this store has lost its data, restore that backup; \
         otherwise delete it by hand when you no longer need its data",
        backup.kept.join(", ")
    )))
}

/// Downloads a backup or finds an existing one. Then removes the older backups that `--remove` names.
async fn make(session: &mut Session, flags: &BackupFlags) -> Result<CompletedBackup, Error> {
    let location = &Location::parse(&flags.directory)?;
    flags.remove.iter().try_for_each(|name| existing::check_name(location, name))?;
    match location {
        Location::Local(path) if flags.parents => directory::make_parents(path)?,
        Location::Remote(object) if object.key.is_empty() => {
            return Err(Error::Usage(format!("{location} is a whole bucket; add a name, as in {location}/monday")));
        }
        _ => {}
    }
    let mut backup = if flags.reuse && exists(location)? {
        let backup = CompletedBackup::existing(location)?;
        // The name of a Job's backup has the uid of its KvsBackup, and the store may be gone when the Job is repeated.
        if Caller::find() == Caller::User {
            refuse_other_store(session, &backup).await?;
        }
        backup
    } else if let Some(existing) = job::backup_of_former_store(session, location).await? {
        let mut backup = CompletedBackup::existing(&existing)?;
        for name in &flags.remove {
            if exists(&location.parent().join(name))? {
                backup.kept.push(name.clone());
            }
        }
        return Ok(backup);
    } else if job::is_set(job::EXISTING_ONLY) {
        return Err(Error::Data(format!(
            "{} holds no backup of this name and store; a new backup is impossible, because the store is missing or \
             is waiting to be restored from this backup",
            location.parent()
        )));
    } else {
        let mut backup = CompletedBackup::new(download_with_retries(session, location).await?, location)?;
        // Count afterwards, so that a backup during a flush is not taken for one from before it. The backup is sound
        // without the number.
        backup.keys = shards::count_keys(session).await.ok().flatten();
        backup
    };
    for name in &flags.remove {
        if must_keep(location, name, &backup)? {
            backup.kept.push(name.clone());
        } else {
            existing::remove(location, name)?;
        }
    }
    Ok(backup)
}

/// Fails unless an existing backup has the id of the store. With shards, that is the id of shard 0.
async fn refuse_other_store(session: &mut Session, backup: &CompletedBackup) -> Result<(), Error> {
    let own = match status(session).await? {
        Some(status) => session_of(session, &status, 0)?.store_id().await?,
        None => session.store_id().await?,
    };
    if own.is_some() && own == backup.store_id {
        return Ok(());
    }
    Err(Error::Condition(format!(
        "nothing was backed up: {} is a backup of another store; check the address, or choose another name",
        backup.report.folder
    )))
}

/// Whether the backup `name` stays beside the `new` one, although `--remove` names it.
fn must_keep(location: &Location, name: &str, new: &CompletedBackup) -> Result<bool, Error> {
    match Caller::find() {
        Caller::KvsBackup => return Ok(false),
        Caller::User => existing::refuse_other_files(location, name)?,
        Caller::Schedule => {}
    }
    existing::is_of_another_store(location, name, new.store_id.as_deref())
}

/// Repeats a backup that the server has cancelled because writes needed its space.
async fn download_with_retries(session: &mut Session, location: &Location) -> Result<BackupReport, Error> {
    for _ in 1..MAX_ATTEMPTS {
        match download(session, location).await {
            Err(Error::Refused { error, .. }) if error.code == ErrorCode::NoSpace => {
                print_info("the server has cancelled the backup, because writes needed its space; beginning again");
            }
            report => return report,
        }
    }
    download(session, location).await
}

/// Makes a new backup. A server that has only a part of the store refuses an ordinary one.
async fn download(session: &mut Session, location: &Location) -> Result<BackupReport, Error> {
    match download_one(session, location, None).await {
        Err(Error::Refused { error, .. }) if error.refusal == Some(Refusal::NeedsShard) => {
            shards::download(session, location).await
        }
        report => report,
    }
}

/// Makes an ordinary backup of the server or the shard of `session`.
pub(super) async fn download_one(
    session: &mut Session,
    location: &Location,
    observer: Option<Box<dyn FileObserver>>,
) -> Result<BackupReport, Error> {
    let mut incoming = PartialBackup::begin(location)?;
    incoming.observer = observer;
    let report = stream::receive(session, &mut incoming).await.and_then(|end| incoming.finish(&end));
    report.inspect_err(|_| incoming.discard())
}

/// Deletes a backup, or what an interrupted one has left.
pub(super) fn remove_with_remains(backup: &Location) -> Result<(), Error> {
    match backup {
        Location::Local(path) => {
            let partial = with_suffix(path, ".partial");
            ignore_missing(std::fs::remove_dir_all(&partial)).map_err(|error| cannot_write(&partial, &error))?;
            directory::remove(path)
        }
        Location::Remote(object) => bucket::remove(object).map_err(|error| cannot_write(backup.shown(), &error)),
    }
}
