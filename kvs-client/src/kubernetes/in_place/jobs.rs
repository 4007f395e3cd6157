//! Runs the Jobs of one step of a restore in place, each on the volume of one member.
//!
//! Invariant: the name of a Job follows from the plan, so a second run waits for the same Job instead of starting one.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use k8s_openapi::api::batch::v1 as batch;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::api::ListParams;
use kvs_protocol::kubernetes::in_place::{CONTAINER, Plan, Step};
use kvs_protocol::kubernetes::layout::{DATA_DIRECTORY, TERMINATION_LOG};
use kvs_resources::names;
use kvs_resources::pods::{Access, Size};

use super::record;
use crate::cluster::StoreName;
use crate::connection::api_server::{Cluster, StoreObject};
use crate::error::Error;
use crate::kubernetes::backups::name_on_volumes;
use crate::kubernetes::job::{self, Job, State};
use crate::kubernetes::progress::RestoreProgress;
use crate::kubernetes::shards;
use crate::kubernetes::target::Target;

/// The store is down meanwhile, so the command does not give up on a Job that still works.
const LIMIT: Duration = Duration::from_hours(24);
/// The pod of a member has just left its node, so a Job that finds no node in this time will never find one. A quota
/// counts the stopped pod for a moment, so a refused Job gets the same time.
const SCHEDULING_LIMIT: Duration = Duration::from_secs(15);
/// The largest number of members that a group can have had.
const MAX_MEMBERS: u32 = 5;

/// A member that a shard may have.
struct Member {
    shard: u32,
    /// The name of its KvsStore.
    store: String,
    number: u32,
}

impl Member {
    fn pod(&self) -> String {
        format!("{}-{}", self.store, self.number)
    }
}

/// How the Jobs of a step have ended.
pub(super) enum Ending {
    Done,
    /// No node can mount both the backup and the volume of this shard's founder.
    Unplaced(u32),
    Failed(String),
    /// The recorded plan has changed meanwhile.
    Outdated,
}

/// Runs the Jobs of the plan's step.
pub(super) async fn run(cluster: &Cluster, id: &StoreName, store: &StoreObject, plan: &Plan) -> Result<Ending, Error> {
    let (mut chosen, mut jobs, count) = (Vec::new(), Vec::new(), store.member_count());
    let has_successor = |member: &Member| u64::from(member.number + 1) < count;
    for member in members(store) {
        let is_founder = member.number == plan.founder(member.shard);
        // A removed member could return with its old data, so the swap covers each PVC.
        if (is_founder || plan.step == Step::Swap) && has_volume(cluster, &member, is_founder).await? {
            chosen.push(member);
        } else if !is_founder {
            // A Job that has waited for a deleted PVC would run on the member's next one.
            Job::named(cluster, name(plan, &member), CONTAINER).delete_if_any().await?;
        } else if has_successor(&member) {
            return Ok(Ending::Unplaced(member.shard));
        } else {
            return Ok(Ending::Failed(format!("{} has no PVC; create it, or restore into a new store", member.pod())));
        }
    }
    for member in chosen {
        // A quota has room for the stopped members. The Job of a removed member only sets files aside.
        let size = if u64::from(member.number) < count { Size::Member } else { Size::Small };
        jobs.push((Job::create_once(cluster, &manifest(id, store, plan, &member, size)).await?, member));
    }
    let mounts_backup = plan.step == Step::Prepare && !Target::of_spec(&plan.target).is_bucket();
    let mut waiting_since = BTreeMap::new();
    let restores = RestoreProgress::default();
    let poll = async || {
        if record::unfinished(&cluster.store(&id.name).await?).as_ref() != Some(plan) {
            return Ok(Ok(Ending::Outdated));
        }
        let mut progress = None;
        for (job, member) in &jobs {
            let mut waited = || waiting_since.entry(member.pod()).or_insert_with(Instant::now).elapsed();
            let cause = match job.state().await? {
                State::Ended { exit_code: 0, .. } => continue,
                State::NoNode(state) if waited() > SCHEDULING_LIMIT => {
                    let advice = match mounts_backup {
                        true if has_successor(member) => return Ok(Ok(Ending::Unplaced(member.shard))),
                        true => {
                            "if the backup is on a volume of another node or zone, restore into a new store".to_owned()
                        }
                        false => plan.way_out(&member.pod(), &id.namespace, count > 1),
                    };
                    format!("no node can run Job {} ({state}); {advice}", job.name)
                }
                State::Refused(cause) if waited() > SCHEDULING_LIMIT => cause,
                State::InProgress(state) | State::NoNode(state) | State::Refused(state) => {
                    restores.follow(cluster, &cluster.pods(&job.selector()).await.unwrap_or_default(), CONTAINER).await;
                    progress.get_or_insert_with(|| format!("Job {}: {state}", job.name));
                    continue;
                }
                State::Ended { exit_code: 2, message, .. } if message.is_empty() => {
                    "its image is too old for a restore in place".to_owned()
                }
                State::Ended { message, .. } => job::server_failure(&message),
                State::Blocked(cause) | State::Failed(cause) => cause,
            };
            return Ok(Ok(Ending::Failed(format!("the restore failed on the volume of {}: {cause}", member.pod()))));
        }
        Ok(progress.map_or(Ok(Ending::Done), Err))
    };
    cluster.wait_for("the Jobs of the restore are done", LIMIT, &id.kubectl("get jobs"), poll).await
}

/// The first Job of a restore from `target`, for a dry run. It is small, because the real one takes the place of a
/// stopped member in a quota.
pub(in crate::kubernetes) fn trial_job(
    id: &StoreName,
    store: &StoreObject,
    target: &Target,
    image: &str,
) -> batch::Job {
    let plan = Plan { id: "trial".to_owned(), target: target.to_spec(), image: image.into(), ..Plan::default() };
    manifest(id, store, &plan, &Member { shard: 0, store: id.name.clone(), number: 0 }, Size::Small)
}

/// Deletes the Jobs of the plan's step.
pub(super) async fn delete(cluster: &Cluster, store: &StoreObject, plan: &Plan) -> Result<(), Error> {
    for member in members(store) {
        Job::named(cluster, name(plan, &member), CONTAINER).delete_if_any().await?;
    }
    Ok(())
}

/// The archive that gets the rest of the members' logs.
pub(super) fn archive(store: &StoreObject, plan: &Plan) -> Option<Target> {
    Target::of_archive(store).filter(|_| !plan.lacks_archive)
}

fn members(store: &StoreObject) -> Vec<Member> {
    let of_shard = |(shard, store): (u32, String)| {
        (0..MAX_MEMBERS).map(move |number| Member { shard, store: store.clone(), number })
    };
    shards::all(store).into_iter().flat_map(of_shard).collect()
}

/// Whether a member has a PVC for a Job. An unbound PVC has no data to set aside, but can take the data of a founder.
async fn has_volume(cluster: &Cluster, member: &Member, is_founder: bool) -> Result<bool, Error> {
    let named = ListParams::default().fields(&format!("metadata.name={}", names::claim_of_member(&member.pod())));
    let claims = cluster.list(cluster.api::<PersistentVolumeClaim>(), named).await?;
    let mut kept = claims.iter().filter(|claim| claim["metadata"]["deletionTimestamp"].is_null());
    Ok(kept.any(|claim| is_founder || claim["status"]["phase"] == "Bound"))
}

fn word(plan: &Plan, member: &Member) -> &'static str {
    match plan.step {
        Step::Prepare => "prepare",
        _ if member.number == plan.founder(member.shard) => "swap",
        _ => "empty",
    }
}

fn name(plan: &Plan, member: &Member) -> String {
    format!("kvs-restore-{}-{}-{}-{}", plan.id, word(plan, member), member.shard, member.number)
}

fn manifest(id: &StoreName, store: &StoreObject, plan: &Plan, member: &Member, size: Size) -> batch::Job {
    let (target, shard) = (Target::of_spec(&plan.target), format!("--shard={}", member.shard));
    let (from, owner) =
        (target.location(), name_on_volumes(store, &StoreName { name: member.store.clone(), ..id.clone() }));
    let mut command = vec!["/kvs-server", "restore", "--replace", "--only", word(plan, member), "--from", &from];
    command.extend(["--data-dir", DATA_DIRECTORY, "--store", &owner, "--termination-log", TERMINATION_LOG]);
    command.extend(plan.flags.iter().map(String::as_str).chain(store.spec.shards.is_some().then_some(&shard[..])));
    let member_pod = member.pod();
    let image = plan.image.as_str().unwrap_or_default();
    let pod = job::pod(store, CONTAINER, image, &command, size).on_volume_of(&member_pod);
    // A pod has the keys of one bucket, and another PVC could leave it without a node.
    let prepares = plan.step == Step::Prepare;
    let archive = archive(store, plan).filter(|it| if prepares { it.is_beside(&target) } else { it.is_bucket() });
    let mut pod = match (prepares, &archive) {
        (true, Some(_)) => target.grant(pod, Access::Write),
        (true, None) => target.grant(pod, Access::Read),
        (false, Some(archive)) => archive.grant(pod, Access::WriteIfPossible),
        (false, None) => pod,
    };
    if let Some(archive) = &archive {
        pod = pod.with_variable("KVS_RESTORE_ARCHIVE", &archive.location());
    }
    let mut job = job::manifest(store, store.name(), pod);
    job.metadata.name = Some(name(plan, member));
    job
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn a_job_gets_the_archive_unless_it_needs_another_volume_for_that() {
        let template = |target: &Value, step| {
            let store =
                StoreObject::new(json!({"metadata": {"name": "orders"}, "spec": {"archive": {"target": target}}}));
            let plan = Plan { step, target: target.clone(), ..Plan::default() };
            json!(manifest(&"shop/orders".parse().unwrap(), &store, &plan, &members(&store)[1], Size::Member))["spec"]["template"]
                .take()
        };
        let with_bucket = template(&json!({"objectStorage": {"bucket": "shop"}}), Step::Swap);
        assert_eq!(with_bucket["spec"]["containers"][0]["env"][0]["value"], "s3://shop/orders");
        assert_eq!(with_bucket["metadata"]["labels"]["app.kubernetes.io/component"], "backup");
        let volume = json!({"persistentVolumeClaim": {"claimName": "archive"}});
        assert_eq!(template(&volume, Step::Prepare)["spec"]["containers"][0]["volumeMounts"][0].get("readOnly"), None);
        assert_eq!(template(&volume, Step::Swap)["spec"]["volumes"][0]["name"], "data");
    }
}
