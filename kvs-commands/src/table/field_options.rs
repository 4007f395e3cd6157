//! Parses the arguments of the commands that name their fields after `FIELDS`, with the errors of Redis.

use kvs_engine::Expiry;

use super::time::Unit;
use crate::args::{Args, lower, quoted};
use crate::value::{Failure, Result};

/// The error for a missing `FIELDS`, and for a wrong option in its place.
pub(super) fn misplaced_fields() -> Failure {
    Failure::invalid("Mandatory argument FIELDS is missing or not at the right position")
}

/// Reads `FIELDS count field [field ...]` at the end of a command. `not_positive` is the error for a wrong count.
pub(super) fn last_fields<'a>(mut args: Args<'a>, not_positive: &str) -> Result<&'a [&'a [u8]]> {
    if args.option().as_deref() != Some("fields") {
        return Err(misplaced_fields());
    }
    if args.at_least(1, not_positive)? != args.rest().len() as u64 {
        return Err(Failure::invalid("The `numfields` parameter must match the number of arguments"));
    }
    Ok(args.rest())
}

/// The arguments of `HSETEX` and `HGETEX`, which may come in any order.
#[derive(Default)]
pub(super) struct FieldOptions<'a> {
    /// The fields. In `HSETEX`, a value follows each.
    pub(super) words: &'a [&'a [u8]],
    pub(super) expiry: Option<Expiry>,
    /// `XX` or `NX`.
    pub(super) key_must_exist: Option<bool>,
    /// `FXX` or `FNX`.
    pub(super) fields_must_exist: Option<bool>,
}

impl<'a> FieldOptions<'a> {
    pub(super) fn parse(mut args: Args<'a>, now: u64) -> Result<Self> {
        let is_set = args.command == "hsetex";
        let expiries = if is_set { "EX, PX, EXAT, PXAT or KEEPTTL" } else { "EX, PX, EXAT, PXAT or PERSIST" };
        let mut options = Self::default();
        while let Some(word) = args.next() {
            let option = lower(word);
            match &option[..] {
                "fields" if options.words.is_empty() => options.words = counted(&mut args, if is_set { 2 } else { 1 })?,
                "fields" => return Err(Failure::invalid("FIELDS keyword specified multiple times")),
                "nx" | "xx" if is_set => choose(&mut options.key_must_exist, option == "xx", "NX or XX")?,
                "fnx" | "fxx" if is_set => choose(&mut options.fields_must_exist, option == "fxx", "FXX or FNX")?,
                "keepttl" if is_set => choose(&mut options.expiry, Expiry::Keep, expiries)?,
                "persist" if !is_set => choose(&mut options.expiry, Expiry::Never, expiries)?,
                _ if let Some(unit) = Unit::of_option(&option) => {
                    let time = args.next().ok_or_else(|| Failure::invalid("missing expire time"))?;
                    choose(&mut options.expiry, Expiry::At(unit.field_time(time, now, args.command)?), expiries)?;
                }
                _ => return Err(Failure::invalid(format_args!("unknown argument: {}", quoted(word)))),
            }
        }
        if options.words.is_empty() { Err(Failure::invalid("missing FIELDS argument")) } else { Ok(options) }
    }
}

/// Reads the number after `FIELDS`, and `width` words for each field.
fn counted<'a>(args: &mut Args<'a>, width: u64) -> Result<&'a [&'a [u8]]> {
    if args.rest().len() < 2 {
        return Err(Failure::wrong_count(args.command));
    }
    let count = args.at_least(1, "invalid number of fields")?;
    let words = usize::try_from(count * width).ok().and_then(|length| args.rest().get(..length));
    let words = words.ok_or_else(|| Failure::invalid("wrong number of arguments"))?;
    args.nth(words.len() - 1);
    Ok(words)
}

/// Records one of several options that exclude each other.
fn choose<T>(choice: &mut Option<T>, value: T, names: &str) -> Result<()> {
    match choice.replace(value) {
        None => Ok(()),
        Some(_) => Err(Failure::invalid(format_args!("Only one of {names} arguments can be specified"))),
    }
}
