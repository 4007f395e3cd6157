//! Defines `Work`, an operation or a program on its way to the leader, and runs it on a draft.

use std::borrow::Cow;
use std::io;
use std::sync::Arc;

use kvs_engine::{
    Draft, Effects, Error, Held, KnownSource, Limits, Listed, Operation, Outcome, Program, Result, run_within_limits,
};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::base::keys;
use crate::panics;

/// Reads a program that another member has forwarded: the inverse of [`Program::to_json`].
#[doc(hidden)]
pub type ReadProgram = Arc<dyn Fn(&RawValue) -> std::result::Result<Box<dyn Program>, String> + Send + Sync>;

/// One request of a client.
pub(crate) enum Work {
    Operation(Operation),
    Program(Box<dyn Program>),
}

/// The form of a program among forwarded operations.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Tagged<'a> {
    #[serde(borrow)]
    program: &'a RawValue,
}

impl Work {
    /// Whether the work changes no key and publishes no message, and so can be retried safely.
    pub(crate) fn is_read_only(&self) -> bool {
        match self {
            Self::Operation(operation) => matches!(operation, Operation::Get { .. }),
            Self::Program(program) => program.is_read_only(),
        }
    }

    /// The keys that the work declares. A script declares none.
    pub(crate) fn keys(&self) -> Vec<Cow<'_, [u8]>> {
        match self {
            Self::Operation(operation) => operation.keys().into_iter().map(Cow::Borrowed).collect(),
            Self::Program(program) => program.keys().unwrap_or_default(),
        }
    }

    /// Runs the work on a draft of its own, which reads through `read` and `list`. The reserved keys are out of its reach.
    ///
    /// # Errors
    /// The work is undone: it has met damaged data, has panicked, or has changes that can't be stored.
    pub(crate) fn run(
        &self,
        mut read: impl FnMut(&[u8], bool) -> Result<Option<Held>>,
        list: impl Fn(u8) -> Result<Vec<Vec<u8>>>,
        may_have_collections: bool,
        limits: Limits,
        now: u64,
    ) -> Result<(Result<Outcome>, Effects)> {
        // A program may turn an error into an ordinary reply, so damage is recorded here.
        let mut damage = None;
        let read = |key: &[u8], wants_value| {
            keys::check_key(key)?;
            read(key, wants_value).inspect_err(|error| {
                if matches!(error, Error::Corruption { .. }) {
                    damage = Some(error.clone());
                }
            })
        };
        let list = |database| Ok(list(database)?.into_iter().filter(|key| keys::check_key(key).is_ok()).collect());
        let mut source = Listed::new(KnownSource { read, may_have_collections }, list);
        let mut draft = Draft::new(&mut source, limits, now);
        let result = match self {
            Self::Operation(operation) => draft.apply(operation.clone()),
            Self::Program(program) => panics::catch(|| run_within_limits(&**program, &mut draft))?,
        };
        let effects = draft.finish();
        drop(source);
        let effects = damage.map_or(effects, Err)?;
        effects.changes.iter().try_for_each(|(key, _)| keys::check_key(key))?;
        Ok((result, effects))
    }

    /// Appends the JSON in which a member forwards the work.
    pub(crate) fn encode(&self, to: &mut Vec<u8>) {
        let written = match self {
            Self::Operation(operation) => serde_json::to_writer(to, operation),
            Self::Program(program) => serde_json::to_writer(to, &Tagged { program: &program.to_json() }),
        };
        written.expect("keys, values and numbers can be written as JSON");
    }

    /// Whether `text` is the output of [`encode`](Self::encode) for a program.
    pub(crate) fn is_program(text: &RawValue) -> bool {
        text.get().starts_with(r#"{"program":"#)
    }

    /// The inverse of [`encode`](Self::encode). The inner error is the result of a program that can't be read.
    ///
    /// # Errors
    /// `text` is an unknown kind of operation.
    pub(crate) fn decode(text: &RawValue, read_program: &ReadProgram) -> serde_json::Result<Result<Self>> {
        if !Self::is_program(text) {
            return serde_json::from_str(text.get()).map(|operation| Ok(Self::Operation(operation)));
        }
        let Tagged { program } = serde_json::from_str(text.get())?;
        let unreadable = |cause| Error::io("reading a forwarded command", io::Error::other(cause));
        Ok(panics::catch(|| read_program(program)).and_then(|read| read.map(Self::Program).map_err(unreadable)))
    }
}
