//! Defines the record of a restore in place. `kubectl kvs` writes its [`Plan`] into an annotation of the KvsStore. The
//! operator copies the plan into the status, which survives a replacement of the object, and adds its [`State`].
//!
//! Invariants: a finished restore stays finished. Once a volume may have been changed, the removal of the annotation
//! does not start the store.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use strum::{Display, EnumString};

/// The annotation that holds the plan, as JSON.
pub const ANNOTATION: &str = "kvs.aryavarth.io/restore-in-place";
/// The container of the Jobs. Their label `app.kubernetes.io/name` is this name with the prefix `kvs-`.
pub const CONTAINER: &str = "restore";

/// A step of a restore.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Step {
    /// One member of each shard gets the data, beside its present data.
    #[default]
    Prepare,
    /// That data is put in place, and the data of the other members is set aside.
    Swap,
    /// The members start.
    Start,
}

/// What a restore does, and how far it has come.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Plan {
    /// A part of the names of the Jobs.
    pub id: String,
    /// The step that is in progress.
    pub step: Step,
    /// The flags that have named the data, as they were typed.
    pub asked: String,
    /// The data, for messages.
    pub description: String,
    /// The directory of the backup or of the archive, as in `spec.bootstrap`.
    pub target: Value,
    /// The further flags of `kvs-server restore`.
    pub flags: Vec<String>,
    /// The number of shards that have a part in the data. They must run, even if the spec has fewer.
    pub shards: u32,
    /// The image of the Jobs.
    pub image: Value,
    /// The member of each shard that gets the data, unless it is member 0. The others copy from it.
    pub founders: BTreeMap<u32, u32>,
    /// For a store with an archive: a time after its former data, and before the restored data.
    pub undo_ms: Option<u64>,
    /// Whether the store had no usable archive before the restore.
    pub lacks_archive: bool,
    /// Whether a swap has begun. Another member may have to prepare the data afterwards.
    pub has_swapped: bool,
    /// The node of each member before the restore.
    pub nodes: BTreeMap<String, String>,
    /// Why the last command has given up, with advice.
    pub problem: Option<String>,
}

/// The state of a restore.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Display, EnumString)]
pub enum State {
    /// The restore is in progress, or was interrupted.
    Unfinished,
    /// The restore is unfinished, and only the status has its plan.
    AnnotationLost,
    /// The store has the restored data.
    Finished,
    /// The annotation was removed before any data was replaced.
    Cancelled,
}

/// The latest restore of a store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Restore {
    /// Its plan.
    pub plan: Plan,
    /// Its state.
    pub state: State,
}

impl Plan {
    /// Reads the value of the annotation.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        serde_json::from_str(text).ok().filter(|plan: &Self| plan.shards > 0)
    }

    /// The number of the member of a shard that gets the data.
    #[must_use]
    pub fn founder(&self, shard: u32) -> u32 {
        self.founders.get(&shard).copied().unwrap_or(0)
    }

    /// Whether all members still have their former data.
    #[must_use]
    pub fn can_cancel(&self) -> bool {
        self.step == Step::Prepare && !self.has_swapped
    }

    /// Advice for a member whose volume no Job can reach.
    #[must_use]
    pub fn way_out(&self, member: &str, namespace: &str, has_other_members: bool) -> String {
        let node = self.nodes.get(member).map_or_else(|| "its node".to_owned(), |node| format!("node {node}"));
        let otherwise = match has_other_members {
            true => format!("give up that volume with kubectl delete pvc data-{member} --namespace {namespace}"),
            false => "restore into a new store".to_owned(),
        };
        format!("make {node} available again, or {otherwise}")
    }
}

impl Restore {
    /// Combines the annotation with the plan and the state in the status. `is_hibernated` is what the spec asks for.
    #[must_use]
    pub fn of(annotation: Option<&str>, status: Option<(&str, &str)>, is_hibernated: bool) -> Option<Self> {
        let noted =
            status.and_then(|(plan, state)| Some(Self { plan: Plan::parse(plan)?, state: state.parse().ok()? }));
        if let Some(plan) = annotation.and_then(Plan::parse) {
            let finished = noted.filter(|noted| noted.state == State::Finished && noted.plan.id == plan.id);
            return finished.or(Some(Self { plan, state: State::Unfinished }));
        }
        let Self { plan, state } = noted?;
        let state = match plan.step {
            _ if state != State::Unfinished => state,
            _ if plan.can_cancel() => State::Cancelled,
            Step::Start => State::Finished,
            // For a hibernated store, kubectl kvs 0.5.0 does not wait until the operator has read the last step.
            Step::Swap if is_hibernated && !plan.has_swapped => State::Finished,
            Step::Prepare | Step::Swap => State::AnnotationLost,
        };
        Some(Self { plan, state })
    }

    /// Whether a command can continue the restore.
    #[must_use]
    pub fn is_unfinished(&self) -> bool {
        matches!(self.state, State::Unfinished | State::AnnotationLost)
    }

    /// Whether the members must not run.
    #[must_use]
    pub fn stops_store(&self) -> bool {
        self.is_unfinished() && self.plan.step != Step::Start
    }

    /// Describes the restore and its state in one sentence.
    #[must_use]
    pub fn summary(&self) -> String {
        let state = match self.state {
            State::Unfinished => "is not finished",
            State::AnnotationLost => "has lost its annotation while the data was being replaced",
            State::Finished => "is finished",
            State::Cancelled => "has failed or lost its annotation before any data was replaced",
        };
        format!("the restore in place with {} {state}", self.plan.description)
    }
}
