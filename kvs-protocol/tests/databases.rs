//! Tests the field `db` of requests and of exported entries.
#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

use kvs_protocol::{Change, Client, Entry, ErrorCode, Request, RequestId, Verb};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

#[test]
fn a_request_names_its_database() {
    let lines = [r#"{"get":{"key":"k"}}"#, r#"{"get":{"key":"k"},"db":0}"#, r#"{"db":15,"get":{"key":"k"}}"#];
    for (line, database) in lines.into_iter().zip([None, Some(0), Some(15)]) {
        let request = Request { database, ..Verb::Get { key: b"k".to_vec() }.into() };
        assert_eq!(Request::decode(line.as_bytes()), Ok(request), "{line}");
    }
}

#[test]
fn an_invalid_database_is_refused_with_the_id() {
    let values = ["16", "256", "-1", "1.5", "null", r#""1""#, r#"1,"db":1"#];
    let lines = values.map(|value| format!(r#"{{"count":{{}},"db":{value},"id":7}}"#));
    for line in lines.iter().map(String::as_str).chain([r#"{"batch":[{"rm":{"key":"k"},"db":1}],"id":7}"#]) {
        let response = Request::decode(line.as_bytes()).unwrap_err();
        let error = response.body.unwrap_err();
        assert_eq!((error.code, response.id), (ErrorCode::InvalidRequest, Some(RequestId::Number(7))), "{line}");
        assert!(error.message.contains("`db`"), "{error}");
    }
    assert!(Request::decode(br#"{"set":{"key":"k","value":"v","db":1}}"#).is_err());
    assert!(Change::decode(br#"{"rm":{"key":"k"},"db":1}"#).is_err());
}

#[test]
fn an_entry_names_its_database_unless_it_is_0() {
    let entry = Entry { key: b"k".to_vec(), value: Some(b"v".to_vec()), expires_at_ms: Some(5) };
    for (database, field) in [(None, ""), (Some(3), r#","db":3"#)] {
        let mut line = Vec::new();
        entry.encode(database.unwrap_or(0), &mut line);
        assert_eq!(line, format!(r#"{{"key":"k","value":"v","expiresAtMs":5{field}}}"#).into_bytes());
        assert_eq!(Entry::decode(&line), Ok((entry.clone(), database)));
    }
}

#[tokio::test]
async fn a_client_sends_its_database_with_requests_about_keys() {
    let (ours, mut theirs) = tokio::io::duplex(1_024);
    theirs.write_all("{\"ok\":null}\n".repeat(3).as_bytes()).await.unwrap();
    let mut client = Client::new(ours);
    for (database, verb) in [(2, Verb::Count), (2, Verb::Ping), (0, Verb::Count)] {
        client.select(database);
        client.call(&verb.into()).await.unwrap();
    }
    drop(client);
    let mut sent = String::new();
    theirs.read_to_string(&mut sent).await.unwrap();
    assert_eq!(sent, "{\"count\":{},\"db\":2}\n{\"ping\":{}}\n{\"count\":{}}\n");
}
