//! Runs the Jobs of one step of a restore in place, each on the volume of one member.
//!
//! Invariant: the name of a Job follows from the plan, so a second run waits for the same Job instead of starting one.

use std::time::Duration;

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::api::ListParams;
use serde_json::{Value, json};

use super::plan::{Plan, Step};
use crate::cluster::StoreName;
use crate::connection::api_server::{Cluster, name_of};
use crate::error::Error;
use crate::kubernetes::backups::name_on_volumes;
use crate::kubernetes::collect::DATA_DIRECTORY;
use crate::kubernetes::job::{self, Job, State, TERMINATION_LOG};
use crate::kubernetes::shards;
use crate::kubernetes::target::Target;

/// The store is down meanwhile, so the command does not give up on a Job that still works.
const LIMIT: Duration = Duration::from_hours(24);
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

/// Runs the Jobs of the plan's step. The inner error says why one has failed.
pub(super) async fn run(
    cluster: &Cluster,
    id: &StoreName,
    store: &Value,
    plan: &Plan,
) -> Result<Result<(), String>, Error> {
    let mut jobs = Vec::new();
    for member in members(cluster, store, plan).await? {
        jobs.push((Job::create_once(cluster, manifest(id, store, plan, &member)).await?, member));
    }
    let poll = async || {
        let mut progress = None;
        for (job, Member { store, number, .. }) in &jobs {
            let cause = match job.state().await? {
                State::Ended { exit_code: 0, .. } => continue,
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
            return Ok(Ok(Err(format!("the restore failed on the volume of {store}-{number}: {cause}"))));
        }
        Ok(progress.map_or(Ok(Ok(())), Err))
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

/// The first member of each shard and, for the swap, each other member that has a PVC. A removed member could return
/// with its old data.
async fn members(cluster: &Cluster, store: &Value, plan: &Plan) -> Result<Vec<Member>, Error> {
    let mut members = Vec::new();
    for (shard, store) in shards::all(store).into_iter().filter(|_| plan.step != Step::Start) {
        members.push(Member { shard, store: store.clone(), number: 0 });
        for number in (1..MAX_MEMBERS).filter(|_| plan.step == Step::Swap) {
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

const fn word(plan: &Plan, member: &Member) -> &'static str {
    match (plan.step, member.number) {
        (Step::Prepare, _) => "prepare",
        (_, 0) => "swap",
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
