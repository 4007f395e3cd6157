//! Makes the plan of a restore in place, and checks it against the store before anything changes.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use kvs_objects::archive::time::{self, Zone};
use kvs_protocol::kubernetes::in_place::{Plan, Step};
use kvs_protocol::names::EngineName;
use kvs_resources::crd::{ConditionType, Member, MemberRole};
use kvs_resources::reasons;

use super::record;
use crate::arguments::{RestoreFlags, time_left};
use crate::cluster::{ClusterError, StoreName};
use crate::connection::api_server::{Cluster, StoreObject, name_of};
use crate::connection::retry::Retry;
use crate::error::Error;
use crate::kubernetes::backups::{Reader, default_image};
use crate::kubernetes::collect::server_status;
use crate::kubernetes::source::{Data, Request};
use crate::kubernetes::target::Target;
use crate::kubernetes::{nodes, shards, source, standby};

/// A member that only restarts has a pod on a node again within this time.
const RESTART_LIMIT: Duration = Duration::from_secs(5);

/// The plan of an unfinished restore with the same flags or without any, or else a new one. Also returns its text.
pub(super) async fn find(
    cluster: &Cluster,
    id: &StoreName,
    store: &StoreObject,
    flags: &RestoreFlags,
) -> Result<(Plan, Vec<String>), Error> {
    let refuse = |cause: String| Err(ClusterError::WrongState(cause).into());
    if store.is_paused() {
        return refuse(format!("{id} is paused, so the operator would not stop it; first `{}`", id.plugin("unpause")));
    }
    if store.spec.engine == EngineName::Sled {
        return refuse(format!("{id} has the engine sled, which does not support backups"));
    }
    if let [field, ..] = store.unreadable() {
        return refuse(format!("spec.{field} of {id} has a value of a newer version; update kubectl kvs"));
    }
    let named = [&flags.from, &flags.until, &flags.target.path, &flags.from_store].into_iter().flatten();
    let asked = named.map(String::as_str).chain(flags.newest.then_some("newest")).collect::<Vec<_>>().join(" ");
    let (earlier, place) = (record::unfinished(store), Target::of_flags(&flags.target)?);
    let has_swapped = earlier.as_ref().is_some_and(|plan| !plan.can_cancel());
    let is_meant = |plan: &Plan| {
        (asked.is_empty() || asked == plan.asked)
            && place.as_ref().is_none_or(|place| place.is_beside(&Target::of_spec(&plan.target)))
    };
    if let Some(plan) = earlier.clone().filter(|plan| flags.continues || is_meant(plan)) {
        let line = format!("plan: finish the interrupted restore of {id} with {}", plan.description);
        return Ok((Plan { problem: None, has_swapped, ..plan }, vec![line]));
    }
    if flags.continues {
        let last = record::latest(store).map(|last| format!("; {}{}", last.summary(), undo_advice(&last.plan)));
        return refuse(format!("{id} has no restore to continue, so nothing was changed{}", last.unwrap_or_default()));
    }
    let nodes = nodes(cluster, id, store).await?;
    let image = default_image(store).to_owned();
    let reader = Reader { cluster, store, image: Some(&image), limit: flags.wait.limit_of_a_step() };
    let data = Data::find(&reader, id, &Request::of_restore(flags)?).await?;
    let existing = shards::all(store).len();
    if data.shards as usize > existing || data.shards > 1 && store.spec.shards.is_none() {
        return refuse(format!("the data has {0} shards; set spec.shards of {id} to {0} first", data.shards));
    }
    // The archiver may have reported meanwhile.
    let store = &cluster.store(&id.name).await?;
    let archive = usable_archive(cluster, store).await;
    let undo = undo(&data, cluster, id, store, archive.as_ref()).await;
    let mut lines = check(&data, cluster, id, store, &undo).await?;
    lines.extend(data.flush_lines());
    lines.extend(
        earlier.as_ref().map(|old| format!("note: this replaces the interrupted restore with {}", old.description)),
    );
    if standby::is_handed_over(store) {
        lines.push("note: this cancels the hand-over, and is refused if the standby has taken over".to_owned());
    }
    let Data { description, target, flags, shards, .. } = data;
    let plan = Plan {
        id: format!("{:08x}", time::now() & 0xffff_ffff),
        asked,
        description,
        target: target.to_spec(),
        flags,
        shards,
        image: image.into(),
        nodes,
        lacks_archive: archive.is_none(),
        has_swapped: has_swapped && earlier.is_some_and(|old| old.step != Step::Start),
        ..Plan::default()
    };
    Ok((plan, lines))
}

/// The end of a message about a finished restore.
pub(super) fn undo_advice(plan: &Plan) -> String {
    let advice = |at| format!("; to undo this, restore with --until latest@{}", Zone::local().exact(at));
    plan.undo_ms.map(advice).unwrap_or_default()
}

/// The node of each member. Refuses a store with a member that could not start again, because the restore needs the
/// volumes of all members.
pub(super) async fn nodes(
    cluster: &Cluster,
    id: &StoreName,
    store: &StoreObject,
) -> Result<BTreeMap<String, String>, Error> {
    if let Some(earlier) = record::latest(store).filter(|earlier| earlier.stops_store()) {
        return Ok(earlier.plan.nodes);
    }
    let mut found = BTreeMap::new();
    for shard in [id.clone()].into_iter().chain(shards::further(store, id)).filter(|_| !store.wants_hibernation()) {
        let own = cluster.store(&shard.name).await?;
        for member in &own.status.members {
            found.insert(member.name.clone(), node_of(cluster, id, &own, &member.name).await?);
        }
    }
    Ok(found)
}

async fn node_of(cluster: &Cluster, id: &StoreName, shard: &StoreObject, member: &str) -> Result<String, Error> {
    let mut retry = Retry::new(RESTART_LIMIT);
    let cause = loop {
        let cause = match cluster.pods(&shard.selector()).await?.iter().find(|pod| name_of(pod) == member) {
            None => format!("it has no pod (see `{}`)", id.plugin("doctor")),
            Some(pod) => match nodes::obstacle(cluster, pod).await {
                None => return Ok(pod["spec"]["nodeName"].as_str().unwrap_or_default().to_owned()),
                Some(cause) => cause,
            },
        };
        if !retry.pause().await {
            break cause;
        }
    };
    let delete = id.kubectl(&format!("delete pvc/data-{member} pod/{member}"));
    let has_copies = shard.has(ConditionType::Available) && others_have_majority(&shard.status.members, member);
    let replace = if has_copies { format!(", move the member to another node with `{delete}`") } else { String::new() };
    let advice = format!("make its node available again{replace}, or restore into a new store");
    let cause = format!("a restore in place needs every member, but {member} could not start again: {cause}");
    Err(ClusterError::WrongState(format!("{cause}; nothing was stopped; {advice}")).into())
}

/// Whether the other members serve as a majority. While a store grows, its first member has the only copy.
fn others_have_majority(members: &[Member], member: &str) -> bool {
    let votes = |other: &&Member| matches!(other.role, Some(MemberRole::Leader | MemberRole::Follower));
    let others = members.iter().filter(|other| other.name != member && other.ready).filter(votes);
    others.count() * 2 > members.len()
}

/// The archive of a store, unless its condition says that it can't take the present data.
async fn usable_archive(cluster: &Cluster, store: &StoreObject) -> Option<Target> {
    let found = store.condition(reasons::ARCHIVING)?;
    let is_usable = match found.reason.as_str() {
        // Only the archive shows whether the standby has taken over.
        _ if standby::is_handed_over(store) => true,
        reasons::HIBERNATED | reasons::ARCHIVE_LATE | reasons::NO_BASE => true,
        // After a restore, the archive is halted until it has a new base. The members report that base first.
        reasons::ARCHIVE_HALTED | reasons::ARCHIVER_STARTING => source::last_writes(cluster, store).await.is_none(),
        _ => found.holds,
    };
    Target::of_archive(store).filter(|_| is_usable)
}

/// Says which of the lost writes another restore can bring back.
async fn undo(data: &Data, cluster: &Cluster, id: &StoreName, store: &StoreObject, archive: Option<&Target>) -> String {
    if waits_for_its_archive(store) {
        return "the archive keeps its other data, so another restore can choose that".to_owned();
    }
    let backup = format!("to keep these writes, run `{}` first", id.plugin("backup"));
    let Some(archive) = archive else { return format!("the store has no current archive; {backup}") };
    let can_add = archive.is_bucket() || archive.is_beside(&data.target);
    let rest = if can_add { ", and this restore tries to add the rest" } else { "" };
    match source::lack(cluster, store).await {
        Some(lack) => format!("{lack}{rest}; {backup}"),
        None => format!(
            "the archive keeps these writes up to 5 s before the stop{rest}, so another restore can bring them back"
        ),
    }
}

/// Refuses data that does not fit beside the present data. Returns the text of the plan.
async fn check(
    data: &Data,
    cluster: &Cluster,
    id: &StoreName,
    store: &StoreObject,
    undo: &str,
) -> Result<Vec<String>, Error> {
    let (members, mut keys) = (store.member_count(), Some(0));
    for (_, shard) in shards::all(store) {
        let pods = (0..members).map(|member| format!("{shard}-{member}"));
        let statuses = join_all(pods.map(async |pod| Some((server_status(cluster, &pod).await.ok()?, pod)))).await;
        keys =
            keys.zip(statuses.iter().flatten().filter_map(|(status, _)| status.keys).max()).map(|(sum, own)| sum + own);
        for (status, pod) in statuses.into_iter().flatten() {
            if let Some(free) = status.volume.map(|volume| volume.available_bytes).filter(|free| *free < data.bytes) {
                return Err(ClusterError::WrongState(format!(
                    "the volume of {pod} has {free} bytes free, and needs {} beside its present data; raise \
                     spec.storage.size, or restore into a new store",
                    data.bytes
                ))
                .into());
            }
        }
    }
    Ok(vec![
        format!("plan: replace the data of {id} with {}", data.description),
        format!("lost: {}", loss(store, data.at_ms, data.is_latest, keys)),
        format!("undo: {undo}"),
        "down: all members stop until the data is restored; the Service and the Secrets stay".to_owned(),
    ])
}

/// Whether `archive.restoreIfEmpty` has found no data that it may restore by itself.
fn waits_for_its_archive(store: &StoreObject) -> bool {
    let refusals = [reasons::BACKUP_AMBIGUOUS, reasons::TIME_NOT_ARCHIVED];
    store.spec.restores_if_empty() && refusals.iter().any(|reason| store.has_reason(ConditionType::Degraded, reason))
}

/// The writes that a restore to the time `at_ms` drops. `keys` is the store's present number of keys.
fn loss(store: &StoreObject, at_ms: Option<u64>, is_latest: bool, keys: Option<u64>) -> String {
    if waits_for_its_archive(store) {
        return "nothing, because the store has not started".to_owned();
    }
    if !standby::is_handed_over(store) {
        let since = at_ms.map(|at| format!(" of the last {}", time_left(time::now().saturating_sub(at))));
        let present = keys.map(|keys| format!("; the store has {keys} keys now"));
        return format!("all writes{}{}", since.unwrap_or_default(), present.unwrap_or_default());
    }
    if is_latest && store.has_reason(reasons::ARCHIVING, reasons::HANDED_OVER) {
        return "nothing, because the store has taken no write since its hand-over".to_owned();
    }
    let start = at_ms.map_or_else(|| "that data".to_owned(), |at| Zone::local().plain(at));
    format!("any write between {start} and the hand-over")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_member_may_lose_its_volume_only_beside_a_majority_of_other_voters() {
        let may_lose_first = |roles: [&str; 3]| {
            let member = |(ordinal, role)| json!({"name": format!("orders-{ordinal}"), "ready": true, "role": role});
            let members: Vec<Member> = serde_json::from_value(roles.iter().enumerate().map(member).collect()).unwrap();
            others_have_majority(&members, "orders-0")
        };
        assert!(may_lose_first(["Leader", "Follower", "Follower"]));
        assert!(!may_lose_first(["Leader", "Learner", "Learner"]));
    }

    #[test]
    fn the_cancellation_of_a_hand_over_loses_nothing() {
        let sealed = |name| json!({"type": name, "reason": "HandedOver"});
        let store = StoreObject::example(json!({"status": {"conditions": [sealed("Degraded"), sealed("Archiving")]}}));
        assert!(loss(&store, Some(0), true, None).starts_with("nothing"));
        assert!(loss(&store, Some(0), false, None).starts_with("any write between 19"));
    }
}
