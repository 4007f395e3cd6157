//! Tests backups and archives with the clients of Azure and Google. Each command has an endpoint and a key, so that it
//! asks no metadata service.
#![expect(clippy::unwrap_used, reason = "a panic fails the test and names the line")]

use std::fs;
use std::io::Read as _;
use std::process::{Command, Stdio};
use std::sync::mpsc;

use kvs_testing::{Group, Running};
use serde_json::json;

use crate::support::certificates::Certificates;
use crate::support::proxy::{self, Action};
use crate::support::s3::{KEY, S3, SECRET};
use crate::support::{Server, client, free_address, programs, run, tool, until, until_slowly, with_input};

#[test]
#[ignore = "slow; make test-long SUITE=slow runs it"]
fn azurite_holds_backups_and_an_archive() {
    let (addr, key) = (free_address(), "canary00");
    let mut node = Command::new("node");
    node.args(["../tests/clients/azurite/start.js", &addr.ip().to_string(), &addr.port().to_string(), key]);
    let mut azurite =
        node.env("NODE_PATH", tool("clients/azurite/node_modules")).stdout(Stdio::piped()).spawn().unwrap();
    let (mut output, _azurite) = (azurite.stdout.take().unwrap(), Running(azurite));
    output.read_exact(&mut [0]).unwrap();
    let settings =
        [("AZURE_STORAGE_ENDPOINT", &*format!("http://{addr}/shop")), ("AZURE_STORAGE_ACCOUNT_NAME", "shop")];
    check("az", 11 << 20, &settings, ("AZURE_STORAGE_ACCOUNT_KEY", key), ("canary11", "denied access"));
}

#[test]
fn a_blank_key_of_azure_hides_no_other_credentials_and_a_ca_bundle_may_have_a_byte_order_mark() {
    let (sender, requests) = mpsc::channel();
    let url = proxy::start(free_address(), move |head| {
        sender.send(head.to_owned()).unwrap();
        Action::Respond(200, "<EnumerationResults><Blobs/></EnumerationResults>".to_owned())
    });
    let certificates = Certificates::new();
    let ca = certificates.file("ca.crt");
    fs::write(&ca, format!("\u{feff}{}", fs::read_to_string(&ca).unwrap())).unwrap();

    let mut list = client(["backups", "az://backups/orders"]);
    list.env_clear().env("AZURE_STORAGE_ENDPOINT", url).env("AZURE_STORAGE_ACCOUNT_NAME", "shop");
    list.env("AZURE_STORAGE_ACCOUNT_KEY", "").env("AZURE_STORAGE_SAS_TOKEN", "sig=canary").env("AWS_CA_BUNDLE", ca);
    let listed = run(&mut list);
    let request = requests.try_recv().expect(&listed.errors);
    assert!(request.contains("sig=canary") && !request.contains("authorization:"), "{request}");
}

/// The client uses the XML API of Google, which follows that of S3. The S3 server can't check Google's tokens, and
/// refuses an anonymous multipart upload, which a value above 10 MiB needs.
#[test]
#[ignore = "slow; make test-long SUITE=slow runs it"]
fn the_client_of_google_works_with_an_open_s3_bucket() {
    let s3 = S3::start(&[]);
    let (url, all) = (format!("http://{}/", s3.addr), ["arn:aws:s3:::backups", "arn:aws:s3:::backups/*"]);
    let policy = json!({"Statement": [{"Effect": "Allow", "Principal": "*", "Action": "s3:*", "Resource": all}]});
    let mut curl = Command::new("curl");
    curl.args(["--fail-with-body", "--noproxy", "*", "--aws-sigv4", "aws:amz:us-east-1:s3", "--request", "PUT"]);
    curl.args(["--user", &format!("{KEY}:{SECRET}"), "--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]);
    let opened = run(curl.args(["--json", &policy.to_string(), &format!("{url}backups?policy=")]));
    assert_eq!(opened.code, Some(0), "{}", opened.text());
    let key = json!({"private_key": "canary", "private_key_id": "", "client_email": "", "disable_oauth": true});
    let key = ("GOOGLE_SERVICE_ACCOUNT_KEY", &*format!("{key:#}"));
    let url = proxy::start(s3.addr, |_| Action::PassAnonymously) + "/";
    check("gs", 1 << 20, &[("GOOGLE_BASE_URL", &url)], key, ("\"canary\"", "GOOGLE_SERVICE_ACCOUNT_KEY is invalid"));
}

/// Makes, replaces and restores a backup with a large value. Then restores an archive whose key changes.
fn check(
    scheme: &str,
    value_bytes: usize,
    settings: &[(&str, &str)],
    (name, key): (&str, &str),
    (wrong_key, refusal): (&str, &str),
) {
    let here = tempfile::tempdir().unwrap();
    let server = Server::start_member(&here.path().join("data"), &Group::of(1), 0, &["--max-value-bytes", "16777216"]);
    let command = |line: &str| {
        let line = line.replace("URL", &format!("{scheme}://backups/orders"));
        let (program, arguments) = line.split_once(' ').unwrap();
        let mut command = Command::new(programs().join(program));
        command.args(arguments.split(' ')).current_dir(here.path()).env_clear().envs(settings.iter().copied());
        command.env(name, key).env("KVS_ADDR", server.addr.to_string());
        command
    };
    let succeed = |line: &str| {
        let outcome = run(&mut command(line));
        assert_eq!(outcome.code, Some(0), "{line}: {}", outcome.errors);
        outcome.text().to_owned()
    };
    until_slowly("the server accepts writes", || (server.run(["set", "day", "monday"]).code == Some(0)).then_some(()));
    succeed("kvs-client backup URL/first");
    assert_eq!(with_input(&server, &["set", "large", "-"], &b"x".repeat(value_bytes)).code, Some(0));
    succeed("kvs-client backup URL/second --remove first");
    let listed = succeed("kvs-client backups URL");
    assert!(listed.contains("second") && !listed.contains("first"), "{listed}");
    succeed("kvs-server restore --from URL --newest --data-dir copy");
    assert!(succeed("kvs-server dump --prefix large --data-dir copy").len() > value_bytes);
    let refused = run(command("kvs-client backups URL").env(name, wrong_key)).errors;
    assert!(refused.contains(refusal) && !refused.contains("canary"), "{refused}");
    let missing = run(&mut command(&format!("kvs-client backups {scheme}://missing/orders"))).errors;
    assert!(missing.contains("the bucket does not exist"), "{missing}");

    let set_key = |key| fs::write(here.path().join(name), format!("{key}\n")).unwrap();
    set_key(wrong_key);
    let mut archiver = command("kvs-client archive URL --interval 50ms");
    let log = here.path().join("log");
    archiver.env("KVS_BUCKET_KEYS_DIR", here.path()).stdout(Stdio::null()).stderr(fs::File::create(&log).unwrap());
    let _archiver = Running(archiver.spawn().unwrap());
    until("the archiver reports the key", || fs::read_to_string(&log).unwrap().contains(refusal).then_some(()));
    set_key(key);
    until_slowly("the archive has a base", || {
        succeed("kvs-client -o json backups URL").contains("\"rangesMs\":[[").then_some(())
    });
    server.succeed("set day tuesday");
    server.succeed("redis FLUSHALL");
    let mut restore = command("kvs-server restore --from URL --until before-flush --data-dir later");
    until_slowly("the flush is archived", || (run(&mut restore).code == Some(0)).then_some(()));
    assert!(succeed("kvs-server dump --prefix day --data-dir later").contains("tuesday"));
}
