//! Finds the settings that are valid but possibly unintended, for `status.warnings` and the condition
//! ConfigurationWarning. This module is pure.

use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::ResourceExt;
use kvs_resources::reasons;

use super::access;
use crate::crd::{Auth, ConditionType, KvsStore, PodMonitorMode, ServiceType, Spread, Warning, find_condition};
use crate::names;
use crate::runtime::condition::ConditionValue;
use crate::runtime::reporter::Event;
use crate::store::apply::{NameConflict, Outcome};
use crate::store::growth::is_too_large;
use crate::store::hand_over::standby_name;
use crate::store::observe::Observed;
use crate::store::old_release;
use crate::store::restore::BootstrapSource;
use crate::store::validate::{AccessOrigin, ValidStore};

/// The reason and the text of each warning.
pub(super) struct Warnings(Vec<(&'static str, String)>);

impl Warnings {
    pub(super) fn find(store: &ValidStore, observed: &Observed, outcome: &Outcome, is_crd_outdated: bool) -> Self {
        let mut warnings: Vec<(&'static str, String)> = access::warnings(store, observed).collect();
        if let Some(release) = old_release::of_group(store, observed) {
            warnings.push((reasons::IMAGE_TOO_OLD, old_release::advice(store, &release)));
        }
        warnings.extend(other_volumes(store, &observed.claims));
        warnings.extend(shared_majority(store, &observed.pods));
        warnings.extend(store.warnings.iter().map(|warning| ("SpecMaySurprise", warning.clone())));
        warnings.extend(of_secrets(store, observed));
        warnings.extend(outdated_bootstrap(store, observed));
        if store.spec.monitoring.pod_monitor == PodMonitorMode::Enabled && !observed.kinds.pod_monitors {
            let text = "spec.monitoring.podMonitor is Enabled, but this cluster has no kind PodMonitor; install the CRDs of the \
                    Prometheus operator, or set it to Auto";
            warnings.push(("NoPodMonitors", text.to_owned()));
        }
        for NameConflict { kind, name, .. } in outcome.conflicts.iter().filter(|conflict| !conflict.blocks()) {
            let text = format!(
                "{kind} {name} already exists and is not managed by this store; delete or rename it, or disable the field that \
             needs it"
            );
            warnings.push(("NameTaken", text));
        }
        if let Some(error) = &outcome.check_failure {
            let text = format!(
                "the store runs, but the operator can't check or change its resources: {}",
                error.stable_message()
            );
            warnings.push(("CheckFailed", text));
        }
        if is_crd_outdated {
            let text = "the cluster's CRD of KvsStore is older than the operator, so a part of the status is lost; install the \
                    operator's own: kubectl apply --server-side -f deploy/crds.yaml";
            warnings.push((reasons::DEFINITION_OLD, text.to_owned()));
        }
        if observed
            .pods
            .iter()
            .any(|pod| pod.status.as_ref().and_then(|status| status.qos_class.as_deref()) == Some("BestEffort"))
        {
            let text = "the pods request neither memory nor CPU, so a node that is short of memory evicts them first; set \
                    spec.resources.requests";
            warnings.push(("NoResources", text.to_owned()));
        }
        Self(warnings)
    }

    pub(super) fn and(mut self, more: &[(&'static str, String)]) -> Self {
        self.0.extend_from_slice(more);
        self
    }

    /// The value of `status.warnings`.
    pub(super) fn list(self) -> Option<Vec<Warning>> {
        let list =
            Vec::from_iter(self.0.into_iter().map(|(reason, message)| Warning { reason: reason.into(), message }));
        (!list.is_empty()).then_some(list)
    }

    /// Combines all warnings into one condition, which has the reason of the first one.
    pub(super) fn condition(&self) -> ConditionValue {
        let texts: Vec<&str> = self.0.iter().map(|(_, text)| text.as_str()).collect();
        match self.0.first() {
            None => ConditionValue::no("NoWarning", "No warnings"),
            Some((reason, _)) => ConditionValue::yes(reason, texts.join("; ")),
        }
    }

    /// One event for each warning that the store's condition lacks. An older CRD drops `status.warnings`.
    pub(super) fn events(&self, store: &KvsStore) -> Vec<Event> {
        let previous = find_condition(store.conditions(), ConditionType::ConfigurationWarning);
        let is_known = |text: &str| previous.is_some_and(|previous| previous.message.contains(text));
        let new = self.0.iter().filter(|(_, text)| !is_known(text));
        new.map(|(reason, text)| Event::warning(*reason, text)).collect()
    }
}

/// Warns if a PVC has another class than the spec names, or is larger than the spec allows.
fn other_volumes(store: &ValidStore, claims: &[PersistentVolumeClaim]) -> Option<(&'static str, String)> {
    let ValidStore { name, namespace, spec, .. } = store;
    let class = &spec.storage.storage_class_name;
    let differs = |claim: &&PersistentVolumeClaim| {
        is_too_large(&spec.storage, claim)
            || class.is_some() && claim.spec.as_ref().is_some_and(|own| own.storage_class_name != *class)
    };
    let claims: Vec<String> = claims.iter().filter(differs).map(ResourceExt::name_any).collect();
    let first = if spec.replicas < 3 { "set spec.replicas to 3 and then " } else { "" };
    let text = format!(
        "spec.storage asks for another class or a smaller size than that of PVC {}; correct the spec, or {first}run kubectl \
         kvs replace-volumes {name} --namespace {namespace}",
        claims.join(", ")
    );
    (!claims.is_empty() && store.is_running()).then_some((reasons::VOLUMES_DIFFER, text))
}

/// Warns if the loss of one node or one zone would stop a store with several members.
fn shared_majority(store: &ValidStore, pods: &[Pod]) -> Option<(&'static str, String)> {
    if store.members == 1 || store.spec.scheduling.spread == Spread::Disabled {
        return None;
    }
    let find = |reason, kind: &str, place_of: fn(&Pod) -> Option<&String>| {
        pods.iter().filter_map(place_of).find_map(|place| {
            let there: Vec<String> = pods.iter().filter(|pod| place_of(pod) == Some(place)).map(ResourceExt::name_any).collect();
            let text = format!(
                "{kind} {place} holds a majority of the members ({}), so the store stops if that {kind} fails; when another \
                 {kind} has room, move a member with kubectl kvs replace-volumes --member",
                there.join(", ")
            );
            (there.len() * 2 > usize::from(store.members)).then_some((reason, text))
        })
    };
    find(reasons::MAJORITY_ON_ONE_NODE, "node", |pod| pod.spec.as_ref()?.node_name.as_ref())
        .or_else(|| find(reasons::MAJORITY_IN_ONE_ZONE, "zone", |pod| pod.labels().get(names::ZONE)))
}

/// Warns if the manifest would bring a lost store back with its first data, although it asks for the latest.
fn outdated_bootstrap(store: &ValidStore, observed: &Observed) -> Option<(&'static str, String)> {
    let has_both = store.spec.bootstrap.is_some() && store.spec.archive.as_ref()?.restore_if_empty != Some(false);
    let is_restored = matches!(observed.source, BootstrapSource::Restored(_)) && store.spec.shard_of.is_none();
    let text = "spec.bootstrap takes precedence over archive.restoreIfEmpty, so a lost store would not return with its \
                latest data; the restore is complete, so remove spec.bootstrap";
    (has_both && is_restored).then(|| ("SpecMaySurprise", text.to_owned()))
}

fn of_secrets(store: &ValidStore, observed: &Observed) -> Vec<(&'static str, String)> {
    let mut warnings = Vec::new();
    // Inside the cluster, a spec that disables TLS by name has accepted the risk, and the default needs no warning. A
    // further shard leaves the warning to its store.
    let has_mode = store.spec.tls.as_ref().is_some_and(|tls| tls.mode.is_some());
    let is_decided = has_mode || store.access == AccessOrigin::DefaultToken || store.spec.shard_of.is_some();
    let is_accepted = is_decided && store.spec.service.service_type == ServiceType::ClusterIp;
    if store.token_secret.is_some() && store.tls.is_none() && !is_accepted {
        let text = "clients send the token of spec.auth unencrypted; set spec.tls.mode: Server. Only with service.type \
                    ClusterIP, spec.tls.mode: Disabled accepts that";
        warnings.push(("TokenInTheClear", text.to_owned()));
    }
    if store.tls.is_some() && !store.requires_tls() {
        let text = "spec.tls.allowPlain admits clients without TLS; remove it when kvs_tls_plain_connections counts only \
                    the archiver";
        warnings
            .push((if store.token_secret.is_some() { "TokenInTheClear" } else { "SpecMaySurprise" }, text.to_owned()));
    }
    let generates_token = store.spec.auth.as_ref().is_some_and(Auth::generates_token);
    if generates_token && standby_name(store, observed).is_some() {
        let text = "spec.auth.generateToken gives this standby another token than the running store has, so clients would \
                    be refused after a hand-over; use tokenSecretRef with the same token in both clusters";
        warnings.push(("SpecMaySurprise", text.to_owned()));
    }
    if let (Some(tls), Some(Ok(certificate))) = (&store.tls, &observed.secrets.certificate) {
        if !certificate.names_service {
            let text = format!(
                "the certificate in Secret {} does not have the name {}, so kvs-client --store and clients that connect by that name refuse the \
                 server; add it to the certificate's DNS names",
                tls.secret,
                store.host()
            );
            warnings.push((reasons::NAME_NOT_IN_CERTIFICATE, text));
        }
        if !certificate.has_authorities {
            let text = format!(
                "Secret {} has no ca.crt, so kvs-client --store trusts tls.crt itself; other clients need the CA from elsewhere",
                tls.secret
            );
            warnings.push(("NoAuthorities", text));
        }
    }
    warnings
}
