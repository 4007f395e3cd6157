//! Defines `LocalMember`: the settings and the state of this member that its connections need. The threads of the
//! probes read it too, so none of its methods waits for the Raft thread.

use std::net::{IpAddr, SocketAddr};
use std::sync::OnceLock;

use kvs_engine::Clock;
use openraft::async_runtime::watch::WatchReceiver as _;
use tokio::sync::Notify;

use super::followers::Followers;
use super::hello::Lead;
use super::liveness::Liveness;
use super::secure::Security;
use crate::base::ticker::Ticker;
use crate::base::timing::Timing;
use crate::storage::types::{Metrics, entry_id};

pub(crate) struct LocalMember {
    pub(crate) address: String,
    /// The address at which clients reach this member, once the server has named it.
    pub(crate) client_address: OnceLock<String>,
    pub(crate) security: Security,
    /// Whether clients must authenticate.
    pub(crate) checks_clients: bool,
    /// The addresses of all members that the group should have.
    pub(crate) members: Vec<String>,
    /// See [`Group::reset_steps`](crate::Group::reset_steps).
    pub(crate) reset_steps: Vec<String>,
    /// The domain in which the members are looked up, in place of the domain in their addresses.
    pub(crate) domain: Option<String>,
    pub(crate) timing: Timing,
    /// The clock by which keys expire.
    pub(crate) clock: Clock,
    pub(crate) liveness: Liveness,
    pub(crate) ticker: Ticker,
    pub(crate) followers: Followers,
    /// The state of openraft, once it has started.
    pub(crate) metrics: OnceLock<Metrics>,
    /// Signals that another member has reported other subscriptions than before.
    pub(crate) subscriptions_changed: Notify,
}

impl LocalMember {
    /// Derives the address for clients from the one on which the server listens.
    pub(crate) fn set_client_address(&self, listener: SocketAddr) {
        let host = self.address.rsplit_once(':').map_or("", |(host, _)| host);
        let is_local =
            host == "localhost" || host.trim_matches(['[', ']']).parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
        let address = match listener.ip() {
            ip if ip.is_unspecified() => format!("{host}:{}", listener.port()),
            // On another machine, that address belongs to another server.
            ip if ip.is_loopback() && !is_local => return,
            _ => listener.to_string(),
        };
        let _ = self.client_address.set(address);
    }

    /// The state of this member as the leader; `None` if it is not the leader.
    pub(crate) fn lead(&self) -> Option<Lead> {
        let metrics = self.metrics.get()?.borrow_watched();
        let matched = metrics.replication.as_ref().filter(|_| metrics.running_state.is_ok())?;
        let is_stalled = self.liveness.is_stalled(metrics.last_quorum_acked.map(|at| at.into_inner()));
        Some(Lead {
            term: metrics.current_term,
            has_majority: self.liveness.is_usable(metrics.current_term) && !is_stalled,
            committed: metrics.local_committed.map(entry_id),
            acknowledged: matched.iter().filter_map(|(node, last)| Some((*node, entry_id((*last)?)))).collect(),
        })
    }
}
