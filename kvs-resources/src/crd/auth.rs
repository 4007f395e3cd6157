//! Defines `spec.auth`, which configures how clients authenticate. The doc comments become descriptions in the CRD.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Authentication of clients.
#[derive(KubeSchema, Deserialize, Serialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new(
    "!has(self.mode) || self.mode != 'Token' || has(self.tokenSecretRef) || (has(self.generateToken) && self.generateToken)"
).message(
    "auth.tokenSecretRef is required when auth.mode is Token: name a Secret of this namespace and a key of it, or set auth.generateToken"
))]
pub struct Auth {
    /// None: every client that can reach the store can read and write all keys. Token: clients authenticate with a
    /// token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mode: Option<AuthMode>,

    /// The Secret with the token, or with the server's list of tokens and their roles. The server reloads a changed
    /// Secret without a restart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token_secret_ref: Option<SecretKeyRef>,

    /// If true, the operator creates the Secret NAME-token with a random token, and with the keys token, url, host and
    /// port for applications. It does so in mode None too, so that applications can get the token before the store
    /// requires it. tokenSecretRef takes precedence.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub generate_token: Option<bool>,

    /// Further keys under which the generated Secret has the token, such as redis-password, for the charts of
    /// applications. The operator never changes a Secret that exists.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16), inner(length(max = 253), regex(pattern = r"^[A-Za-z0-9][-._A-Za-z0-9]*$")))]
    pub extra_token_keys: Option<Vec<String>>,
}

impl Auth {
    /// Whether the operator creates the token. A manifest with `tokenSecretRef` may be applied over the default.
    #[must_use]
    pub fn generates_token(&self) -> bool {
        self.generate_token == Some(true) && self.token_secret_ref.is_none()
    }
}

/// How clients authenticate.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum AuthMode {
    /// No authentication, unless spec.tls.mode is Mutual.
    None,
    /// Clients authenticate with a token.
    Token,
}

/// A key of a Secret in the namespace of the store.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct SecretKeyRef {
    /// Name of the Secret.
    #[schemars(length(min = 1, max = 253), regex(pattern = r"^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$"))]
    pub name: String,

    /// Key in the data of the Secret.
    #[schemars(length(min = 1, max = 253), regex(pattern = r"^[-._a-zA-Z0-9]+$"))]
    pub key: String,
}
