//! Draws the pictures of docs/dashboards.md. A real Prometheus scrapes a healthy store of
//! three members under a steady load, and a real operator that runs against a simulated API server.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, SystemTime};

use kvs_monitoring::prometheus::Prometheus;
use kvs_monitoring::rules::rule_file;
use kvs_monitoring::{dashboards, picture};
use tempfile::tempdir;

use crate::support::kubernetes::{Kubernetes, OperatorProcess};
use crate::support::{Server, certificate, program};

/// The time range of the pictures, in seconds.
const DRAWN_S: u32 = 60;
/// The time before that range in which the clients write their keys and the rates settle, in seconds.
const WARM_UP_S: u32 = 20;

/// A run of `kvs-client bench` over TLS, which ends when this value is dropped.
struct Clients(Child);

impl Clients {
    fn start(server: &Server, certificate: &Path, per_second: &str) -> Self {
        let mut bench = Command::new(program("kvs-client"));
        bench.env_clear().args(["--addr", &server.addr.to_string(), "--tls-server-name", "localhost", "--tls-ca"]);
        bench.arg(certificate).args(["bench", "--rate", per_second, "--reads", "80", "--keys", "2000"]);
        bench.args(["--value-bytes", "1000", "--duration", &(2 * DRAWN_S).to_string()]);
        Self(bench.stdin(Stdio::null()).stdout(Stdio::null()).spawn().unwrap())
    }
}

impl Drop for Clients {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// With `KVS_PICTURES=DIRECTORY`, the pictures are kept in that directory.
#[test]
#[ignore = "slow; make dashboards runs it"]
fn the_pictures_show_a_store_of_three_members() {
    let directory = tempdir().unwrap();
    let (cert, key) = certificate(directory.path(), "75 days");
    let tls = ["--tls-cert", cert.to_str().unwrap(), "--tls-key", key.to_str().unwrap()];
    let arguments = [&tls[..], &["--pool", "sharedQueue", "--threads", "2"]].concat();
    let group = Server::group("orders", None, &arguments);
    let kubernetes = Kubernetes::start();
    kubernetes.has_healthy_store();
    let operator = OperatorProcess::start("kvs-operator", &kubernetes, directory.path());
    let targets: Vec<_> = group.iter().map(Server::target).chain([operator.target()]).collect();
    // With the production rules, no alert can fire in so short a time, so the durations are divided by 10.
    let prometheus = Prometheus::start(directory.path(), &targets, &rule_file(10)).unwrap();

    // The rates differ, so that the members' lines do not cover each other.
    let clients: Vec<Clients> =
        group.iter().zip(["250", "150", "100"]).map(|(server, rate)| Clients::start(server, &cert, rate)).collect();
    std::thread::sleep(Duration::from_secs((WARM_UP_S + DRAWN_S).into()));

    // Drawing takes CPU time, so all pictures end before it begins.
    let end = SystemTime::now();
    drop(clients);

    let pictures = std::env::var_os("KVS_PICTURES").map_or_else(|| directory.path().to_owned(), PathBuf::from);
    let whole = dashboards::ALL.iter().map(|dashboard| (dashboard.name, *dashboard, usize::MAX));
    for (name, dashboard, rows) in whole.chain([("health", dashboards::ALL[0], 4)]) {
        let text = picture::draw_part(dashboard, &prometheus.api, DRAWN_S, end, rows).unwrap();
        assert!(text.contains("<path "), "{name} has no lines");
        fs::write(pictures.join(format!("{name}.svg")), text).unwrap();
    }
}
