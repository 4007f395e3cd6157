//! Defines the lines of a key's history, and `Digest`, which chooses those that are printed. `kvs-server history` writes
//! the lines, and `kvs-client history` and `kubectl kvs history` read them.
//!
//! Invariants: the number of kept lines does not depend on the length of the log. Each omission is a line too.

use std::collections::{BTreeMap, VecDeque};

use kvs_protocol::shards::Slots;
use serde::{Deserialize, Serialize};

use super::records::Start;
use super::time::Zone;

/// The number of lines that are kept beside the newest ones. A kubelet cuts a log off at 10 MiB.
const MAX_NOTABLE_LINES: usize = 10_000;
/// A key of at least this size has shrunk notably if it loses over half of it.
const MIN_SHRINKING_SIZE: u64 = 10;
/// An expiry that moves with the time of the writes, give or take this much, is only renewed. In milliseconds.
const RENEWAL_MARGIN_MS: u64 = 1_000;

/// One line of a history.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Line {
    /// The time of the wall clock.
    pub at_ms: u64,
    /// What happened then.
    #[serde(flatten)]
    pub event: Event,
}

/// What happened to a key, or to the archive.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, strum::IntoStaticStr)]
#[serde(tag = "event", rename_all = "camelCase", rename_all_fields = "camelCase")]
#[strum(serialize_all = "lowercase")]
pub enum Event {
    /// A write to a missing key.
    Created(State),
    /// A write to an existing key.
    Changed(State),
    /// A write before which the state of the key is unknown.
    Written(State),
    /// A client has removed the key, or its last element.
    Removed,
    /// The store has removed the key after its expiry.
    Expired,
    /// The store has removed the key, because it is named as cache.
    Evicted,
    /// A flush of the key's database begins.
    Flush,
    /// A flush hides keys, whose removals follow. It is never printed.
    Hidden {
        /// The start of the keys.
        prefix: Vec<u8>,
        /// The slots of the flushed shard.
        slots: Slots,
    },
    /// The store has got other data.
    Start {
        /// Where that data comes from.
        start: Start,
    },
    /// The archive has no earlier entries.
    Begin {
        /// The shard whose log begins.
        shard: u32,
    },
    /// The archive lacks entries.
    Gap {
        /// The time at which it has entries again.
        until_ms: u64,
    },
    /// An object of the log can't be read.
    Error {
        /// Names the object.
        cause: String,
    },
    /// Lines are left out, up to the time of this one.
    Omitted {
        /// Their number.
        lines: u64,
    },
    /// The archive has no later entries.
    End,
    /// The last time before the next line.
    Before,
    /// Similar changes of the keys with a prefix, from this time on.
    Keys(Burst),
    /// The archive has no change of the wanted keys from this time on.
    None {
        /// What it has instead, and the next step.
        hint: String,
    },
}

impl Event {
    /// Whether it is about the keys, and not about the archive or the database.
    #[must_use]
    pub const fn is_change(&self) -> bool {
        use Event::{Changed, Created, Evicted, Expired, Keys, Removed, Written};
        matches!(self, Created(_) | Changed(_) | Written(_) | Removed | Expired | Evicted | Keys(_))
    }
}

/// A key after a write.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct State {
    /// The name of its type.
    #[serde(rename = "type")]
    pub kind: String,
    /// The bytes of a string, or the elements of a collection.
    pub size: u64,
    /// Its expiry.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expires_at_ms: Option<u64>,
    /// The start of a string, with escapes for other bytes than printable ASCII.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
}

/// Similar changes without a border between them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Burst {
    /// `written`, `removed`, `expired` or `evicted`.
    pub change: String,
    /// The number of changes. A key may have several.
    pub count: u64,
    /// The time of the last one.
    pub until_ms: u64,
    /// The start that all their keys share. Keys have escapes for other bytes than printable ASCII.
    pub prefix: String,
    /// The key of the first change.
    pub first_key: String,
    /// The key of the last change.
    pub last_key: String,
    /// The first key after its write.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first: Option<State>,
}

impl Burst {
    fn text(&self, at_ms: u64, zone: &Zone) -> String {
        let Self { count, prefix, first_key, last_key, .. } = self;
        let state = self.first.as_ref().map(|state| format!(" ({})", state.text(zone))).unwrap_or_default();
        if *count == 1 {
            return format!("{first_key}{state}");
        }
        let end = (self.until_ms > at_ms).then(|| format!(" until {}", zone.aligned(self.until_ms)));
        format!("{count} times in {prefix}*{}, from {first_key}{state} to {last_key}", end.unwrap_or_default())
    }
}

/// Such as `1 key` or `2 keys`.
#[must_use]
pub fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// Such as `list, 3 elements`.
#[must_use]
pub fn describe_size(kind: &str, size: u64) -> String {
    format!("{kind}, {}", counted(size, if kind == "string" { "byte" } else { "element" }))
}

impl State {
    /// Such as `list, 3 elements, expires at 2026-03-01T14:02:00Z`.
    pub(super) fn text(&self, zone: &Zone) -> String {
        let expiry = self.expires_at_ms.map(|at| format!(", expires at {}", zone.exact(at)));
        let value = self.value.as_ref().map(|value| format!(": {value}"));
        [describe_size(&self.kind, self.size)].into_iter().chain(expiry).chain(value).collect()
    }
}

impl Line {
    /// The line for people. `--until` takes its time.
    #[must_use]
    pub fn text(&self, zone: &Zone) -> String {
        let detail = match &self.event {
            Event::Created(state) | Event::Changed(state) | Event::Written(state) => state.text(zone),
            Event::Removed | Event::Expired | Event::Evicted | Event::Hidden { .. } => String::new(),
            Event::Flush => "a client flushes the database".to_owned(),
            Event::Start { start } => format!("{}, so the key may have changed", start.describe()),
            Event::Gap { until_ms } => format!("the archive has no entries until {}", zone.exact(*until_ms)),
            Event::Error { cause } => cause.clone(),
            Event::Omitted { lines } => format!("{} up to this time; --until shows them", counted(*lines, "line")),
            Event::Begin { shard: 0 } => "the archive has no earlier entries".to_owned(),
            Event::Begin { shard } => format!("the archive has no earlier entries of shard {shard}"),
            Event::End => "the archive has no later entries".to_owned(),
            Event::Before => "restore this time to undo the lines below".to_owned(),
            Event::Keys(burst) => burst.text(self.at_ms, zone),
            Event::None { hint } => format!("no change of the wanted keys is archived since this time; {hint}"),
        };
        let word = if let Event::Keys(burst) = &self.event { &burst.change } else { <&str>::from(&self.event) };
        format!("{}  {word:7}  {detail}", zone.aligned(self.at_ms)).trim_end().to_owned()
    }
}

/// What the earlier lines say about a key.
enum Known {
    Nothing,
    Missing,
    Present(State),
}

/// A line with its number, and the time of the line before it.
type Numbered = (u64, (u64, Line));

/// Keeps the newest lines of a history. Of the older ones, it keeps all but ordinary changes, each with the line before it.
pub struct Digest {
    max_newest: usize,
    newest: VecDeque<Numbered>,
    notable: BTreeMap<u64, (u64, Line)>,
    known: Known,
    /// The time of the write that has set the key's expiry.
    expiry_set_ms: u64,
}

impl Digest {
    /// A digest with at least the newest `max_newest` lines.
    #[must_use]
    pub const fn new(max_newest: usize) -> Self {
        Self { max_newest, newest: VecDeque::new(), notable: BTreeMap::new(), known: Known::Nothing, expiry_set_ms: 0 }
    }

    /// Adds the next line. A write is passed as [`Event::Written`].
    pub fn add(&mut self, Line { at_ms, event }: Line) {
        let Some((event, is_notable)) = self.classify(at_ms, event) else { return };
        let (number, before) = self.newest.back().map_or((0, 0), |(number, (_, line))| (number + 1, line.at_ms));
        self.newest.push_back((number, (before, Line { at_ms, event })));
        if is_notable {
            self.notable.extend(self.newest.iter().rev().take(2).cloned());
        }
        while self.notable.len() > MAX_NOTABLE_LINES {
            self.notable.pop_first();
        }
        if self.newest.len() > self.max_newest.max(1) {
            self.newest.pop_front();
        }
    }

    /// The event in the light of the earlier ones, and whether it is notable; `None` if it changes nothing.
    fn classify(&mut self, at_ms: u64, event: Event) -> Option<(Event, bool)> {
        let has_new_expiry = matches!(&event, Event::Written(state) if self.note_expiry(at_ms, state));
        let known = match &event {
            Event::Written(state) => Known::Present(state.clone()),
            Event::Removed | Event::Expired | Event::Evicted => Known::Missing,
            Event::Flush => return Some((event, true)),
            Event::Hidden { .. } => return None,
            _ => Known::Nothing,
        };
        Some(match (std::mem::replace(&mut self.known, known), event) {
            (Known::Missing, Event::Removed | Event::Expired) => return None,
            (Known::Missing, Event::Written(state)) => (Event::Created(state), true),
            // The log has a removal and the next write as one change if they share a round.
            (Known::Present(old), Event::Written(state)) => {
                let is_notable = old.kind != state.kind || old.size >= MIN_SHRINKING_SIZE && state.size < old.size / 2;
                (Event::Changed(state), is_notable || has_new_expiry)
            }
            (_, event) => (event, true),
        })
    }

    /// Whether a write adds, removes or changes the expiry. A write that renews the same lifetime does not.
    fn note_expiry(&mut self, at_ms: u64, state: &State) -> bool {
        let old = if let Known::Present(old) = &self.known { old.expires_at_ms } else { None };
        if old == state.expires_at_ms {
            return false;
        }
        let passed_ms = at_ms.saturating_sub(std::mem::replace(&mut self.expiry_set_ms, at_ms));
        let renewed = old.map(|old| old.saturating_add(passed_ms));
        renewed.zip(state.expires_at_ms).is_none_or(|(renewed, new)| renewed.abs_diff(new) > RENEWAL_MARGIN_MS)
    }

    /// The lines to print, oldest first.
    pub fn finish(mut self) -> impl Iterator<Item = Line> {
        self.notable.extend(self.newest);
        let mut next = 0;
        self.notable.into_iter().flat_map(move |(number, (at_ms, line))| {
            let lines = number - std::mem::replace(&mut next, number + 1);
            (lines > 0).then_some(Line { at_ms, event: Event::Omitted { lines } }).into_iter().chain([line])
        })
    }
}
