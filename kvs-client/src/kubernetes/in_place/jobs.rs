//! Runs the Jobs of one step of a restore in place, each on the volume of one member.
//!
//! Invariant: the name of a Job follows from the plan, so a second run waits for the same Job instead of starting one.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::api::ListParams;
use serde_json::{Value, json};

use super::plan::{Plan, Step};
use crate::cluster::StoreName;
use crate::connection::api_server::{Cluster, member_count, name_of};
use crate::error::Error;
use crate::kubernetes::backups::name_on_volumes;
use crate::kubernetes::collect::DATA_DIRECTORY;
use crate::kubernetes::job::{self, Job, State, TERMINATION_LOG};
use crate::kubernetes::shards;
use crate::kubernetes::target::Target;

/// The store is down meanwhile, so the command does not give up on a Job that still works.
const LIMIT: Duration = Duration::from_hours(24);
/// The pod of a member has just left its node, so a Job that finds no node in this time will never find one.
const SCHEDULING_LIMIT: Duration = Duration::from_secs(15);
/// The largest number of members that a group can have had.
const MAX_MEMBERS: u32 = 5;
const CONTAINER: &str = "restore";

/// A member with a volume.
struct Member {
    shard: u32,
    /// The name of its KvsStore.
    store: String,
    number: u32,
}

/// How the Jobs of a step have ended.
pub(super) enum Ending {
    Done,
    /// No node can mount both the backup and the volume of this shard's founder. Its Job is deleted.
    Unplaced(u32),
    Failed(String),
}

/// Runs the Jobs of the plan's step.
pub(super) async fn run(cluster: &Cluster, id: &StoreName, store: &Value, plan: &Plan) -> Result<Ending, Error> {
    let mut jobs = Vec::new();
    for member in members(cluster, store, plan).await? {
        jobs.push((Job::create_once(cluster, manifest(id, store, plan, &member)).await?, member));
    }
    let (members, mut unschedulable_since) = (member_count(store), BTreeMap::new());
    let poll = async || {
        let mut progress = None;
        for (job, Member { shard, store, number }) in &jobs {
            let mut waits_in_vain =
                || unschedulable_since.entry(*shard).or_insert_with(Instant::now).elapsed() > SCHEDULING_LIMIT;
            let cause = match job.state().await? {
                State::Ended { exit_code: 0, .. } => continue,
                State::InProgress(state)
                    if plan.step == Step::Prepare && state.starts_with("Unschedulable") && waits_in_vain() =>
                {
                    if u64::from(number + 1) < members {
                        job.delete_if_any().await?;
                        return Ok(Ok(Ending::Unplaced(*shard)));
                    }
                    format!(
                        "no node can run its Job; if the backup is on a volume of another node or zone, restore into a new store ({state})"
                    )
                }
                State::InProgress(state) => {
                    progress.get_or_insert_with(|| format!("Job {}: {state}", job.name));
                    continue;
                }
                State::Ended { exit_code: 2, message, .. } if message.is_empty() => {
                    "its image is too old for a restore in place".to_owned()
                }
                State::Ended { message, .. } => job::server_failure(&message),
                State::Blocked(cause) | State::Failed(cause) => cause,
            };
            return Ok(Ok(Ending::Failed(format!("the restore failed on the volume of {store}-{number}: {cause}"))));
        }
        Ok(progress.map_or(Ok(Ending::Done), Err))
    };
    cluster.wait_for("the Jobs of the restore are done", LIMIT, &id.kubectl("get jobs"), poll).await
}

/// Deletes the Jobs of the plan's step.
pub(super) async fn delete(cluster: &Cluster, store: &Value, plan: &Plan) -> Result<(), Error> {
    for member in members(cluster, store, plan).await? {
        Job::named(cluster, name(plan, &member), CONTAINER).delete_if_any().await?;
    }
    Ok(())
}

/// The founder of each shard and, for the swap, each other member that has a PVC. A removed member could return
/// with its old data.
async fn members(cluster: &Cluster, store: &Value, plan: &Plan) -> Result<Vec<Member>, Error> {
    let mut members = Vec::new();
    for (shard, store) in shards::all(store).into_iter().filter(|_| plan.step != Step::Start) {
        members.push(Member { shard, store: store.clone(), number: plan.founder(shard) });
        for number in (0..MAX_MEMBERS).filter(|number| plan.step == Step::Swap && *number != plan.founder(shard)) {
            let named = ListParams::default().fields(&format!("metadata.name=data-{store}-{number}"));
            let claims = cluster.list(cluster.api::<PersistentVolumeClaim>(), named).await?;
            if claims
                .iter()
                .any(|claim| claim["status"]["phase"] == "Bound" && claim["metadata"]["deletionTimestamp"].is_null())
            {
                members.push(Member { shard, store: store.clone(), number });
            }
        }
    }
    Ok(members)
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

fn manifest(id: &StoreName, store: &Value, plan: &Plan, member: &Member) -> Value {
    let (target, shard) = (Target::of_spec(&plan.target), format!("--shard={}", member.shard));
    let (from, owner) =
        (target.location(), name_on_volumes(store, &StoreName { name: member.store.clone(), ..id.clone() }));
    let mut command = vec!["/kvs-server", "restore", "--replace", "--only", word(plan, member), "--from", &from];
    command.extend(["--data-dir", DATA_DIRECTORY, "--store", &owner, "--termination-log", TERMINATION_LOG]);
    command.extend(
        plan.flags.iter().map(String::as_str).chain((!store["spec"]["shards"].is_null()).then_some(&shard[..])),
    );
    let mut job = job::manifest(store, name_of(store), CONTAINER, &plan.image, &command);
    job["metadata"]["name"] = json!(name(plan, member));
    let pod = &mut job["spec"]["template"]["spec"];
    if plan.step == Step::Prepare {
        target.grant(pod);
    }
    job::mount_data(pod, store, &format!("{}-{}", member.store, member.number));
    job
}
