//! Computes the SHA-256 digest of tokens, and of files that are watched for changes.

/// A SHA-256 digest.
pub type Digest = [u8; 32];

/// The SHA-256 of these bytes.
#[must_use]
#[expect(clippy::missing_panics_doc, reason = "a SHA-256 has 32 bytes")]
pub fn digest(bytes: &[u8]) -> Digest {
    let digest = ring::digest::digest(&ring::digest::SHA256, bytes);
    digest.as_ref().try_into().expect("a SHA-256 has 32 bytes")
}
