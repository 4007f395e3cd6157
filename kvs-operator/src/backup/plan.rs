//! Decides the next step of a backup.
//!
//! Invariants: this module is pure. A Job is created only if all its prerequisites exist, and never for a backup that
//! is complete or failed. A Job that does not belong to the backup is not changed.

use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use kvs_protocol::names::EngineName;

use super::job;
use super::report::Report;
use crate::crd::{DesiredState, KvsBackup, KvsStore, ShardOf};
use crate::problem::{Effect, Problem};
use crate::store::secrets::Secrets;
use crate::store::validate::{ValidStore, ValidationError};

/// The cluster state from which `plan` decides the next step.
#[derive(Debug, Default)]
pub struct Observed {
    /// The backup's Job.
    pub job: Option<Job>,
    /// The result of the Job's pods; `None` if there is no result yet.
    pub pod_result: Option<PodResult>,
    /// The prerequisites of a Job. Read only while there is no Job.
    pub prerequisites: Option<Prerequisites>,
    /// The Job's pods. Not read while the first attempt is running.
    pub pods: Vec<Pod>,
    /// The condition reason for the failure of the last attempt, if that failure has its own.
    pub failure_reason: Option<&'static str>,
}

/// The result of a Job's pods.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PodResult {
    /// The backup is complete.
    Report(Report),
    /// The last attempt failed. The value is the cause.
    Failed(String),
    /// The pod can't start. The value is the cause.
    Waiting(String),
}

/// The prerequisites of a Job.
#[derive(Debug, Default)]
pub struct Prerequisites {
    /// The store to back up, and the result of validating its spec. If that store is missing or unavailable, this field
    /// may instead hold a store that is waiting to be restored from the backup.
    pub store: Option<(KvsStore, Result<ValidStore, Vec<ValidationError>>)>,
    /// Why the target is unusable.
    pub target_problem: Option<Problem>,
    /// Whether the store's Secrets are usable.
    pub secrets: Secrets,
}

/// The next step.
#[derive(Debug)]
pub enum Step {
    /// Do nothing, because the backup has ended, or its Job is still running.
    Nothing,
    /// A problem keeps the Job from being created. Check again later.
    Wait(Problem),
    /// Mark the backup as failed, because waiting would not resolve the problem.
    Refuse(Problem),
    /// Create the backup's Job.
    Start(Box<Job>),
}

/// Decides whether the backup starts, waits or fails.
#[must_use]
pub fn plan(backup: &KvsBackup, observed: &Observed) -> Step {
    match (&observed.job, &observed.prerequisites) {
        _ if backup.is_final() => Step::Nothing,
        (Some(job), _) if !job::belongs_to(job, backup) => {
            let message = format!(
                "Job {} already exists and is not managed by this backup; delete it, or create the backup under another name",
                job.name_any()
            );
            Step::Wait(Problem::waits("NameTaken", message))
        }
        (Some(_), _) | (None, None) => Step::Nothing,
        (None, Some(prerequisites)) => match check(prerequisites, backup) {
            Ok(job) => Step::Start(Box::new(job)),
            Err(problem) if problem.effect == Effect::Blocks => Step::Refuse(problem),
            Err(problem) => Step::Wait(problem),
        },
    }
}

/// Builds the Job if all prerequisites exist.
fn check(prerequisites: &Prerequisites, backup: &KvsBackup) -> Result<Job, Problem> {
    let Prerequisites { store, target_problem, secrets } = prerequisites;
    let name = &backup.spec.store_ref.name;
    let wait = |reason, message: String| Err(Problem::waits(reason, message));
    let Some((store, validation)) = store else {
        let message = format!(
            "KvsStore {name} does not exist in this namespace; create it, or delete this backup. To restore a backup that is in the target already, name its directory in spec.bootstrap of a new store"
        );
        return wait("StoreMissing", message);
    };
    let name = store.name_any();
    if let Some(problem) = store_kind_problem(store).or_else(|| target_problem.clone()) {
        return Err(problem);
    }
    if let (true, Ok(valid)) = (store.awaits(backup), validation) {
        // The store is waiting to be restored from this backup, but making the backup needs a running store. To break
        // this deadlock, search the target for an existing backup.
        return Ok(job::build_search(backup, valid));
    }
    if store.spec.desired_state == DesiredState::Hibernated {
        let message = format!("KvsStore {name} is hibernated; the backup starts when its desiredState is Running");
        return wait("StoreHibernated", message);
    }
    let Ok(valid) = validation else {
        return wait("StoreRefused", format!("the spec of KvsStore {name} is invalid; see its condition SpecAccepted"));
    };
    // If the operator lacks permission to read a Secret, start the Job anyway. If the Secret is unusable, the Job's pod
    // will reveal the problem.
    if let Some(problem) = secrets.problems().find(|problem| problem.effect != Effect::Degrades) {
        return wait(problem.reason, problem.message.clone());
    }
    if !store.serves_backups() {
        return wait("StoreNotAvailable", format!("KvsStore {name} is not available; see its conditions"));
    }
    let lacks_ca = matches!(&secrets.certificate, Some(Ok(certificate)) if !certificate.has_authorities);
    Ok(if lacks_ca { job::build_without_ca(backup, valid) } else { job::build(backup, valid) })
}

/// Returns a problem if the store can't be backed up: it is only one shard, or its engine has no backups.
pub(super) fn store_kind_problem(store: &KvsStore) -> Option<Problem> {
    let (name, namespace) = (store.name_any(), store.namespace().unwrap_or_default());
    if let Some(ShardOf { name: whole, .. }) = &store.spec.shard_of {
        let message =
            format!("KvsStore {name} is one shard of {whole}; back up {whole}, which includes all its shards");
        return Some(Problem::blocks("StoreIsShard", message));
    }
    let message = format!(
        "KvsStore {name} has the engine sled, which does not support backups; save its keys with kvs-client --store \
         {namespace}/{name} export FILE"
    );
    (store.spec.engine == EngineName::Sled).then(|| Problem::blocks("EngineHasNoBackup", message))
}
