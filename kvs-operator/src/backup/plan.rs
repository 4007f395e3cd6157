//! Decides the next step of a backup.
//!
//! Invariants: this module is pure. A Job is created only if all its prerequisites exist, and never for a backup that
//! is complete or failed. A Job that does not belong to the backup is not changed.

use k8s_openapi::api::batch::v1::Job;
use kube::ResourceExt;
use kvs_protocol::names::EngineName;

use super::job;
use super::report::Report;
use crate::crd::{DesiredState, KvsBackup, KvsStore};
use crate::names;
use crate::problem::{Effect, Problem};
use crate::store::secrets::Secrets;
use crate::store::validate::{ValidStore, ValidationError};

// Aliases with the names of version 0.1.0.
pub use self::{PodResult as Words, Prerequisites as Ground};
pub use crate::problem::Problem as Obstacle;

/// The cluster state from which `plan` decides the next step.
#[derive(Debug, Default)]
pub struct Observed {
    /// The backup's Job.
    pub job: Option<Job>,
    /// The result of the Job's pods; `None` if there is no result yet.
    pub pod_result: Option<PodResult>,
    /// The prerequisites of a Job. Read only while there is no Job.
    pub prerequisites: Option<Prerequisites>,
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
    /// Whether the PVC exists and is not being deleted.
    pub has_claim: bool,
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

/// Decides the next step.
#[must_use]
pub fn plan(observed: &Observed, backup: &KvsBackup) -> Step {
    match (&observed.job, &observed.prerequisites) {
        _ if backup.is_final() => Step::Nothing,
        (Some(job), _) if !is_ours(job, backup) => {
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

/// Whether a Job belongs to this backup, even if its owner reference was removed.
fn is_ours(job: &Job, backup: &KvsBackup) -> bool {
    match job.owner_references().iter().find(|owner| owner.controller == Some(true)) {
        Some(owner) => Some(&owner.uid) == backup.metadata.uid.as_ref(),
        None => job.labels().get(names::BACKUP) == Some(&backup.name_any()),
    }
}

/// Returns `None` while a Job runs, `Some(Ok(()))` if it succeeded, and `Some(Err(reason))` if it failed.
#[must_use]
pub fn ended(job: &Job) -> Option<Result<(), &str>> {
    let conditions = job.status.as_ref()?.conditions.as_ref()?;
    let holds = |name: &str| conditions.iter().find(|condition| condition.type_ == name && condition.status == "True");
    match (holds("Complete"), holds("Failed")) {
        (Some(_), _) => Some(Ok(())),
        (None, Some(failed)) => Some(Err(failed.reason.as_deref().unwrap_or("Failed"))),
        (None, None) => None,
    }
}

/// Builds the Job if all prerequisites exist.
fn check(prerequisites: &Prerequisites, backup: &KvsBackup) -> Result<Job, Problem> {
    let Prerequisites { store, has_claim, secrets } = prerequisites;
    let name = &backup.spec.store_ref.name;
    let wait = |reason, message: String| Err(Problem::waits(reason, message));
    let Some((store, validation)) = store else {
        let message = format!(
            "KvsStore {name} does not exist in this namespace; create it, or delete this backup. To restore a backup that is on the volume already, name its directory in spec.bootstrap.persistentVolumeClaim of a new store"
        );
        return wait("StoreMissing", message);
    };
    let name = store.name_any();
    if store.spec.engine == EngineName::Sled {
        let message = format!(
            "KvsStore {name} has the engine sled, which does not support backups; use kvs-client export, or kvs-server dump"
        );
        return Err(Problem::blocks("EngineHasNoBackup", message));
    }
    let claim = &backup.spec.target.persistent_volume_claim.claim_name;
    if !has_claim {
        let message =
            format!("PersistentVolumeClaim {claim} does not exist, or is being deleted; create it in this namespace");
        return wait("ClaimMissing", message);
    }
    if let (true, Ok(valid)) = (store.awaits(backup), validation) {
        // The store is waiting to be restored from this backup, but making the backup needs a running store. To break
        // this deadlock, search the volume for an existing backup.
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
    if let (Some(tls), Some(Ok(certificate))) = (&valid.tls, &secrets.certificate)
        && !certificate.has_authorities
    {
        let secret = &tls.secret;
        let message =
            format!("Secret {secret} has no ca.crt, without which the backup's client can't verify the server; add it");
        return wait("NoAuthorities", message);
    }
    if !store.is_available() {
        return wait("StoreNotAvailable", format!("KvsStore {name} is not available; see its conditions"));
    }
    Ok(job::build(backup, valid))
}
