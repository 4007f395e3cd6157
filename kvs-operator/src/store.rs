//! Reconciles a `KvsStore`: validates the spec, reads the existing objects, polls the members, applies the manifests,
//! and writes the status and the events. It changes or deletes only objects that belong to the store, including its
//! pods; `store/apply.rs` lists the writes.

pub mod apply;
mod archive;
pub(crate) mod bucket;
pub mod build;
mod claim_metadata;
pub(crate) mod client_pod;
mod evidence;
mod fallback;
#[cfg(test)]
mod fixture;
mod generated_secret;
pub mod group;
mod growth;
mod hand_over;
mod in_place;
pub mod member_poller;
pub mod members;
mod members_secret;
pub mod observe;
mod observed;
mod part;
pub mod pod_overrides;
mod quota;
pub mod restarts;
pub mod restore;
mod restore_if_empty;
mod restore_mark;
pub mod secrets;
mod shards;
pub mod status;
mod stopwatch;
pub(crate) mod target;
mod tokens;
pub mod validate;
pub mod volumes;

use std::collections::HashSet;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use kube::runtime::controller::Action;
use kvs_protocol::kubernetes::in_place::Restore;

use apply::{NameConflict, Outcome, apply_with};
use evidence::Evidence;
use members::next_members;
use observe::{Observed, Observer};
use part::{Part, RETRY};
use shards::{Shards, Summary};
use status::{Report, StatusInput, change_events, report_with};
use validate::{Settings, ValidStore, ValidationError, validate};

use crate::crd::{ConditionType, KvsStore, KvsStoreStatus, find_condition};
use crate::error::Error;
use crate::runtime::backoff::jittered;
use crate::runtime::cluster::Cluster;
use crate::runtime::reconciler::Reconcile;
use crate::runtime::reporter::{has_status, record};

/// Reconciles stores.
pub struct StoreReconciler {
    /// Access to the API server.
    pub cluster: Cluster,
    /// The settings that apply to every store.
    pub settings: Settings,
    /// Reads the existing objects.
    pub observer: Observer,
    /// The uids of stores with an incomplete status. The API server drops status fields if the cluster's CRD is older
    /// than the operator.
    pub with_partial_status: Mutex<HashSet<String>>,
}

/// What one reconcile has read and written.
#[derive(Default)]
struct Pass {
    observed: Observed,
    evidence: Evidence,
    outcome: Outcome,
    shards: Summary,
    parts: Vec<Part>,
    followed_until: Option<String>,
}

impl Reconcile<KvsStore> for StoreReconciler {
    async fn reconcile(&self, store: &KvsStore, failures: u32) -> Result<Action, Error> {
        let restore = in_place::of(store);
        let store = &*in_place::apply_to(store, restore.as_ref());
        let (validation, mut pass) = match validate(store, &self.settings) {
            // The futures are boxed, because an unoptimized build has several copies of each on the stack.
            Ok(valid) => {
                Box::pin(self.manage(store, valid, restore.as_ref())).await.map(|(valid, pass)| (Ok(valid), pass))?
            }
            Err(errors) => {
                (Err(errors), Pass { observed: self.observer.observe(store, None).await?, ..Pass::default() })
            }
        };
        // If the failure may be temporary, retry before reporting it in the status.
        if let Some(error) = pass.outcome.failure.take_if(|error| !error.is_reportable(failures)) {
            return Err(error);
        }
        let report = self.report(store, validation.as_ref().map_err(Vec::as_slice), &pass, restore);
        self.write_status(store, &report.status).await?;
        record(&self.cluster, store, report.events).await;
        let next = next_reconcile(&pass, validation.as_ref().ok(), report.is_progressing);
        if let Some(error) = pass.outcome.failure.or(pass.outcome.growth_failure) {
            return Err(error);
        }
        let name = format!("{}/{}", store.namespace().unwrap_or_default(), store.name_any());
        tracing::debug!(store = name, writes = pass.outcome.changes.len(), "reconciled");
        Ok(Action::requeue(next))
    }
}

impl StoreReconciler {
    /// Reads and writes the objects of a store with a valid spec. Also returns the spec as it was applied.
    async fn manage(
        &self,
        store: &KvsStore,
        mut valid: ValidStore,
        restore: Option<&Restore>,
    ) -> Result<(ValidStore, Pass), Error> {
        let Self { cluster, observer, .. } = self;
        // The Secret comes first, so that no status reports it as missing.
        let token = generated_secret::create_token(cluster, &mut valid).await;
        let mut observed = observer.observe(store, Some(&valid)).await?;
        let wanted_bytes = observer.poller.wanted_bytes(store).max(restore::needed_bytes(&observed.pods));
        let mut valid = growth::next_size(next_members(valid, &observed), &observed.claims, wanted_bytes);
        let mut evidence = Evidence::collect(observer, store, &valid, &observed).await?;
        let beginning = restore_if_empty::event(store, &observed);
        let (mut outcome, shards) = Box::pin(self.apply(store, &mut valid, &mut observed, &mut evidence)).await?;
        outcome.failure = outcome.failure.or(token.err());
        let mut parts = Vec::new();
        if !outcome.conflicts.iter().any(NameConflict::blocks) {
            let has_pods = shards.has_pods || !observed.pods.is_empty();
            parts.push(Box::pin(archive::reconcile(cluster, store, &valid, &observed, &evidence, has_pods)).await?);
            parts.push(tokens::reconcile(observer, store, &valid, &observed, evidence.is_whole).await?);
            parts.push(in_place::reconcile(observer, store, restore, has_pods).await?);
        }
        let (part, followed_until) = Box::pin(hand_over::reconcile(cluster, store, &valid, &observed, &evidence)).await;
        parts.push(part);
        if !valid.is_paused() {
            let mut events = change_events(&observed, &outcome);
            events.extend(beginning.filter(|_| !outcome.changes.is_empty()));
            record(cluster, store, events).await;
        }
        Ok((valid, Pass { observed, evidence, outcome, shards, parts, followed_until }))
    }

    fn report(
        &self,
        store: &KvsStore,
        validation: Result<&ValidStore, &[ValidationError]>,
        pass: &Pass,
        restore: Option<Restore>,
    ) -> Report {
        let Pass { observed, evidence, outcome, shards, parts, followed_until } = pass;
        let now = Timestamp::from_second(Timestamp::now().as_second()).unwrap_or_default();
        let input =
            StatusInput { store, validation, observed, outcome, is_crd_outdated: self.has_partial_status(store), now };
        let mut report = report_with(&input, evidence, shards, parts);
        let holds = |kind| find_condition(&report.status.conditions, kind).is_some_and(|found| found.status == "True");
        let serves = holds(ConditionType::Ready) || holds(ConditionType::Available) && observed.reports.is_serving;
        let (noted, event) = restore.map(|restore| in_place::status(store, restore, serves)).unzip();
        report.status.followed_until.clone_from(followed_until);
        report.status.restore_in_place = noted;
        report.events.extend(event.flatten());
        report
    }

    /// Applies the store's own objects, and then the KvsStores of its further shards.
    async fn apply(
        &self,
        store: &KvsStore,
        valid: &mut ValidStore,
        observed: &mut Observed,
        evidence: &mut Evidence,
    ) -> Result<(Outcome, Summary), Error> {
        let Self { cluster, observer, .. } = self;
        let Some(mut shards) = Shards::observe(observer, store, valid, observed).await? else {
            let mut outcome = apply_with(cluster, valid, observed, evidence).await;
            outcome.failure =
                outcome.failure.or(shards::update_owners(cluster, store, &mut observed.claims).await.err());
            return Ok((outcome, Summary::default()));
        };
        shards.configure(valid);
        let mut outcome = match shards.create_secret(cluster, valid, observed).await {
            Ok(missing) => {
                evidence.missing_secret = evidence.missing_secret.take().or(missing);
                apply_with(cluster, valid, observed, evidence).await
            }
            Err(error) => Outcome { failure: Some(error), ..Outcome::default() },
        };
        let is_stable = shards::is_stable(observed, evidence) && outcome.failure.is_none();
        if !outcome.conflicts.iter().any(NameConflict::blocks) {
            let applied = shards.apply(cluster, store, valid, observed, is_stable).await;
            outcome.failure = outcome.failure.or(applied.err());
        }
        Ok((outcome, shards.summary(observer, store, valid, is_stable)))
    }

    async fn write_status(&self, store: &KvsStore, status: &KvsStoreStatus) -> Result<(), Error> {
        if has_status(store, status) {
            return Ok(());
        }
        if let Some(written) = self.cluster.write_status(store, status).await? {
            let uid = store.uid().unwrap_or_default();
            let mut partial = self.with_partial_status.lock().unwrap_or_else(PoisonError::into_inner);
            if has_status(&written, status) {
                partial.remove(&uid)
            } else {
                partial.insert(uid)
            };
        }
        Ok(())
    }

    fn has_partial_status(&self, store: &KvsStore) -> bool {
        let partial = self.with_partial_status.lock().unwrap_or_else(PoisonError::into_inner);
        partial.contains(&store.uid().unwrap_or_default())
    }
}

/// The time until the next reconcile if no watch triggers it earlier.
fn next_reconcile(pass: &Pass, valid: Option<&ValidStore>, is_progressing: bool) -> Duration {
    let Pass { observed, evidence, outcome, shards, parts, .. } = pass;
    let has_several = valid.is_some_and(|valid| valid.group.is_some() || valid.spec.replicas > 1);
    let waits = observed.source.problem().is_some()
        || observed.secrets.problems().next().is_some()
        || evidence.missing_secret.is_some()
        || shards.fault.is_some();
    let has_secrets = observed.secrets.token.is_some() || observed.secrets.certificate.is_some();
    let own = Duration::from_secs(if outcome.waits_for_former_store() || has_several && is_progressing {
        // Poll, because no watch reports the members' replication progress.
        2
    } else if waits {
        // Poll, because no watch reports changes to a store's Secrets or source backup.
        RETRY.as_secs()
    } else if outcome.conflicts.iter().any(NameConflict::blocks) {
        // Poll the conflicting object, because the watches cover only objects with the operator's label.
        30
    } else if has_secrets || has_several {
        // Read the Secrets again, because the status shows when the certificate expires, or that a Secret was deleted.
        120
    } else {
        3600
    });
    let next = jittered(parts.iter().filter_map(|part| part.next_reconcile).fold(own, Duration::min));
    let has_deadlines = is_progressing || !evidence.is_whole && valid.is_some_and(ValidStore::is_running);
    evidence.until_next_check().filter(|_| has_deadlines).map_or(next, |check| check.min(next))
}
