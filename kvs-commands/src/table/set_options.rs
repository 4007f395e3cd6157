//! Parses the options of `SET` and `MSETEX`: the condition on the old value, and the new expiry.

use kvs_engine::Held;

use super::time::Unit;
use crate::args::{Args, Key};
use crate::draft::Draft;
use crate::value::{Failure, Result};

/// What a command demands of a key before it writes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Condition<'a> {
    #[default]
    Always,
    Missing,
    Present,
    Equal(&'a [u8]),
    /// A missing key differs from every value.
    Different(&'a [u8]),
}

impl Condition<'_> {
    /// Reads only as much of the key as the condition needs.
    pub(super) fn holds(self, draft: &mut Draft, key: &Key) -> Result<bool> {
        Ok(match self {
            Self::Always => true,
            Self::Missing => !draft.exists(key)?,
            Self::Present => draft.exists(key)?,
            Self::Equal(value) => draft.open_string(key)?.equals(value)?,
            Self::Different(value) => !draft.open_string(key)?.equals(value)?,
        })
    }
}

#[derive(Default)]
pub(super) struct SetOptions<'a> {
    pub(super) condition: Condition<'a>,
    pub(super) returns_old: bool,
    keeps_expiry: bool,
    expires_at: Option<u64>,
}

impl<'a> SetOptions<'a> {
    /// Reads all remaining arguments. Only `SET` has `GET`, `IFEQ` and `IFNE`.
    pub(super) fn parse(mut args: Args<'a>, now: u64) -> Result<Self> {
        use Condition::{Always, Different, Equal, Missing, Present};
        let is_set = args.command == "set";
        let mut options = Self::default();
        let mut time = None;
        while let Some(option) = args.option() {
            match (&option[..], options.condition) {
                ("nx", Always | Missing) => options.condition = Missing,
                ("xx", Always | Present) => options.condition = Present,
                ("ifeq", Always) if is_set => options.condition = Equal(args.value()?),
                ("ifne", Always) if is_set => options.condition = Different(args.value()?),
                ("get", _) if is_set => options.returns_old = true,
                ("keepttl", _) if time.is_none() => options.keeps_expiry = true,
                _ if options.keeps_expiry => return Err(Failure::syntax()),
                _ => time = Some(time_option(&option, &mut args, time)?),
            }
        }
        options.expires_at = time.map(|(unit, time)| unit.positive_time(time, now, args.command)).transpose()?;
        Ok(options)
    }

    /// Stores a value with the expiry of the options.
    pub(super) fn store(&self, draft: &mut Draft, key: &Key, value: &[u8]) -> Result<()> {
        let expires_at =
            if self.keeps_expiry { draft.peek(key)?.and_then(|old| old.expires_at) } else { self.expires_at };
        draft.put(key, Held::new(value.to_vec(), expires_at))
    }
}

/// Reads an option with a time, such as `EX 10`. It may repeat the `earlier` option, but not change its unit.
pub(super) fn time_option<'a>(
    option: &str,
    args: &mut Args<'a>,
    earlier: Option<(Unit, &[u8])>,
) -> Result<(Unit, &'a [u8])> {
    let unit = Unit::of_option(option).filter(|unit| earlier.is_none_or(|(earlier, _)| earlier == *unit));
    Ok((unit.ok_or_else(Failure::syntax)?, args.value()?))
}
