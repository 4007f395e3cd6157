//! Builds the condition TLSReady, and reports a certificate that is expired or not valid yet. This module is pure.
//!
//! Invariant: no message contains a relative time, such as the days until expiry. Such a message would keep changing,
//! and each reconcile would write the status.

use k8s_openapi::jiff::Timestamp;
use kvs_resources::reasons;

use crate::crd::TlsStatus;
use crate::problem::{Effect, Problem};
use crate::runtime::condition::ConditionValue;
use crate::store::secrets::{Certificate, Secrets, Validity};
use crate::store::validate::{ServerTls, ValidStore};

/// The problem to report if the server can load a certificate, but the certificate is expired or not valid yet.
pub(super) fn problem(store: &ValidStore, certificate: &Certificate, now: Timestamp) -> Option<Problem> {
    let ServerTls { secret, issuer, .. } = store.tls.as_ref()?;
    let advice = match issuer {
        Some(_) => format!(
            "see kubectl --namespace {} describe certificate {}, which cert-manager should have renewed",
            store.namespace, store.name
        ),
        None => "put a valid certificate there; the servers reload it without a restart".to_owned(),
    };
    let (reason, what) = match certificate.validity(now) {
        Validity::Valid | Validity::EndsSoon => return None,
        Validity::Expired => (reasons::CERTIFICATE_EXPIRED, format!("expired at {}", certificate.not_after)),
        Validity::NotYetValid => ("CertificateNotYetValid", format!("is valid from {}", certificate.not_before)),
    };
    Some(Problem::degrades(reason, format!("the certificate in Secret {secret} {what}; {advice}")))
}

/// The condition TLSReady; `None` without TLS.
pub(super) fn condition(store: &ValidStore, secrets: &Secrets, now: Timestamp) -> Option<ConditionValue> {
    let secret = &store.tls.as_ref()?.secret;
    let certificate = match secrets.certificate.as_ref()? {
        Ok(certificate) => certificate,
        // The operator lacks the permission to read the Secret. The servers work without that permission.
        Err(problem) if problem.effect == Effect::Degrades => {
            return Some(ConditionValue::unknown(problem.reason, problem.message.clone()));
        }
        Err(problem) => return Some(ConditionValue::because_of(problem)),
    };
    if let Some(problem) = problem(store, certificate, now) {
        return Some(ConditionValue::because_of(&problem));
    }
    let until = format!("the certificate in Secret {secret} is valid until {}", certificate.not_after);
    Some(match certificate.validity(now) {
        Validity::EndsSoon => ConditionValue::yes("CertificateEndsSoon", format!("{until}; renew it")).warn(),
        _ => ConditionValue::yes("CertificateValid", until),
    })
}

/// The TLS section of the status.
pub(super) fn status(store: &ValidStore, secrets: &Secrets) -> Option<TlsStatus> {
    let certificate = secrets.certificate.as_ref().and_then(|certificate| certificate.as_ref().ok());
    let secret_name = store.tls.as_ref()?.secret.clone();
    Some(TlsStatus { secret_name, not_after: certificate.map(|certificate| certificate.not_after.to_string()) })
}
