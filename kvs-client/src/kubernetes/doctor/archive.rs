//! Detects an archive that does not keep up with its store, or that has other data than the store.

use k8s_openapi::jiff::Timestamp;
use kvs_resources::crd::ConditionType;
use kvs_resources::{names, reasons};

use super::advice::{EDIT, create_token};
use crate::cluster::StoreName;
use crate::connection::api_server::StoreObject;
use crate::kubernetes::collect::Collected;
use crate::kubernetes::finding::Finding;
use crate::kubernetes::standby;

/// Converts the condition Archiving to a finding.
pub(super) fn find(store: &StoreObject, id: &StoreName) -> Option<Finding> {
    let archiving = store.condition(reasons::ARCHIVING)?;
    let reason = archiving.reason.as_str();
    let is_stopped = store.has_reason(ConditionType::Available, reasons::HIBERNATED);
    let should_keep_up = store.has(ConditionType::Available) || standby::is_handed_over(store);
    let next = match reason {
        reasons::ARCHIVE_LATE if is_stopped => id.plugin("resume"),
        _ if !should_keep_up => return None,
        reasons::STORE_REPLACED => id.plugin("backups"),
        _ if archiving.holds => return None,
        reasons::ARCHIVE_HALTED => id.plugin("backups"),
        // The condition Degraded has this reason too.
        reasons::HANDED_OVER => return None,
        reasons::TOKEN_UNUSABLE => create_token(store, id),
        // The archiver of the former spec may still run, and its log shows no fault.
        "ClaimMissing" | "ApplyRefused" => id.kubectl_on(EDIT),
        // Only the events of the ReplicaSet show why a pod is refused.
        _ if archiving.message.starts_with(reasons::ARCHIVER_NOT_RUNNING) => {
            id.kubectl(&format!("describe replicasets,pods --selector {}", names::archiver_selector(&id.name)))
        }
        _ => id.kubectl(&format!("logs deployment/{}", names::archiver(&id.name))),
    };
    Some(Finding::new(reason, archiving.message.clone(), format!("condition Archiving: {reason}"), next))
}

/// Gives a finding about a replaced store the command that restores its former data. Only the members report the time.
pub(super) fn name_restore(findings: &mut [Finding], store: &StoreObject, collected: &Collected, id: &StoreName) {
    let groups = collected.servers.iter().flatten().filter_map(|server| server.status.replication.as_ref());
    let end_ms = groups.filter_map(|group| group.archive.as_ref()?.former_data_ms).max();
    let Some(end) = end_ms.and_then(|end_ms| Timestamp::from_millisecond(end_ms.cast_signed()).ok()) else { return };
    // The archive is halted while a store that has started empty waits for its path.
    let causes = [reasons::STORE_REPLACED, reasons::ARCHIVE_HALTED];
    let Some(finding) = findings.iter_mut().find(|finding| causes.contains(&finding.cause.as_str())) else { return };
    finding.next = format!("{} --in-place --until latest@{end}", id.plugin("restore"));
    if !store.spec.restores_if_empty() {
        finding.description +=
            "; unless spec.archive.restoreIfEmpty is false, a store without data restores its archive by itself";
    }
}
