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
mod in_place;
pub mod member_poller;
pub mod members;
mod members_secret;
pub mod observe;
pub mod pod_overrides;
pub mod restarts;
pub mod restore;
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

use apply::{NameConflict, Outcome, apply_with};
use evidence::Evidence;
use in_place::InPlace;
use members::next_members;
use observe::{Observed, Observer};
use shards::{Shards, Summary};
use status::{StatusInput, change_events, report_with};
use validate::{Settings, ValidStore, validate};

use crate::crd::{KvsStore, KvsStoreStatus};
use crate::error::Error;
use crate::runtime::backoff::jittered;
use crate::runtime::cluster::Cluster;
use crate::runtime::reconciler::Reconcile;
use crate::runtime::reporter::{has_status, record};

/// The time until the next reconcile while the shards, the archive or the tokens are behind. No watch reports a Secret.
const SHARDS_RETRY: Duration = Duration::from_secs(10);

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

impl Reconcile<KvsStore> for StoreReconciler {
    async fn reconcile(&self, store: &KvsStore, failures: u32) -> Result<Action, Error> {
        let store = &*InPlace::apply_to(store);
        let mut validation = validate(store, &self.settings);
        // The Secret comes first, so that no status reports it as missing.
        let token = match &mut validation {
            Ok(valid) => generated_secret::create_token(&self.cluster, valid).await,
            Err(_) => Ok(()),
        };
        let mut observed = self.observer.observe(store, validation.as_ref().ok()).await?;
        let wanted_bytes = self.observer.poller.wanted_bytes(store).max(restore::needed_bytes(&observed.pods));
        let mut validation =
            validation.map(|valid| growth::next_size(next_members(valid, &observed), &observed.claims, wanted_bytes));
        let mut evidence = match &validation {
            Ok(valid) => Evidence::collect(&self.observer, store, valid, &observed).await?,
            Err(_) => Evidence::default(),
        };
        let (mut outcome, shards) = match &mut validation {
            Ok(valid) => self.apply(store, valid, &mut observed, &mut evidence).await?,
            Err(_) => Default::default(),
        };
        outcome.failure = outcome.failure.or(token.err());
        if let Some(valid) = validation.as_ref().ok().filter(|_| !outcome.conflicts.iter().any(NameConflict::blocks)) {
            evidence.archiving = archive::reconcile(&self.cluster, valid, &observed, &evidence).await?;
            evidence.tokens = tokens::condition(&self.observer, store, valid, &observed).await?;
        }
        if validation.as_ref().is_ok_and(|valid| !valid.is_paused()) {
            record(&self.cluster, store, change_events(&observed, &outcome)).await;
        }
        // If the failure may be temporary, retry before reporting it in the status.
        if let Some(error) = outcome.failure.take_if(|error| !error.is_reportable(failures)) {
            return Err(error);
        }
        let input = StatusInput {
            store,
            validation: validation.as_ref().map_err(Vec::as_slice),
            observed: &observed,
            outcome: &outcome,
            is_crd_outdated: self.has_partial_status(store),
            now: Timestamp::from_second(Timestamp::now().as_second()).unwrap_or_default(),
        };
        let report = report_with(&input, &evidence, &shards);
        self.write_status(store, &report.status).await?;
        record(&self.cluster, store, report.events).await;
        let has_several = |valid: &ValidStore| valid.group.is_some() || valid.spec.replicas > 1;
        let has_several = validation.as_ref().is_ok_and(has_several);
        let mut next = jittered(next_reconcile(&observed, &evidence, &outcome, has_several, report.is_progressing));
        if report.is_progressing || !evidence.is_whole && validation.as_ref().is_ok_and(ValidStore::is_running) {
            next = evidence.until_next_check().map_or(next, |check| check.min(next));
        }
        let awaits_archive = evidence.archiving.as_ref().is_some_and(|archiving| !archiving.is_true());
        // The members of other shards don't trigger this store's reconcile.
        let awaits_tokens = evidence.is_whole && evidence.tokens.as_ref().is_some_and(|tokens| !tokens.is_true());
        if shards.fault.is_some()
            || awaits_tokens
            || awaits_archive && validation.as_ref().is_ok_and(ValidStore::is_running)
        {
            next = next.min(jittered(SHARDS_RETRY));
        }
        if let Some(error) = outcome.failure.or(outcome.growth_failure) {
            return Err(error);
        }
        let name = format!("{}/{}", store.namespace().unwrap_or_default(), store.name_any());
        tracing::debug!(store = name, writes = outcome.changes.len(), "reconciled");
        Ok(Action::requeue(next))
    }
}

impl StoreReconciler {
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
fn next_reconcile(
    observed: &Observed,
    evidence: &Evidence,
    outcome: &Outcome,
    has_several: bool,
    is_progressing: bool,
) -> Duration {
    let waits = observed.source.problem().is_some()
        || observed.secrets.problems().next().is_some()
        || evidence.missing_secret.is_some();
    let has_secrets = observed.secrets.token.is_some() || observed.secrets.certificate.is_some();
    Duration::from_secs(if outcome.waits_for_former_store() || has_several && is_progressing {
        // Poll, because no watch reports the members' replication progress.
        2
    } else if waits {
        // Poll, because no watch reports changes to a store's Secrets or source backup.
        10
    } else if outcome.conflicts.iter().any(NameConflict::blocks) {
        // Poll the conflicting object, because the watches cover only objects with the operator's label.
        30
    } else if has_secrets || has_several {
        // Read the Secrets again, because the status shows when the certificate expires, or that a Secret was deleted.
        120
    } else {
        3600
    })
}
