//! Builds the condition `Archiving` from the reports of the members. This module is pure.
//!
//! Invariant: the condition does not change while the archive keeps up.

use k8s_openapi::jiff::Timestamp;
use kvs_protocol::archive::Progress;
use kvs_protocol::status::Replication;
use kvs_resources::reasons;

use crate::crd::KvsStore;
use crate::names;
use crate::runtime::condition::{ConditionValue, Trigger};
use crate::runtime::reporter::Event;
use crate::store::group::View;
use crate::store::validate::ValidStore;

/// The last upload counts as failed if a stopping member has waited this long for it, in milliseconds. It exits
/// after 15 s, so the operator sees that in several reconciles.
const LAST_UPLOAD_MS: u64 = 8_000;

/// Describes the report of the member with the newest log.
pub(super) fn of_running<'a>(store: &ValidStore, views: impl Iterator<Item = &'a View>) -> ConditionValue {
    let logs =
        || format!("see kubectl logs deployment/{} --namespace {}", names::archiver(&store.name), store.namespace);
    let reports = views.filter_map(|view| Some((view, view.archive.as_ref()?)));
    // A member that has just started assumes an empty archive.
    let reports = reports.filter(|(_, report)| **report != Progress::default());
    let Some((view, report)) =
        reports.max_by_key(|(view, report)| (view.last_entry, report.range_ms.map(|(_, end)| end)))
    else {
        let message = format!("The archiver has not reported since the members started; if this lasts, {}", logs());
        return ConditionValue::no(reasons::NO_BASE, message);
    };
    let Progress { range_ms, gaps, last_gap_ms, problem, is_halted, former_data_ms, .. } = report.clone();
    if let Some(end) = report.handed_over {
        return ConditionValue::no(reasons::HANDED_OVER, format!("The archive was handed over to {}", end.to));
    }
    if is_halted {
        let message = format!("The present data can't be restored; {}", problem.unwrap_or_else(logs));
        return ConditionValue::no(reasons::ARCHIVE_HALTED, message).warn();
    }
    let Some((start, end)) = range_ms else {
        let value = |cause| ConditionValue::no(reasons::NO_BASE, format!("No time can be restored yet; {cause}"));
        return problem.map_or_else(|| value(logs()), |problem| value(problem).warn());
    };
    if view.is_archive_late {
        let message = format!("The archive ends at {}; {}", time(end), problem.unwrap_or_else(logs));
        return ConditionValue::no(reasons::ARCHIVE_LATE, message).warn();
    }
    let state =
        problem.map_or_else(|| "and keeps up".to_owned(), |problem| format!("but the archiver retries: {problem}"));
    let former = former_data_ms.map(|end| {
        let end = Timestamp::from_millisecond(end.cast_signed()).unwrap_or_default();
        let text =
            format!("the store has started empty or from other data; --until latest@{end} restores its former data");
        (reasons::STORE_REPLACED, text)
    });
    let gaps = last_gap_ms.map(|(before, _)| {
        let count = if gaps == 1 { "a gap".to_owned() } else { format!("{gaps} gaps, the last one") };
        ("ArchiveHasGaps", format!("it has {count} after {}; see kubectl kvs backups", time(before)))
    });
    let (reasons, notes): (Vec<_>, Vec<_>) = former.into_iter().chain(gaps).unzip();
    let message = format!("The archive begins at {}, {state}", time(start));
    match reasons.first() {
        None => ConditionValue::yes(reasons::ARCHIVING, message),
        Some(reason) => ConditionValue::yes(reason, format!("{message}; {}", notes.join("; "))).warn(),
    }
}

/// Says why the archiver's pod does not run, if that explains the missing reports in `value`.
pub(super) fn without_archiver(value: ConditionValue, cause: &str) -> ConditionValue {
    if ![reasons::NO_BASE, reasons::ARCHIVE_LATE].contains(&value.reason) {
        return value;
    }
    let message = format!("{}: {cause}", reasons::ARCHIVER_NOT_RUNNING);
    let event = Event::warning(value.reason, &message);
    ConditionValue::no(value.reason, message).with_event(Trigger::FlippedOrNewMessage, event)
}

/// Describes the archive of a store that stops or has stopped. `reports` are those of the members that still respond.
/// The finding that writes are missing stays until the store runs again, because no member is left to confirm it.
pub(super) fn of_stopped(
    store: &KvsStore,
    valid: &ValidStore,
    mut reports: impl Iterator<Item = Replication>,
) -> ConditionValue {
    let lacking = |state: &str| {
        let message = format!(
            "{state}; the volumes have all writes. Before you delete them, resume the store and wait until Archiving is True"
        );
        ConditionValue::no(reasons::ARCHIVE_LATE, message).warn()
    };
    if let Some(report) = reports.find(|report| report.unarchived_for_ms >= Some(LAST_UPLOAD_MS)) {
        return match report.archive.and_then(|archive| archive.range_ms) {
            Some((_, end)) => lacking(&format!("The archive may lack the writes after {}", time(end))),
            None => lacking("The archive may lack the last writes"),
        };
    }
    let previous = store.conditions().iter().find(|condition| condition.type_ == reasons::ARCHIVING);
    match previous.map(|previous| (previous.reason.as_str(), &previous.message)) {
        Some((reasons::ARCHIVE_LATE, message)) => ConditionValue::no(reasons::ARCHIVE_LATE, message),
        Some((reasons::NO_BASE | reasons::ARCHIVE_HALTED, _)) if valid.is_founded => {
            lacking("The archive was not current when the members stopped, so it may lack writes")
        }
        _ => ConditionValue::no(reasons::HIBERNATED, "No member runs, so there is nothing to archive"),
    }
}

fn time(milliseconds: u64) -> String {
    format!("{:.0}", Timestamp::from_millisecond(milliseconds.cast_signed()).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::store::fixture::archived;

    #[test]
    fn the_condition_follows_the_member_with_the_newest_report() {
        let now = Timestamp::now().as_millisecond().cast_unsigned();
        let view = |range_ms, last_gap_ms| {
            let archive =
                Some(Progress { range_ms, last_gap_ms, problem: Some("no bucket".to_owned()), ..Progress::default() });
            View::new(Replication { archive, ..Replication::default() }, true)
        };
        let reason = |views: &[View]| of_running(&archived(), views.iter()).reason;
        let (empty, late) = (view(None, None), view(Some((0, now - 200_000)), None));
        assert_eq!(reason(std::slice::from_ref(&empty)), "NoBase");
        assert!(of_running(&archived(), [&empty, &late].into_iter()).message.ends_with("; no bucket"));
        assert_eq!(reason(&[late.clone(), empty]), "ArchiveLate");
        assert_eq!(reason(&[view(Some((0, now)), None), late]), "Archiving");
        assert_eq!(reason(&[view(Some((0, now)), Some((1, 2)))]), "ArchiveHasGaps");
    }

    #[test]
    fn the_condition_shows_a_halted_archive_and_former_data() {
        let current = Progress { range_ms: Some((0, u64::MAX)), ..Progress::default() };
        let of = |archive| {
            of_running(&archived(), [View::new(Replication { archive, ..Replication::default() }, true)].iter())
        };
        let halted = of(Some(Progress { is_halted: true, problem: Some("another store".into()), ..current.clone() }));
        assert!(!halted.is_true() && halted.message.ends_with("another store"), "{halted:?}");
        let replaced = of(Some(Progress { former_data_ms: Some(1_001), ..current }));
        assert!(replaced.reason == "StoreReplaced" && replaced.message.contains("latest@1970-01-01T00:00:01.001Z"));
        assert!(of(Some(Progress::default())).message.contains("has not reported"));
    }

    /// The condition of a stopping store, whose previous condition had this reason.
    fn stopped(previous: &str, unarchived_for_ms: Option<u64>) -> ConditionValue {
        let condition = json!({"type": "Archiving", "status": "False", "reason": previous, "message": "as before",
                               "lastTransitionTime": "2026-03-01T12:00:00Z"});
        let mut store = crate::store::fixture::store(json!({}));
        store.status = serde_json::from_value(json!({"conditions": [condition]})).unwrap();
        let archive = Some(Progress { range_ms: Some((0, 7_000)), ..Progress::default() });
        let report = Replication { archive, unarchived_for_ms, ..Replication::default() };
        of_stopped(&store, &ValidStore { is_founded: true, ..archived() }, [report].into_iter())
    }

    #[test]
    fn a_hibernated_store_says_what_its_archive_lacks() {
        assert_eq!(stopped("Archiving", None).reason, "Hibernated");
        assert_eq!(stopped("Archiving", Some(500)).reason, "Hibernated");
        let failed = stopped("Hibernated", Some(LAST_UPLOAD_MS));
        assert!(failed.message.starts_with("The archive may lack the writes after 1970-01-01T00:00:07Z"), "{failed:?}");
        assert_eq!(stopped(failed.reason, None).message, "as before");
        assert_eq!(stopped("ArchiveHalted", None).reason, "ArchiveLate");
    }

    #[test]
    fn the_cause_of_a_missing_pod_replaces_the_advice_to_read_its_log() {
        let value = without_archiver(of_running(&archived(), [].iter()), "exceeded quota");
        assert_eq!(
            (value.reason, value.message.as_str()),
            ("NoBase", "The archiver's pod does not run: exceeded quota")
        );
    }
}
