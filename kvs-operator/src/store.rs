//! Reconciles a `KvsStore`: validates the spec, reads the existing objects, polls the members, applies the manifests,
//! and writes the status and the events. It changes or deletes only objects that belong to the store, including its
//! pods; `store/apply.rs` lists the writes.
//!
//! Invariants:
//! * `Observed` is complete before the manifests are built. Only the Secrets of the token and of the shards are
//!   written earlier.
//! * The optional features and the status get the objects as they were written.
//! * An `Err` of a step ends the reconcile without a new status. A failure that the status reports is in `Outcome`.

pub mod apply;
mod archive;
pub(crate) mod bucket;
pub mod build;
pub mod checked;
mod claim_marks;
mod claim_metadata;
pub(crate) mod client_pod;
mod collect;
mod default_token;
pub mod eviction;
pub mod evidence;
mod fallback;
#[cfg(test)]
mod fixture;
mod generated_secret;
mod group;
mod growth;
mod hand_over;
mod hold;
mod in_place;
pub mod member_poller;
pub mod members;
mod members_secret;
pub mod memory;
mod memory_limit;
pub mod observe;
mod observed;
mod old_release;
mod part;
mod pod_overrides;
mod pod_warnings;
mod probation;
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

use apply::{Applied, Outcome, apply};
use default_token::Decision;
use hold::Hold;
use members::next_members;
use observe::{Observed, Observer};
use part::RETRY;
use shards::{Shards, Summary};
use status::{Features, Report, StatusInput, change_events};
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

/// A store with a valid spec, before its manifests are applied.
struct Prepared {
    valid: ValidStore,
    observed: Observed,
    shards: Option<Shards>,
    /// The result of creating the token's Secret.
    token_secret: Result<(), Error>,
    /// The result of creating the shards' Secret. After an error, the store's own objects are not applied.
    shards_secret: Result<(), Error>,
}

/// What one reconcile has read and written.
struct Pass {
    validation: Result<ValidStore, Vec<ValidationError>>,
    observed: Observed,
    outcome: Outcome,
    features: Features,
}

impl Pass {
    fn refused(errors: Vec<ValidationError>, observed: Observed, restore: Option<Restore>) -> Self {
        let features = Features { restore, ..Features::default() };
        Self { validation: Err(errors), observed, outcome: Outcome::default(), features }
    }
}

impl Reconcile<KvsStore> for StoreReconciler {
    async fn reconcile(&self, store: &KvsStore, failures: u32) -> Result<Action, Error> {
        let restore = in_place::of(store);
        let store = &*in_place::apply_to(store, restore.as_ref());

        let mut pass = match self.validate(store).await? {
            Ok(valid) => {
                // The futures are boxed, because an unoptimized build has several copies of each on the stack.
                let mut prepared = Box::pin(self.prepare(store, valid)).await?;
                match default_token::decide(&self.cluster, store, &mut prepared.valid, &prepared.observed).await? {
                    Decision::Continue => Box::pin(self.manage(store, prepared, restore)).await?,
                    Decision::Restart => return Ok(Action::await_change()),
                    Decision::Refuse(error) => Pass::refused(vec![error], prepared.observed, restore),
                }
            }
            Err(errors) => Pass::refused(errors, self.observer.observe(store, None, None).await?, restore),
        };
        // If the failure may be temporary, retry before reporting it in the status.
        for failure in [&mut pass.outcome.failure, &mut pass.outcome.check_failure] {
            if let Some(error) = failure.take_if(|error| !error.is_reportable(failures)) {
                return Err(error);
            }
        }

        let report = self.report(store, &pass);
        self.write_status(store, &report.status).await?;
        let next = next_reconcile(&pass, &report);
        record(&self.cluster, store, report.events).await;

        if let Some(error) = pass.outcome.failure.or(pass.outcome.growth_failure) {
            return Err(error);
        }
        let name = format!("{}/{}", store.namespace().unwrap_or_default(), store.name_any());
        tracing::debug!(store = name, writes = pass.outcome.changes.len(), "reconciled");
        Ok(Action::requeue(next))
    }
}

impl StoreReconciler {
    /// Validates the spec, and a change of its memory limit.
    async fn validate(&self, store: &KvsStore) -> Result<Result<ValidStore, Vec<ValidationError>>, Error> {
        match validate(store, &self.settings) {
            Ok(valid) => Ok(memory_limit::check(&self.cluster, store, valid).await?.map_err(|error| vec![error])),
            refused => Ok(refused),
        }
    }

    /// Creates the Secrets of the token and of the shards, and observes the store.
    async fn prepare(&self, store: &KvsStore, mut valid: ValidStore) -> Result<Prepared, Error> {
        let Self { cluster, observer, .. } = self;
        // The Secret comes first, so that no status reports it as missing.
        let (found, token_secret) = match generated_secret::create_token(cluster, &mut valid).await {
            Ok(found) => (found, Ok(())),
            Err(error) => (None, Err(error)),
        };

        let mut observed = observer.observe(store, Some(&valid), found).await?;
        generated_secret::follow_rotation(&mut valid, &observed.secrets, observed.template());
        let wanted_bytes = observer.poller.wanted_bytes(store).max(restore::needed_bytes(&observed.pods));
        let mut valid = growth::next_size(next_members(valid, &observed), &observed.claims, wanted_bytes);
        collect::add_evidence(observer, store, &valid, &mut observed).await?;

        let shards = Shards::observe(observer, store, &valid, &observed).await?;
        let mut shards_secret = Ok(());
        if let Some(shards) = &shards {
            shards.configure(&mut valid);
            match shards.create_secret(cluster, &valid, &observed).await {
                Ok(missing) => observed.evidence.missing_secret = observed.evidence.missing_secret.or(missing),
                Err(error) => shards_secret = Err(error),
            }
        }
        Ok(Prepared { valid, observed, shards, token_secret, shards_secret })
    }

    /// Writes the store's own objects, and then the objects of its shards and of its other features.
    async fn manage(&self, store: &KvsStore, prepared: Prepared, restore: Option<Restore>) -> Result<Pass, Error> {
        let Prepared { valid, observed, shards, token_secret, shards_secret } = prepared;

        let Applied { mut objects, mut outcome } = match shards_secret {
            Ok(()) => Box::pin(apply(&self.cluster, &self.observer.memory.checked, &valid, &observed)).await,
            Err(error) => {
                Applied { objects: observed.clone(), outcome: Outcome { failure: Some(error), ..Outcome::default() } }
            }
        };
        if shards.is_none() {
            outcome.keep_first_failure(shards::update_owners(&self.cluster, store, &mut objects.claims).await);
        }

        let shards = Box::pin(self.apply_shards(store, &valid, &objects, shards, &mut outcome)).await;
        outcome.keep_first_failure(token_secret);
        let features = Box::pin(self.apply_features(store, &valid, &objects, &outcome, shards, restore)).await?;

        if !valid.is_paused() {
            let mut events = change_events(&objects, &outcome);
            events.extend(restore_if_empty::event(store, &observed).filter(|_| !outcome.changes.is_empty()));
            record(&self.cluster, store, events).await;
        }
        Ok(Pass { validation: Ok(valid), observed: objects, outcome, features })
    }

    /// Writes the KvsStores of the further shards.
    async fn apply_shards(
        &self,
        store: &KvsStore,
        valid: &ValidStore,
        observed: &Observed,
        shards: Option<Shards>,
        outcome: &mut Outcome,
    ) -> Summary {
        let Some(mut shards) = shards else { return Summary::default() };

        let is_stable = shards::is_stable(observed) && outcome.failure.is_none();
        if !outcome.is_blocked() {
            let is_turn = is_stable && Hold::find(valid, observed).is_none();
            outcome.keep_first_failure(shards.apply(&self.cluster, store, valid, observed, is_turn).await);
        }
        shards.summary(&self.observer, store, valid, is_stable)
    }

    /// Reconciles the archive, the tokens, a restore in place and a standby.
    async fn apply_features(
        &self,
        store: &KvsStore,
        valid: &ValidStore,
        observed: &Observed,
        outcome: &Outcome,
        shards: Summary,
        restore: Option<Restore>,
    ) -> Result<Features, Error> {
        let Self { cluster, observer, .. } = self;
        let mut parts = Vec::new();
        let mut restorable = archive::Restorable::default();
        if !outcome.is_blocked() {
            let has_pods = shards.has_pods || !observed.pods.is_empty();
            let (archiving, range) = Box::pin(archive::reconcile(observer, store, valid, observed, has_pods)).await?;
            parts.push(archiving);
            restorable = range;
            parts.push(tokens::reconcile(observer, store, valid, observed));
            parts.push(in_place::reconcile(observer, store, restore.as_ref(), has_pods).await?);
        }

        let (standby, followed_until) = Box::pin(hand_over::reconcile(cluster, store, valid, observed)).await;
        parts.push(standby);
        Ok(Features { shards, parts, followed_until, restorable, restore })
    }

    fn report(&self, store: &KvsStore, pass: &Pass) -> Report {
        let Pass { validation, observed, outcome, features } = pass;
        let input = StatusInput {
            store,
            validation: validation.as_ref().map_err(Vec::as_slice),
            observed,
            outcome,
            is_crd_outdated: self.has_partial_status(store),
            now: Timestamp::from_second(Timestamp::now().as_second()).unwrap_or_default(),
        };
        status::report(&input, features)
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

/// The time until the next reconcile if no watch triggers it earlier. The jitter shortens it by a quarter on average.
fn next_reconcile(pass: &Pass, report: &Report) -> Duration {
    let is_progressing = report.is_progressing;
    let is_degraded =
        find_condition(&report.status.conditions, ConditionType::Degraded).is_some_and(|it| it.status == "True");
    let Pass { validation, observed, outcome, features: Features { shards, parts, .. } } = pass;
    let evidence = &observed.evidence;
    let valid = validation.as_ref().ok();
    let has_several = valid.is_some_and(|valid| valid.group.is_some() || valid.spec.replicas > 1);
    let waits = observed.source.problem().is_some()
        || observed.secrets.problems().next().is_some()
        || evidence.missing_secret.is_some()
        || shards.fault.is_some();
    let generates_token = valid.is_some_and(ValidStore::generates_token);
    let has_secrets = observed.secrets.token.is_some() && !generates_token || observed.secrets.certificate.is_some();

    let is_rolling_out = has_several && is_progressing;
    let is_advancing = is_rolling_out && !is_degraded;

    let own = Duration::from_secs(if outcome.waits_for_former_store() || is_advancing {
        // Poll, because no watch reports the members' replication progress.
        2
    } else if waits {
        // Poll, because no watch reports changes to a store's Secrets or source backup.
        RETRY.as_secs()
    } else if is_rolling_out {
        // A stopped rollout usually waits for a user.
        15
    } else if outcome.is_blocked() || outcome.check_failure.is_some() {
        // No watch reports an object without the operator's label, or that a webhook has returned.
        30
    } else if has_secrets || has_several {
        // Read the Secrets again, because the status shows when the certificate expires, or that a Secret was deleted.
        160
    } else if generates_token {
        // A running server keeps a deleted token, and a pod that waits for it triggers a reconcile.
        900
    } else {
        3600
    });

    let next = jittered(parts.iter().filter_map(|part| part.next_reconcile).fold(own, Duration::min));
    let has_deadlines = is_progressing || !evidence.is_whole && valid.is_some_and(ValidStore::is_running);
    evidence.until_next_check().filter(|_| has_deadlines).map_or(next, |check| check.min(next))
}
