//! A subscription begins when its command arrives. The clients of these tests, like redis-py, wait for no confirmation.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use kvs_testing::resp::{self, Client, Frame, Reply};

use crate::replication::clients::command;
use crate::replication::group::{Members, poll};
use crate::replication::stores::{on_each_store, store_of};

/// The number of tasks in a large group of Celery. Each has a channel.
const TASKS: usize = 10_000;

fn send_all(client: &mut Client, lines: impl IntoIterator<Item = impl AsRef<str>>) {
    let mut bytes = Vec::new();
    for line in lines {
        bytes.extend(resp::command(&line.as_ref().split(' ').collect::<Vec<_>>()));
    }
    client.send(bytes);
}

/// The words of a reply, a confirmation or a message.
fn text_of(frame: Frame) -> String {
    match frame.head[0] {
        b'*' | b'>' => frame.items.into_iter().map(text_of).collect::<Vec<_>>().join(" "),
        b'$' => String::from_utf8(frame.payload).unwrap(),
        b'-' => "error".to_owned(),
        _ => String::from_utf8(frame.head[1..].to_vec()).unwrap(),
    }
}

fn receive(client: &mut Client, count: usize) -> Vec<String> {
    (0..count).map(|_| text_of(client.frame().unwrap())).collect()
}

/// Waits until a member has run the first `PSUBSCRIBE`. `INFO` describes only that member, and needs no leader.
fn wait_for_pattern(members: &Members, number: usize) {
    poll("the last command of the pipeline has begun", || {
        let Reply::Bulk(info) = command(members, number, &["INFO", "stats"]) else { panic!("INFO returns a text") };
        String::from_utf8(info).unwrap().contains("pubsub_patterns:1").then_some(())
    });
}

#[test]
fn pipelined_confirmations_keep_their_places_among_the_replies() {
    let resp2 = [
        ("SET k v", "OK"),
        ("SUBSCRIBE a", "subscribe a 1"),
        ("PING x", "pong x"),
        ("SUBSCRIBE a", "subscribe a 1"),
        ("SUBSCRIBE", "error"),
        ("GET k", "error"),
        ("UNSUBSCRIBE", "unsubscribe a 0"),
        ("PUBLISH a unheard", "0"),
        ("PSUBSCRIBE b*", "psubscribe b* 1"),
        ("RESET", "RESET"),
        ("GET k", "v"),
    ];
    let resp3 = [
        ("SET k w", "OK"),
        ("SUBSCRIBE c", "subscribe c 1"),
        ("PUBSUB NUMSUB c", "c 1"),
        ("GET k", "w"),
        ("UNSUBSCRIBE c", "unsubscribe c 0"),
        ("PING", "PONG"),
        ("PUBLISH c unheard", "0"),
    ];
    for pool in ["inline", "sharedQueue"] {
        on_each_store(&["--pool", pool], |members, number| {
            if members.addrs.len() > 1 {
                members.wait_until_connected();
            }
            let mut client = Client::connect(members.addrs[number]);
            for (hello, steps) in [("HELLO 2", &resp2[..]), ("HELLO 3", &resp3)] {
                let (lines, replies): (Vec<_>, Vec<_>) = steps.iter().copied().unzip();
                client.run(hello);
                send_all(&mut client, lines);
                assert_eq!(receive(&mut client, replies.len()), replies, "{hello}, {pool}");
            }
        });
    }
}

/// The server is frozen while both commands arrive, so it finds them at the same moment.
#[test]
fn a_publish_on_a_single_server_does_not_pass_an_earlier_subscribe() {
    for pool in ["inline", "sharedQueue"] {
        let server = store_of(1, &["--pool", pool]);
        server.start_all();
        let [mut subscriber, mut publisher] = [server.addrs[0]; 2].map(Client::connect);
        subscriber.run("SUBSCRIBE first");
        subscriber.run("PING");
        publisher.run("PING");

        for room in 0..20 {
            server.while_frozen(0, || {
                send_all(&mut subscriber, [format!("SUBSCRIBE {room}")]);
                send_all(&mut publisher, [format!("PUBLISH {room} joined")]);
            });
            assert_eq!(publisher.reply(), Some(Reply::Number(1)), "room {room}, {pool}");
            assert_eq!(receive(&mut subscriber, 2)[1], format!("message {room} joined"));
        }
    }
}

/// The leader is frozen meanwhile, so no command can have waited for it.
#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn a_subscription_begins_on_arrival_behind_thousands_of_unconfirmed_commands() {
    let mut members = Members::new(tempfile::tempdir().unwrap(), None, 3);
    members.arguments = vec!["--replication-round-trip-ms", "1000"];
    members.start_all();
    members.wait_until_connected();
    let [leader, follower, _] = members.by_role();
    let mut subscriber = Client::connect(members.addrs[follower]);
    let mut publisher = Client::connect(members.addrs[leader]);
    send_all(&mut subscriber, (0..TASKS).map(|task| format!("SUBSCRIBE {task}")));
    receive(&mut subscriber, TASKS);

    members.while_frozen(leader, || {
        send_all(&mut subscriber, (0..TASKS).map(|task| format!("UNSUBSCRIBE {task}")));
        send_all(&mut subscriber, ["PING x", "SUBSCRIBE next", "UNSUBSCRIBE next", "SUBSCRIBE next", "PSUBSCRIBE end"]);
        wait_for_pattern(&members, follower);
        subscriber.stream.set_nonblocking(true).unwrap();
        assert!(subscriber.stream.peek(&mut [0]).is_err(), "a confirmation needs the leader");
        subscriber.stream.set_nonblocking(false).unwrap();
        send_all(&mut publisher, ["PUBLISH next result", "PUBLISH end x"]);
    });

    let confirmations = (0..TASKS).map(|task| format!("unsubscribe {task} {}", TASKS - task - 1));
    assert!(confirmations.eq(receive(&mut subscriber, TASKS)));
    let mut rest = receive(&mut subscriber, 7);
    rest.retain(|text| text != "psubscribe end 2");
    let changes = ["x", "subscribe next 1", "unsubscribe next 0", "subscribe next 1"];
    assert_eq!(rest, [&changes[..], &["message next result", "pmessage end end x"]].concat());
    assert_eq!(command(&members, leader, &["PUBLISH", "next", "again"]), Reply::Number(1));
    assert_eq!(command(&members, leader, &["PUBLISH", "0", "late"]), Reply::Number(0));
}
