//! Reconciles `KvsBackup` and `KvsBackupSchedule` objects. For a backup, this module creates a Job and cleans up after
//! it. For a schedule, it creates and deletes backups. It also writes the status and the events of both kinds, and
//! relabels scheduled backups so that Argo CD does not prune them.
//!
//! Invariants: a backup that is complete or failed never changes again. The reconcile of an unchanged backup or
//! schedule writes nothing. A schedule creates its new backup before it deletes old ones.

mod health;
pub mod job;
mod loss;
mod observe;
pub mod plan;
mod pods;
pub mod report;
pub mod schedule;
pub mod status;

use std::time::Duration;

use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use kube::runtime::controller::Action;
use kube::runtime::reflector::{ObjectRef, Store};

use job::ended;
use observe::{observe, outdated_job};
use plan::{Step, plan};

use crate::crd::{KvsBackup, KvsBackupSchedule, KvsStore};
use crate::error::Error;
use crate::names;
use crate::problem::Problem;
use crate::runtime::backoff::jittered;
use crate::runtime::cluster::{Cluster, Mode};
use crate::runtime::reconciler::Reconcile;
use crate::runtime::reporter::{has_status, record};
use crate::store::target;
use crate::store::validate::Settings;

pub use crate::schedule_rules::cron;

/// The time until the next reconcile if no watch triggers it earlier.
const RESYNC: Duration = Duration::from_secs(3600);
/// The time until the next reconcile while a backup waits for something that no watch reports.
const WAITING_RETRY: Duration = Duration::from_secs(10);
/// The time until the next reconcile while a Job runs. The operator must poll, because no watch triggers a reconcile if
/// the Job's pod can't start.
const RUNNING_RETRY: Duration = Duration::from_secs(15);
/// The time until the next reconcile of a schedule that is not healthy.
const UNHEALTHY_RETRY: Duration = Duration::from_secs(30);

/// Reconciles backups and schedules.
#[derive(Clone)]
pub struct BackupReconciler {
    /// Access to the API server.
    pub cluster: Cluster,
    /// The settings that apply to every store.
    pub settings: Settings,
    /// The cache of all stores.
    pub stores: Store<KvsStore>,
}

impl Reconcile<KvsBackup> for BackupReconciler {
    async fn reconcile(&self, backup: &KvsBackup, failures: u32) -> Result<Action, Error> {
        let (name, namespace) = (backup.name_any(), backup.namespace().unwrap_or_default());
        if let Some(patch) = names::retained_label_patch(backup.labels()) {
            self.cluster.objects::<KvsBackup>(&namespace).merge(&name, &patch).await?;
        }
        if backup.is_final() {
            pods::clean_up(&self.cluster, backup).await?;
            return Ok(Action::await_change());
        }

        let mut observed = observe(&self.cluster, &self.settings, &self.stores, backup).await?;
        let store = self.stores.get(&ObjectRef::new(&backup.spec.store_ref.name).within(&namespace));
        if let Some(outdated) = store.and_then(|store| outdated_job(&observed, &store, &self.settings))
            && job::belongs_to(outdated, backup)
        {
            self.cluster.objects::<Job>(&namespace).delete(&outdated.name_any(), outdated.uid()).await?;
            return Ok(Action::requeue(jittered(WAITING_RETRY)));
        }

        let mut step = plan(backup, &observed);
        let mut failure = None;
        if let Step::Start(job) = &step {
            match self.cluster.objects::<Job>(&namespace).apply(&job::name(backup), job, Mode::Write).await {
                Ok(job) => observed.job = Some(job),
                Err(error) if error.is_reportable(failures) => {
                    step = Step::Wait(Problem::waits("JobNotMade", error.stable_message()));
                    failure = Some(error);
                }
                Err(error) => return Err(error),
            }
        }

        let (status, event) = status::report(backup, &observed, &step, Timestamp::now());
        if !has_status(backup, &status) {
            self.cluster.write_status(backup, &status).await?;
            record(&self.cluster, backup, event.into_iter().collect()).await;
        }
        if let Some(error) = failure.filter(|_| !status.is_final()) {
            return Err(error);
        }

        if status.is_final() {
            pods::clean_up(&self.cluster, backup).await?;
        } else if let (Some(job), Step::Nothing) = (&observed.job, &step) {
            pods::end_failed_attempts(&self.cluster, job, &observed.pods).await?;
        }

        let has_ended = observed.job.as_ref().is_some_and(|job| ended(job).is_some());
        Ok(match step {
            _ if status.is_final() => Action::await_change(),
            Step::Wait(_) => Action::requeue(jittered(WAITING_RETRY)),
            _ if has_ended => Action::requeue(jittered(RESYNC)),
            _ => Action::requeue(jittered(RUNNING_RETRY)),
        })
    }
}

impl Reconcile<KvsBackupSchedule> for BackupReconciler {
    async fn reconcile(&self, schedule: &KvsBackupSchedule, _failures: u32) -> Result<Action, Error> {
        let namespace = schedule.namespace().unwrap_or_default();
        let backups = self.cluster.objects::<KvsBackup>(&namespace);
        let target_problem = target::check(&self.cluster, &namespace, &schedule.spec.target).await?;
        let own = backups.list(&format!("{}={}", names::BACKUP_SCHEDULE, schedule.name_any())).await?;

        let schedule::Plan { create, delete, status, events, next } = {
            let observed = schedule::Observed { backups: &own, stores: &self.stores.state(), target_problem };
            schedule::plan(schedule, observed, Timestamp::now())
        };

        if let Some(new) = create {
            backups.apply(&new.name_any(), &new, Mode::Write).await?;
        }
        for (name, uid) in delete {
            backups.delete(&name, Some(uid)).await?;
        }
        if !has_status(schedule, &status) {
            self.cluster.write_status(schedule, &status).await?;
        }
        record(&self.cluster, schedule, events).await;

        let wait = next.map(|next| Duration::try_from(next.duration_since(Timestamp::now())).unwrap_or_default());
        // Poll, because no watch reports that the store or the target of a schedule was created.
        let is_unhealthy =
            status.conditions.iter().any(|found| found.type_ == health::HEALTHY && found.status != "True");
        let longest = if is_unhealthy && next.is_some() { UNHEALTHY_RETRY } else { RESYNC };
        Ok(Action::requeue(wait.unwrap_or(RESYNC).min(jittered(longest))))
    }
}
