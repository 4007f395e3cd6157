//! Tests the field `shard` of requests, and the codes of the errors of shards.
#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

use kvs_protocol::{ErrorCode, Request, RequestSender, Response, Verb, WireError};

#[tokio::test]
async fn only_requests_about_all_keys_name_their_shard() {
    let mut sent = Vec::new();
    let mut sender = RequestSender::new(&mut sent);
    sender.select_shard(Some(31));
    sender.send(&Verb::Get { key: b"k".to_vec() }.into()).await.unwrap();
    sender.send(&Verb::Count.into()).await.unwrap();
    let watch = Verb::Watch(Box::default());
    sender.send_now(&watch.clone().into()).await.unwrap();
    let lines: Vec<&[u8]> = sent.split(|byte| *byte == b'\n').collect();
    assert_eq!(lines[0], br#"{"get":{"key":"k"}}"#);
    assert_eq!(Request::decode(lines[1]), Ok(Request { shard: Some(31), ..Verb::Count.into() }));
    assert_eq!(Request::decode(lines[2]), Ok(Request { shard: Some(31), ..watch.into() }));
}

#[test]
fn an_invalid_shard_is_refused() {
    let lines =
        ["32", "-1", "null", r#""1""#, r#"1,"shard":1"#].map(|value| format!(r#"{{"count":{{}},"shard":{value}}}"#));
    for line in lines.iter().map(String::as_str).chain([r#"{"batch":[{"rm":{"key":"k"},"shard":1}]}"#]) {
        let error = Request::decode(line.as_bytes()).unwrap_err().body.unwrap_err();
        assert_eq!(error.code, ErrorCode::InvalidRequest, "{line}");
    }
}

#[test]
fn the_errors_of_shards_have_codes_of_their_own() {
    for (message, code) in [("MOVED 7 here:1", "moved"), ("CLUSTERDOWN wait", "no_leader"), ("other", "wrong_value")] {
        let mut line = Vec::new();
        Response::from(WireError::received(ErrorCode::WrongValue, message.to_owned())).encode(&mut line);
        let expected = format!("{{\"error\":{{\"code\":\"{code}\",\"message\":\"{message}\"}}}}\n");
        assert_eq!(String::from_utf8(line).unwrap(), expected);
    }
}
