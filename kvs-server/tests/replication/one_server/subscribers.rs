//! Each member counts the subscribers of all members, and a subscriber gets all messages between its `SUBSCRIBE`
//! and its `UNSUBSCRIBE`.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};

use kvs_testing::resp::{self, Client, Reply, bulk, ok};
use kvs_testing::sized;

use crate::replication::clients::command;
use crate::replication::group::{MEMBERS, Members, poll};
use crate::support::{Over, until};

/// The number of channels of one connection, and of one command.
const BATCH: usize = 500;
/// How often each subscriber joins and leaves a busy channel.
const VISITS: usize = 15;
/// Counts the subscribers of a binary name, which a script can build.
const PUBLISH_IN_SCRIPT: &str = r"return redis.call('publish', 'all\255', 'text')";

fn confirmation(kind: &str, channel: &str, count: i64) -> Reply {
    Reply::Array(vec![bulk(kind), bulk(channel), Reply::Number(count)])
}

fn subscribe(client: &mut Client, channel: &str) {
    assert_eq!(client.ask(&["SUBSCRIBE", channel]), confirmation("subscribe", channel, 1));
}

fn text_of(message: Reply) -> String {
    let Reply::Array(words) = &message else { panic!("not a message: {message:?}") };
    let [kind, _, Reply::Bulk(text)] = &words[..] else { panic!("not a message: {message:?}") };
    assert_eq!(*kind, bulk("message"));
    String::from_utf8(text.clone()).unwrap()
}

/// Ends a client's only subscription, and returns the messages that arrive before the confirmation.
fn unsubscribe(client: &mut Client, channel: &str) -> Vec<String> {
    client.send(resp::command(&["UNSUBSCRIBE", channel]));
    let end = confirmation("unsubscribe", channel, 0);
    std::iter::repeat_with(|| client.reply().unwrap()).take_while(|reply| *reply != end).map(text_of).collect()
}

/// The channels that the clients of a member subscribe to, in batches. All members together have 100,500 in the long
/// version.
fn batches_of(member: usize) -> impl Iterator<Item = Vec<String>> {
    let batch = move |batch| (0..BATCH).map(|number| format!("results/{member}/{batch}/{number}")).collect();
    (0..sized(2, 20, 67)).map(batch)
}

/// Subscribes on a member to its own channels, and to a channel and a pattern that all members share.
fn subscribe_to_many(members: &Members, member: usize) -> Vec<Client> {
    let mut shared = Client::connect(members.addrs[member]);
    shared.ask(&[&b"SUBSCRIBE"[..], b"all\xff"]);
    shared.run("PSUBSCRIBE all*");
    let mut clients = vec![shared];
    for batch in batches_of(member) {
        let mut client = Client::connect(members.addrs[member]);
        client.send(resp::command(&[&["SUBSCRIBE".to_owned()][..], &batch].concat()));
        for (channel, count) in batch.iter().zip(1..) {
            assert_eq!(client.reply(), Some(confirmation("subscribe", channel, count)));
        }
        clients.push(client);
    }
    clients
}

/// Asks the member `asked` for all counts. They must include the subscribers of exactly the members `counted`.
fn check_counts(members: &Members, asked: usize, counted: &[usize]) -> Result<(), String> {
    let receivers = command(members, asked, &["EVAL", PUBLISH_IN_SCRIPT, "0"]);
    if receivers != Reply::Number(2 * i64::try_from(counted.len()).unwrap()) {
        return Err(format!("PUBLISH returned {receivers:?}"));
    }
    let Reply::Array(channels) = command(members, asked, &["PUBSUB", "CHANNELS", "results/*"]) else {
        panic!("PUBSUB CHANNELS returns an array")
    };
    if channels.len() != counted.len() * batches_of(0).count() * BATCH {
        return Err(format!("PUBSUB CHANNELS returned {} names", channels.len()));
    }
    for member in 0..MEMBERS {
        let count = Reply::Number(counted.contains(&member).into());
        for batch in batches_of(member) {
            let words: Vec<_> = ["PUBSUB", "NUMSUB"].into_iter().chain(batch.iter().map(String::as_str)).collect();
            let expected = batch.iter().flat_map(|channel| [bulk(channel), count.clone()]).collect();
            if command(members, asked, &words) != Reply::Array(expected) {
                return Err(format!("PUBSUB NUMSUB {} and others did not return {count:?}", batch[0]));
            }
        }
    }
    Ok(())
}

#[track_caller]
fn assert_counts(members: &Members, counted: &[usize]) {
    for &asked in counted {
        assert_eq!(check_counts(members, asked, counted), Ok(()), "member {asked}, with the members {counted:?}");
    }
}

/// Each attempt publishes, so `PUBLISH` must be answered all the while.
fn wait_for_counts(members: &Members, counted: &[usize]) {
    for &asked in counted {
        let what = format!("member {asked} counts the subscribers of the members {counted:?}");
        poll(&what, || {
            check_counts(members, asked, counted).inspect_err(|difference| eprintln!("{what}: {difference}")).ok()
        });
    }
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn counts_of_many_channels_are_exact_and_leave_out_frozen_and_dead_members() {
    let members = Members::start();
    members.wait_until_connected();
    let mut subscribers = [0, 1, 2].map(|member| subscribe_to_many(&members, member));
    assert_counts(&members, &[0, 1, 2]);

    let [leader, lost, follower] = members.by_role();
    members.take(lost).kill();
    wait_for_counts(&members, &[leader, follower]);
    members.start_one(lost);
    members.wait_until_connected();
    subscribers[lost] = subscribe_to_many(&members, lost);
    assert_counts(&members, &[0, 1, 2]);

    // The first replies of the new leader must be exact.
    let [leader, followers @ ..] = members.by_role();
    members.take(leader).kill();
    assert_counts(&members, &followers);
    members.start_one(leader);
    members.wait_until_connected();

    let [awake, frozen] = if members.leader() == followers[0] { followers } else { [followers[1], followers[0]] };
    members.while_frozen(frozen, || wait_for_counts(&members, &[awake]));
    // After a long pause, a member closes its subscribers, because it has lost its group.
    let subscriber = subscribers[frozen].last_mut().unwrap();
    poll("the subscribers of the resumed member are counted again, or closed", || {
        (check_counts(&members, awake, &followers).is_ok() || subscriber.try_ask(&["PING"]).is_none()).then_some(())
    });
}

/// Publishes the numbers from 0 on, until `is_over` is set. Returns the count of each `PUBLISH`, or 0 if it has failed.
fn publish_numbers(addr: SocketAddr, is_over: &AtomicBool) -> Vec<i64> {
    let mut client = Client::connect(addr);
    let mut counts = Vec::new();
    while !is_over.load(Ordering::SeqCst) {
        let reply = client.run(&format!("PUBLISH busy {}", counts.len()));
        counts.push(if let Reply::Number(count) = reply { count } else { 0 });
    }
    counts
}

/// Joins and leaves the busy channel. Returns the received numbers.
fn visit(addr: SocketAddr) -> Vec<usize> {
    let mut client = Client::connect(addr);
    let mut texts = Vec::new();
    for visit in 0..VISITS {
        subscribe(&mut client, "busy");
        for _ in 0..visit % 3 {
            texts.push(text_of(client.reply().unwrap()));
        }
        texts.extend(unsubscribe(&mut client, "busy"));
    }
    texts.iter().map(|text| text.parse().unwrap()).collect()
}

/// Publishes through one member while subscribers on all members come and go. Returns each number whose `PUBLISH` has
/// counted a subscriber that did not get it, with its count and the number of its receivers.
fn miscounted(members: &Members, publisher: usize) -> Vec<(usize, i64, i64)> {
    let is_over = AtomicBool::new(false);
    let (counts, received) = std::thread::scope(|scope| {
        let over = Over(&is_over);
        let publisher = scope.spawn(|| publish_numbers(members.addrs[publisher], &is_over));
        let visitors = [0, 1, 2].map(|member| scope.spawn(move || visit(members.addrs[member])));
        let received = visitors.map(|visitor| visitor.join().unwrap());
        drop(over);
        (publisher.join().unwrap(), received)
    });
    let mut receivers = vec![0; counts.len()];
    for numbers in received {
        assert!(numbers.is_sorted_by(|earlier, later| earlier < later), "{numbers:?}");
        for number in numbers {
            receivers[number] += 1;
        }
    }
    let all = (0..counts.len()).map(|number| (number, counts[number], receivers[number]));
    all.filter(|(_, count, receivers)| count > receivers).collect()
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn a_subscriber_gets_all_messages_between_subscribe_and_unsubscribe() {
    let members = Members::start();
    members.wait_until_connected();
    for round in 0..sized(2, 30, 100) * MEMBERS * MEMBERS {
        let publisher = round % MEMBERS;
        let mut subscriber = Client::connect(members.addrs[round / MEMBERS % MEMBERS]);
        let channel = format!("news {round}");
        let publish = |text| command(&members, publisher, &["PUBLISH", &channel, text]);
        let before = publish("before");
        subscribe(&mut subscriber, &channel);
        let between = publish("between");
        let texts = unsubscribe(&mut subscriber, &channel);
        // The subscriber's member may apply the first message after the subscription has arrived.
        assert!(texts == ["between"] || texts == ["before", "between"], "round {round}: {texts:?}");
        assert_eq!([before, between], [0, 1].map(Reply::Number), "round {round}");
    }

    for publisher in 0..MEMBERS {
        let miscounted = members.without_election(|| miscounted(&members, publisher));
        assert_eq!(miscounted, [], "the message, its count and its receivers, through member {publisher}");
    }
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn a_new_keyspace_subscriber_gets_a_del_but_nothing_for_a_flush() {
    const CHANNEL: &str = "__keyevent@0__:del";
    let members = Members::start();
    members.wait_until_connected();
    let numbers = members.by_role();
    let no_subscriber = Reply::Array(vec![bulk(CHANNEL), Reply::Number(0)]);
    // The first subscription of a group also turns on the events, so it gets the longest way: between the followers.
    for roles in [[1, 2], [2, 1], [1, 0], [0, 1]] {
        let [listener, writer] = roles.map(|role| numbers[role]);
        for [first, second] in [[&["FLUSHDB"][..], &["DEL", "deleted"]], [&["DEL", "deleted"], &["FLUSHDB"]]] {
            until("the last subscriber is gone", || {
                (command(&members, writer, &["PUBSUB", "NUMSUB", CHANNEL]) == no_subscriber).then_some(())
            });
            assert_eq!(command(&members, writer, &["MSET", "flushed", "v", "deleted", "v"]), ok());
            let mut subscriber = Client::connect(members.addrs[listener]);
            // This waits until the member has applied the earlier removals.
            subscriber.run("DBSIZE");
            subscribe(&mut subscriber, CHANNEL);
            command(&members, writer, first);
            command(&members, writer, &["SET", "deleted", "v"]);
            command(&members, writer, second);
            assert_eq!(unsubscribe(&mut subscriber, CHANNEL), ["deleted"], "{first:?} first, with the roles {roles:?}");
        }
    }
}
