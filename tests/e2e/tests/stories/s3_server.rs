//! `S3Server`: a real S3 server (versitygw) with one bucket, for the pods of a test.
//!
//! Invariant: the server listens only on the link between this machine and the test cluster, or on loopback. It runs at
//! the cluster's end of that link, because only that end has routes to the pods.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU16, Ordering};

use kvs_e2e::namespace::Namespace;
use kvs_e2e::process::{Background, Program};
use kvs_e2e::runner::TestResult;
use kvs_e2e::store::READY_LIMIT;
use kvs_e2e::{Failure, until};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::access;

pub(super) const BUCKET: &str = "shop-backups";
pub(super) const KEY_ID: &str = "tester";
pub(super) const SECRET_KEY: &str = "key-of-this-test";

/// The port of the next server. Nothing else in the cluster's network namespace uses these ports.
static NEXT_PORT: AtomicU16 = AtomicU16::new(19_000);

/// A running server. Dropping this value stops it and deletes its bucket.
pub(super) struct S3Server {
    pub(super) endpoint: String,
    /// The server's self-signed certificate, as PEM; empty without TLS.
    certificate: String,
    _process: Background,
    directory: TempDir,
}

impl S3Server {
    /// Starts a server. `scheme` is `http` or `https`.
    pub(super) async fn start(namespace: &Namespace, scheme: &str) -> Result<Self, Failure> {
        let (host, port) = address_for_pods(namespace).await?;
        Self::start_at(namespace, scheme, &host, port).await
    }

    /// Starts a server with TLS on the loopback interface beside the cluster, where pods reach it only through a proxy.
    pub(super) async fn start_unreachable(namespace: &Namespace) -> Result<Self, Failure> {
        Self::start_at(namespace, "https", "127.0.0.1", NEXT_PORT.fetch_add(1, Ordering::Relaxed)).await
    }

    async fn start_at(namespace: &Namespace, scheme: &str, host: &str, port: u16) -> Result<Self, Failure> {
        let settings = &namespace.cluster.settings;
        let address = format!("{host}:{port}");
        let directory = tempfile::tempdir().map_err(Failure::io("creating the S3 server's directory"))?;
        fs::create_dir_all(directory.path().join("buckets").join(BUCKET)).map_err(Failure::io("creating a bucket"))?;
        let mut program = beside_the_cluster(namespace, directory.path())
            .env_var("ROOT_ACCESS_KEY", KEY_ID)
            .env_var("ROOT_SECRET_KEY", SECRET_KEY)
            .args([settings.tools.join("versitygw")])
            .args(["--quiet", "--port", &address]);
        let mut certificate = String::new();
        if scheme == "https" {
            certificate = write_certificate(host, directory.path())?;
            // The paths must be absolute, because the server changes its working directory.
            let (chain, key) = (directory.path().join("server.pem"), directory.path().join("server.key"));
            program = program.args([Path::new("--cert"), &chain, Path::new("--key"), &key]);
        }
        let process = program.args(["posix", "buckets"]).start()?;
        wait_until_listening(namespace, directory.path(), host, port).await?;
        Ok(Self { endpoint: format!("{scheme}://{address}"), certificate, _process: process, directory })
    }

    /// Creates the Secret `s3-keys` with the keys and the CA of this server.
    pub(super) async fn create_secret(&self, namespace: &Namespace) -> TestResult {
        let texts = [
            ("AWS_ACCESS_KEY_ID", KEY_ID),
            ("AWS_SECRET_ACCESS_KEY", SECRET_KEY),
            ("ca.crt", self.certificate.as_str()),
        ];
        access::secret(namespace, "s3-keys", &texts).await
    }

    /// The value of `objectStorage` for a server with TLS.
    pub(super) fn object_storage(&self) -> Value {
        json!({
            "bucket": BUCKET, "endpoint": self.endpoint, "region": "us-east-1",
            "credentialsSecretRef": {"name": "s3-keys"}, "caSecretRef": {"name": "s3-keys", "key": "ca.crt"},
        })
    }

    /// The flags of `kubectl kvs` for a server with TLS.
    pub(super) fn flags(&self) -> [&str; 8] {
        ["--bucket", BUCKET, "--endpoint", &self.endpoint, "--secret", "s3-keys", "--ca-secret", "s3-keys"]
    }

    /// The file in which the server keeps an object.
    pub(super) fn file(&self, key: &str) -> PathBuf {
        self.directory.path().join("buckets").join(BUCKET).join(key)
    }
}

/// An unused address at which pods reach a server that runs [beside the cluster](beside_the_cluster).
pub(super) async fn address_for_pods(namespace: &Namespace) -> Result<(String, u16), Failure> {
    let url =
        namespace.kubectl(["config", "view", "--output=jsonpath={.clusters[0].cluster.server}"]).succeed().await?;
    let host = url.trim_start_matches("https://").split(':').next().unwrap_or_default();
    Ok((host.to_owned(), NEXT_PORT.fetch_add(1, Ordering::Relaxed)))
}

/// Runs its arguments in the network namespace of the cluster.
pub(super) fn beside_the_cluster(namespace: &Namespace, directory: &Path) -> Program {
    let cluster = namespace.cluster.settings.kubeconfig.parent().and_then(Path::file_name).unwrap_or_default();
    let network = format!("--net=/run/netns/kvs-{}", cluster.display());
    Program::new(Path::new("nsenter"), directory).current_directory(directory).args([network])
}

/// Waits until a server [beside the cluster](beside_the_cluster) accepts connections.
pub(super) async fn wait_until_listening(namespace: &Namespace, directory: &Path, host: &str, port: u16) -> TestResult {
    let connect = format!(": </dev/tcp/{host}/{port}");
    until(format!("a server listens at port {port}"), READY_LIMIT, async || {
        beside_the_cluster(namespace, directory).args(["bash", "-c", &connect]).succeed().await?;
        Ok(())
    })
    .await
}

/// Writes a self-signed certificate for `host` and its key. Returns the certificate.
fn write_certificate(host: &str, directory: &Path) -> Result<String, Failure> {
    let made = rcgen::generate_simple_self_signed([host.to_owned()]);
    let made = made.map_err(|error| Failure::Unexpected(format!("creating a certificate: {error}")))?;
    for (name, text) in [("server.pem", made.cert.pem()), ("server.key", made.signing_key.serialize_pem())] {
        fs::write(directory.join(name), text).map_err(Failure::io("writing the S3 server's certificate"))?;
    }
    Ok(made.cert.pem())
}
