//! Tests that docs/reference/resources.md lists every field of the CRDs with its default.
#![allow(clippy::unwrap_used, reason = "a panic fails the test and names the line")]

use std::fs;
use std::path::Path;

use serde::Deserialize as _;
use serde_yaml::Value;

/// Collects the leaf fields of `schema` in `found`. Each field's default is formatted as in
/// docs/reference/resources.md.
fn fields(schema: &Value, path: &str, found: &mut Vec<(String, String)>) {
    for (name, field) in schema["properties"].as_mapping().into_iter().flatten() {
        let path = format!("{path}{}", name.as_str().unwrap());
        if field["properties"].is_mapping() {
            fields(field, &format!("{path}."), found);
            continue;
        }
        let default = match &field["default"] {
            Value::String(text) => format!("`{text}`"),
            Value::Number(number) => format!("`{number}`"),
            Value::Bool(flag) => format!("`{flag}`"),
            _ => String::new(),
        };
        found.push((path, default));
    }
}

#[test]
fn every_field_is_documented_with_its_default() {
    let read = |path: &str| fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(path)).unwrap();
    let document = read("docs/reference/resources.md");
    let rows = document.lines().filter(|line| line.starts_with("| `"));
    let rows: Vec<Vec<&str>> = rows.map(|line| line.split('|').map(str::trim).collect()).collect();
    let definitions = read("deploy/crds.yaml");
    for definition in serde_yaml::Deserializer::from_str(&definitions).map(|part| Value::deserialize(part).unwrap()) {
        let mut found = Vec::new();
        fields(&definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"], "", &mut found);
        assert!(found.len() >= 4, "the CRD has {found:?}");
        for (path, default) in found {
            let row = rows.iter().find(|row| row[1].split(", ").any(|name| name == format!("`{path}`")));
            let row = row.unwrap_or_else(|| panic!("docs/reference/resources.md has no row for {path}"));
            assert_eq!(row[2], default, "the default of {path}");
        }
    }
}
