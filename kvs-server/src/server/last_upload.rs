//! Delays the shutdown of a member until the archive has its writes. The member drains its clients, announces its
//! shutdown in the Raft log, and then serves only the archiver, which uploads at once when it sees the announcement.
//!
//! Invariants:
//! * a member announces its shutdown after its last write, so the note follows all writes that it has acknowledged;
//! * a member does not wait for the archive if a majority keeps serving, because the archiver then reads that majority;
//! * the wait ends after [`DEADLINE`], at a second signal, and when the engine fails.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use kvs_engine::Backend;
use tokio::net::TcpListener;
use tokio::sync::SetOnce;
use tokio::time::sleep;

use super::shutdown::{drain, engine_failure};
use crate::admin::AdminState;
use crate::handler::group_log::GroupLog;
use crate::listener::{ClientChecks, accept_clients};
use crate::opening::{Replication, ReplicationSource};
use crate::shared::Shared;
use crate::stop::{Stop, Urgency};

/// The longest wait. An archiver of 0.6.0 needs two intervals of 5 s, and the operator must see a wait that fails.
const DEADLINE: Duration = Duration::from_secs(15);
/// How long a member waits to see whether other members or shards stop too. Their signals arrive at different times.
const SIGNAL_SPREAD: Duration = Duration::from_secs(1);
/// How often the announcement is repeated. It expires after 2 s.
const ANNOUNCE_INTERVAL: Duration = Duration::from_millis(250);
const CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// The shutdown of a member of an archived store.
pub(super) struct LastUpload<'a> {
    admin: &'a AdminState,
    shared: &'a Arc<Shared>,
    replication: &'a ReplicationSource,
    log: &'a GroupLog,
    /// When the first announcement has succeeded or failed.
    announced_at: SetOnce<Instant>,
}

impl<'a> LastUpload<'a> {
    /// `None` for a store without an archive, and for one whose archive has ended in a hand-over.
    pub(super) fn of(admin: &'a AdminState, shared: &'a Arc<Shared>) -> Option<Self> {
        let replication = admin.open.get()?.opened.replication.as_ref()?;
        let log = shared.handler.group_log()?;
        let is_archived = replication().status.archive.is_some_and(|archive| archive.handed_over.is_none());
        is_archived.then(|| Self { admin, shared, replication, log, announced_at: SetOnce::new() })
    }

    /// Drains the clients, and waits for the archive. The connections of the archiver are still open afterwards.
    pub(super) async fn serve_archiver(
        self,
        listener: TcpListener,
        checks: ClientChecks,
        store: &dyn Backend,
        stop: &Stop,
    ) {
        let connections = &self.shared.connections;
        connections.spare_archiver(true);
        // From here on, a new connection can't change a key.
        connections.drain();
        let stop_accepting = Stop::default();
        let accepting = tokio::spawn(accept_clients(listener, checks, Arc::clone(self.shared), stop_accepting.clone()));
        drain(self.shared, false, stop).await;
        tokio::select! {
            () = self.wait() => {}
            () = self.announce() => {}
            () = stop.requested(Urgency::Now) => {}
            _ = engine_failure(store, &self.shared.fatal_error) => {}
        }
        stop_accepting.request();
        let _ = accepting.await;
        connections.spare_archiver(false);
    }

    /// Repeats the announcement. Never ends.
    async fn announce(&self) {
        let status = (self.replication)().status;
        if status.not_ready.is_some() {
            // The announcement would only time out.
            let _ = self.announced_at.set(Instant::now());
        }
        loop {
            let log = self.log.clone();
            let address = status.address.clone();
            let _ = tokio::task::spawn_blocking(move || log.announce_stop(&address)).await;
            let _ = self.announced_at.set(Instant::now());
            sleep(ANNOUNCE_INTERVAL).await;
        }
    }

    /// Waits until this member may exit.
    async fn wait(&self) {
        let began = Instant::now();
        let has_other_shards = self.shared.handler.server_info().shards.as_ref().is_some_and(|it| it.is_split());
        // An announcement expires while the group has no leader, but its member still stops.
        let mut stopping = BTreeSet::new();
        while began.elapsed() < DEADLINE {
            let announced_at = self.announced_at.get().copied();
            let member = (self.replication)();
            stopping.extend(member.stopping_members.iter().cloned());
            let serving = count_serving_voters(&member, &stopping);
            let needs_upload = !is_archived(&member) && serving <= member.status.voters().count() / 2;
            self.admin.set_unarchived_since(needs_upload.then_some(began));
            // A restore needs the logs of all shards up to the same time, so an idle shard waits too.
            let spread = if serving > 0 || has_other_shards { SIGNAL_SPREAD } else { Duration::ZERO };
            if !needs_upload && announced_at.is_some_and(|at| at.elapsed() >= spread) {
                return;
            }
            sleep(CHECK_INTERVAL).await;
        }
        if !is_archived(&(self.replication)()) {
            tracing::warn!("the archive may lack the last writes; keep the data directory, and check the archiver");
        }
    }
}

/// The number of other voters that respond and still take writes.
fn count_serving_voters(member: &Replication, stopping: &BTreeSet<String>) -> usize {
    let responds = |address: &str| member.status.peers.iter().any(|peer| peer.address == address);
    member.status.voters().filter(|voter| responds(&voter.address) && !stopping.contains(&voter.address)).count()
}

/// Whether a restore of `latest` would have the last change, according to the report of the archiver.
fn is_archived(member: &Replication) -> bool {
    let Some((index, at_ms)) = member.last_change else { return true };
    let Some(archive) = &member.status.archive else { return false };
    let reaches_change = archive.index >= index && archive.range_ms.is_some_and(|(_, end)| end >= at_ms);
    archive.handed_over.is_some() || reaches_change && !archive.is_halted
}
