//! The metrics have the depth and the age of the queues with a named or a usual key, and of no other key.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use kvs_testing::resp::{Client, error};
use tempfile::tempdir;

use crate::support::{Process, assert_names, command, output, queue_series, until};

fn depths(server: &Process) -> Vec<String> {
    queue_series(server).into_iter().filter(|line| line.starts_with("length") || line.starts_with("group")).collect()
}

/// The labels of the rows whose jobs have waited for at least two seconds.
fn late(server: &Process) -> Vec<String> {
    let late = |line: &String| {
        let (labels, seconds) = line.strip_prefix("oldest_job_age_seconds")?.rsplit_once(' ')?;
        (seconds.parse::<u64>().unwrap() >= 2).then(|| labels.to_owned())
    };
    queue_series(server).iter().filter_map(late).collect()
}

#[test]
fn waiting_jobs_have_an_age_without_a_setting_and_after_a_restart() {
    let flags = ["--queues", "mail,schedule,events,bull:mail:active", "--redeliver", "own:*"];
    let lines = "LPUSH queue:a 1 2;LPUSH queue:b 3;ZADD huey.redis.a 0 job;RPUSH own:a job;LPUSH mail job;\
        XADD events 1 a 1;XGROUP CREATE events mail 0;ZADD schedule 1 job;ZADD retry 1 job;LPUSH bull:mail:active job;\
        LPUSH unknown job;LPUSH rq:queue:a:intermediate job;SELECT 3;RPUSH shop:rq:queue:a job";
    let rows = [(0, "events"), (0, "huey.redis.*"), (0, "mail"), (0, "own:*"), (0, "queue:*"), (3, "rq:queue:*")];
    let rows = rows.map(|(database, key)| format!(r#"{{db="{database}",key="{key}"}}"#));

    let here = tempdir().unwrap();
    let server = Process::start(here.path(), &flags);
    let mut client = Client::connect(server.addr);
    lines.split(';').for_each(|line| assert_eq!(error(&client.run(line)), None, "{line}"));
    until("the jobs are late", || (late(&server) == rows).then_some(()));
    server.kill();

    let server = Process::start(here.path(), &flags);
    until("the jobs are late again", || (late(&server) == rows).then_some(()));
    assert!(depths(&server).contains(&r#"length{db="0",key="queue:*"} 3"#.to_owned()));
    let status = server.admin("/status").1;
    assert!(status.contains(r#""key":"queue:*","length":3,"oldestJobAgeSeconds":"#) && !status.contains("queue:a"));

    let mut client = Client::connect(server.addr);
    for line in ["DEL queue:a queue:b own:a mail", "ZPOPMAX huey.redis.a", "XREADGROUP GROUP mail one STREAMS events >"]
    {
        client.run(line);
    }
    until("only one queue is late", || (late(&server) == rows[5..]).then_some(()));
}

#[test]
fn each_type_of_queue_is_measured_on_both_engines() {
    for engine in ["kvs", "sled"] {
        let (here, queues) =
            (tempdir().unwrap(), "list,db0=list,db1=list,zset,set,hash,stream,crowd,text,db0=a=\x06\"");
        let server = Process::start(here.path(), &["--engine", engine, "--queues", queues]);
        let mut client = Client::connect(server.addr);
        let lines = "SET text 1;RPUSH list a b c;RPUSH unnamed a;ZADD zset 1 a 2 b;SADD set a;HSET hash a 1;\
            XADD stream 1 a 1;XADD stream 2 a 1;XADD stream 3 a 1;XGROUP CREATE stream mail 0;\
            XREADGROUP GROUP mail one COUNT 1 STREAMS stream >;SELECT 1;RPUSH list a";
        let crowd = (0..33).map(|group| format!("XGROUP CREATE crowd {group} 0 MKSTREAM"));
        for line in crowd.chain(lines.split(';').map(str::to_owned)) {
            assert_eq!(error(&client.run(&line)), None, "{line}");
        }
        let expected = [
            r#"group_lag_entries{db="0",group="mail",key="stream"} 2"#,
            r#"group_pending_entries{db="0",group="mail",key="stream"} 1"#,
            r#"length{db="0",key="a=\\x06\\\""} 0"#,
            r#"length{db="0",key="crowd"} 0"#,
            r#"length{db="0",key="hash"} 1"#,
            r#"length{db="0",key="list"} 3"#,
            r#"length{db="0",key="set"} 1"#,
            r#"length{db="0",key="stream"} 3"#,
            r#"length{db="0",key="zset"} 2"#,
            r#"length{db="1",key="list"} 1"#,
        ];
        until("the queues are measured", || (depths(&server) == expected).then_some(()));
        client.run("FLUSHALL");
        let is_empty = |line: &String| !line.starts_with("group") && line.ends_with(" 0");
        until("the groups are gone", || queue_series(&server).iter().all(is_empty).then_some(()));
        assert_eq!(server.stop().matches("text is a string").count(), 1);
    }
}

#[test]
fn invalid_names_are_refused() {
    let (here, many) = (tempdir().unwrap(), (0..65).map(|number| number.to_string()).collect::<Vec<_>>().join(","));
    for (queues, advice) in [("bull:*:wait", "patterns"), ("db16=a", "db15"), ("db1=", "256"), (&many, "64")] {
        let (code, _, message) =
            output(command().current_dir(&here).args(["--addr", "127.0.0.1:0", "--queues", queues]));
        assert_ne!(code, Some(0));
        assert_names(&message, &["queues", advice]);
    }
}
