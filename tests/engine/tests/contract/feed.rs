//! Guarantees of the feed: it has the events of a request when the request has completed.

use std::sync::{Arc, Mutex};

use kvs_engine::feed::{Cause, Event, Listener};
use kvs_engine::{Backend as _, Error, Held, Kind, KvsEngine, Measure, Mutation, Outcome};
use kvs_testing::EngineCalls as _;

use crate::contract::collections::{MANY, add, fill, sweep};
use crate::contract::fixture::Fixture;
use crate::contract::programs::run;

#[derive(Default)]
struct Recorder(Mutex<Vec<Event>>);

impl Listener for Recorder {
    fn receive(&self, events: &[Event]) {
        self.0.lock().unwrap().extend_from_slice(events);
    }

    fn gap(&self) {
        unreachable!("only a member of a group skips events");
    }
}

fn change(key: &str, held: Option<(Kind, &str)>) -> Event {
    let held = held.map(|(kind, value)| Held::of_kind(kind, value.into(), None));
    Event::Change { key: key.into(), held, cause: Cause::Request }
}

pub(crate) fn feed_reports_collections_and_messages_and_on_request_strings<F: Fixture>() {
    let (fixture, recorder) = (F::new(), Arc::new(Recorder::default()));
    let engine = fixture.open();
    let feed = engine.feed().unwrap();
    feed.listen(Arc::clone(&recorder) as Arc<dyn Listener>);
    let events = || std::mem::take(&mut *recorder.0.lock().unwrap());

    engine.set("string", "unwatched").unwrap();
    fill(&engine, b"list", Kind::List, MANY);
    run(&engine, |draft| {
        draft.publish(b"channel".to_vec(), b"payload".to_vec());
        Ok(Outcome::Done)
    })
    .unwrap();
    let message = Event::Message { channel: b"channel".to_vec(), payload: b"payload".to_vec() };
    assert_eq!(events(), [change("list", Some((Kind::List, ""))), message]);

    // A program that fails keeps its changes.
    let failure = || Error::TooLarge { what: Measure::Result, bytes: 2, limit_bytes: 1 };
    assert_eq!(run(&engine, move |draft| add(draft, b"set", Kind::Set, 0).and(Err(failure()))), Err(failure()));
    assert_eq!(events(), [change("set", Some((Kind::Set, "")))]);

    feed.keep_strings();
    engine.set("string", "watched").unwrap();
    engine.remove("string").unwrap();
    engine.write_batch(vec![Mutation::Remove { key: "list".into() }]).unwrap();
    sweep(&engine);
    assert_eq!(
        events(),
        [change("string", Some((Kind::String, "watched"))), change("string", None), change("list", None)]
    );
}
