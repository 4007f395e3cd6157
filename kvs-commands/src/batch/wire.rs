//! Encodes a batch as the JSON that a member sends to its leader:
//! `{"resp":2,"steps":[{"command":{"db":0,"words":["INCR","visits"]}}]}`.
//!
//! Invariant: an unknown field is an error, because a leader that ignored it would run another batch than was sent.

use std::borrow::Cow;
use std::sync::Arc;

use kvs_engine::database::DATABASES;
use kvs_protocol::channels::FLUSH_NOTE;
use kvs_protocol::resp::Version;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::value::{RawValue, to_raw_value};

use super::step::Step;
use crate::command::Command;
use crate::depth::DEPTH;
use crate::holds::sweep::{INDEX_QUEUE, LIST_HOLDS, RETURN_HOLD};
use crate::rights::{Rights, Rules};
use crate::rule_reader::read_rules;
use crate::scope::Scope;
use crate::table::flushes::{FLUSH, FLUSH_OF_0_10};
use crate::table::messages::NOTE;
use crate::table::{self, listing};

/// Precedes the words of a script or a report whose client has limits, with the bits of its [`Scope`].
const WITHIN: &[u8] = b"WITHIN";
/// The first step of a batch that [needs](Command::needs_rules) the rules of its client, with their fields as JSON. It
/// looks like a command, so that a leader which can't enforce them refuses the batch as too new.
const RULES: &[u8] = b"RULES";

/// The watched keys of a transaction, each with its version.
type Watched = Vec<(Vec<u8>, u64)>;

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct WireBatch<'a, S> {
    resp: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    watched: Option<Vec<(Text<'a>, u64)>>,
    /// Only one step at a time is a [`WireStep`], in which a short word takes many times its size.
    steps: S,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
enum WireStep<'a> {
    Command { db: u8, words: Vec<Text<'a>> },
    Reply(Text<'a>),
}

#[derive(Serialize, Deserialize)]
struct Text<'a>(#[serde(serialize_with = "kvs_engine::text::serialize", deserialize_with = "owned")] Cow<'a, [u8]>);

/// Writes the items of an iterator as an array.
struct Sequence<I>(I);

impl<I: Iterator<Item: Serialize> + Clone> Serialize for Sequence<I> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.0.clone())
    }
}

/// What a [`WireStep`] stands for.
enum ReadStep {
    /// A step, and the scope that it names.
    Step(Step, Option<Scope>),
    Rules(Arc<Rules>),
    /// A command or a rule of a newer member.
    Unknown,
}

impl<'de> Deserialize<'de> for ReadStep {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(read_step(WireStep::deserialize(deserializer)?).unwrap_or(Self::Unknown))
    }
}

fn owned<'a, 'de, D: Deserializer<'de>>(deserializer: D) -> Result<Cow<'a, [u8]>, D::Error> {
    kvs_engine::text::deserialize(deserializer).map(Cow::Owned)
}

fn text(bytes: &[u8]) -> Text<'_> {
    Text(Cow::Borrowed(bytes))
}

pub(super) fn encode(
    steps: &[Step],
    watched: Option<&[(Vec<u8>, u64)]>,
    version: Version,
    rights: &Rights,
) -> Box<RawValue> {
    let needs_rules = || steps.iter().filter_map(Step::command).any(Command::needs_rules);
    let rules = rights.rules.as_ref().filter(|_| needs_rules());
    let rules = rules.map(|rules| serde_json::to_vec(&rules.fields).expect("texts can be written as JSON"));
    let rules = rules.iter().map(|fields| WireStep::Command { db: 0, words: vec![text(RULES), text(fields)] });

    let bits = (!rights.scope.covers(Scope::STORE)).then(|| rights.scope.to_bits().to_string());
    let steps = steps.iter().map(|step| match step {
        Step::Command(command) => {
            let is_report = listing::is_report(command.row);
            let limit = bits.iter().filter(|_| is_report || command.row.runs_script());
            let limit = limit.flat_map(|bits| [WITHIN, bits.as_bytes()]);
            let words = limit.chain(command.words());
            WireStep::Command { db: command.database, words: words.map(text).collect() }
        }
        Step::Reply(reply) => WireStep::Reply(text(reply)),
    });
    let batch = WireBatch {
        resp: version.number(),
        watched: watched.map(|watched| watched.iter().map(|(key, version)| (text(key), *version)).collect()),
        steps: Sequence(rules.chain(steps)),
    };
    to_raw_value(&batch).expect("words and numbers can be written as JSON")
}

/// The steps of a batch, its watched keys, the protocol of its reply, and the rights of its client.
type Decoded = (Option<Vec<Step>>, Option<Watched>, Version, Rights);

/// The steps are `None` if a newer member has sent a command that this version does not know.
pub(super) fn decode(json: &RawValue) -> Result<Decoded, String> {
    let WireBatch::<Vec<ReadStep>> { resp, watched, steps: read_steps } =
        serde_json::from_str(json.get()).map_err(|error| error.to_string())?;
    let version = if resp == 3 { Version::Three } else { Version::Two };
    let watched =
        watched.map(|watched| watched.into_iter().map(|(Text(key), version)| (key.into_owned(), version)).collect());

    let mut steps = Vec::with_capacity(read_steps.len());
    let mut rights = Rights::of(Scope::ALL);
    for read_step in read_steps {
        match read_step {
            ReadStep::Step(step, scope) => {
                steps.push(step);
                rights.scope = scope.unwrap_or(rights.scope);
            }
            ReadStep::Rules(rules) => rights.rules = Some(rules),
            ReadStep::Unknown => return Ok((None, watched, version, rights)),
        }
    }
    Ok((Some(steps), watched, version, rights))
}

fn read_step(step: WireStep<'_>) -> Option<ReadStep> {
    let (database, words) = match step {
        WireStep::Reply(Text(reply)) => return Some(ReadStep::Step(Step::Reply(reply.into_owned()), None)),
        WireStep::Command { db, words } => (db, words),
    };
    let words: Vec<&[u8]> = words.iter().map(|Text(word)| &word[..]).collect();
    let (scope, words) = match &words[..] {
        [RULES, fields] => return Some(ReadStep::Rules(read_rules(serde_json::from_slice(fields).ok()?).ok()?.into())),
        [WITHIN, bits, words @ ..] => (Some(Scope::from_bits(str::from_utf8(bits).ok()?.parse().ok()?)), words),
        words => (None, words),
    };
    Some(ReadStep::Step(Step::Command(command_of(database, words)?), scope))
}

fn command_of(database: u8, words: &[&[u8]]) -> Option<Command> {
    let name = *words.first().filter(|_| database < DATABASES)?;
    // A member of 0.10.0 marks its flush first, and the archive must have no mark of a flush that is refused.
    if name == NOTE.name.as_bytes() && words.get(1) == Some(&FLUSH_NOTE) {
        return Some(Command::new(FLUSH_OF_0_10, database, words));
    }
    let hidden = [DEPTH, FLUSH, FLUSH_OF_0_10, INDEX_QUEUE, LIST_HOLDS, NOTE, RETURN_HOLD]
        .into_iter()
        .find(|row| row.name.as_bytes() == name && row.accepts(words.len()));
    let row = hidden.or_else(|| table::find(words).ok())?;
    Some(Command::new(listing::atomic_form(row).unwrap_or(row), database, words))
}
