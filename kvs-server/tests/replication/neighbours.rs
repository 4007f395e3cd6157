//! Tests a queue that shares its store with a cache, with broadcasts and with large requests.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use kvs_torture::{FileSystem, LoopMount};

use crate::replication::group::{MEMBERS, Members, poll};
use crate::replication::stores::{follower, store_of};
use crate::support::{Process, assert_names};
use kvs_testing::resp::Reply::{self, Array, Bulk, Number};
use kvs_testing::resp::{Client, bulk, command, is_error, ok};

const JOBS: usize = 100;
/// As in Sidekiq, the client pushes the job in a second request.
const TAKE_DUE: &str = "local job = redis.call('ZRANGE', 'schedule', 0, 0)[1] if job then redis.call('ZREM', 'schedule', job) end return job";
const MOVE_DUE: &str = "local job = redis.call('ZRANGE', 'retry', 0, 0)[1] redis.call('ZREMRANGEBYRANK', 'retry', 0, 0) return redis.call('RPUSH', 'due', job)";

/// The members and the MiB of each volume: one server, and a group, which needs twice the space.
pub(super) const fn stores(mebibytes: u64) -> [(usize, u64); 2] {
    [(1, mebibytes), (MEMBERS, 2 * mebibytes)]
}

/// Starts a store whose members have volumes of this size.
pub(super) fn on_volumes(count: usize, mebibytes: u64, arguments: &[&'static str]) -> (Members, Vec<LoopMount>) {
    let disks: Vec<_> = (0..count).map(|_| LoopMount::new(FileSystem::Ext4Ordered, mebibytes).unwrap()).collect();
    let members = store_of(count, arguments);
    disks.iter().enumerate().for_each(|(number, disk)| put_on(disk, &members, number));
    members.start_all();
    (members, disks)
}

fn put_on(disk: &LoopMount, members: &Members, number: usize) {
    std::fs::create_dir(disk.directory().join("data")).unwrap();
    std::os::unix::fs::symlink(disk.directory().join("data"), members.data(number)).unwrap();
}

fn text(reply: &Reply) -> String {
    if let Bulk(bytes) = reply { String::from_utf8(bytes.clone()).unwrap() } else { panic!("{reply:?}") }
}

#[test]
#[ignore = "needs root, to mount file systems"]
fn workers_start_and_put_their_jobs_back_on_a_volume_that_others_keep_full() {
    for (count, mebibytes) in stores(64) {
        let (members, disks) = on_volumes(count, mebibytes, &[]);
        let connect = || Client::connect(members.addrs[follower(&members)]);
        let (mut cache, mut producer, page) = (connect(), connect(), "x".repeat(200_000));
        for job in 0..JOBS {
            assert_eq!(producer.ask(&["ZADD", "schedule", "1", &format!("reminder {job}")]), Number(1));
            assert!(matches!(producer.ask(&["LPUSH", "mail", &format!("mail {job}")]), Number(_)));
        }
        let mut pages = 0..;
        let mut fill = || {
            while cache.ask(&["SET", &format!("page:{}", pages.next().unwrap()), &page]) == ok() {}
            let refusal = std::iter::repeat_with(|| producer.ask(&["LPUSH", "reports", &page]))
                .find(|reply| !matches!(reply, Number(_)));
            assert!(is_error(&refusal.unwrap(), "MISCONF"));
        };
        fill();
        let mut pool = [connect(), connect()];
        assert_eq!(pool[0].ask(&["SADD", "workers", "web-1"]), Number(1));
        poll("a worker starts", || (pool[0].ask(&["SET", "worker:web-1:started", "now"]) == ok()).then_some(()));
        for turn in 0..JOBS {
            fill();
            let due = text(&pool[0].ask(&["EVAL", TAKE_DUE, "0"]));
            assert!(matches!(pool[0].ask(&["LPUSH", "default", &due]), Number(_)), "{due}");
            // Another connection of the pool files the retry.
            let failed = text(&pool[turn % 2].ask(&["RPOP", "mail"]));
            assert_eq!(pool[1 - turn % 2].ask(&["ZADD", "retry", "9", &failed]), Number(1), "{failed}");
        }

        // Clients that connect for each request use up the share of all writes on credit. As in Laravel, a new worker
        // moves the due jobs before its first pop.
        while matches!(connect().ask(&["LPUSH", "reports", &page]), Number(_)) {}
        assert_eq!(connect().ask(&["EVAL", MOVE_DUE, "0"]), Number(1));

        // A worker that writes more than it takes is stopped before it could lose a job.
        let refusal = loop {
            match pool[0].ask(&["RPOP", "default"]) {
                Bulk(job) => {
                    let grown = [&job, page.as_bytes()].concat();
                    assert!(matches!(pool[0].ask(&[&b"LPUSH"[..], b"failed", &grown]), Number(_)));
                }
                reply => break reply,
            }
        };
        assert!(is_error(&refusal, "MISCONF"), "{refusal:?}");
        // A job that was handed out still stores its result, as Celery does, but no other key beside it.
        let (mut backend, result) = (connect(), "r".repeat(1_000));
        assert_eq!(backend.ask(&["SETEX", "shop:celery-task-meta-1", "60", &result]), ok());
        for (other, is_stored) in [("PUBLISH celery-task-meta-2 done", true), ("SET page 1", false)] {
            for line in ["MULTI", &format!("SETEX celery-task-meta-2 60 {result}"), other] {
                backend.run(line);
            }
            assert_eq!(is_error(&backend.run("EXEC"), "MISCONF"), !is_stored, "{other}");
        }
        let length =
            |client: &mut Client, key| if let Number(length) = client.ask(&["LLEN", key]) { length } else { 0 };
        assert_eq!(length(&mut pool[0], "default") + length(&mut pool[0], "failed"), i64::try_from(JOBS).unwrap());
        drop((members, disks));
    }
}

#[test]
#[ignore = "needs root, to mount file systems"]
fn a_named_cache_is_evicted_before_any_write_is_refused() {
    for (count, mebibytes) in stores(96) {
        let flags = ["--cache-databases=1", "--cache-prefixes=page:", "--cache-only-expiring=false"];
        let (members, disks) = on_volumes(count, mebibytes, &flags);
        let connect = || Client::connect(members.addrs[follower(&members)]);
        let (mut client, mut apart, mut subscriber) = (connect(), connect(), connect());
        assert_eq!(
            [apart.ask(&["SELECT", "1"]), client.ask(&["CONFIG", "SET", "notify-keyspace-events", "Eeg"])],
            [ok(), ok()]
        );
        subscriber.ask(&["PSUBSCRIBE", "__keyevent@0__:*"]);
        let (page, turns, mut caching) = ("x".repeat(400_000), 300, connect());
        caching.run("HELLO 3");
        for turn in 0..turns {
            assert_eq!(client.ask(&["SET", &format!("page:{turn}"), &page]), ok(), "{turn}");
            if turn == 0 {
                assert_eq!(["CLIENT TRACKING ON", "EXISTS page:0"].map(|line| caching.run(line)), [ok(), Number(1)]);
            }
            assert_eq!(apart.ask(&["HSET", &turn.to_string(), "body", &page]), Number(1), "{turn}");
            assert_eq!(client.ask(&["SET", &format!("session:{turn}"), "ann"]), ok());
            assert_eq!(client.ask(&["LPUSH", "jobs", "job"]), Number(turn + 1));
        }
        assert!((0..turns).all(|turn| client.ask(&["GET", &format!("session:{turn}")]) == bulk("ann")));
        let last = (turns - 1).to_string();
        assert_eq!([client.ask(&["EXISTS", "page:0"]), apart.ask(&["EXISTS", "0"])], [Number(0), Number(0)]);
        assert_eq!(
            [client.ask(&["EXISTS", &format!("page:{last}")]), apart.ask(&["EXISTS", &last])],
            [Number(1), Number(1)]
        );
        let Some(Array(event)) = subscriber.reply() else { panic!("no event") };
        assert_eq!(event[2..], [bulk("__keyevent@0__:evicted"), bulk("page:0")]);
        let pushed: Vec<_> = caching.frame().unwrap().items.into_iter().map(Reply::from).collect();
        assert_eq!(pushed, [bulk("invalidate"), Array(vec![bulk("page:0")])]);
        // The head of a growing collection never gets old. A group takes long to show that.
        for turn in 0..if count == 1 { turns } else { kvs_testing::sized(0, turns, turns) } {
            assert_eq!(client.ask(&["HSET", "page:all", &turn.to_string(), &page]), Number(1), "{turn}");
        }
        assert!(!text(&client.ask(&["INFO", "stats"])).contains("evicted_keys:0"));
        assert!((0..count).all(|number| members.with(number, |server| server.metric("kvs_evicted_keys_total")) > 0.0));
        drop((members, disks));
    }
}

/// Which of a job, a counter, a tag and an entry without an expiry outlast the entries with an expiry.
fn survivors(only_expiring: &[&'static str]) -> Vec<&'static str> {
    let flags = ["--cache-databases=0", "--cache-prefixes=cache:", "--cache-max-data-bytes=33554432"];
    let members = store_of(1, &[&flags, only_expiring].concat());
    members.start_all();
    let (mut client, page) = (Client::connect(members.addrs[0]), "x".repeat(1_000_000));
    let writes = ["HSET job name greet", "INCR counter", "SADD cache:tag price", "INCR cache:forever"];
    assert_eq!(writes.map(|line| client.run(line)), [const { Number(1) }; 4]);
    assert_eq!(["SADD recent page", "EXPIRE recent 3600"].map(|line| client.run(line)), [Number(1), Number(1)]);

    (0..36).for_each(|key| assert_eq!(client.ask(&["SET", &key.to_string(), &page, "EX", "3600"]), ok()));
    poll("the oldest entries are evicted", || (client.run("EXISTS recent 0") == Number(0)).then_some(()));
    assert_eq!(client.run("EXISTS 20 35"), Number(2));
    let status = members.admin(0, "/status").1;
    assert!(status.contains(r#""evictionCause":"maxDataBytes""#) && !status.contains("evictionBlockedBy"), "{status}");

    let keys = ["job", "counter", "cache:tag", "cache:forever"];
    keys.into_iter().filter(|key| client.ask(&["EXISTS", key]) == Number(1)).collect()
}

#[test]
fn jobs_counters_and_tags_outlast_the_entries_of_a_cache() {
    assert_eq!(survivors(&[]), ["job", "counter", "cache:tag"]);
}

#[test]
fn a_written_setting_keeps_all_keys_without_an_expiry_or_none() {
    assert_eq!(survivors(&["--cache-only-expiring"]), ["job", "counter", "cache:tag", "cache:forever"]);
    assert_eq!(survivors(&["--cache-only-expiring", "false"]), [""; 0]);
}

#[test]
#[ignore = "needs root, to mount file systems"]
fn a_refusal_names_the_setting_if_keys_without_an_expiry_fill_the_cache() {
    for (count, mebibytes) in stores(64) {
        let (members, disks) = on_volumes(count, mebibytes, &["--cache-databases=0"]);
        let (mut client, page) = (Client::connect(members.addrs[follower(&members)]), "x".repeat(200_000));
        let mut replies = (0..).map(|key: u32| client.ask(&["SET", &key.to_string(), &page]));
        let refusal = poll("the refusal names the setting", || {
            replies.find(|reply| *reply != ok()).filter(|reply| format!("{reply:?}").contains("cache.onlyExpiring"))
        });
        assert!(is_error(&refusal, "MISCONF"), "{refusal:?}");
        assert_eq!(client.run("EXISTS 0"), Number(1));
        drop((members, disks));
    }
}

#[test]
fn named_queues_and_their_holds_outlast_a_cache_that_covers_them() {
    let directory = tempfile::tempdir().unwrap();
    let flags = "--cache-databases=0 --cache-only-expiring=false --cache-max-data-bytes=33554432 --queues=events,due --redeliver=celery*";
    let server = Process::start(directory.path(), &flags.split(' ').collect::<Vec<_>>());
    let mut client = Client::connect(server.addr);
    let kept = ["RPUSH celery job", "XADD events * a 1", "ZADD due 1 job", "RPUSH {celery}:abandoned job"];
    let holds = ["HSET {celery}:held field job", "HSET kvs:redeliver celery 0"];
    let evicted = ["SET celery-task-meta-1 done", "RPUSH recent page", "HSET seat:held by ann"];
    for line in [&kept[..], &holds, &evicted].concat() {
        client.run(line);
    }

    let page = "x".repeat(1_000_000);
    (0..36).for_each(|key| assert_eq!(client.ask(&["SET", &key.to_string(), &page]), ok()));
    let others = "EXISTS celery-task-meta-1 recent seat:held 0";
    poll("the oldest keys are evicted", || (client.run(others) == Number(0)).then_some(()));
    assert_eq!(client.run("EXISTS celery events due {celery}:abandoned {celery}:held kvs:redeliver"), Number(6));
    assert_names(&server.stop(), &["the cache covers the queue events", "BullMQ"]);
}

#[test]
fn jobs_in_flight_outlast_a_cache_without_named_queues() {
    let directory = tempfile::tempdir().unwrap();
    let flags = ["--cache-databases=0", "--cache-only-expiring=false", "--cache-max-data-bytes=33554432"];
    let server = Process::start(directory.path(), &flags);
    let mut client = Client::connect(server.addr);
    for line in ["HSET {mail}:held field job", "RPUSH {mail}:abandoned job", "HSET kvs:redeliver mail 0"] {
        assert_eq!(client.run(line), Number(1));
    }

    let page = "x".repeat(1_000_000);
    (0..36).for_each(|key| assert_eq!(client.ask(&["SET", &key.to_string(), &page]), ok()));
    poll("the oldest key is evicted", || (client.run("EXISTS 0") == Number(0)).then_some(()));
    assert_eq!(client.run("EXISTS {mail}:held {mail}:abandoned kvs:redeliver"), Number(3));
}

#[test]
#[ignore = "needs root, to mount file systems"]
fn the_cache_leaves_room_for_a_smaller_member_that_is_away() {
    let disk = LoopMount::new(FileSystem::Ext4Ordered, 144).unwrap();
    // With a size, the free space of the machine's own disk does not matter.
    let flags = ["--cache-databases=0", "--cache-max-data-bytes=1000000000", "--cache-only-expiring=false"];
    let members = store_of(MEMBERS, &flags);
    put_on(&disk, &members, 2);
    members.start_all();
    drop(members.take(2));
    let (mut client, page) = (Client::connect(members.addrs[members.leader()]), "x".repeat(1_000_000));
    (0..48).for_each(|key| assert_eq!(client.ask(&["SET", &key.to_string(), &page]), ok()));
    poll("the oldest key is evicted", || (client.run("EXISTS 0") == Number(0)).then_some(()));
    assert!((0..2).any(|number| members.admin(number, "/status").1.contains("smallerMember")));
}

fn peak_kib(server: &Process) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", server.pid())).unwrap();
    status.split_once("VmHWM:").unwrap().1.split_whitespace().next().unwrap().parse().unwrap()
}

#[test]
fn a_broadcast_is_held_once() {
    let directory = tempfile::tempdir().unwrap();
    let server = Process::start(directory.path(), &[]);
    let mut subscribers: Vec<_> = (0..60).map(|_| Client::connect(server.addr)).collect();
    subscribers.iter_mut().for_each(|subscriber| drop(subscriber.ask(&["SUBSCRIBE", "news"])));
    let (message, before_kib) = ("m".repeat(1_000_000), peak_kib(&server));
    assert_eq!(Client::connect(server.addr).ask(&["PUBLISH", "news", &message]), Number(60));
    // The reply must not land inside of the message.
    subscribers[0].send(command(&["PING"]));
    for subscriber in &mut subscribers {
        assert!(matches!(subscriber.reply(), Some(Array(words)) if words[2] == bulk(&message)));
    }
    assert_eq!(subscribers[0].reply(), Some(Array(vec![bulk("pong"), bulk("")])));
    assert!(peak_kib(&server) - before_kib < 30_000);
}

#[test]
fn the_limit_of_a_reply_holds_for_all_streams_and_entries_together() {
    let directory = tempfile::tempdir().unwrap();
    let server = Process::start(directory.path(), &[]);
    let mut client = Client::connect(server.addr);
    assert_eq!(client.ask(&["XADD", "s", "1-1", "f", &"x".repeat(6_000_000)]), bulk("1-1"));
    assert_eq!(client.ask(&["XGROUP", "CREATE", "s", "g", "0"]), ok());
    assert!(matches!(client.ask(&["XREADGROUP", "GROUP", "g", "c", "STREAMS", "s", ">"]), Array(_)));
    let streams = [&["STREAMS"][..], &["s"; 12], &["0"; 12]].concat();
    for words in [
        [&["XREAD"][..], &streams].concat(),
        [&["XREADGROUP", "GROUP", "g", "c"][..], &streams].concat(),
        [&["XCLAIM", "s", "g", "c", "0"][..], &["1-1"; 12]].concat(),
    ] {
        assert!(matches!(client.ask(&words), Reply::Error(text) if text.contains("67108864")), "{}", words[0]);
    }
}

#[test]
fn a_script_scans_page_by_page() {
    let directory = tempfile::tempdir().unwrap();
    let server = Process::start(directory.path(), &[]);
    let mut client = Client::connect(server.addr);
    assert_eq!(client.ask(&["EVAL", "for n = 1, 2500 do redis.call('SET', n, n) end return 1", "0"]), Number(1));
    let mut page = |cursor: &str| {
        let script = "local page = redis.call('SCAN', ARGV[1]) return {page[1], #page[2]}";
        let Array(page) = client.ask(&["EVAL", script, "0", cursor]) else { panic!("no page") };
        (text(&page[0]), page[1].clone())
    };
    let (second, first_keys) = page("0");
    let (third, second_keys) = page(&second);
    assert_eq!((first_keys, second_keys, page(&third)), (Number(1000), Number(1000), ("0".to_owned(), Number(500))));
    // The cursor of another index begins the scan again.
    assert_eq!(page(&(third.parse::<u64>().unwrap() ^ 1 << 45).to_string()).0, second);
}
