//! Verifies the certificate of a Redis server. `redis-cli` accepts more certificates than webpki, and the usual
//! instructions for Redis create such certificates. If the user names the CAs, these are accepted too:
//! * a certificate that has no alternative names, and so names no host;
//! * a certificate that is itself in the user's file, even if it is marked as a CA;
//! * a certificate of X.509 version 1 that one of the CAs has signed.
//!
//! Invariants: except with [`Trust::Anyone`], a certificate must be valid now, and one that names hosts must name this
//! server. The server always proves that it has the certificate's private key.

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{
    CertificateDer, ServerName, SignatureVerificationAlgorithm, SubjectPublicKeyInfoDer, UnixTime,
};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use x509_parser::prelude::{FromDer as _, X509Certificate, X509Version};

/// The servers that the client accepts.
#[derive(Debug)]
pub(super) enum Trust {
    /// The CAs of the operating system, with webpki's rules only.
    System(Vec<CertificateDer<'static>>),
    /// The certificates that the user named.
    Own(Vec<CertificateDer<'static>>),
    /// Any server, as with `redis-cli --insecure`.
    Anyone,
}

#[derive(Debug)]
pub(super) struct Verifier {
    trust: Trust,
    roots: RootCertStore,
    algorithms: WebPkiSupportedAlgorithms,
}

impl Verifier {
    pub(super) fn new(trust: Trust, provider: &CryptoProvider) -> Self {
        let mut roots = RootCertStore::empty();
        if let Trust::System(trusted) | Trust::Own(trusted) = &trust {
            roots.add_parsable_certificates(trusted.iter().cloned());
        }
        Self { trust, roots, algorithms: provider.signature_verification_algorithms }
    }

    /// Whether `issuer` is a CA that has signed `certificate`.
    fn has_issued(&self, issuer: &X509Certificate<'_>, certificate: &X509Certificate<'_>) -> bool {
        let (key, text) = (issuer.public_key().raw.into(), certificate.tbs_certificate.as_ref());
        issuer.is_ca()
            && issuer.subject() == certificate.issuer()
            && is_signed(&key, self.algorithms.all, text, &certificate.signature_value.data)
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let check_name = || verify_server_name(&ParsedCertificate::try_from(own)?, name);
        let check_chain = || {
            let (own, algorithms) = (ParsedCertificate::try_from(own)?, self.algorithms.all);
            verify_server_cert_signed_by_trust_anchor(&own, &self.roots, intermediates, now, algorithms)
        };
        match &self.trust {
            Trust::Anyone => {}
            Trust::System(_) => check_chain().and_then(|()| check_name())?,
            Trust::Own(trusted) => {
                let certificate = parse(own)?;
                let is_issuer = |der| parse(der).is_ok_and(|issuer| self.has_issued(&issuer, &certificate));
                if trusted.contains(own) || (certificate.version == X509Version::V1 && trusted.iter().any(is_issuer)) {
                    check_validity(&certificate, now)?;
                } else {
                    check_chain()?;
                }
                if !matches!(certificate.subject_alternative_name(), Ok(None)) {
                    check_name()?;
                }
            }
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let key = public_key(certificate)?;
        match self.algorithms.mapping.iter().find(|(scheme, _)| *scheme == signed.scheme) {
            Some((_, algorithms)) if is_signed(&key, algorithms, message, signed.signature()) => {
                Ok(HandshakeSignatureValid::assertion())
            }
            _ => Err(CertificateError::BadSignature.into()),
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature_with_raw_key(message, &public_key(certificate)?, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

/// The public key of a certificate of any X.509 version.
pub(super) fn public_key<'a>(certificate: &'a CertificateDer<'_>) -> Result<SubjectPublicKeyInfoDer<'a>, Error> {
    Ok(parse(certificate)?.tbs_certificate.subject_pki.raw.into())
}

fn parse<'a>(certificate: &'a CertificateDer<'_>) -> Result<X509Certificate<'a>, Error> {
    X509Certificate::from_der(certificate).map(|(_, parsed)| parsed).map_err(|_| CertificateError::BadEncoding.into())
}

fn check_validity(certificate: &X509Certificate<'_>, now: UnixTime) -> Result<(), CertificateError> {
    let (validity, now) = (certificate.validity(), i64::try_from(now.as_secs()).unwrap_or(i64::MAX));
    if now < validity.not_before.timestamp() {
        return Err(CertificateError::NotValidYet);
    }
    if now > validity.not_after.timestamp() { Err(CertificateError::Expired) } else { Ok(()) }
}

/// Whether the owner of `key` has signed `message` with one of the algorithms.
fn is_signed(
    key: &SubjectPublicKeyInfoDer<'_>,
    algorithms: &[&dyn SignatureVerificationAlgorithm],
    message: &[u8],
    signature: &[u8],
) -> bool {
    let Ok(key) = webpki::RawPublicKeyEntity::try_from(key) else { return false };
    algorithms.iter().any(|algorithm| key.verify_signature(*algorithm, message, signature).is_ok())
}
