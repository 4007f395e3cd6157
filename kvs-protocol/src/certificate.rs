//! Reads the validity period of an X.509 certificate. The server exports the period as a metric, and the operator
//! reports it in a condition.
//!
//! Invariant: a certificate that can't be parsed yields `None`. The server then leaves the certificate out of the
//! metric, and the operator reports it as unusable.

use x509_parser::certificate::{X509Certificate, X509CertificateParser};
use x509_parser::nom::Parser as _;

/// The validity of a certificate, in seconds since 1970. Both ends are included.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Validity {
    /// The first valid second.
    pub not_before_s: i64,
    /// The last valid second.
    pub not_after_s: i64,
}

/// The validity of a certificate in DER; `None` if it can't be parsed.
#[must_use]
pub fn validity(der: &[u8]) -> Option<Validity> {
    parse(der).as_ref().map(validity_of)
}

/// The validity of the certificate whose expiry stops the clients of a chain: the first one, its CA, or that CA's root.
///
/// Any other certificate counts as a cross-signature, which clients with a current root ignore. So does a CA that had
/// expired when the first certificate was issued.
#[must_use]
pub fn limiting_validity(chain: &[impl AsRef<[u8]>]) -> Option<Validity> {
    let own = parse(chain.first()?.as_ref())?;
    let mut others: Vec<_> = chain[1..].iter().filter_map(|der| parse(der.as_ref())).collect();
    others.retain(|other| other.validity().not_after >= own.validity().not_before);
    // Of several certificates for one CA, clients need only the one that lasts longest.
    others.sort_by_key(|other| std::cmp::Reverse(other.validity().not_after));

    let ca = others.iter().find(|other| other.subject() == own.issuer());
    let root = ca.and_then(|ca| others.iter().find(|it| it.subject() == ca.issuer() && it.subject() == it.issuer()));
    [Some(&own), ca, root].into_iter().flatten().map(validity_of).min_by_key(|validity| validity.not_after_s)
}

fn parse(der: &[u8]) -> Option<X509Certificate<'_>> {
    let (_, certificate) = X509CertificateParser::new().with_deep_parse_extensions(false).parse(der).ok()?;
    Some(certificate)
}

fn validity_of(certificate: &X509Certificate<'_>) -> Validity {
    let period = certificate.validity();
    Validity { not_before_s: period.not_before.timestamp(), not_after_s: period.not_after.timestamp() }
}
