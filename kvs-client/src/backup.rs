//! `backup`: downloads a backup of a running store into a directory, DIR. `kvs-server restore` creates a store from
//! that directory. The command also writes DIR.sha256 and the file of `--termination-log`, and deletes the older
//! backups that `--remove` names.
//!
//! Invariants: DIR exists only when the backup is complete (see `partial`). An older backup is removed only after the
//! new backup is complete.
//!
//! | killed after               | leaves                                                                      |
//! |----------------------------|-----------------------------------------------------------------------------|
//! | DIR.partial is created     | that directory, which the next run empties and fills again                  |
//! | DIR.sha256 is written      | DIR.partial and DIR.sha256; the next run replaces both                      |
//! | DIR.partial is renamed     | the backup; `--reuse` reports it, a run without the flag fails              |
//! | an older backup is renamed | NAME.removing, which the next run with `--remove NAME` deletes              |

mod existing;
mod job;
mod partial;

use std::fs;
use std::path::Path;

use kvs_protocol::backup_record::BackupReport;
use kvs_protocol::{Answer, BackupEnd, BackupPart, Verb};
use serde_json::json;

use crate::arguments::BackupFlags;
use crate::connection::{broken, send_all};
use crate::error::{Error, cannot_write};
use crate::files::{fsync, parent_of};
use crate::output::Output;
use crate::session::Session;

use existing::CompletedBackup;
use partial::PartialBackup;

/// Runs `backup` and prints the result.
pub(crate) async fn run(session: &mut Session, flags: BackupFlags, output: Output) -> Result<(), Error> {
    let backup = make(session, &flags).await;
    if let Some(path) = &flags.termination_log {
        let message = backup.as_ref().map_or_else(Error::as_json, |backup| json!(backup));
        fs::write(path, format!("{message}\n")).map_err(|error| cannot_write(path, &error))?;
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
    let BackupFlags { directory, remove, .. } = flags;
    if flags.parents {
        make_parents(directory)?;
    }
    let mut backup = if flags.reuse && directory.exists() {
        CompletedBackup::existing(directory)?
    } else if job::is_set(job::REPORT_EXISTING)
        && let Some(existing) = job::earlier_backup(directory)
    {
        let mut backup = CompletedBackup::existing(&existing)?;
        backup.kept = remove.iter().filter(|name| parent_of(directory).join(name).exists()).cloned().collect();
        return Ok(backup);
    } else if job::is_set(job::EXISTING_ONLY) {
        let place = parent_of(directory).display();
        return Err(Error::Data(format!(
            "{place} holds no backup of this name; a new backup is impossible, because the store is missing or \
             is waiting to be restored from this backup"
        )));
    } else {
        let mut incoming = PartialBackup::begin(directory)?;
        let report = receive(session, &mut incoming).await.and_then(|end| incoming.finish(&end));
        CompletedBackup::new(report.inspect_err(|_| incoming.discard())?, directory)
    };
    for name in remove {
        if job::is_set(job::SAME_STORE) && existing::is_of_another_store(directory, name, backup.store_id.as_deref()) {
            backup.kept.push(name.clone());
        } else {
            existing::remove(directory, name)?;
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
    send_all(&mut connection.sender, &[Verb::Backup.into()]).await.map_err(|error| failed(error.into()))?;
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

/// Creates the missing parent directories, and makes each directory durable before creating the next.
fn make_parents(directory: &Path) -> Result<(), Error> {
    let missing: Vec<&Path> = parent_of(directory).ancestors().take_while(|path| !path.exists()).collect();
    for path in missing.into_iter().rev().filter(|path| !path.as_os_str().is_empty()) {
        fs::create_dir(path).and_then(|()| fsync(parent_of(path))).map_err(|error| cannot_write(path, &error))?;
    }
    Ok(())
}
