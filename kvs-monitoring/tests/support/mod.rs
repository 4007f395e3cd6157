//! Shared test helpers: `kvs-server` child processes with simulated disk faults, a stand-in for the operator, and
//! background load. The helpers listen on loopback ports, write to temporary directories and compile disk.c with `cc`.
//! Dropping a `Server` kills its process.
#![allow(
    dead_code,
    clippy::unwrap_used,
    unreachable_pub,
    reason = "each test file uses only a part; a panic fails the test"
)]

pub mod kubernetes;

use std::any::Any;
use std::fs::{self, File};
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use kvs_load::{Group, Load, Wire};
use kvs_monitoring::prometheus::{Target, tool};
use kvs_operator::telemetry::metrics::Metrics;
use kvs_testing::{Running, ServerProcess, Timers, clean_command, free_address};
pub use kvs_testing::{program, say};
use rustix::process::{Pid, Signal};
use tempfile::TempDir;

/// How long a test waits for an expected event. Includes a large margin for a busy machine.
pub const WAIT_LIMIT: Duration = Duration::from_secs(120);

/// How many lines of each server's log a failed test prints.
const LOG_LINES: usize = 10;

/// Polls until `check` returns a value. Fails the test after [`WAIT_LIMIT`].
#[track_caller]
pub fn until<T>(what: &str, check: impl FnMut() -> Option<T>) -> T {
    kvs_testing::until_within(WAIT_LIMIT, Duration::from_millis(50), what, check)
}

/// Runs promtool in `directory`. Fails the test with promtool's output if promtool fails.
pub fn promtool(directory: &Path, arguments: &[&str]) {
    let output = Command::new(tool("promtool").unwrap()).current_dir(directory).args(arguments).output().unwrap();
    let said = format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success(), "promtool {arguments:?}: {said}");
}

/// Compiles disk.c into a shared library that simulates disk faults.
pub fn disk_library(directory: &Path) -> PathBuf {
    let library = directory.join("disk.so");
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/support/disk.c");
    let built =
        Command::new("cc").args(["-shared", "-fPIC", "-O1", "-o"]).arg(&library).args([source, "-ldl"]).output();
    let built = built.expect("cc is installed; if not, run: apt-get install gcc libc6-dev");
    assert!(built.status.success(), "{}", String::from_utf8_lossy(&built.stderr));
    library
}

/// Creates a certificate and its key. The certificate expires at midnight on the day `until`, given in `date -d`
/// syntax.
pub fn certificate(directory: &Path, until: &str) -> (PathBuf, PathBuf) {
    let output = Command::new("date").args(["-u", "-d", until, "+%Y %m %d"]).output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    let numbers: Vec<i32> = text.split_whitespace().map(|word| word.parse().unwrap()).collect();
    let mut params = rcgen::CertificateParams::new(vec!["localhost".to_owned()]).unwrap();
    params.not_after =
        rcgen::date_time_ymd(numbers[0], u8::try_from(numbers[1]).unwrap(), u8::try_from(numbers[2]).unwrap());
    let key = rcgen::KeyPair::generate().unwrap();
    let certificate = params.self_signed(&key).unwrap();
    let name = until.replace(' ', "-");
    let (cert, key_file) = (directory.join(format!("{name}.pem")), directory.join(format!("{name}-key.pem")));
    fs::write(&cert, certificate.pem()).unwrap();
    fs::write(&key_file, key.serialize_pem()).unwrap();
    (cert, key_file)
}

/// A time in `date -d` syntax, such as `1 hour ago`, in the format of Kubernetes.
pub fn time_of(when: &str) -> String {
    let output = Command::new("date").args(["-u", "-d", when, "+%FT%TZ"]).output().unwrap();
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

/// A server process that can be restarted.
pub struct Server {
    /// The server's name in its Prometheus labels.
    pub name: &'static str,
    pub addr: SocketAddr,
    pub admin_addr: SocketAddr,
    /// The other members of the server's store, after `add_peers`.
    pub peers: Vec<Self>,
    program: PathBuf,
    arguments: Vec<String>,
    library: Option<PathBuf>,
    directory: PathBuf,
    data: PathBuf,
    child: Option<ServerProcess>,
    /// The logs of the processes that have ended.
    earlier_log: String,
    /// The guard of a server that runs inside the test process. `None` if the server is a child process.
    inside: Option<Box<dyn Any + Send>>,
    _scratch: TempDir,
}

impl Server {
    /// Prepares a server; `run` starts its process. Without `data_dir`, the server gets a temporary data directory.
    /// `{directory}` in `arguments` expands to the server's temporary directory.
    pub fn start(name: &'static str, data_dir: Option<&Path>, library: Option<&Path>, arguments: &[&str]) -> Self {
        let scratch = TempDir::new().unwrap();
        let directory = scratch.path().to_owned();
        // A restarted server must use the same addresses, because clients and Prometheus keep them.
        let [addr, admin_addr] = [(); 2].map(|()| free_address());
        let data_dir = data_dir.map_or_else(|| directory.join("data"), Path::to_owned);
        let mut all = vec!["--addr".to_owned(), addr.to_string(), "--admin-addr".to_owned(), admin_addr.to_string()];
        all.extend(["--data-dir".to_owned(), data_dir.display().to_string()]);
        all.extend(arguments.iter().map(|argument| argument.replace("{directory}", &directory.display().to_string())));
        let mut server = Self {
            name,
            addr,
            admin_addr,
            peers: Vec::new(),
            program: program("kvs-server"),
            arguments: all,
            library: library.map(Path::to_owned),
            directory,
            data: data_dir,
            child: None,
            earlier_log: String::new(),
            inside: None,
            _scratch: scratch,
        };
        server.fault("");
        server
    }

    /// Makes this server the first of three members of a store, before its first start. The first member creates the
    /// group, and is its first leader.
    pub fn add_peers(&mut self) {
        // Members fsync each write.
        if let Some(place) = self.arguments.iter().position(|argument| argument == "--sync") {
            self.arguments.drain(place..place + 2);
        }
        // The alerts depend on the timers. These tests mostly wait for Prometheus, so they take no permit.
        let group = kvs_testing::Group::at([(); 3].map(|()| free_address())).with_timers(Timers::Production);
        self.join(&group, 0);
        for number in [1, 2] {
            let name = format!("{}-{number}", self.name).leak();
            let mut peer = Self::start(name, None, self.library.as_deref(), &[]);
            peer.join(&group, number);
            self.peers.push(peer);
        }
    }

    /// Makes this server a member of a group, before its first start.
    pub fn join(&mut self, group: &kvs_testing::Group, number: usize) {
        self.arguments.extend(group.flags(number));
    }

    /// Starts the members of a replicated store, and waits until they serve requests.
    pub fn group(name: &'static str, library: Option<&Path>, arguments: &[&str]) -> [Self; 3] {
        let mut first = Self::start(name, None, library, arguments);
        first.add_peers();
        for peer in &mut first.peers {
            peer.arguments.extend(arguments.iter().map(ToString::to_string));
        }
        first.run();
        let (second, third) = (first.peers.remove(0), first.peers.remove(0));
        [first, second, third]
    }

    /// A server that already runs inside the test's process and stops when `inside` is dropped.
    pub fn of_thread(
        name: &'static str,
        addr: SocketAddr,
        admin_addr: SocketAddr,
        inside: Box<dyn Any + Send>,
    ) -> Self {
        let mut server = Self::start(name, None, None, &[]);
        (server.addr, server.admin_addr, server.inside) = (addr, admin_addr, Some(inside));
        server
    }

    /// Makes later starts use a copy of the binary with a patched version string. The new string has the same length,
    /// so that no offsets change.
    pub fn becomes_another_version(&mut self) {
        let own = env!("CARGO_PKG_VERSION");
        let (rest, last) = own.split_at(own.len() - 1);
        let other = format!("{rest}{}", if last == "9" { "8" } else { "9" });
        let program = self.directory.join("kvs-server");
        let change = format!("s/{}/{other}/g", own.replace('.', "\\."));
        let mut sed = Command::new("sed");
        sed.env("LC_ALL", "C").arg(change).arg(&self.program).stdout(File::create(&program).unwrap());
        assert!(sed.status().unwrap().success(), "sed did not change {}", self.program.display());
        fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).unwrap();
        self.program = program;
    }

    /// Makes later starts use the original program again.
    pub fn becomes_this_version(&mut self) {
        self.program = program("kvs-server");
    }

    /// Starts the process and those of new peers, and waits until they serve requests.
    pub fn run(&mut self) {
        if self.inside.is_some() {
            return;
        }
        self.peers.iter_mut().filter(|peer| peer.child.is_none()).for_each(Self::spawn);
        self.spawn();
        self.wait_until_ready();
        self.peers.iter_mut().for_each(Self::wait_until_ready);
    }

    fn spawn(&mut self) {
        let mut command = clean_command(&self.program);
        if let Some(library) = &self.library {
            command.env("LD_PRELOAD", library).env("DISK_FAULT", self.directory.join("fault"));
        }
        self.child = Some(ServerProcess::launch(command.args(&self.arguments)));
    }

    fn wait_until_ready(&mut self) {
        until(&format!("{} serves", self.name), || {
            let ended = self.child.as_mut().unwrap().has_ended().unwrap();
            assert!(!ended, "{} ended: {}", self.name, self.log());
            get(self.admin_addr, "/readyz").filter(|text| text.contains("ready\n"))
        });
    }

    pub fn log(&self) -> String {
        self.earlier_log.clone() + &self.child.as_ref().map(ServerProcess::log).unwrap_or_default()
    }

    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// The data directory.
    pub fn data(&self) -> &Path {
        &self.data
    }

    /// Reads `/metrics` and returns the value on the first line that starts with `series`, or 0 if no line does.
    pub fn metric(&self, series: &str) -> f64 {
        let text = get(self.admin_addr, "/metrics").unwrap_or_default();
        let line = text.lines().find_map(|line| line.strip_prefix(series));
        line.and_then(|rest| rest.trim().parse().ok()).unwrap_or(0.0)
    }

    /// The number of open file descriptors.
    pub fn open_descriptors(&self) -> u64 {
        self.child.as_ref().unwrap().descriptors().unwrap()
    }

    /// Limits the number of file descriptors.
    pub fn allow_descriptors(&self, most: u64) {
        self.child.as_ref().unwrap().allow_descriptors(most, most).unwrap();
    }

    /// Sets the simulated disk fault. See disk.c for the values of `text`.
    pub fn fault(&mut self, text: &str) {
        // Replace the file atomically, so that the fault library never reads a partial file during an fsync.
        fs::write(self.directory.join("fault.new"), text).unwrap();
        fs::rename(self.directory.join("fault.new"), self.directory.join("fault")).unwrap();
    }

    /// Sets the simulated disk fault of the server and of its peers.
    pub fn fault_of_all(&mut self, text: &str) {
        self.fault(text);
        self.peers.iter_mut().for_each(|peer| peer.fault(text));
    }

    /// The process id of the running server.
    pub fn pid(&self) -> Pid {
        Pid::from_raw(self.child.as_ref().unwrap().pid().cast_signed()).unwrap()
    }

    pub fn signal(&self, signal: Signal) {
        self.child.as_ref().unwrap().signal(signal);
    }

    /// Waits until the process has exited.
    pub fn wait(&mut self) {
        self.earlier_log += &self.child.take().unwrap().wait().1;
    }

    pub fn kill(&mut self) {
        self.earlier_log = self.log();
        self.child = None;
    }

    /// Starts an archiver of this server's store.
    pub fn archive(&self, target: &Path) -> Running {
        let mut command = clean_command(program("kvs-client"));
        command.args(["--addr", &self.addr.to_string(), "archive", "--interval=50ms"]).arg(target);
        Running(command.stderr(std::process::Stdio::null()).spawn().unwrap())
    }

    pub fn target(&self) -> Target {
        Target { job: "kvs-server", pod: self.name.to_owned(), addr: self.admin_addr }
    }

    /// Sends request lines, and reads one response line for each request.
    pub fn ask(&self, lines: &str) -> std::io::Result<String> {
        ask(self.addr, lines)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.kill();
        if std::thread::panicking() {
            let log = self.log();
            let lines: Vec<&str> = log.lines().collect();
            eprintln!("{}:\n{}", self.name, lines[lines.len().saturating_sub(LOG_LINES)..].join("\n"));
        }
    }
}

/// Like [`Server::ask`], for a thread that has only the address.
pub fn ask(addr: SocketAddr, lines: &str) -> std::io::Result<String> {
    let mut stream = TcpStream::connect(addr)?;
    stream.set_read_timeout(Some(Duration::from_secs(20)))?;
    stream.write_all(lines.as_bytes())?;
    stream.shutdown(std::net::Shutdown::Write)?;
    let mut text = String::new();
    stream.read_to_string(&mut text)?;
    Ok(text)
}

/// The body of a response from an admin port; `None` if there is no response.
pub fn get(addr: SocketAddr, path: &str) -> Option<String> {
    let mut stream = TcpStream::connect(addr).ok()?;
    stream.set_read_timeout(Some(Duration::from_secs(10))).ok()?;
    write!(stream, "GET {path} HTTP/1.1\r\nHost: test\r\nConnection: close\r\n\r\n").ok()?;
    let mut text = String::new();
    stream.read_to_string(&mut text).ok()?;
    text.split_once("\r\n\r\n").map(|(_, body)| body.to_owned())
}

/// Background load on a server. The load continues after errors, and stops when this value is dropped.
pub struct Background {
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Background {
    pub fn start(addr: SocketAddr, wire: Wire, groups: Vec<Group>) -> Self {
        Self::run(addr, wire, None, groups)
    }

    /// Like `start`, with values of `value_bytes` bytes.
    pub fn with_values(addr: SocketAddr, wire: Wire, value_bytes: usize, groups: Vec<Group>) -> Self {
        Self::run(addr, wire, Some(value_bytes), groups)
    }

    fn run(addr: SocketAddr, wire: Wire, value_bytes: Option<usize>, groups: Vec<Group>) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let stopped = Arc::clone(&stop);
        let thread = std::thread::spawn(move || {
            while !stopped.load(Ordering::SeqCst) {
                // Ignore errors, because the tests stop servers and provoke refusals.
                let mut load = Load::new(addr, wire, Duration::from_millis(500), groups.clone());
                load.value_bytes = value_bytes.unwrap_or(load.value_bytes);
                if load.run().is_err() {
                    std::thread::sleep(Duration::from_millis(100));
                }
            }
        });
        Self { stop, thread: Some(thread) }
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::SeqCst);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

/// A stand-in for an operator. It serves the operator's metrics on its own port and needs no cluster.
pub struct Operator {
    pub metrics: Arc<Metrics>,
    pub addr: SocketAddr,
    is_responding: Arc<AtomicBool>,
}

impl Operator {
    pub fn start() -> Self {
        let metrics = Arc::new(Metrics::new().unwrap());
        metrics.leader.set(1);
        let is_responding = Arc::new(AtomicBool::new(true));
        let shared = Arc::clone(&metrics);
        let addr = serve_text(Arc::clone(&is_responding), move || String::from_utf8(shared.text().unwrap()).unwrap());
        Self { metrics, addr, is_responding }
    }

    /// Closes all later connections without a response.
    pub fn goes_away(&self) {
        self.is_responding.store(false, Ordering::SeqCst);
    }

    pub fn target(&self) -> Target {
        Target { job: "kvs-operator", pod: "operator".into(), addr: self.addr }
    }
}

/// Starts an HTTP server and returns its address. While `is_responding` is true, the server responds to every request
/// with the result of `text`.
fn serve_text(is_responding: Arc<AtomicBool>, text: impl Fn() -> String + Send + 'static) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let addr = listener.local_addr().unwrap();
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let Ok(mut stream) = stream else { return };
            if !is_responding.load(Ordering::SeqCst) {
                continue;
            }
            let body = text();
            // Use a thread for each connection, so that an idle connection does not block the others.
            std::thread::spawn(move || {
                let mut head = [0; 4096];
                let _ = stream.read(&mut head);
                let _ = write!(
                    stream,
                    "HTTP/1.1 200 OK\r\nContent-Type: text/plain; version=0.0.4\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{body}",
                    body.len()
                );
            });
        }
    });
    addr
}
