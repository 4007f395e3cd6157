//! Rebuilds a member from the leader's data. A member needs a rebuild if its data is damaged, or if its disk can't hold
//! both a snapshot and the outdated store. The member deletes its files, joins as a new member, and receives a snapshot
//! from the leader.
//!
//! Invariant: data is deleted only while the other members have a leader and a majority. That leader has every
//! acknowledged write.

use std::io;
use std::time::Duration;

use futures::future::join_all;

use crate::peers::Hello;
use crate::peers::connection::LocalMember;
use crate::store::random_store_name;
use crate::tasks::{sleep, timeout};

/// How long a member that needs a rebuild waits for the other members to elect a leader.
const TIMEOUT: Duration = Duration::from_secs(3);
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Discards the member's data and node id, if the other members can replace the data. Returns whether it did. This
/// function only rewrites `member.json`. The old store and log are deleted when the caller reopens the files.
///
/// # Errors
/// I/O errors. After an error, the data is unchanged.
pub(crate) async fn discard_if_replaceable(own: &LocalMember) -> io::Result<bool> {
    let is_replaceable = async {
        while !others_have_majority(own).await {
            sleep(CHECK_INTERVAL).await;
        }
    };
    if timeout(TIMEOUT, is_replaceable).await.is_err() {
        tracing::warn!("this member keeps its data, because the other members have no majority");
        return Ok(false);
    }
    tracing::warn!("this member deletes its data, and gets a copy of the store from the leader");
    own.local.leave_group(Some(random_store_name()), None)?;
    Ok(true)
}

/// Whether another member is the leader of this member's group, and a majority of the voters responds.
async fn others_have_majority(own: &LocalMember) -> bool {
    let others = own.members.iter().filter(|address| **address != own.address);
    let hellos: Vec<_> =
        join_all(others.map(|address| own.request_hello(address))).await.into_iter().flatten().collect();
    let node = own.local.metadata().node;
    let has_this_member = |hello: &&Hello| hello.voters.contains(&node) || hello.learners.contains(&node);
    hellos.iter().filter(has_this_member).any(|leader| {
        let responding = hellos.iter().filter(|hello| leader.voters.contains(&hello.node)).count();
        responding > leader.voters.len() / 2
    })
}
