//! Generates certificates for tests with TLS.

use std::fs;
use std::path::Path;

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};

use super::Server;

/// The files of a CA, a server certificate and a client certificate.
pub struct Certificates {
    directory: tempfile::TempDir,
}

impl Certificates {
    pub fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let mut params = CertificateParams::new(Vec::new()).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let ca = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
        fs::write(directory.path().join("ca.crt"), ca.pem()).unwrap();
        for (name, hosts) in [("server", &["localhost", "127.0.0.1", "orders.shop.svc"][..]), ("client", &["somebody"])]
        {
            let hosts: Vec<String> = hosts.iter().map(|host| (*host).to_owned()).collect();
            let key = KeyPair::generate().unwrap();
            let certificate = CertificateParams::new(hosts).unwrap().signed_by(&key, &ca).unwrap();
            fs::write(directory.path().join(format!("{name}.crt")), certificate.pem()).unwrap();
            fs::write(directory.path().join(format!("{name}.key")), key.serialize_pem()).unwrap();
        }
        Self { directory }
    }

    pub fn file(&self, name: &str) -> String {
        self.directory.path().join(name).to_str().unwrap().to_owned()
    }

    /// Starts a server with TLS. `more` has additional flags, for tokens or client certificates.
    pub fn server(&self, data: &Path, more: &[String]) -> Server {
        let flags = ["--tls-cert".into(), self.file("server.crt"), "--tls-key".into(), self.file("server.key")];
        Server::start_with(data, &[&flags, more].concat())
    }
}
