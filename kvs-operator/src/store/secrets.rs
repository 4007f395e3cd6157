//! Reads a store's token and TLS Secrets from the API server, and checks their content.
//!
//! Invariants: Secrets are read by name, never listed. Only the result of a check is kept, never the content of a
//! Secret.
//!
//! A running server reloads a changed Secret, and keeps working if the new content is unusable. A starting server would
//! fail, so the operator neither writes the StatefulSet of a running store nor replaces its pods while a Secret is
//! unusable.

use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt as _;
use kvs_protocol::certificate::validity;
use kvs_protocol::crypto;
use kvs_protocol::text_file;
use kvs_protocol::token_file::{TokenFile, check_of};
use kvs_resources::reasons;
use rustls::RootCertStore;
use rustls::client::verify_server_name;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::server::ParsedCertificate;
use rustls::sign::CertifiedKey;

use super::validate::{ServerTls, ValidStore};
use crate::crd::SecretKeyRef;
use crate::error::Error;
use crate::pod_layout::{CA_KEY, CERTIFICATE_KEY, PRIVATE_KEY_KEY, TOKEN_LIST_KEY};
use crate::problem::Problem;
use crate::runtime::cluster::Cluster;

/// The condition reason while cert-manager has not created the Secret yet.
pub(crate) const CERTIFICATE_PENDING: &str = "CertificatePending";

/// A certificate should be renewed when it expires in less than this many seconds (two weeks).
const RENEWAL_MARGIN_S: i64 = 14 * 24 * 3600;

/// The results of checking a store's Secrets. A field is `None` if the store does not use that Secret.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Secrets {
    /// The result of checking the token.
    pub token: Option<Result<TokenVersion, Problem>>,
    /// The result of checking the certificate.
    pub certificate: Option<Result<Certificate, Problem>>,
}

/// The version of a usable token.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TokenVersion {
    /// The version of its Secret.
    pub resource_version: String,
    /// The [`tokens_check`](kvs_protocol::status::Status::tokens_check) of a server that has loaded it.
    pub check: u16,
    /// Whether a rotation has given a generated Secret a list of tokens, which the servers load instead of its token.
    pub is_list: bool,
}

/// A certificate that matches its private key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Certificate {
    /// The start of its validity.
    pub not_before: Timestamp,
    /// The end of its validity.
    pub not_after: Timestamp,
    /// Whether the certificate covers the store's DNS name, which kvs-client and clients in other namespaces connect
    /// to.
    pub names_service: bool,
    /// Whether the Secret contains the CA that `kvs-client --store` needs to verify the certificate.
    pub has_authorities: bool,
}

/// The validity of a certificate at a given time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Validity {
    /// Its validity has not started yet.
    NotYetValid,
    /// It is valid.
    Valid,
    /// It is valid, and expires within two weeks.
    EndsSoon,
    /// It has expired.
    Expired,
}

impl Certificate {
    /// The validity at a given time.
    #[must_use]
    pub fn validity(&self, now: Timestamp) -> Validity {
        if now < self.not_before {
            Validity::NotYetValid
        } else if now > self.not_after {
            Validity::Expired
        } else if self.not_after.as_second() - now.as_second() < RENEWAL_MARGIN_S {
            Validity::EndsSoon
        } else {
            Validity::Valid
        }
    }
}

impl Secrets {
    /// Reads and checks the Secrets of a store. `has_cert_manager` is true if the `Certificate` CRD is installed.
    /// `token_secret` is the token's Secret, if the caller has just read it.
    ///
    /// # Errors
    /// When the API server does not respond.
    pub async fn read(
        cluster: &Cluster,
        store: &ValidStore,
        token_secret: Option<Secret>,
        has_cert_manager: bool,
    ) -> Result<Self, Error> {
        let secrets = cluster.objects::<Secret>(&store.namespace);
        let read = async |name: &str| match secrets.get(name).await {
            // Even if the operator lacks permission to read the Secret, the pods work, because the kubelet mounts it
            // for them.
            Err(error) if error.is_refusal() => Ok(Err(Problem::degrades(
                "SecretForbidden",
                format!(
                    "Secret {name} can't be read: {error}; give the operator's service account the right to get Secrets in this namespace"
                ),
            ))),
            secret => secret.map(Ok),
        };
        let mut found = Self::default();
        if let Some(token) = &store.token_secret {
            let secret = if token_secret.is_some() { Ok(token_secret) } else { read(&token.name).await? };
            found.token = Some(secret.and_then(|secret| check_token(store, token, secret.as_ref())));
        }
        if let Some(tls) = &store.tls {
            let check = |secret: Option<Secret>| check_certificate(store, tls, secret.as_ref(), has_cert_manager);
            found.certificate = Some(read(&tls.secret).await?.and_then(check));
        }
        Ok(found)
    }

    /// The problems that the checks found.
    pub fn problems(&self) -> impl Iterator<Item = &Problem> {
        let token = self.token.as_ref().and_then(|token| token.as_ref().err());
        token.into_iter().chain(self.certificate.as_ref().and_then(|certificate| certificate.as_ref().err()))
    }
}

/// Checks the Secret that holds the token.
///
/// # Errors
/// The problem that would keep a server from starting.
pub fn check_token(
    store: &ValidStore,
    wanted: &SecretKeyRef,
    secret: Option<&Secret>,
) -> Result<TokenVersion, Problem> {
    let SecretKeyRef { name, key } = wanted;
    let or_new = if store.generates_token() { ", or hibernate and resume the store for a new token" } else { "" };
    let content = format!("the token under the key {key}{or_new}");
    let secret = secret.ok_or_else(|| missing(name, &store.namespace, &content))?;
    let is_list = store.generates_token() && value(secret, TOKEN_LIST_KEY).is_some();
    let key = if is_list { TOKEN_LIST_KEY } else { key };
    let bytes = value(secret, key).ok_or_else(|| no_key(name, key, "put the token there"))?;
    let unusable = |cause| Problem::blocks(reasons::TOKEN_UNUSABLE, format!("key {key} of Secret {name}: {cause}"));
    let text = text_file::decode(bytes);
    let text = std::str::from_utf8(&text).ok().filter(|text| !text.trim().is_empty());
    let text = text.ok_or_else(|| unusable("it has no text; set it to a token, or to the list of tokens".into()))?;
    TokenFile::parse(text).map_err(unusable)?;
    Ok(TokenVersion {
        resource_version: secret.resource_version().unwrap_or_default(),
        check: check_of(bytes),
        is_list,
    })
}

/// Checks the Secret that holds the TLS certificate and its private key.
///
/// # Errors
/// The problem that would keep a server from starting.
pub fn check_certificate(
    store: &ValidStore,
    tls: &ServerTls,
    secret: Option<&Secret>,
    has_cert_manager: bool,
) -> Result<Certificate, Problem> {
    let ServerTls { secret: name, is_mutual, issuer } = tls;
    let Some(secret) = secret else {
        return Err(match issuer {
            None => {
                let content = "tls.crt and tls.key (and ca.crt), as `kubectl create secret tls` makes it";
                missing(name, &store.namespace, content)
            }
            Some(_) if !has_cert_manager => Problem::blocks(
                "CertManagerMissing",
                "spec.tls.issuerRef needs cert-manager, whose CRDs this cluster does not have; install cert-manager, or \
                 create the Secret yourself and set spec.tls.secretName",
            ),
            Some(_) => Problem::waits(
                CERTIFICATE_PENDING,
                format!(
                    "cert-manager has not created Secret {name} yet; if this takes long, see kubectl --namespace {} describe certificate {}",
                    store.namespace, store.name
                ),
            ),
        });
    };
    let part = |key: &str| value(secret, key).ok_or_else(|| no_key(name, key, "put it there as PEM"));
    let unusable = |key: &str, cause: &str| {
        Problem::blocks(
            reasons::CERTIFICATE_UNUSABLE,
            format!("{key} of Secret {name} {cause}; put the right PEM there"),
        )
    };
    let no_certificate = |key: &str| unusable(key, "has no certificate");
    let chain = certificates(part(CERTIFICATE_KEY)?).ok_or_else(|| no_certificate(CERTIFICATE_KEY))?;
    let private = PrivateKeyDer::from_pem_slice(&text_file::decode(part(PRIVATE_KEY_KEY)?))
        .map_err(|_| unusable(PRIVATE_KEY_KEY, "has no private key"))?;
    if *is_mutual && !can_verify_clients(certificates(part(CA_KEY)?).ok_or_else(|| no_certificate(CA_KEY))?) {
        return Err(unusable(CA_KEY, "has no CA certificate"));
    }
    let leaf = chain.first().cloned().ok_or_else(|| no_certificate(CERTIFICATE_KEY))?;
    // kvs-server makes the same check when it starts.
    CertifiedKey::from_der(chain, private, &crypto::provider()).map_err(|error| match error {
        rustls::Error::InconsistentKeys(_) => Problem::blocks(
            reasons::CERTIFICATE_MISMATCH,
            format!("tls.key of Secret {name} does not match its tls.crt; use the private key of this certificate"),
        ),
        other => unusable(CERTIFICATE_KEY, &format!("can't be served: {other}")),
    })?;
    let bounds = validity(&leaf).and_then(|validity| {
        Timestamp::from_second(validity.not_before_s).ok().zip(Timestamp::from_second(validity.not_after_s).ok())
    });
    let (not_before, not_after) =
        bounds.ok_or_else(|| unusable(CERTIFICATE_KEY, "has a certificate without a readable validity"))?;
    Ok(Certificate {
        not_before,
        not_after,
        names_service: has_name(&leaf, &store.host()),
        has_authorities: value(secret, CA_KEY).and_then(certificates).is_some(),
    })
}

fn missing(secret: &str, namespace: &str, content: &str) -> Problem {
    let message = format!("Secret {secret} does not exist; create it in namespace {namespace} with {content}");
    Problem::blocks(reasons::SECRET_MISSING, message)
}

fn no_key(secret: &str, key: &str, advice: &str) -> Problem {
    Problem::blocks(reasons::SECRET_KEY_MISSING, format!("Secret {secret} has no key {key}; {advice}"))
}

/// The value of the entry named `key` in `secret`.
fn value<'a>(secret: &'a Secret, key: &str) -> Option<&'a [u8]> {
    secret.data.as_ref()?.get(key).map(|bytes| bytes.0.as_slice())
}

/// Parses the certificates in `pem`; `None` if `pem` is invalid or contains no certificate.
fn certificates(pem: &[u8]) -> Option<Vec<CertificateDer<'static>>> {
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&text_file::decode(pem)).collect();
    found.ok().filter(|found| !found.is_empty())
}

/// Whether each of these certificates is usable as a CA for client certificates.
fn can_verify_clients(certificates: Vec<CertificateDer<'static>>) -> bool {
    let mut roots = RootCertStore::empty();
    certificates.into_iter().all(|certificate| roots.add(certificate).is_ok())
}

/// Whether the certificate in a TLS Secret is valid for a DNS name.
pub(super) fn covers(secret: Option<&Secret>, host: &str) -> bool {
    let chain = secret.and_then(|secret| certificates(value(secret, CERTIFICATE_KEY)?));
    chain.is_some_and(|chain| chain.first().is_some_and(|leaf| has_name(leaf, host)))
}

/// Whether a certificate is valid for a DNS name.
fn has_name(certificate: &CertificateDer<'_>, host: &str) -> bool {
    let Ok(parsed) = ParsedCertificate::try_from(certificate) else { return false };
    ServerName::try_from(host).is_ok_and(|name| verify_server_name(&parsed, &name).is_ok())
}
