//! Derives the events of a log entry, for the [`Feed`].
//!
//! Invariant: the events depend only on the entry and on the entries before it. So all members report the same changes
//! at the same positions.

use kvs_engine::feed::{Event, Feed};
use kvs_engine::{Effects, Outcome, Result};

use crate::base::keys::RESERVED_PREFIX;
use crate::storage::element::Element;
use crate::storage::proposal::{Batch, Message};

/// What an entry says about its events, before it is applied.
#[derive(Default)]
pub(crate) struct Announced {
    /// The event of each operation, if it has one. `None` for an entry of an older leader in which the effect of an
    /// operation depends on the store.
    changes: Option<Vec<Option<Event>>>,
    messages: Vec<Message>,
}

impl Announced {
    /// Takes the messages out of a batch that is applied at the time `now`.
    pub(crate) fn of(batch: &mut Batch<Element>, now: u64) -> Self {
        let event_of = |(index, element): (usize, &Element)| match element {
            element if element.is_silent() => Some(None),
            element => element.to_change().map(|(key, held)| {
                let held = held.filter(|held| held.expires_at.is_none_or(|at| at > now));
                let has_expired = batch.expired.binary_search(&index).is_ok();
                Some(Event::Change { key: key.to_vec(), held, has_expired })
            }),
        };
        let changes =
            if batch.raw { Some(Vec::new()) } else { batch.operations.iter().enumerate().map(event_of).collect() };
        Self { changes, messages: std::mem::take(&mut batch.messages) }
    }

    /// The events of the entry, given the results of its operations and its effects on the store.
    pub(crate) fn into_events(self, feed: &Feed, results: &[Result<Outcome>], mut effects: Effects) -> Vec<Event> {
        let Some(changes) = self.changes else {
            effects.changes.retain(|(key, _)| !key.starts_with(RESERVED_PREFIX));
            return feed.events_of(&effects.changes, &effects.expired, &[]);
        };
        let mut events = Vec::with_capacity(changes.len() + self.messages.len());
        let mut messages = self.messages.into_iter().peekable();
        let to_event = |Message { channel, payload, .. }| Event::Message { channel, payload };
        for (index, (mut change, result)) in changes.into_iter().zip(results).enumerate() {
            events.extend(std::iter::from_fn(|| messages.next_if(|message| message.after <= index)).map(to_event));
            // A removal fails if its key is missing or has expired. An older leader does not mark the second case.
            if let (Some(Event::Change { key, has_expired, .. }), Err(_)) = (&mut change, result) {
                *has_expired = *has_expired || effects.expired.contains(key);
                if !*has_expired {
                    continue;
                }
            }
            events.extend(change);
        }
        events.extend(messages.map(to_event));
        events
    }
}

#[cfg(test)]
mod tests {
    use kvs_engine::{Held, KvStore, KvsEngine as _, Limits};

    use super::*;
    use crate::storage::proposal::Proposal;

    #[test]
    fn an_entry_of_an_older_leader_reports_what_it_has_changed() {
        let (directory, feed) = (tempfile::tempdir().unwrap(), Feed::default());
        let store = KvStore::open(directory.path()).unwrap();
        let far = u64::MAX / 2;
        store.set_until("old", "1", far).unwrap();
        feed.keep_strings();
        let events = |operations: &str| {
            let text = format!(r#"{{"at":{far},"maxValueBytes":9,"operations":[{operations}]}}"#);
            let mut batch = serde_json::from_str::<Proposal>(&text).unwrap().batch().unwrap();
            let announced = Announced::of(&mut batch, far);
            let steps = batch.operations.into_iter().map(Element::into_step).collect();
            let (results, effects) = store.apply_steps(steps, far, Limits::default()).unwrap();
            announced.into_events(&feed, &results, effects)
        };
        let change = |key: &str, held, has_expired| Event::Change { key: key.into(), held, has_expired };
        assert_eq!(events(r#"{"remove":{"key":"missing"}},{"remove":{"key":"old"}}"#), [change("old", None, true)]);
        let add = r#"{"update":{"key":"n","condition":"anything","action":{"add":{"by":2}}}}"#;
        let position = r#"{"set":{"key":"\u0000raft/position","value":""}}"#;
        assert_eq!(events(&[add, add, position].join(",")), [change("n", Some(Held::new(b"4".into(), None)), false)]);
    }
}
