//! Defines `spec.tls`, which enables TLS for clients and names the source of the certificate. The doc comments become
//! descriptions in the CRD.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// TLS for client connections.
#[derive(KubeSchema, Deserialize, Serialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("!has(self.mode) || self.mode == 'Disabled' || has(self.secretName) != has(self.issuerRef)").message(
    "tls needs exactly one of secretName (a Secret with tls.crt and tls.key) and issuerRef (of cert-manager) while tls.mode is not Disabled"
))]
#[x_kube(validation = Rule::new("!has(self.allowPlain) || !self.allowPlain || !has(self.mode) || self.mode != 'Mutual'").message(
    "tls.allowPlain would admit clients without a certificate; use tls.mode Server until all clients use TLS"
))]
pub struct Tls {
    /// Disabled or unset: plain TCP. Server: TLS with a server certificate. Mutual: clients need a certificate, too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mode: Option<TlsMode>,

    /// A Secret in the same namespace with tls.crt and tls.key. Mode Mutual also needs ca.crt.
    /// The server reloads a changed Secret without a restart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253), regex(pattern = r"^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$"))]
    pub secret_name: Option<String>,

    /// The cert-manager issuer of the certificate. The certificate is stored in the Secret NAME-tls.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issuer_ref: Option<IssuerRef>,

    /// With mode Server, also serve clients without TLS, so that a running store gets TLS without an outage.
    /// Remove it when all clients use TLS. Default: false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub allow_plain: Option<bool>,
}

impl Tls {
    /// Whether the server offers TLS.
    #[must_use]
    pub fn is_enabled(&self) -> bool {
        self.mode.is_some_and(|mode| mode != TlsMode::Disabled)
    }

    /// Whether clients need a certificate.
    #[must_use]
    pub fn is_mutual(&self) -> bool {
        self.mode == Some(TlsMode::Mutual)
    }

    /// Whether all clients must use TLS. Otherwise our own clients use none, because some members may still lack it.
    #[must_use]
    pub fn is_required(&self) -> bool {
        self.is_mutual() || self.is_enabled() && self.allow_plain != Some(true)
    }
}

/// Mode of TLS.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum TlsMode {
    /// Plain TCP.
    Disabled,
    /// TLS.
    Server,
    /// TLS with client certificates, verified with the CAs in ca.crt.
    Mutual,
}

/// A cert-manager issuer.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct IssuerRef {
    /// Name of the object.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,

    /// Kind of the issuer: Issuer or ClusterIssuer. For other kinds, see externalKind.
    #[serde(default)]
    pub kind: IssuerKind,

    /// Kind of an external issuer, for example AWSPCAClusterIssuer. It replaces kind, and needs group.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub external_kind: Option<String>,

    /// API group of the issuer.
    #[serde(default = "cert_manager")]
    #[schemars(length(min = 1, max = 253))]
    pub group: String,
}

/// Kind of an issuer.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum IssuerKind {
    /// An issuer in the namespace of the store.
    #[default]
    Issuer,
    /// An issuer for the whole cluster.
    ClusterIssuer,
}

impl IssuerKind {
    /// The name of this kind in a Certificate.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Issuer => "Issuer",
            Self::ClusterIssuer => "ClusterIssuer",
        }
    }
}

/// The default of `group`.
fn cert_manager() -> String {
    "cert-manager.io".to_owned()
}
