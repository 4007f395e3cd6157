//! The metrics have the depth of the queues that the settings name, and of no other key.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use kvs_testing::resp::{Client, error};
use tempfile::tempdir;

use crate::support::{Process, assert_names, command, output, queue_series, until};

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
        until("the queues are measured", || (queue_series(&server) == expected).then_some(()));
        client.run("FLUSHALL");
        let is_empty = |line: &String| line.starts_with("length") && line.ends_with(" 0");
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
