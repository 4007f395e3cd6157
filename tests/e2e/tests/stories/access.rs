//! Tests authentication and TLS: tokens and certificates of servers and clients, and their rotation.

use std::time::Duration;

use kube::ResourceExt as _;
use kvs_e2e::forward::PortForward;
use kvs_e2e::namespace::Namespace;
use kvs_e2e::page::Page;
use kvs_e2e::runner::TestResult;
use kvs_e2e::store::{READY_LIMIT, Store, condition};
use kvs_e2e::terminal::Terminal;
use kvs_e2e::{Failure, NotYet, until};
use kvs_protocol::config::CLIENT_PORT;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair, KeyUsagePurpose};
use serde_json::json;

use super::incidents::wait_until_degraded;

/// How long to wait for a server to reload a changed Secret. The kubelet updates the mounted files about once a minute.
const RELOAD_LIMIT: Duration = Duration::from_secs(180);
/// The token of the store before the rotation.
const FIRST_TOKEN: &str = "first-token-of-this-test";
/// The spec of a store with a token and TLS.
pub(super) const SECURED: &str = "{auth: {mode: Token, tokenSecretRef: {name: orders-token, key: token}}, tls: {mode: Server, secretName: orders-tls}}";
const MUTUAL: &str = "{auth: {mode: Token, tokenSecretRef: {name: orders-token, key: token}}, tls: {mode: Mutual, secretName: orders-tls}}";

/// A store reports missing Secrets and waits for them. Once they exist, kvs-client finds the token and the CA by
/// itself. The running pod reloads a new token, certificate and log level. If a private key does not match its
/// certificate, the mismatch is reported and the server keeps running. In TLS mode `Mutual`, kvs-client presents a
/// client certificate.
pub(super) async fn token_and_tls(namespace: Namespace) -> TestResult {
    let store = namespace.store("orders");
    store.apply(SECURED).await?;
    let message = wait_until_degraded(&store, "SecretMissing").await?;
    assert!(message.contains("orders-token"), "{message}");
    assert_eq!(condition(&store.read().await?, "Ready")["reason"], "SecretMissing");
    let sets = namespace.kubectl(["get", "statefulsets", "--output", "name"]).succeed().await?;
    assert_eq!(sets, "", "no StatefulSet may be created while a Secret is missing");

    secret(&namespace, "orders-token", &[("token", FIRST_TOKEN)]).await?;
    certificate(&namespace, "orders").await?;
    let ready = store.ready().await?;
    let expiry = ready.data["status"]["tls"]["notAfter"].clone();
    assert!(expiry.as_str().is_some_and(|expiry| expiry.ends_with('Z')), "{expiry}");
    assert_eq!(condition(&ready, "TLSReady")["reason"], "CertificateValid");
    store.set("order/1", "kept").await?;
    assert_eq!(store.get("order/1").await?, "kept");
    check_unauthenticated_access_fails(&store).await?;

    let pod = store.pod().await?.uid().unwrap_or_default();
    secret(&namespace, "orders-token", &[("token", "second-token-of-this-test")]).await?;
    certificate(&namespace, "orders").await?;
    store.apply(&SECURED.replacen('{', "{logging: {level: debug}, ", 1)).await?;
    until("the server has reloaded the Secrets and the log level", RELOAD_LIMIT, async || {
        // Annotating the pod makes the kubelet refresh the mounted files at once, instead of within two minutes.
        namespace
            .kubectl(["annotate", "pod", "orders-0", "--overwrite", &format!("look={}", nonce())])
            .succeed()
            .await?;
        let output = store.client(["--timeout", "3", "get", "order/1"]).run().await?;
        let log = namespace.kubectl(["logs", "orders-0"]).succeed().await?;
        let has_level =
            log.lines().any(|line| line.contains("\"INFO\"") && line.contains("log.level") && line.contains("debug"));
        if output.stdout == "kept\n" && has_level {
            return Ok(());
        }
        Err(NotYet(format!("log level reloaded: {has_level}; {}", output.stderr)))
    })
    .await?;
    let commands = Page::read("docs/production.md")?.with("secured", "orders").block_commands();
    let wait = commands.iter().find(|line| line.contains("TokensLoaded")).expect("the page waits for the condition");
    Terminal::open(&store).await?.run(wait).await?;
    assert_eq!(store.pod().await?.uid().as_deref(), Some(pod.as_str()), "the pod must not be replaced");
    assert_eq!(store.server_status().await?["store"], store.full_name(), "the admin port must respond without a token");

    let (_, other_key) = certificate_and_key("orders", &namespace.name)?;
    let patch = json!({"stringData": {"tls.key": other_key}}).to_string();
    namespace.kubectl(["patch", "secret", "orders-tls", "--patch", &patch]).succeed().await?;
    wait_for_reason(&store, "TLSReady", "CertificateMismatch").await?;
    assert_eq!(store.get("order/1").await?, "kept", "the server must keep its previous certificate and key");

    certificate(&namespace, "orders").await?;
    store.apply(MUTUAL).await?;
    store.replacement_pod(&pod).await?;
    store.ready().await?;
    assert_eq!(store.get("order/1").await?, "kept", "the client must present a certificate");
    Ok(())
}

/// An application gets a generated token before the store requires it, and keeps it afterwards, also if the store is
/// deleted and created again.
pub(super) async fn generated_token(namespace: Namespace) -> TestResult {
    let store = namespace.store("orders");
    store.apply("{auth: {mode: None, generateToken: true}}").await?;
    store.ready().await?;
    let entry = async |key: &str| {
        let read =
            namespace.kubectl(["get", "secret", "orders-token", "--output", &format!("jsonpath={{.data.{key}}}")]);
        Ok::<_, Failure>(String::from_utf8_lossy(&decode(&read.succeed().await?)?).into_owned())
    };
    let token = entry("token").await?;
    assert_eq!(entry("url").await?, format!("redis://default:{token}@orders.{}.svc:4000", namespace.name));

    let pod = store.pod().await?.uid().unwrap_or_default();
    store.apply("{auth: {mode: Token, generateToken: true}}").await?;
    store.replacement_pod(&pod).await?;
    store.ready().await?;
    assert_eq!(entry("token").await?, token, "the token must stay");
    store.set("order/1", "kept").await?;
    let forward = PortForward::start(&namespace, "service/orders", CLIENT_PORT).await?;
    let anonymous = namespace.cluster.kvs_client().args(["--addr", &forward.address.to_string()]);
    let refused = anonymous.args(["get", "order/1", "--output=json"]).fail().await?;
    assert!(refused.stderr.contains("\"code\":\"unauthenticated\""), "{}", refused.stderr);

    namespace.kubectl(["delete", "kvsstore", "orders", "--cascade=foreground"]).succeed().await?;
    store.apply("{auth: {mode: Token, generateToken: true}}").await?;
    store.ready().await?;
    assert_eq!((entry("token").await?, store.get("order/1").await?), (token, "kept".to_owned()));
    Ok(())
}

/// Checks that the server refuses a plaintext connection with a valid token, and a TLS connection without a token.
async fn check_unauthenticated_access_fails(store: &Store) -> TestResult {
    // kubectl ends a port forward when the server closes a connection, so each attempt needs a new port forward.
    let refused = async |arguments: &[&str]| {
        let forward = PortForward::start(&store.namespace, &format!("service/{}", store.name), CLIENT_PORT).await?;
        let client = store.namespace.cluster.kvs_client();
        client.args(["--timeout", "5", "--addr", &forward.address.to_string()]).args(arguments).fail().await
    };
    let token = tempfile::NamedTempFile::new().map_err(Failure::io("creating a file"))?;
    std::fs::write(token.path(), FIRST_TOKEN).map_err(Failure::io("writing the token"))?;
    let token_path = token.path().display().to_string();
    refused(&["--token-file", &token_path, "get", "order/1"]).await?;
    let ca = store.namespace.kubectl(["get", "secret", "orders-tls", "--output", "jsonpath={.data.ca\\.crt}"]);
    let file = tempfile::NamedTempFile::new().map_err(Failure::io("creating a file"))?;
    std::fs::write(file.path(), decode(&ca.succeed().await?)?).map_err(Failure::io("writing the CA certificate"))?;
    let path = file.path().display().to_string();
    let name = format!("orders.{}.svc", store.namespace.name);
    let refused = refused(&["--tls-ca", &path, "--tls-server-name", &name, "get", "order/1", "--output=json"]).await?;
    assert!(refused.stderr.contains("\"code\":\"unauthenticated\""), "{}", refused.stderr);
    Ok(())
}

/// Waits until a condition has this reason. Each poll triggers a reconcile, because the operator does not watch
/// Secrets.
pub(super) async fn wait_for_reason(store: &Store, name: &str, reason: &str) -> TestResult {
    until(format!("{name} has the reason {reason}"), READY_LIMIT, async || {
        let annotation = format!("look={}", nonce());
        store.namespace.kubectl(["annotate", "kvsstore", &store.name, "--overwrite", &annotation]).succeed().await?;
        let found = condition(&store.read().await?, name);
        if found["reason"] == reason { Ok(()) } else { Err(NotYet(found.to_string())) }
    })
    .await
}

/// Creates or replaces a Secret with these values.
pub(super) async fn secret(namespace: &Namespace, name: &str, texts: &[(&str, &str)]) -> TestResult {
    let texts: serde_json::Map<_, _> = texts.iter().map(|(key, text)| ((*key).to_owned(), json!(text))).collect();
    let manifest = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": texts});
    namespace.apply(manifest.to_string()).await
}

/// Creates a new CA and signs a certificate for the store. Puts both certificates and the key into the Secret
/// `<store>-tls`.
pub(super) async fn certificate(namespace: &Namespace, store: &str) -> TestResult {
    let (ca, chain, key) = issue(store, &namespace.name)?;
    let texts = [("tls.crt", chain.as_str()), ("tls.key", key.as_str()), ("ca.crt", ca.as_str())];
    secret(namespace, &format!("{store}-tls"), &texts).await
}

pub(super) fn certificate_and_key(store: &str, namespace: &str) -> Result<(String, String), Failure> {
    issue(store, namespace).map(|(_, chain, key)| (chain, key))
}

/// Generates a CA certificate, a certificate for `store` and its second shard, and the private key, all as PEM.
pub(super) fn issue(store: &str, namespace: &str) -> Result<(String, String, String), Failure> {
    let failed = |error: rcgen::Error| Failure::Unexpected(format!("creating a certificate: {error}"));
    let mut params = CertificateParams::new(Vec::new()).map_err(failed)?;
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    // Give the CA a distinct name. OpenSSL treats a certificate as self-signed if its subject and issuer names are
    // equal.
    params.distinguished_name.push(rcgen::DnType::CommonName, "CA of this test");
    // Python checks certificates strictly: it needs this usage, and the identifier of the CA's key below.
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    let ca = CertifiedIssuer::self_signed(params, KeyPair::generate().map_err(failed)?).map_err(failed)?;
    let key = KeyPair::generate().map_err(failed)?;
    let mut params =
        CertificateParams::new(["", "-s1"].map(|shard| format!("{store}{shard}.{namespace}.svc"))).map_err(failed)?;
    params.use_authority_key_identifier_extension = true;
    let certificate = params.signed_by(&key, &ca).map_err(failed)?;
    Ok((ca.pem(), certificate.pem(), key.serialize_pem()))
}

/// Decodes base64, which kubectl prints for the data of a Secret.
pub(super) fn decode(text: &str) -> Result<Vec<u8>, Failure> {
    let bytes = serde_json::from_value::<k8s_openapi::ByteString>(json!(text.trim()));
    bytes.map(|bytes| bytes.0).map_err(|error| Failure::Unexpected(format!("invalid base64: {error}")))
}

/// A value that differs at each call.
pub(super) fn nonce() -> u128 {
    std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default().as_nanos()
}
