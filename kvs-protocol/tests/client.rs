//! Tests the client against a minimal server, over an in-memory stream.
#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

use kvs_protocol::{Answer, Client, ClientError, ErrorCode, FrameBuffer, Request, Response, Verb, WireError};
use tokio::io::{AsyncWriteExt as _, DuplexStream};

/// A fake server that handles `requests` requests and then returns. It responds to a `get` with the key, to a `ping`
/// with null, and to a `set` with an error.
async fn echo(mut stream: DuplexStream, requests: usize) {
    let mut frames = FrameBuffer::new(1_000_000);
    for _ in 0..requests {
        let request = loop {
            if let Some(line) = frames.next_line().unwrap() {
                break Request::decode(line).unwrap();
            }
            assert_ne!(frames.fill_from(&mut stream).await.unwrap(), 0, "the client disconnected");
        };
        let body = match request.verb {
            Verb::Get { key } => Ok(Answer::Bytes(key)),
            Verb::Set { .. } => Err(WireError::new(ErrorCode::NoSpace, "full")),
            _ => Ok(Answer::Null),
        };
        let mut out = Vec::new();
        Response { body, id: request.id }.encode(&mut out);
        stream.write_all(&out).await.unwrap();
    }
}

fn get(number: usize) -> Request {
    Verb::Get { key: number.to_string().into_bytes() }.into()
}

#[tokio::test]
async fn a_pipeline_larger_than_the_buffers_does_not_deadlock() {
    // Each direction buffers only 64 bytes, so the test deadlocks unless the client reads while it sends.
    let (ours, theirs) = tokio::io::duplex(64);
    let server = tokio::spawn(echo(theirs, 10_001));
    let mut client = Client::new(ours);
    let requests: Vec<Request> = (0..10_000).map(get).collect();
    let responses = client.pipeline(&requests).await.unwrap();
    assert_eq!(responses.len(), 10_000);
    for (number, response) in responses.into_iter().enumerate() {
        assert_eq!(response.body.unwrap(), Answer::Bytes(number.to_string().into_bytes()));
    }
    assert_eq!(client.get("after").await.unwrap(), Some(b"after".to_vec()));
    server.await.unwrap();
}

#[tokio::test]
async fn a_refusal_has_a_code_and_keeps_the_connection_usable() {
    let (ours, theirs) = tokio::io::duplex(1024);
    tokio::spawn(echo(theirs, 2));
    let mut client = Client::new(ours);
    let error = client.set("k", "v").await.unwrap_err();
    assert_eq!((error.code(), error.to_string().as_str()), (Some(ErrorCode::NoSpace), "full"));
    client.ping().await.unwrap();
}

#[tokio::test]
async fn the_server_error_is_returned_even_if_sending_fails() {
    let (ours, mut theirs) = tokio::io::duplex(1024);
    theirs.write_all(b"{\"error\":{\"code\":\"too_large\",\"message\":\"too long\"}}\n").await.unwrap();
    drop(theirs);
    let mut client = Client::new(ours);
    let error = client.set("k", vec![b'v'; 100_000]).await.unwrap_err();
    assert_eq!(error.code(), Some(ErrorCode::TooLarge), "{error}");
    assert!(matches!(client.ping().await.unwrap_err(), ClientError::Broken));
}

#[tokio::test]
async fn calls_after_a_lost_connection_fail_with_broken() {
    let (ours, theirs) = tokio::io::duplex(1024);
    tokio::spawn(echo(theirs, 1));
    let mut client = Client::new(ours);
    client.ping().await.unwrap();
    let error = client.ping().await.unwrap_err();
    assert!(matches!(error, ClientError::ConnectionClosed | ClientError::Io(_)), "{error}");
    assert!(matches!(client.ping().await.unwrap_err(), ClientError::Broken));
}

#[tokio::test]
async fn the_response_to_a_cancelled_call_never_reaches_the_next_call() {
    let (ours, mut theirs) = tokio::io::duplex(1024);
    let mut client = Client::new(ours);
    tokio::select! {
        biased;
        value = client.get("first") => panic!("a response before the server sent one: {value:?}"),
        () = tokio::task::yield_now() => {}
    }
    theirs.write_all(b"{\"ok\":\"first\"}\n").await.unwrap();
    assert!(matches!(client.get("second").await.unwrap_err(), ClientError::Broken));
}

#[tokio::test]
async fn a_response_in_another_protocol_is_reported() {
    let (ours, mut theirs) = tokio::io::duplex(1024);
    theirs.write_all(b"-ERR unknown command\r\n").await.unwrap();
    let error = Client::new(ours).ping().await.unwrap_err();
    assert!(matches!(error, ClientError::NotAResponse(_)), "{error}");
}
