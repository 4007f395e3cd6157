//! Builds the TLS and authentication options of a connection from the files given on the command line, or from a
//! store's Secrets.
//!
//! Invariants: a flag takes precedence over a Secret. No error or output contains any part of a token or a private key.

use std::path::{Path, PathBuf};

use clap::Args;
use kvs_protocol::secrets::{file_name, without_argument};
use kvs_protocol::{ClientTls, ConnectOptions, TlsError, Token, text_file};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use serde::Deserialize;

use crate::error::{Error, cannot_read};

/// The maximum length of a token, in bytes. It must fit into the small request that a server accepts before
/// authentication.
const MAX_TOKEN_BYTES: usize = 4 * 1024;

/// The flags for TLS and authentication.
#[derive(Debug, Clone, Default, Args)]
#[command(next_help_heading = "Security")]
pub(crate) struct Security {
    /// Use TLS, and trust the CAs in this file (PEM)
    #[arg(long, global = true, value_name = "FILE", env = "KVS_TLS_CA")]
    pub(crate) tls_ca: Option<PathBuf>,

    /// The client's certificate (PEM), for servers that require one
    #[arg(long, global = true, value_name = "FILE", env = "KVS_TLS_CERT")]
    pub(crate) tls_cert: Option<PathBuf>,

    /// The private key of the client's certificate (PEM)
    #[arg(long, global = true, value_name = "FILE", env = "KVS_TLS_KEY")]
    tls_key: Option<PathBuf>,

    /// The name in the server's certificate; by default the host, or NAME.NAMESPACE.svc for a store
    #[arg(long, global = true, value_name = "NAME", env = "KVS_TLS_SERVER_NAME")]
    tls_server_name: Option<String>,

    /// The file with the token that authenticates the client
    #[arg(long, global = true, value_name = "FILE", env = "KVS_TOKEN_FILE")]
    pub(crate) token_file: Option<PathBuf>,
}

/// The contents of a store's Secrets for TLS and authentication. They are kept in memory only until the connection is
/// open.
#[derive(Default)]
pub(crate) struct Secrets {
    /// The CA certificates, as PEM; `None` if the store does not use TLS.
    pub(crate) ca_certificates: Option<Vec<u8>>,
    /// The certificate and key, as PEM, for a store that requires client certificates.
    pub(crate) identity: Option<(Vec<u8>, Vec<u8>)>,
    /// `None` if the store requires no token.
    pub(crate) token: Option<Token>,
}

impl Security {
    /// The connection options for a plain address, from the flags alone.
    pub(crate) fn options(&self) -> Result<ConnectOptions, Error> {
        self.options_with(Secrets::default(), None)
    }

    /// The connection options for a store. `host` is the name that the store's certificate must have. Flags take
    /// precedence over the store's Secrets.
    pub(crate) fn options_with(&self, secrets: Secrets, host: Option<&str>) -> Result<ConnectOptions, Error> {
        let Self { tls_ca, tls_cert, tls_key, tls_server_name, token_file } = self;
        let token = token_file.as_deref().map(read_token).transpose()?.or(secrets.token);
        let ca_certificates = match (tls_ca, secrets.ca_certificates) {
            (Some(file), _) => read_certificates(file)?,
            (None, Some(ca_certificates)) => ca_certificates,
            (None, None) if tls_cert.is_some() || tls_key.is_some() || tls_server_name.is_some() => {
                return Err(Error::Usage("--tls-cert, --tls-key and --tls-server-name go with --tls-ca FILE".into()));
            }
            (None, None) => return Ok(ConnectOptions { tls: None, token }),
        };
        let identity = match (tls_cert, tls_key) {
            (Some(certificate), Some(key)) => Some((read_certificates(certificate)?, read(key)?)),
            (None, None) => secrets.identity,
            _ => return Err(Error::Usage("--tls-cert and --tls-key go together".into())),
        };
        let identity = identity.as_ref().map(|(certificate, key)| (certificate.as_slice(), key.as_slice()));
        let unusable = |error: TlsError| Error::Security(format!("TLS: {error}"));
        let mut tls = ClientTls::from_pem(&ca_certificates, identity).map_err(unusable)?;
        if let Some(name) = tls_server_name.as_deref().or(host) {
            let invalid = |error: TlsError| Error::Security(without_argument(&unusable(error).to_string(), name));
            tls = tls.with_server_name(name).map_err(invalid)?;
        }
        Ok(ConnectOptions { tls: Some(tls), token })
    }
}

/// Parses a token from a file or a Secret, without the final newline that editors add.
pub(crate) fn parse_token(bytes: &[u8]) -> Result<Token, &'static str> {
    let token = bytes.trim_ascii();
    match token.len() {
        0 => Err("holds no token"),
        1..=MAX_TOKEN_BYTES if !token.iter().any(|byte| byte.is_ascii_whitespace()) => Ok(Token::new(token)),
        1..=MAX_TOKEN_BYTES => Err("holds more than one word; expected a token and nothing else"),
        _ => Err("is too long for a token"),
    }
}

/// Parses a token from a store's Secret, which holds either a single token or the server's token file. In a token file,
/// a token for all data is preferred, and then one with write access. The client can't use an entry that has only the
/// SHA-256 hash of a token.
pub(crate) fn parse_token_file(bytes: &[u8]) -> Result<Token, &'static str> {
    #[derive(Deserialize)]
    struct File {
        tokens: Vec<Entry>,
    }
    #[derive(Deserialize)]
    struct Entry {
        role: String,
        token: Option<String>,
        databases: Option<Vec<u8>>,
        flush: Option<bool>,
        keys: Option<Vec<String>>,
        channels: Option<Vec<String>>,
        #[serde(default)]
        commands: Vec<String>,
    }
    let bytes = &text_file::decode(bytes);
    let alone = parse_token(bytes);
    // Don't return the parser's error, because it could quote a token.
    let Ok(File { mut tokens }) = serde_yaml::from_slice(bytes) else { return alone };
    tokens.sort_by_key(|entry| {
        let sees_a_part = entry.databases.is_some() || entry.keys.is_some() || entry.channels.is_some();
        (sees_a_part, entry.role != "write", !entry.commands.is_empty(), entry.flush == Some(false))
    });
    let token = tokens.into_iter().find_map(|entry| entry.token).ok_or("holds no token that can be sent")?;
    parse_token(token.as_bytes())
}

/// Reads a file that contains only a password. Any bytes are allowed. One trailing line end is removed.
pub(crate) fn read_password(file: &Path) -> Result<Token, Error> {
    let bytes = read(file)?;
    match bytes.strip_suffix(b"\r\n").or_else(|| bytes.strip_suffix(b"\n")).unwrap_or(&bytes) {
        b"" => Err(Error::Security(format!("{} holds no password", file.display()))),
        password => Ok(Token::new(password)),
    }
}

fn read_token(file: &Path) -> Result<Token, Error> {
    // The error may hide the file's name.
    let bytes = read(file).map_err(|error| Error::Security(format!("--token-file: {error}")))?;
    // Like a Secret, the file can hold a single token or the server's token file.
    parse_token_file(&bytes).map_err(|cause| Error::Security(format!("{} {cause}", file.display())))
}

/// Reads a file, and [decodes](text_file::decode) it.
pub(crate) fn read(file: &Path) -> Result<Vec<u8>, Error> {
    let bytes =
        std::fs::read(file).map_err(|error| Error::Security(cannot_read(file_name(file), &error).to_string()))?;
    Ok(text_file::decode(&bytes).to_vec())
}

/// Reads a file that must contain a certificate. The content is checked here, because a later TLS error could not name
/// the file.
pub(crate) fn read_certificates(file: &Path) -> Result<Vec<u8>, Error> {
    let bytes = read(file)?;
    let first = CertificateDer::pem_slice_iter(&bytes).next();
    match first {
        Some(Ok(_)) => Ok(bytes),
        _ => Err(Error::Security(format!(
            "{} holds no certificate as PEM; name a file with a certificate",
            file.display()
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_one_word() {
        assert_eq!(parse_token(b" secret\n"), Ok(Token::new("secret")));
        for wrong in [&b""[..], b"\n", b"two words", &[b'x'; MAX_TOKEN_BYTES + 1]] {
            let error = parse_token(wrong).unwrap_err();
            assert!(!error.contains("two words"), "{error}");
        }
    }

    #[test]
    fn a_secret_holds_a_token_or_a_token_file() {
        assert_eq!(parse_token_file(b"secret\n"), Ok(Token::new("secret")));
        assert_eq!(parse_token_file("\u{feff}secret\r\n".as_bytes()), Ok(Token::new("secret")));
        let utf16 = Vec::from_iter("\u{feff}secret\r\n".encode_utf16().flat_map(u16::to_le_bytes));
        assert_eq!(parse_token_file(&utf16), Ok(Token::new("secret")));
        let file = b"tokens:\n- {name: a, role: read, token: reader}\n- {name: b, role: write, sha256: 00}\n\
                     - {name: c, role: write, token: writer}\n";
        assert_eq!(parse_token_file(file), Ok(Token::new("writer")));
        assert!(parse_token_file(b"tokens: [{name: b, role: write, sha256: 00}]").is_err());
    }

    /// Backups and the archiver get the whole file.
    #[test]
    fn a_token_without_limits_is_preferred() {
        for limit in ["databases: [1]", "keys: ['shop:*']", "channels: []", "commands: [-dump]", "flush: false"] {
            let file = format!("tokens: [{{role: write, token: team, {limit}}}, {{role: write, token: owner}}]");
            assert_eq!(parse_token_file(file.as_bytes()), Ok(Token::new("owner")), "{limit}");
        }
    }

    #[test]
    fn tokens_and_passwords_are_read_as_editors_save_them() {
        let file = tempfile::NamedTempFile::new().unwrap();
        for token in ["secret", "ann:secret", "secret:", ":a:b"] {
            let text = format!("\u{feff}{token}\r\n");
            for bytes in [text.encode_utf16().flat_map(u16::to_le_bytes).collect(), text.into_bytes()] {
                std::fs::write(&file, bytes).unwrap();
                assert_eq!(read_token(file.path()).unwrap(), Token::new(token));
                assert_eq!(read_password(file.path()).unwrap(), Token::new(token));
            }
        }
    }

    #[test]
    fn incomplete_flags_and_unusable_files_are_rejected() {
        let file = Some(PathBuf::from("/nonexistent"));
        let alone = Security { tls_cert: file.clone(), ..Security::default() };
        assert!(matches!(alone.options(), Err(Error::Usage(line)) if line.contains("--tls-ca")));
        let missing = Security { tls_ca: file.clone(), ..Security::default() };
        assert!(matches!(missing.options(), Err(Error::Security(line)) if line.contains("/nonexistent")));
        let other = tempfile::NamedTempFile::new().unwrap();
        let wrong = Security { tls_ca: Some(other.path().to_owned()), ..Security::default() };
        let error = wrong.options().unwrap_err().to_string();
        assert!(error.contains(other.path().to_str().unwrap()) && error.contains("PEM"), "{error}");
        let missing = Security { token_file: file, ..Security::default() };
        assert!(matches!(missing.options(), Err(Error::Security(_))));
        assert!(Security::default().options().unwrap().tls.is_none());
    }
}
