//! Formats the elements of a collection as lines of a dump. Each line is read on its own, so a dump needs little memory
//! and locks a collection only briefly.

use std::borrow::Cow;
use std::ops::Range;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::{Value, json};

use super::fields::{begin_line, end_line};
use crate::backend::Backend;
use crate::collection::{GroupPart, Hash, List, Set, SortedSet, Stream};
use crate::error::{Error, Result};
use crate::execution::draft::Draft;
use crate::execution::program::Program;
use crate::execution::round::Work;
use crate::execution::run::Run;
use crate::interface::completion::Completion;
use crate::interface::kind::Kind;
use crate::interface::operation::Outcome;
use crate::pages::head::stream_id_label;

/// A line takes no further element that would make its elements longer than this, in bytes.
const LINE_BYTES: usize = 1024 * 1024;
/// The maximum number of elements that are read together.
const MAX_READ_ELEMENTS: u64 = 256;

/// One line of a collection, and the rank at which the next line begins.
pub(crate) struct Line {
    text: Vec<u8>,
    next: Option<u64>,
}

/// Passes all lines of a collection to `write`. `line_from` reads the line that begins at a rank. Returns whether the
/// collection exists.
pub(crate) fn write_collection<E: From<Error>>(
    mut line_from: impl FnMut(u64) -> Result<Option<Line>>,
    write: &mut dyn FnMut(&[u8]) -> std::result::Result<(), E>,
) -> std::result::Result<bool, E> {
    let mut first = 0;
    while let Some(Line { text, next }) = line_from(first)? {
        write(&text)?;
        let Some(next) = next else { return Ok(true) };
        first = next;
    }
    Ok(first > 0)
}

/// The line that begins with the element at the rank `first`; `None` if the key is not a collection.
pub(crate) fn collection_line(draft: &mut Draft<'_>, key: &[u8], first: u64) -> Result<Option<Line>> {
    let Some(head) = draft.peek(key)?.filter(|head| head.kind != Kind::String) else { return Ok(None) };
    let mut text = Vec::new();
    begin_line(&mut text, key);
    text.extend_from_slice(format!(r#","type":"{}","elements":["#, head.kind.name()).as_bytes());
    let next = match head.kind {
        Kind::String => return Err(Error::WrongType),
        Kind::Hash => {
            let mut hash = Hash::open(draft, key)?;
            let field = |field| match field {
                Some(((name, value), None)) => json!([bytes(name), bytes(value)]),
                Some(((name, value), Some::<u64>(time))) => json!([bytes(name), bytes(value), time]),
                None => Value::Null,
            };
            append_elements(&mut text, first..hash.ranks().end, |ranks| hash.range_with_times(ranks), field)?
        }
        Kind::List => {
            let mut list = List::open(draft, key)?;
            append_elements(&mut text, first..list.len(), |ranks| list.range(ranks), bytes)?
        }
        Kind::Set => {
            let mut set = Set::open(draft, key)?;
            append_elements(&mut text, first..set.len(), |ranks| set.range(ranks), bytes)?
        }
        Kind::SortedSet => {
            let mut set = SortedSet::open(draft, key)?;
            let pair = |(member, score)| json!([bytes(member), score_text(score)]);
            append_elements(&mut text, first..set.len(), |ranks| set.range(ranks), pair)?
        }
        Kind::Stream => {
            let mut stream = Stream::open(draft, key)?;
            let entry = |(id, fields): (u128, Vec<Vec<u8>>)| {
                json!([stream_id_label(id), fields.into_iter().map(bytes).collect::<Value>()])
            };
            let next = append_elements(&mut text, first..stream.len(), |ranks| stream.range(ranks), entry)?;
            text.extend_from_slice(format!(r#","lastId":"{}""#, stream_id_label(stream.last_id())).as_bytes());
            // The ranks of the groups' parts follow those of the entries.
            let (entries, mut groups) = (stream.len(), stream.groups());
            let parts = first.saturating_sub(entries)..groups.count_parts()?;
            if next.is_some() || parts.is_empty() {
                next
            } else {
                text.extend_from_slice(br#","groups":["#);
                append_elements(&mut text, parts, |ranks| groups.parts(ranks), group_part)?.map(|rank| entries + rank)
            }
        }
    };
    if first > 0 {
        text.extend_from_slice(br#","continued":true"#);
    }
    if next.is_some() {
        text.extend_from_slice(br#","more":true"#);
    }
    end_line(&mut text, head.expires_at);
    Ok(Some(Line { text, next }))
}

/// Appends the elements at `ranks` until the line is full, and closes the array. Returns the first rank that is left.
/// Leaves out an element whose JSON is `null`.
fn append_elements<T>(
    text: &mut Vec<u8>,
    ranks: Range<u64>,
    mut read: impl FnMut(Range<u64>) -> Result<Vec<T>>,
    to_json: impl Fn(T) -> Value,
) -> Result<Option<u64>> {
    // The reads begin with one element and grow, so that few long elements are read in vain.
    let (start, mut rank, mut count) = (text.len(), ranks.start, 1);
    'line: while rank < ranks.end {
        let elements = match read(rank..ranks.end.min(rank + count)) {
            Err(Error::TooLarge { .. }) if count > 1 => break,
            elements => elements?,
        };
        for element in elements.into_iter().map(&to_json) {
            if element.is_null() {
                rank += 1;
                continue;
            }
            let json = element.to_string();
            if text.len() > start {
                if text.len() - start + json.len() >= LINE_BYTES {
                    break 'line;
                }
                text.push(b',');
            }
            text.extend_from_slice(json.as_bytes());
            rank += 1;
        }
        count = MAX_READ_ELEMENTS.min(count * 2);
    }
    text.push(b']');
    Ok((rank < ranks.end).then_some(rank))
}

fn group_part(part: GroupPart) -> Value {
    match part {
        GroupPart::Group(name, group) => {
            json!({"group": bytes(name), "lastId": stream_id_label(group.last_id), "entriesRead": group.entries_read})
        }
        GroupPart::Consumer(group, name, _) => json!({"group": bytes(group), "consumer": bytes(name)}),
        GroupPart::Pending(group, pending) => json!({
            "group": bytes(group),
            "consumer": bytes(pending.consumer),
            "id": stream_id_label(pending.id),
            "deliveredAtMs": pending.delivered_at,
            "deliveries": pending.deliveries,
        }),
    }
}

fn bytes(bytes: Vec<u8>) -> Value {
    String::from_utf8(bytes).map_or_else(|error| json!({ "base64": BASE64.encode(error.as_bytes()) }), Value::String)
}

/// The shortest text that reads back as the same number.
fn score_text(score: f64) -> String {
    let text = format!("{score:?}");
    text.strip_suffix(".0").unwrap_or(&text).to_owned()
}

/// Like [`collection_line`], for a key of an engine.
pub(super) fn read_line(engine: &dyn Backend, key: &[u8], first: u64) -> Result<Option<Line>> {
    let (completion, waiter) = Completion::awaited();
    engine.begin(Run::now(Work::Program(Box::new(ReadLine { key: key.to_vec(), first })), completion));
    engine.kick();
    let Outcome::All(results) = waiter.wait()? else { return Ok(None) };
    let mut results = results.into_iter();
    let Some(Ok(Outcome::Value(Some(text)))) = results.next() else { return Ok(None) };
    let next = if let Some(Ok(Outcome::Number(rank))) = results.next() { Some(rank.cast_unsigned()) } else { None };
    Ok(Some(Line { text, next }))
}

/// Runs [`collection_line`]. The outcome lists the text and the next rank, as far as they exist.
struct ReadLine {
    key: Vec<u8>,
    first: u64,
}

impl Program for ReadLine {
    fn keys(&self) -> Option<Vec<Cow<'_, [u8]>>> {
        Some(vec![Cow::Borrowed(&self.key)])
    }

    fn is_read_only(&self) -> bool {
        true
    }

    fn run(&self, draft: &mut Draft<'_>) -> Result<Outcome> {
        let Some(Line { text, next }) = collection_line(draft, &self.key, self.first)? else {
            return Ok(Outcome::Done);
        };
        let next = next.map(|rank| Outcome::Number(rank.cast_signed()));
        Ok(Outcome::All([Outcome::Value(Some(text))].into_iter().chain(next).map(Ok).collect()))
    }
}
