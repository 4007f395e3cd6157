//! Runs the archiver of a store with `spec.archive`, and describes the archive in the condition `Archiving`. The
//! archiver is a Deployment of one pod for all shards, so the servers never get the keys of the bucket. It reports to
//! the members, which the operator polls anyway.
//!
//! Invariants: the archiver has the image of the servers, so an upgrade of the operator does not restart it. The
//! condition does not change while the archive keeps up.

use k8s_openapi::api::apps::v1::{Deployment, DeploymentSpec, DeploymentStrategy};
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use kvs_protocol::archive::Progress;

use super::build::server_image;
use super::client_pod::{self, CLIENT_BINARY, ClientPod};
use super::evidence::Evidence;
use super::group::View;
use super::observe::Observed;
use super::part::Part;
use super::validate::ValidStore;
use super::{bucket, hand_over, target};
use crate::crd::{Archive, HANDED_OVER};
use crate::error::Error;
use crate::names;
use crate::pod_layout::{CA_KEY, CERTIFICATE_KEY};
use crate::problem::Problem;
use crate::runtime::cluster::{Cluster, Mode};
use crate::runtime::condition::ConditionValue;

/// The type of the condition.
const ARCHIVING: &str = "Archiving";
const CONTAINER: &str = "kvs-archiver";
/// The label that selects the archiver among the pods of backups. Its value is the name of the store.
const ARCHIVER: &str = "kvs.aryavarth.io/archiver";
/// The archiver runs all the time, so it reserves much less than a member. It has the limits of a member.
const REQUESTS: [(&str, &str); 2] = [("cpu", "10m"), ("memory", "32Mi")];

/// Creates, changes or deletes the archiver. A store without an archive gets no condition.
pub(super) async fn reconcile(
    cluster: &Cluster,
    store: &ValidStore,
    observed: &Observed,
    evidence: &Evidence,
) -> Result<Part, Error> {
    let archive = store.spec.archive.as_ref();
    // A store that has had an archive stays a group.
    if store.spec.shard_of.is_some() || archive.is_none() && store.group.is_none() {
        return Ok(Part::default());
    }
    let has_failed = evidence.views.values().any(|view| view.archive.as_ref().is_some_and(|it| it.problem.is_some()));
    let problem = match apply(cluster, store, observed, has_failed).await {
        Ok(problem) => problem,
        Err(error) if error.is_refusal() || error.is_invalid() => {
            Some(Problem::waits("ApplyRefused", error.stable_message()))
        }
        Err(error) => return Err(error),
    };
    let value = match problem {
        _ if archive.is_none() => return Ok(Part::default()),
        _ if !store.is_running() => ConditionValue::no("Hibernated", "No member runs, so there is nothing to archive"),
        Some(problem) => ConditionValue::because_of(&problem).warn(),
        None if hand_over::standby_name(store, observed).is_some() => {
            ConditionValue::no("Standby", "The archiver starts after the hand-over")
        }
        None => match condition(store, evidence.views.values()) {
            value if value.is_true() => value,
            value => unusable_token(cluster, store).await.unwrap_or(value),
        },
    };
    Ok(Part::with_condition(ARCHIVING, Some(value), store.is_running()))
}

/// Detects a token file that has only hashes. The archiver can't report that, because it can't authenticate.
async fn unusable_token(cluster: &Cluster, store: &ValidStore) -> Option<ConditionValue> {
    let wanted = store.token_secret.as_ref()?;
    let secret = cluster.objects::<Secret>(&store.namespace).get(&wanted.name).await.ok()??;
    let file: serde_yaml::Value = serde_yaml::from_slice(&secret.data?.get(&wanted.key)?.0).ok()?;
    let message = format!(
        "The archiver can't authenticate, because Secret {} has only the sha256 of each token; add an entry with a \
         token and the role write",
        wanted.name
    );
    let has_only_hashes = file["tokens"].as_sequence()?.iter().all(|entry| entry["token"].is_null());
    has_only_hashes.then(|| ConditionValue::no("TokenUnusable", message).warn())
}

/// Returns why the archiver can't run, if that is known. `has_failed` is whether the archiver reports a problem.
async fn apply(
    cluster: &Cluster,
    store: &ValidStore,
    observed: &Observed,
    has_failed: bool,
) -> Result<Option<Problem>, Error> {
    let (objects, name) = (cluster.objects::<Deployment>(&store.namespace), names::archiver(&store.name));
    let live = objects.get(&name).await?;
    let is_own = |live: &Deployment| live.labels().get(ARCHIVER) == Some(&store.name);
    let Some(archive) = &store.spec.archive else {
        if let Some(live) = live.filter(|live| is_own(live) && !store.is_paused()) {
            objects.delete(&name, live.uid()).await?;
        }
        return Ok(None);
    };
    if !live.as_ref().is_none_or(is_own) {
        let message = format!("Deployment {name} already exists and is not managed by this store; delete it");
        return Ok(Some(Problem::waits("NameTaken", message)));
    }
    let problem = target::check(cluster, &store.namespace, &archive.target).await?;
    // A pod that starts without the keys of the bucket would never get them.
    if store.is_paused() || problem.is_some() && store.is_running() {
        return Ok(problem);
    }
    let mut wanted = build(store, archive, observed);
    if let Some(storage) = &archive.target.object_storage {
        // The files of the keys are no reason to restart an archiver that works without them.
        let spec = live.as_ref().and_then(|live| live.spec.as_ref());
        let lacks_files =
            spec.and_then(|spec| spec.template.spec.as_ref()).is_some_and(|pod| !bucket::has_keys_mounted(pod));
        let stays =
            lacks_files && !has_failed && objects.apply(&name, &wanted, Mode::DryRun).await?.spec.as_ref() == spec;
        if !stays {
            bucket::mount_keys(storage, wanted.spec.get_or_insert_default().template.spec.get_or_insert_default());
        }
    }
    let content =
        |deployment: Deployment| (deployment.metadata.labels, deployment.metadata.owner_references, deployment.spec);
    let is_current = match live {
        Some(live) => content(objects.apply(&name, &wanted, Mode::DryRun).await?) == content(live),
        None => false,
    };
    if !is_current {
        objects.apply(&name, &wanted, Mode::Write).await?;
    }
    Ok(None)
}

fn build(store: &ValidStore, Archive { target, keep }: &Archive, observed: &Observed) -> Deployment {
    let store = &store.with_image(observed.stateful_set.as_ref().and_then(server_image).unwrap_or(&store.image));
    let lacks_ca = matches!(&observed.secrets.certificate, Some(Ok(certificate)) if !certificate.has_authorities);
    let pod = ClientPod { store, target, trusted: if lacks_ca { CERTIFICATE_KEY } else { CA_KEY } };
    let directory = format!("{}/{}", client_pod::root(target), target.directory(&store.name));
    let words = [CLIENT_BINARY.to_owned(), "archive".to_owned(), directory].into_iter();
    let command = words.chain(keep.iter().map(|keep| format!("--keep={keep}"))).chain(pod.flags()).collect();
    let mut container = store.base_container(CONTAINER, command);
    let requests = REQUESTS.map(|(name, amount)| (name.to_owned(), Quantity(amount.to_owned())));
    container.resources.get_or_insert_default().requests = Some(requests.into());
    let own = (ARCHIVER.to_owned(), store.name.clone());
    let mut labels = names::backup_selector_labels(&store.name);
    labels.extend([own.clone()]);
    let mut metadata = store.metadata(names::archiver(&store.name));
    metadata.labels.get_or_insert_default().extend(labels.clone());
    // The archiver starts when the group exists, and stops after the members, so that it gets their last writes.
    let runs = store.is_founded && (store.is_running() || !observed.pods.is_empty());
    let spec = DeploymentSpec {
        replicas: Some(runs.into()),
        selector: LabelSelector { match_labels: Some([own].into()), match_expressions: None },
        // The old pod must release a volume first.
        strategy: Some(DeploymentStrategy { type_: Some("Recreate".to_owned()), rolling_update: None }),
        template: pod.template(container, "Always", labels),
        ..DeploymentSpec::default()
    };
    Deployment { metadata, spec: Some(spec), status: None }
}

/// Describes the report of the member with the newest log.
fn condition<'a>(store: &ValidStore, views: impl Iterator<Item = &'a View>) -> ConditionValue {
    let logs =
        || format!("see kubectl logs deployment/{} --namespace {}", names::archiver(&store.name), store.namespace);
    let reports = views.filter_map(|view| Some((view, view.archive.as_ref()?)));
    // A member that has just started assumes an empty archive.
    let reports = reports.filter(|(_, report)| **report != Progress::default());
    let Some((view, report)) =
        reports.max_by_key(|(view, report)| (view.last_entry, report.range_ms.map(|(_, end)| end)))
    else {
        let message = format!("The archiver has not reported since the members started; if this lasts, {}", logs());
        return ConditionValue::no("NoBase", message);
    };
    let Progress { range_ms, gaps, last_gap_ms, problem, is_halted, former_data_ms, .. } = report.clone();
    if let Some(end) = report.handed_over {
        return ConditionValue::no(HANDED_OVER, format!("The archive was handed over to {}", end.to));
    }
    if is_halted {
        let message = format!("The present data can't be restored; {}", problem.unwrap_or_else(logs));
        return ConditionValue::no("ArchiveHalted", message).warn();
    }
    let Some((start, end)) = range_ms else {
        let value = |cause| ConditionValue::no("NoBase", format!("No time can be restored yet; {cause}"));
        return problem.map_or_else(|| value(logs()), |problem| value(problem).warn());
    };
    if view.is_archive_late {
        let message = format!("The archive ends at {}; {}", time(end), problem.unwrap_or_else(logs));
        return ConditionValue::no("ArchiveLate", message).warn();
    }
    let state =
        problem.map_or_else(|| "and keeps up".to_owned(), |problem| format!("but the archiver retries: {problem}"));
    let former = former_data_ms.map(|end| {
        let end = Timestamp::from_millisecond(end.cast_signed()).unwrap_or_default();
        let text =
            format!("the store has started empty or from other data; --until latest@{end} restores its former data");
        ("StoreReplaced", text)
    });
    let gaps = last_gap_ms.map(|(before, _)| {
        let count = if gaps == 1 { "a gap".to_owned() } else { format!("{gaps} gaps, the last one") };
        ("ArchiveHasGaps", format!("it has {count} after {}; see kubectl kvs backups", time(before)))
    });
    let (reasons, notes): (Vec<_>, Vec<_>) = former.into_iter().chain(gaps).unzip();
    let message = format!("The archive begins at {}, {state}", time(start));
    match reasons.first() {
        None => ConditionValue::yes(ARCHIVING, message),
        Some(reason) => ConditionValue::yes(reason, format!("{message}; {}", notes.join("; "))).warn(),
    }
}

fn time(milliseconds: u64) -> String {
    format!("{:.0}", Timestamp::from_millisecond(milliseconds.cast_signed()).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use kvs_protocol::status::Replication;
    use serde_json::json;

    use super::*;
    use crate::crd::KvsStore;
    use crate::store::validate::{Settings, validate};

    fn archived() -> ValidStore {
        let target = json!({"objectStorage": {"bucket": "shop", "credentialsSecretRef": {"name": "keys"}}});
        let metadata = json!({"name": "orders", "namespace": "shop", "uid": "1"});
        let store = json!({"metadata": metadata, "spec": {"archive": {"target": target, "keep": "36h"}}});
        let store: KvsStore = serde_json::from_value(store).unwrap();
        validate(&store, &Settings { server_image: "kvs:1".to_owned() }).unwrap()
    }

    #[test]
    fn the_archiver_starts_when_the_single_server_is_a_group() {
        let store = archived();
        let spec =
            |store: &ValidStore| build(store, store.spec.archive.as_ref().unwrap(), &Observed::default()).spec.unwrap();
        assert_eq!((store.group, spec(&store).replicas), (Some(1), Some(0)));
        let running = spec(&ValidStore { is_founded: true, ..store });
        let command = running.template.spec.unwrap().containers.remove(0).command.unwrap();
        assert_eq!(
            (running.replicas, command[1..4].join(" ")),
            (Some(1), "archive s3://shop/orders --keep=36h".to_owned())
        );
    }

    #[test]
    fn the_condition_follows_the_member_with_the_newest_report() {
        let now = Timestamp::now().as_millisecond().cast_unsigned();
        let view = |range_ms, last_gap_ms| {
            let archive =
                Some(Progress { range_ms, last_gap_ms, problem: Some("no bucket".to_owned()), ..Progress::default() });
            View::new(Replication { archive, ..Replication::default() }, true)
        };
        let reason = |views: &[View]| condition(&archived(), views.iter()).reason;
        let (empty, late) = (view(None, None), view(Some((0, now - 200_000)), None));
        assert_eq!(reason(std::slice::from_ref(&empty)), "NoBase");
        assert!(condition(&archived(), [&empty, &late].into_iter()).message.ends_with("; no bucket"));
        assert_eq!(reason(&[late.clone(), empty]), "ArchiveLate");
        assert_eq!(reason(&[view(Some((0, now)), None), late]), "Archiving");
        assert_eq!(reason(&[view(Some((0, now)), Some((1, 2)))]), "ArchiveHasGaps");
    }

    #[test]
    fn the_condition_shows_a_halted_archive_and_former_data() {
        let current = Progress { range_ms: Some((0, u64::MAX)), ..Progress::default() };
        let of = |archive| {
            condition(&archived(), [View::new(Replication { archive, ..Replication::default() }, true)].iter())
        };
        let halted = of(Some(Progress { is_halted: true, problem: Some("another store".into()), ..current.clone() }));
        assert!(!halted.is_true() && halted.message.ends_with("another store"), "{halted:?}");
        let replaced = of(Some(Progress { former_data_ms: Some(1_001), ..current }));
        assert!(replaced.reason == "StoreReplaced" && replaced.message.contains("latest@1970-01-01T00:00:01.001Z"));
        assert!(of(Some(Progress::default())).message.contains("has not reported"));
    }
}
