//! Defines the errors of object storage. Each message names the cause and the next step.

use std::io;

use strum::IntoStaticStr;

/// A URL, or an environment variable that belongs to it, is invalid. The user must correct it.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct InvalidLocation(pub(crate) String);

/// Why a request to a service failed. The operator reads the names of the variants, so they must not change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, IntoStaticStr)]
pub enum Cause {
    /// The key is wrong or expired, or lacks a permission.
    AccessDenied,
    /// The environment has no keys, and no identity provides any.
    NoCredentials,
    /// The bucket does not exist.
    BucketNotFound,
    /// The service kept asking for fewer requests.
    Throttled,
    /// The service does not respond, or responds only with errors of its own.
    Unreachable,
    /// The certificate of the service is not signed by a trusted CA, has expired or names another host.
    CertificateUntrusted,
}

/// A request to a service failed, after all retries.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{} ({detail}); {}", words(*cause).0, words(*cause).1)]
pub struct ServiceError {
    /// The cause, if it is one of the common ones.
    pub cause: Option<Cause>,
    /// The response of the service, or the error of the connection.
    pub(crate) detail: String,
    /// The HTTP status of the response, if there was one.
    pub(crate) status: Option<u16>,
}

impl ServiceError {
    /// The failure of a service that caused this error, if any.
    #[must_use]
    pub fn within(error: &io::Error) -> Option<&Self> {
        error.get_ref()?.downcast_ref()
    }
}

/// Whether a read has failed because of the service, and not because of its object. An object in cold storage or of
/// another user is refused like a wrong key.
pub(crate) fn is_outage(error: &io::Error) -> bool {
    ServiceError::within(error).is_some_and(|error| !matches!(error.cause, None | Some(Cause::AccessDenied)))
}

/// Whether the service has denied access.
pub(crate) fn is_denied(error: &io::Error) -> bool {
    ServiceError::within(error).is_some_and(|error| error.cause == Some(Cause::AccessDenied))
}

/// The description of a cause, and the next step.
const fn words(cause: Option<Cause>) -> (&'static str, &'static str) {
    match cause {
        Some(Cause::AccessDenied) => {
            ("the object storage denied access", "check the access key, its secret and its permissions")
        }
        Some(Cause::NoCredentials) => (
            "found no credentials for the object storage",
            "provide keys (for S3: AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY), or check the identity of the pod or machine",
        ),
        Some(Cause::BucketNotFound) => ("the bucket does not exist", "check its name and the endpoint, or create it"),
        Some(Cause::Throttled) => ("the object storage throttles requests or is overloaded", "try again later"),
        Some(Cause::Unreachable) => {
            ("the object storage is unreachable", "check the endpoint and the network, then try again")
        }
        Some(Cause::CertificateUntrusted) => (
            "the certificate of the object storage is not trusted",
            "check the endpoint, and provide the CA that signed the certificate (AWS_CA_BUNDLE)",
        ),
        None => ("a request to the object storage failed", "check the endpoint, the region and the bucket's settings"),
    }
}
