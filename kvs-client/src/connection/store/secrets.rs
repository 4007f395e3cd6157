//! Reads the Secrets that a KvsStore names for TLS and for tokens.
//!
//! Invariants: a Secret is read by its name, in the store's own namespace, and only if no flag replaces it. If the
//! store names no Secrets, the connection uses plain TCP without a token.

use k8s_openapi::api::core::v1::Secret;
use serde_json::Value;

use crate::cluster::{ClusterError, Permission};
use crate::connection::api_server::Cluster;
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
    pub(crate) fn of(store: &Value) -> Self {
        let text = |path: &str| store.pointer(path).and_then(Value::as_str).unwrap_or_default();
        // All shards use the Secrets of the first one.
        let owner = Some(text("/spec/shardOf/name")).filter(|name| !name.is_empty()).unwrap_or(text("/metadata/name"));
        let certificate = match (text("/spec/tls/mode"), text("/spec/tls/secretName"), text("/spec/tls/issuerRef/name"))
        {
            ("" | "Disabled", _, _) | (_, "", "") => None,
            // cert-manager writes the certificate into a Secret whose name the operator chooses.
            (_, "", _) => Some(format!("{owner}-tls")),
            (_, secret, _) => Some(secret.to_owned()),
        };
        let token = match (text("/spec/auth/tokenSecretRef/name"), text("/spec/auth/tokenSecretRef/key")) {
            // The operator chooses these names.
            ("", _) if store["spec"]["auth"]["generateToken"] == true => {
                Some((format!("{owner}-token"), "token".to_owned()))
            }
            ("", _) => None,
            (name, key) => Some((name.to_owned(), key.to_owned())),
        };
        Self { certificate, token: token.filter(|_| text("/spec/auth/mode") == "Token") }
    }
}

/// Reads the store's Secrets. Skips a Secret if a flag, such as `--token-file`, replaces it.
pub(super) async fn read(cluster: &Cluster, store: &Value, flags: &Security) -> Result<Secrets, ClusterError> {
    let NamedSecrets { certificate, token } = NamedSecrets::of(store);
    let is_mutual = store["spec"]["tls"]["mode"] == "Mutual" || store["spec"]["auth"]["mode"] == "ClientCertificate";
    let mut secrets = Secrets::default();
    if let Some(name) = certificate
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
    use serde_json::json;

    fn named(spec: &Value) -> NamedSecrets {
        NamedSecrets::of(&json!({"metadata": {"name": "orders"}, "spec": spec}))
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
