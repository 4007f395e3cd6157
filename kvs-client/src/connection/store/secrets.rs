//! Reads the Secrets that a KvsStore names for TLS and for tokens.
//!
//! Invariants: a Secret is read by its name, in the store's own namespace, and only if no flag replaces it. If the
//! store names no Secrets, the connection uses plain TCP without a token.

use k8s_openapi::api::core::v1::Secret;
use kvs_resources::crd::{AuthMode, Tls};
use kvs_resources::names;
use kvs_resources::pod_layout::GENERATED_TOKEN_KEY;

use crate::cluster::{ClusterError, Permission};
use crate::connection::api_server::{Cluster, StoreObject};
use crate::connection::security::{Secrets, Security, parse_token_file};

/// The names of a store's Secrets.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct NamedSecrets {
    /// The name of the certificate's Secret.
    pub(crate) certificate: Option<String>,
    /// The name of the token's Secret, and the name of the entry that holds the token.
    pub(crate) token: Option<(String, String)>,
}

impl NamedSecrets {
    /// Reads the names from the store's spec.
    pub(crate) fn of(store: &StoreObject) -> Self {
        // All shards use the Secrets of the first one.
        let owner = store.spec.shard_of.as_ref().map_or(store.name(), |whole| &whole.name);
        let tls = store.spec.tls.as_ref().filter(|tls| tls.is_enabled());
        // cert-manager writes the certificate into a Secret whose name the operator chooses.
        let issued = tls.and_then(|tls| tls.issuer_ref.as_ref()).map(|_| names::tls_secret(owner));
        let certificate = tls.and_then(|tls| tls.secret_name.clone()).or(issued);
        let auth = store.spec.auth.as_ref().filter(|auth| auth.mode == Some(AuthMode::Token));
        let token = auth.and_then(|auth| match &auth.token_secret_ref {
            Some(secret) => Some((secret.name.clone(), secret.key.clone())),
            None if auth.generate_token == Some(true) => {
                Some((names::token_secret(owner), GENERATED_TOKEN_KEY.to_owned()))
            }
            None => None,
        });
        Self { certificate, token }
    }
}

/// Reads the store's Secrets. Skips a Secret if a flag, such as `--token-file`, replaces it.
pub(super) async fn read(cluster: &Cluster, store: &StoreObject, flags: &Security) -> Result<Secrets, ClusterError> {
    // Otherwise the token would be sent without TLS.
    if store.unreadable().iter().any(|field| field == "tls") {
        let cause = format!("spec.tls of {} has a value of a newer version; update this program", store.name());
        return Err(ClusterError::WrongState(cause));
    }
    let NamedSecrets { certificate, token } = NamedSecrets::of(store);
    let is_mutual = store.spec.tls.as_ref().is_some_and(Tls::is_mutual);
    let mut secrets = Secrets::default();
    if let Some(name) = certificate
        && store.spec.tls.as_ref().is_some_and(Tls::is_required)
        && (flags.tls_ca.is_none() || (is_mutual && flags.tls_cert.is_none()))
    {
        let secret = get(cluster, &name).await?;
        let field = |key: &str| field(cluster, &name, &secret, key);
        secrets.identity = if is_mutual { Some((field("tls.crt")?, field("tls.key")?)) } else { None };
        // `kubectl create secret tls` and ACME issuers write no CA. The client then trusts the certificate itself.
        let authorities = field("ca.crt").ok().filter(|pem| !pem.is_empty());
        secrets.ca_certificates = Some(authorities.map_or_else(|| field("tls.crt"), Ok)?);
    }
    if let Some((name, key)) = token.filter(|_| flags.token_file.is_none()) {
        let token = field(cluster, &name, &get(cluster, &name).await?, &key)?;
        let token = parse_token_file(&token).map_err(|cause| unusable(cluster, &name, format!("`{key}` {cause}")))?;
        secrets.token = Some(token);
    }
    Ok(secrets)
}

async fn get(cluster: &Cluster, name: &str) -> Result<Secret, ClusterError> {
    match cluster.call(Permission::GET_SECRET, cluster.api::<Secret>().get_opt(name)).await {
        Ok(Some(secret)) => Ok(secret),
        Ok(None) => Err(unusable(cluster, name, "does not exist".to_owned())),
        Err(error @ ClusterError::Forbidden { .. }) => {
            Err(unusable(cluster, name, format!("cannot be read: {}", error.short())))
        }
        Err(error) => Err(error),
    }
}

fn field(cluster: &Cluster, name: &str, secret: &Secret, key: &str) -> Result<Vec<u8>, ClusterError> {
    let found = secret.data.as_ref().and_then(|data| data.get(key)).map(|bytes| bytes.0.clone());
    found.ok_or_else(|| unusable(cluster, name, format!("has no `{key}`")))
}

fn unusable(cluster: &Cluster, secret: &str, cause: String) -> ClusterError {
    ClusterError::Secret { namespace: cluster.namespace.clone(), secret: secret.to_owned(), cause }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn named(spec: &Value) -> NamedSecrets {
        NamedSecrets::of(&StoreObject::new(json!({"metadata": {"name": "orders"}, "spec": spec})))
    }

    #[test]
    fn a_store_that_names_no_secret_needs_none() {
        for spec in [
            json!({}),
            json!({"tls": {"mode": "Disabled", "secretName": "x"}}),
            json!({"auth": {"mode": "None", "tokenSecretRef": {"name": "a", "key": "b"}}}),
        ] {
            assert_eq!(named(&spec), NamedSecrets::default(), "{spec}");
        }
    }

    #[test]
    fn secret_names_come_from_the_spec() {
        let spec = json!({
            "tls": {"mode": "Server", "secretName": "cert"},
            "auth": {"mode": "Token", "tokenSecretRef": {"name": "auth", "key": "token"}},
        });
        let expected = NamedSecrets { certificate: Some("cert".into()), token: Some(("auth".into(), "token".into())) };
        assert_eq!(named(&spec), expected);
        let spec = json!({"tls": {"mode": "Server", "issuerRef": {"name": "authority"}}});
        assert_eq!(named(&spec).certificate.as_deref(), Some("orders-tls"));
    }
}
