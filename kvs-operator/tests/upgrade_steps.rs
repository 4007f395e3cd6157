//! Follows the steps of the changelog's "Before you upgrade" that concern manifests. With its step, a manifest of the
//! previous release creates the store that it created then; without the step, it gets the new default.
#![allow(clippy::unwrap_used, reason = "a panic fails the test and names the line")]

use kvs_operator::crd::{AuthMode, KvsStore};
use serde_json::{Value, json};

use crate::previous::released;
use crate::reconcile::{Fixture, STORE};
use crate::support::store_as_written;

/// Creates the store in an empty namespace that has only its Secrets, and returns the spec of its pods.
async fn create(store: &KvsStore) -> Value {
    let fixture = Fixture::new("{}");
    fixture.server.put(STORE, json!(store));
    for name in ["orders-token", "keys"] {
        let data = json!({"token": "dG9rZW4=", "AWS_ACCESS_KEY_ID": "YQ==", "AWS_SECRET_ACCESS_KEY": "Yg=="});
        let secret = json!({"metadata": {"name": name}, "data": data});
        fixture.server.put(&format!("/api/v1/namespaces/shop/secrets/{name}"), secret);
    }

    // The first reconcile may only write the default token into the spec.
    for _ in 0..2 {
        fixture.reconcile().await.unwrap();
    }
    fixture.template()["spec"].take()
}

fn volume_names(pod: &Value) -> Vec<&str> {
    pod["volumes"].as_array().unwrap().iter().map(|volume| volume["name"].as_str().unwrap()).collect()
}

#[tokio::test]
async fn an_open_store_is_created_open_again_only_with_its_step() {
    let mut open_stores = released();
    open_stores
        .retain(|(store, _)| store.spec.auth.is_none() && store.spec.tls.is_none() && store.spec.shard_of.is_none());
    assert!(open_stores.len() >= 3, "the fixtures are missing");

    for (mut store, before) in open_stores {
        let former_pod = json!(before.spec.unwrap().template.spec);
        assert!(create(&store).await.to_string().contains("orders-token"));

        store.spec.auth.get_or_insert_default().mode = Some(AuthMode::None);
        assert_eq!(volume_names(&create(&store).await), volume_names(&former_pod));
    }
}

#[tokio::test]
async fn a_store_with_an_archive_starts_empty_only_with_its_step() {
    let mut store = store_as_written(
        "{auth: {mode: None}, archive: {target: {objectStorage: {bucket: shop, credentialsSecretRef: {name: keys}}}}}",
    );
    assert!(create(&store).await["initContainers"].to_string().contains("restore"));

    store.spec.archive.as_mut().unwrap().restore_if_empty = Some(false);
    assert_eq!(create(&store).await["initContainers"], Value::Null);
}
