//! Replaces the data of a member that is damaged, or has no space for a copy beside its outdated store. It deletes its files
//! and joins as a new member, which gets a copy from the leader.
//!
//! Invariant: data is deleted only while the other members have a leader and a majority. That leader has every acknowledged
//! write.

use std::io;
use std::time::Duration;

use futures::future::join_all;

use crate::peers::Hello;
use crate::peers::connection::Own;
use crate::store::new_name;
use crate::tasks::{sleep, timeout};

/// How long the other members may take to elect a leader.
const PATIENCE: Duration = Duration::from_secs(3);
const PAUSE: Duration = Duration::from_millis(100);

/// Gives up the member's number and its files, if the other members can replace them. Returns whether it did.
///
/// # Errors
/// I/O errors; the data is unchanged.
pub(crate) async fn discard_if_replaceable(own: &Own) -> io::Result<bool> {
    let is_replaceable = async {
        while !others_have_majority(own).await {
            sleep(PAUSE).await;
        }
    };
    if timeout(PATIENCE, is_replaceable).await.is_err() {
        tracing::warn!("this member keeps its data, because the other members have no majority");
        return Ok(false);
    }
    tracing::warn!("this member deletes its data, and gets a copy of the store from the leader");
    own.home.leave_group(Some(new_name()), None)?;
    Ok(true)
}

/// Whether another member leads the group of this one, and most voters respond.
async fn others_have_majority(own: &Own) -> bool {
    let others = own.members.iter().filter(|address| **address != own.address);
    let hellos: Vec<_> = join_all(others.map(|address| own.ask(address))).await.into_iter().flatten().collect();
    let node = own.home.facts().node;
    let has_this_member = |hello: &&Hello| hello.leads.contains(&node) || hello.learners.contains(&node);
    hellos.iter().filter(has_this_member).any(|leader| {
        let responding = hellos.iter().filter(|hello| leader.leads.contains(&hello.node)).count();
        responding > leader.leads.len() / 2
    })
}
