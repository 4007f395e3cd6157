//! Builds the manifests of a store's objects.
//!
//! Invariants:
//! * This module is pure.
//! * It copies some values from the live objects. The PVC template is copied because it is immutable. The configuration
//!   hash, the server image, the name of the members' Secret and the restart time are copied because changing them would
//!   restart the pods.
//! * It copies the whole pod template while the rollout of a replicated store is paused, and if that template is
//!   too old to build.
//! * If the store depends on a default value, the manifest sets that value explicitly, because an apply reverts manual
//!   changes only in fields that the manifest sets.

mod addons;
pub(super) mod config_hash;
mod config_map;
mod kept_template;
mod network_policy;
mod placement;
mod pod_template;
mod server_image;
mod services;
mod stateful_set;

use std::fmt;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, Service, ServiceAccount};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::ResourceExt;
use kube::api::{ApiResource, DynamicObject, GroupVersionKind};
use serde::Serialize;
use serde_json::Value;

pub use server_image::server_image;

use kept_template::KeptTemplate;
use server_image::{RESTARTED_AT, keeps_pods, template_hash, with_running_image};

use super::observe::Observed;
use super::validate::ValidStore;
use super::{eviction, old_release};
use crate::names;

/// The kinds of a store's managed resources.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ManagedKind {
    /// The service account of the server.
    ServiceAccount,
    /// The Service for clients, or the headless Service for members.
    Service,
    /// Restricts which clients can reach the pods.
    NetworkPolicy,
    /// Lets node drains evict only one member at a time.
    PodDisruptionBudget,
    /// The request to cert-manager for the store's certificate.
    Certificate,
    /// Tells Prometheus to scrape the pods.
    PodMonitor,
    /// The server's configuration.
    ConfigMap,
    /// Runs the pods of the members.
    StatefulSet,
}

impl ManagedKind {
    /// The kind as a Kubernetes resource.
    #[must_use]
    pub fn resource(self) -> ApiResource {
        let gvk = |group| GroupVersionKind::gvk(group, "v1", self.as_str());
        match self {
            Self::ServiceAccount => ApiResource::erase::<ServiceAccount>(&()),
            Self::Service => ApiResource::erase::<Service>(&()),
            Self::NetworkPolicy => ApiResource::erase::<NetworkPolicy>(&()),
            Self::PodDisruptionBudget => ApiResource::erase::<PodDisruptionBudget>(&()),
            Self::Certificate => ApiResource::from_gvk_with_plural(&gvk("cert-manager.io"), "certificates"),
            Self::PodMonitor => ApiResource::from_gvk_with_plural(&gvk("monitoring.coreos.com"), "podmonitors"),
            Self::ConfigMap => ApiResource::erase::<ConfigMap>(&()),
            Self::StatefulSet => ApiResource::erase::<StatefulSet>(&()),
        }
    }

    /// The name of the kind in Kubernetes.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::ServiceAccount => "ServiceAccount",
            Self::Service => "Service",
            Self::NetworkPolicy => "NetworkPolicy",
            Self::PodDisruptionBudget => "PodDisruptionBudget",
            Self::Certificate => "Certificate",
            Self::PodMonitor => "PodMonitor",
            Self::ConfigMap => "ConfigMap",
            Self::StatefulSet => "StatefulSet",
        }
    }

    /// Whether the store works without this object.
    #[must_use]
    pub const fn is_optional(self) -> bool {
        matches!(self, Self::NetworkPolicy | Self::PodDisruptionBudget | Self::Certificate | Self::PodMonitor)
    }
}

impl fmt::Display for ManagedKind {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.as_str())
    }
}

/// The desired state of an object: the body of a server-side apply.
#[derive(Debug, Clone, PartialEq)]
pub struct Manifest {
    /// Its kind.
    pub kind: ManagedKind,
    /// Its name.
    pub name: String,
    /// The object as JSON. The annotation [`names::APPLIED_HASH`] holds a hash of the rest of the object.
    pub body: Value,
    /// The keys of a ConfigMap whose content comes from an earlier spec, and so from the live object.
    earlier_keys: Vec<String>,
}

impl Manifest {
    fn new(kind: ManagedKind, object: &impl Serialize) -> Self {
        let mut body = serde_json::to_value(object).expect("a Kubernetes object always has a JSON form");
        let hash = config_hash::of_text(&body.to_string());
        body["metadata"]["annotations"][names::APPLIED_HASH] = hash.into();
        let name = body["metadata"]["name"].as_str().unwrap_or_default().to_owned();
        Self { kind, name, body, earlier_keys: Vec::new() }
    }

    /// Copies the values that only the live object has: the annotation of `kubectl rollout restart`, whose removal would
    /// restart the pods, and the configurations of earlier specs. They are not part of the manifest's hash.
    pub(super) fn keep_live_values(&mut self, live: &DynamicObject) {
        if let Some(restarted_at) = live.data["spec"]["template"]["metadata"]["annotations"].get(RESTARTED_AT) {
            self.body["spec"]["template"]["metadata"]["annotations"][RESTARTED_AT] = restarted_at.clone();
        }

        for key in &self.earlier_keys {
            let texts = live.data["data"][key].as_str().zip(self.body["data"][key].as_str());
            if let Some(text) = texts.and_then(|(earlier, present)| config_map::keep_earlier(earlier, present)) {
                self.body["data"][key] = text.into();
            }
        }
    }

    /// Whether the operator's last apply to the live object used this manifest.
    #[must_use]
    pub(crate) fn was_applied_to(&self, live: &DynamicObject) -> bool {
        live.annotations().get(names::APPLIED_HASH).is_some_and(|hash| hash == self.hash())
    }

    /// The annotation [`names::APPLIED_HASH`].
    pub(super) fn hash(&self) -> &str {
        self.body["metadata"]["annotations"][names::APPLIED_HASH].as_str().unwrap_or_default()
    }
}

/// The manifests of a store, in the order in which they are applied. The StatefulSet is last, because its pods need all
/// other objects.
#[must_use]
pub fn build(store: &ValidStore, observed: &Observed) -> Vec<Manifest> {
    let evidence = &observed.evidence;
    let mut set = choose_stateful_set(store, observed);
    if let Some(fallback) = &evidence.fallback {
        fallback.apply_to(&mut set, observed.stateful_set.as_ref());
    }
    eviction::record_in(&mut set, &evidence.evictions);

    let optional = [
        network_policy::build(store, evidence.operator_namespace.as_deref())
            .map(|policy| Manifest::new(ManagedKind::NetworkPolicy, &policy)),
        addons::disruption_budget(store).map(|budget| Manifest::new(ManagedKind::PodDisruptionBudget, &budget)),
        addons::certificate(store, observed.kinds).map(|order| Manifest::new(ManagedKind::Certificate, &order)),
        addons::pod_monitor(store, observed.kinds, &evidence.monitor_labels)
            .map(|monitor| Manifest::new(ManagedKind::PodMonitor, &monitor)),
    ];
    let mut manifests = vec![
        Manifest::new(ManagedKind::ServiceAccount, &service_account(store)),
        Manifest::new(ManagedKind::Service, &services::build_peers(store)),
        Manifest::new(ManagedKind::Service, &services::build_client(store)),
    ];
    manifests.extend(optional.into_iter().flatten());
    let (config, earlier_keys) = config_map::build(store, observed, &set);
    manifests.push(Manifest { earlier_keys, ..Manifest::new(ManagedKind::ConfigMap, &config) });
    manifests.push(Manifest::new(ManagedKind::StatefulSet, &set));
    manifests
}

/// Whether the spec of an old group asks for other pods, which the operator does not roll out.
pub(super) fn is_change_refused(store: &ValidStore, observed: &Observed) -> bool {
    let Some(live) = &observed.stateful_set else { return false };
    if old_release::of_group(store, observed).is_none() {
        return false;
    }

    let wanted = stateful_set_of(&with_running_image(store, observed), observed);
    let is_scaled = store.group.map(i32::from) != Some(store.spec.replicas);
    is_scaled || KeptTemplate { store, live, wanted }.is_outdated()
}

/// Builds the StatefulSet with the image of the existing pods, unless a change restarts them anyway.
fn choose_stateful_set(store: &ValidStore, observed: &Observed) -> StatefulSet {
    let before_deletion = kept_template::with_deleted_stateful_set(observed);
    if let Some(kept) = with_kept_template(store, before_deletion.as_ref().unwrap_or(observed)) {
        return kept;
    }

    let wanted = stateful_set_of(&with_running_image(store, observed), observed);
    let restarts_pods = observed.stateful_set.as_ref().is_some_and(|live| !keeps_pods(&wanted, live));
    if restarts_pods { stateful_set_of(store, observed) } else { wanted }
}

/// The StatefulSet with the live template, if that is too old to build and no change may replace it.
fn with_kept_template(store: &ValidStore, observed: &Observed) -> Option<StatefulSet> {
    let live = observed.stateful_set.as_ref()?;
    let kept = KeptTemplate { store, live, wanted: stateful_set_of(&with_running_image(store, observed), observed) };

    let is_old = old_release::of_servers(observed).is_some() || kept.is_of_old_operator();
    let stays = is_old && !kept.is_outdated() || old_release::of_group(store, observed).is_some();
    stays.then(|| kept.into_stateful_set())
}

fn stateful_set_of(store: &ValidStore, observed: &Observed) -> StatefulSet {
    let live = observed.stateful_set.as_ref();
    let template = pod_template::build(store, &config_hash::of(&store.config, live), observed);
    let mut set = stateful_set::build(store, template, live);
    observed.source.add_to(store, &mut set, live, &observed.pods);

    let hash = template_hash(store, &set, live);
    set.annotations_mut().insert(names::TEMPLATE_HASH.to_owned(), hash);
    set
}

/// The service account of the server. It has no permissions, and the pod gets no token.
fn service_account(store: &ValidStore) -> ServiceAccount {
    ServiceAccount {
        metadata: store.metadata(names::service_account(&store.name)),
        automount_service_account_token: Some(false),
        ..ServiceAccount::default()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::store::fixture;
    use crate::store::observe::KnownKinds;
    use crate::store::validate::{Settings, validate};

    fn valid(spec: Value) -> ValidStore {
        validate(&fixture::store(spec), &Settings { server_image: "kvs-server:1".into() }).unwrap()
    }

    #[test]
    fn a_narrowed_admin_port_admits_the_operator() {
        let sources = |policy| {
            let built = network_policy::build(&valid(json!({"networkPolicy": policy})), Some("kvs-system"));
            json!(built)["spec"]["ingress"][2]["from"].take()
        };
        let operator = json!({"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "kvs-system"}},
                              "podSelector": {"matchLabels": {"kvs.aryavarth.io/operator": "true"}}});
        assert_eq!(sources(json!({})), Value::Null);
        assert_eq!(sources(json!({"monitoring": []})), json!([operator]));
        assert_eq!(sources(json!({"monitoring": [{"podSelector": {}}]})), json!([{"podSelector": {}}, operator]));
    }

    #[test]
    fn a_pod_monitor_has_the_default_labels_unless_the_store_has_its_own() {
        let release = |spec| {
            let kinds = KnownKinds { certificates: false, pod_monitors: true };
            let mut monitor = addons::pod_monitor(&valid(spec), kinds, "a.example/b=,release=prometheus").unwrap();
            monitor["metadata"]["labels"]["release"].take()
        };
        assert_eq!(release(json!({})), "prometheus");
        assert_eq!(release(json!({"commonMetadata": {"labels": {"release": "shop"}}})), "shop");
        assert_eq!(release(json!({"monitoring": {"labels": {"team": "shop"}}})), Value::Null);
    }

    #[test]
    fn an_external_issuer_keeps_its_kind() {
        let issuer = json!({"name": "ca", "externalKind": "AWSPCAClusterIssuer", "group": "awspca.cert-manager.io"});
        let store = valid(json!({"tls": {"mode": "Server", "issuerRef": issuer}}));
        let certificate = addons::certificate(&store, KnownKinds { certificates: true, pod_monitors: false }).unwrap();
        assert_eq!(certificate["spec"]["issuerRef"]["kind"], "AWSPCAClusterIssuer");
    }
}
