//! Runs a round without a draft if it has only plain sets. Such sets don't depend on each other, and are never undone.
//!
//! Invariant: the round equals that of [`Round::run`]. A round with any set that a draft would treat specially, or would
//! refuse, is left to a draft.

use super::{Admission, History, KeyStep, MAX_BYTES, Ran, Round, Step, Work};
use crate::error::Result;
use crate::execution::cause::Cause;
use crate::execution::draft::{CacheUpdate, Changed, Content, ContentChange, Held, Source};
use crate::execution::write_rules::WriteRules;
use crate::interface::database::is_internal;
use crate::interface::kind::Kind;
use crate::interface::operation::{Operation, Outcome};
use crate::system::deadline;

impl Round {
    /// Like [`run`](Self::run), on a draft of `source` at the time `now`. `None` if the requests need that draft.
    pub fn of_sets<'w>(
        source: &mut dyn Source,
        rules: &WriteRules,
        now: u64,
        works: impl Iterator<Item = &'w Work> + Clone,
        admit: impl Fn(&Admission<'_>) -> Result<()>,
    ) -> Option<Self> {
        let count = works.clone().try_fold(0, |count, work| as_set(work).map(|_| count + 1))?;
        let mut history = History::with_capacity(count);
        let mut changes = Vec::with_capacity(count);

        for (key, value) in works.filter_map(as_set) {
            if is_internal(key) || !replaces_only_string(source, key, now) {
                return None;
            }
            let content = Content::from(Held::new(value.to_vec(), None));
            admit(&Admission::new(true, None, &[Changed { slot: 0, key, content: Some(&content) }])).ok()?;

            changes.push((key.to_vec(), Some(content.clone())));
            let change = KeyStep { key: key.to_vec(), content: Some(content), cause: Cause::Request, is_pinned: false };
            history.push(Step::Change(change));
            if history.bytes >= MAX_BYTES {
                break;
            }
        }

        let permit = rules.direct(changes.iter().map(|(key, _)| &key[..]))?;
        let done = |_| Ran { result: Ok(Outcome::Done), has_effect: true, is_refused: false };
        Some(Self {
            ran: changes.iter().map(done).collect(),
            changes: last_of_each_key(changes),
            history,
            silent_keys: Vec::new(),
            upkeep_keys: Vec::new(),
            cache_update: CacheUpdate::default(),
            permit,
            loan: kvs_memory::Loan::default(),
            flush: None,
            has_missed: false,
            panic: None,
        })
    }
}

fn as_set(work: &Work) -> Option<(&[u8], &[u8])> {
    let Work::Operation(Operation::Set { key, value }) = work else { return None };
    Some((key, value))
}

/// Whether a set leaves no pages behind, and reports no expiry. Like a draft, it reads the key only if it must.
fn replaces_only_string(source: &mut dyn Source, key: &[u8], now: u64) -> bool {
    let is_live_string = |old: Content| old.kind == Kind::String && !old.is_expired(now);
    !source.may_have_collections()
        || deadline::check().and_then(|()| source.read(key, false)).is_ok_and(|old| old.is_none_or(is_live_string))
}

/// The last change of each key, in ascending key order.
fn last_of_each_key(mut changes: Vec<ContentChange>) -> Vec<ContentChange> {
    changes.reverse();
    changes.sort_by(|(one, _), (other, _)| one.cmp(other));
    changes.dedup_by(|older, newer| older.0 == newer.0);
    changes
}

#[cfg(test)]
mod tests {

    use super::*;
    use crate::error::Error;
    use crate::execution::draft::Draft;
    use crate::execution::feed::WatchedKeys;
    use crate::execution::round::Watchers;
    use crate::interface::limits::Limits;

    const NOW: u64 = 5;

    fn stored(key: &[u8], _: bool) -> Result<Option<Held>> {
        match key {
            b"live" => Ok(Some(Held::new(Vec::new(), Some(NOW + 1)))),
            b"expired" => Ok(Some(Held::new(Vec::new(), Some(NOW)))),
            b"list" => Ok(Some(Held::of_kind(Kind::List, Vec::new(), None))),
            b"damaged" => Err(Error::corrupt("file", "damaged")),
            _ => Ok(None),
        }
    }

    fn admit(request: &Admission<'_>) -> Result<()> {
        if request.keys().any(|(key, _)| key == b"refused") { Err(Error::NoSpace) } else { Ok(()) }
    }

    fn set(key: &str, value: Vec<u8>) -> Work {
        Work::Operation(Operation::Set { key: key.into(), value })
    }

    #[test]
    fn a_round_of_sets_equals_that_of_a_draft() {
        for bytes in [1, MAX_BYTES / 3] {
            let keys = ["z", "live", "z", "a", "live", "z"];
            let works: Vec<Work> =
                keys.into_iter().zip(b'0'..).map(|(key, byte)| set(key, vec![byte; bytes])).collect();
            let direct = Round::of_sets(&mut stored, &WriteRules::default(), NOW, works.iter(), admit).unwrap();
            let watchers = Watchers { are_of_group: true, keys: &WatchedKeys::default };
            let on_draft = Round::run(
                Draft::new(&mut stored, Limits::default(), NOW),
                &WriteRules::default(),
                watchers,
                &works,
                admit,
                |_| false,
            );

            let [direct, on_draft] = [direct, on_draft]
                .map(|round| (format!("{:?}", round.ran), round.changes, Vec::from_iter(round.history.into_events())));
            assert_eq!(direct, on_draft);
        }
    }

    #[test]
    fn any_other_request_leaves_the_round_to_a_draft() {
        let rules = WriteRules::default();
        rules.watch(b"watched");
        let sets = ["expired", "list", "damaged", "refused", "watched"].map(|key| set(key, Vec::new()));
        for other in sets.into_iter().chain([Work::Operation(Operation::Remove { key: b"live".into() })]) {
            let works = [set("a", Vec::new()), other];
            assert!(Round::of_sets(&mut stored, &rules, NOW, works.iter(), admit).is_none());
        }
    }
}
