//! Defines `Seal`, which decides whether a restore may replace the data of a store that was handed over.
//!
//! Invariant: such a restore and the standby never both succeed, because each first writes the timeline's `OUTCOME`.

use kvs_objects::Location;
use kvs_objects::archive::{Catalogue, Directory, Outcome};
use kvs_protocol::archive::Page;
use kvs_protocol::hand_over::Successor;

use super::small_file::failed;
use crate::error::ServerError;

/// The hand-over of a stopped member's group.
pub(crate) struct Seal {
    to: Successor,
    /// `None` if the archive is unknown, unreadable, or lacks the group.
    timeline: Option<Directory>,
    /// Whether another timeline continues the data.
    has_heir: bool,
}

impl Seal {
    /// The seal in a member's data.
    pub(super) fn of_member(head: &Page) -> Option<Self> {
        head.seal.map(|seal| Self { to: seal.to, timeline: None, has_heir: false })
    }

    /// Also finds a forced hand-over that has not reached the member.
    pub(super) fn in_archive(head: &Page, target: &Location, catalogue: &Catalogue) -> Option<Self> {
        let Some(timeline) = catalogue.history(0).of_log(head) else { return Self::of_member(head) };
        let end = timeline.hand_over().or(head.seal)?;
        let mut parents = catalogue.timelines.values().filter_map(|other| other.begin.as_ref()?.parent);
        let has_heir = parents.any(|parent| parent == (timeline.id, end.index));
        Some(Self { to: end.to, timeline: Some(Directory::new(target, timeline.id)), has_heir })
    }

    /// Fails unless the hand-over can be cancelled. Writes nothing.
    pub(crate) fn check(&self) -> Result<&Directory, ServerError> {
        let unknown =
            "its archive can't be read, or does not show whether that standby serves; restore from that archive";
        let timeline = self.timeline.as_ref().ok_or_else(|| self.refusal(unknown))?;
        let outcome = timeline.read_outcome().map_err(failed("cannot read", &timeline.outcome().shown()))?;
        self.refuse_taken(outcome.or(self.has_heir.then_some(Outcome::Taken))).map(|()| timeline)
    }

    /// Keeps the standby from taking over, or fails if it has.
    pub(crate) fn cancel(&self) -> Result<(), ServerError> {
        let timeline = self.check()?;
        let outcome =
            timeline.decide(Outcome::Cancelled).map_err(failed("cannot write", &timeline.outcome().shown()))?;
        self.refuse_taken(Some(outcome))
    }

    fn refuse_taken(&self, outcome: Option<Outcome>) -> Result<(), ServerError> {
        let taken = "that standby has taken over, so both would accept writes; to move back, delete this store with its \
                     data, and create it as a standby";
        if outcome == Some(Outcome::Taken) { Err(self.refusal(taken)) } else { Ok(()) }
    }

    fn refusal(&self, cause: &str) -> ServerError {
        ServerError::Configuration(format!("this store was handed over to {}, and {cause}", self.to))
    }
}
