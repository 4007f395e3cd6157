//! Selects the cryptography of all TLS connections and certificates.

use rustls::crypto::CryptoProvider;

/// The algorithms of ring, which also hashes tokens and signs requests to object storage.
#[expect(deprecated, reason = "ring lacks post-quantum key exchange, but aws-lc would be a second crypto library")]
#[must_use]
pub fn provider() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}
