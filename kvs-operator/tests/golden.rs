//! Compares the manifests of each object of a store with golden files.
//!
//! Each directory of tests/golden is a case: `store.yaml` is the input, the other files are the expected output.
//! `KVS_FIX=1` rewrites the expected output. If the `template` in a `stateful-set.yaml` changes, add a note to the
//! changelog, because upgrading the operator will restart every pod.
#![allow(clippy::unwrap_used, reason = "a panic fails the test and names the line")]

use crate::support::{self, decisions};

use std::fs;
use std::path::{Path, PathBuf};

use kvs_operator::store::build::{ManagedKind, Manifest};
use kvs_operator::store::observe::{KnownKinds, Observed};
use kvs_operator::store::validate::validate;

/// The directory that contains the golden test cases.
fn golden() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden")
}

/// The name of an object's golden file.
fn file_name(manifest: &Manifest) -> &'static str {
    match manifest.kind {
        ManagedKind::ServiceAccount => "service-account.yaml",
        ManagedKind::ConfigMap => "config-map.yaml",
        ManagedKind::Service if manifest.name.ends_with("-peers") => "peers-service.yaml",
        ManagedKind::Service => "client-service.yaml",
        ManagedKind::NetworkPolicy => "network-policy.yaml",
        ManagedKind::PodDisruptionBudget => "disruption-budget.yaml",
        ManagedKind::Certificate => "certificate.yaml",
        ManagedKind::PodMonitor => "pod-monitor.yaml",
        ManagedKind::StatefulSet => "stateful-set.yaml",
    }
}

/// The sorted names of the golden files in `directory`. The test fails if one of these files has no matching manifest.
fn files(directory: &Path) -> Vec<String> {
    let names = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().file_name().to_string_lossy().into_owned());
    let mut files: Vec<String> = names.filter(|name| name != "store.yaml").collect();
    files.sort();
    files
}

/// The optional resource kinds that are installed in a case's cluster. Only the case `secured` has any.
fn kinds(case: &str) -> KnownKinds {
    let knows = case == "secured";
    KnownKinds { certificates: knows, pod_monitors: knows }
}

#[test]
fn manifests_match_their_golden_files() {
    let fix = std::env::var_os("KVS_FIX").is_some();
    let mut differences = Vec::new();
    let mut cases = 0;
    for entry in fs::read_dir(golden()).unwrap() {
        let directory = entry.unwrap().path();
        let case = directory.file_name().unwrap().to_string_lossy().into_owned();
        let store = support::store(&fs::read_to_string(directory.join("store.yaml")).unwrap());
        let valid = validate(&store, &support::golden_settings()).unwrap();
        let manifests = decisions::build(&valid, &Observed { kinds: kinds(&case), ..Observed::default() });
        let mut made: Vec<String> = manifests.iter().map(|manifest| file_name(manifest).to_owned()).collect();
        made.sort();
        assert!(made.len() >= 5, "{case}: a new store needs every object");
        assert!(fix || made == files(&directory), "{case}: makes {made:?}");
        assert_eq!(manifests.last().unwrap().kind, ManagedKind::StatefulSet, "{case}: the pods come last");
        for manifest in &manifests {
            let file = directory.join(file_name(manifest));
            let text = serde_yaml::to_string(&manifest.body).unwrap();
            if fix {
                fs::write(&file, &text).unwrap();
            } else if fs::read_to_string(&file).unwrap_or_default() != text {
                differences.push(format!("--- {}\n{text}", file.display()));
            }
        }
        cases += 1;
    }
    assert!(cases >= 5, "the cases are missing");
    assert!(differences.is_empty(), "review the difference, then run deploy/generate:\n{}", differences.join("\n"));
}
