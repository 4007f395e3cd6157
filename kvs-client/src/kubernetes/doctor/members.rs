//! Detects the problems of a replicated store from the responses of its members, ready or not. The operator reports the
//! same problems, but only after a deadline, and only if it reaches the members.

use kvs_resources::reasons;

use crate::cluster::StoreName;
use crate::connection::api_server::StoreObject;
use crate::kubernetes::collect::Collected;
use crate::kubernetes::finding::Finding;
use crate::kubernetes::group::{Group, view_of};

/// Returns the most urgent problem.
pub(super) fn find(collected: &Collected, id: &StoreName) -> Option<Finding> {
    missing_secret(collected, id).or_else(|| of_group(collected, id))
}

fn missing_secret(collected: &Collected, id: &StoreName) -> Option<Finding> {
    let name = collected.missing_secret.as_ref().ok()?.as_ref()?;
    let description = "the Secret of the members was deleted, so no new pod can start; restore it, or restart all members at \
                       once, with a short outage";
    Some(Finding::new(
        reasons::MEMBERS_SECRET_MISSING,
        description,
        format!("Secret {name} does not exist"),
        restart_all(&collected.store, id),
    ))
}

/// The command after which all members have the same secret.
pub(super) fn restart_all(store: &StoreObject, id: &StoreName) -> String {
    id.kubectl(&format!("delete pods --selector {}", store.selector()))
}

fn of_group(collected: &Collected, id: &StoreName) -> Option<Finding> {
    let servers = collected.servers.iter().flatten();
    let group = Group(servers.filter_map(|server| Some((server.pod.clone(), view_of(&server.status)?))).collect());
    if group.0.is_empty() {
        return None;
    }
    let mut evidence = group.complaints();
    if group.views().lost_majority().is_some() {
        let description = "most members have lost their data, so the group can't elect a leader";
        let evidence = format!("{} has the newest data that is left", group.views().newest()?.0);
        return Some(Finding::new(reasons::MAJORITY_LOST, description, evidence, id.plugin("recover")));
    }
    evidence.push(format!("{} of {} members respond", group.0.len(), collected.store.member_count()));
    let (cause, description) = match group.views().leader() {
        _ if group.has_broken_link() => (reasons::MEMBER_UNREACHABLE, "members can't reach each other"),
        None => (reasons::NO_LEADER, "the group has no leader"),
        Some(_) => return None,
    };
    Some(Finding::new(cause, description, evidence.join("; "), id.plugin("logs")))
}
