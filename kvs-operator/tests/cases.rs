//! Validates the examples in tests/cases against the CRDs. The end-to-end tests send the same examples to a real API
//! server.
//!
//! The CRD's schema detects type errors, unknown values and numbers out of range. The CRD's validation rules detect all
//! other errors.
#![allow(clippy::unwrap_used, reason = "a panic fails the test and names the line")]

use crate::support;

use std::fs;
use std::path::Path;

use kube::CustomResourceExt;
use kube::core::cel::{CompiledSchema, compile_schema, validate_compiled};
use kvs_operator::backup::cron::Cron;
use kvs_operator::crd::{KvsBackup, KvsBackupSchedule, KvsStore, definitions_yaml};
use kvs_operator::store::validate::validate;
use serde::Deserialize;
use serde_yaml::Value;
use support::{schema, settings};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Case {
    title: String,
    #[serde(default = "probe")]
    name: String,
    before: Option<Value>,
    spec: Value,
    #[serde(default)]
    accept: bool,
    reject: Option<String>,
    by: Option<String>,
}

fn probe() -> String {
    "probe".into()
}

fn cases(file: &str) -> Vec<Case> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/cases").join(file);
    serde_yaml::from_str(&fs::read_to_string(path).unwrap()).unwrap()
}

/// The schema of a kind's spec.
fn schema_of(kind: &str) -> serde_json::Value {
    let text = definitions_yaml();
    let mut definitions =
        serde_yaml::Deserializer::from_str(&text).map(|document| serde_json::Value::deserialize(document).unwrap());
    let definition = definitions.find(|definition| definition["spec"]["names"]["kind"] == kind).unwrap();
    definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"].clone()
}

/// The validation rules of a kind. Compiling them takes far longer than checking a case.
fn rules_of<K: CustomResourceExt>() -> CompiledSchema {
    let schema = serde_json::json!(K::crd())["spec"]["versions"][0]["schema"]["openAPIV3Schema"].to_string();
    // With `optionalOldSelf`, the API server passes the old value as an optional, but kube's validator passes it as it is.
    let schema = schema.replace("optional.of(self.service.type)", "self.service.type");
    compile_schema(&serde_json::from_str(&schema).unwrap())
}

/// Checks a case against the types and validation rules of a kind, and returns all errors as one text.
macro_rules! judge {
    ($kind:ty) => {{
        let rules = rules_of::<$kind>();
        move |case: &Case| -> Result<(), String> {
            let object = |spec: &Value| -> Result<serde_json::Value, String> {
                let yaml = serde_yaml::to_string(spec).unwrap();
                let spec = serde_yaml::from_str(&yaml).map_err(|error| error.to_string())?;
                Ok(serde_json::json!(<$kind>::new(&case.name, spec)))
            };
            let (after, before) = (object(&case.spec)?, case.before.as_ref().map(object).transpose()?);
            validate_compiled(&rules, &after, before.as_ref()).map_err(|errors| format!("{errors:?}"))
        }
    }};
}

/// The errors from the rules of the CRD as it is installed, for the last field of a case's spec. The Rust types lack
/// some of these rules.
fn judge_by_definition(schema: &serde_json::Value, case: &Case) -> String {
    let (name, value) = case.spec.as_mapping().unwrap().iter().last().unwrap();
    let rules = compile_schema(&schema["properties"][name.as_str().unwrap()]);
    format!("{:?}", validate_compiled(&rules, &serde_json::to_value(value).unwrap(), None))
}

fn run(file: &str, least: usize, kind: &str, judge: impl Fn(&Case) -> Result<(), String>) {
    let (cases, schema) = (cases(file), schema_of(kind));
    assert!(cases.len() >= least, "{file} lost cases");
    for case in &cases {
        let title = &case.title;
        let by_rules = judge(case);
        let by_schema = schema::judge(&schema, &serde_json::to_value(&case.spec).unwrap(), "spec");
        match (&case.reject, case.by.as_deref()) {
            (None, None) => {
                assert!(case.accept, "{title}: say accept or reject");
                assert_eq!((by_schema, by_rules), (Ok(()), Ok(())), "{title}");
            }
            (Some(words), Some("schema")) => {
                let error = by_schema.expect_err(title);
                assert!(!case.accept && error.contains(words.as_str()), "{title}: {error}");
            }
            (Some(words), None) => {
                assert_eq!(by_schema, Ok(()), "{title}: a validation rule must reject it, not the schema");
                let error = by_rules.expect_err(title);
                assert!(error.contains(words.as_str()), "{title}: {error}");
            }
            (Some(words), Some("definition")) => {
                let error = judge_by_definition(&schema, case);
                assert!(error.contains(words.as_str()), "{title}: {error}");
            }
            (_, by) => panic!("{title}: {by:?}"),
        }
    }
}

#[test]
fn store_creation_cases_are_accepted_or_rejected_as_expected() {
    run("create.yaml", 80, "KvsStore", judge!(KvsStore));
}

#[test]
fn store_update_cases_are_accepted_or_rejected_as_expected() {
    run("update.yaml", 29, "KvsStore", judge!(KvsStore));
}

/// The API server can't create such a store, so update.yaml has no case for it.
#[test]
fn a_stored_keep_with_the_unit_m_stays_valid_until_it_changes() {
    let schema = schema_of("KvsStore")["properties"]["archive"]["properties"]["keep"].to_string();
    // With `optionalOldSelf`, the API server passes the old value as an optional, but kube's validator passes it as it is.
    let schema = serde_json::from_str(&schema.replace("optional.of(self)", "self")).unwrap();
    let rules = compile_schema(&schema);
    let is_valid = |keep: &str| validate_compiled(&rules, &keep.into(), Some(&"3m".into())).is_ok();
    assert_eq!(["3m", "3min", "90d", "4m"].map(is_valid), [true, true, true, false]);
}

#[test]
fn backup_and_schedule_cases_are_accepted_or_rejected_as_expected() {
    run("backup-create.yaml", 13, "KvsBackup", judge!(KvsBackup));
    run("backup-update.yaml", 5, "KvsBackup", judge!(KvsBackup));
    run("schedule-create.yaml", 8, "KvsBackupSchedule", judge!(KvsBackupSchedule));
}

#[test]
fn every_example_is_valid() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy/examples");
    let (mut stores, mut others) = (0, 0);
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        let text = fs::read_to_string(&path).unwrap();
        for document in serde_yaml::Deserializer::from_str(&text) {
            let object = Value::deserialize(document).unwrap();
            let refused = |errors: &dyn std::fmt::Debug| panic!("{}: {errors:?}", path.display());
            match object["kind"].as_str().unwrap() {
                "KvsStore" => {
                    let mut store: KvsStore = serde_yaml::from_value(object).unwrap();
                    store.metadata.namespace.get_or_insert_with(|| "default".into());
                    store.validate_cel().unwrap_or_else(|errors| refused(&errors));
                    validate(&store, &settings()).unwrap_or_else(|refusals| panic!("{}: {refusals:?}", path.display()));
                    stores += 1;
                }
                "KvsBackup" => {
                    let backup: KvsBackup = serde_yaml::from_value(object).unwrap();
                    backup.validate_cel().unwrap_or_else(|errors| refused(&errors));
                    others += 1;
                }
                "KvsBackupSchedule" => {
                    let schedule: KvsBackupSchedule = serde_yaml::from_value(object).unwrap();
                    schedule.validate_cel().unwrap_or_else(|errors| refused(&errors));
                    Cron::parse(&schedule.spec.schedule).unwrap();
                    others += 1;
                }
                kind => assert_eq!(kind, "PersistentVolumeClaim", "{}", path.display()),
            }
        }
    }
    assert!(stores >= 9 && others >= 2, "the examples are missing");
}
