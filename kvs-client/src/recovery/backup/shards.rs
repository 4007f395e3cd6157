//! Backs up a store with several shards: one part for each shard that owns slots, one after the other.
//! `kvs_objects::shards` defines the layout. If shard 0 owns all slots, the backup is an ordinary one.
//!
//! Invariant: a backup is completed only if its parts own each slot exactly once. A part counts only if its shard
//! reports the same slots and epoch before and after it. Otherwise, a move may have taken keys out of the part.

use kvs_objects::Location;
use kvs_objects::shards::{Part, PartList, own_each_slot_once};
use kvs_protocol::backup_record::BackupReport;
use kvs_protocol::shards::{Slots, Status};

use super::partial::PartialBackup;
use super::stream::receive;
use crate::connection::retry::Retry;
use crate::connection::session::Session;
use crate::connection::shards::{session_of, status};
use crate::error::Error;
use crate::escape;

/// How often a backup begins before it gives up because of moves.
const MAX_ATTEMPTS: u32 = 5;

/// A shard, and what it has reported before the backup.
struct Owner {
    session: Session,
    part: Part,
    epoch: Option<u64>,
}

/// Makes the backup. `session` leads to any shard.
pub(super) async fn download(session: &mut Session, location: &Location) -> Result<BackupReport, Error> {
    for _ in 0..MAX_ATTEMPTS {
        let owners = wait_for_owners(session).await?;
        let mut incoming = PartialBackup::begin(location)?;
        match receive_parts(owners, &mut incoming).await.transpose() {
            Some(result) => return result.inspect_err(|_| incoming.discard()),
            None => incoming.discard(),
        }
    }
    let causes =
        format!("slots moved during each of {MAX_ATTEMPTS} attempts; make the backup when the moves have ended");
    Err(Error::NotReady { place: session.target_name(), causes })
}

/// The number of keys in all shards; `None` if a server does not count them.
pub(super) async fn count_keys(session: &mut Session) -> Result<Option<u64>, Error> {
    let count = async |session: &mut Session| {
        Ok::<_, Error>(session.info(Some("store")).await?.get("store", "keys").and_then(|keys| keys.as_u64()))
    };
    if status(session).await?.is_none() {
        return count(session).await;
    }
    let mut counts = Vec::new();
    for mut owner in wait_for_owners(session).await? {
        counts.push(count(&mut owner.session).await?);
    }
    Ok(counts.into_iter().sum())
}

/// Asks the shards until they own each slot once. They don't for a moment during each handover.
async fn wait_for_owners(session: &mut Session) -> Result<Vec<Owner>, Error> {
    let mut retry = Retry::new(session.timeout);
    loop {
        let first = required_status(session).await?;
        // Before there is a map, shard 0 has all keys, and no other shard has its address.
        let listed = first.map.as_ref().map(|map| map.owners().map(|shard| shard.number).collect());
        let mut owners = Vec::new();
        for shard in listed.unwrap_or_else(|| vec![first.number]) {
            let mut session = session_of(session, &first, shard)?;
            let status = required_status(&mut session).await?;
            owners.push(Owner { session, epoch: epoch(&status), part: Part { shard, slots: status.slots } });
        }
        if own_each_slot_once(&parts(&owners)) {
            return Ok(owners);
        }
        if !retry.pause().await {
            let missing = owners.iter().fold(Slots::all(), |missing, owner| missing.without(&owner.part.slots));
            let problem = first.problem.map_or_else(|| "check that all shards run".to_owned(), |it| escape::line(&it));
            let causes = format!("no shard serves {} of the slots, so no backup was made; {problem}", missing.len());
            return Err(Error::NotReady { place: session.target_name(), causes });
        }
    }
}

/// Receives all parts, and completes the backup. Returns `None` if slots have moved meanwhile.
async fn receive_parts(owners: Vec<Owner>, incoming: &mut PartialBackup) -> Result<Option<BackupReport>, Error> {
    let mut list = PartList::new(parts(&owners), 0);
    for mut owner in owners {
        let is_whole = list.parts.len() == 1;
        if !is_whole {
            incoming.begin_part(owner.part.shard);
        }
        let end = receive(&mut owner.session, incoming).await?;
        // The session is still connected to the member that sent the part. Another member could lag behind it.
        let after = required_status(&mut owner.session).await?;
        if (epoch(&after), &after.slots) != (owner.epoch, &owner.part.slots) {
            return Ok(None);
        }
        if is_whole {
            return incoming.finish(&end).map(Some);
        }
        incoming.check(&end)?;
        if owner.part.shard == 0 {
            list.last = end.last_sequence;
        }
    }
    incoming.finish_parts(&list).map(Some)
}

async fn required_status(session: &mut Session) -> Result<Status, Error> {
    status(session).await?.ok_or_else(|| session.unexpected("info"))
}

fn epoch(status: &Status) -> Option<u64> {
    status.map.as_ref().map(|map| map.epoch)
}

fn parts(owners: &[Owner]) -> Vec<Part> {
    owners.iter().map(|owner| owner.part.clone()).collect()
}
