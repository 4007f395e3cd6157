//! Converts the parts of collections to and from lines of JSON, in the form that `kvs-server dump` writes too.
//!
//! ```text
//! {"key":"k","type":"hash","elements":[["field","value"],["brief","value",1767222000000]],"expiresAtMs":1767225600000,"db":1}
//! {"key":"k","type":"list","elements":["a",{"base64":"/w=="}],"more":true}
//! {"key":"k","type":"list","elements":["b"],"continued":true}
//! {"key":"k","type":"zset","elements":[["member","1.5"]]}
//! {"key":"k","type":"stream","elements":[["1-0",["field","value"]]],"lastId":"5-0"}
//! ```
//!
//! Invariant: a decoded line has valid scores and ascending ids. A server would refuse others only in the middle of a
//! transaction, after it has removed the old collection.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kvs_protocol::limits::DATABASES;
use kvs_protocol::secrets::without_input;
use kvs_protocol::{Expiry, write_bytes_field};
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};

use super::field_times::{expiry_of, set_expiry};
use super::groups::{GroupFields, GroupPart};
use super::kind::Kind;
use super::part::{Element, PIECE_BYTES, Part, split};
use super::word::{StreamId, word_from_json, word_to_json};
use crate::escape::excerpt;

/// Appends the lines of a part.
pub(crate) fn encode(database: u8, part: &Part, out: &mut Vec<u8>) {
    let pieces = split(&part.elements, PIECE_BYTES, 0);
    for (index, elements) in pieces.iter().enumerate() {
        let is_last_piece = index + 1 == pieces.len();
        let has_groups = is_last_piece && !part.groups.is_empty();
        let elements: Value = elements.iter().map(|element| element_to_json(part.kind, element)).collect();
        let fields = [
            ("type", Some(json!(part.kind.name()))),
            ("elements", Some(elements)),
            ("lastId", part.last_id.map(|id| json!(id.to_string()))),
            ("groups", has_groups.then(|| part.groups.iter().map(GroupPart::to_json).collect())),
            ("continued", (part.before > 0 || index > 0).then_some(json!(true))),
            ("more", (!is_last_piece || !part.is_last).then_some(json!(true))),
            ("expiresAtMs", if let Expiry::At(time) = part.expiry { Some(json!(time)) } else { None }),
            ("db", (database != 0).then(|| json!(database))),
        ];
        out.push(b'{');
        write_bytes_field(out, "key", &part.key);
        for (name, value) in fields {
            out.extend(value.map(|value| format!(",\"{name}\":{value}")).unwrap_or_default().into_bytes());
        }
        out.extend_from_slice(b"}\n");
    }
}

fn element_to_json(kind: Kind, element: &Element) -> Value {
    let word = |bytes: &Vec<u8>| word_to_json(bytes);
    match kind {
        Kind::List | Kind::Set => word(&element[0]),
        Kind::Hash if let Expiry::At(time) = expiry_of(element) => json!([word(&element[0]), word(&element[1]), time]),
        Kind::Hash | Kind::SortedSet => element.iter().map(word).collect(),
        Kind::Stream => json!([word(&element[0]), element[1..].iter().map(word).collect::<Value>()]),
    }
}

/// A decoded line. Its part counts as the last one until the next line continues it.
#[derive(Debug)]
pub(crate) struct Line {
    pub(crate) database: u8,
    pub(crate) part: Part,
    pub(crate) is_continued: bool,
    /// Whether the line announces another one. The lines of older exports never do.
    pub(crate) has_more: bool,
    /// The id of a stream's last entry in this line or an earlier one.
    highest_id: StreamId,
}

/// The JSON fields of a line.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct Fields<'a> {
    key: Option<String>,
    key64: Option<String>,
    #[serde(rename = "type")]
    kind: Kind,
    #[serde(borrow)]
    elements: Vec<&'a RawValue>,
    last_id: Option<String>,
    groups: Option<Vec<GroupFields>>,
    continued: Option<bool>,
    more: Option<bool>,
    /// Data frames write whole numbers with `.0`.
    expires_at_ms: Option<f64>,
    db: Option<u8>,
}

impl Line {
    /// Decodes an object. Returns `None` if it has neither the field `elements` nor the type of a collection.
    pub(crate) fn decode(object: &[u8]) -> Option<Result<Self, String>> {
        let error = match serde_json::from_slice(object) {
            Ok(fields) => return Some(Self::of(fields)),
            Err(error) => error,
        };
        // The object may not be JSON, so this searches its text.
        let text = String::from_utf8_lossy(object).replace(' ', "");
        let named =
            text.split_once(r#""type":""#).and_then(|(_, rest)| Kind::named(rest.split('"').next()?.as_bytes()));
        let advice = match named {
            None if !text.contains(r#""elements":"#) => return None,
            _ if !error.is_data() => "; the line is cut off or malformed".to_owned(),
            Some(kind) => format!("; the `elements` of a {} are an array of {}", kind.name(), example(kind)),
            None => String::new(),
        };
        Some(Err(without_input(&error).replace(" at line 1 column ", ", at byte ") + &advice))
    }

    fn of(fields: Fields<'_>) -> Result<Self, String> {
        let Fields { key, key64, kind, elements, last_id, groups, continued, more, expires_at_ms, db } = fields;
        let db = db.unwrap_or(0);
        let key = match (key, key64) {
            (Some(key), None) => key.into_bytes(),
            (None, Some(key)) => STANDARD.decode(key).map_err(|cause| format!("`key64` is not base64: {cause}"))?,
            _ => return Err("a collection has either `key` or `key64`".into()),
        };
        if db >= DATABASES {
            return Err(format!("`db` is out of range: it is 0 to {}", DATABASES - 1));
        }
        let parse_id = |id: String| StreamId::parse(id.as_bytes()).filter(|_| kind == Kind::Stream);
        let last_id = last_id.map(|id| parse_id(id).ok_or("`lastId` is for streams, and is an id such as \"5-0\""));
        let element = |(index, value)| {
            let invalid = || format!("element {} of this {} is not like {}", index + 1, kind.name(), example(kind));
            element_from_json(kind, value).ok_or_else(invalid)
        };
        let elements = elements.into_iter().enumerate().map(element).collect::<Result<_, _>>()?;
        let time = expires_at_ms.map(|time| time.to_string().parse().map_err(|_| "`expiresAtMs` is a whole number"));
        let (expiry, last_id) = (time.transpose()?.map_or(Expiry::Never, Expiry::At), last_id.transpose()?);
        let groups =
            groups.into_iter().flatten().map(|part| GroupPart::from_json(part).filter(|_| kind == Kind::Stream));
        let groups = groups.collect::<Option<_>>().ok_or(
            "`groups` is for streams; each part has `group`, and `lastId` or `consumer`; a pending entry also has `id`, \
             `deliveredAtMs` and `deliveries`",
        )?;
        let part = Part { key, kind, elements, groups, before: 0, is_last: true, expiry, last_id };
        let (is_continued, has_more) = (continued == Some(true), more == Some(true));
        let mut line = Self { database: db, part, is_continued, has_more, highest_id: StreamId::default() };
        line.check_ids(StreamId::default()).map(|()| line)
    }

    /// When each field of a hash expires.
    pub(crate) fn field_expiries(&self) -> impl Iterator<Item = Expiry> {
        self.part.elements.iter().filter(|_| self.part.kind == Kind::Hash).map(expiry_of)
    }

    /// Joins this line to the previous one, whose part is then no longer the last.
    pub(crate) fn continue_from(&mut self, previous: Option<&mut Self>) -> Result<(), String> {
        let is_same = |other: &&mut Self| {
            (other.database, &other.part.key, other.part.kind) == (self.database, &self.part.key, self.part.kind)
        };
        let Some(previous) = previous.filter(is_same) else {
            let key = excerpt(&self.part.key);
            return Err(format!(
                "this line continues '{key}', but the line before it does not; keep the order of the lines"
            ));
        };
        previous.part.is_last = false;
        self.part.before = previous.part.end();
        self.part.last_id = self.part.last_id.or(previous.part.last_id);
        if self.part.expiry == Expiry::Never {
            self.part.expiry = previous.part.expiry;
        }
        self.check_ids(previous.highest_id)
    }

    /// Checks that the ids of a stream ascend from `highest`, and that none is above `lastId`.
    fn check_ids(&mut self, mut highest: StreamId) -> Result<(), String> {
        for element in self.part.elements.iter().filter(|_| self.part.kind == Kind::Stream) {
            let id = StreamId::parse(&element[0]).filter(|id| *id > highest);
            highest = id.ok_or_else(|| format!("'{}' is not an id above {highest}", excerpt(&element[0])))?;
        }
        self.highest_id = highest;
        match self.part.last_id {
            Some(last) if last < highest => Err(format!("`lastId` is below the id {highest}")),
            _ => Ok(()),
        }
    }
}

fn element_from_json(kind: Kind, text: &RawValue) -> Option<Element> {
    let value = serde_json::from_str(text.get()).ok()?;
    let pair = |value| if let Value::Array(values) = value { <[Value; 2]>::try_from(values).ok() } else { None };
    let words = match kind {
        Kind::List | Kind::Set => vec![value],
        Kind::Hash => return field_from_json(value),
        Kind::SortedSet => match pair(value)? {
            // The digits are passed on unchanged, because parsing them here could round them differently.
            [member, Value::Number(_)] => {
                vec![member, serde_json::from_str::<[&RawValue; 2]>(text.get()).ok()?[1].get().into()]
            }
            pair => pair.into(),
        },
        Kind::Stream => match pair(value)? {
            [id, Value::Array(fields)] if !fields.is_empty() && fields.len() % 2 == 0 => {
                [id].into_iter().chain(fields).collect()
            }
            _ => return None,
        },
    };
    let element: Element = words.into_iter().map(word_from_json).collect::<Option<_>>()?;
    (kind != Kind::SortedSet || is_score(&element[1])).then_some(element)
}

fn field_from_json(value: Value) -> Option<Element> {
    let Value::Array(mut words) = value else { return None };
    let expiry = match words.get(2..)? {
        [] | [Value::Null] => Expiry::Never,
        // Data frames write whole numbers with `.0`.
        [time] => Expiry::At(time.as_f64()?.to_string().parse().ok()?),
        _ => return None,
    };
    let mut element = words.drain(..2).map(word_from_json).collect::<Option<_>>()?;
    set_expiry(&mut element, expiry);
    Some(element)
}

/// Whether Redis accepts a score. It refuses a number that is too large or too small for a float.
fn is_score(word: &[u8]) -> bool {
    let Some(score) = str::from_utf8(word).ok().and_then(|text| text.parse::<f64>().ok()) else { return false };
    let mut digits = word.iter().take_while(|byte| !byte.eq_ignore_ascii_case(&b'e'));
    !score.is_nan() && (score.is_finite() && score != 0.0 || !digits.any(|byte| matches!(byte, b'1'..=b'9')))
}

/// A valid element, for error messages.
const fn example(kind: Kind) -> &'static str {
    match kind {
        Kind::List | Kind::Set => r#""text" or {"base64":"/w=="}"#,
        Kind::Hash => r#"["field","value"] or, with its expiry, ["field","value",1767225600000]"#,
        Kind::SortedSet => r#"["member","1.5"]"#,
        Kind::Stream => r#"["1-0",["field","value"]]"#,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decode(fields: &str) -> Result<Line, String> {
        Line::decode(format!(r#"{{"key":"k",{fields}}}"#).as_bytes()).unwrap()
    }

    #[test]
    fn an_invalid_line_names_its_cause() {
        for (fields, cause) in [
            (r#""type":"string","elements":[]"#, "`zset`"),
            (r#""elements":[]"#, "`type`"),
            (r#""type":"set","elements":[],"ttl":1"#, "`ttl`"),
            (r#""type":"set","elements":[],"db":16"#, "`db`"),
            (r#""type":"set","elements":[],"key64":"""#, "either"),
            (r#""type":"set","elements":[],"lastId":"1-0""#, "streams"),
            (r#""type":"list","elements":["a",5]"#, "element 2"),
            (r#""type":"list","elements":[{"base64":"?"}]"#, "element 1"),
            (r#""type":"hash","elements":[["f"]]"#, "element 1"),
            (r#""type":"hash","elements":[["f","v",7.0],["g","v",null],["h","v",-1]]"#, "element 3"),
            (r#""type":"hash","elements":[["f","v","soon"]]"#, "element 1"),
            (r#""type":"hash","elements":{"f":"v"}"#, r#"an array of ["field","value"]"#),
            (r#""type": "list","value":["a"]"#, "unknown field `value`"),
            (r#""type":"list","elements":["a"],"#, "trailing comma"),
            (r#""type":"stream","elements":[],"groups":[{"group":"g"}]"#, "`lastId` or `consumer`"),
            (r#""type":"zset","elements":[["a","-inf"],["b","0e5"],["c","nan"]]"#, "element 3"),
            (r#""type":"zset","elements":[["a","1e999"]]"#, "element 1"),
            (r#""type":"stream","elements":[["1-0",["f"]]]"#, "element 1"),
            (r#""type":"stream","elements":[["*",["f","v"]]]"#, "above 0-0"),
            (r#""type":"stream","elements":[["2-0",["f","v"]],["2-0",["f","v"]]]"#, "above 2-0"),
            (r#""type":"stream","elements":[["2-0",["f","v"]]],"lastId":"1-0""#, "below"),
        ] {
            let error = decode(fields).unwrap_err();
            assert!(error.contains(cause), "{fields}: {error}");
        }
    }

    #[test]
    fn numeric_scores_keep_their_digits_and_null_counts_as_missing() {
        let line = decode(r#""type":"zset","elements":[["a", 1767225600000.1237],["b",-2]],"db":null"#).unwrap();
        let scores: Vec<_> = line.part.elements.iter().map(|element| &element[1][..]).collect();
        assert_eq!((line.database, scores), (0, vec![&b"1767225600000.1237"[..], b"-2"]));
    }

    #[test]
    fn a_line_continues_only_the_same_collection() {
        let stream = |id: &str, rest: &str| {
            decode(&format!(r#""type":"stream","elements":[["{id}",["f","v"]]]{rest}"#)).unwrap()
        };
        let (mut first, mut second) = (stream("2-0", r#","expiresAtMs":7"#), stream("3-0", ""));
        second.continue_from(Some(&mut first)).unwrap();
        assert_eq!((first.part.is_last, second.part.before, second.part.expiry), (false, 1, Expiry::At(7)));
        assert!(stream("3-0", "").continue_from(Some(&mut second)).unwrap_err().contains("above 3-0"));
        assert!(stream("4-0", r#","db":1"#).continue_from(Some(&mut second)).is_err());
        assert!(stream("4-0", "").continue_from(None).is_err());
    }
}
