//! Receives the files of a backup, or of a page of the Raft log, from one server.

use kvs_protocol::{Answer, BackupEnd, BackupPart, Verb};

use super::partial::PartialBackup;
use crate::connection::session::Session;
use crate::connection::stream::broken;
use crate::error::Error;

/// Requests a backup and writes its files. Returns the totals that the server sent.
pub(super) async fn receive(session: &mut Session, incoming: &mut PartialBackup) -> Result<BackupEnd, Error> {
    let write = |part| match part {
        BackupPart::File(name) => incoming.file(&name),
        BackupPart::Data(bytes) => incoming.data(&bytes),
        BackupPart::End(_) => Ok(()),
    };
    receive_parts(session, Verb::Backup, write).await
}

/// Sends a request for a backup or for the log, and passes each part of the response but the last to `write`.
pub(crate) async fn receive_parts(
    session: &mut Session,
    verb: Verb,
    mut write: impl FnMut(BackupPart) -> Result<(), Error>,
) -> Result<BackupEnd, Error> {
    // The ping waits until a starting store is ready. If the server closes the connection, the ping's error also
    // suggests a likely cause, such as missing TLS.
    session.call(Verb::Ping).await?;
    let (mut connection, limit) = (session.take_connection().await?, session.timeout);
    let place = connection.place.clone();
    let advice = if verb == Verb::Backup { "make the backup again" } else { "the archiver tries again" };
    let failed = |error| broken(place.clone(), &error, advice);
    connection.sender.send_now(&verb.into()).await.map_err(|error| failed(error.into()))?;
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
