//! Creates the Secrets whose random content the operator chooses.
//!
//! Invariant: an existing Secret is never changed, so an administrator may change it, and the operator needs no
//! permission to change Secrets.

use k8s_openapi::api::core::v1::Secret;
use kvs_protocol::backup_record::to_hex;
use rustls::crypto::ring::default_provider;

use super::validate::ValidStore;
use crate::error::Error;
use crate::names;
use crate::pod_layout::GENERATED_TOKEN_KEY;
use crate::runtime::cluster::Cluster;

/// Creates the Secret `name` if it does not exist. `entries` builds its content from 64 random hex digits.
pub(super) async fn create(
    cluster: &Cluster,
    store: &ValidStore,
    name: &str,
    entries: impl FnOnce(String) -> Vec<(&'static str, String)>,
) -> Result<(), Error> {
    let secrets = cluster.objects::<Secret>(&store.namespace);
    if secrets.get(name).await?.is_some() {
        return Ok(());
    }
    let mut random = [0; 32];
    default_provider().secure_random.fill(&mut random).expect("the system has random numbers");
    let entries = entries(to_hex(&random)).into_iter().map(|(key, value)| (key.to_owned(), value));
    let secret =
        Secret { metadata: store.metadata(name.to_owned()), string_data: Some(entries.collect()), ..Secret::default() };
    secrets.create(name, &secret).await
}

/// Creates the Secret with the clients' token, if the spec asks for it.
pub(super) async fn create_token(cluster: &Cluster, store: &ValidStore) -> Result<(), Error> {
    if store.is_paused() || store.spec.auth.as_ref().is_none_or(|auth| auth.generate_token != Some(true)) {
        return Ok(());
    }
    create(cluster, store, &names::token_secret(&store.name), |token| token_entries(store, token)).await
}

fn token_entries(store: &ValidStore, token: String) -> Vec<(&'static str, String)> {
    let (host, port) = (store.host(), store.service_port());
    let scheme = if store.tls.is_some() { "rediss" } else { "redis" };
    // With the user's name, a client can already send the token to a store that requires none yet.
    let url = format!("{scheme}://default:{token}@{host}:{port}");
    vec![("url", url), ("host", host), ("port", port.to_string()), (GENERATED_TOKEN_KEY, token)]
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::store::fixture;
    use crate::store::validate::{Settings, validate};

    fn valid(spec: Value) -> ValidStore {
        validate(&fixture::store(spec), &Settings { server_image: "kvs-server:1".into() }).unwrap()
    }

    #[test]
    fn the_url_has_the_scheme_and_the_port_of_the_store() {
        let url = |spec| token_entries(&valid(spec), "t0".into()).remove(0).1;
        assert_eq!(url(json!({})), "redis://default:t0@orders.shop.svc:4000");
        let secured = json!({"service": {"port": 6379}, "tls": {"mode": "Server", "secretName": "c"}});
        assert_eq!(url(secured), "rediss://default:t0@orders.shop.svc:6379");
    }

    #[test]
    fn the_servers_require_a_generated_token_only_in_the_mode_token() {
        let secret = |mode| valid(json!({"auth": {"mode": mode, "generateToken": true}})).token_secret;
        assert_eq!(secret("None"), None);
        assert_eq!(json!(secret("Token")), json!({"name": "orders-token", "key": "token"}));
    }
}
