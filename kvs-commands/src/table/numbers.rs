//! Implements the commands that add to a string that holds a number.

use kvs_engine::{Action, Held};

use crate::args::{Args, ONE_KEY, float};
use crate::draft::Draft;
use crate::label::Label;
use crate::row::{Row, WRITE, row};
use crate::value::{Failure, Result, Value};

#[rustfmt::skip]
pub(super) const ROWS: &[Row] = &[
    row("incr key", 2, WRITE, ONE_KEY, |draft, args| step(draft, args, 1), "Adds one to a number.")
        .event(b'$', "incrby").label(Label::Add),
    row("decr key", 2, WRITE, ONE_KEY, |draft, args| step(draft, args, -1), "Subtracts one.")
        .event(b'$', "incrby").label(Label::Add),
    row("incrby key number", 3, WRITE, ONE_KEY, incrby, "Adds to a whole number.")
        .event(b'$', "incrby").label(Label::Add),
    row("decrby key number", 3, WRITE, ONE_KEY, decrby, "Subtracts from a whole number.")
        .event(b'$', "incrby").label(Label::Add),
    row("incrbyfloat key number", 3, WRITE, ONE_KEY, incrbyfloat, "Adds to a decimal number.")
        .event(b'$', "incrbyfloat").label(Label::Add),
];

/// `INCR key` and `DECR key`.
fn step(draft: &mut Draft, mut args: Args, by: i64) -> Result<Value> {
    draft.update(&args.key(), Action::Add { by })
}

/// `INCRBY key number`.
fn incrby(draft: &mut Draft, mut args: Args) -> Result<Value> {
    draft.update(&args.key(), Action::Add { by: args.integer()? })
}

/// `DECRBY key number`.
fn decrby(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let (key, by) = (args.key(), args.integer()?.checked_neg());
    draft.update(&key, Action::Add { by: by.ok_or_else(|| Failure::invalid("decrement would overflow"))? })
}

/// `INCRBYFLOAT key number`.
fn incrbyfloat(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let key = args.key();
    let held = draft.string(&key)?.unwrap_or_else(|| Held::new(b"0".to_vec(), None));
    let sum = add_decimals(&held.value, args.word())?;
    draft.put(&key, Held::new(sum.clone(), held.expires_at)).map(|()| Value::Bytes(sum))
}

/// Adds two numbers exactly, with 17 digits after the decimal point. Numbers beyond 10^20 are added as doubles.
pub(super) fn add_decimals(first: &[u8], second: &[u8]) -> Result<Vec<u8>> {
    let rounded = float(first)? + float(second)?;
    if !rounded.is_finite() {
        return Err(Failure::invalid("increment would produce NaN or Infinity"));
    }
    let exact = kvs_engine::decimal_sum(&String::from_utf8_lossy(first), &String::from_utf8_lossy(second));
    Ok(exact.unwrap_or_else(|| rounded.to_string()).into_bytes())
}
