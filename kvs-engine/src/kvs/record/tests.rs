//! Tests that both the record parser and a general JSON parser can read every written record, and that the record
//! parser refuses invalid payloads.

use proptest::prelude::*;

use super::*;

fn set(key: &[u8], value: &[u8]) -> Mutation {
    Mutation::Set { key: key.to_vec(), value: value.to_vec() }
}

fn remove(key: &[u8]) -> Mutation {
    Mutation::Remove { key: key.to_vec() }
}

#[test]
fn records_match_the_documented_format() {
    assert_eq!(encode(&set(b"k", b"v")), br#"{"set":{"key":"k","value":"v"}}"#);
    assert_eq!(encode(&remove(b"k")), br#"{"rm":{"key":"k"}}"#);
    assert_eq!(encode(&set(b"\xff", b"a\nb")), br#"{"set":{"key64":"/w==","value":"a\nb"}}"#);
    let batch = join(&[encode(&set(b"a", b"1")), encode(&remove(b"b"))]);
    assert_eq!(batch, br#"{"batch":[{"set":{"key":"a","value":"1"}},{"rm":{"key":"b"}}]}"#);
}

#[test]
fn invalid_records_are_refused() {
    for payload in [
        r#"{"set":{"key":"a"}}"#,
        r#"{"set":{"key":"a","key64":"YQ==","value":""}}"#,
        r#"{"set":{"key":"a","value":"b","more":1}}"#,
        r#"{"set":{"key":"a","value":"b","more":"c"}}"#,
        r#"{"set":{"key":"a","value":"b"},"rm":{"key":"a"}}"#,
        r#"{"batch":[{"batch":[]}]}"#,
        r#"{"rm":{"key64":"!"}}"#,
        "[]",
        r#"["a"]"#,
        r#"["a","b","c"]"#,
        r#"["a",1]"#,
        r#"["a","\"]"#,
        r#"{"batch":[["a"]]}"#,
    ] {
        let bytes = payload.as_bytes();
        assert!(check(bytes).is_err(), "{payload}");
        let value = last_element(bytes, b"a").map(|element| element?.value.map(Text::to_bytes)?.ok());
        assert!(!matches!(value, Ok(Some(_))), "a read: {payload}");
    }
    for value in [r#""value":"b""#, r#""value64":"Yg==""#] {
        let payload = format!(r#"{{"set":{{"key":"a",{value},"more":"c"}}}}"#);
        assert!(parts(payload.as_bytes()).is_err(), "a replay: {payload}");
    }
    let removals = |count| join(&vec![r#"{"rm":{"key":"a"}}"#; count]);
    assert!(parts(&removals(MAX_BATCH_OPERATIONS)).is_ok());
    assert!(matches!(parts(&removals(MAX_BATCH_OPERATIONS + 1)), Err(RecordError::Long)));
}

#[test]
fn the_type_comes_before_the_expiry_and_survives_a_compaction() {
    for (kind, expires_at) in Kind::ALL[1..].iter().flat_map(|kind| [(*kind, None), (*kind, Some(7))]) {
        let record = encode(Write { key: b"k", value: Some(b"v"), expires_at, kind, content: None });
        assert!(record.starts_with(format!(r#"{{"set":{{"type":"{}","#, kind.name()).as_bytes()));
        let element = last_element(&record, b"k").unwrap().unwrap();
        assert_eq!((element.kind, element.expires_at, &*element.shortest()), (kind, expires_at, &record[..]));
    }
    for fields in [r#""type":"string""#, r#""type":"Hash""#, r#""type":"sets""#, r#""expiresAtMs":1,"type":"set""#] {
        assert!(parts(format!(r#"{{"set":{{{fields},"key":"k","value":"v"}}}}"#).as_bytes()).is_err(), "{fields}");
    }
}

#[test]
fn the_expiry_is_the_first_field_of_a_set() {
    for (key, value) in [(&b"k"[..], &b"v"[..]), (b"\xff", b"\xff"), (b"", b"")] {
        let record = encode(Write { expires_at: Some(1_767_225_600_000), ..Write::plain(key, Some(value)) });
        assert!(record.starts_with(br#"{"set":{"expiresAtMs":1767225600000,"key"#));
        for payload in [record.clone(), join(&[record.clone(), encode(&remove(b"other"))])] {
            let element = last_element(&payload, key).unwrap().unwrap();
            assert_eq!(element.expires_at, Some(1_767_225_600_000));
            assert_eq!(*element.value.unwrap().to_bytes().unwrap(), *value);
            assert_eq!(*element.shortest(), record, "a compaction keeps it");
        }
    }
    for time in ["", "1.5", "-1", "01", "1e3", "18446744073709551616", "\"1\""] {
        let payload = format!(r#"{{"set":{{"expiresAtMs":{time},"key":"k","value":"v"}}}}"#);
        assert!(check(payload.as_bytes()).is_err(), "{payload}");
    }
}

#[test]
fn only_sets_of_text_have_a_short_form() {
    let shortest = |json: &[u8]| {
        let element = Elements::of(json).next().unwrap().unwrap();
        String::from_utf8(element.shortest().into_owned()).unwrap()
    };
    assert_eq!(shortest(&encode(&set(b"k", b"v"))), r#"["k","v"]"#);
    assert_eq!(shortest(&encode(&set(b"", b"\"]\n"))), r#"["","\"]\n"]"#);
    assert_eq!(shortest(br#"["k","v"]"#), r#"["k","v"]"#);
    for other in [set(b"\xff", b"v"), set(b"k", b"\xff"), remove(b"k")].map(|mutation| encode(&mutation)) {
        assert_eq!(shortest(&other).as_bytes(), other);
    }
}

/// Parses the mutations of a record with a general JSON parser.
fn parsed(payload: &[u8]) -> Vec<Mutation> {
    let json: serde_json::Value = serde_json::from_slice(payload).unwrap();
    let text = |value: &serde_json::Value| value.as_str().unwrap().as_bytes().to_vec();
    let bytes = |fields: &serde_json::Value, name: &str| match &fields[name] {
        serde_json::Value::Null => BASE64.decode(fields[format!("{name}64")].as_str().unwrap()).unwrap(),
        value => text(value),
    };
    let mutation = |json: &serde_json::Value| match (json.as_array(), &json["set"]) {
        (Some(pair), _) => Mutation::Set { key: text(&pair[0]), value: text(&pair[1]) },
        (None, serde_json::Value::Null) => Mutation::Remove { key: bytes(&json["rm"], "key") },
        (None, fields) => Mutation::Set { key: bytes(fields, "key"), value: bytes(fields, "value") },
    };
    json["batch"].as_array().map_or_else(|| vec![mutation(&json)], |batch| batch.iter().map(mutation).collect())
}

fn texts() -> impl Strategy<Value = Vec<u8>> {
    prop_oneof![
        "[a-c]{0,3}".prop_map(String::into_bytes),
        r#"["\\,:{}a\n]{0,6}"#.prop_map(String::into_bytes),
        ".*".prop_map(String::into_bytes),
        proptest::collection::vec(any::<u8>(), 0..6),
        Just(br#"","value":"x"}}"#.to_vec()),
        Just(br#"{"set":{"key":"a","value":"b"}}"#.to_vec()),
    ]
}

fn mutations() -> impl Strategy<Value = Mutation> {
    prop_oneof![
        (texts(), texts()).prop_map(|(key, value)| Mutation::Set { key, value }),
        texts().prop_map(|key| Mutation::Remove { key }),
    ]
}

proptest! {
    /// Covers the long and the short form of a record, both alone and in a batch.
    #[test]
    fn mutations_round_trip(batch in proptest::collection::vec(mutations(), 1..8), other in texts()) {
        let long: Vec<Vec<u8>> = batch.iter().map(encode).collect();
        let shortest = |json: &Vec<u8>| Elements::of(json).next().unwrap().unwrap().shortest().into_owned();
        let short: Vec<Vec<u8>> = long.iter().map(shortest).collect();
        for payload in [join(&long[..1]), join(&short[..1]), join(&long), join(&short)] {
            prop_assert!(!payload.contains(&b'\n'));
            let wanted = parsed(&payload);
            prop_assert!(batch.starts_with(&wanted));
            check(&payload).unwrap();
            let (parts, is_batch) = parts(&payload).unwrap();
            prop_assert_eq!(is_batch, wanted.len() > 1);
            for key in wanted.iter().map(Mutation::key).chain([&other[..]]) {
                let last = wanted.iter().rev().find(|mutation| mutation.key() == key);
                let value = last.map(|mutation| match mutation {
                    Mutation::Set { value, .. } => Some(value.clone()),
                    Mutation::Remove { .. } => None,
                });
                prop_assert_eq!(has_key(&payload, key).unwrap(), value.is_some());
                let found = last_element(&payload, key).unwrap();
                let text = |value: Text<'_>| value.to_bytes().unwrap().into_owned();
                prop_assert_eq!(&found.map(|element| element.value.map(text)), &value);
                let of_key: Vec<&Part<'_>> = parts.iter().filter(|part| *part.key == *key).collect();
                prop_assert_eq!(of_key.len(), usize::from(last.is_some()), "each key once");
                prop_assert!(of_key.iter().all(|part| part.sets() == value.as_ref().is_some_and(Option::is_some)));
            }
        }
    }
}

#[test]
fn strings_are_written_as_serde_json_writes_them_and_read_back() {
    for character in ('\0'..='\u{ff}').chain(['\u{2028}', '\u{1f600}']) {
        let at_each_place = (0..40).map(|place| format!("{}{character}{}", "a".repeat(place), "b".repeat(39 - place)));
        for text in at_each_place.chain([String::new(), character.to_string(), format!("\"a\\\\{character}b\"")]) {
            let mut written = Vec::new();
            append_field(&mut written, "key", text.as_bytes());
            assert_eq!(written, format!("\"key\":{}", serde_json::json!(text)).into_bytes(), "{text:?}");
            let (read, rest) = Text::first(&written[r#""key":""#.len()..], false).unwrap();
            assert_eq!((&*read.to_bytes().unwrap(), rest.len()), (text.as_bytes(), 0), "{text:?}");
        }
    }
}

#[test]
fn no_long_value_takes_more_room_than_base64() {
    for (pattern, is_text) in [("\0", false), ("\"", false), ("\u{1}\0\0\0", false), ("{\"job\": 1234}\n", true)] {
        let value = pattern.repeat(6_000).into_bytes();
        let payload = encode(Write::plain(b"key", Some(&value)));
        assert!(payload.len() < value.len() / 3 * 4 + 50, "{pattern:?}");
        assert_eq!(payload.starts_with(br#"{"set":{"key":"key","value":"#), is_text, "{pattern:?}");
        assert_eq!(last_element(&payload, b"key").unwrap().unwrap().value.unwrap().to_bytes().unwrap(), value);
    }
}
