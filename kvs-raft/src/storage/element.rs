//! Defines `Element`, one element of the `operations` of a log entry, and converts a change to it.
//!
//! Invariant: the changes of strings in database 0 are written as the operations `set`, `update` and `remove`, which
//! members of every level apply. Entries of older leaders have any kind of operation.

use kvs_engine::head::has_groups;
use kvs_engine::{Action, Expected, Expiry, Held, Kind, Operation, Step, text};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::base::level::Feature;

#[derive(Debug, PartialEq, Serialize)]
#[serde(untagged)]
pub(crate) enum Element {
    Operation(Operation),
    Effect(Effect),
}

/// An element that is not an [`Operation`]. It stops a member that lacks its [`Feature`].
#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase", deny_unknown_fields)]
pub(crate) enum Effect {
    Put {
        #[serde(with = "text")]
        key: Vec<u8>,
        /// `None` for a string.
        #[serde(rename = "type", skip_serializing_if = "Option::is_none")]
        kind: Option<Kind>,
        #[serde(with = "text")]
        value: Vec<u8>,
        #[serde(skip_serializing_if = "Option::is_none")]
        expires_at: Option<u64>,
    },
}

impl Element {
    /// The element that stores `held` under a key, or removes the key.
    pub(crate) fn of(key: Vec<u8>, held: Option<Held>) -> Self {
        let Some(Held { value, expires_at, kind, .. }) = held else {
            return Self::Operation(Operation::Remove { key });
        };
        if Feature::of(&key, kind).is_some() {
            let kind = Some(kind).filter(|kind| *kind != Kind::String);
            return Self::Effect(Effect::Put { key, kind, value, expires_at });
        }
        let Some(at) = expires_at else { return Self::Operation(Operation::Set { key, value }) };
        let action = Action::Set { value, expiry: Expiry::At(at) };
        Self::Operation(Operation::Update { key, condition: Expected::Anything, action })
    }

    /// The inverse of [`of`](Self::of), without the value of a collection. `None` for other operations.
    pub(crate) fn to_change(&self) -> Option<(&[u8], Option<Held>)> {
        let (key, kind, value, expires_at) = match self {
            Self::Operation(Operation::Remove { key }) => return Some((key, None)),
            Self::Operation(Operation::Set { key, value }) => (key, None, value, None),
            Self::Operation(Operation::Update {
                key,
                condition: Expected::Anything,
                action: Action::Set { value, expiry: Expiry::At(at) },
            }) => (key, None, value, Some(*at)),
            Self::Effect(Effect::Put { key, kind, value, expires_at }) => (key, *kind, value, *expires_at),
            Self::Operation(_) => return None,
        };
        let value = if kind.is_none() { value.clone() } else { Vec::new() };
        Some((key, Some(Held::of_kind(kind.unwrap_or_default(), value, expires_at))))
    }

    pub(crate) fn decode(text: &RawValue) -> serde_json::Result<Self> {
        let effect = serde_json::from_str(text.get()).map(Self::Effect);
        effect.or_else(|_| serde_json::from_str(text.get()).map(Self::Operation))
    }

    /// The level that a member needs for the element; `None` if every member can apply it.
    pub(crate) fn level(&self) -> Option<u32> {
        let Self::Effect(Effect::Put { key, kind, value, .. }) = self else { return None };
        if *kind == Some(Kind::Stream) && has_groups(value) {
            return Some(Feature::Groups.level());
        }
        Feature::of(key, kind.unwrap_or_default()).map(Feature::level)
    }

    pub(crate) fn into_step(self) -> Step {
        match self {
            Self::Operation(operation) => Step::Operation(operation),
            Self::Effect(Effect::Put { key, kind, value, expires_at }) => {
                Step::Put(key, Held::of_kind(kind.unwrap_or_default(), value, expires_at))
            }
        }
    }
}
