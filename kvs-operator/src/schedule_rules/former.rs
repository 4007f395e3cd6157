//! Finds the backups of a former store, meaning an earlier incarnation of a `KvsStore`. A store gets a new storeId when
//! it loses its data, is replaced or is restored. Backups with an earlier storeId then belong to a former store.
//!
//! Invariant: such a backup may be the only copy of its data, so a schedule never removes it or counts it towards
//! `keep.last`.
//!
//! A backup without a recorded storeId is initially attributed to the current store. Before a Job removes a backup, the
//! Job reads the backup's storeId from the volume. If that storeId differs from the current one, the Job keeps the
//! backup, which then counts as a backup of a former store.

use std::collections::BTreeMap;

use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;

use crate::crd::KvsBackup;
use crate::names;

/// Returns the backups whose storeId differs from the newest recorded storeId. `complete` lists the complete backups of
/// one schedule, newest first.
pub(crate) fn of_former_store<'a>(complete: &[&'a KvsBackup]) -> Vec<&'a KvsBackup> {
    let present = complete.iter().find_map(|backup| store_id(backup));
    let is_former = |backup: &KvsBackup| match store_id(backup) {
        Some(id) => Some(id) != present,
        None => complete.iter().any(|newer| has_kept(newer, backup)),
    };
    complete.iter().copied().filter(|backup| is_former(backup)).collect()
}

/// Counts the backups of former stores over all schedules. `complete` can have any order.
pub(crate) fn count_of_former_stores(complete: &[&KvsBackup]) -> usize {
    let mut by_schedule: BTreeMap<_, Vec<&KvsBackup>> = BTreeMap::new();
    for backup in complete {
        if let Some(schedule) = backup.labels().get(names::BACKUP_SCHEDULE) {
            by_schedule.entry((&backup.metadata.namespace, schedule)).or_default().push(backup);
        }
    }
    let former = by_schedule.into_values().flat_map(|mut backups| {
        newest_first(&mut backups);
        of_former_store(&backups)
    });
    former.count()
}

/// Sorts the backups of a schedule, the newest first.
pub(crate) fn newest_first(backups: &mut [&KvsBackup]) {
    backups.sort_by_key(|backup| std::cmp::Reverse((scheduled_at(backup), backup.name_any())));
}

/// The scheduled time of a backup.
pub(crate) fn scheduled_at(backup: &KvsBackup) -> Option<Timestamp> {
    backup.annotations().get(names::SCHEDULED_AT)?.parse().ok()
}

/// Whether the Job of `newer` removed the data of `old`. `newer` must be complete.
pub(crate) fn has_removed(newer: &KvsBackup, old: &KvsBackup) -> bool {
    directory(old).is_some_and(|name| newer.spec.replaces.iter().any(|other| other == name)) && !has_kept(newer, old)
}

/// The name of a complete backup's directory.
pub(crate) fn directory(backup: &KvsBackup) -> Option<&str> {
    backup.status.as_ref()?.path.as_deref()?.rsplit('/').next()
}

/// Whether the Job of `newer` reported that it kept `old`, because `old` has another storeId.
fn has_kept(newer: &KvsBackup, old: &KvsBackup) -> bool {
    let kept = newer.status.iter().flat_map(|status| &status.kept);
    directory(old).is_some_and(|name| kept.into_iter().any(|other| other == name))
}

fn store_id(backup: &KvsBackup) -> Option<&str> {
    backup.status.as_ref()?.store_id.as_deref()
}
