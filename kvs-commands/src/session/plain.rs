//! Turns the most frequent commands into verbs. A verb skips the table and the batch, which would cost a tenth of the
//! time of a GET, and a quarter of the time of a SET with an expiry.
//!
//! Invariant: a verb gets the same reply as its row. A command with an unusual or invalid argument is left to the table.

use std::num::NonZeroU64;

use kvs_engine::PlainSet;
use kvs_engine::database::stored_key;
use kvs_protocol::resp::Words;
use kvs_protocol::{Action, Expected, Expiry, Update, Verb};

use crate::args::{check_name, integer};

/// The number of digits in the length of a key, and of a value, up to which a command is split off the input.
const KEY_DIGITS: usize = 3;
const VALUE_DIGITS: usize = 4;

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
    let [b'G' | b'g', b'E' | b'e', b'T' | b't', b'\r', b'\n', rest @ ..] = input.strip_prefix(b"*2\r\n$3\r\n")? else {
        return None;
    };
    let mut rest = rest;
    let key = split_off_word::<KEY_DIGITS>(&mut rest)?;
    check_name(key).ok()?;
    *input = rest;
    Some(key)
}

/// Like [`split_off_get`], for the forms of SET that [`verb_of`] knows.
#[inline]
pub(super) fn split_off_set<'a>(input: &mut &'a [u8]) -> Option<PlainSet<'a>> {
    let [b'*', count @ b'3'..=b'5', b'\r', b'\n', rest @ ..] = *input else { return None };
    let mut rest = rest;
    let name: &[u8] = if *count == b'4' { b"setex" } else { b"set" };
    split_off_word::<1>(&mut rest).filter(|word| word.eq_ignore_ascii_case(name))?;
    let key = split_off_word::<KEY_DIGITS>(&mut rest)?;
    let mut word = || split_off_word::<VALUE_DIGITS>(&mut rest);
    let (value, lifetime_ms) = match (count, word()?) {
        (b'3', value) => (value, None),
        (b'4', seconds) => (word()?, Some(lifetime_ms(b"ex", seconds)?)),
        (_, value) => (value, Some(lifetime_ms(word()?, word()?)?)),
    };
    check_name(key).ok()?;
    *input = rest;
    Some(PlainSet { key, value, lifetime_ms })
}

/// Removes a bulk string that is not empty, and whose length has at most `DIGITS` digits.
#[inline]
fn split_off_word<'a, const DIGITS: usize>(input: &mut &'a [u8]) -> Option<&'a [u8]> {
    let rest = input.strip_prefix(b"$")?;
    let (digits, rest) = rest.split_at(rest.iter().take(DIGITS).take_while(|byte| byte.is_ascii_digit()).count());
    let [b'1'..=b'9', ..] = digits else { return None };
    let length = digits.iter().fold(0, |length, digit| length * 10 + usize::from(digit - b'0'));
    let (word, rest) = rest.strip_prefix(b"\r\n")?.split_at_checked(length)?;
    *input = rest.strip_prefix(b"\r\n")?;
    Some(word)
}

/// Stores a value for a time whose unit is `ex` or `px`.
fn set_for(value: &[u8], unit: &[u8], time: &[u8]) -> Option<Action> {
    let expiry = Expiry::After(lifetime_ms(unit, time)?.get());
    Some(Action::Set { value: value.to_vec(), expiry })
}

fn lifetime_ms(unit: &[u8], time: &[u8]) -> Option<NonZeroU64> {
    let unit_ms = match unit {
        [b'e' | b'E', b'x' | b'X'] => 1000,
        [b'p' | b'P', b'x' | b'X'] => 1,
        _ => return None,
    };
    // Such a time can't overflow.
    NonZeroU64::new(u64::from(u32::try_from(integer(time).ok()?).ok()?) * unit_ms)
}

#[cfg(test)]
mod tests {
    use kvs_protocol::resp::Splitter;

    use super::*;

    /// Changes each byte of a command, and cuts it at each byte. `split_off` must leave the input alone, or agree with the
    /// general decoder.
    fn compare_with_general_decoder(command: &[u8], split_off: fn(&mut &[u8]) -> Option<Verb>) {
        assert!(split_off(&mut &command[..]).is_some());
        let changed = |at| (0..=u8::MAX).map(move |byte| [&command[..at], &[byte], &command[at + 1..]].concat());
        for input in (0..command.len()).flat_map(|at| changed(at).chain([command[..at].to_vec()])) {
            let mut rest = &input[..];
            let Some(verb) = split_off(&mut rest) else {
                assert_eq!(rest, input);
                continue;
            };
            let general = Splitter::default().next(&input, usize::MAX, |words| verb_of(words?, 0, true));
            assert_eq!(general, Ok(Some((input.len() - rest.len(), Some(verb)))));
        }
    }

    #[test]
    fn a_get_is_split_off_only_if_the_general_decoder_reads_the_same() {
        let get = b"*2\r\n$3\r\nGET\r\n$10\r\n.kvs/1/k\r\n\r\n*";
        compare_with_general_decoder(get, |input| Some(Verb::Get { key: split_off_get(input)?.to_vec() }));
    }

    #[test]
    fn a_set_is_split_off_only_if_the_general_decoder_reads_the_same() {
        for set in [
            "*3 $3 SET $8 .kvs/1/k $2 10 $2 EX $1 5 ",
            "*4 $5 setex $1 k $2 10 $1 v *",
            "*5 $3 SET $1 k $1 v $2 EX $1 5 *",
        ] {
            compare_with_general_decoder(set.replace(' ', "\r\n").as_bytes(), |input| {
                let PlainSet { key, value, lifetime_ms } = split_off_set(input)?;
                let (key, value) = (key.to_vec(), value.to_vec());
                let Some(time) = lifetime_ms else { return Some(Verb::Set { key, value }) };
                let action = Action::Set { value, expiry: Expiry::After(time.get()) };
                Some(Verb::Update(Box::new(Update { key, condition: Expected::Anything, action })))
            });
        }
    }
}
