//! Turns the most frequent commands into verbs. A verb skips the table and the batch, which would cost a tenth of the
//! time of a GET, and a quarter of the time of a SET with an expiry.
//!
//! Invariant: a verb gets the same reply as its row. A command with an unusual or invalid argument is left to the table.

use kvs_engine::database::stored_key;
use kvs_protocol::resp::Words;
use kvs_protocol::{Action, Expected, Expiry, Update, Verb};

use crate::args::{check_name, integer};

/// The verb for GET, INCR, or SET without options. With `has_own_clock`, also for SETEX, and for SET with EX or PX.
#[inline]
pub(super) fn verb_of(mut words: Words, database: u8, has_own_clock: bool) -> Option<Verb> {
    let (count, name, key) = (words.left(), words.next()?, words.next()?);
    let is = |wanted: &[u8], wanted_count| count == wanted_count && name.eq_ignore_ascii_case(wanted);
    let key = || check_name(key).ok().map(|()| stored_key(database, key).into_owned());
    let action = if is(b"get", 2) {
        return Some(Verb::Get { key: key()? });
    } else if is(b"set", 3) {
        return Some(Verb::Set { key: key()?, value: words.next()?.to_vec() });
    } else if is(b"incr", 2) {
        Action::Add { by: 1 }
    } else if has_own_clock && is(b"set", 5) {
        set_for(words.next()?, words.next()?, words.next()?)?
    } else if has_own_clock && is(b"setex", 4) {
        let seconds = words.next()?;
        set_for(words.next()?, b"ex", seconds)?
    } else {
        return None;
    };
    Some(Verb::Update(Box::new(Update { key: key()?, condition: Expected::Anything, action })))
}

/// Stores a value for a time whose unit is `ex` or `px`.
fn set_for(value: &[u8], unit: &[u8], time: &[u8]) -> Option<Action> {
    let unit_ms = match unit {
        [b'e' | b'E', b'x' | b'X'] => 1000,
        [b'p' | b'P', b'x' | b'X'] => 1,
        _ => return None,
    };
    // Such a time can't overflow.
    let time = u32::try_from(integer(time).ok()?).ok().filter(|time| *time > 0)?;
    Some(Action::Set { value: value.to_vec(), expiry: Expiry::After(u64::from(time) * unit_ms) })
}
