//! `restore --in-place`: replaces the data of an existing store. The command records its plan and its step in an
//! annotation of the KvsStore, by which the operator stops the members. Jobs then work on their volumes.
//!
//! | step | does | after an interruption, the next run |
//! |---|---|---|
//! | prepare | restores beside the data of one member of each shard, and checks every byte | waits for the same Jobs |
//! | swap | puts that data in place, and sets the data of the other members aside | waits for them, or repeats them |
//! | start | waits until the store is ready; the servers then delete the former data | waits again |
//!
//! Invariants: the spec is not changed. No data is replaced until all shards are prepared. If one can't be, the store
//! starts again with its present data. Several commands can work on one restore: each records a step only if the plan is
//! unchanged, and otherwise follows the recorded plan.

mod jobs;
mod plan;
mod record;

use std::time::Duration;

use kvs_objects::archive::time;
use kvs_protocol::kubernetes::in_place::{Plan, State, Step};
use kvs_resources::crd::ConditionType;
use kvs_resources::{names, reasons};
use serde_json::json;

use super::{nodes, shards, source};
use crate::arguments::RestoreFlags;
use crate::cluster::{ClusterError, NOT_CONFIRMED, StoreName};
use crate::connection::api_server::{Cluster, StoreObject, name_of};
use crate::error::Error;
use crate::escape;
use crate::output::{self, Output, print_info};

use jobs::Ending;
pub(super) use jobs::trial_job;
pub(super) use record::latest;

/// How long the command waits for the archive to get a base of the restored data. A large store needs longer.
const ARCHIVING_LIMIT: Duration = Duration::from_secs(60);

/// Prints the plan and, if the user agrees, carries it out.
pub(super) async fn run(cluster: &Cluster, id: &StoreName, flags: &RestoreFlags, output: Output) -> Result<(), Error> {
    let store = cluster.store(&id.name).await?;
    shards::require_whole(&store, id)?;
    let (plan, lines) = plan::find(cluster, id, &store, flags).await?;
    let object = |plan: &Plan, is_done: bool| json!({"store": id.to_string(), "plan": plan, "done": is_done});
    if output != Output::Json {
        output::write(&[escape::join(&lines).as_bytes(), b"\n"])?;
    }
    if !flags.yes && !flags.continues && !output.confirms("Replace the data?", &object(&plan, false))? {
        return Err(Error::Reported(NOT_CONFIRMED));
    }
    let earlier = record::unfinished(&store);
    let is_new = earlier.as_ref().is_none_or(|earlier| earlier.id != plan.id);
    if is_new {
        if let Some(lack) = source::last_writes(cluster, &store).await {
            print_info(&escape::line(&lack));
        }
        // The user may have taken long to agree.
        plan::nodes(cluster, id, &store).await?;
    }
    let is_recorded = record::replace(cluster, id, earlier.as_ref(), Some(&plan)).await?;
    if is_new && !is_recorded {
        let cause = format!("another restore of {id} has begun or advanced meanwhile; nothing was changed");
        return Err(ClusterError::WrongState(cause).into());
    }
    if let Some(earlier) = earlier.filter(|_| is_new) {
        jobs::delete(cluster, &store, &earlier).await?;
    }
    let result = Run { cluster, id, flags, plan_id: &plan.id }.finish().await;
    if result.is_err() && !cluster.store(&id.name).await.is_ok_and(|store| record::unfinished(&store).is_none()) {
        print_info(&format!("the restore is not finished; `{}` continues it", continuation(id)));
    }
    let plan = result?;
    let state = if store.wants_hibernation() { "is still hibernated, and has" } else { "is ready with" };
    let text = format!("{id} {state} {}{}", plan.description, plan::undo_advice(&plan));
    let mut object = object(&plan, true);
    if store.spec.archive.is_some() && !store.wants_hibernation() {
        let archiving = wait_until_archived(cluster, id, ARCHIVING_LIMIT.min(flags.wait.limit_of_a_step())).await;
        object["archiving"] = archiving.is_ok().into();
        if let Err(cause) = archiving {
            let status = id.plugin("status");
            print_info(&escape::line(&format!(
                "warning: the restored data is not archived yet ({cause}); see `{status}`"
            )));
        }
    }
    output.report(&escape::line(&text), &object)
}

/// Waits until the condition Archiving is True. Otherwise returns the cause.
async fn wait_until_archived(cluster: &Cluster, id: &StoreName, limit: Duration) -> Result<(), String> {
    let poll = async || {
        let archiving = cluster.store(&id.name).await?.current(reasons::ARCHIVING);
        Ok(archiving.and_then(|found| if found.holds { Ok(()) } else { Err(found.summary()) }))
    };
    cluster.wait_or_give_up("the archive has the restored data", limit, poll).await.map_err(|error| match error {
        Error::Cluster(ClusterError::GaveUp { state, .. }) => state,
        error => error.to_string(),
    })
}

/// The command that continues a restore.
pub(super) fn continuation(id: &StoreName) -> String {
    format!("{} --continue", id.plugin("restore"))
}

/// The work of this command on one recorded restore.
#[derive(Clone, Copy)]
struct Run<'a> {
    cluster: &'a Cluster,
    id: &'a StoreName,
    flags: &'a RestoreFlags,
    plan_id: &'a str,
}

impl Run<'_> {
    /// Returns the finished plan.
    async fn finish(self) -> Result<Plan, Error> {
        let Self { cluster, id, .. } = self;
        let plan = loop {
            match self.read().await? {
                (_, plan) if plan.step == Step::Start => break plan,
                (_, Plan { problem: Some(problem), .. }) => return Err(ClusterError::WrongState(problem).into()),
                (store, plan) => self.step(&store, &plan).await?,
            }
        };
        let is_ready = async || {
            let (store, plan) = self.read().await?;
            let started = if store.wants_hibernation() { Ok(()) } else { store.ready().map(drop) };
            Ok(record::confirmed(&store, &plan).and(started))
        };
        let limit = self.flags.wait.limit_of_a_step();
        cluster.wait_for(&format!("{id} is ready"), limit, &id.plugin("doctor"), is_ready).await?;
        record::replace(cluster, id, Some(&plan), None).await.map(|_| plan)
    }

    /// Reads the store and the recorded plan. Fails if the restore was cancelled or replaced.
    async fn read(self) -> Result<(StoreObject, Plan), Error> {
        let (id, store) = (self.id, self.cluster.store(&self.id.name).await?);
        let cause = match latest(&store) {
            Some(other) if other.plan.id != self.plan_id && other.is_unfinished() => {
                format!("another restore of {id} has replaced this one")
            }
            Some(own) if own.plan.id == self.plan_id => match own.state {
                State::Cancelled => format!("{}; {id} starts with its present data", own.summary()),
                _ => return Ok((store, own.plan)),
            },
            _ => format!("the annotation of this restore was removed; see `{}`", id.plugin("status")),
        };
        Err(ClusterError::WrongState(cause).into())
    }

    /// Runs one step, and records its result. If it fails before any data was replaced, the store starts again.
    async fn step(self, store: &StoreObject, plan: &Plan) -> Result<(), Error> {
        let Self { cluster, id, .. } = self;
        let ending = match self.wait_until_stopped(plan).await {
            Ok(true) => jobs::run(cluster, id, store, plan).await?,
            Ok(false) => Ending::Outdated,
            Err(error) => Ending::Failed(error.to_string()),
        };
        let mut next = plan.clone();
        match ending {
            Ending::Done if plan.step == Step::Prepare => (next.step, next.has_swapped) = (Step::Swap, true),
            Ending::Done => (next.step, next.undo_ms) = (Step::Start, jobs::archive(store, plan).map(|_| time::now())),
            Ending::Unplaced(shard) => {
                (next.step, *next.founders.entry(shard).or_default()) = (Step::Prepare, plan.founder(shard) + 1)
            }
            Ending::Failed(cause) => next.problem = Some(cause),
            Ending::Outdated => {}
        }
        let cancellation = next.problem.as_ref().filter(|_| plan.can_cancel());
        let is_recorded = record::replace(cluster, id, Some(plan), cancellation.is_none().then_some(&next)).await?;
        let current = record::unfinished(&cluster.store(&id.name).await?);
        if !current.is_some_and(|it| it.id == plan.id && it.step == plan.step && it.problem.is_none()) {
            jobs::delete(cluster, store, plan).await?;
        }
        cancellation.filter(|_| is_recorded).map_or(Ok(()), |cause| {
            let cause = format!("{cause}; nothing was replaced, and {id} starts with its present data");
            Err(ClusterError::WrongState(cause).into())
        })
    }

    /// Waits until the operator has read the plan, and no member of any shard has a pod. Returns false if the recorded
    /// plan has changed instead.
    async fn wait_until_stopped(self, plan: &Plan) -> Result<bool, Error> {
        let Self { cluster, id, .. } = self;
        let poll = async || {
            let store = cluster.store(&id.name).await?;
            if record::unfinished(&store).as_ref() != Some(plan) {
                return Ok(Ok(false));
            }
            if !store.has_reason(ConditionType::Progressing, reasons::RESTORING_IN_PLACE) {
                let state = "the operator has not stopped the store yet (is it running, and as new as this program?)";
                return Ok(Err(state.to_owned()));
            }
            for (_, name) in shards::all(&store) {
                if let Some(pod) = cluster.pods(&names::selector(&name)).await?.first() {
                    let Some(cause) = nodes::silence(cluster, pod).await else {
                        return Ok(Err("the members are stopping".to_owned()));
                    };
                    return Err(ClusterError::WrongState(format!("{} can't stop: {cause}", name_of(pod))).into());
                }
            }
            Ok(record::confirmed(&store, plan).map(|()| true))
        };
        cluster
            .wait_for(&format!("{id} has stopped"), self.flags.wait.limit_of_a_step(), &id.plugin("status"), poll)
            .await
    }
}
