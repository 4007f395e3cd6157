//! Tests who can use a store whose spec does not say it, with an API server in memory.
#![allow(clippy::unwrap_used, reason = "a panic fails the test and names the line")]

use serde_json::{Value, json};

use crate::reconcile::{Fixture, SET, STORE, condition};
use crate::support::store_as_written;

const CLAIM: &str = "/api/v1/namespaces/shop/persistentvolumeclaims/data-orders-0";
const TOKEN_SECRET: &str = "/api/v1/namespaces/shop/secrets/orders-token";
const OWN_SECRET: &str = "/api/v1/namespaces/shop/secrets/own";

impl Fixture {
    fn as_written(spec: &str) -> Self {
        let fixture = Self::new("{}");
        fixture.server.put(STORE, json!(store_as_written(spec)));
        fixture
    }

    /// A store with pods, whose manifest has no `auth`.
    async fn with_default_token() -> Self {
        let fixture = Self::as_written("{}");
        let metadata = json!({"name": "orders-token", "labels": {"app.kubernetes.io/managed-by": "kvs-operator"}});
        fixture.server.put(TOKEN_SECRET, json!({"metadata": metadata, "data": {"token": "dG9rZW4="}}));
        for _ in 0..2 {
            fixture.reconcile().await.unwrap();
        }
        assert!(fixture.template().to_string().contains("orders-token"));
        fixture
    }

    fn auth(&self) -> Value {
        self.server.get(STORE).unwrap()["spec"]["auth"].take()
    }

    fn warns_of_open_access(&self) -> bool {
        self.server.get(STORE).unwrap()["status"]["warnings"].to_string().contains("NoAuthentication")
    }

    fn assert_refusal_names_the_way_out(&self) {
        let accepted = condition(&self.server, STORE, "SpecAccepted");
        assert_eq!(accepted["status"], "False");
        assert!(accepted["message"].as_str().unwrap().contains("auth: {mode: None}"), "{accepted}");
    }
}

fn own_token() -> Value {
    json!({"mode": "Token", "tokenSecretRef": {"name": "own", "key": "token"}})
}

fn generated_token() -> Value {
    json!({"mode": "Token", "generateToken": true})
}

#[tokio::test]
async fn a_new_store_gets_a_token_before_it_gets_pods() {
    for spec in ["{}", "{replicas: 3}", "{auth: {}}", "{tls: {mode: Server, secretName: tls}}"] {
        let fixture = Fixture::as_written(spec);
        fixture.reconcile().await.unwrap();

        assert_eq!(fixture.auth(), generated_token(), "{spec}");
        assert!(fixture.server.get(SET).is_none(), "{spec}");
    }
}

#[tokio::test]
async fn a_spec_that_names_its_clients_is_not_changed() {
    for spec in ["{auth: {mode: None}}", "{tls: {mode: Mutual, secretName: tls}}"] {
        let fixture = Fixture::as_written(spec);
        let written = fixture.auth();
        fixture.reconcile().await.unwrap();

        assert_eq!(fixture.auth(), written, "{spec}");
        assert_eq!(condition(&fixture.server, STORE, "SpecAccepted")["status"], "True", "{spec}");
        assert!(!fixture.warns_of_open_access(), "{spec}");
    }
}

#[tokio::test]
async fn an_open_store_stays_open_with_a_warning_even_without_its_stateful_set() {
    let fixture = Fixture::ready("{}").await;
    let template = fixture.template();
    fixture.change("auth", Value::Null);
    fixture.reconcile().await.unwrap();
    assert!(fixture.auth().is_null() && fixture.warns_of_open_access());
    assert_eq!(fixture.template(), template);

    fixture.server.remove(SET);
    fixture.server.remove("/api/v1/namespaces/shop/pods/orders-0");
    fixture.reconcile().await.unwrap();
    assert!(fixture.auth().is_null() && fixture.warns_of_open_access());
}

#[tokio::test]
async fn a_removed_auth_neither_opens_a_store_nor_revives_its_former_token() {
    let fixture = Fixture::with_default_token().await;
    fixture.server.put(OWN_SECRET, json!({"metadata": {"name": "own"}, "data": {"token": "b3du"}}));
    fixture.change("auth", own_token());
    fixture.reconcile().await.unwrap();
    let template = fixture.template();

    fixture.change("auth", Value::Null);
    fixture.reconcile().await.unwrap();
    fixture.assert_refusal_names_the_way_out();
    assert_eq!(fixture.template(), template);
}

#[tokio::test]
async fn the_first_manifest_brings_the_default_token_back() {
    for (was_opened, is_replaced) in [(false, false), (false, true), (true, false), (true, true)] {
        let fixture = Fixture::with_default_token().await;
        if was_opened {
            fixture.change("auth", json!({"mode": "None"}));
            fixture.reconcile().await.unwrap();
            assert!(!fixture.template().to_string().contains("orders-token"));
        }

        fixture.change("auth", Value::Null);
        if is_replaced {
            fixture.server.edit(STORE, |store| store["metadata"]["annotations"] = json!({}));
        }
        fixture.reconcile().await.unwrap();
        assert_eq!(fixture.auth(), generated_token(), "opened: {was_opened}, replaced: {is_replaced}");
    }
}

#[tokio::test]
async fn a_store_on_existing_volumes_gets_a_token() {
    let fixture = Fixture::as_written("{}");
    fixture.server.put(CLAIM, json!({"metadata": {"name": "data-orders-0"}}));
    fixture.reconcile().await.unwrap();
    assert_eq!(fixture.auth(), generated_token());
}

#[tokio::test]
async fn an_open_store_stays_open_in_hibernation_and_beside_a_foreign_secret() {
    let fixture = Fixture::ready("{}").await;
    fixture.server.put(TOKEN_SECRET, json!({"metadata": {"name": "orders-token"}}));
    fixture.change("auth", Value::Null);
    for state in ["Hibernated", "Hibernated", "Running"] {
        fixture.change("desiredState", state.into());
        fixture.reconcile().await.unwrap();
        assert!(fixture.auth().is_null() && fixture.warns_of_open_access());
    }
}

#[tokio::test]
async fn a_standby_gets_no_token_of_its_own() {
    let fixture = Fixture::as_written("{bootstrap: {standby: west, objectStorage: {bucket: shop}}}");
    fixture.reconcile().await.unwrap();

    fixture.assert_refusal_names_the_way_out();
    assert!(fixture.auth().is_null() && fixture.server.get(SET).is_none());
}

#[tokio::test]
async fn a_mistyped_token_list_is_reported_and_reaches_no_pod() {
    let fixture = Fixture::with_default_token().await;
    let template = fixture.template();
    let tokens = k8s_openapi::ByteString(b"tokens: [{name: app, role: writer, token: canary}]".into());
    fixture.server.put(OWN_SECRET, json!({"metadata": {"name": "own"}, "data": {"token": tokens}}));
    fixture.change("auth", own_token());
    fixture.reconcile().await.unwrap();

    let status = fixture.server.get(STORE).unwrap()["status"].to_string();
    assert!(status.contains("TokenUnusable") && status.contains("line 1 column 28"), "{status}");
    assert!(!status.contains("canary"), "{status}");
    assert_eq!(fixture.template(), template);

    fixture.change("auth", Value::Null);
    fixture.reconcile().await.unwrap();
    assert_eq!(fixture.auth(), generated_token(), "the revert must work");
}

#[tokio::test]
async fn a_deleted_token_is_replaced_only_in_hibernation() {
    let fixture = Fixture::with_default_token().await;
    let created = || fixture.server.calls().iter().filter(|call| call.object == "shop/secrets").count();
    fixture.server.remove(TOKEN_SECRET);
    fixture.reconcile().await.unwrap();
    assert_eq!((fixture.reason("Degraded"), created()), (json!("SecretMissing"), 0));

    for state in ["Hibernated", "Running"] {
        fixture.change("desiredState", state.into());
        fixture.reconcile().await.unwrap();
    }
    assert_eq!(created(), 1);
}

#[tokio::test]
async fn the_secret_of_an_application_becomes_the_token_only_with_a_warning() {
    let fixture = Fixture::with_default_token().await;
    let warns = || fixture.server.get(STORE).unwrap()["status"]["warnings"].to_string().contains("has not generated");
    assert!(!warns());
    fixture.server.edit(TOKEN_SECRET, |secret| secret["metadata"]["labels"] = json!({}));
    fixture.reconcile().await.unwrap();
    assert!(warns());
}

#[tokio::test]
async fn a_policy_against_the_default_token_is_reported() {
    let fixture = Fixture::as_written("{}");
    fixture.server.refuse(|call| call.body["spec"]["auth"].is_object().then_some(403));
    fixture.reconcile().await.unwrap();

    fixture.assert_refusal_names_the_way_out();
    assert!(fixture.server.get(SET).is_none());
}

#[tokio::test]
async fn the_pods_load_the_list_of_a_rotation_and_keep_it_while_the_secret_is_unreadable() {
    let fixture = Fixture::with_default_token().await;
    let list = k8s_openapi::ByteString(b"tokens: [{name: token-2, role: write, token: other}]".into());
    fixture.server.edit(TOKEN_SECRET, |secret| secret["data"]["tokens"] = json!(list));
    fixture.reconcile().await.unwrap();
    let template = fixture.template();
    assert!(template.to_string().contains(r#""key":"tokens""#), "{template}");
    assert!(fixture.server.get(STORE).unwrap()["status"]["warnings"].to_string().contains("which lacks its token"));

    fixture.start_pods();
    fixture.server.remove(TOKEN_SECRET);
    fixture.reconcile().await.unwrap();
    assert_eq!(fixture.template(), template);

    fixture.change("auth", Value::Null);
    fixture.reconcile().await.unwrap();
    assert_eq!(fixture.auth(), generated_token());
}
