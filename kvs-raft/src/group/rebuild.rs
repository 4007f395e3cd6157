//! Decides whether a starting member can trust its data, and otherwise rebuilds the member: it deletes its files, joins
//! as a new member, and receives a snapshot from the leader. The new node id keeps it from counting as a voter until it
//! has caught up.
//!
//! | the member | without a majority of others, it |
//! |---|---|
//! | is not what it was: it has lost entries or its `member.json`, or has the data of another address | exits |
//! | has applied entries that the leader lacks; it sets its store aside first | exits |
//! | has damaged data | continues, and exits if it can't apply an entry |
//! | has no space for a snapshot beside its store | continues |
//!
//! Invariant: data is deleted only while the other members have a leader, and a majority with every committed entry.

use std::future::ready;
use std::io;
use std::path::Path;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use kvs_engine::{Error, KvStore, KvsEngine as _, Options, Result};
use openraft::storage::RaftLogStorage as _;

use crate::base::group_id::GroupId;
use crate::base::tasks::{sleep, timeout};
use crate::group::recover::apply_rest;
use crate::peers::hello::{Hello, Lead};
use crate::peers::local_member::LocalMember;
use crate::peers::network::Network;
use crate::requests::frontend::Frontend;
use crate::storage::diverged;
use crate::storage::local_state::{DIRECTORY, LocalState};
use crate::storage::log::RaftLog;
use crate::storage::state::State;
use crate::storage::store::{group_of, random_store_name, stores_on_disk};

const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The state of the leader, if one responds.
pub(crate) async fn ask_leader(network: &Network) -> Option<Lead> {
    pin!(network.request_hellos().filter_map(|hello| ready(hello.lead))).next().await
}

/// The check of a member's data at its start.
pub(crate) struct Inspection<'a> {
    pub(crate) data: &'a Path,
    pub(crate) own: &'a LocalMember,
    pub(crate) network: &'a Network,
    pub(crate) local: &'a Arc<LocalState>,
}

impl Inspection<'_> {
    /// Returns the opened files, or `None` if the member has discarded them. The old store and log are deleted when the
    /// caller opens the files again. `lead` is the result of [`ask_leader`].
    ///
    /// # Errors
    /// The error of `opened`, and an error with advice if the member is not what it was.
    pub(crate) async fn keep_or_discard(
        &self,
        opened: Result<Frontend>,
        lead: Option<Lead>,
    ) -> Result<Option<Frontend>> {
        let (group, change, is_damaged) = match &opened {
            Ok(frontend) => {
                let change = self.find_change(frontend, lead).await;
                // Finding damage requests a rebuild.
                let is_damaged = self.local.metadata().needs_rebuild;
                let failed = |error| self.local.failure().cloned().unwrap_or_else(|| self.failed(error));
                let change = change.or_else(|error| if is_damaged { Ok(None) } else { Err(failed(error)) })?;
                // Users compare the last entries to choose a member for `recover`.
                let (term, index) = frontend.leadership.last_entry().unwrap_or_default();
                let change = change.map(|change| format!("{change}; its last entry is [{term}, {index}]"));
                (frontend.store.group(), change, is_damaged)
            }
            Err(error) => (None, None, matches!(error, Error::Corruption { .. })),
        };
        if is_damaged && !self.local.is_alone {
            report_damage(&opened);
        }
        if (change.is_some() || is_damaged) && self.is_replaceable(group.as_ref(), change.as_deref()).await {
            if self.local.diverged.is_set() {
                self.set_aside(opened.ok().filter(|_| !is_damaged)).await?;
            }
            return self.discard(change.as_deref()).map(|()| None);
        }
        change.map_or(opened.map(Some), |change| Err(self.advice(&change)))
    }

    /// Discards the files of a member whose `member.json` is damaged.
    ///
    /// # Errors
    /// An error with advice if the other members can't replace the data.
    pub(crate) async fn discard_without_metadata(&self, damage: &io::Error, options: &Options) -> Result<()> {
        let raft = self.data.join(DIRECTORY);
        let group = stores_on_disk(self.data, &raft).into_iter().find_map(|name| {
            let directory = name.map_or_else(|| self.data.to_owned(), |name| raft.join(name));
            group_of(&KvStore::open_to_read(directory, options.clone()).ok()?).ok()?
        });
        let change = format!("its {DIRECTORY}/{damage}");
        let may_discard = !self.local.diverged.is_set() && self.is_replaceable(group.as_ref(), Some(&change)).await;
        if may_discard { self.discard(Some(&change)) } else { Err(self.advice(&change)) }
    }

    /// Keeps the store where no rebuild deletes it. An intact store first gets the rest of its log.
    async fn set_aside(&self, intact: Option<Frontend>) -> Result<()> {
        if let Some(Frontend { store, log, .. }) = intact {
            let log = RaftLog::new(log, Arc::clone(self.local), Arc::default());
            apply_rest(log, Arc::clone(&store)).await.map_err(|error| self.failed(error))?;
            store.get().close()?;
        }
        let (raft, metadata) = (self.data.join(DIRECTORY), self.local.metadata());
        let store = metadata.store.map_or_else(|| self.data.to_owned(), |name| raft.join(name));
        let aside = diverged::set_aside(&store, &raft, metadata.node).map_err(|error| self.failed(error))?;
        tracing::error!("this member has set its data aside: {}", diverged::advice(&aside));
        Ok(())
    }

    /// Says how the member differs from what it was, if it does.
    async fn find_change(&self, frontend: &Frontend, lead: Option<Lead>) -> io::Result<Option<String>> {
        let Frontend { store, log, leadership, .. } = frontend;
        let state = State::open(Arc::clone(store), Arc::clone(leadership))?;
        RaftLog::new(log.clone(), Arc::clone(self.local), Arc::clone(leadership)).get_log_state().await?;
        let (metadata, members) = (self.local.metadata(), state.membership());
        if self.local.diverged.is_set() {
            return Ok(Some("it has acknowledged writes that its last leader lacked".to_owned()));
        }
        // The only member of a group can't be confused with another one.
        let is_alone = members.nodes().count() == 1 && self.own.members.len() == 1;
        if let Some(at) = members.get_node(&metadata.node).filter(|at| at.addr != self.own.address && !is_alone) {
            return Ok(Some(format!("it has the data of the member {}, not of {}", at.addr, self.own.address)));
        }
        if lead.is_some_and(|lead| lead.shows_loss(metadata.node, self.local.term(), leadership.last_entry())) {
            // Only this leader remembers the entries, and it may be gone at the next start.
            self.local.change(|metadata| metadata.is_outdated = true)?;
        }
        let is_outdated = self.local.metadata().is_outdated || state.applied() < metadata.purged();
        Ok(is_outdated.then(|| "it lacks writes that this member has acknowledged".to_owned()))
    }

    /// Waits for the other members, and returns whether they can replace the data.
    async fn is_replaceable(&self, group: Option<&GroupId>, cause: Option<&str>) -> bool {
        let is_replaceable = async {
            while !others_have_everything(&self.reliable_members(cause).await, self.local.metadata().node, group) {
                sleep(CHECK_INTERVAL).await;
            }
        };
        if self.local.is_alone || timeout(self.own.timing.outage(), is_replaceable).await.is_err() {
            tracing::warn!(
                cause,
                "this member keeps its data, because the other members have no majority with intact data"
            );
            return false;
        }
        true
    }

    /// Discards the member's data and node id. This function only rewrites `member.json`.
    fn discard(&self, cause: Option<&str>) -> Result<()> {
        if !self.local.diverged.is_set() {
            tracing::warn!(cause, "this member deletes its data, and gets a copy of the store from the leader");
        }
        self.local.leave_group(Some(random_store_name()), None).map_err(|error| self.failed(error))
    }

    /// The other members that respond. A member without a `change` could still vote, so it counts on no damaged one.
    async fn reliable_members(&self, change: Option<&str>) -> Vec<Hello> {
        self.network.request_hellos().filter(|hello| ready(change.is_some() || !hello.is_damaged)).collect().await
    }

    fn advice(&self, change: &str) -> Error {
        self.failed(io::Error::other(format!(
            "{change}. The data stays, because no leader with a majority of the other members responds. Start them, \
             and then this server, which gets a new copy. If most members have lost their data or changed their \
             addresses, run `kvs-server recover` once, on the member with the newest data, and move the data \
             directories of all others away"
        )))
    }

    fn failed(&self, error: io::Error) -> Error {
        Error::io(format!("the data directory {}", self.data.display()), error)
    }
}

/// Logs why a member needs a copy. If it exits again, only this line has the last entry that users compare.
fn report_damage(opened: &Result<Frontend>) {
    let last_entry = opened.as_ref().ok().and_then(|frontend| frontend.leadership.last_entry());
    tracing::warn!(
        error = opened.as_ref().err().map(tracing::field::display),
        "this member needs a new copy, and its last entry is {}; check its disk, and if several members keep exiting, \
         follow the runbook KvsMembersDamaged",
        last_entry.map_or_else(|| "unknown".to_owned(), |(term, index)| format!("[{term}, {index}]"))
    );
}

/// Whether another member leads the group of the member `node`, and a majority of its voters responds and has all
/// committed entries.
pub(super) fn others_have_everything(hellos: &[Hello], node: u64, group: Option<&GroupId>) -> bool {
    let has_this_member = |hello: &&Hello| {
        hello.voters.contains(&node)
            || hello.learners.contains(&node)
            || group.is_some_and(|own| hello.group.as_ref() == Some(own))
    };
    hellos.iter().filter(has_this_member).any(|leader| {
        let is_complete = |voter: u64| leader.lead.as_ref().is_some_and(|lead| lead.is_complete_on(voter));
        let responds = |voter: u64| hellos.iter().any(|hello| hello.node == voter);
        leader.voters.iter().filter(|voter| responds(**voter) && is_complete(**voter)).count() > leader.voters.len() / 2
    })
}
