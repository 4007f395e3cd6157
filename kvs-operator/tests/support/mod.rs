//! Shared helpers: stores from YAML, their manifests, and an API server in memory.
#![allow(dead_code, clippy::unwrap_used, reason = "each test module uses only a part; a panic fails the test")]

pub(crate) mod api_server;
pub(crate) mod decisions;
pub(crate) mod schema;

use k8s_openapi::api::apps::v1::StatefulSet;
use kvs_operator::crd::{AuthMode, KvsStore};
use kvs_operator::store::build::{ManagedKind, Manifest};
use kvs_operator::store::observe::Observed;
use kvs_operator::store::validate::{Settings, ValidStore, validate};

/// The operator's settings in the tests.
pub(crate) fn settings() -> Settings {
    Settings { server_image: concat!("localhost/aryavarth/kvs-server:", env!("CARGO_PKG_VERSION")).into() }
}

/// The settings for golden files, which must not change with each release.
pub(crate) fn golden_settings() -> Settings {
    Settings { server_image: "localhost/aryavarth/kvs-server:0.1.0".into() }
}

/// Parses a store from YAML. The namespace defaults to `shop`.
pub(crate) fn store(yaml: &str) -> KvsStore {
    let mut store: KvsStore = serde_yaml::from_str(yaml).expect("the test's store is a KvsStore");
    store.metadata.namespace.get_or_insert_with(|| "shop".into());
    store.metadata.uid.get_or_insert_with(|| "11111111-2222-3333-4444-555555555555".into());
    store.metadata.generation.get_or_insert(1);
    store
}

/// Like [`store_as_written`]. Unless the spec says otherwise, the store is open and starts without reading its archive,
/// so that its first reconcile creates the objects of an ordinary store.
pub(crate) fn store_with(spec: &str) -> KvsStore {
    let mut store = store_as_written(spec);
    store.spec.auth.get_or_insert_default().mode.get_or_insert(AuthMode::None);
    if let Some(archive) = &mut store.spec.archive {
        archive.restore_if_empty.get_or_insert(false);
    }
    store
}

/// The store `shop/orders` with this spec, given as one line of YAML.
pub(crate) fn store_as_written(spec: &str) -> KvsStore {
    store(&format!("apiVersion: kvs.aryavarth.io/v1alpha1\nkind: KvsStore\nmetadata: {{name: orders}}\nspec: {spec}"))
}

pub(crate) fn valid(store: &KvsStore) -> ValidStore {
    validate(store, &settings()).expect("the test's store is valid")
}

/// The StatefulSet of a store.
pub(crate) fn stateful_set(store: &ValidStore, observed: &Observed) -> StatefulSet {
    let Manifest { kind, body, .. } = decisions::build(store, observed).pop().unwrap();
    assert_eq!(kind, ManagedKind::StatefulSet, "the pods come last");
    serde_json::from_value(body).unwrap()
}
