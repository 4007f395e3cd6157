//! Tests `--store NAMESPACE/NAME`: connections to a pod through the Kubernetes API, also while the pod is replaced. The
//! API server is a small fake; the server behind the forwarded port is real.
#![expect(clippy::unwrap_used, reason = "a panic fails the test and names the line")]

use crate::support;

use std::ffi::OsStr;
use std::io::{self, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::thread;

use support::cluster::{Cluster, STORE, pod, store};
use support::{Outcome, Server, client, run, until};

/// A fake cluster that has a KvsStore with one ready pod.
struct Setup {
    cluster: Cluster,
    server: Option<Server>,
    directory: tempfile::TempDir,
}

impl Setup {
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let server = Server::start(&directory.path().join("data"));
        let cluster = Cluster::start(Some(server.addr));
        cluster.write_kubeconfig(&directory.path().join("kubeconfig"));
        Self { cluster, server: Some(server), directory }
    }

    fn client<A: AsRef<OsStr>>(&self, arguments: impl IntoIterator<Item = A>) -> Command {
        let mut command = client(arguments);
        command.args(["--store", STORE, "--kubeconfig"]).arg(self.directory.path().join("kubeconfig"));
        command
    }

    fn run<A: AsRef<OsStr>>(&self, arguments: impl IntoIterator<Item = A>) -> Outcome {
        run(&mut self.client(arguments))
    }

    /// Simulates a pod crash: stops the server, breaks its connections and marks the pod as not ready.
    fn kill_pod(&mut self) {
        self.server.take().unwrap().kill();
        let mut state = self.cluster.state();
        (state.pods, state.server) = (vec![pod(false)], None);
        state.store = Some(store("False", "MembersNotReady", "0 of 1 members are ready"));
    }

    /// Simulates a new pod that uses the same volume.
    fn revive_pod(&mut self) {
        let server = Server::start(&self.directory.path().join("data"));
        let mut state = self.cluster.state();
        (state.pods, state.server) = (vec![pod(true)], Some(server.addr));
        self.server = Some(server);
    }
}

#[test]
fn collections_reach_the_pod() {
    let setup = Setup::new();
    let (file, line) =
        (setup.directory.path().join("all.jsonl"), "{\"key\":\"l\",\"type\":\"list\",\"elements\":[\"a\"]}\n");
    std::fs::write(&file, line).unwrap();
    assert_eq!(setup.run(["import", file.to_str().unwrap()]).code, Some(0));
    assert_eq!(support::unmarked(setup.run(["export"]).text()), line);
}

#[test]
fn set_get_rm_and_check_reach_the_pod() {
    let setup = Setup::new();
    setup.run(["set", "key", "value"]).assert_prints("");
    setup.run(["get", "key"]).assert_prints("value\n");
    setup.run(["rm", "key"]).assert_prints("");
    assert_eq!(setup.run(["rm", "key"]).assert_fails(1), "Key not found");
    setup.run(["get", "key"]).assert_prints("Key not found\n");
    let check = setup.run(["check"]);
    assert!(check.text().starts_with("ok: store shop/orders (pod orders-0) "), "{check:?}");
    assert_eq!(setup.cluster.state().forwards, 6, "each command forwarded one port once");
}

#[test]
fn store_and_kubeconfig_come_from_the_environment() {
    let setup = Setup::new();
    let kubeconfig = setup.directory.path().join("kubeconfig");
    setup.run(["set", "key", "value"]).assert_prints("");
    run(client(["get", "key"]).env("KVS_STORE", STORE).env("KUBECONFIG", &kubeconfig)).assert_prints("value\n");
    let outcome =
        run(client(["get", "key", "--context", "no-such"]).env("KVS_STORE", STORE).env("KUBECONFIG", &kubeconfig));
    assert!(outcome.assert_fails(8).contains("--context"), "{}", outcome.errors);
}

/// On a machine behind a proxy, `HTTPS_PROXY` is set for all programs. The client must bypass the proxy for a local
/// cluster, which the proxy can't reach.
#[test]
fn https_proxy_is_ignored_for_a_local_cluster() {
    let setup = Setup::new();
    let proxy = format!("http://user:canary@{}", support::fake::unused_address());
    run(setup.client(["get", "key"]).env("HTTPS_PROXY", proxy)).assert_prints("Key not found\n");
}

#[test]
fn the_proxy_in_the_kubeconfig_is_used() {
    let setup = Setup::new();
    let proxy = TcpListener::bind("127.0.0.1:0").unwrap();
    let kubeconfig = setup.directory.path().join("kubeconfig");
    let text = std::fs::read_to_string(&kubeconfig).unwrap();
    let with_proxy = format!(r#""proxy-url":"http://{}","server":"#, proxy.local_addr().unwrap());
    std::fs::write(&kubeconfig, text.replace(r#""server":"#, &with_proxy)).unwrap();
    let (connected, requests) = mpsc::channel();
    thread::spawn(move || {
        for client in proxy.incoming() {
            let (mut client, mut head) = (client.unwrap(), Vec::new());
            while !head.ends_with(b"\r\n\r\n") {
                let mut byte = [0];
                client.read_exact(&mut byte).unwrap();
                head.extend(byte);
            }
            let head = String::from_utf8(head).unwrap();
            let place = head.strip_prefix("CONNECT ").and_then(|rest| rest.split(' ').next()).unwrap();
            assert!(text.contains(&format!("\"http://{place}\"")), "the request is not for the cluster: {head}");
            let mut cluster = TcpStream::connect(place).unwrap();
            client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").unwrap();
            connected.send(()).unwrap();
            let (mut responses, mut to_client) = (cluster.try_clone().unwrap(), client.try_clone().unwrap());
            thread::spawn(move || io::copy(&mut responses, &mut to_client));
            thread::spawn(move || io::copy(&mut client, &mut cluster));
        }
    });
    setup.run(["set", "key", "value"]).assert_prints("");
    setup.run(["get", "key"]).assert_prints("value\n");
    assert!(requests.try_iter().count() >= 2, "each command goes through the proxy");
}

#[test]
fn a_large_value_passes_through_the_port() {
    let setup = Setup::new();
    let value = "x".repeat(120_000);
    setup.run(["set", "key", &value]).assert_prints("");
    setup.run(["get", "key"]).assert_prints(&format!("{value}\n"));
}

#[test]
fn a_command_waits_for_a_starting_pod() {
    let mut setup = Setup::new();
    setup.run(["set", "key", "value"]).assert_prints("");
    setup.kill_pod();
    let mut child = setup.client(["get", "key"]).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    thread::sleep(std::time::Duration::from_millis(300));
    assert!(child.try_wait().unwrap().is_none(), "it waits");
    setup.revive_pod();
    let output = child.wait_with_output().unwrap();
    assert_eq!((output.status.code(), output.stdout), (Some(0), b"value\n".to_vec()));
    assert_eq!(String::from_utf8(output.stderr).unwrap(), "", "without a terminal it waits silently");
}

#[test]
fn a_backup_waits_for_a_starting_pod() {
    let mut setup = Setup::new();
    let directory = setup.directory.path().join("monday");
    setup.kill_pod();
    let mut command = setup.client(["backup".as_ref(), directory.as_os_str()]);
    let mut child = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    thread::sleep(std::time::Duration::from_millis(300));
    assert!(child.try_wait().unwrap().is_none(), "it waits");
    setup.revive_pod();
    assert!(child.wait().unwrap().success() && directory.is_dir());
}

#[test]
fn an_import_survives_the_death_of_the_pod() {
    const KEYS: usize = 4_000;
    let line = |number: usize| format!("{{\"key\":\"{number}\",\"value\":\"value {number}\"}}\n");
    let mut setup = Setup::new();
    let mut child = setup.client(["import", "-"]).stdin(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut input = child.stdin.take().unwrap();
    input.write_all((0..KEYS / 2).map(line).collect::<String>().as_bytes()).unwrap();
    let last = (KEYS / 2 - 1).to_string();
    until("the first half is stored", || (setup.run(["get", &last]).text() != "Key not found\n").then_some(()));
    setup.kill_pod();
    setup.cluster.cut();
    input.write_all((KEYS / 2..KEYS).map(line).collect::<String>().as_bytes()).unwrap();
    drop(input);
    setup.revive_pod();
    let output = child.wait_with_output().unwrap();
    let errors = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(0), "{errors}");
    assert!(errors.lines().last().unwrap().starts_with(&format!("imported {KEYS} keys")), "{errors}");
    for number in [0, KEYS / 2 - 1, KEYS / 2, KEYS - 1] {
        setup.run(["get", &number.to_string()]).assert_prints(&format!("value {number}\n"));
    }
}

#[test]
fn a_get_is_sent_again_and_a_change_is_not() {
    let setup = Setup::new();
    setup.cluster.state().break_forwards = 2;
    setup.run(["set", "key", "value"]).assert_prints("");
    assert_eq!(setup.cluster.state().forwards, 3);
    setup.cluster.state().break_forwards = 1;
    setup.run(["get", "key"]).assert_prints("value\n");
    for (line, verb) in [("rm key", "\"rm\""), ("set key other", "\"set\"")] {
        setup.cluster.state().break_forwards = 1;
        setup.cluster.state().break_at = verb;
        setup.run(line.split(' ')).assert_fails_naming(3, &["pod orders-0", "`get`"]);
    }
    setup.run(["get", "key"]).assert_prints("value\n");
}

/// For a short time after a pod dies, the API server still reports the pod as ready and forwards its port.
#[test]
fn a_removal_waits_for_the_next_pod() {
    let setup = Setup::new();
    setup.run(["set", "key", "value"]).assert_prints("");
    let server = setup.cluster.state().server.take();
    let mut command = setup.client(["rm", "key"]);
    let child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    until("the port of the dead pod is forwarded", || (setup.cluster.state().forwards > 1).then_some(()));
    setup.cluster.state().server = server;
    let output = child.wait_with_output().unwrap();
    assert_eq!((output.status.code(), String::from_utf8(output.stderr).unwrap().as_str()), (Some(0), ""));
    setup.run(["get", "key"]).assert_prints("Key not found\n");
}

#[test]
fn a_refused_forwarded_port_is_reported_with_the_pod() {
    let setup = Setup::new();
    setup.cluster.state().server = None;
    let outcome = setup.run(["get", "key", "--timeout", "4"]);
    let line = outcome.assert_fails(3);
    assert!(line.contains("store shop/orders (pod orders-0)") && line.contains("connection refused"), "{line}");
}

#[test]
fn the_error_for_an_unready_store_has_the_reason() {
    let setup = Setup::new();
    setup.cluster.state().store = Some(store("False", "VolumePending", "the claim data-orders-0 has no volume"));
    setup.cluster.state().pods = vec![pod(false)];
    let outcome = setup.run(["get", "key", "--timeout", "10"]);
    let line = outcome.assert_fails(8);
    let parts = [
        "shop/orders",
        "VolumePending: the claim data-orders-0 has no volume",
        "kubectl --namespace shop describe kvsstore orders",
    ];
    assert!(parts.iter().all(|part| line.contains(part)), "{line}");
}

#[test]
fn the_last_reason_is_reported_if_the_api_server_stops_responding() {
    let setup = Setup::new();
    setup.cluster.state().store = Some(store("False", "LogCorrupted", "damaged at byte 7"));
    setup.cluster.state().pods = vec![pod(false)];
    // The API server returns the store and its pods once. It does not respond when the client retries.
    setup.cluster.state().responses_left = Some(2);
    let outcome = setup.run(["get", "key", "--timeout", "10"]);
    let line = outcome.assert_fails(8);
    assert!(line.contains("LogCorrupted: damaged at byte 7"), "{line}");
}

#[test]
fn permanent_errors_are_not_retried() {
    let setup = Setup::new();
    setup.cluster.state().store = None;
    setup.run(["get", "key"]).assert_fails_naming(8, &["KvsStore orders", "namespace shop"]);
    setup.cluster.state().installed = false;
    setup.run(["get", "key"]).assert_fails_naming(8, &["kvsstores", "chart kvs-operator"]);
    setup.cluster.state().forbidden = Some("kvsstores");
    assert!(setup.run(["get", "key"]).assert_fails(8).contains("`get` on kvsstores"));
}

#[test]
fn errors_name_the_missing_permission() {
    for (path, permission) in [
        ("kvsstores", "`get` on kvsstores.kvs.aryavarth.io"),
        ("/pods?", "`list` on pods"),
        ("portforward", "`get` and `create` on pods/portforward"),
    ] {
        let setup = Setup::new();
        setup.cluster.state().forbidden = Some(path);
        let outcome = setup.run(["get", "key"]);
        let line = outcome.assert_fails(8);
        assert!(line.contains(&format!("{permission} in namespace shop")), "{line}");
    }
}

#[test]
fn a_missing_kubeconfig_or_cluster_gives_one_error_line() {
    let outcome = run(&mut client(["get", "key", "--store", STORE, "--kubeconfig", "/nonexistent/config"]));
    let line = outcome.assert_fails(8);
    assert!(line.contains("/nonexistent/config") && line.contains("--kubeconfig"), "{line}");

    let outcome = run(&mut client(["get", "key", "--store", STORE]));
    outcome.assert_fails_naming(8, &["--kubeconfig", "KUBECONFIG"]);

    let directory = tempfile::tempdir().unwrap();
    let kubeconfig = directory.path().join("kubeconfig");
    Cluster::start(None).write_kubeconfig(&kubeconfig);
    let text = std::fs::read_to_string(&kubeconfig).unwrap();
    let unused = support::fake::unused_address();
    let start = text.find("http://").unwrap();
    let end = start + text[start..].find('"').unwrap();
    std::fs::write(&kubeconfig, format!("{}http://{unused}{}", &text[..start], &text[end..])).unwrap();
    let outcome = run(client(["get", "key", "--store", STORE, "--kubeconfig"]).arg(&kubeconfig));
    let line = outcome.assert_fails(8);
    assert!(line.contains("`get` on kvsstores") && line.contains("Connection refused"), "{line}");
}

#[test]
fn an_export_survives_the_death_of_the_pod() {
    const KEYS: usize = 8_000;
    let mut setup = Setup::new();
    let file = setup.directory.path().join("keys.jsonl");
    let line = |number: usize| format!("{{\"key\":\"{number}\",\"value\":\"{}\"}}\n", "x".repeat(1_000));
    std::fs::write(&file, (0..KEYS).map(line).collect::<String>()).unwrap();
    assert_eq!(setup.server.as_ref().unwrap().run(["import".as_ref(), file.as_os_str()]).code, Some(0));
    let all = setup.directory.path().join("all.jsonl");
    let partial = setup.directory.path().join("all.jsonl.partial");
    // Until the pod dies, each request for the second page breaks its connection, so the export can't finish early.
    setup.cluster.state().break_at = "\"cursor\"";
    setup.cluster.state().break_forwards = u32::MAX;
    let mut child = setup.client(["export".as_ref(), all.as_os_str()]).stderr(Stdio::piped()).spawn().unwrap();
    until("the export is in progress", || std::fs::metadata(&partial).ok().filter(|found| found.len() > 0).map(|_| ()));
    setup.kill_pod();
    setup.cluster.cut();
    assert!(!all.exists(), "the export was not complete when its pod died");
    setup.cluster.state().break_forwards = 0;
    setup.revive_pod();
    let status = until("the export ends", || child.try_wait().unwrap());
    let output = child.wait_with_output().unwrap();
    let errors = String::from_utf8(output.stderr).unwrap();
    assert_eq!(status.code(), Some(0), "{errors}");
    let [exported, imported] = [all, file].map(|file| std::fs::read_to_string(file).unwrap());
    let sorted = |text: &str| {
        let mut lines: Vec<String> = text.lines().map(str::to_owned).collect();
        lines.sort_unstable();
        lines
    };
    assert!(sorted(&support::unmarked(&exported)) == sorted(&imported), "every key is there once");
}
