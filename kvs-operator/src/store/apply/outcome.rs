//! Defines `Outcome`, which lists the changes, name conflicts and errors of an apply. The status modules turn it into
//! conditions and events.

use std::fmt;

use crate::error::Error;
use crate::store::build::ManagedKind;
use crate::store::volumes::VolumeExpansion;

/// The result of an apply. For a paused store, it contains the changes that would be made.
#[derive(Debug, Default)]
pub struct Outcome {
    /// The changes.
    pub changes: Vec<Change>,
    /// Objects that have the name of a managed resource but do not belong to the store.
    pub conflicts: Vec<NameConflict>,
    /// The error that stopped the apply. If the apply ran to the end, this is the first rejection by the API server, if
    /// any.
    pub failure: Option<Error>,
    /// The reason why a volume can't be expanded.
    pub growth_failure: Option<Error>,
    /// The first error of a dry run that would have detected manual edits of an object.
    pub check_failure: Option<Error>,
}

impl Outcome {
    /// Whether objects of a deleted store with the same name still exist.
    #[must_use]
    pub(crate) fn waits_for_former_store(&self) -> bool {
        self.conflicts.iter().any(|conflict| conflict.owner == Owner::FormerStore)
    }

    /// Whether a name conflict prevents the store from working.
    pub(crate) fn is_blocked(&self) -> bool {
        self.conflicts.iter().any(NameConflict::blocks)
    }

    /// Records the error of a write, unless another failure is recorded.
    pub(crate) fn keep_first_failure(&mut self, result: Result<(), Error>) {
        if let Err(error) = result {
            self.failure.get_or_insert(error);
        }
    }
}

/// A change of an object.
#[derive(Debug, Clone, PartialEq)]
pub enum Change {
    /// A change of a managed resource.
    Object {
        /// Its kind.
        kind: ManagedKind,
        /// Its name.
        name: String,
        /// The kind of change.
        how: How,
    },
    /// A change of a PVC.
    Expansion(VolumeExpansion),
    /// The pod with this name was deleted, so that Kubernetes recreates it with the new template.
    Restart(String),
}

/// The kind of change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum How {
    /// The object did not exist.
    Created,
    /// The object was updated, because its manifest changed.
    Updated,
    /// The operator reverted a change that another program or user had made.
    Restored,
    /// The object was deleted, because the store no longer needs it.
    Removed,
}

impl fmt::Display for Change {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Object { kind, name, .. } => write!(formatter, "{kind} {name}"),
            Self::Expansion(expansion) => write!(formatter, "PersistentVolumeClaim {}", expansion.claim),
            Self::Restart(pod) => write!(formatter, "Pod {pod}"),
        }
    }
}

/// An object that has the name of a managed resource but does not belong to the store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NameConflict {
    /// Its kind.
    pub kind: ManagedKind,
    /// Its name.
    pub name: String,
    /// The owner of the object.
    pub owner: Owner,
}

/// The owner of an object that does not belong to the store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Owner {
    /// A deleted store of the same name. Kubernetes will delete the object soon.
    FormerStore,
    /// Another program or user.
    Other,
}

impl NameConflict {
    /// Whether this conflict prevents the store from working.
    #[must_use]
    pub fn blocks(&self) -> bool {
        self.owner == Owner::FormerStore || !self.kind.is_optional()
    }
}
