//! Checks the fields of a store's spec, and collects the errors.
//!
//! Invariant: all checks run even after an error, so that the user sees all errors at once.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Affinity;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use kube::api::ObjectMeta;
use kvs_protocol::config::ServerConfig;
use kvs_protocol::limits::{DEFAULT_MAX_VALUE_BYTES, HIGHEST_MAX_VALUE_BYTES, MAX_KEY_BYTES, max_frame_bytes};
use kvs_protocol::names::{EngineName, SyncMode};
use kvs_protocol::queues::switch_problem;
use kvs_protocol::shards::MAX_SHARDS;
use serde_json::Value;

use super::sizes;
use super::{ServerTls, ValidStore};
use crate::crd::{
    Auth, AuthMode, CommonMetadata, KvsStore, KvsStoreSpec, PodTemplateOverlay, Resources, SecretKeyRef, Tls,
};
use crate::names;
use crate::pod_layout::GENERATED_TOKEN_KEY;
use crate::quantity::Amount;
use crate::store::pod_overrides::{PodOverrides, check_metadata, typed};

/// An invalid field.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{field}: {problem}")]
pub struct ValidationError {
    /// The path of the field, such as `spec.resources.requests.memory`.
    pub field: String,
    /// The problem and its solution.
    pub problem: String,
}

/// Collects errors.
#[derive(Default)]
pub(super) struct Checks(Vec<ValidationError>);

impl Checks {
    pub(super) fn add(&mut self, field: &str, problem: impl Into<String>) {
        self.0.push(ValidationError { field: field.to_owned(), problem: problem.into() });
    }

    pub(super) fn resources(&mut self, path: &str, resources: Option<&Resources>) {
        let Some(Resources { requests, limits }) = resources else { return };
        let mut amounts = |kind: &str, quantities: Option<&BTreeMap<String, Quantity>>| -> BTreeMap<String, Amount> {
            let amount = |(name, quantity): (&String, &Quantity)| {
                let field = format!("{path}.{kind}.{name}");
                let amount = Amount::parse(&quantity.0).map_err(|error| self.add(&field, error.to_string())).ok()?;
                Some((name.clone(), amount))
            };
            quantities.into_iter().flatten().filter_map(amount).collect()
        };
        let (requested, limited) = (amounts("requests", requests.as_ref()), amounts("limits", limits.as_ref()));
        for (name, request) in &requested {
            if limited.get(name).is_some_and(|limit| limit < request) {
                self.add(&format!("{path}.requests.{name}"), "is above the limit of the same name; lower it");
            }
        }
    }

    /// Checks the limits that would keep a server from starting, and whose bounds the CRD does not express.
    pub(super) fn limits(&mut self, config: &ServerConfig) {
        let Some(limits) = &config.limits else { return };
        let value_bytes = config.max_value_bytes.and_then(|bytes| usize::try_from(bytes).ok());
        let value_bytes = value_bytes.unwrap_or(DEFAULT_MAX_VALUE_BYTES).min(HIGHEST_MAX_VALUE_BYTES);
        let least = max_frame_bytes(MAX_KEY_BYTES, value_bytes) as u64;
        if limits.in_flight_bytes.is_some_and(|bytes| bytes < least) {
            let problem = format!("must be at least {least}, so that a request with the largest value fits");
            self.add("spec.limits.inFlightBytes", problem);
        }
        if matches!(limits.idle_deadline_ms, Some(1..100)) {
            self.add("spec.limits.idleDeadlineMs", "must be at least 100, or 0 for no limit");
        }
    }

    pub(super) fn redeliver(&mut self, spec: &KvsStoreSpec) {
        for problem in spec.redeliver.iter().flatten().filter_map(|item| switch_problem(item)) {
            self.add("spec.redeliver", problem);
        }
    }

    pub(super) fn shards(&mut self, store: &KvsStore, config: &ServerConfig) {
        let Some(count) = store.spec.shards else {
            if store.status.as_ref().and_then(|status| status.shards.as_ref()).is_some_and(|shards| shards.active > 1) {
                self.add("spec.shards", "is required while other shards may have keys; set it to 1");
            }
            return;
        };
        if !(1..=MAX_SHARDS.cast_signed()).contains(&count) {
            self.add("spec.shards", format!("must be 1 to {MAX_SHARDS}"));
        }
        if store.spec.engine != EngineName::Kvs || config.sync.is_some_and(|sync| sync != SyncMode::Always) {
            self.add("spec.shards", "needs the engine kvs and engineConfig.syncPolicy.mode always");
        }
    }

    pub(super) fn common_metadata(&mut self, common: Option<&CommonMetadata>) {
        let CommonMetadata { labels, annotations, .. } = common.cloned().unwrap_or_default();
        let metadata = ObjectMeta { labels, annotations, ..ObjectMeta::default() };
        check_metadata("spec.commonMetadata", &metadata, &mut |field, problem| self.add(&field, problem));
    }

    pub(super) fn token(&mut self, store: &str, auth: Option<&Auth>) -> Option<SecretKeyRef> {
        let Auth { mode: Some(AuthMode::Token), token_secret_ref, generate_token, .. } = auth? else { return None };
        if token_secret_ref.is_none() && *generate_token == Some(true) {
            return Some(SecretKeyRef { name: names::token_secret(store), key: GENERATED_TOKEN_KEY.to_owned() });
        }
        if token_secret_ref.is_none() {
            self.add("spec.auth.tokenSecretRef", "is required when auth.mode is Token; name a Secret and a key of it");
        }
        token_secret_ref.clone()
    }

    pub(super) fn tls(&mut self, store: &str, tls: Option<&Tls>) -> Option<ServerTls> {
        let tls = tls.filter(|tls| tls.is_enabled())?;
        let is_mutual = tls.is_mutual();
        match (tls.secret_name.clone(), tls.issuer_ref.clone()) {
            (Some(secret), None) => Some(ServerTls { secret, is_mutual, issuer: None }),
            (None, issuer @ Some(_)) => Some(ServerTls { secret: names::tls_secret(store), is_mutual, issuer }),
            _ => {
                self.add("spec.tls", "needs exactly one of secretName and issuerRef while mode is not Disabled");
                None
            }
        }
    }

    pub(super) fn affinity(&mut self, affinity: Option<&Value>) -> Option<Affinity> {
        typed(affinity?).map_err(|problem| self.add("spec.scheduling.affinity", problem)).ok()
    }

    pub(super) fn pod_overrides(&mut self, pod_template: Option<&PodTemplateOverlay>) -> PodOverrides {
        let Some(pod_template) = pod_template else { return PodOverrides::default() };
        PodOverrides::check(pod_template).unwrap_or_else(|problems| {
            for (place, problem) in problems {
                self.add(&format!("spec.podTemplate.{place}"), problem);
            }
            PodOverrides::default()
        })
    }

    /// Returns a warning for each size in `m`. A refused spec shows no warnings, and such a size may be the cause of
    /// the refusal, so after an error they are errors too.
    pub(super) fn sizes(&mut self, spec: &KvsStoreSpec) -> Vec<String> {
        let mut warnings = Vec::new();
        for (field, problem) in sizes::in_thousandths(spec) {
            if self.0.is_empty() {
                warnings.push(format!("{field} {problem}"));
            } else {
                self.add(&field, problem);
            }
        }
        warnings
    }

    pub(super) fn finish(self, store: ValidStore) -> Result<ValidStore, Vec<ValidationError>> {
        if self.0.is_empty() { Ok(store) } else { Err(self.0) }
    }
}
