//! Advises on the fields of a JSON entry that an import does not know.
//!
//! Invariants: an advised command changes only the field that it names, so it drops nothing that can be imported. It
//! names only a field that needs no quotes.

use serde_json::{Map, Value};

/// The fields of a string.
const KNOWN: [&str; 6] = ["key", "key64", "value", "value64", "expiresAtMs", "db"];
/// The start of each command. It takes arrays as well as lines.
const JQ: &str = "jq -c 'arrays[] // . |";

/// The error for an entry that has its expiry in another field than `expiresAtMs`.
pub(super) fn about_expiry(object: &[u8]) -> Option<String> {
    let names = unknown_names(object)?;
    let (name, lower) = names
        .iter()
        .map(|name| (name, name.to_ascii_lowercase()))
        .find(|(_, lower)| lower.starts_with("ttl") || lower.starts_with("pttl") || lower.starts_with("expir"))?;
    let cause = format!("unknown field `{name}`; an expiry is `expiresAtMs`, the Unix time in milliseconds");
    let (unit, factor) = match lower.as_str() {
        "ttl" => ("seconds", " * 1000"),
        "pttl" | "ttlms" | "ttl_ms" => ("milliseconds", ""),
        _ => return Some(cause),
    };
    Some(format!(
        "{cause}. Convert a TTL in {unit} with `{JQ} (.{name} // 0 | tonumber) as $ttl | del(.{name}) | \
         if $ttl > 0 then .expiresAtMs = (now * 1000 + $ttl{factor} | floor) else . end'`"
    ))
}

/// The advice for an object with another unknown field.
pub(super) fn about_unknown(object: &[u8]) -> String {
    let Some(name) = unknown_names(object).and_then(|names| names.into_iter().next()) else {
        return "rename or remove that field, or convert a map of keys with `jq -c 'to_entries[]'`".to_owned();
    };
    let is_misspelled = |name: &str| KNOWN.iter().any(|known| known.eq_ignore_ascii_case(name));
    if is_misspelled(&name) {
        let rename = r#"with_entries(.key |= if test("^(key|value|db)(64)?$"; "i") then ascii_downcase else . end)"#;
        return format!("write the names in lower case with `{JQ} {rename}'`");
    }
    format!("rename `{name}`, or drop it with `{JQ} del(.{name})'`")
}

/// The unknown fields of an entry; `None` for another object, whose names may be keys.
fn unknown_names(object: &[u8]) -> Option<Vec<String>> {
    let fields: Map<String, Value> = serde_json::from_slice(object).ok()?;
    let is_entry = fields.keys().any(|name| name.eq_ignore_ascii_case("key") || name == "key64");
    let is_plain = |name: &String| {
        name.starts_with(|it: char| !it.is_ascii_digit())
            && name.chars().all(|it| it.is_ascii_alphanumeric() || it == '_')
    };
    let names = fields.into_iter().map(|(name, _)| name);
    is_entry.then(|| names.filter(|name| !KNOWN.contains(&name.as_str())).filter(is_plain).collect())
}
