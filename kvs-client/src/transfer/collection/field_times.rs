//! Reads and writes the times at which the fields of a hash expire. The element of such a field has its time as a third
//! word: the milliseconds since 1970, or `+` and the milliseconds that are left.

use kvs_protocol::Expiry;

use super::endpoint::{Command, command};
use super::kind::Kind;
use super::part::{Element, Part};
use crate::connection::redis::Reply;

/// The latest time that Redis and a store accept for a field. Valkey accepts later ones.
const MAX_TIME_MS: u64 = (1 << 46) - 1;
/// The longest time to live that Redis gets: 1,100 years.
const MAX_LEFT_MS: u64 = MAX_TIME_MS / 2;
/// The size of the command that gives one field its time, without the key and the field, in bytes.
pub(super) const COMMAND_BYTES: usize = 128;

/// When the field in an element of a hash expires.
pub(super) fn expiry_of(element: &Element) -> Expiry {
    let Some(word) = element.get(2) else { return Expiry::Never };
    let time = str::from_utf8(word).ok().and_then(|word| word.parse().ok()).expect("`set_expiry` has written the word");
    if word.starts_with(b"+") { Expiry::After(time) } else { Expiry::At(time) }
}

pub(super) fn set_expiry(element: &mut Element, expiry: Expiry) {
    element.truncate(2);
    match expiry {
        Expiry::At(time) => element.push(time.min(MAX_TIME_MS).to_string().into_bytes()),
        Expiry::After(left) => element.push(format!("+{left}").into_bytes()),
        _ => {}
    }
}

/// Lets `change` convert the expiry of each field that has one. Returns the number of these fields.
pub(crate) fn change_field_times(part: &mut Part, change: impl Fn(&mut Expiry)) -> u64 {
    let mut count = 0;
    for element in part.elements.iter_mut().filter(|element| part.kind == Kind::Hash && element.len() > 2) {
        let mut expiry = expiry_of(element);
        change(&mut expiry);
        set_expiry(element, expiry);
        count += 1;
    }
    count
}

/// A command that ends with `FIELDS` and the fields of these elements.
pub(super) fn with_fields(start: &[&[u8]], elements: &[Element]) -> Command {
    let mut words = command(start);
    words.extend(command(&[b"FIELDS", elements.len().to_string().as_bytes()]));
    words.extend(elements.iter().map(|element| element[0].clone()));
    words
}

/// Gives elements the times in the reply to `HPTTL` or `HPEXPIRETIME`, and drops the fields that have gone meanwhile.
pub(super) fn add_times(
    elements: &mut Vec<Element>,
    reply: Reply,
    expiry: impl Fn(u64) -> Expiry,
) -> Result<(), String> {
    let times = match reply {
        Reply::Array(times) if times.len() == elements.len() => times,
        Reply::Error(text) if text.starts_with("WRONGTYPE") => Vec::new(),
        Reply::Error(text) => return Err(text),
        _ => return Err("unexpected reply for the times of a hash".to_owned()),
    };
    for (mut element, time) in std::mem::take(elements).into_iter().zip(times) {
        match time {
            Reply::Number(-2) => continue,
            Reply::Number(time @ 0..) => set_expiry(&mut element, expiry(time.unsigned_abs())),
            _ => {}
        }
        elements.push(element);
    }
    Ok(())
}

/// The commands that give stored fields their times. Neighbors with the same time share a command.
pub(super) fn expire_fields(key: &[u8], elements: &[Element]) -> impl Iterator<Item = Command> {
    elements.chunk_by(|one, next| one.get(2) == next.get(2)).filter_map(move |run| {
        let (name, time) = match expiry_of(&run[0]) {
            Expiry::At(time) => ("HPEXPIREAT", time),
            Expiry::After(left) => ("HPEXPIRE", left.min(MAX_LEFT_MS)),
            _ => return None,
        };
        Some(with_fields(&[name.as_bytes(), key, time.to_string().as_bytes()], run))
    })
}
