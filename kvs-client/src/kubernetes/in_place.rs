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
//! starts again with its present data.

mod jobs;
mod plan;

use std::io::{self, IsTerminal as _, Write as _};

use kvs_objects::archive::time::{self, Zone};
use serde_json::{Value, json};

use super::target::Target;
use super::{shards, source};
use crate::arguments::RestoreFlags;
use crate::cluster::{ClusterError, StoreName};
use crate::connection::api_server::{Cluster, Condition, STORE, selector};
use crate::error::Error;
use crate::escape;
use crate::output::{self, Output, print_info};

use jobs::Ending;
pub(super) use plan::is_unfinished;
use plan::{ANNOTATION, Plan, Step};

/// The exit code if the user has not agreed to the plan.
const NOT_CONFIRMED: u8 = 8;

/// Prints the plan and, if the user agrees, carries it out.
pub(super) async fn run(cluster: &Cluster, id: &StoreName, flags: &RestoreFlags, output: Output) -> Result<(), Error> {
    let store = cluster.get(STORE, &id.name).await?;
    shards::require_whole(&store, id)?;
    let (plan, lines) = Plan::find(cluster, id, &store, flags).await?;
    let object = |plan: &Plan, is_done: bool| json!({"store": id.to_string(), "plan": plan, "done": is_done});
    if output != Output::Json {
        output::write(&[escape::join(&lines).as_bytes(), b"\n"])?;
    }
    if !flags.yes && (output == Output::Json || !agrees()) {
        output.report("nothing was changed; --yes runs the plan without asking", &object(&plan, false))?;
        return Err(Error::Reported(NOT_CONFIRMED));
    }
    let earlier = Plan::of(&store);
    if earlier.as_ref() != Some(&plan) {
        source::last_writes(cluster, &store).await;
        if let Some(earlier) = &earlier {
            jobs::delete(cluster, &store, earlier).await?;
        }
    }
    let mut restore = Restore { cluster, id, store, flags, recorded: earlier };
    let plan = restore.run(plan).await.inspect_err(|_| {
        if restore.recorded.is_some() {
            print_info(&format!("the restore is not finished; `{} --in-place` continues it", id.plugin("restore")));
        }
    })?;
    let state = if restore.is_hibernated() { "is still hibernated, and has" } else { "is ready with" };
    let undo =
        plan.undo_ms.map(|at| format!("; to undo this, restore with --until latest@{}", Zone::local().exact(at)));
    let text = format!("{id} {state} {}{}", plan.description, undo.unwrap_or_default());
    output.report(&escape::line(&text), &object(&plan, true))
}

/// Asks the user, if there is one.
fn agrees() -> bool {
    let mut answer = String::new();
    io::stdin().is_terminal()
        && write!(io::stderr(), "Replace the data? [y/N] ").and_then(|()| io::stdin().read_line(&mut answer)).is_ok()
        && matches!(&answer.trim().to_ascii_lowercase()[..], "y" | "yes")
}

struct Restore<'a> {
    cluster: &'a Cluster,
    id: &'a StoreName,
    store: Value,
    flags: &'a RestoreFlags,
    /// The plan in the annotation.
    recorded: Option<Plan>,
}

impl Restore<'_> {
    /// Returns the finished plan.
    async fn run(&mut self, mut plan: Plan) -> Result<Plan, Error> {
        self.record(Some(&plan)).await?;
        while plan.step != Step::Start {
            let ending = match self.wait_until_stopped().await {
                Ok(()) => jobs::run(self.cluster, self.id, &self.store, &plan).await?,
                Err(error) => Ending::Failed(error.to_string()),
            };
            let mut next = plan.clone();
            match ending {
                Ending::Done if plan.step == Step::Prepare => next.step = Step::Swap,
                Ending::Done => {
                    (next.step, next.undo_ms) = (Step::Start, Target::of_archive(&self.store).map(|_| time::now()))
                }
                Ending::Unplaced(shard) => *next.founders.entry(shard).or_default() += 1,
                Ending::Failed(cause) => return self.give_up(&plan, cause).await,
            }
            self.record(Some(&next)).await?;
            if next.step != plan.step {
                jobs::delete(self.cluster, &self.store, &plan).await?;
            }
            plan = next;
        }
        if !self.is_hibernated() {
            let (cluster, id) = (self.cluster, self.id);
            let is_ready = async || Ok(Condition::ready(&cluster.get(STORE, &id.name).await?));
            cluster
                .wait_for(&format!("{id} is ready"), self.flags.wait.limit_of_a_step(), &id.plugin("doctor"), is_ready)
                .await?;
        }
        self.record(None).await.map(|()| plan)
    }

    /// Ends a step that has failed. If no data was replaced yet, the store starts again.
    async fn give_up(&mut self, plan: &Plan, mut cause: String) -> Result<Plan, Error> {
        jobs::delete(self.cluster, &self.store, plan).await?;
        if plan.step == Step::Prepare {
            self.record(None).await?;
            cause = format!("{cause}; nothing was replaced, and {} starts with its present data", self.id);
        }
        Err(ClusterError::WrongState(cause).into())
    }

    fn is_hibernated(&self) -> bool {
        self.store["spec"]["desiredState"] == "Hibernated"
    }

    /// Replaces the annotation, unless another run has changed it.
    async fn record(&mut self, plan: Option<&Plan>) -> Result<(), Error> {
        self.store = self.cluster.get(STORE, &self.id.name).await?;
        if Plan::of(&self.store) != self.recorded {
            return Err(ClusterError::WrongState(format!(
                "the annotation {ANNOTATION} of {} has changed meanwhile",
                self.id
            ))
            .into());
        }
        let value = plan.map(|plan| json!(plan).to_string());
        self.cluster.patch_store(&self.id.name, &json!({"metadata": {"annotations": {ANNOTATION: value}}})).await?;
        self.recorded = plan.cloned();
        Ok(())
    }

    /// Waits until the operator has seen the annotation, and no member of any shard has a pod.
    async fn wait_until_stopped(&self) -> Result<(), Error> {
        let Self { cluster, id, .. } = *self;
        let poll = async || {
            let store = cluster.get(STORE, &id.name).await?;
            if Condition::find(&store, "Progressing").is_none_or(|found| found.reason != "RestoringInPlace") {
                return Ok(Err(
                    "the operator has not stopped the store yet (is it running, and as new as this program?)"
                        .to_owned(),
                ));
            }
            for (_, name) in shards::all(&store) {
                if !cluster.pods(&selector(&Value::Null, &name)).await?.is_empty() {
                    return Ok(Err("the members are stopping".to_owned()));
                }
            }
            Ok(Ok(()))
        };
        cluster
            .wait_for(&format!("{id} has stopped"), self.flags.wait.limit_of_a_step(), &id.plugin("status"), poll)
            .await
    }
}
