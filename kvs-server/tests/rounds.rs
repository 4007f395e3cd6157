//! Writes that wait for a round on a single server, on real sockets.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::path::Path;

use kvs_protocol::names::PoolStrategy;

use crate::support::{Process, until};
use kvs_testing::resp::Reply::{Array, Number};
use kvs_testing::resp::{Client, Reply, bulk, command, ok};

/// Sends the commands in one write, and returns their replies.
fn pipeline(client: &mut Client, lines: &[String]) -> Vec<Reply> {
    client.send(lines.iter().flat_map(|line| command(&line.split(' ').collect::<Vec<_>>())).collect::<Vec<_>>());
    lines.iter().map(|_| client.reply().unwrap()).collect()
}

#[test]
fn no_request_passes_a_waiting_write_of_its_connection() {
    let queued = || Reply::Word("QUEUED".into());
    for pool in PoolStrategy::ALL {
        let directory = tempfile::tempdir().unwrap();
        let server = Process::start(directory.path(), &["--pool", &pool.to_string()]);
        let check = |own: usize| {
            let steps = [
                ("INCR n", Number(1)),
                ("SET n 10", ok()),
                ("SET n 20", ok()),
                ("INCR n", Number(21)),
                ("GET n", bulk("21")),
                ("RPUSH l a", Number(1)),
                ("RPUSH l b", Number(2)),
                ("LLEN l", Number(2)),
                ("RPUSH l c", Number(3)),
                ("WATCH l", ok()),
                ("MULTI", ok()),
                ("LPOP l", queued()),
                ("EXEC", Array(vec![bulk("a")])),
                ("INCR n", Number(22)),
                ("DEL n", Number(1)),
                ("LPOP l", bulk("b")),
                ("DEL l", Number(1)),
            ];
            let (lines, expected): (Vec<_>, Vec<_>) = steps.into_iter().map(|(line, to)| (line.to_owned(), to)).unzip();
            let client = &mut Client::connect(server.addr);
            assert_eq!(client.ask(&["SELECT", &own.to_string()]), ok());
            (0..20).for_each(|_| assert_eq!(pipeline(client, &lines), expected, "{pool}"));
        };
        std::thread::scope(|scope| (0..4).for_each(|own| drop(scope.spawn(move || check(own)))));
    }
}

#[test]
fn pipelined_pushes_share_their_pages_whose_memory_is_reported() {
    let directory = tempfile::tempdir().unwrap();
    let server = Process::start(directory.path(), &[]);
    let lines = vec![format!("LPUSH list {}", "v".repeat(150)); 1000];
    assert_eq!(pipeline(&mut Client::connect(server.addr), &lines), (1..=1000).map(Number).collect::<Vec<_>>());
    // Alone, a push logs about 2,500 bytes.
    let bytes = server.metric("kvs_wal_written_bytes_total") / 1000.0;
    assert!(bytes < 1500.0, "{bytes} bytes for each push");
    for kind in ["nodes", "journals"] {
        let bytes = || server.metric(&format!("kvs_engine_collection_memory_bytes{{kind=\"{kind}\"}}"));
        until(kind, || {
            (pipeline(&mut Client::connect(server.addr), &lines[..1]).len() == 1 && bytes() > 0.0).then_some(())
        });
    }
    assert_eq!(Client::connect(server.addr).ask(&["DEL", "list"]), Number(1));
    assert_eq!(server.metric(r#"kvs_engine_collection_memory_bytes{kind="journals"}"#), 0.0);
}

#[test]
fn ten_pushes_of_one_round_wake_ten_clients() {
    let directory = tempfile::tempdir().unwrap();
    let server = Process::start(directory.path(), &[]);
    let mut workers: Vec<_> = (0..10).map(|_| Client::connect(server.addr)).collect();
    workers.iter_mut().for_each(|worker| worker.send("BLPOP jobs 0\r\n"));
    until("all clients are blocked", || (server.metric("kvs_blocked_clients") == 10.0).then_some(()));
    pipeline(&mut Client::connect(server.addr), &vec!["RPUSH jobs job".to_owned(); 10]);
    workers.iter_mut().for_each(|worker| assert_eq!(worker.reply(), Some(Array(vec![bulk("jobs"), bulk("job")]))));
}

/// The short replies lower the estimate, so that many scripts with long replies wait in the queue together.
#[test]
fn writes_that_wait_for_memory_run_when_their_client_reads() {
    const SCRIPTS: usize = 40;
    let directory = tempfile::tempdir().unwrap();
    let server =
        Process::start(directory.path(), &["--max-value-bytes", "1000", "--limits-in-flight-bytes", "8388608"]);
    let script = "redis.call('INCR', 'runs') return string.rep('x', ARGV[1])";
    let (client, other) = (&mut Client::connect(server.addr), &mut Client::connect(server.addr));
    (0..10).for_each(|_| assert_eq!(client.ask(&["EVAL", script, "0", "1"]), bulk("x")));
    client.send(command(&["EVAL", script, "0", "1000000"]).repeat(SCRIPTS));
    until("a script has run", || (other.ask(&["GET", "runs"]) != bulk("10")).then_some(()));
    (0..SCRIPTS).for_each(|_| assert!(client.reply() == Some(bulk("x".repeat(1_000_000)))));
    assert_eq!(other.ask(&["GET", "runs"]), bulk((10 + SCRIPTS).to_string()));
}

/// The numbers of the journal in the last head that a store has logged.
fn last_journal(directory: &Path) -> Option<(u64, u64)> {
    let log = std::fs::read(directory.join("00000001.log")).unwrap();
    let (first, end) = String::from_utf8_lossy(&log)
        .rsplit_once("]+")?
        .1
        .split_once('"')?
        .0
        .split_once('-')
        .map(|(first, end)| (first.parse().ok(), end.parse().ok()))?;
    first.zip(end)
}

#[test]
fn an_idle_journal_is_retired_without_ending_a_watch() {
    let directory = tempfile::tempdir().unwrap();
    let server = Process::start(directory.path(), &["--data-dir", "data"]);
    let (client, data) = (&mut Client::connect(server.addr), directory.path().join("data"));
    for number in 1..=60 {
        assert_eq!(client.ask(&["RPUSH", "list", &format!("{number:100}")]), Number(number));
    }
    assert_eq!(client.ask(&["WATCH", "list"]), ok());
    assert!(last_journal(&data).is_some_and(|(first, end)| first < end));
    until("the journal is retired", || last_journal(&data).filter(|(first, end)| first == end));
    let replies = pipeline(client, &["MULTI", "RPOP list", "EXEC"].map(str::to_owned));
    assert_eq!(replies[2], Array(vec![bulk(format!("{:100}", 60))]));
}
