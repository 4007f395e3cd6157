//! Defines `Proposal`, the payload of a log entry, and converts the effects of a round to it.
//!
//! Invariant: the effects in database 0 are written as the operations `set`, `update` and `remove`, which members of
//! every level apply. Members below [`PUT_LEVEL`] stop at a `put`. Entries of older leaders have any kind of operation.

use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::sync::{Arc, Mutex};

use kvs_engine::{Action, Expected, Expiry, Held, Operation, text};
use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};

use crate::keys::POSITION_KEY;
use crate::level::{PUT_LEVEL, needs_put};
use crate::lock::Lock as _;

/// The new value of each key that a round has changed; `None` removes the key.
pub(crate) type Changes = BTreeMap<Vec<u8>, Option<Held>>;

/// The JSON text of a [`Batch`]. The leader encodes the batch once, and all members store that text in their logs.
#[derive(Clone, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Proposal {
    text: Arc<RawValue>,
    /// The decoded text, until the entry is applied.
    #[serde(skip)]
    decoded: Arc<Mutex<Option<Batch<Operation>>>>,
}

/// Operations that are applied together.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct Batch<O> {
    /// The leader's time in milliseconds since 1970. All members use this time for expiry.
    pub(crate) at: u64,
    /// The maximum value size in the leader's configuration, in bytes.
    pub(crate) max_value_bytes: usize,
    pub(crate) operations: Vec<O>,
    /// The level that a member needs for the entry; `None` if every member can apply it.
    #[serde(skip)]
    pub(crate) level: Option<u32>,
}

/// An element of `operations` that is not an [`Operation`].
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase", deny_unknown_fields)]
enum Effect {
    Put {
        #[serde(with = "text")]
        key: Vec<u8>,
        #[serde(with = "text")]
        value: Vec<u8>,
        #[serde(skip_serializing_if = "Option::is_none")]
        expires_at: Option<u64>,
    },
}

/// An element of `operations`, as the leader writes it.
#[derive(Serialize)]
#[serde(untagged)]
enum Element {
    Operation(Operation),
    Effect(Effect),
}

impl Element {
    fn of(key: Vec<u8>, held: Option<Held>) -> Self {
        match held {
            None => Self::Operation(Operation::Remove { key }),
            Some(Held { value, expires_at, .. }) if needs_put(&key) => {
                Self::Effect(Effect::Put { key, value, expires_at })
            }
            Some(Held { value, expires_at, .. }) => Self::Operation(set(key, value, expires_at)),
        }
    }

    fn decode(text: &RawValue) -> serde_json::Result<Self> {
        let effect = serde_json::from_str(text.get()).map(Self::Effect);
        effect.or_else(|_| serde_json::from_str(text.get()).map(Self::Operation))
    }

    fn into_operation(self) -> Operation {
        match self {
            Self::Operation(operation) => operation,
            Self::Effect(Effect::Put { key, value, expires_at }) => set(key, value, expires_at),
        }
    }
}

fn set(key: Vec<u8>, value: Vec<u8>, expires_at: Option<u64>) -> Operation {
    let Some(at) = expires_at else { return Operation::Set { key, value } };
    Operation::Update { key, condition: Expected::Anything, action: Action::Set { value, expiry: Expiry::At(at) } }
}

impl From<Batch<Element>> for Batch<Operation> {
    fn from(Batch { at, max_value_bytes, operations, .. }: Batch<Element>) -> Self {
        let level = operations.iter().any(|element| matches!(element, Element::Effect(_))).then_some(PUT_LEVEL);
        Self { at, max_value_bytes, operations: operations.into_iter().map(Element::into_operation).collect(), level }
    }
}

impl Proposal {
    /// The entry for a round. If `reads_position` is set, its first operation reads [`POSITION_KEY`].
    pub(crate) fn new(at: u64, max_value_bytes: usize, reads_position: bool, changes: &Changes) -> Self {
        let read = reads_position.then(|| Element::Operation(Operation::Get { key: POSITION_KEY.to_vec() }));
        let effects = changes.iter().map(|(key, held)| Element::of(key.clone(), held.clone()));
        let batch = Batch { at, max_value_bytes, operations: read.into_iter().chain(effects).collect(), level: None };
        let text = to_raw_value(&batch).expect("keys, values and numbers can be written as JSON").into();
        Self { text, decoded: Arc::new(Mutex::new(Some(batch.into()))) }
    }

    /// # Errors
    /// `InvalidData` if the entry can't be decoded, for example because a newer server version wrote it.
    pub(crate) fn batch(&self) -> io::Result<Batch<Operation>> {
        let decoded = self.decoded.locked().take();
        Ok(decoded.map_or_else(|| self.decode(), Ok)?)
    }

    fn decode(&self) -> serde_json::Result<Batch<Operation>> {
        // Most entries have only operations, and need only one pass.
        serde_json::from_str(self.text.get()).or_else(|_| {
            let Batch::<&RawValue> { at, max_value_bytes, operations, level } = serde_json::from_str(self.text.get())?;
            let operations = operations.into_iter().map(Element::decode).collect::<serde_json::Result<Vec<_>>>()?;
            Ok(Batch { at, max_value_bytes, operations, level }.into())
        })
    }

    /// Decodes the batch in advance.
    ///
    /// # Errors
    /// As [`batch`](Self::batch).
    pub(crate) fn check(&self) -> io::Result<()> {
        self.batch().map(|batch| *self.decoded.locked() = Some(batch))
    }

    pub(crate) fn bytes(&self) -> usize {
        self.text.get().len()
    }
}

impl fmt::Display for Proposal {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} bytes", self.bytes())
    }
}

impl fmt::Debug for Proposal {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, formatter)
    }
}
