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

/// Removes a complete GET from the start of `input`, and returns its key in database 0. Leaves empty, long and reserved
/// keys, like all other input, to the general decoder.
#[inline]
pub(super) fn split_off_get<'a>(input: &mut &'a [u8]) -> Option<&'a [u8]> {
    let [b'G' | b'g', b'E' | b'e', b'T' | b't', b'\r', b'\n', b'$', rest @ ..] = input.strip_prefix(b"*2\r\n$3\r\n")?
    else {
        return None;
    };
    let (digits, rest) = rest.split_at(rest.iter().take(3).take_while(|byte| byte.is_ascii_digit()).count());
    let [b'1'..=b'9', ..] = digits else { return None };
    let length = digits.iter().fold(0, |length, digit| length * 10 + usize::from(digit - b'0'));
    let (key, rest) = rest.strip_prefix(b"\r\n")?.split_at_checked(length)?;
    check_name(key).ok()?;
    *input = rest.strip_prefix(b"\r\n")?;
    Some(key)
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

#[cfg(test)]
mod tests {
    use kvs_protocol::resp::Splitter;

    use super::*;

    #[test]
    fn a_get_is_split_off_only_if_the_general_decoder_reads_the_same() {
        let get = b"*2\r\n$3\r\nGET\r\n$10\r\n.kvs/1/k\r\n\r\n*";
        assert_eq!(split_off_get(&mut &get[..]), Some(&b".kvs/1/k\r\n"[..]));
        let changed = |at| (0..=u8::MAX).map(move |byte| [&get[..at], &[byte], &get[at + 1..]].concat());
        for input in (0..get.len()).flat_map(|at| changed(at).chain([get[..at].to_vec()])) {
            let mut rest = &input[..];
            let Some(key) = split_off_get(&mut rest) else {
                assert_eq!(rest, input);
                continue;
            };
            let general = Splitter::default().next(&input, usize::MAX, |words| verb_of(words?, 0, true));
            assert_eq!(general, Ok(Some((input.len() - rest.len(), Some(Verb::Get { key: key.to_vec() })))));
        }
    }
}
