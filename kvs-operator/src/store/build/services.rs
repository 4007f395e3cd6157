//! Builds the two Services: `<name>` for clients and `<name>-peers` for members.
//!
//! Invariants: fields that the API server allocates (addresses, IP families, node ports) are set only if the spec
//! names them. Fields with a constant default are always set, so that a manual change is reverted.

use k8s_openapi::api::core::v1::{Service, ServicePort, ServiceSpec};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kvs_protocol::config::{ADMIN_PORT, CLIENT_PORT, PEER_PORT};

use crate::crd::{ServiceType, TrafficPolicy};
use crate::names;
use crate::pod_layout::{ADMIN_PORT_NAME, CLIENT_PORT_NAME, PEER_PORT_NAME};
use crate::store::validate::ValidStore;

/// The Service for clients, which routes only to ready members.
pub(super) fn build_client(store: &ValidStore) -> Service {
    let mut metadata = store.metadata(store.name.clone());
    let options = &store.spec.service;
    metadata.labels = Some(store.labels_with(options.labels.clone()));
    metadata.annotations = store.annotations_with(options.annotations.clone());
    let is_external = options.service_type != ServiceType::ClusterIp;
    let or_default = |policy: Option<TrafficPolicy>| policy.unwrap_or_default().as_str().to_owned();
    Service {
        metadata,
        spec: Some(ServiceSpec {
            type_: Some(options.service_type.as_str().to_owned()),
            selector: Some(names::selector_labels(&store.name)),
            ports: Some(vec![ServicePort {
                node_port: options.node_port,
                ..port(CLIENT_PORT_NAME, store.service_port())
            }]),
            session_affinity: Some("None".to_owned()),
            internal_traffic_policy: Some(or_default(options.internal_traffic_policy)),
            external_traffic_policy: is_external.then(|| or_default(options.external_traffic_policy)),
            load_balancer_source_ranges: options
                .load_balancer_source_ranges
                .clone()
                .filter(|ranges| !ranges.is_empty()),
            load_balancer_class: options.load_balancer_class.clone(),
            ip_family_policy: options.ip_family_policy.map(|policy| policy.as_str().to_owned()),
            ..ServiceSpec::default()
        }),
        status: None,
    }
}

/// The headless Service of the members. It includes members that are not ready, because a member must find its peers to
/// become ready. It also gives each pod a stable DNS name.
pub(super) fn build_peers(store: &ValidStore) -> Service {
    Service {
        metadata: store.metadata(names::peers_service(&store.name)),
        spec: Some(ServiceSpec {
            type_: Some("ClusterIP".to_owned()),
            cluster_ip: Some("None".to_owned()),
            publish_not_ready_addresses: Some(true),
            selector: Some(names::selector_labels(&store.name)),
            ports: Some(vec![
                port(CLIENT_PORT_NAME, CLIENT_PORT),
                port(PEER_PORT_NAME, PEER_PORT),
                port(ADMIN_PORT_NAME, ADMIN_PORT),
            ]),
            session_affinity: Some("None".to_owned()),
            internal_traffic_policy: Some("Cluster".to_owned()),
            ..ServiceSpec::default()
        }),
        status: None,
    }
}

/// A port that routes to the container port of the same name.
fn port(name: &str, number: u16) -> ServicePort {
    ServicePort {
        name: Some(name.to_owned()),
        port: i32::from(number),
        target_port: Some(IntOrString::String(name.to_owned())),
        protocol: Some("TCP".to_owned()),
        ..ServicePort::default()
    }
}
