//! Decodes the `get` and `set` requests of most clients without the JSON parser, which takes three times as long for a
//! short request, and ten times as long for a value that is JSON itself. This fast path accepts one exact format.
//!
//! Invariant: if the fast path accepts a line, the JSON parser would decode it to the same request. All other lines are
//! left to the JSON parser.

use kvs_escapes::string_end;

use super::Verb;
use crate::text::unescaped;

/// Decodes a line in the fast path's format; `None` for any other line.
pub(super) fn decode(line: &[u8]) -> Option<Verb> {
    let verb = line.strip_prefix(b"{\"")?.strip_suffix(b"\"}}")?;
    if let Some(key) = verb.strip_prefix(b"get\":{\"key\":\"") {
        return Some(Verb::Get { key: unescaped(key)? });
    }
    let rest = verb.strip_prefix(b"set\":{\"key\":\"")?;
    let (key, rest) = rest.split_at(string_end(rest)?);
    let value = rest.strip_prefix(b"\",\"value\":\"")?;
    Some(Verb::Set { key: unescaped(key)?, value: unescaped(value)? })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::request::decode::parse;

    #[test]
    fn only_gets_and_sets_without_options_take_the_fast_path() {
        assert_eq!(decode(br#"{"get":{"key":"a b"}}"#), Some(Verb::Get { key: b"a b".to_vec() }));
        let set = Verb::Set { key: "k".into(), value: "[\"é\"]".into() };
        assert_eq!(decode(r#"{"set":{"key":"k","value":"[\"é\"]"}}"#.as_bytes()), Some(set));
        for other in [
            r#"{"get":{"key":"a\ud800"}}"#,
            r#"{"get":{"key":"a\"}}"#,
            r#"{"get":{"key":"a"}}}"#,
            r#"{"get":{"key":"a"},"id":"}}"#,
            r#"{"get":{"key":"a","key":"b"}}"#,
            r#"{"set":{"key":"k","value":"v","old":"}}"#,
            r#"{"set":{"key":"k","value64":"dg=="}}"#,
            "{\"get\":{\"key\":\"a\tb\"}}",
            r#"{"set":{"key":"k"}}"#,
        ] {
            assert_eq!(decode(other.as_bytes()), None, "{other}");
        }
        assert_eq!(decode(b"{\"get\":{\"key\":\"\xff\"}}"), None);
    }

    #[test]
    fn the_fast_path_agrees_with_the_json_parser() {
        const WORDS: [&str; 13] = [
            "{\"",
            "\"}}",
            "get\":{\"key\":\"",
            "set\":{\"key\":\"",
            "\",\"value\":\"",
            "\"",
            "\\",
            "a",
            "é",
            "\u{7f}",
            "\u{1f}",
            "}",
            ",",
        ];
        let mut decoded = 0;
        // Every combination of up to four words, alone and within a get and a set.
        let mut texts = vec![String::new()];
        for _ in 0..4 {
            let longer = texts.iter().flat_map(|text| WORDS.map(|word| format!("{text}{word}"))).collect::<Vec<_>>();
            texts.extend(longer);
            texts.sort_unstable();
            texts.dedup();
        }
        for text in texts {
            let get = format!("{{\"get\":{{\"key\":\"{text}\"}}}}");
            let set = format!("{{\"set\":{{\"key\":\"{text}\"}}}}");
            for line in [text, get, set] {
                if let Some(verb) = decode(line.as_bytes()) {
                    decoded += 1;
                    assert_eq!(parse(line.as_bytes()), Ok(verb.into()), "{line}");
                }
            }
        }
        assert!(decoded > 1_000, "{decoded}");
    }
}
