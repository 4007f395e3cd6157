//! Computes the `Plan` for a `KvsBackupSchedule`: which `KvsBackup` to create and which ones to delete at a given time.
//!
//! Invariants:
//! * This module is pure.
//! * A schedule runs one backup at a time. If several scheduled times were missed, the schedule makes one backup, for
//!   the latest missed time.
//! * The name of a backup is derived from its scheduled time, so a retry does not create a second backup.
//! * An old backup is deleted when the backup that replaces it is complete. A failed backup is deleted when a newer
//!   one is complete.
//! * A new backup never replaces a backup that a pending restore needs, a backup with an earlier storeId (a "former
//!   store", see `schedule_rules/former.rs`), or the last backup before a flush (`loss.rs`).

use std::sync::Arc;

use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use kube::api::ObjectMeta;
use kvs_resources::reasons;

use super::health::{self, HEALTHY};
use super::loss::{self, KEYS_LOST};
use super::plan::store_kind_problem;
use super::status::seconds;
use crate::crd::{
    KvsBackup, KvsBackupSchedule, KvsBackupScheduleSpec, KvsBackupScheduleStatus, KvsBackupSpec, KvsStore,
};
use crate::names;
use crate::problem::Problem;
use crate::runtime::condition::{ConditionValue, Conditions, Trigger};
use crate::runtime::reporter::Event;
use crate::schedule_rules::cron::parse_schedule;
use crate::schedule_rules::former::{self, directory, newest_first, scheduled_at};

/// The maximum length of `spec.replaces`. If more old backups than this are due for removal, the Jobs of later backups
/// remove the rest.
const MAX_REPLACED: usize = 32;

/// The actions that one reconcile of a schedule must perform.
#[derive(Debug)]
pub struct Plan {
    /// The backup to create, if one is due.
    pub create: Option<Box<KvsBackup>>,
    /// The KvsBackup objects to delete, by name and uid. Each one either failed, or had its data removed by a newer
    /// backup.
    pub delete: Vec<(String, String)>,
    /// The new status, assuming that these actions succeed.
    pub status: KvsBackupScheduleStatus,
    /// The events to record for this plan.
    pub events: Vec<Event>,
    /// The time of the next reconcile; `None` if no further backup is due.
    pub next: Option<Timestamp>,
}

/// The cluster state from which `plan` decides about a schedule. Both lists can be in any order.
pub struct Observed<'a> {
    /// The backups with the schedule's label.
    pub backups: &'a [KvsBackup],
    /// All stores.
    pub stores: &'a [Arc<KvsStore>],
    /// Why the schedule's target is unusable.
    pub target_problem: Option<Problem>,
}

/// Decides which backups to create and delete, and builds the status.
#[must_use]
pub fn plan(schedule: &KvsBackupSchedule, observed: Observed<'_>, now: Timestamp) -> Plan {
    let Observed { backups, stores, target_problem } = observed;
    let spec = &schedule.spec;
    let is_own =
        |store: &&KvsStore| store.namespace() == schedule.namespace() && store.name_any() == spec.store_ref.name;
    let store = stores.iter().map(AsRef::as_ref).find(is_own);
    let previous = schedule.status.clone().unwrap_or_default();
    let mut backups: Vec<&KvsBackup> = backups.iter().collect();
    newest_first(&mut backups);
    let complete: Vec<&KvsBackup> = backups.iter().copied().filter(|backup| backup.has(reasons::COMPLETE)).collect();
    let former = former::of_former_store(&complete);
    let is_present = |backup: &&KvsBackup| !former.iter().any(|kept| std::ptr::eq(*kept, *backup));
    let present: Vec<&KvsBackup> = complete.iter().copied().filter(is_present).collect();
    let before_loss = loss::before_loss(&present, previous.kept_before_loss.as_deref().unwrap_or_default());
    let active = backups.iter().find(|backup| is_active(backup));
    let last = backups.iter().filter_map(|backup| scheduled_at(backup)).max();
    let mut last_schedule_time = last.max(previous.last_schedule_time.as_deref().and_then(|time| time.parse().ok()));

    let parsed = parse_schedule(spec);
    let created = schedule.metadata.creation_timestamp.as_ref().map_or(now, |time| time.0);
    let mut events = Vec::new();
    let mut create: Option<Box<KvsBackup>> = None;
    if let (Ok((cron, zone)), None, false) = (&parsed, active, spec.suspend)
        && let Some(due) = cron.latest(last_schedule_time.unwrap_or(created), now, zone)
    {
        let is_replaceable = |backup: &&KvsBackup| {
            !stores.iter().any(|store| store.awaits(backup)) && !before_loss.contains(&backup.name_any())
        };
        let free: Vec<&KvsBackup> = present.iter().copied().filter(is_replaceable).collect();
        let backup = backup(schedule, store, &free, due);
        let note = format!("created KvsBackup {} for {}", backup.name_any(), seconds(due));
        events.push(Event::normal("BackupCreated", note));
        create = Some(Box::new(backup));
        last_schedule_time = Some(due);
    }
    let delete = superseded(&backups, &complete);
    for (name, _) in &delete {
        let note = format!("deleted KvsBackup {name}, which a newer backup replaced");
        events.push(Event::normal("BackupRemoved", note));
    }

    let generation = schedule.metadata.generation;
    let mut conditions = Conditions::new(&previous.conditions, generation, now);
    let scheduled = scheduled(spec, parsed.as_ref().err());
    let healthy = match scheduled.is_true() {
        true => health::condition(store_problem(spec, store).or(target_problem), &backups),
        false => ConditionValue::no(scheduled.reason, &scheduled.message),
    };
    conditions.set("Scheduled", scheduled);
    conditions.set(reasons::STORE_REPLACED, store_replaced(&former));
    conditions.set(HEALTHY, healthy);
    conditions.set(KEYS_LOST, loss::condition(&before_loss));
    events.append(&mut conditions.events);
    let newest = complete.iter().filter_map(|backup| backup.status.as_ref()?.completed_at.clone()).max();
    let status = KvsBackupScheduleStatus {
        observed_generation: generation,
        conditions: conditions.list,
        last_schedule_time: last_schedule_time.map(seconds),
        last_successful_time: newest.max(previous.last_successful_time),
        active: create.as_ref().map(|backup| backup.name_any()).or(active.map(|backup| backup.name_any())),
        kept_before_loss: Some(before_loss).filter(|names| !names.is_empty()),
    };
    let next = parsed.ok().filter(|_| !spec.suspend).and_then(|(cron, zone)| cron.next(now, &zone));
    Plan { create, delete, status, events, next }
}

/// Builds the Scheduled condition. `refusal` says why the schedule is invalid.
fn scheduled(spec: &KvsBackupScheduleSpec, refusal: Option<&String>) -> ConditionValue {
    match refusal {
        Some(cause) => ConditionValue::no("ScheduleRefused", cause).warn(),
        None if spec.suspend => ConditionValue::no("Suspended", "spec.suspend is true"),
        None => {
            ConditionValue::yes("Scheduled", format!("backups are made at '{}' in {}", spec.schedule, spec.time_zone))
        }
    }
}

/// Returns a problem if no backup of the schedule's store can succeed.
fn store_problem(spec: &KvsBackupScheduleSpec, store: Option<&KvsStore>) -> Option<Problem> {
    let name = &spec.store_ref.name;
    let message = format!("KvsStore {name} does not exist in this namespace; create it, or correct spec.storeRef");
    store.map_or_else(|| Some(Problem::waits("StoreMissing", message)), store_kind_problem)
}

/// Builds the StoreReplaced condition. `former` contains the backups of former stores, the newest first.
fn store_replaced(former: &[&KvsBackup]) -> ConditionValue {
    let Some(newest) = former.first() else {
        return ConditionValue::no("SameStore", "all complete backups have the storeId of the newest one");
    };
    let (count, name) = (former.len(), newest.name_any());
    let message = format!(
        "{count} backups have a different storeId than the newest one, because the store was lost, replaced or restored. They \
         are kept and do not count for keep.last. The newest of them is {name}: restore it with spec.bootstrap of a new store, \
         or delete these KvsBackups if you do not need them"
    );
    ConditionValue::yes("OtherStoreId", &message)
        .with_event(Trigger::Changed, Event::warning(reasons::STORE_REPLACED, message))
}

/// Builds the backup for a scheduled time. Its `spec.replaces` lists the oldest backups in `complete`, whose data its
/// Job will delete. `keep.last` backups remain, including the new one.
fn backup(
    schedule: &KvsBackupSchedule,
    store: Option<&KvsStore>,
    complete: &[&KvsBackup],
    due: Timestamp,
) -> KvsBackup {
    let KvsBackupSchedule { spec, .. } = schedule;
    let name = schedule.name_any();
    let new = KvsBackupSpec { store_ref: spec.store_ref.clone(), target: spec.target.clone(), replaces: Vec::new() };
    // After a change of `spec.target`, the new Job can't access the backups on the previous volume, bucket or path.
    let reachable = complete.iter().filter(|backup| backup.spec.location() == new.location());
    let kept = usize::try_from(spec.keep.last).unwrap_or(1).max(1) - 1;
    let replaces = reachable.skip(kept).filter_map(|backup| directory(backup)).take(MAX_REPLACED);
    let replaces = replaces.map(str::to_owned).collect();
    let mut backup = KvsBackup::new("", KvsBackupSpec { replaces, ..new });
    let common = store.and_then(|store| store.spec.common_metadata.clone()).unwrap_or_default();
    let (mut labels, mut annotations) = (common.labels.unwrap_or_default(), common.annotations.unwrap_or_default());
    annotations.insert(names::SCHEDULED_AT.to_owned(), seconds(due));
    labels.extend(names::retained_labels(&spec.store_ref.name));
    labels.insert("app.kubernetes.io/component".to_owned(), "backup".to_owned());
    labels.insert(names::BACKUP_SCHEDULE.to_owned(), name.clone());
    backup.metadata = ObjectMeta {
        name: Some(format!("{name}-{}", due.strftime("%Y%m%d%H%M"))),
        namespace: schedule.namespace(),
        labels: Some(labels),
        annotations: Some(annotations),
        ..ObjectMeta::default()
    };
    backup
}

/// Returns the backups to delete:
/// * backups whose data a newer backup has removed;
/// * failed backups that are older than the newest complete backup.
fn superseded(backups: &[&KvsBackup], complete: &[&KvsBackup]) -> Vec<(String, String)> {
    let newest = complete.first().and_then(|backup| scheduled_at(backup));
    let is_superseded = |backup: &&&KvsBackup| {
        let is_replaced = complete.iter().any(|newer| former::has_removed(newer, backup));
        is_replaced || (backup.has(reasons::FAILED) && scheduled_at(backup) < newest)
    };
    let old = backups.iter().filter(is_superseded).filter(|backup| backup.metadata.deletion_timestamp.is_none());
    old.map(|backup| (backup.name_any(), backup.uid().unwrap_or_default())).collect()
}

/// Whether a backup is still in progress. A backup with a completion time counts as finished even if its report is
/// missing, so that it does not delay the next backup.
fn is_active(backup: &KvsBackup) -> bool {
    backup.status.as_ref().is_none_or(|status| !status.is_final() && status.completed_at.is_none())
}
