//! Reads from the objects of a store whether it is a Raft group, and how many members it has. This module performs no
//! I/O.

use k8s_openapi::api::core::v1::{Container, Pod, PodSpec};
use kube::ResourceExt;

pub(super) use kvs_resources::group::{Group, View, pod_at};

use crate::diagnosis::is_ready;
use crate::names;
use crate::pod_layout::SERVER_CONTAINER;

/// The server flag that lists the addresses of all members.
pub(super) const MEMBERS_FLAG: &str = "--replication-members";

/// Reads a replicated store's pod count from the annotation `names::MEMBERS`. `object` is the StatefulSet or a
/// member's PVC. Both keep the annotation while the store is hibernated. The PVC's annotation also outlives the store.
pub(super) fn recorded_pods<K: ResourceExt>(object: &K) -> Option<u8> {
    object.annotations().get(names::MEMBERS)?.parse().ok()
}

/// The server's container in a pod or a pod template.
pub(super) fn server_of(pod: &PodSpec) -> Option<&Container> {
    pod.containers.iter().find(|container| container.name == SERVER_CONTAINER)
}

/// The value of `MEMBERS_FLAG` in a pod or a pod template; `None` if its server runs alone.
pub(super) fn member_list(pod: &PodSpec) -> Option<&str> {
    let command = server_of(pod)?.command.as_ref()?;
    command.iter().skip_while(|word| *word != MEMBERS_FLAG).nth(1).map(String::as_str)
}

/// Whether the server of a pod is configured as a member of a group.
pub(super) fn is_replicated(pod: &Pod) -> bool {
    pod.spec.as_ref().and_then(member_list).is_some()
}

/// Whether a pod is ready as a single server.
pub(super) fn serves_alone(pod: &Pod) -> bool {
    is_ready(pod) && !is_replicated(pod)
}
