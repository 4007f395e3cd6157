//! Reads the validity period of an X.509 certificate. The server exports the period as a metric, and the operator
//! reports it in a condition.
//!
//! Invariant: a certificate that can't be parsed yields `None`. The server then leaves the certificate out of the
//! metric, and the operator reports it as unusable.

use x509_parser::certificate::X509CertificateParser;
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
    let (_, certificate) = X509CertificateParser::new().with_deep_parse_extensions(false).parse(der).ok()?;
    let period = certificate.validity();
    Some(Validity { not_before_s: period.not_before.timestamp(), not_after_s: period.not_after.timestamp() })
}
