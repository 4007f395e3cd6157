//! Defines `spec.service`, which configures the Service that clients connect to. The doc comments become descriptions
//! in the CRD.

use std::collections::BTreeMap;

use kube::KubeSchema;
use kube::core::Rule;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The Service for clients.
#[derive(KubeSchema, Deserialize, Serialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("!has(self.externalTrafficPolicy) || has(self.type) && self.type != 'ClusterIP'").message(
    "service.externalTrafficPolicy needs service.type NodePort or LoadBalancer, because a ClusterIP Service receives no external traffic"
))]
#[x_kube(validation = Rule::new("!has(self.loadBalancerSourceRanges) || has(self.type) && self.type == 'LoadBalancer'").message(
    "service.loadBalancerSourceRanges needs service.type LoadBalancer"
))]
#[x_kube(validation = Rule::new("!has(self.loadBalancerClass) || has(self.type) && self.type == 'LoadBalancer'").message(
    "service.loadBalancerClass needs service.type LoadBalancer"
))]
#[x_kube(validation = Rule::new("!has(self.nodePort) || has(self.type) && self.type != 'ClusterIP'").message(
    "service.nodePort needs service.type NodePort or LoadBalancer"
))]
pub struct ServiceOptions {
    /// Type of the Service. NodePort and LoadBalancer need auth.mode and tls.mode.
    #[serde(rename = "type", default)]
    pub service_type: ServiceType,

    /// Annotations of the Service, for example for the load balancer of a cloud provider.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("maxProperties" = 64))]
    pub annotations: Option<BTreeMap<String, String>>,

    /// Labels of the Service.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("maxProperties" = 64))]
    pub labels: Option<BTreeMap<String, String>>,

    /// Port of the Service. Defaults to 4000. The pods always listen on port 4000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 65535))]
    pub port: Option<i32>,

    /// internalTrafficPolicy of the Service. Defaults to Cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub internal_traffic_policy: Option<TrafficPolicy>,

    /// externalTrafficPolicy of the Service. Local preserves the client's IP address. Defaults to Cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub external_traffic_policy: Option<TrafficPolicy>,

    /// Client addresses that the load balancer accepts, for example 192.168.0.0/16. Defaults to all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64), inner(length(min = 1, max = 64)))]
    pub load_balancer_source_ranges: Option<Vec<String>>,

    /// loadBalancerClass of the Service. Kubernetes allows a change only together with a change of the type.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 317))]
    pub load_balancer_class: Option<String>,

    /// Port of the store on each node. By default, Kubernetes chooses a free port.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 65535))]
    pub node_port: Option<i32>,

    /// ipFamilyPolicy of the Service. Defaults to SingleStack.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ip_family_policy: Option<IpFamilyPolicy>,
}

/// The rule of the spec that a user decides on authentication and TLS before a store is reachable from outside. A store
/// that has had its type without that decision keeps it. A restore may copy such a store, and gets a token by default.
pub(super) fn external_rule() -> Rule {
    let has = |spec: &str, part: &str, field: &str| format!("has({spec}.{part}) && has({spec}.{part}.{field})");
    let has_modes = |spec: &str| format!("{} && {}", has(spec, "auth", "mode"), has(spec, "tls", "mode"));

    let is_external = format!("{} && self.service.type != 'ClusterIP'", has("self", "service", "type"));
    let had_type =
        format!("{} && oldSelf.service.type == optional.of(self.service.type)", has("oldSelf", "service", "type"));
    let was_undecided = format!("{had_type} && !({})", has_modes("oldSelf"));
    // Every stored spec has an engine.
    let is_new_restore = "has(self.bootstrap) && !has(oldSelf.engine)";

    let rule = format!("!({is_external}) || {} || {was_undecided} || {is_new_restore}", has_modes("self"));
    Rule::new(rule).optional_old_self(true).message(
        "a NodePort or LoadBalancer is reachable from outside the cluster, so write both auth.mode and tls.mode, such as \
         Token and Server; auth: {mode: None} admits everyone, and tls: {mode: Disabled} sends tokens and data unencrypted",
    )
}

/// ipFamilyPolicy of the Service. Defaults to SingleStack.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum IpFamilyPolicy {
    /// The Service has an address of the cluster's first IP family.
    SingleStack,
    /// The Service has an IPv4 and an IPv6 address if the cluster has both families.
    PreferDualStack,
    /// The Service has an IPv4 and an IPv6 address.
    RequireDualStack,
}

impl IpFamilyPolicy {
    /// The name of this value in the spec of a Service.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::SingleStack => "SingleStack",
            Self::PreferDualStack => "PreferDualStack",
            Self::RequireDualStack => "RequireDualStack",
        }
    }
}

/// Cluster: route traffic to every member. Local: route traffic only to members on the same node. Defaults to Cluster.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TrafficPolicy {
    /// The Service routes traffic to every member.
    #[default]
    Cluster,
    /// The Service routes traffic only to members on the same node.
    Local,
}

impl TrafficPolicy {
    /// The name of this value in the spec of a Service.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Cluster => "Cluster",
            Self::Local => "Local",
        }
    }
}

/// Type of a Service.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ServiceType {
    /// Reachable inside the cluster.
    #[default]
    #[serde(rename = "ClusterIP")]
    ClusterIp,
    /// Also reachable at a port of each node.
    NodePort,
    /// Also reachable through a load balancer.
    LoadBalancer,
}

impl ServiceType {
    /// The name of this value in the spec of a Service.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::ClusterIp => "ClusterIP",
            Self::NodePort => "NodePort",
            Self::LoadBalancer => "LoadBalancer",
        }
    }
}
