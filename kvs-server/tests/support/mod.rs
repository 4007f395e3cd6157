//! Shared test helpers. `Process` runs a server as a child process, and `Embedded` runs one inside the test process.
//! `Wire` is a line-based TCP client, and `until` polls with a deadline. Dropping a `Process` kills its server with
//! SIGKILL, and dropping an `Embedded` requests a shutdown.
#![allow(
    dead_code,
    clippy::unwrap_used,
    unreachable_pub,
    reason = "each test program uses only some helpers, and tests may panic"
)]

pub mod certificates;
pub mod document;
pub mod resp;
pub mod secure;

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, mpsc};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use kvs_engine::KvsEngine;
use kvs_protocol::config::ServerConfig;
use kvs_protocol::names::{EngineName, PoolStrategy};
use kvs_server::{Server, ServerError, Settings, Stop};
use rustix::process::{Pid, Signal, kill_process};

/// How long a test waits for an event. The timeout is long enough for a busy machine.
pub const PATIENCE: Duration = Duration::from_secs(60);

/// Whether `KVS_TORTURE=full` selects the long version of a test.
pub fn is_full() -> bool {
    match std::env::var("KVS_TORTURE").as_deref() {
        Err(_) | Ok("") => false,
        Ok("full") => true,
        Ok(other) => panic!("KVS_TORTURE is {other:?}; set it to full, or unset it"),
    }
}

/// Prints one line of test statistics. Writes directly to standard error, because the test runner hides the output of
/// successful tests.
pub fn say(line: &str) {
    let _ = writeln!(std::io::stderr(), "    {line}");
}

/// Sets a stop flag on drop. Without it, a failing test would leave its other threads running forever.
pub struct Over<'a>(pub &'a AtomicBool);

impl Drop for Over<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::SeqCst);
    }
}

/// Polls until `look` returns a value, or fails the test.
pub fn until<T>(what: &str, mut look: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + PATIENCE;
    loop {
        if let Some(found) = look() {
            return found;
        }
        assert!(Instant::now() < deadline, "timed out after {PATIENCE:?}: {what}");
        std::thread::sleep(Duration::from_millis(5));
    }
}

/// Asserts that `message` contains all of `names`, such as a setting, a path or a number.
#[track_caller]
pub fn assert_names(message: &str, names: &[&str]) {
    for name in names {
        assert!(message.contains(name), "`{name}` is missing in: {message}");
    }
}

/// Whether a server's log reports a clean shutdown, after which all writes are durable.
pub fn reports_clean_shutdown(log: &str) -> bool {
    has_line_with(log, &["INFO", "durable"])
}

/// Whether any single line of `log` contains all of `names`.
pub fn has_line_with(log: &str, names: &[&str]) -> bool {
    log.lines().any(|line| names.iter().all(|name| line.contains(name)))
}

/// A `kvs-server` command that does not inherit any `KVS_*` environment variable.
pub fn command() -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_kvs-server"));
    for (name, _) in std::env::vars_os() {
        if name.to_string_lossy().starts_with("KVS_") {
            command.env_remove(name);
        }
    }
    command.stdin(Stdio::null());
    command
}

/// Runs a command until it exits. Returns exit code, standard output and standard error. Fails the test if the command
/// does not exit.
pub fn output(command: &mut Command) -> (Option<i32>, String, String) {
    let child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let pid = Pid::from_child(&child);
    let (sender, ended) = mpsc::channel();
    std::thread::spawn(move || drop(sender.send(child.wait_with_output())));
    let output = ended.recv_timeout(PATIENCE).unwrap_or_else(|_| {
        // Best effort: the process may have exited just now.
        let _ = kill_process(pid, Signal::KILL);
        panic!("{command:?} did not exit within {PATIENCE:?}")
    });
    let output = output.unwrap();
    let text = |bytes: Vec<u8>| String::from_utf8(bytes).unwrap();
    (output.status.code(), text(output.stdout), text(output.stderr))
}

/// A running `kvs-server`, killed when the test ends.
pub struct Process {
    child: Child,
    log: Arc<Mutex<String>>,
    reader: Option<JoinHandle<()>>,
    /// Whether the background thread reads the server's standard error. `read_log` changes this flag.
    is_read: Arc<AtomicBool>,
    pub addr: SocketAddr,
    pub admin_addr: Option<SocketAddr>,
}

impl Process {
    /// Starts a server in a directory, on free ports, and waits until it listens.
    pub fn start(directory: &Path, arguments: &[&str]) -> Self {
        let mut command = command();
        command.current_dir(directory).args(["--addr", "127.0.0.1:0", "--admin-addr", "127.0.0.1:0"]).args(arguments);
        Self::spawn(&mut command)
    }

    /// Starts a server in a directory at this address, and waits until it listens.
    pub fn start_at(directory: &Path, addr: &str) -> Self {
        Self::spawn(command().current_dir(directory).args(["--addr", addr]))
    }

    /// Starts a server with this command, and waits until it listens.
    pub fn spawn(command: &mut Command) -> Self {
        let mut child = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
        let log = Arc::new(Mutex::new(String::new()));
        let (lines, sink) = (BufReader::new(child.stderr.take().unwrap()), Arc::clone(&log));
        let is_read = Arc::new(AtomicBool::new(true));
        let goes_on = Arc::clone(&is_read);
        let reader = std::thread::spawn(move || {
            for line in lines.lines() {
                while !goes_on.load(Ordering::SeqCst) {
                    std::thread::sleep(Duration::from_millis(5));
                }
                let mut log = sink.lock().unwrap();
                log.push_str(&line.unwrap());
                log.push('\n');
            }
        });
        let unknown = ([0, 0, 0, 0], 0).into();
        let mut process = Self { child, log, reader: Some(reader), is_read, addr: unknown, admin_addr: None };
        let (addr, admin_addr) = until("the server listens", || {
            assert!(process.child.try_wait().unwrap().is_none(), "the server exited: {}", process.log());
            let log = process.log();
            let line = log.lines().find(|line| line.contains("is listening"))?;
            let event: serde_json::Value = serde_json::from_str(line).expect("without a terminal, the log is JSON");
            let addr = |name: &str| event[name].as_str().map(|text| text.parse().unwrap());
            Some((addr("addr").unwrap(), addr("admin_addr")))
        });
        (process.addr, process.admin_addr) = (addr, admin_addr);
        process
    }

    pub fn log(&self) -> String {
        self.log.lock().unwrap().clone()
    }

    /// Waits until the server has received nothing for 200 ms. Then either the clients have sent everything, or the
    /// server has stopped reading.
    pub fn wait_until_input_pauses(&self) {
        let mut before = 0.0;
        until("the server receives nothing more", || {
            std::thread::sleep(Duration::from_millis(200));
            let now = self.metric("kvs_network_received_bytes_total{listener=\"client\"}");
            (std::mem::replace(&mut before, now) == now && now > 0.0).then_some(())
        });
    }

    /// Pauses or resumes reading the log. A pause takes effect after the current line. [`wait`](Self::wait) returns the
    /// rest of the log.
    pub fn read_log(&self, is_read: bool) {
        self.is_read.store(is_read, Ordering::SeqCst);
    }

    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    pub fn signal(&self, signal: Signal) {
        let pid = Pid::from_raw(i32::try_from(self.child.id()).unwrap()).unwrap();
        kill_process(pid, signal).unwrap();
    }

    /// Waits for the exit of the server. Returns its status and the whole log.
    pub fn wait(mut self) -> (ExitStatus, String) {
        let status = until("the server exits", || self.child.try_wait().unwrap());
        self.read_log(true);
        self.reader.take().unwrap().join().unwrap();
        (status, self.log())
    }

    /// Shuts the server down gracefully.
    pub fn stop(self) -> String {
        self.signal(Signal::TERM);
        let (status, log) = self.wait();
        assert!(status.success(), "{status}: {log}");
        log
    }

    /// Kills the server with SIGKILL.
    pub fn kill(self) {
        self.signal(Signal::KILL);
        self.wait();
    }

    /// The resident memory of the server, in bytes.
    pub fn resident_bytes(&self) -> usize {
        self.memory_bytes("VmRSS:")
    }

    /// The resident memory of the server without file-backed pages, in bytes.
    pub fn resident_beside_files_bytes(&self) -> usize {
        self.memory_bytes("RssAnon:")
    }

    fn memory_bytes(&self, figure: &str) -> usize {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.pid())).unwrap();
        let line = status.lines().find(|line| line.starts_with(figure)).unwrap();
        line.split_whitespace().nth(1).unwrap().parse::<usize>().unwrap() * 1024
    }

    /// Sends a GET to the admin port. Returns the status code and the body.
    pub fn admin(&self, path: &str) -> (u16, String) {
        http_get(self.admin_addr.unwrap(), path)
    }

    /// Fetches `/metrics`, and returns the value of `series`.
    pub fn metric(&self, series: &str) -> f64 {
        let (_, text) = self.admin("/metrics");
        let line = text.lines().find(|line| line.strip_prefix(series).is_some_and(|rest| rest.starts_with(' ')));
        line.unwrap_or_else(|| panic!("no {series} in {text}")).rsplit(' ').next().unwrap().parse().unwrap()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // The process may already have exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Sends one GET on a new connection. Returns status code and body.
pub fn http_get(addr: SocketAddr, path: &str) -> (u16, String) {
    try_http_get(addr, path).unwrap()
}

/// Like [`http_get`], but returns an error if the server is gone before it has responded.
pub fn try_http_get(addr: SocketAddr, path: &str) -> std::io::Result<(u16, String)> {
    let mut stream = TcpStream::connect(addr)?;
    stream.set_read_timeout(Some(PATIENCE))?;
    write!(stream, "GET {path} HTTP/1.1\r\nHost: test\r\nConnection: close\r\n\r\n")?;
    let mut text = String::new();
    stream.read_to_string(&mut text)?;
    let (head, body) = text.split_once("\r\n\r\n").ok_or(std::io::ErrorKind::UnexpectedEof)?;
    Ok((head.split(' ').nth(1).unwrap().parse().unwrap(), body.to_owned()))
}

/// A server inside the test's process, with an engine that the test provides.
pub struct Embedded {
    pub addr: SocketAddr,
    pub admin_addr: SocketAddr,
    stop: Stop,
    thread: Option<JoinHandle<Result<(), ServerError>>>,
}

impl Embedded {
    pub fn start(engine: impl KvsEngine, pool: PoolStrategy) -> Self {
        Self::start_with(engine, ServerConfig { pool: Some(pool), threads: Some(2), ..ServerConfig::default() })
    }

    pub fn start_with(engine: impl KvsEngine, config: ServerConfig) -> Self {
        let free = Some(([127, 0, 0, 1], 0).into());
        let data_dir = config.data_dir.clone().unwrap_or_else(|| "of-a-test".into());
        let settings = Settings::from_config(ServerConfig { addr: free, admin_addr: free, ..config }).unwrap();
        let server = Server::bind(settings, EngineName::Kvs, &data_dir).unwrap();
        let (addr, admin_addr, stop) = (server.addr(), server.admin_addr().unwrap(), Stop::default());
        let asked = stop.clone();
        let thread = Some(std::thread::spawn(move || server.serve(engine, &asked)));
        Self { addr, admin_addr, stop, thread }
    }

    /// Waits for a server that exits by itself.
    pub fn wait(mut self) -> Result<(), ServerError> {
        let thread = self.thread.take().unwrap();
        until("the server exits", || thread.is_finished().then_some(()));
        thread.join().unwrap()
    }

    pub fn stop(self) -> Result<(), ServerError> {
        self.stop.request();
        self.wait()
    }
}

impl Drop for Embedded {
    fn drop(&mut self) {
        self.stop.request();
    }
}

/// A client that sends bytes and reads lines.
pub struct Wire {
    pub stream: TcpStream,
    reader: BufReader<TcpStream>,
}

impl Wire {
    pub fn connect(addr: SocketAddr) -> Self {
        let stream = TcpStream::connect(addr).unwrap();
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        stream.set_write_timeout(Some(PATIENCE)).unwrap();
        stream.set_nodelay(true).unwrap();
        let reader = BufReader::new(stream.try_clone().unwrap());
        Self { stream, reader }
    }

    pub fn send(&mut self, bytes: impl AsRef<[u8]>) {
        self.stream.write_all(bytes.as_ref()).unwrap();
    }

    /// The next line, without its line end; `None` if the server has closed the connection.
    pub fn line(&mut self) -> Option<String> {
        let mut line = String::new();
        match self.reader.read_line(&mut line) {
            Ok(0) => None,
            Ok(_) => Some(line.trim_end_matches('\n').to_owned()),
            Err(error) if error.kind() == std::io::ErrorKind::ConnectionReset => None,
            Err(error) => panic!("no line received: {error}"),
        }
    }

    /// Sends one line and returns its response.
    pub fn ask(&mut self, line: &str) -> String {
        self.send(format!("{line}\n"));
        self.line().expect("the server responds")
    }
}

/// The error code in a response.
pub fn code_of(line: &str) -> String {
    let value: serde_json::Value = serde_json::from_str(line).unwrap();
    value["error"]["code"].as_str().unwrap_or_else(|| panic!("not an error: {line}")).to_owned()
}
