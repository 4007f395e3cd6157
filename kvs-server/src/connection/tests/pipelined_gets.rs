//! Tests that the GETs which are served from the undecoded input behave like all other requests.

use std::time::Duration;

use kvs_engine::KvsEngine as _;
use kvs_testing::Doubled;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};

use super::{CountingEngine, connection_of, server_of};
use crate::limits::Limits;

/// Encodes commands that are separated by commas.
pub(super) fn encode(commands: &str) -> String {
    let bulk = |word: &str| format!("${}\r\n{word}\r\n", word.len());
    let array =
        |text: &str| format!("*{}\r\n{}", text.split(' ').count(), String::from_iter(text.split(' ').map(bulk)));
    commands.split(',').map(array).collect()
}

fn connect(engine: &CountingEngine) -> DuplexStream {
    engine.memory.set("k", "v").unwrap();
    let (client, stream) = tokio::io::duplex(64 * 1024);
    tokio::spawn(connection_of(&server_of(Doubled(engine.clone()), Limits::for_values(1024), None), stream).serve());
    client
}

/// In `replies`, a space stands for a line end.
pub(super) async fn exchange(client: &mut DuplexStream, input: &str, replies: &str) {
    let expected = replies.replace(' ', "\r\n");
    let mut received = vec![0; expected.len()];
    client.write_all(input.as_bytes()).await.unwrap();
    tokio::time::timeout(Duration::from_secs(30), client.read_exact(&mut received)).await.unwrap().unwrap();
    assert_eq!(String::from_utf8_lossy(&received), expected, "after {input:?}");
}

#[tokio::test]
async fn gets_follow_the_state_of_their_connection() {
    let mut client = connect(&CountingEngine::default());
    for (commands, replies) in [
        ("GET k,get other,SET k w,GET k", "$1 v $-1 +OK $1 w "),
        ("MULTI", "+OK "),
        ("GET k,GET k", "+QUEUED +QUEUED "),
        ("DISCARD,SELECT 1", "+OK +OK "),
        ("GET k,GET k", "$-1 $-1 "),
        ("SELECT 0,LPUSH list a", "+OK :1 "),
        ("GET k,GET list", "$1 w -WRONGTYPE"),
    ] {
        exchange(&mut client, &encode(commands), replies).await;
    }
}

#[tokio::test]
async fn a_pipeline_may_arrive_in_two_parts_of_any_size() {
    let (mut client, input) = (connect(&CountingEngine::default()), encode("GET other,GET k,GET k,ECHO end"));
    for at in 0..input.len() {
        client.write_all(&input.as_bytes()[..at]).await.unwrap();
        tokio::time::sleep(Duration::from_millis(1)).await;
        exchange(&mut client, &input[at..], "$-1 $1 v $1 v $3 end ").await;
    }
}

#[tokio::test]
async fn a_long_pipeline_waits_for_a_cold_key_in_its_middle() {
    let engine = CountingEngine::default();
    let (mut client, disk, gets) = (connect(&engine), engine.disk.lock().await, encode("GET k").repeat(64));
    exchange(&mut client, &format!("{gets}{}{gets}", encode("GET cold")), &"$1 v ".repeat(64)).await;
    assert!(tokio::time::timeout(Duration::from_millis(20), client.read_u8()).await.is_err());
    drop(disk);
    exchange(&mut client, "", &format!("$-1 {}", "$1 v ".repeat(64))).await;
}
