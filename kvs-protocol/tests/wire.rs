//! Tests that JSON messages survive a round trip, and that invalid requests are refused with the right error code.
#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

use kvs_protocol::resp::{ProtocolError, Splitter};
use kvs_protocol::{
    Action, Answer, BackupEnd, BackupPart, Change, Condition, Entry, ErrorCode, Expected, Expiry, Info, Page, Request,
    RequestId, Response, Token, Update, Verb, VerbName, WireError,
};

fn decode(line: &str) -> Result<Request, Response> {
    Request::decode(line.as_bytes())
}

fn refusal(line: &str) -> (ErrorCode, String, Option<RequestId>) {
    let response = decode(line).expect_err(line);
    let error = response.body.expect_err("a refusal is an error");
    (error.code, error.message, response.id)
}

fn encoded(request: &Request) -> String {
    let mut out = Vec::new();
    request.encode(&mut out);
    String::from_utf8(out).unwrap()
}

fn not_utf8_key() -> Vec<u8> {
    vec![0xff]
}

fn set_if(condition: Condition, old: bool) -> Request {
    Verb::SetIf { key: b"k".to_vec(), value: b"v".to_vec(), condition, old }.into()
}

fn update(condition: Expected, action: Action) -> Update {
    Update { key: b"k".to_vec(), condition, action }
}

fn set_until(condition: Expected, expiry: Expiry) -> Update {
    update(condition, Action::Set { value: b"v".to_vec(), expiry })
}

fn expire(expiry: Expiry) -> Update {
    update(Expected::Anything, Action::Expire { expiry })
}

fn scan(prefix: &[u8], cursor: Option<&str>, limit: Option<u32>, values: bool) -> Request {
    let cursor = cursor.map(str::to_owned);
    Verb::Scan { prefix: prefix.to_vec(), cursor, limit, values }.into()
}

#[test]
fn every_verb_name_is_recognized() {
    for name in VerbName::ALL {
        let refused = decode(&format!("{{\"{name}\":7}}")).expect_err("a number is not valid as the body of a request");
        assert_eq!(refused.body.unwrap_err().code, ErrorCode::InvalidRequest, "{name}");
    }
}

#[test]
fn invalid_options_are_refused_with_their_cause() {
    for (line, message) in [
        ("{\"scan\":{\"limit\":0},\"id\":7}", "`limit`"),
        ("{\"scan\":{\"limit\":-1},\"id\":7}", "whole number"),
        ("{\"scan\":{\"limit\":\"10\"},\"id\":7}", "whole number"),
        ("{\"scan\":{\"limit\":5000000000},\"id\":7}", "`limit`"),
        ("{\"scan\":{\"limit\":10001},\"id\":7}", "10000"),
        ("{\"scan\":{\"values\":1},\"id\":7}", "`values`"),
        ("{\"scan\":{\"key\":\"k\"},\"id\":7}", "unknown field `key`"),
        ("{\"scan\":{\"prefix\":\"\",\"prefix64\":\"\"},\"id\":7}", "duplicate field `prefix`"),
        ("{\"info\":{\"prefix\":\"\"},\"id\":7}", "unknown field `prefix`"),
        ("{\"auth\":{},\"id\":7}", "missing field `token`"),
        ("{\"auth\":\"canary\",\"id\":7}", "`token`"),
        ("{\"auth\":{\"canary\":\"canary\"},\"id\":7}", "unknown field `canary`"),
        ("{\"set\":{\"key\":\"k\",\"value\":\"v\",\"if\":\"absent\"},\"id\":7}", "`absent`"),
        ("{\"set\":{\"key\":\"k\",\"value\":\"v\",\"old\":\"yes\"},\"id\":7}", "`old`"),
        ("{\"get\":{\"key\":\"k\",\"old\":true},\"id\":7}", "unknown field `old`"),
        ("{\"batch\":[{\"set\":{\"key\":\"k\",\"value\":\"v\",\"old\":true}}],\"id\":7}", "batch"),
        ("{\"batch\":[{\"add\":{\"key\":\"k\"}}],\"id\":7}", "batch"),
        ("{\"set\":{\"key\":\"k\",\"value\":\"v\",\"old\":true,\"ttlMs\":5},\"id\":7}", "`old`"),
        ("{\"set\":{\"key\":\"k\",\"value\":\"v\",\"ttlMs\":0},\"id\":7}", "`ttlMs`"),
        ("{\"set\":{\"key\":\"k\",\"value\":\"v\",\"ttlMs\":5,\"expiresAtMs\":5},\"id\":7}", "duplicate field"),
        ("{\"set\":{\"key\":\"k\",\"value\":\"v\",\"if\":{}},\"id\":7}", "missing field `is`"),
        ("{\"set\":{\"key\":\"k\",\"value\":\"v\",\"if\":{\"was\":\"v\"}},\"id\":7}", "unknown field `was`"),
        ("{\"expire\":{\"key\":\"k\"},\"id\":7}", "missing field `ttlMs`"),
        ("{\"add\":{\"key\":\"k\",\"by\":1.5},\"id\":7}", "`by`"),
        ("{\"add\":{\"key\":\"k\",\"by\":9223372036854775808},\"id\":7}", "`by`"),
        ("{\"count\":{\"prefix\":\"\"},\"id\":7}", "unknown field"),
    ] {
        let (code, found, id) = refusal(line);
        assert_eq!((code, id), (ErrorCode::InvalidRequest, Some(RequestId::Number(7))), "{line}: {found}");
        assert!(found.contains(message), "{line}: {found}");
    }
}

#[test]
fn requests_about_a_group_keep_their_form() {
    for line in [
        r#"{"forfeit":{},"shard":1}"#,
        r#"{"log":{"after":{"group":1,"index":2}},"shard":0}"#,
        r#"{"compact":{"start":"orders-0","run":7},"id":3}"#,
    ] {
        assert_eq!(encoded(&decode(line).unwrap()), format!("{line}\n"));
    }

    let (code, message, id) = refusal(r#"{"log":{"after":"canary"},"id":7}"#);
    assert_eq!((code, id), (ErrorCode::InvalidRequest, Some(RequestId::Number(7))));
    assert!(!message.contains("canary"), "{message}");
}

#[test]
fn tokens_appear_in_no_debug_output_or_error() {
    let request = Request::from(Verb::Auth { token: Token::new("canary") });
    assert!(!format!("{request:?}").contains("canary"));
    let (_, message, _) = refusal("{\"auth\":\"canary\"}");
    assert!(!message.contains("canary"), "{message}");
}

#[test]
fn requests_round_trip_through_their_canonical_encoding() {
    let not_utf8 = vec![0xff, 0x00, 0xfe];
    let cases: Vec<(Request, &str)> = vec![
        (Verb::Ping.into(), "{\"ping\":{}}\n"),
        (Verb::Get { key: b"k".to_vec() }.into(), "{\"get\":{\"key\":\"k\"}}\n"),
        (Verb::Get { key: not_utf8.clone() }.into(), "{\"get\":{\"key64\":\"/wD+\"}}\n"),
        (Verb::Exists { key: b"k".to_vec() }.into(), "{\"exists\":{\"key\":\"k\"}}\n"),
        (Verb::Remove { key: b"k".to_vec() }.into(), "{\"rm\":{\"key\":\"k\"}}\n"),
        (
            Verb::Set { key: "ключ\n".into(), value: b"\"\\\x01".to_vec() }.into(),
            "{\"set\":{\"key\":\"ключ\\n\",\"value\":\"\\\"\\\\\\u0001\"}}\n",
        ),
        (Verb::Set { key: b"".to_vec(), value: not_utf8 }.into(), "{\"set\":{\"key\":\"\",\"value64\":\"/wD+\"}}\n"),
        (
            Verb::Batch(vec![
                Change::Set { key: b"a".to_vec(), value: b"1".to_vec() },
                Change::Remove { key: b"b".to_vec() },
            ])
            .into(),
            "{\"batch\":[{\"set\":{\"key\":\"a\",\"value\":\"1\"}},{\"rm\":{\"key\":\"b\"}}]}\n",
        ),
        (Verb::Length { key: b"k".to_vec() }.into(), "{\"length\":{\"key\":\"k\"}}\n"),
        (Verb::Take { key: not_utf8_key() }.into(), "{\"take\":{\"key64\":\"/w==\"}}\n"),
        (set_if(Condition::Missing, false), "{\"set\":{\"key\":\"k\",\"value\":\"v\",\"if\":\"missing\"}}\n"),
        (
            set_if(Condition::Present, true),
            "{\"set\":{\"key\":\"k\",\"value\":\"v\",\"if\":\"present\",\"old\":true}}\n",
        ),
        (set_if(Condition::Always, true), "{\"set\":{\"key\":\"k\",\"value\":\"v\",\"old\":true}}\n"),
        (set_if(Condition::Always, false), "{\"set\":{\"key\":\"k\",\"value\":\"v\",\"old\":false}}\n"),
        (scan(b"", None, None, true), "{\"scan\":{\"prefix\":\"\"}}\n"),
        (
            scan(b"\xff", Some("aGVs"), Some(10), false),
            "{\"scan\":{\"prefix64\":\"/w==\",\"cursor\":\"aGVs\",\"limit\":10,\"values\":false}}\n",
        ),
        (Verb::Count.into(), "{\"count\":{}}\n"),
        (Verb::Clear { prefix: Vec::new() }.into(), "{\"clear\":{}}\n"),
        (Verb::Clear { prefix: b"a/".to_vec() }.into(), "{\"clear\":{\"prefix\":\"a/\"}}\n"),
        (
            set_until(Expected::Anything, Expiry::After(5)).into(),
            "{\"set\":{\"key\":\"k\",\"value\":\"v\",\"ttlMs\":5}}\n",
        ),
        (
            set_until(Expected::Missing, Expiry::At(5)).into(),
            "{\"set\":{\"key\":\"k\",\"value\":\"v\",\"if\":\"missing\",\"expiresAtMs\":5}}\n",
        ),
        (
            set_until(Expected::Value(b"\xff".to_vec()), Expiry::Never).into(),
            "{\"set\":{\"key\":\"k\",\"value\":\"v\",\"if\":{\"is64\":\"/w==\"}}}\n",
        ),
        (
            update(Expected::Value(b"v".to_vec()), Action::Remove).into(),
            "{\"rm\":{\"key\":\"k\",\"if\":{\"is\":\"v\"}}}\n",
        ),
        (update(Expected::Anything, Action::Add { by: -5 }).into(), "{\"add\":{\"key\":\"k\",\"by\":-5}}\n"),
        (update(Expected::Anything, Action::ReadExpiry).into(), "{\"ttl\":{\"key\":\"k\"}}\n"),
        (expire(Expiry::After(5)).into(), "{\"expire\":{\"key\":\"k\",\"ttlMs\":5}}\n"),
        (expire(Expiry::Never).into(), "{\"expire\":{\"key\":\"k\",\"ttlMs\":null}}\n"),
        (
            Verb::Batch(vec![
                Change::Update(Box::new(set_until(Expected::Anything, Expiry::After(5)))),
                Change::Update(Box::new(update(Expected::Present, Action::Remove))),
            ])
            .into(),
            "{\"batch\":[{\"set\":{\"key\":\"k\",\"value\":\"v\",\"ttlMs\":5}},{\"rm\":{\"key\":\"k\",\"if\":\"present\"}}]}\n",
        ),
        (Verb::Backup.into(), "{\"backup\":{}}\n"),
        (Verb::Info { section: None }.into(), "{\"info\":{}}\n"),
        (Verb::Info { section: Some("store".into()) }.into(), "{\"info\":{\"section\":\"store\"}}\n"),
        (Verb::Auth { token: Token::new("t\"") }.into(), "{\"auth\":{\"token\":\"t\\\"\"}}\n"),
        (Verb::Auth { token: Token::new([0xff]) }.into(), "{\"auth\":{\"token64\":\"/w==\"}}\n"),
        (
            Request { id: Some(RequestId::Number(u64::MAX)), ..Verb::Get { key: b"k".to_vec() }.into() },
            "{\"get\":{\"key\":\"k\"},\"id\":18446744073709551615}\n",
        ),
        (
            Request { id: Some(RequestId::Text("a\"b".into())), ..Verb::Ping.into() },
            "{\"ping\":{},\"id\":\"a\\\"b\"}\n",
        ),
    ];
    for (request, line) in cases {
        assert_eq!(encoded(&request), line);
        assert_eq!(decode(line.trim_end_matches('\n')).unwrap(), request, "{line}");
    }
}

#[test]
fn non_canonical_json_is_accepted() {
    let get = |key: &str| Request::from(Verb::Get { key: key.into() });
    assert_eq!(decode(" { \"get\" : { \"key\" : \"\\u006b\" } } \r").unwrap(), get("k"));
    assert_eq!(decode("{\"\\u0067et\":{\"key64\":\"aw==\"}}").unwrap(), get("k"));
    let with_id = decode("{\"id\":1,\"get\":{\"key\":\"k\"}}").unwrap();
    assert_eq!(with_id.id, Some(RequestId::Number(1)), "the id may come first");
    assert_eq!(decode("{\"ping\":{},\"id\":null}").unwrap(), Request::from(Verb::Ping));
    assert_eq!(decode("{\"scan\":{\"cursor\":null}}").unwrap(), scan(b"", None, None, true));
}

#[test]
fn unknown_fields_are_refused_with_and_without_an_id() {
    for (line, word, id) in [
        ("{\"get\":{\"key\":\"k\",\"ttl\":1}}", "`ttl`", None),
        ("{\"get\":{\"key\":\"k\",\"ttl\":1},\"id\":7}", "`ttl`", Some(RequestId::Number(7))),
        ("{\"id\":7,\"get\":{\"key\":\"k\"},\"ttlMs\":1}", "`ttlMs`", Some(RequestId::Number(7))),
        ("{\"get\":{\"key\":\"k\"},\"ttlMs\":1}", "`ttlMs`", None),
        ("{\"get\":{\"key\":\"k\",\"value\":\"v\"},\"id\":\"x\"}", "`value`", Some(RequestId::Text("x".into()))),
        ("{\"ping\":{\"key\":\"k\"}}", "`key`", None),
        (
            "{\"batch\":[{\"set\":{\"key\":\"k\",\"value\":\"v\",\"ttl\":1}}],\"id\":7}",
            "`ttl`",
            Some(RequestId::Number(7)),
        ),
    ] {
        let (code, message, found) = refusal(line);
        assert_eq!((code, found), (ErrorCode::InvalidRequest, id), "{line}: {message}");
        assert!(message.contains(&format!("unknown field {word}")), "{line}: {message}");
    }
}

#[test]
fn invalid_requests_are_refused_with_their_id() {
    for line in [
        "{\"id\":7}",
        "{\"get\":{},\"id\":7}",
        "{\"get\":null,\"id\":7}",
        "{\"get\":[\"k\"],\"id\":7}",
        "{\"get\":\"k\",\"id\":7}",
        "{\"get\":{\"key\":5},\"id\":7}",
        "{\"get\":{\"key\":null},\"id\":7}",
        "{\"get\":{\"key\":\"k\",\"key\":\"k\"},\"id\":7}",
        "{\"get\":{\"key\":\"k\",\"key64\":\"aw==\"},\"id\":7}",
        "{\"get\":{\"key64\":\"not base64\"},\"id\":7}",
        "{\"get\":{\"key64\":\"aw\"},\"id\":7}",
        "{\"get\":{\"key\":\"k\"},\"rm\":{\"key\":\"k\"},\"id\":7}",
        "{\"set\":{\"key\":\"k\"},\"id\":7}",
        "{\"batch\":{},\"id\":7}",
        "{\"batch\":[{\"get\":{\"key\":\"k\"}}],\"id\":7}",
        "{\"batch\":[{\"batch\":[]}],\"id\":7}",
        "{\"batch\":[{\"rm\":{\"key\":\"k\"},\"id\":1}],\"id\":7}",
    ] {
        let (code, message, id) = refusal(line);
        assert_eq!(code, ErrorCode::InvalidRequest, "{line}: {message}");
        assert_eq!(id, Some(RequestId::Number(7)), "{line}: {message}");
    }
    let (long, huge) = (format!("\"{}\"", "x".repeat(65)), "9".repeat(400));
    for id in ["-1", "1.5", "true", "[]", "null,\"id\":7", "1e999", &long, &huge] {
        let (code, message, _) = refusal(&format!("{{\"ping\":{{}},\"id\":{id}}}"));
        assert_eq!(code, ErrorCode::InvalidRequest, "{id}: {message}");
    }
}

/// Some programs send numbers and strings that are valid JSON but that the server can't represent. Treating such a
/// request as malformed would close the connection and lose all later requests.
#[test]
fn unrepresentable_numbers_and_strings_are_invalid_but_not_malformed() {
    for body in [
        "\"get\":{\"key\":\"\\ud800\"}",
        "\"get\":{\"key\":\"\\udcff\"}",
        "\"get\":{\"key\":\"\\ud800\\u0041\"}",
        "\"get\":{\"key\":1e999}",
        "\"scan\":{\"limit\":-1e999}",
    ] {
        let (code, message, id) = refusal(&format!("{{\"id\":7,{body}}}"));
        assert_eq!((code, id), (ErrorCode::InvalidRequest, Some(RequestId::Number(7))), "{body}: {message}");
        let (code, ..) = refusal(&format!("{{\"id\":7,{body}}} garbage"));
        assert_eq!(code, ErrorCode::Malformed, "{body}");
    }
}

#[test]
fn the_batch_limit_is_exact() {
    let batch = |count: usize| {
        let changes = vec![Change::Remove { key: b"k".to_vec() }; count];
        encoded(&Request { id: Some(RequestId::Number(7)), ..Verb::Batch(changes).into() })
    };
    assert!(decode(batch(10_000).trim_end()).is_ok());
    let (code, message, id) = refusal(batch(10_001).trim_end());
    assert_eq!((code, id), (ErrorCode::TooLarge, Some(RequestId::Number(7))));
    assert!(message.contains(" 10001 ") && message.contains(" 10000"), "{message}");
}

#[test]
fn the_limits_of_ids_pages_and_commands_are_exact() {
    let id = |bytes| format!("{{\"ping\":{{}},\"id\":\"{}\"}}", "x".repeat(bytes));
    let page = |entries: u32| format!("{{\"scan\":{{\"limit\":{entries}}}}}");
    for (passes, refused) in [(id(64), id(65)), (page(10_000), page(10_001))] {
        assert!(decode(&passes).is_ok(), "{passes}");
        assert_eq!(refusal(&refused).0, ErrorCode::InvalidRequest, "{refused}");
    }
    let read = |command: &str, limit_bytes| Splitter::default().next(command.as_bytes(), limit_bytes, |_| ());
    // The size limit applies to the whole command, not to each argument.
    let get = "*2\r\n$3\r\nGET\r\n$9\r\n123456789\r\n";
    assert!(matches!(read(get, get.len()), Ok(Some(_))));
    let limit_bytes = get.len() - 1;
    assert_eq!(read(get, limit_bytes), Err(ProtocolError::TooLarge { limit_bytes }));
}

#[test]
fn the_error_for_an_unknown_verb_lists_the_verbs() {
    let (code, message, id) = refusal("{\"increment\":{\"key\":[[[]]]},\"id\":7}");
    assert_eq!((code, id), (ErrorCode::UnknownVerb, Some(RequestId::Number(7))));
    let quoted: Vec<&str> = message.split('`').skip(1).step_by(2).collect();
    let names =
        "increment ping auth get exists length set take rm add expire ttl batch scan count clear info backup watch";
    assert_eq!(quoted.join(" "), names, "{message}");
    let (_, message, _) = refusal(&format!("{{\"{}\":1}}", "x".repeat(10_000)));
    assert!(message.len() < 220, "the error quotes the whole word: {message}");
}

#[test]
fn errors_do_not_quote_long_input() {
    let long = "x".repeat(10_000);
    for line in [
        format!("\"{long}\""),
        format!("{{\"{long}\":1}}"),
        format!("{{\"ping\":{{}},\"{long}\":1}}"),
        format!("{{\"ping\":{{}},\"id\":\"{long}\"}}"),
        format!("{{\"ping\":\"{long}\"}}"),
        format!("{{\"get\":\"{long}\"}}"),
        format!("{{\"get\":{{\"{long}\":1}}}}"),
        format!("{{\"get\":{{\"key64\":\"{long}_\"}}}}"),
        format!("{{\"set\":{{\"key\":{{\"{long}\":1}}}}}}"),
        format!("{{\"batch\":\"{long}\"}}"),
        format!("{{\"batch\":[\"{long}\"]}}"),
        format!("{{\"get\":{{\"key\":{}}}}}", "9".repeat(10_000)),
        format!("{{\"scan\":{{\"{long}\":1}}}}"),
        format!("{{\"scan\":{{\"limit\":\"{long}\"}}}}"),
        format!("{{\"scan\":{{\"values\":\"{long}\"}}}}"),
        format!("{{\"info\":\"{long}\"}}"),
        format!("{{\"set\":{{\"if\":\"{long}\"}}}}"),
        format!("{{\"set\":{{\"old\":\"{long}\"}}}}"),
    ] {
        let (_, message, _) = refusal(&line);
        assert!(message.len() < 300, "{} bytes for {}..", message.len(), &line[..20]);
    }
}

#[test]
fn lines_that_are_not_json_objects_are_malformed() {
    for line in [
        "",
        "get k",
        "{",
        "{}x",
        "{\"get\"",
        "[]",
        "null",
        "\"get\"",
        "5",
        "{\"get\":{\"key\":\"\u{1}\"}}",
        // These lines must be reported as malformed JSON, even though an invalid field precedes the syntax error.
        "{\"set\":{\"key\":\"a\",\"ttl\":5,\"value\":\"x",
        "{\"get\":5 garbage",
    ] {
        let (code, message, _) = refusal(line);
        assert_eq!(code, ErrorCode::Malformed, "{line}: {message}");
        assert!(code.closes_connection());
    }
    let response = Request::decode(b"{\"get\":{\"key\":\"\xff\"}}").unwrap_err();
    assert_eq!(response.body.unwrap_err().code, ErrorCode::Malformed, "JSON is UTF-8");
    let deep = format!("{{\"x\":{}", "[".repeat(1_000_000));
    assert_eq!(refusal(&deep).0, ErrorCode::Malformed, "deep nesting must not crash the process");
}

#[test]
fn a_nested_batch_is_refused_before_it_is_read() {
    for depth in [2, 100_000] {
        let line = format!("{{\"id\":7,{}{}}}", "\"batch\":[{".repeat(depth), "}]".repeat(depth));
        let (code, message, id) = refusal(&line);
        assert_eq!((code, id), (ErrorCode::InvalidRequest, Some(RequestId::Number(7))), "{message}");
        assert!(message.contains("batch") && message.ends_with("byte 25"), "{message}");
    }
}

fn info() -> Info {
    let fields = [("engine".to_owned(), "kvs".into()), ("uptimeSeconds".to_owned(), 7.into())];
    Info { sections: [("server".to_owned(), fields.into())].into() }
}

#[test]
fn responses_round_trip_through_their_canonical_encoding() {
    let ok = |result| Response { body: Ok(result), id: None };
    let cases = vec![
        (ok(Answer::Null), "{\"ok\":null}\n"),
        (ok(Answer::Bool(true)), "{\"ok\":true}\n"),
        (ok(Answer::Bool(false)), "{\"ok\":false}\n"),
        (ok(Answer::Bytes(b"v".to_vec())), "{\"ok\":\"v\"}\n"),
        (ok(Answer::Bytes(vec![0xff])), "{\"ok64\":\"/w==\"}\n"),
        (ok(Answer::Number(i64::MAX)), "{\"ok\":9223372036854775807}\n"),
        (ok(Answer::Number(-7)), "{\"ok\":-7}\n"),
        (ok(Answer::Page(Page::default())), "{\"ok\":{\"entries\":[],\"cursor\":null}}\n"),
        (
            ok(Answer::Page(Page {
                entries: vec![
                    Entry { key: b"k".to_vec(), value: Some(vec![0xff]), expires_at_ms: Some(7) },
                    Entry { key: vec![0xff], value: None, expires_at_ms: None },
                ],
                cursor: Some("abc".into()),
            })),
            "{\"ok\":{\"entries\":[{\"key\":\"k\",\"value64\":\"/w==\",\"expiresAtMs\":7},{\"key64\":\"/w==\"}],\"cursor\":\"abc\"}}\n",
        ),
        (ok(Answer::Info(info())), "{\"ok\":{\"server\":{\"engine\":\"kvs\",\"uptimeSeconds\":7}}}\n"),
        (ok(Answer::Part(BackupPart::File("MANIFEST".into()))), "{\"ok\":{\"file\":\"MANIFEST\"}}\n"),
        (ok(Answer::Part(BackupPart::Data(vec![1, 2]))), "{\"ok\":{\"data64\":\"AQI=\"}}\n"),
        (
            ok(Answer::Part(BackupPart::End(BackupEnd { files: 2, bytes: 30, crc32c: 4, last_sequence: 5 }))),
            "{\"ok\":{\"end\":{\"files\":2,\"bytes\":30,\"crc32c\":4,\"lastSequence\":5}}}\n",
        ),
        (
            Response { body: Ok(Answer::Bytes(b"v".to_vec())), id: Some(RequestId::Number(7)) },
            "{\"ok\":\"v\",\"id\":7}\n",
        ),
        (
            WireError::new(ErrorCode::KeyNotFound, "Key not found").into(),
            "{\"error\":{\"code\":\"key_not_found\",\"message\":\"Key not found\"}}\n",
        ),
    ];
    for (response, line) in cases {
        let mut out = Vec::new();
        response.encode(&mut out);
        assert_eq!(String::from_utf8(out).unwrap(), line);
        assert_eq!(Response::decode(line.trim_end().as_bytes()).unwrap(), response, "{line}");
    }
}

#[test]
fn info_round_trips_exactly_and_refuses_reserved_section_names() {
    let line = "{\"ok\":{\"load\":{\"poolBusySeconds\":0.9962283038836859}}}\n";
    let mut written = Vec::new();
    Response::decode(line.as_bytes()).unwrap().encode(&mut written);
    assert_eq!(String::from_utf8(written).unwrap(), line);
    // Scan pages and backup parts use these field names, so an `info` section can't have them.
    for name in ["entries", "cursor", "file", "data64", "end"] {
        let line = format!("{{\"ok\":{{\"server\":{{}},\"{name}\":{{}}}}}}");
        assert!(Response::decode(line.as_bytes()).is_err(), "{line}");
    }
}

#[test]
fn a_page_ignores_unknown_fields_that_are_named_like_backup_fields() {
    let page = Answer::Page(Page { entries: Vec::new(), cursor: Some("abc".into()) });
    let known = r#""entries":[],"cursor":"abc""#;
    for name in ["file", "data64", "end", "other"] {
        for value in ["\"AQI=\"", "\"not base64\"", "true", "7", "{}"] {
            for fields in [format!("{known},\"{name}\":{value}"), format!("\"{name}\":{value},{known}")] {
                let line = format!("{{\"ok\":{{{fields}}}}}");
                assert_eq!(Response::decode(line.as_bytes()).unwrap().body, Ok(page.clone()), "{line}");
            }
        }
    }
}

#[test]
fn unknown_error_codes_and_fields_are_accepted() {
    let line = b"{\"error\":{\"code\":\"not_leader\",\"message\":\"ask another\",\"leader\":\"b\"},\"term\":3}";
    let error = Response::decode(line).unwrap().body.unwrap_err();
    assert_eq!((error.code, error.message.as_str()), (ErrorCode::Other, "ask another"));
    for line in ["{}", "{\"ok\":1,\"error\":2}", "{\"ok\":null,\"ok64\":\"\"}", "HTTP/1.1 200 OK"] {
        assert!(Response::decode(line.as_bytes()).is_err(), "{line}");
    }
}
