//! Validates a value with the schema of a CRD, as the API server does. Supports only the keywords that our CRDs use.
//!
//! Invariant: an unsupported keyword fails the test instead of being ignored.

use std::collections::BTreeMap;
use std::sync::Mutex;

use regex::Regex;
use serde_json::Value;

/// Validates `value` against `schema`. `place` is the value's path, for error messages.
///
/// # Errors
/// The first invalid field, and the keyword that it violates.
pub(crate) fn judge(schema: &Value, value: &Value, place: &str) -> Result<(), String> {
    let (text, number) = (value.as_str(), value.as_f64());
    let length = |count: usize| i64::try_from(count).unwrap();
    for (keyword, wanted) in schema.as_object().unwrap() {
        let bound = || wanted.as_i64().unwrap();
        let holds = match keyword.as_str() {
            "type" => match wanted.as_str().unwrap() {
                "object" => value.is_object(),
                "array" => value.is_array(),
                "string" => value.is_string(),
                "boolean" => value.is_boolean(),
                "integer" => value.is_i64(),
                other => panic!("{place}: the type {other} is not known here"),
            },
            "x-kubernetes-int-or-string" => value.is_i64() || value.is_string(),
            "not" => judge(wanted, value, place).is_err(),
            "anyOf" => {
                // Like the API server, report the error of the first alternative.
                let verdicts: Vec<_> = wanted.as_array().unwrap().iter().map(|one| judge(one, value, place)).collect();
                verdicts.into_iter().reduce(|first, other| other.or(first)).unwrap()?;
                true
            }
            "enum" => wanted.as_array().unwrap().contains(value),
            "pattern" => text.is_none_or(|text| is_match(wanted.as_str().unwrap(), text)),
            "minLength" => text.is_none_or(|text| length(text.chars().count()) >= bound()),
            "maxLength" => text.is_none_or(|text| length(text.chars().count()) <= bound()),
            "maxItems" => value.as_array().is_none_or(|items| length(items.len()) <= bound()),
            "maxProperties" => value.as_object().is_none_or(|fields| length(fields.len()) <= bound()),
            "minimum" => number.is_none_or(|number| number >= wanted.as_f64().unwrap()),
            "maximum" => number.is_none_or(|number| number <= wanted.as_f64().unwrap()),
            "format" => wanted != "int32" || value.as_i64().is_none_or(|number| i32::try_from(number).is_ok()),
            "required" => {
                let mut names = wanted.as_array().unwrap().iter().map(|name| name.as_str().unwrap());
                if let Some(name) = names.find(|name| value.get(name).is_none()) {
                    return Err(format!("{place}.{name}: required"));
                }
                true
            }
            "properties" => {
                for (name, schema) in wanted.as_object().unwrap() {
                    if let Some(field) = value.get(name) {
                        judge(schema, field, &format!("{place}.{name}"))?;
                    }
                }
                true
            }
            "additionalProperties" => {
                for (name, field) in value.as_object().into_iter().flatten() {
                    judge(wanted, field, &format!("{place}.{name}"))?;
                }
                true
            }
            "items" => {
                for (index, item) in value.as_array().into_iter().flatten().enumerate() {
                    judge(wanted, item, &format!("{place}[{index}]"))?;
                }
                true
            }
            "description"
            | "default"
            | "x-kubernetes-list-map-keys"
            | "x-kubernetes-list-type"
            | "x-kubernetes-preserve-unknown-fields"
            | "x-kubernetes-validations" => true,
            other => panic!("{place}: the keyword {other} is not known here"),
        };
        if !holds {
            return Err(format!("{place}: {keyword}"));
        }
    }
    Ok(())
}

/// Compiles each pattern only once, because that is slow without optimization.
fn is_match(pattern: &str, text: &str) -> bool {
    static COMPILED: Mutex<BTreeMap<String, Regex>> = Mutex::new(BTreeMap::new());
    COMPILED.lock().unwrap().entry(pattern.to_owned()).or_insert_with(|| Regex::new(pattern).unwrap()).is_match(text)
}
