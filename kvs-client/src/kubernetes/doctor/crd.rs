//! Detects a CRD of KvsStore that is older than the operator. The API server drops the fields that such a CRD lacks.
//!
//! The installed CRD is compared with the CRD that is compiled into this client. That comparison is skipped if the
//! operator has a different version from the client.

use kvs_resources::reasons;
use serde::Deserialize as _;
use serde_json::Value;

use crate::kubernetes::collect::Collected;
use crate::kubernetes::finding::Finding;

/// The CRDs of this version, one YAML document each.
const OWN: &str = include_str!("../../../../deploy/crds.yaml");
/// The path of the schema in a CRD, which has only one version.
const SCHEMA: &str = "/spec/versions/0/schema/openAPIV3Schema";

pub(super) fn find(collected: &Collected) -> Option<Finding> {
    let operator = collected.operators.iter().flatten().next();
    let version = operator.and_then(|operator| operator.pointer("/metadata/labels/app.kubernetes.io~1version"));
    let installed = collected.crd.iter().flatten().next();
    let is_comparable = version.is_none_or(|version| version == env!("CARGO_PKG_VERSION"));
    let missing = installed.filter(|_| is_comparable).and_then(|installed| missing_field(&own()?, installed));
    let evidence = match missing {
        Some(field) => format!("the installed CRD of KvsStore has no {field}"),
        None => collected.store.warning(reasons::DEFINITION_OLD)?.message,
    };
    let description = "the CRD of KvsStore is older than the operator: fields that it lacks are dropped";
    // Any tenant can create a Deployment that looks like the operator, so the CRDs must not come from that.
    let next = "kubectl apply --server-side --force-conflicts --filename deploy/crds.yaml".to_owned();
    Some(Finding::new("DefinitionTooOld", description, evidence, next))
}

/// The KvsStore CRD that is compiled into this client.
fn own() -> Option<Value> {
    let mut documents =
        serde_yaml::Deserializer::from_str(OWN).filter_map(|document| Value::deserialize(document).ok());
    documents.find(|document| document["spec"]["names"]["kind"] == "KvsStore")
}

/// Finds the first field that is in the schema `wanted` but not in the schema `found`.
fn missing_field(wanted: &Value, found: &Value) -> Option<String> {
    missing_below("", wanted.pointer(SCHEMA)?, found.pointer(SCHEMA)?)
}

fn missing_below(path: &str, wanted: &Value, found: &Value) -> Option<String> {
    // The API server keeps unknown fields here.
    if found["x-kubernetes-preserve-unknown-fields"] == true {
        return None;
    }
    if let (Some(wanted), Some(found)) = (wanted.get("items"), found.get("items")) {
        return missing_below(path, wanted, found);
    }
    wanted["properties"].as_object()?.iter().find_map(|(name, field)| {
        let path = format!("{path}.{name}");
        match found["properties"].get(name) {
            Some(found) => missing_below(&path, field, found),
            None => Some(path.trim_start_matches('.').to_owned()),
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn comparison_finds_missing_fields_and_ignores_descriptions() {
        let own = own().unwrap();
        let mut old = own.clone();
        assert_eq!(missing_field(&own, &old), None);
        let properties = &mut old.pointer_mut(SCHEMA).unwrap()["properties"];
        properties["spec"]["description"] = "other words".into();
        properties["spec"]["properties"]["more"] = serde_json::json!({"type": "string"});
        assert_eq!(missing_field(&own, &old), None, "a newer CRD lacks nothing");
        let properties = &mut old.pointer_mut(SCHEMA).unwrap()["properties"];
        properties["status"]["properties"]["members"]["items"]["properties"].as_object_mut().unwrap().remove("node");
        assert_eq!(missing_field(&own, &old).as_deref(), Some("status.members.node"));
    }
}
