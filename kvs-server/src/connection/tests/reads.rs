//! Tests that the reads which need no round behave like all other requests.

mod fixture;

use std::borrow::Cow;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;

use kvs_engine::database::stored_key;
use kvs_engine::{Backend as _, Completion, KvsEngine as _, Operation};

use super::pipelined_gets::encode;
use super::turns::turns_of_other_tasks;
use crate::access::Credentials;
use crate::health::Health;
use crate::limits::TURN_TIME;
use crate::memory::MemoryReservation;
use crate::metrics::Figures;
use fixture::{Fixture, LONG_BYTES, NOW, Setup};

/// Commands in RESP are read from the input buffer. Lines of text are decoded first.
const ENCODINGS: [fn(&str) -> String; 2] = [encode, |commands| commands.replace(',', "\r\n") + "\r\n"];

#[tokio::test]
async fn reads_need_no_job_and_reply_as_in_a_transaction() {
    const READS: &str = "GET k,GET none,EXISTS k none k,MGET k none l,TTL k,TYPE h,OBJECT ENCODING k,STRLEN k,HGET h f,\
        HGET none f,HGETALL h,LRANGE l 0 -1,GET k,SMEMBERS s,SINTER s s,ZSCORE z m,ZRANGE z 0 -1 WITHSCORES,XLEN x";
    let mut fixture = Fixture::new().await;
    for state in ["SELECT 0", "SELECT 12,SET k other,HSET h g 2,HELLO 3"] {
        fixture.ask(&format!("{state},SADD s m,ZADD z 1.5 m")).await;
        let mut replies = Vec::new();
        for read in READS.split(',') {
            let transaction = fixture.ask(&format!("MULTI,{read},EXEC")).await;
            replies.push(transaction.strip_prefix("+OK +QUEUED *1 ").unwrap().to_owned());
        }

        fixture.take_jobs();
        for encoding in ENCODINGS {
            for (read, reply) in READS.split(',').zip(&replies) {
                assert_eq!(&fixture.ask_in(encoding, read).await, reply, "{read}");
            }
            assert_eq!(fixture.ask_in(encoding, &[READS; 4].join(",")).await, replies.concat().repeat(4));
        }
        assert_eq!(fixture.take_jobs(), 0, "after {state}");
    }
}

#[tokio::test]
async fn a_pipeline_may_arrive_in_two_parts_of_any_size() {
    let mut fixture = Fixture::new().await;
    let input = encode("HGET h f,GET k,LLEN l");
    for at in 0..input.len() {
        fixture.send(&input[..at]).await;
        tokio::task::yield_now().await;
        fixture.send(&input[at..]).await;
        assert_eq!(fixture.replies().await, "$1 1 $1 v :1 ");
    }
}

#[tokio::test]
async fn a_run_ends_at_a_write() {
    let mut fixture = Fixture::new().await;
    for encoding in ENCODINGS {
        assert_eq!(fixture.ask_in(encoding, "LLEN l,RPUSH l b,LLEN l,RPOP l,LLEN l").await, ":1 :2 :2 $1 b :1 ");
    }
}

#[tokio::test]
async fn a_read_does_not_overtake_a_pending_request() {
    for encoding in ENCODINGS {
        let mut fixture = Fixture::new().await;
        let closed = fixture.close_gate().await;
        fixture.send_to_engine(&encode("RPUSH l b")).await;
        fixture.send_to_engine(&encoding("HLEN h")).await;
        drop(closed);
        assert_eq!(fixture.replies().await, ":2 :1 ");
    }
}

#[tokio::test]
async fn a_read_waits_until_its_record_or_its_removal_is_durable() {
    let set = |key: &[u8]| Operation::Set { key: key.to_vec(), value: b"new".to_vec() };
    let remove = |key: &[u8]| Operation::Remove { key: key.to_vec() };
    for (database, write, read, reply) in [
        (0, set(b"k"), "STRLEN k", ":3 "),
        (0, set(b"k"), "EXISTS h k", ":2 "),
        (0, remove(b"k"), "EXISTS k", ":0 "),
        (1, remove(&stored_key(1, b"k")), "EXISTS k", ":0 "),
        (1, remove(&stored_key(1, b"k")), "GET k", "$-1 "),
    ] {
        let mut fixture = Fixture::new().await;
        fixture.ask(&format!("SELECT {database},SET k v")).await;
        fixture.take_jobs();

        let closed = fixture.close_gate().await;
        fixture.engine.store.submit(write, Completion::call(drop));
        fixture.send_to_engine(&encode(read)).await;
        assert!(fixture.stays_silent().await, "{read} in database {database}");
        drop(closed);
        assert_eq!(fixture.replies().await, reply);
    }
}

#[tokio::test]
async fn a_read_that_ignores_an_error_of_the_engine_does_not_hold() {
    let fixture = Fixture::new().await;
    let store = &fixture.engine.store;
    let _closed = fixture.close_gate().await;
    store.submit(Operation::Remove { key: b"k".to_vec() }, Completion::call(drop));
    assert!(!store.read_confirmed(&[Cow::Borrowed(b"k")], &mut |draft| drop(draft.get(b"k"))));
}

#[tokio::test]
async fn a_write_waits_for_a_read_of_its_key() {
    let fixture = Fixture::new().await;
    let store = &fixture.engine.store;
    let (sender, written) = mpsc::channel();
    let holds = store.read_confirmed(&[Cow::Borrowed(b"h"), Cow::Borrowed(b"k")], &mut |draft| {
        let writer = store.clone();
        let sender = sender.clone();
        std::thread::spawn(move || sender.send(writer.set("k", "new")));
        assert!(written.recv_timeout(Duration::from_millis(200)).is_err());
        assert_eq!(draft.get(b"k").unwrap().unwrap().value, b"v");
    });
    assert!(holds);
    written.recv().unwrap().unwrap();
}

/// Otherwise, the key could reappear after a restart with an earlier time.
#[tokio::test]
async fn an_expired_key_or_field_is_removed_before_the_reply() {
    let mut fixture = Fixture::new().await;
    assert_eq!(fixture.ask("PEXPIRE k 10,HSET h g 2,HPEXPIRE h 10 FIELDS 1 g").await, ":1 :1 *1 :1 ");
    fixture.clock.advance_to(NOW + 10);

    assert_eq!(fixture.ask("HLEN h").await, ":1 ");
    assert_eq!(fixture.engine.store.read(b"h", true).unwrap().unwrap().first_expiry(), None);
    assert_eq!(fixture.ask("EXISTS k").await, ":0 ");
    assert_eq!(fixture.engine.store.read(b"k", true), Ok(None));
}

#[tokio::test]
async fn each_read_has_its_own_time_and_its_own_heads() {
    let mut fixture = Fixture::new().await;
    fixture.ask("PEXPIRE k 100").await;
    let clock = fixture.clock.clone();
    fixture.after_each_read(move || clock.advance_to(clock.now() + 1));
    assert_eq!(fixture.ask("PTTL k,PTTL k").await, ":100 :99 ");

    let store = fixture.engine.store.clone();
    fixture.after_each_read(move || drop(store.remove("h")));
    assert_eq!(fixture.ask("HLEN h,HLEN h").await, ":1 :0 ");
}

#[tokio::test]
async fn a_read_that_fails_gets_the_error_of_its_job() {
    let mut fixture = Fixture::new().await;
    let long = "v".repeat(LONG_BYTES);
    fixture.ask(&format!("RPUSH long {long} {long},SELECT 1,SET k secret,SELECT 0")).await;
    for encoding in ENCODINGS {
        for (read, error) in [
            ("LLEN k", "-WRONGTYPE"),
            ("LINDEX l first", "-ERR value is not an integer"),
            ("HGET h", "-ERR wrong number"),
            ("STRLEN \0kvs/1/k", "-ERR keys that begin"),
            ("LRANGE long 0 -1", "-ERR reply in memory"),
        ] {
            let replies = fixture.ask_in(encoding, &format!("LLEN l,{read},HLEN h")).await;
            assert!(replies.starts_with(&format!(":1 {error}")) && replies.ends_with(" :1 "), "{read}: {replies:.200}");
        }
    }
}

#[tokio::test]
async fn only_a_round_loads_a_journal() {
    let mut fixture = Fixture::new().await;
    let elements = " element".repeat(3_000);
    fixture.ask(&format!("RPUSH busy{elements}")).await;
    for number in 0..10 {
        fixture.ask(&format!("LSET busy 1500 new{number}")).await;
    }

    let mut fixture = fixture.restart();
    for jobs in [1, 0] {
        assert_eq!(fixture.ask("LINDEX busy 1500").await, "$4 new9 ");
        assert_eq!(fixture.take_jobs(), jobs);
    }
}

#[tokio::test]
async fn an_mget_beyond_the_memory_of_a_reply_is_refused_whole() {
    let mut fixture = Fixture::new().await;
    fixture.ask(&format!("SET long {}", "v".repeat(LONG_BYTES))).await;
    let reply = fixture.ask("MGET long long long").await;
    assert!(reply.starts_with("-ERR") && reply.contains("MGET changed nothing"), "{reply:.200}");
}

#[tokio::test]
async fn long_replies_let_other_connections_proceed() {
    const READS: usize = 32;
    let mut fixture = Fixture::new().await;
    fixture.ask(&format!("SET long {}", "v".repeat(2 * LONG_BYTES))).await;
    let turns = turns_of_other_tasks(&fixture.server, &encode("GETRANGE long 0 -1").repeat(READS)).await;
    assert!(turns >= READS / 2, "other tasks had {turns} turns");
}

#[tokio::test]
async fn slow_reads_let_other_connections_proceed_and_count_as_long_runs() {
    const READS: usize = 20;
    // A long run takes 10 ms.
    let fixture = Fixture::with(Setup { read_delay: 10 * TURN_TIME, ..Setup::default() }).await;
    let turns = turns_of_other_tasks(&fixture.server, &encode("STRLEN k").repeat(READS)).await;
    assert!(turns >= READS / 2, "other tasks had {turns} turns");

    let long_runs = fixture.server.0.handler.scripts().long_runs.list();
    assert_eq!(long_runs.iter().filter(|run| run.command == "strlen").count(), READS);
}

#[tokio::test]
async fn each_reply_counts_for_the_memory_before_the_next_read() {
    let mut fixture = Fixture::new().await;
    fixture.ask(&format!("SET long {}", "v".repeat(LONG_BYTES))).await;
    let mut fixture = fixture.restart();
    let pool = Arc::clone(&fixture.server.0.memory);
    let (sender, used_bytes) = mpsc::channel();
    fixture.after_each_read(move || sender.send(pool.used_bytes()).unwrap());

    fixture.ask("GETRANGE long 0 -1,LLEN l").await;
    assert!(used_bytes.try_iter().last().unwrap() > LONG_BYTES / 2);
}

#[tokio::test]
async fn a_run_ends_when_memory_is_short() {
    let mut fixture = Fixture::new().await;
    let pool = Arc::clone(&fixture.server.0.memory);
    let others = Mutex::new(MemoryReservation::new(Arc::clone(&pool)));
    fixture.after_each_read(move || others.lock().unwrap().set(pool.limit_bytes()));

    assert_eq!(fixture.ask("LLEN l,LLEN l").await, ":1 :1 ");
    assert_eq!(fixture.take_jobs(), 1);
}

#[tokio::test]
async fn each_read_needs_a_valid_token_for_its_database() {
    const TOKENS: &str = "tokens: [{name: n, role: read, databases: [1], token: a-token-of-some-length}]";
    for encoding in ENCODINGS {
        let fixture = Fixture::new().await;
        let mut fixture = fixture.with_credentials(Credentials::parse(TOKENS).unwrap());
        assert!(fixture.ask_in(encoding, "HLEN h").await.starts_with("-NOAUTH"));
        assert_eq!(fixture.ask("AUTH a-token-of-some-length").await, "+OK ");
        for read in ["HLEN h", "GET k"] {
            assert!(fixture.ask_in(encoding, read).await.starts_with("-NOPERM"), "{read}");
        }

        assert_eq!(fixture.ask("SELECT 1").await, "+OK ");
        assert_eq!(fixture.ask_in(encoding, "HLEN h,GET k").await, ":0 $-1 ");
        assert_eq!(fixture.take_jobs(), 0);

        let access = Arc::clone(&fixture.server.1);
        fixture.after_each_read(move || access.replace(Credentials::default()));
        assert!(fixture.ask_in(encoding, "HLEN h,HLEN h").await.starts_with(":0 -NOAUTH"));
    }
}

#[tokio::test]
async fn reads_follow_the_state_of_their_connection() {
    let mut fixture = Fixture::new().await;
    fixture.send(&encode("MULTI")).await;
    fixture.read_until("+OK\r\n").await;
    assert_eq!(fixture.ask("HLEN h,EXEC").await, "+QUEUED *1 :1 ");

    assert!(fixture.ask("SELECT 99").await.starts_with("-ERR"));
    assert!(fixture.ask("HLEN h").await.starts_with("-ERR the last SELECT was refused"));
    fixture.send(&encode("SELECT 0,SUBSCRIBE news")).await;
    fixture.read_until("news\r\n:1\r\n").await;
    fixture.send(&encode("HLEN h")).await;
    assert!(fixture.read_until("\r\n").await.starts_with("-ERR"));
}

#[tokio::test]
async fn a_muted_read_gets_no_reply() {
    let mut fixture = Fixture::new().await;
    fixture.send_to_engine(&encode("CLIENT REPLY OFF,HLEN h")).await;
    fixture.send_to_engine(&encode("HLEN h")).await;
    assert_eq!(fixture.ask("CLIENT REPLY ON").await, "+OK ");
}

#[tokio::test]
async fn the_keys_of_a_read_are_tracked() {
    let mut fixture = Fixture::new().await;
    fixture.ask("HELLO 3,CLIENT TRACKING ON").await;
    assert_eq!(fixture.ask("HLEN h").await, ":1 ");
    fixture.send(&encode("HSET h g 2")).await;
    assert_eq!(fixture.read_until("$1\r\nh\r\n").await, ":1 >2 $10 invalidate *1 ");
}

#[tokio::test]
async fn a_read_waits_for_its_cold_records_and_pages_on_another_thread() {
    for encoding in ENCODINGS {
        for read in ["STRLEN cold", "LLEN paged"] {
            let mut fixture = Fixture::new().await;
            let disk = Arc::clone(&fixture.engine.cold.disk).lock_owned().await;
            fixture.send(&encoding(read)).await;
            assert!(fixture.stays_silent().await, "{read}");
            drop(disk);
            assert_eq!(fixture.replies().await, ":0 ");
        }
    }
}

#[tokio::test]
async fn a_member_reads_directly_only_after_a_confirmation() {
    let mut fixture = Fixture::with(Setup { is_replicated: true, ..Setup::default() }).await;
    for (is_confirmed, jobs) in [(true, 0), (false, 2), (true, 0)] {
        fixture.engine.is_confirmed.store(is_confirmed, Ordering::SeqCst);
        assert_eq!(fixture.ask("HLEN h,GET k").await, ":1 $1 v ");
        assert_eq!(fixture.take_jobs(), jobs);
    }
}

#[tokio::test]
async fn each_read_counts_for_the_metrics_the_statistics_and_the_slow_log() {
    for encoding in ENCODINGS {
        let fixture = Fixture::with(Setup { slow_request: Some(Duration::ZERO), ..Setup::default() }).await;
        let mut fixture = fixture.restart();
        fixture.send(&encoding("HLEN h,GET k,EXISTS k k none,MGET k none h,HLEN h")).await;
        assert_eq!(fixture.read_until("$-1\r\n$-1\r\n:1\r\n").await, ":1 $1 v :2 *3 $1 v ");

        let text = fixture.server.0.metrics.text(&Figures::default(), &Health::default());
        for line in [
            "kvs_requests_total{op=\"read\",outcome=\"ok\"} 2",
            "kvs_requests_total{op=\"exists\",outcome=\"ok\"} 3",
            "kvs_request_duration_seconds_count{op=\"get\"} 4",
            "kvs_reads_total{result=\"hit\"} 2",
            "kvs_reads_total{result=\"miss\"} 2",
            "kvs_frames_received_total{protocol=\"resp\"} 5",
            "kvs_slow_requests_total 5",
        ] {
            assert!(text.lines().any(|found| found == line), "no `{line}` in {text}");
        }
        let log = fixture.server.0.handler.slow_log().section();
        let commands = log["requests"].as_array().unwrap().iter().map(|request| request["command"].as_str().unwrap());
        assert_eq!(Vec::from_iter(commands), ["hlen", "mget", "exists", "get", "hlen"]);

        let statistics = fixture.ask("INFO commandstats").await;
        for calls in ["hlen:calls=2,", "get:calls=1,", "exists:calls=1,", "mget:calls=1,"] {
            assert!(statistics.contains(&format!("cmdstat_{calls}")), "{statistics}");
        }
    }
}
