//! `forfeit`: lets a shard that has lost its data serve its slots again, without keys.
//!
//! Invariant: nothing changes without `--yes`, or if the shard has a record of its slots.

use kvs_protocol::Verb;
use serde_json::json;

use crate::arguments::ForfeitFlags;
use crate::connection::retry::Retry;
use crate::connection::session::Session;
use crate::connection::shards::{session_of, status, status_of};
use crate::connection::stream::broken;
use crate::error::Error;
use crate::escape;
use crate::output::Output;

/// Runs the command, and waits until the shard serves.
pub(crate) async fn run(first: &mut Session, flags: &ForfeitFlags, output: Output) -> Result<(), Error> {
    let number = flags.shard;
    let known = status(first).await?.ok_or_else(|| Error::Usage(format!("{} has no shards", first.target_name())))?;
    let session = &mut session_of(first, &known, number)?;
    if status_of(session, number).await?.map.is_some() {
        return Err(Error::Usage(format!("shard {number} has its data; nothing was changed")));
    }
    if !flags.yes {
        return Err(Error::Usage(format!(
            "nothing was changed; with --yes, the keys of shard {number} are lost for good, and it serves its slots empty"
        )));
    }
    let mut connection = session.take_connection().await?;
    let place = connection.place.clone();
    let failed = |error| broken(place.clone(), &error, "run the command again");
    connection.sender.send_now(&Verb::Forfeit.into()).await.map_err(|error| failed(error.into()))?;
    let response = connection.receiver.receive().await.map_err(failed)?;
    response.body.map_err(|error| Error::Refused { place: place.clone(), error })?;
    let mut retry = Retry::new(session.timeout);
    loop {
        let status = status_of(session, number).await?;
        if let (Some(_), slots) = (&status.map, status.slots.len()) {
            let text = format!("shard {number} serves its {slots} slots again, without their keys");
            return output.report(&text, &json!({"shard": number, "slots": slots}));
        }
        if !retry.pause().await {
            let cause =
                status.problem.map_or_else(|| "check that all other shards run".to_owned(), |it| escape::line(&it));
            return Err(Error::NotReady { place, causes: format!("shard {number} has no slots yet; {cause}") });
        }
    }
}
