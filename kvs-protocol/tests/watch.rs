//! Tests the request `watch` and its responses.
#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

use kvs_protocol::watch::{Watch, WatchLine};
use kvs_protocol::{ErrorCode, Request, RequestId, Verb};

#[test]
fn a_watch_is_decoded_as_it_was_encoded() {
    let verb = Verb::Watch(Box::new(Watch { prefix: vec![0xff], after: Some("a-1".into()) }));
    let full = Request { verb, id: Some(RequestId::Number(7)), database: Some(3), shard: None };
    let mut line = Vec::new();
    full.encode(&mut line);
    assert_eq!(line, b"{\"watch\":{\"prefix64\":\"/w==\",\"after\":\"a-1\"},\"db\":3,\"id\":7}\n");
    assert_eq!(Request::decode(&line), Ok(full));
    assert_eq!(Request::decode(br#"{"id":null,"watch":{"after":null}}"#), Ok(Verb::Watch(Box::default()).into()));
}

#[test]
fn an_invalid_watch_is_refused_with_its_id() {
    for fields in [
        r#""watch":null"#,
        r#""watch":"p""#,
        r#""watch":{"key":"k"}"#,
        r#""watch":{"after":5}"#,
        r#""watch":{"prefix":"p","prefix64":""}"#,
        r#""watch":{},"watch":{}"#,
        r#""other":1,"watch":{}"#,
    ] {
        let response = Request::decode(format!("{{{fields},\"id\":7}}").as_bytes()).unwrap_err();
        let expected = (ErrorCode::InvalidRequest, Some(RequestId::Number(7)));
        assert_eq!((response.body.unwrap_err().code, response.id), expected, "{fields}");
    }
}

#[test]
fn each_response_is_encoded_as_it_was_decoded() {
    for object in [
        r#"{"position":"p"}"#,
        r#"{"position":"p","key":"k","type":"string","value64":"/w==","expiresAtMs":5}"#,
        r#"{"position":"p","key64":"/w==","type":"hash"}"#,
        r#"{"position":"p","key":"","removed":true,"expired":true}"#,
        r#"{"compacted":true}"#,
    ] {
        let (line, mut encoded) = (format!("{{\"ok\":{object},\"id\":7}}\n"), Vec::new());
        WatchLine::decode(line.as_bytes()).unwrap().unwrap().encode(Some(&RequestId::Number(7)), &mut encoded);
        assert_eq!(String::from_utf8(encoded).unwrap(), line);
    }
    let refusal = WatchLine::decode(br#"{"error":{"code":"busy","message":"m"}}"#).unwrap().unwrap_err();
    assert_eq!(refusal.code, ErrorCode::Busy);
    assert!(WatchLine::decode(br#"{"ok":{}}"#).is_err());
}
