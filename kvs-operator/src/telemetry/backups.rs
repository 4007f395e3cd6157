//! Counts backups and schedules by state, and finds each store's last backup, for the metrics.
//!
//! Invariants: each object is counted once. A failed backup counts as failed until a user deletes it, or until a newer
//! backup of its store is complete. A schedule is late if two scheduled times have passed since its last success.

use std::collections::HashMap;
use std::sync::Arc;

use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use kvs_resources::reasons;

use crate::crd::{KvsBackup, KvsBackupSchedule};
use crate::schedule_rules::cron::parse_schedule;
use crate::schedule_rules::former;

/// The number of backups for each value of the label `state`. The metric's help text explains the values.
#[must_use]
pub(crate) fn count_backups(backups: &[Arc<KvsBackup>]) -> [(&'static str, usize); 5] {
    let with = |condition| backups.iter().map(AsRef::as_ref).filter(|backup| backup.has(condition)).collect::<Vec<_>>();
    let (complete, failed) = (with(reasons::COMPLETE), with(reasons::FAILED));
    let newest = last_backups(backups);
    let superseded = failed.iter().filter(|old| newest.get(&store(old)).copied() > ended(old)).count();
    let former = former::count_of_former_stores(&complete);
    [
        ("running", backups.iter().filter(|backup| !backup.is_final()).count()),
        ("complete", complete.len() - former),
        ("failed", failed.len() - superseded),
        ("superseded", superseded),
        ("former_store", former),
    ]
}

/// The time when the newest complete backup of each store ended, by the store's namespace and name.
pub(super) fn last_backups(backups: &[Arc<KvsBackup>]) -> HashMap<[String; 2], Timestamp> {
    let mut newest = HashMap::new();
    for backup in backups.iter().filter(|backup| backup.has(reasons::COMPLETE)) {
        let Some(time) = ended(backup) else { continue };
        let of_store = newest.entry(store(backup)).or_insert(time);
        *of_store = time.max(*of_store);
    }
    newest
}

fn store(backup: &KvsBackup) -> [String; 2] {
    [backup.namespace().unwrap_or_default(), backup.spec.store_ref.name.clone()]
}

fn ended(backup: &KvsBackup) -> Option<Timestamp> {
    backup.status.as_ref()?.completed_at.as_deref()?.parse().ok()
}

/// The number of schedules for each value of the label `state`.
#[must_use]
pub(crate) fn count_schedules(schedules: &[Arc<KvsBackupSchedule>], now: Timestamp) -> [(&'static str, usize); 4] {
    let [mut on_time, mut late, mut suspended, mut refused] = [0; 4];
    for schedule in schedules {
        match is_late(schedule, now) {
            _ if schedule.spec.suspend => suspended += 1,
            None => refused += 1,
            Some(true) => late += 1,
            Some(false) => on_time += 1,
        }
    }
    [("on_time", on_time), ("late", late), ("suspended", suspended), ("refused", refused)]
}

/// Whether two scheduled times have passed since the last successful backup; `None` if the schedule is invalid. One
/// scheduled time is not enough, because its backup may still be in progress.
fn is_late(schedule: &KvsBackupSchedule, now: Timestamp) -> Option<bool> {
    let (cron, zone) = parse_schedule(&schedule.spec).ok()?;
    let succeeded = schedule.status.as_ref().and_then(|status| status.last_successful_time.as_deref()?.parse().ok());
    let since = succeeded.or(schedule.creation_timestamp().map(|time| time.0)).unwrap_or(now);
    let second = cron.next(since, &zone).and_then(|first| cron.next(first, &zone));
    Some(second.is_some_and(|second| second <= now))
}

#[cfg(test)]
mod tests {
    use kube::runtime::reflector::store::Writer;
    use kube::runtime::watcher::Event;
    use serde_json::json;

    use super::*;
    use crate::names;

    fn backup(name: &str, store: &str, condition: &str, ended: &str) -> KvsBackup {
        let condition = json!({
            "type": condition, "status": "True", "reason": "x", "message": "", "lastTransitionTime": "2026-01-01T00:00:00Z",
        });
        serde_json::from_value(json!({
            "apiVersion": "kvs.aryavarth.io/v1alpha1", "kind": "KvsBackup",
            "metadata": { "name": name, "namespace": "shop" },
            "spec": {
                "storeRef": { "name": store },
                "target": { "persistentVolumeClaim": { "claimName": "backups" } },
            },
            "status": { "conditions": [condition], "completedAt": ended },
        }))
        .unwrap()
    }

    fn schedule(name: &str, cron: &str, suspend: bool, last_success: Option<&str>) -> KvsBackupSchedule {
        serde_json::from_value(json!({
            "apiVersion": "kvs.aryavarth.io/v1alpha1", "kind": "KvsBackupSchedule",
            "metadata": { "name": name, "namespace": "shop", "creationTimestamp": "2026-11-20T12:00:00Z" },
            "spec": {
                "storeRef": { "name": "orders" },
                "target": { "persistentVolumeClaim": { "claimName": "backups" } },
                "schedule": cron,
                "suspend": suspend,
            },
            "status": { "lastSuccessfulTime": last_success },
        }))
        .unwrap()
    }

    #[derive(Default)]
    struct Cluster {
        backups: Writer<KvsBackup>,
        schedules: Writer<KvsBackupSchedule>,
    }

    impl Cluster {
        fn backups(&mut self, event: Event<KvsBackup>) -> [usize; 5] {
            self.backups.apply_watcher_event(&event);
            count_backups(&self.backups.as_reader().state()).map(|(_, count)| count)
        }

        fn schedules(&mut self, now: &str, event: Option<Event<KvsBackupSchedule>>) -> [usize; 4] {
            if let Some(event) = event {
                self.schedules.apply_watcher_event(&event);
            }
            count_schedules(&self.schedules.as_reader().state(), now.parse().unwrap()).map(|(_, count)| count)
        }
    }

    #[test]
    fn a_failed_backup_is_superseded_by_a_newer_complete_backup_of_its_store() {
        let mut cluster = Cluster::default();
        let failed = backup("monday", "orders", "Failed", "2026-11-23T02:05:00Z");
        assert_eq!(
            cluster.backups(Event::Apply(backup("now", "orders", "Running", "2026-11-30T00:00:00Z"))),
            [1, 0, 0, 0, 0]
        );
        assert_eq!(cluster.backups(Event::Apply(failed.clone())), [1, 0, 1, 0, 0]);
        let older = backup("sunday", "orders", "Complete", "2026-11-22T02:05:00Z");
        assert_eq!(cluster.backups(Event::Apply(older)), [1, 1, 1, 0, 0], "an older backup is ignored");
        let of_another = backup("carts", "carts", "Complete", "2026-11-24T02:05:00Z");
        assert_eq!(cluster.backups(Event::Apply(of_another)), [1, 2, 1, 0, 0], "a backup of another store is ignored");
        let newer = backup("tuesday", "orders", "Complete", "2026-11-24T02:05:00Z");
        assert_eq!(cluster.backups(Event::Apply(newer)), [1, 3, 0, 1, 0]);
        assert_eq!(cluster.backups(Event::Delete(failed)), [1, 3, 0, 0, 0]);
    }

    #[test]
    fn a_scheduled_backup_with_an_old_store_id_counts_as_former_store() {
        let mut cluster = Cluster::default();
        let of_day = |day: u8, store_id: &str| {
            let mut backup = backup(&format!("n-{day}"), "orders", "Complete", &format!("2026-11-{day}T02:05:00Z"));
            backup.metadata.uid = Some(day.to_string());
            backup.status.as_mut().unwrap().store_id = Some(store_id.to_owned());
            backup.labels_mut().insert(names::BACKUP_SCHEDULE.to_owned(), "nightly".to_owned());
            backup.annotations_mut().insert(names::SCHEDULED_AT.to_owned(), format!("2026-11-{day}T02:00:00Z"));
            backup
        };
        assert_eq!(cluster.backups(Event::Apply(of_day(21, "old"))), [0, 1, 0, 0, 0]);
        assert_eq!(cluster.backups(Event::Apply(of_day(22, "new"))), [0, 1, 0, 0, 1]);
        let mut manual = of_day(20, "older");
        manual.labels_mut().clear();
        assert_eq!(cluster.backups(Event::Apply(manual)), [0, 2, 0, 0, 1], "no schedule removes it");
        assert_eq!(cluster.backups(Event::Delete(of_day(21, "old"))), [0, 2, 0, 0, 0]);
    }

    #[test]
    fn a_schedule_is_late_after_two_missed_backups() {
        let mut cluster = Cluster::default();
        let nightly = |success| Some(Event::Apply(schedule("nightly", "0 2 * * *", false, success)));
        // The schedule was created on the 20th at noon.
        assert_eq!(cluster.schedules("2026-11-21T03:00:00Z", nightly(None)), [1, 0, 0, 0]);
        assert_eq!(cluster.schedules("2026-11-22T01:59:59Z", None), [1, 0, 0, 0]);
        assert_eq!(cluster.schedules("2026-11-22T02:00:00Z", None), [0, 1, 0, 0]);
        let success = nightly(Some("2026-11-22T02:05:00Z"));
        assert_eq!(cluster.schedules("2026-11-22T02:05:10Z", success), [1, 0, 0, 0]);
        assert_eq!(cluster.schedules("2026-11-24T01:59:59Z", None), [1, 0, 0, 0], "one missed backup");
        assert_eq!(cluster.schedules("2026-11-24T02:00:00Z", None), [0, 1, 0, 0], "two missed backups");
        let impossible = Some(Event::Apply(schedule("nightly", "0 * 30 2 *", false, None)));
        assert_eq!(cluster.schedules("2026-11-24T02:00:00Z", impossible), [0, 0, 0, 1], "this date does not exist");
        let suspended = Some(Event::Apply(schedule("nightly", "0 2 * * *", true, None)));
        assert_eq!(cluster.schedules("2026-11-24T02:00:00Z", suspended), [0, 0, 1, 0]);
        let invalid = Some(Event::Apply(schedule("nightly", "0 * 30 2 *", true, None)));
        assert_eq!(cluster.schedules("2026-11-24T02:00:00Z", invalid), [0, 0, 1, 0], "it is suspended");
        let gone = Some(Event::Delete(schedule("nightly", "0 2 * * *", true, None)));
        assert_eq!(cluster.schedules("2026-11-24T02:00:00Z", gone), [0, 0, 0, 0]);
    }
}
