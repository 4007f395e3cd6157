//! Simulates collections and messages: their pages, their events on each member, and requests that find nothing.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};

use futures::future::{join, join_all};
use kvs_engine::collection::List;
use kvs_engine::database::{PAGES, TRASH};
use kvs_engine::feed::{Cause, Event, Feed, Listener};
use kvs_engine::head::has_journal;
use kvs_engine::{Action, Backend as _, Draft, Error, Expected, Expiry, ExpiryCondition, Limits, Operation, Outcome};
use kvs_protocol::link::{LocalClients, Subscriptions};

use super::bank::{ELEMENT_BYTES, Script};
use super::rounds::{applied, number};
use super::scenarios::{isolate, ms, with_group};
use super::servers::Servers;
use crate::base::lock::Lock as _;
use crate::base::platform::{self, Conditions};
use crate::base::tasks::sleep;

/// A subscriber that records each event as a short text.
#[derive(Default)]
struct Recorder(Mutex<Vec<String>>);

impl Listener for Recorder {
    fn receive(&self, events: &[Event]) {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        self.0.locked().extend(events.iter().map(|event| match event {
            Event::Message { payload, .. } => format!("message {}", text(payload)),
            Event::Change { key, cause: Cause::Expiry, .. } => format!("expired {}", text(key)),
            Event::Change { key, held: None, .. } => format!("removed {}", text(key)),
            Event::Change { key, held: Some(held), .. } => format!("{} {}", held.kind.name(), text(key)),
        }));
    }

    fn gap(&self) {
        self.0.locked().push("gap".to_owned());
    }
}

impl LocalClients for Recorder {
    fn subscriptions(&self) -> Subscriptions {
        Subscriptions { notifications: Some((1, "KEA".to_owned())), ..Subscriptions::default() }
    }
}

fn feed(servers: &Servers, machine: usize) -> Arc<Feed> {
    Arc::clone(&servers.node(machine).unwrap().frontend.store.feed)
}

fn record(servers: &Servers, machine: usize) -> Arc<Recorder> {
    let recorder = Arc::new(Recorder::default());
    feed(servers, machine).listen(Arc::clone(&recorder) as _);
    servers.node(machine).unwrap().link.set_clients(Arc::downgrade(&recorder) as _);
    recorder
}

fn push(number: i64) -> Script {
    Script::Push("list".to_owned(), number)
}

fn pop() -> Script {
    Script::Pop("list".to_owned())
}

fn set() -> Operation {
    Operation::Set { key: b"list".into(), value: b"1".into() }
}

fn expire(at: u64) -> Operation {
    let action = Action::Expire { expiry: Expiry::At(at), condition: ExpiryCondition::Always };
    Operation::Update { key: b"list".into(), condition: Expected::Anything, action }
}

#[test]
fn all_members_report_the_changes_and_messages_once_and_in_order() {
    with_group(3, 1, async |servers, leader| {
        let (recorders, other) = ([0, 1, 2].map(|machine| record(servers, machine)), (leader + 1) % 3);
        let write = |key: &str, expiry| Script::Write(key.to_owned(), expiry);
        let scripts = [write("z", Some(10)), push(1), Script::Publish(2), push(3), write("a", None), pop(), pop()];
        let bytes = ELEMENT_BYTES.into();
        assert_eq!(join_all(scripts.map(|it| servers.run(other, it))).await[3..], [2, 1, bytes, bytes].map(number));
        servers.times[leader].store(10, Ordering::Relaxed);
        assert_eq!(servers.run(other, Script::Read("z".to_owned())).await, number(0));
        assert_eq!(servers.run(leader, Script::Publish(4)).await, number(0));
        servers.compare_stores().await;

        // The first three changes of the list are in one round, so only the last of them is an event.
        let expected = "string z, message 1, message 2, message 3, string a, list list, removed list, expired z, \
                        message 4";
        for (machine, recorder) in recorders.iter().enumerate() {
            assert_eq!(recorder.0.locked().join(", "), expected);
            assert_eq!(feed(servers, machine).position().unwrap(), feed(servers, leader).position().unwrap());
        }
    });
}

#[test]
fn a_replaced_or_expired_collection_leaves_no_page_on_any_member() {
    with_group(3, 1, async |servers, leader| {
        let store = |machine| Arc::clone(&servers.node(machine).unwrap().frontend.store.get());
        // The set follows the first collection of the store before that collection is applied.
        let (pushed, replaced) = join(servers.run(leader, push(0)), servers.execute(leader, set())).await;
        assert_eq!((pushed, replaced), (number(1), Some(Ok(Outcome::Done))));
        assert_eq!(servers.run(leader, push(0)).await, Some(Err(Error::WrongType)));
        servers.execute(leader, Operation::Remove { key: b"list".into() }).await;

        // The one page of that list was freed at once. A longer list leaves its pages to the trash.
        assert_eq!(join_all((0..17).map(|_| servers.run(leader, push(0)))).await.pop(), Some(number(17)));
        assert_eq!(servers.execute(leader, expire(10)).await, Some(Ok(Outcome::Stored(true))));
        let get = || servers.execute(leader, Operation::Get { key: b"list".into() });
        assert_eq!(get().await, Some(Err(Error::WrongType)));
        servers.times[leader].store(10, Ordering::Relaxed);
        assert_eq!(get().await, Some(Ok(Outcome::Value(None))));
        servers.compare_stores().await;

        let trash: BTreeSet<_> = store(leader).trash(10).unwrap().into_iter().collect();
        assert_eq!(trash.len(), 1);
        for machine in 0..3 {
            assert_eq!(store(machine).trash(10).unwrap().into_iter().collect::<BTreeSet<_>>(), trash);
        }
        // A trash record has the name of one of its pages.
        let pages: Vec<_> = trash.iter().map(|key| [PAGES, &key[TRASH.len()..]].concat()).collect();
        let count_pages =
            |machine| pages.iter().filter(|page| store(machine).read(page, false).unwrap().is_some()).count();
        assert_eq!([0, 1, 2].map(count_pages), [1; 3]);
        join_all(trash.into_iter().map(|key| servers.run(leader, Script::Sweep(String::from_utf8(key).unwrap()))))
            .await;
        servers.compare_stores().await;
        assert_eq!([0, 1, 2].map(|machine| count_pages(machine) + store(machine).trash(10).unwrap().len()), [0; 3]);
    });
}

#[test]
fn the_first_collection_needs_only_a_majority_and_a_snapshot_carries_its_pages() {
    with_group(3, 1, async |servers, leader| {
        let behind = (leader + 1) % 3;
        sleep(ms(500)).await;
        servers.kill(behind).await;
        sleep(ms(500)).await;
        assert_eq!(servers.run(leader, push(0)).await, number(1));
        servers.start(behind).await;
        sleep(ms(1_500)).await;

        servers.lose_disk(behind).await;
        assert_eq!(servers.run(leader, push(0)).await, number(2));
        servers.start(behind).await;
        let recorder = record(servers, behind);
        servers.wait_until_stable().await;
        servers.compare_stores().await;
        assert_eq!(recorder.0.locked()[..], ["gap"]);
        let store = Arc::clone(&servers.node(behind).unwrap().frontend.store.get());
        let mut source = |key: &[u8], wants_value| store.read(key, wants_value);
        let mut draft = Draft::new(&mut source, Limits::default(), 0);
        assert_eq!(
            List::open(&mut draft, b"list").unwrap().range(0..2).unwrap().concat().len(),
            2 * usize::from(ELEMENT_BYTES)
        );
    });
}

#[test]
fn a_journal_survives_changes_of_the_leader_and_retires_without_an_event() {
    with_group(3, 3, async |servers, first| {
        let enqueue = |machine, element| servers.run(machine, Script::Enqueue("list".to_owned(), element));
        let head = |machine| servers.node(machine).unwrap().frontend.store.get().read(b"list", true).unwrap().unwrap();
        let (mut leader, mut length, mut has_led_again) = (first, 0, false);
        sleep(ms(500)).await;
        while !has_led_again {
            for _ in 0..20 {
                length += 1;
                assert_eq!(enqueue(leader, length).await, number(length));
            }
            has_led_again = leader == first && length > 20;
            // The cache of the leader gets an element that the group never commits.
            isolate(leader);
            assert!(matches!(enqueue(leader, 9_000).await, Some(Err(_))));
            platform::cut(BTreeSet::new());
            servers.wait_until_stable().await;
            leader = servers.leader().unwrap();
            has_led_again |= length >= 200;
        }
        servers.compare_stores().await;
        // A push that writes whole pages leaves a journal without records, whose range is such as `+19-19`.
        let has_records = |head: &[u8]| {
            let mut numbers = head.rsplit(|byte| b"+-".contains(byte));
            has_journal(head) && numbers.next() != numbers.next()
        };
        while !has_records(&head(leader).value) {
            length += 1;
            assert!(length < 300 && enqueue(leader, length).await == number(length));
            servers.compare_stores().await;
        }
        let (before, recorders) = (head(leader), [0, 1, 2].map(|machine| record(servers, machine)));
        assert_eq!(servers.run(leader, Script::Retire("list".to_owned())).await, number(0));
        servers.compare_stores().await;
        assert!(head(leader) != before);
        assert_eq!([0, 1, 2].map(head), [leader; 3].map(head));
        assert_eq!(recorders.map(|recorder| recorder.0.locked().len()), [0; 3]);
        for element in 1..=length {
            assert_eq!(servers.run(first, Script::Dequeue("list".to_owned())).await, number(element));
        }
        assert_eq!(servers.run(first, pop()).await, number(0));
    });
}

#[test]
fn a_pop_that_finds_nothing_needs_no_entry_and_has_a_known_outcome() {
    with_group(3, 2, async |servers, leader| {
        servers.compare_stores().await;
        let before = applied(servers, leader);
        assert_eq!(join_all((0..3).map(|machine| servers.run(machine, pop()))).await, [0; 3].map(number));
        assert_eq!(applied(servers, leader), before);

        // A successor may already have an element, so this leader must not report an empty list.
        isolate(leader);
        assert_eq!(servers.run(leader, pop()).await, Some(Err(Error::NoLeader)));
        platform::cut(BTreeSet::new());
    });
    with_group(1, 1, async |servers, leader| {
        platform::set_conditions(Conditions { fsync: ms(6_000), ..Conditions::default() });
        let results = join_all([Script::Slow(0), pop()].map(|script| servers.run(leader, script))).await;
        assert_eq!(results, [Some(Err(Error::OutcomeUnknown)), Some(Err(Error::NoLeader))]);
    });
}

#[test]
fn members_learn_the_wanted_notifications_of_the_members_that_respond() {
    with_group(3, 1, async |servers, leader| {
        let [subscribed, other] = [1, 2].map(|number| (leader + number) % 3);
        let reported = || [leader, other].map(|machine| servers.node(machine).unwrap().link.reports().to_vec());
        let subscriptions = record(servers, subscribed).subscriptions();
        sleep(ms(600)).await;
        assert_eq!(reported(), [[subscriptions.clone()], [subscriptions]]);
        servers.kill(subscribed).await;
        sleep(ms(1_000)).await;
        assert_eq!(reported(), [[], []]);
    });
}
