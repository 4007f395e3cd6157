//! `Kubernetes` is a fake API server with only the features that the operator needs. `OperatorProcess` is a real
//! operator that connects to the fake.
//!
//! Invariants: the API server accepts Leases unless the test disables them. The test sets the stores, backups and
//! schedules, and watches report the changes to these objects. No other objects exist, and all other writes fail with
//! an internal error, unless the test has them acknowledged; they are never stored.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex, PoisonError};

use kvs_monitoring::prometheus::Target;
use serde_json::{Value, json};

use super::{free_address, get, program, time_of, until};

/// The namespace of stores and of the Lease.
const NAMESPACE: &str = "shop";

/// An API server.
pub struct Kubernetes {
    addr: SocketAddr,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    refuses_leases: bool,
    lease: Option<Value>,
    /// The resource version of the last change.
    version: u64,
    /// The objects, keyed by resource type (such as `kvsstores`) and then by name.
    objects: BTreeMap<String, BTreeMap<String, Value>>,
    /// The open watches, each with the resource type that it watches.
    watches: Vec<(String, TcpStream)>,
    refuses_watches: bool,
    acknowledges_writes: bool,
}

impl Kubernetes {
    /// Starts an API server. Initially, the server has no stores and accepts Leases.
    pub fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let addr = listener.local_addr().unwrap();
        let state = Arc::new(Mutex::new(State::default()));
        let shared = Arc::clone(&state);
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let state = Arc::clone(&shared);
                // Handle each connection in its own thread, so that an idle connection does not block the others.
                // Ignore errors from clients that disconnect early.
                std::thread::spawn(move || drop(respond(stream, &state)));
            }
        });
        Self { addr, state }
    }

    /// Sets whether Leases are accepted.
    pub fn gives_leases(&self, gives: bool) {
        lock(&self.state).refuses_leases = !gives;
    }

    /// Sets whether watches are accepted. `false` also closes all open watches.
    pub fn lets_watch(&self, lets: bool) {
        let mut state = lock(&self.state);
        state.refuses_watches = !lets;
        if !lets {
            state.watches.clear();
        }
    }

    /// Adds the ready store `orders` with three members and a recent backup, and acknowledges all writes.
    pub fn has_healthy_store(&self) {
        lock(&self.state).acknowledges_writes = true;
        let conditions = ["Available", "Ready"].map(|kind| condition(kind, "True", "AsAsked"));
        let store = object("KvsStore", "orders", &json!({ "replicas": 3 }), &json!({ "conditions": conditions }));
        self.has("kvsstores", [store].into_iter());
        self.has("kvsbackups", [complete_backup("nightly", &time_of("3 hours ago"))].into_iter());
    }

    /// Replaces all stores with stores of the given names.
    pub fn has_stores(&self, names: &[&str]) {
        self.has("kvsstores", names.iter().map(|name| object("KvsStore", name, &json!({}), &json!({}))));
    }

    /// Replaces all stores with one store that serves requests although its spec is invalid.
    pub fn has_degraded_store(&self, name: &str) {
        let conditions = [condition("Available", "True", "Serving"), condition("Ready", "False", "SpecRefused")];
        let status = json!({ "conditions": conditions });
        self.has("kvsstores", [object("KvsStore", name, &json!({}), &status)].into_iter());
    }

    /// Replaces all stores with one standby that has lost access to its bucket.
    pub fn has_late_standby(&self, name: &str) {
        let conditions = [condition("Following", "False", "StandbyFailing")];
        let status = json!({ "conditions": conditions, "followedUntil": time_of("10 minutes ago") });
        self.has("kvsstores", [object("KvsStore", name, &json!({}), &status)].into_iter());
    }

    /// Replaces all backups with failed backups of the given names.
    pub fn has_failed_backups(&self, names: &[&str]) {
        let condition = json!({
            "type": "Failed", "status": "True", "reason": "BackupFailed", "message": "set by the test",
            "lastTransitionTime": "2026-01-01T00:05:00Z",
        });
        let status = json!({ "conditions": [condition], "completedAt": "2026-01-01T00:05:00Z" });
        self.has("kvsbackups", names.iter().map(|name| object("KvsBackup", name, &backup(), &status)));
    }

    /// Replaces all backups with completed backups of one schedule: one backup per store ID, oldest first.
    pub fn has_backups_of_stores(&self, store_ids: &[&str]) {
        let backups = (1..).zip(store_ids).map(|(day, store_id)| {
            let time = format!("2026-01-0{day}T00:05:00Z");
            let condition = json!({
                "type": "Complete", "status": "True", "reason": "Complete", "message": "set by the test",
                "lastTransitionTime": time,
            });
            let status = json!({ "conditions": [condition], "completedAt": time, "storeId": store_id });
            let mut backup = object("KvsBackup", &format!("nightly-{day}"), &backup(), &status);
            backup["metadata"]["labels"] = json!({ "kvs.aryavarth.io/backup-schedule": "nightly" });
            backup["metadata"]["annotations"] = json!({ "kvs.aryavarth.io/scheduled-at": time });
            backup
        });
        self.has("kvsbackups", backups);
    }

    /// Replaces all schedules with schedules of the given names. The new schedules have never created a backup.
    pub fn has_schedules(&self, names: &[&str]) {
        let mut spec = backup();
        spec["schedule"] = "0 2 * * *".into();
        let schedules = names.iter().map(|name| object("KvsBackupSchedule", name, &spec, &json!({})));
        self.has("kvsbackupschedules", schedules);
    }

    fn has(&self, kind: &str, objects: impl Iterator<Item = Value>) {
        let mut state = lock(&self.state);
        let name = |object: &Value| object["metadata"]["name"].as_str().unwrap().to_owned();
        let wanted: BTreeMap<String, Value> = objects.map(|object| (name(&object), object)).collect();
        let before = state.objects.remove(kind).unwrap_or_default();
        let gone = before.iter().filter(|(name, _)| !wanted.contains_key(*name)).map(|(_, object)| ("DELETED", object));
        let new = wanted.iter().filter(|(name, _)| !before.contains_key(*name)).map(|(_, object)| ("ADDED", object));
        for (change, object) in gone.chain(new) {
            state.version += 1;
            let event = event(change, object, state.version);
            state.watches.retain_mut(|(of, watch)| of != kind || watch.write_all(event.as_bytes()).is_ok());
        }
        state.objects.insert(kind.to_owned(), wanted);
    }
}

fn lock(state: &Mutex<State>) -> std::sync::MutexGuard<'_, State> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

/// An object that was created long ago.
fn object(kind: &str, name: &str, spec: &Value, status: &Value) -> Value {
    json!({
        "apiVersion": "kvs.aryavarth.io/v1alpha1",
        "kind": kind,
        "metadata": {
            "name": name, "namespace": NAMESPACE, "uid": format!("uid-{name}"), "generation": 1,
            "creationTimestamp": "2026-01-01T00:00:00Z",
        },
        "spec": spec,
        "status": status,
    })
}

fn condition(kind: &str, status: &str, reason: &str) -> Value {
    json!({
        "type": kind, "status": status, "reason": reason, "message": "set by the test",
        "lastTransitionTime": "2026-01-01T00:05:00Z",
    })
}

/// A backup of the store `orders` that completed at the time `ended`.
pub fn complete_backup(name: &str, ended: &str) -> Value {
    let status = json!({ "conditions": [condition("Complete", "True", "Complete")], "completedAt": ended });
    object("KvsBackup", name, &backup(), &status)
}

/// The spec fields that backups and schedules share: the store and the target volume.
fn backup() -> Value {
    json!({ "storeRef": { "name": "orders" }, "target": { "persistentVolumeClaim": { "claimName": "backups" } } })
}

/// A copy of `object` with its resource version set to `version`.
fn at(object: &Value, version: u64) -> Value {
    let mut object = object.clone();
    object["metadata"]["resourceVersion"] = version.to_string().into();
    object
}

/// An event of a watch, as one line.
fn event(change: &str, object: &Value, version: u64) -> String {
    format!("{}\n", json!({ "type": change, "object": at(object, version) }))
}

/// Responds to one request. The connection is then closed, or kept open as a watch.
fn respond(mut stream: TcpStream, state: &Mutex<State>) -> std::io::Result<()> {
    let mut reader = BufReader::new(stream.try_clone()?);
    let mut line = String::new();
    reader.read_line(&mut line)?;
    let mut words = line.split(' ');
    let (method, target) = (words.next().unwrap_or_default().to_owned(), words.next().unwrap_or_default().to_owned());
    let mut body_bytes = 0;
    loop {
        let mut header = String::new();
        reader.read_line(&mut header)?;
        let Some((name, value)) = header.split_once(':') else { break };
        if name.eq_ignore_ascii_case("content-length") {
            body_bytes = value.trim().parse().unwrap_or(0);
        }
    }
    let mut body = vec![0; body_bytes];
    reader.read_exact(&mut body)?;
    let (path, query) = target.split_once('?').unwrap_or((target.as_str(), ""));
    let mut state = lock(state);
    let is_watch = method == "GET" && query.contains("watch=true");
    if is_watch && !state.refuses_watches {
        // Without a Content-Length, the body continues until the connection closes.
        stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nConnection: close\r\n\r\n")?;
        let kind = kind_of(path).to_owned();
        // Report every object as added, so that the client does not miss an object that was created between its list
        // request and this watch. The client therefore receives the listed objects twice.
        for object in state.objects.get(&kind).iter().flat_map(|objects| objects.values()) {
            stream.write_all(event("ADDED", object, state.version).as_bytes())?;
        }
        state.watches.push((kind, stream));
        return Ok(());
    }
    let (code, body) = if is_watch {
        refusal(500, "InternalError")
    } else if path.contains("/leases") {
        state.lease(&method, &serde_json::from_slice(&body).unwrap_or_default())
    } else {
        state.other(&method, path, &serde_json::from_slice(&body).unwrap_or_default())
    };
    drop(state);
    let text = body.to_string();
    let bytes = text.len();
    write!(
        stream,
        "HTTP/1.1 {code} Response\r\nContent-Type: application/json\r\nContent-Length: {bytes}\r\nConnection: close\r\n\r\n{text}"
    )
}

/// The last segment of a path. In a list or watch request, this is the resource type, such as `kvsstores`.
fn kind_of(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or_default()
}

fn refusal(code: u16, reason: &str) -> (u16, Value) {
    let status = json!({
        "kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure", "reason": reason, "code": code,
        "message": "refused by the test's API server",
    });
    (code, status)
}

impl State {
    /// The response to a read or a write of the single Lease.
    fn lease(&mut self, method: &str, wanted: &Value) -> (u16, Value) {
        if self.refuses_leases {
            return refusal(500, "InternalError");
        }
        if method == "GET" {
            return self.lease.clone().map_or_else(|| refusal(404, "NotFound"), |lease| (200, lease));
        }
        let version = |lease: &Value| lease["metadata"]["resourceVersion"].clone();
        if self.lease.as_ref().is_some_and(|lease| version(lease) != version(wanted)) {
            return refusal(409, "Conflict");
        }
        self.version += 1;
        let mut lease = wanted.clone();
        lease["metadata"]["resourceVersion"] = self.version.to_string().into();
        self.lease = Some(lease.clone());
        (200, lease)
    }

    /// The response to a request that is neither a watch nor about the Lease.
    fn other(&self, method: &str, path: &str, written: &Value) -> (u16, Value) {
        let kind = kind_of(path);
        let mut parts = path.split('/').skip_while(|part| *part != NAMESPACE).skip(1);
        let named = parts.next().zip(parts.next());
        let stored = named.and_then(|(kind, name)| self.objects.get(kind)?.get(name));
        // Without an object's name, a path that ends with "s" names a resource type, so the request is a list. A path
        // that ends with an API version asks for an API group that this cluster lacks, and gets a 404.
        match (method, kind) {
            ("GET", kind) if named.is_none() && kind.ends_with('s') => {
                let objects = self.objects.get(kind).into_iter().flat_map(|objects| objects.values());
                let items: Vec<Value> = objects.map(|object| at(object, self.version)).collect();
                let metadata = json!({ "resourceVersion": self.version.to_string() });
                (200, json!({ "kind": "List", "apiVersion": "v1", "metadata": metadata, "items": items }))
            }
            ("GET", _) => stored.map_or_else(|| refusal(404, "NotFound"), |object| (200, at(object, self.version))),
            _ if self.acknowledges_writes => (200, at(stored.unwrap_or(written), self.version)),
            _ => refusal(500, "InternalError"),
        }
    }
}

/// A restartable operator process.
pub struct OperatorProcess {
    name: &'static str,
    addr: SocketAddr,
    kubeconfig: PathBuf,
    log: PathBuf,
    child: Option<Child>,
}

impl OperatorProcess {
    /// Starts the operator against `kubernetes` and waits until the operator responds. Its files go into `directory`.
    pub fn start(name: &'static str, kubernetes: &Kubernetes, directory: &Path) -> Self {
        let kubeconfig = directory.join(format!("{name}.kubeconfig"));
        let config = json!({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "clusters": [{ "name": "test", "cluster": { "server": format!("http://{}", kubernetes.addr) } }],
            "users": [{ "name": "test", "user": {} }],
            "contexts": [{ "name": "test", "context": { "cluster": "test", "user": "test", "namespace": NAMESPACE } }],
        });
        fs::write(&kubeconfig, config.to_string()).unwrap();
        let log = directory.join(format!("{name}.log"));
        let mut operator = Self { name, addr: free_address(), kubeconfig, log, child: None };
        operator.run();
        operator
    }

    /// Starts the process and waits until its watches are synchronized.
    pub fn run(&mut self) {
        let log = File::options().create(true).append(true).open(&self.log).unwrap();
        let mut command = Command::new(program("kvs-operator"));
        command
            .args(["run", "--admin-addr", &self.addr.to_string(), "--watch-namespace", NAMESPACE])
            .env_clear()
            .env("KUBECONFIG", &self.kubeconfig)
            .env("KVS_LEASE_NAMESPACE", NAMESPACE)
            // With a stable identity, a restarted process need not wait for its own Lease to expire.
            .envs([("POD_NAME", self.name), ("POD_UID", "0")])
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log);
        self.child = Some(command.spawn().unwrap());
        until(&format!("the operator {} is ready", self.name), || {
            let ended = self.child.as_mut().unwrap().try_wait().unwrap();
            assert!(ended.is_none(), "the operator exited: {}", self.log());
            get(self.addr, "/readyz").filter(|text| text == "ok\n")
        });
    }

    /// Waits until the process has exited.
    pub fn wait(&mut self) {
        let mut child = self.child.take().unwrap();
        until(&format!("the operator {} exits", self.name), || child.try_wait().unwrap());
    }

    pub fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }

    pub fn log(&self) -> String {
        fs::read_to_string(&self.log).unwrap_or_default()
    }

    pub fn target(&self) -> Target {
        Target { job: "kvs-operator", pod: self.name.to_owned(), addr: self.addr }
    }
}

impl Drop for OperatorProcess {
    fn drop(&mut self) {
        self.kill();
    }
}
