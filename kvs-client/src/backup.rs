//! `backup`: streams a backup of a running store into a directory or a bucket, DIR. `kvs-server restore` creates a
//! store from it. The command also writes DIR.sha256 and the file of `--termination-log`, and deletes the older backups
//! that `--remove` names. Only the modules `directory` and `bucket` depend on the kind of DIR.
//!
//! Invariant: an older backup is removed only after the new backup is complete.

mod bucket;
mod directory;
mod existing;
mod job;
pub(crate) mod list;
mod partial;
mod sink;

use kvs_objects::Location;
use kvs_protocol::backup_record::BackupReport;
use kvs_protocol::{Answer, BackupEnd, BackupPart, Verb};
use serde_json::json;

use crate::arguments::BackupFlags;
use crate::connection::{broken, send_all};
use crate::error::Error;
use crate::output::Output;
use crate::session::Session;

use existing::{CompletedBackup, exists};
use partial::PartialBackup;

/// Runs `backup` and prints the result.
pub(crate) async fn run(session: &mut Session, flags: BackupFlags, output: Output) -> Result<(), Error> {
    let backup = make(session, &flags).await;
    if let Some(path) = &flags.termination_log {
        let message = backup.as_ref().map_or_else(Error::as_json, |backup| json!(backup));
        job::write_termination_log(path, &message)?;
    }
    let backup = backup?;
    let BackupReport { folder: name, files, bytes, .. } = &backup.report;
    let text = format!(
        "backed up into {name}: {files} files of {bytes} bytes; `kvs-server restore --from {name} --data-dir DIR` makes a store of it"
    );
    output.report(&text, &json!(backup))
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
        CompletedBackup::existing(location)?
    } else if job::is_set(job::REPORT_EXISTING)
        && let Some(existing) = job::earlier_backup(location)?
    {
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
        let mut incoming = PartialBackup::begin(location)?;
        let report = receive(session, &mut incoming).await.and_then(|end| incoming.finish(&end));
        CompletedBackup::new(report.inspect_err(|_| incoming.discard())?, location)?
    };
    for name in &flags.remove {
        if job::is_set(job::SAME_STORE) && existing::is_of_another_store(location, name, backup.store_id.as_deref())? {
            backup.kept.push(name.clone());
        } else {
            existing::remove(location, name)?;
        }
    }
    Ok(backup)
}

/// Requests a backup and writes its files. Returns the totals that the server sent.
async fn receive(session: &mut Session, incoming: &mut PartialBackup) -> Result<BackupEnd, Error> {
    // The ping waits until a starting store is ready. If the server closes the connection, the ping's error also
    // suggests a likely cause, such as missing TLS.
    session.call(Verb::Ping).await?;
    let (mut connection, limit) = (session.take_connection().await?, session.timeout);
    let place = connection.place.clone();
    let advice = "make the backup again";
    let failed = |error| broken(place.clone(), &error, advice);
    send_all(&mut connection.sender, &[0], &[Verb::Backup.into()]).await.map_err(|error| failed(error.into()))?;
    loop {
        let part = tokio::time::timeout(limit, connection.receiver.receive()).await;
        let part = part.map_err(|_| Error::Timeout { place: place.clone(), limit, advice })?.map_err(failed)?;
        match part.body {
            Ok(Answer::Part(BackupPart::File(name))) => incoming.file(&name)?,
            Ok(Answer::Part(BackupPart::Data(bytes))) => incoming.data(&bytes)?,
            Ok(Answer::Part(BackupPart::End(end))) => return Ok(end),
            Ok(_) => return Err(session.unexpected("backup")),
            Err(error) => return Err(Error::Refused { place, error }),
        }
    }
}
