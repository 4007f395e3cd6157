//! Receives the files of a backup from one server.

use kvs_protocol::{Answer, BackupEnd, BackupPart, Verb};

use super::partial::PartialBackup;
use crate::connection::session::Session;
use crate::connection::stream::{broken, send_all};
use crate::error::Error;

/// Requests a backup and writes its files. Returns the totals that the server sent.
pub(super) async fn receive(session: &mut Session, incoming: &mut PartialBackup) -> Result<BackupEnd, Error> {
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
            Ok(Answer::Part(BackupPart::End(end))) => {
                session.return_connection(connection);
                return Ok(end);
            }
            Ok(_) => return Err(session.unexpected("backup")),
            Err(error) => return Err(Error::Refused { place, error }),
        }
    }
}
