//! Tests TLS settings and tokens that come from flags, environment variables or a store's Secrets. Also tests that no
//! output contains a secret.
#![expect(clippy::unwrap_used, reason = "a panic fails the test and names the line")]

use crate::support;

use std::collections::BTreeMap;
use std::fs;
use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::Stdio;

use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair};
use serde_json::{Value, json};
use support::certificates::Certificates;
use support::cluster::{Cluster, STORE, store};
use support::{Server, client, fake, run, until};

/// A secret that must not appear in any output.
const CANARY: &str = "canary-token-of-a-writer";
const READER: &str = "token-of-a-reader-only";
const SHOP: &str = "token-of-the-web-shop";

/// Writes the server's token file.
fn tokens(directory: &Path) -> PathBuf {
    let file = directory.join("tokens.yaml");
    let writer = format!("{{name: w, role: write, token: {CANARY}}}");
    let reader = format!("{{name: r, role: read, token: {READER}}}");
    fs::write(&file, format!("tokens:\n- {reader}\n- {writer}\n")).unwrap();
    file
}

#[test]
fn a_token_and_tls_come_from_flags_and_variables() {
    let certificates = Certificates::new();
    let directory = tempfile::tempdir().unwrap();
    let flags = ["--auth-tokens".to_owned(), tokens(directory.path()).to_str().unwrap().to_owned()];
    let server = certificates.server(&directory.path().join("data"), &flags);
    let (writer, reader) = (directory.path().join("writer"), directory.path().join("reader"));
    fs::write(&writer, format!("{CANARY}\n")).unwrap();
    fs::write(&reader, READER).unwrap();
    let ca = certificates.file("ca.crt");
    let tls = ["--tls-ca", &ca];
    let with_token =
        |file: &Path, arguments: &[&str]| run(server.client(arguments).args(tls).arg("--token-file").arg(file));

    with_token(&writer, &["set", "k", "v"]).assert_prints("");
    with_token(&reader, &["get", "k"]).assert_prints("v\n");
    run(server.client(["get", "k"]).env("KVS_TLS_CA", &ca).env("KVS_TOKEN_FILE", &writer)).assert_prints("v\n");

    let forbidden = with_token(&reader, &["set", "k", "w"]);
    forbidden.assert_fails_naming(4, &["(forbidden)", "role"]);
    let unknown = run(server.client(["get", "k"]).args(tls));
    assert!(unknown.assert_fails(4).contains("--token-file FILE"), "{}", unknown.errors);
    let long = run(server.client(["set", "k", &"v".repeat(20_000)]).args(tls));
    assert!(long.assert_fails(7).contains("--token-file FILE"), "{}", long.errors);
    let wrong = with_token(Path::new(&ca), &["get", "k"]);
    assert!(wrong.assert_fails(4).contains("more than"), "{}", wrong.errors);
    fs::write(&reader, "another-token-that-nobody-knows").unwrap();
    let wrong = with_token(&reader, &["get", "k"]);
    let line = wrong.assert_fails(4);
    assert!(line.contains("unauthenticated") && !line.contains("another-token"), "{line}");
    let missing = with_token(Path::new("/nonexistent"), &["get", "k"]);
    missing.assert_fails_naming(4, &["/nonexistent"]);
}

#[test]
fn a_token_with_keys_exports_lists_and_imports_only_its_own() {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name).display().to_string();
    let entries = format!(
        "[{{name: a, role: write, token: {CANARY}}}, {{name: b, role: write, token: {SHOP}, keys: ['shop:*']}}]"
    );
    for (name, text) in [("tokens", &format!("tokens: {entries}")[..]), ("admin", CANARY), ("shop", SHOP)] {
        fs::write(path(name), text).unwrap();
    }
    let server = Server::start_with(&directory.path().join("data"), &["--auth-tokens", &path("tokens")]);
    let print = |token: &str, line: &str| server.print(&format!("--token-file {} {line}", path(token)));
    for team in ["shop", "mail"] {
        print("admin", &format!("set {team}:text v"));
        print("admin", &format!("redis RPUSH {team}:list v"));
    }

    for line in ["export", "scan", "largest"] {
        let printed = print("shop", line);
        assert!(
            printed.contains("shop:text") && printed.contains("shop:list") && !printed.contains("mail"),
            "{printed}"
        );
    }
    fs::write(path("export"), print("shop", "export")).unwrap();
    print("shop", "redis DEL shop:text shop:list");
    print("shop", &format!("import {}", path("export")));
    assert_eq!(print("shop", "get shop:text"), "v\n");
}

/// The user may have set `KVS_TOKEN_FILE` for another server, so the error names that environment variable.
#[test]
fn a_token_for_a_server_without_authentication_gives_advice() {
    let directory = tempfile::tempdir().unwrap();
    let server = Server::start(&directory.path().join("data"));
    let token = directory.path().join("token");
    fs::write(&token, CANARY).unwrap();
    let outcome = run(server.client(["get", "k"]).env("KVS_TOKEN_FILE", &token));
    let line = outcome.assert_fails(4);
    assert!(line.contains("--token-file") && line.contains("KVS_TOKEN_FILE") && !line.contains(CANARY), "{line}");
}

/// A token must stay out of a process's arguments, which all users can read. It must also stay out of the environment,
/// which the process's owner can read.
#[test]
fn the_token_is_absent_from_arguments_environment_and_output() {
    let directory = tempfile::tempdir().unwrap();
    let token = directory.path().join("token");
    fs::write(&token, format!("{CANARY}\n")).unwrap();
    let flags = [&["--token-file".as_ref(), token.as_os_str()][..], &[]];
    for flags in flags {
        // A server that accepts the token and never responds.
        let (sender, streams) = std::sync::mpsc::channel();
        let addr = fake::listen(move |stream| drop(sender.send(stream))).to_string();
        let mut command = client(["get", "k", "-o", "json", "--addr", &addr]);
        command.args(flags).stdout(Stdio::piped()).stderr(Stdio::piped());
        if flags.is_empty() {
            command.env("KVS_TOKEN_FILE", &token);
        }
        // The long timeout keeps the process alive while the test reads /proc.
        let mut child = command.env("KVS_TIMEOUT", "600").spawn().unwrap();
        let stream = until("the client connects", || streams.try_recv().ok());
        let mut sent = String::new();
        BufReader::new(&stream).read_line(&mut sent).unwrap();
        assert!(sent.contains(CANARY), "the token is in use: {sent}");
        for name in ["environ", "cmdline"] {
            let shown = fs::read(format!("/proc/{}/{name}", child.id())).unwrap();
            let shown = String::from_utf8_lossy(&shown);
            assert!(shown.contains(if name == "environ" { "PATH=" } else { "get" }), "{name}: {shown}");
            assert!(!shown.contains(CANARY), "{name}: {shown}");
        }
        child.kill().unwrap();
        child.wait().unwrap();
        let output = command.env("KVS_TIMEOUT", "2").output().unwrap();
        assert_eq!(output.status.code(), Some(5));
        let printed = [output.stdout, output.stderr].concat();
        let printed = String::from_utf8_lossy(&printed);
        assert!(printed.contains("\"timeout\"") && !printed.contains(CANARY), "{printed}");
    }
}

#[test]
fn tls_requires_a_trusted_certificate_with_the_right_name() {
    let certificates = Certificates::new();
    let directory = tempfile::tempdir().unwrap();
    let server = certificates.server(&directory.path().join("data"), &[]);
    let stranger = Certificates::new().file("ca.crt");
    let other = Certificates::new();
    for (ca, name) in [(other.file("ca.crt"), "localhost"), (certificates.file("ca.crt"), "another.example")] {
        let outcome = server.run(["get", "k", "--tls-ca", &ca, "--tls-server-name", name]);
        outcome.assert_fails_naming(4, &["127.0.0.1", "--tls-ca", "--tls-server-name"]);
    }
    let outcome = server.run(["get", "k", "--tls-ca", &stranger]);
    assert!(outcome.assert_fails(4).contains("cannot read"), "its directory was deleted: {}", outcome.errors);
    let ca = certificates.file("ca.crt");
    server.run(["get", "k", "--tls-ca", &ca, "--tls-server-name", "localhost"]).assert_prints("Key not found\n");
    // The server does not respond to plain TCP.
    let plain = server.run(["get", "k"]);
    plain.assert_fails_naming(3, &["--tls-ca FILE"]);
    let lines = directory.path().join("lines.jsonl");
    fs::write(&lines, "{\"key\":\"k\",\"value\":\"v\"}\n").unwrap();
    for (verb, path) in [("import", lines), ("backup", directory.path().join("backup"))] {
        let outcome = server.run([verb.as_ref(), path.as_os_str()]);
        outcome.assert_fails_naming(3, &["--tls-ca FILE"]);
    }
    // Conversely, a server without TLS does not accept a TLS connection.
    let plain = Server::start(&directory.path().join("plain"));
    let outcome = plain.run(["get", "k", "--tls-ca", &ca]);
    outcome.assert_fails_naming(4, &["--tls-ca", "port"]);
}

/// By default, openssl marks a self-signed certificate as a CA certificate.
#[test]
fn a_ca_certificate_on_the_server_is_rejected_with_advice() {
    let directory = tempfile::tempdir().unwrap();
    let file = |name: &str| directory.path().join(name).to_str().unwrap().to_owned();
    let (certificate, key) = (file("tls.crt"), file("tls.key"));
    let ask = |is_ca: IsCa, data: &str| {
        let pair = KeyPair::generate().unwrap();
        let mut params = CertificateParams::new(vec!["127.0.0.1".to_owned()]).unwrap();
        params.is_ca = is_ca;
        fs::write(&certificate, params.self_signed(&pair).unwrap().pem()).unwrap();
        fs::write(&key, pair.serialize_pem()).unwrap();
        let server = Server::start_with(&directory.path().join(data), &["--tls-cert", &certificate, "--tls-key", &key]);
        server.run(["get", "k", "--tls-ca", &certificate])
    };
    ask(IsCa::ExplicitNoCa, "one").assert_prints("Key not found\n");
    let refused = ask(IsCa::Ca(BasicConstraints::Unconstrained), "other");
    assert!(refused.assert_fails(4).contains("-addext basicConstraints=critical,CA:FALSE"), "{}", refused.errors);
}

#[test]
fn the_client_presents_its_certificate() {
    let certificates = Certificates::new();
    let directory = tempfile::tempdir().unwrap();
    let ca = certificates.file("ca.crt");
    let flags = ["--tls-client-ca".to_owned(), ca.clone()];
    let server = certificates.server(&directory.path().join("data"), &flags);
    let (certificate, key) = (certificates.file("client.crt"), certificates.file("client.key"));
    let shown = ["check", "--tls-ca", &ca, "--tls-cert", &certificate, "--tls-key", &key];
    assert_eq!(server.run(shown).code, Some(0));
    let outcome = server.run(["check", "--tls-ca", &ca]);
    outcome.assert_fails_naming(4, &["--tls-cert", "--tls-key"]);
    let outcome = server.run(["check", "--tls-ca", &ca, "--tls-cert", &certificate]);
    outcome.assert_fails_naming(2, &["--tls-cert", "--tls-key"]);
}

#[test]
fn the_server_and_the_client_read_certificates_in_utf_16() {
    let certificates = Certificates::new();
    let files = ["ca.crt", "client.crt", "client.key", "server.crt", "server.key"].map(|name| certificates.file(name));
    for file in &files {
        let text = format!("\u{feff}{}", fs::read_to_string(file).unwrap());
        fs::write(file, Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes))).unwrap();
    }
    let [ca, certificate, key, ..] = &files;
    let directory = tempfile::tempdir().unwrap();
    let server = certificates.server(directory.path(), &["--tls-client-ca".to_owned(), ca.clone()]);
    server.run(["count", "--tls-ca", ca, "--tls-cert", certificate, "--tls-key", key]).assert_prints("0\n");
}

/// Starts a fake API server whose KvsStore has `spec`.
fn cluster(server: &Server, spec: Value, directory: &Path) -> Cluster {
    let cluster = Cluster::start(Some(server.addr));
    cluster.write_kubeconfig(&directory.join("kubeconfig"));
    let mut object = store("True", "AllReady", "all members are ready");
    object["spec"] = spec;
    cluster.state().store = Some(object);
    cluster
}

fn fields<const N: usize>(fields: [(&str, String); N]) -> BTreeMap<String, String> {
    fields.into_iter().map(|(name, text)| (name.to_owned(), text)).collect()
}

#[test]
#[cfg_attr(not(feature = "kubernetes"), ignore = "the client reaches no store")]
fn credentials_come_from_the_secrets_of_a_store() {
    let certificates = Certificates::new();
    let directory = tempfile::tempdir().unwrap();
    let tokens = tokens(directory.path());
    let flags = ["--auth-tokens".to_owned(), tokens.to_str().unwrap().to_owned()];
    let server = certificates.server(&directory.path().join("data"), &flags);
    let spec = json!({
        "tls": {"mode": "Server", "secretName": "orders-tls"},
        "auth": {"mode": "Token", "tokenSecretRef": {"name": "orders-auth", "key": "tokens.yaml"}},
    });
    let cluster = cluster(&server, spec, directory.path());
    let text = |name: &str| fs::read_to_string(certificates.file(name)).unwrap();
    // Some editors add a byte order mark.
    let ca = fields([("ca.crt", format!("\u{feff}{}", text("ca.crt")))]);
    cluster.state().secrets.insert("orders-tls".into(), ca);
    let kubeconfig = directory.path().join("kubeconfig");
    let ask = |arguments: &[&str]| run(client(arguments).args(["--store", STORE, "--kubeconfig"]).arg(&kubeconfig));

    let missing = ask(&["get", "k"]);
    missing.assert_fails_naming(8, &["Secret orders-auth", "namespace shop", "exist"]);
    cluster.state().secrets.insert("orders-auth".into(), fields([("other", CANARY.to_owned())]));
    let missing = ask(&["get", "k"]);
    missing.assert_fails_naming(8, &["`tokens.yaml`"]);
    // The Secret contains either the server's token file or a single token.
    for secret in [fs::read_to_string(&tokens).unwrap(), format!("{CANARY}\n")] {
        cluster.state().secrets.insert("orders-auth".into(), fields([("tokens.yaml", secret)]));
        ask(&["set", "k", "v"]).assert_prints("");
        ask(&["get", "k"]).assert_prints("v\n");
    }
    // Without a CA, the client trusts the certificate in the Secret, and no other certificate of its CA.
    cluster.state().secrets.insert("orders-tls".into(), fields([("tls.crt", text("client.crt"))]));
    assert!(ask(&["get", "k"]).assert_fails(4).contains("certificate"));
    cluster.state().secrets.insert("orders-tls".into(), fields([("tls.crt", text("server.crt"))]));
    ask(&["get", "k"]).assert_prints("v\n");
    assert!(ask(&["get", "k", "--tls-server-name", "another.example"]).assert_fails(4).contains("certificate"));
    cluster.state().secrets.insert("orders-auth".into(), fields([("tokens.yaml", format!("{CANARY} twice"))]));
    let wrong = ask(&["get", "k"]);
    assert!(!wrong.assert_fails(8).contains(CANARY), "{}", wrong.errors);
    cluster.state().forbidden = Some("/secrets/");
    let refused = ask(&["get", "k"]);
    refused.assert_fails_naming(8, &["Secret ", "`get` on secrets"]);
    // If flags provide the CA and the token, the user needs no permission to read the Secrets.
    let reader = directory.path().join("reader");
    fs::write(&reader, READER).unwrap();
    let (ca, reader) = (certificates.file("ca.crt"), reader.to_str().unwrap());
    ask(&["get", "k", "--tls-ca", &ca, "--token-file", reader]).assert_prints("v\n");
}
