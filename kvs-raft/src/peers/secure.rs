//! Encrypts and authenticates the connections between members, if the members are configured with a shared secret.
//!
//! Each connection uses TLS 1.3 with self-signed certificates. Each end then proves that it has the shared secret by
//! sending an HMAC of the TLS session's exported keying material (channel binding). A man in the middle therefore can't
//! read the traffic or impersonate a member. No certificate has to be issued, distributed or renewed.
//!
//! The members of other shards prove a second secret, which permits only the requests of shards.

use std::io;
use std::sync::Arc;

use ring::hmac;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, ServerConfig, SignatureScheme};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio_rustls::{TlsAcceptor, TlsConnector};

/// The minimum length of a secret, in bytes.
const MIN_SECRET_BYTES: usize = 32;
/// The exporter label for the keying material of the TLS session.
const LABEL: &[u8] = b"EXPORTER-aryavarth-kvs-members";
const PROOF_BYTES: usize = 32;

/// A connection to another member.
pub(crate) trait Link: AsyncRead + AsyncWrite + Send + Sync + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Sync + Unpin> Link for T {}

/// The other end of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Peer {
    /// A member of this group.
    Member,
    /// A member of another shard.
    Shard,
}

/// The TLS settings and secrets for connections between members; `None` for plain TCP.
#[derive(Clone)]
pub(crate) struct Security(Option<Arc<Shared>>);

struct Shared {
    /// This member creates its proof with the first secret, and accepts a proof made with any of the secrets.
    secrets: Vec<hmac::Key>,
    /// Like `secrets`, between shards.
    shard_secrets: Vec<hmac::Key>,
    connector: TlsConnector,
    acceptor: TlsAcceptor,
}

impl Security {
    pub(crate) const fn has_secret(&self) -> bool {
        self.0.is_some()
    }

    /// Without a secret, connections are not encrypted, and every client that reaches the address counts as a member.
    ///
    /// # Errors
    /// `InvalidInput` if a secret is too short to be safe.
    pub(crate) fn new(secrets: &[Vec<u8>], shard_secrets: &[Vec<u8>]) -> io::Result<Self> {
        let Some(shortest) = secrets.iter().map(Vec::len).min() else { return Ok(Self(None)) };
        if shortest < MIN_SECRET_BYTES {
            let cause = format!("a secret of the members has {shortest} bytes; it needs at least {MIN_SECRET_BYTES}");
            return Err(io::Error::new(io::ErrorKind::InvalidInput, cause));
        }
        let provider = Arc::new(kvs_protocol::crypto::provider());
        let versions = &[&rustls::version::TLS13];
        let self_signed = rcgen::generate_simple_self_signed(vec!["member".to_owned()]).map_err(io::Error::other)?;
        let key = PrivateKeyDer::from(PrivatePkcs8KeyDer::from(self_signed.signing_key.serialize_der()));
        let server = ServerConfig::builder_with_provider(Arc::clone(&provider)).with_protocol_versions(versions);
        let server = server
            .map_err(io::Error::other)?
            .with_no_client_auth()
            .with_single_cert(vec![self_signed.cert.der().clone()], key);
        let client = ClientConfig::builder_with_provider(Arc::clone(&provider)).with_protocol_versions(versions);
        let client = client
            .map_err(io::Error::other)?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(AnyCertificate(provider)));
        let keys = |secrets: &[Vec<u8>]| secrets.iter().map(|it| hmac::Key::new(hmac::HMAC_SHA256, it)).collect();
        Ok(Self(Some(Arc::new(Shared {
            secrets: keys(secrets),
            shard_secrets: keys(shard_secrets),
            connector: TlsConnector::from(Arc::new(client.with_no_client_auth())),
            acceptor: TlsAcceptor::from(Arc::new(server.map_err(io::Error::other)?)),
        }))))
    }

    /// # Errors
    /// I/O errors, and `PermissionDenied` if the two members do not share a secret.
    pub(crate) async fn connect(&self, stream: impl Link + 'static, peer: Peer) -> io::Result<Box<dyn Link>> {
        let Some(shared) = &self.0 else { return Ok(Box::new(stream)) };
        let name = ServerName::try_from("member").expect("`member` is a valid DNS name");
        let mut stream = shared.connector.connect(name, stream).await?;
        let keying_material =
            stream.get_ref().1.export_keying_material([0; PROOF_BYTES], LABEL, None).map_err(io::Error::other)?;
        stream.write_all(shared.proof(peer, b"client", &keying_material)?.as_ref()).await?;
        stream.flush().await?;
        shared.check(&mut stream, &[peer], b"server", &keying_material).await?;
        Ok(Box::new(stream))
    }

    /// # Errors
    /// As [`connect`](Self::connect).
    pub(crate) async fn accept(&self, stream: impl Link + 'static) -> io::Result<(Box<dyn Link>, Peer)> {
        let Some(shared) = &self.0 else { return Ok((Box::new(stream), Peer::Member)) };
        let mut stream = shared.acceptor.accept(stream).await?;
        let keying_material =
            stream.get_ref().1.export_keying_material([0; PROOF_BYTES], LABEL, None).map_err(io::Error::other)?;
        // Verify the client's proof before sending the server's proof. Otherwise an attacker could use the server's
        // proof to guess the secret offline.
        let peer = shared.check(&mut stream, &[Peer::Member, Peer::Shard], b"client", &keying_material).await?;
        stream.write_all(shared.proof(peer, b"server", &keying_material)?.as_ref()).await?;
        stream.flush().await?;
        Ok((Box::new(stream), peer))
    }
}

impl Shared {
    fn secrets_of(&self, peer: Peer) -> &[hmac::Key] {
        if peer == Peer::Member { &self.secrets } else { &self.shard_secrets }
    }

    fn proof(&self, peer: Peer, end: &[u8], keying_material: &[u8]) -> io::Result<hmac::Tag> {
        let missing = || io::Error::new(io::ErrorKind::PermissionDenied, "the setting shards.secretFile is missing");
        Ok(hmac::sign(self.secrets_of(peer).first().ok_or_else(missing)?, &[end, keying_material].concat()))
    }

    /// Reads a proof, and returns the first of `peers` whose secret it proves.
    async fn check(
        &self,
        stream: &mut (impl AsyncRead + Unpin),
        peers: &[Peer],
        end: &[u8],
        keying_material: &[u8],
    ) -> io::Result<Peer> {
        let mut proof = [0; PROOF_BYTES];
        // The server closes the connection if it does not accept the secret of the client.
        let is_read = stream.read_exact(&mut proof).await.is_ok();
        let is_proven = |secret| hmac::verify(secret, &[end, keying_material].concat(), &proof).is_ok();
        peers.iter().copied().find(|peer| is_read && self.secrets_of(*peer).iter().any(is_proven)).ok_or_else(|| {
            io::Error::new(io::ErrorKind::PermissionDenied, "the peer has another secret, or closed the connection")
        })
    }
}

/// Accepts every certificate, because the members' shared secret authenticates the other end.
#[derive(Debug)]
struct AnyCertificate(Arc<CryptoProvider>);

impl ServerCertVerifier for AnyCertificate {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Err(rustls::Error::General("members use TLS 1.3".to_owned()))
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, certificate, signature, &self.0.signature_verification_algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Connects two members. `client` and `server` list their secrets: each byte is repeated 32 times to form a secret.
    async fn connect(client: &[u8], server: &[u8]) -> (io::Result<Box<dyn Link>>, io::Result<Box<dyn Link>>) {
        let security = |bytes: &[u8]| Security::new(&bytes.iter().map(|byte| vec![*byte; 32]).collect::<Vec<_>>(), &[]);
        let (client, server) = (security(client).unwrap(), security(server).unwrap());
        let (stream, accepted) = tokio::io::duplex(64 * 1024);
        let (client, server) = tokio::join!(client.connect(stream, Peer::Member), server.accept(accepted));
        (client, server.map(|(link, _)| link))
    }

    #[tokio::test]
    async fn the_secret_of_the_shards_does_not_make_a_member() {
        let security = |members: u8| Security::new(&[vec![members; 32]], &[vec![9; 32]]).unwrap();
        let (client, server) = (security(1), security(2));
        for (peer, expected) in [(Peer::Shard, Some(Peer::Shard)), (Peer::Member, None)] {
            let (stream, accepted) = tokio::io::duplex(64 * 1024);
            let (_, accepted) = tokio::join!(client.connect(stream, peer), server.accept(accepted));
            assert_eq!(accepted.ok().map(|(_, peer)| peer), expected);
        }
    }

    #[tokio::test]
    async fn only_members_with_the_same_secret_connect() {
        let (client, server) = connect(&[1], &[1]).await;
        let (mut client, mut server) = (client.unwrap(), server.unwrap());
        client.write_all(b"hello").await.unwrap();
        client.flush().await.unwrap();
        let mut bytes = [0; 5];
        server.read_exact(&mut bytes).await.unwrap();
        assert_eq!(&bytes, b"hello");

        let (client, server) = connect(&[1], &[2]).await;
        assert_eq!(server.err().unwrap().kind(), io::ErrorKind::PermissionDenied);
        assert!(client.is_err());
        assert!(Security::new(&[b"short".to_vec()], &[]).is_err());
    }

    #[tokio::test]
    async fn members_connect_in_each_step_of_a_secret_rotation() {
        let steps: [&[u8]; 4] = [&[1], &[1, 2], &[2, 1], &[2]];
        for pair in steps.windows(2) {
            for (client, server) in [(pair[0], pair[1]), (pair[1], pair[0])] {
                let connected = connect(client, server).await;
                assert!(matches!(connected, (Ok(_), Ok(_))), "{client:?} to {server:?}");
            }
        }
    }
}
