//! Builds the NetworkPolicy, which restricts access to the ports of the members.
//!
//! Invariants: only members, also those of other shards, can reach the peer port. The operator can always reach the
//! admin port. Outgoing traffic is not restricted. No policy applies to connections through `kubectl port-forward` or
//! `kvs-client --store`, because they come from the node itself.

use k8s_openapi::api::networking::v1::{
    IPBlock, NetworkPolicy, NetworkPolicyIngressRule, NetworkPolicyPeer, NetworkPolicyPort, NetworkPolicySpec,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kvs_protocol::config::{ADMIN_PORT, CLIENT_PORT, PEER_PORT};

use crate::crd::{AddressBlock, NetworkPeer, NetworkPolicyMode, ServiceType};
use crate::names;
use crate::store::shards;
use crate::store::validate::ValidStore;

/// The label that the chart gives the pods of the operator.
const OPERATOR_LABEL: &str = "kvs.aryavarth.io/operator";
/// The label that Kubernetes gives each namespace.
const NAMESPACE_LABEL: &str = "kubernetes.io/metadata.name";

/// Builds the NetworkPolicy; `None` if the spec disables it.
pub(super) fn build(store: &ValidStore, operator_namespace: Option<&str>) -> Option<NetworkPolicy> {
    (store.spec.network_policy.mode == NetworkPolicyMode::Managed).then(|| NetworkPolicy {
        metadata: store.metadata(store.name.clone()),
        spec: Some(NetworkPolicySpec {
            pod_selector: Some(names::pod_selector(&store.name)),
            policy_types: Some(vec!["Ingress".to_owned()]),
            ingress: Some(vec![
                rule(CLIENT_PORT, clients(store)),
                rule(PEER_PORT, Some(members(store))),
                rule(ADMIN_PORT, monitoring(store, operator_namespace)),
            ]),
            egress: None,
        }),
    })
}

fn members(store: &ValidStore) -> Vec<NetworkPolicyPeer> {
    [names::pod_selector(&store.name)].into_iter().chain(shards::pod_selector(store)).map(pods).collect()
}

/// The clients that can reach the client port; `None` means all. By default, a Service of type NodePort or LoadBalancer
/// admits all clients, because the addresses of external clients depend on the cloud provider.
fn clients(store: &ValidStore) -> Option<Vec<NetworkPolicyPeer>> {
    let listed = store.spec.network_policy.clients.as_deref().unwrap_or_default();
    if !listed.is_empty() {
        // Backup pods are always allowed, so that users need not list them as clients.
        let match_labels = Some(names::backup_selector_labels(store.whole_name()));
        let backups = pods(LabelSelector { match_labels, match_expressions: None });
        return Some(listed.iter().map(peer).chain([backups]).collect());
    }
    (store.spec.service.service_type == ServiceType::ClusterIp).then(|| vec![pods(LabelSelector::default())])
}

/// The sources that can reach the admin port. By default these are all, because Prometheus may run anywhere.
fn monitoring(store: &ValidStore, operator_namespace: Option<&str>) -> Option<Vec<NetworkPolicyPeer>> {
    let with_label = |name: &str, value: &str| LabelSelector {
        match_labels: Some([(name.to_owned(), value.to_owned())].into()),
        match_expressions: None,
    };
    let namespaces = operator_namespace.map(|name| with_label(NAMESPACE_LABEL, name)).unwrap_or_default();
    let operator =
        NetworkPolicyPeer { namespace_selector: Some(namespaces), ..pods(with_label(OPERATOR_LABEL, "true")) };
    Some(store.spec.network_policy.monitoring.as_ref()?.iter().map(peer).chain([operator]).collect())
}

/// A policy peer for the pods in the store's namespace that match `selector`.
fn pods(selector: LabelSelector) -> NetworkPolicyPeer {
    NetworkPolicyPeer { pod_selector: Some(selector), ..NetworkPolicyPeer::default() }
}

fn peer(listed: &NetworkPeer) -> NetworkPolicyPeer {
    let NetworkPeer { pod_selector, namespace_selector, ip_block } = listed.clone();
    let ip_block = ip_block.map(|AddressBlock { cidr, except }| IPBlock { cidr, except });
    NetworkPolicyPeer { pod_selector, namespace_selector, ip_block }
}

fn rule(port: u16, from: Option<Vec<NetworkPolicyPeer>>) -> NetworkPolicyIngressRule {
    let port = NetworkPolicyPort {
        port: Some(IntOrString::Int(i32::from(port))),
        protocol: Some("TCP".to_owned()),
        end_port: None,
    };
    NetworkPolicyIngressRule { ports: Some(vec![port]), from }
}
