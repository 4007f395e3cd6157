//! Receives the files of a backup, or of a page of the Raft log, from one server.

use kvs_protocol::maintenance::Maintenance;
use kvs_protocol::{Answer, BackupEnd, BackupPart, Verb};

use super::partial::PartialBackup;
use crate::connection::session::Session;
use crate::connection::stream::{broken, send_all};
use crate::error::Error;

/// Requests a backup and writes its files. Returns the totals that the server sent.
pub(super) async fn receive(session: &mut Session, incoming: &mut PartialBackup) -> Result<BackupEnd, Error> {
    let write = |part| match part {
        BackupPart::File(name) => incoming.file(&name),
        BackupPart::Data(bytes) => incoming.data(&bytes),
        BackupPart::End(_) => Ok(()),
    };
    receive_parts(session, None, write).await
}

/// Sends `request`, or else a request for a backup, and passes each part of the response but the last to `write`.
pub(crate) async fn receive_parts(
    session: &mut Session,
    request: Option<&Maintenance>,
    mut write: impl FnMut(BackupPart) -> Result<(), Error>,
) -> Result<BackupEnd, Error> {
    // The ping waits until a starting store is ready. If the server closes the connection, the ping's error also
    // suggests a likely cause, such as missing TLS.
    session.call(Verb::Ping).await?;
    let (mut connection, limit) = (session.take_connection().await?, session.timeout);
    let place = connection.place.clone();
    let advice = if request.is_some() { "the archiver tries again" } else { "make the backup again" };
    let failed = |error| broken(place.clone(), &error, advice);
    let sent = match request {
        Some(request) => connection.sender.send_maintenance(request).await,
        None => send_all(&mut connection.sender, &[0], &[Verb::Backup.into()]).await,
    };
    sent.map_err(|error| failed(error.into()))?;
    loop {
        let part = tokio::time::timeout(limit, connection.receiver.receive()).await;
        let part = part.map_err(|_| Error::Timeout { place: place.clone(), limit, advice })?.map_err(failed)?;
        match part.body {
            Ok(Answer::Part(BackupPart::End(end))) => {
                session.return_connection(connection);
                return Ok(end);
            }
            Ok(Answer::Part(part)) => write(part)?,
            Ok(_) => return Err(session.unexpected("backup")),
            Err(error) => return Err(Error::Refused { place, error }),
        }
    }
}
