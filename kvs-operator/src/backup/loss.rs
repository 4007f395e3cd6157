//! Finds the backups of a schedule after which the store lost most of its keys, as in a flush. This module is pure.
//!
//! Invariant: such a backup may be the last copy of those keys. It stays until a user deletes its KvsBackup, or until
//! `MAX_KEPT` later losses have happened, even if the store fills again.

use kube::ResourceExt;

use crate::crd::KvsBackup;
use crate::runtime::condition::{ConditionValue, Trigger};
use crate::runtime::reporter::Event;

/// The type of the schedule's condition.
pub(super) const KEYS_LOST: &str = "KeysLost";
/// Bounds the backups of a store whose number of keys often halves, such as one that holds only queues.
const MAX_KEPT: usize = 3;
/// Smaller stores halve by chance.
const MIN_KEYS: i64 = 20;

/// The names of the backups to keep, the newest first. `complete` has the complete backups of the present store, the
/// newest first, and `kept` is the previous result.
pub(super) fn before_loss(complete: &[&KvsBackup], kept: &[String]) -> Vec<String> {
    let (mut names, mut keys_after) = (Vec::new(), None);
    for backup in complete {
        let (name, keys) = (backup.name_any(), backup.status.as_ref().and_then(|status| status.keys));
        let is_lost =
            keys.zip(keys_after).is_some_and(|(keys, after): (i64, i64)| keys >= MIN_KEYS && after < keys / 2);
        if is_lost || kept.contains(&name) {
            names.push(name);
        }
        keys_after = keys.or(keys_after);
    }
    names.truncate(MAX_KEPT);
    names
}

/// Builds the condition for the result of [`before_loss`].
pub(super) fn condition(kept: &[String]) -> ConditionValue {
    if kept.is_empty() {
        return ConditionValue::no("NoLoss", "no backup has less than half the keys of the backup before it");
    }
    let message = format!(
        "the store lost more than half of its keys, as in a flush, after: {}. Such a backup is kept and does not count for \
         keep.last; restore it, or delete its KvsBackup if you do not need it",
        kept.join(", ")
    );
    ConditionValue::yes("BackupKept", &message).with_event(Trigger::Changed, Event::warning(KEYS_LOST, message))
}
