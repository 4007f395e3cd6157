//! Records elections, outages and a full volume for the status page. It compares the server's state once a second, so it can
//! miss a state that lasts less long.

use std::sync::Weak;

use kvs_engine::Backend;
use kvs_protocol::events::EventKind;

use super::seconds::next_second;
use crate::handler::server_info::ServerInfo;

/// Runs until the task is aborted.
pub(super) async fn run(server: &ServerInfo, store: Weak<dyn Backend>) {
    let (mut was_full, mut was_cut_off) = (false, false);
    // The last term in which this member had a leader.
    let mut led_term = None;
    loop {
        let is_full = store.upgrade().is_some_and(|store| store.stats().read_only);
        if is_full != was_full {
            server.record(if is_full { EventKind::VolumeFull } else { EventKind::VolumeFreed });
            was_full = is_full;
        }
        let group = server.group();
        // A member that starts has lost nothing.
        if group.is_cut_off() && !was_cut_off && led_term.is_some() {
            server.record(EventKind::NoLeader);
        }
        was_cut_off = group.is_cut_off();
        if let Some(leader) = group.leader {
            // The first leader that a member finds may have been elected long ago.
            if led_term.is_some_and(|term| term != group.term) {
                server.record(EventKind::Election { leader });
            }
            led_term = Some(group.term);
        }
        next_second().await;
    }
}
