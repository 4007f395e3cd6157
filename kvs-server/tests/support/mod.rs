//! The helpers of the server's tests, beside those of `kvs-testing`. `Embedded` runs a server inside the test process,
//! and `Wire` is a line-based TCP client.
#![allow(clippy::unwrap_used, unreachable_pub, reason = "a panic fails the test and names the line")]

pub mod certificates;
pub mod document;
pub mod secure;

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc;
use std::thread::JoinHandle;

use kvs_engine::Backend;
use kvs_protocol::config::ServerConfig;
use kvs_protocol::names::{EngineName, PoolStrategy};
use kvs_server::{Server, ServerError, Settings, Stop};
use rustix::process::{Pid, Signal, kill_process};

pub use kvs_testing::{ServerProcess as Process, TIMEOUT as PATIENCE, http_get, is_full, say, try_http_get, until};

/// The longest value and the longest line that a server with little memory accepts by default.
pub const VALUE_BYTES: usize = 5 * 1024 * 1024;
pub const FRAME_BYTES: usize = kvs_protocol::limits::max_frame_bytes(kvs_protocol::limits::MAX_KEY_BYTES, VALUE_BYTES);

/// Sets a stop flag on drop. Without it, a failing test would leave its other threads running forever.
pub struct Over<'a>(pub &'a AtomicBool);

impl Drop for Over<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::SeqCst);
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

/// A server's series about queues, without the prefix of their names.
pub fn queue_series(server: &Process) -> Vec<String> {
    server.admin("/metrics").1.lines().filter_map(|line| line.strip_prefix("kvs_queue_")).map(str::to_owned).collect()
}

/// A `kvs-server` command that does not inherit any `KVS_*` environment variable.
pub fn command() -> Command {
    kvs_testing::clean_command(env!("CARGO_BIN_EXE_kvs-server"))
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

/// A server inside the test's process, with an engine that the test provides.
pub struct Embedded {
    pub addr: SocketAddr,
    pub admin_addr: SocketAddr,
    stop: Stop,
    thread: Option<JoinHandle<Result<(), ServerError>>>,
}

impl Embedded {
    pub fn start(engine: impl Backend, pool: PoolStrategy) -> Self {
        Self::start_with(engine, ServerConfig { pool: Some(pool), threads: Some(2), ..ServerConfig::default() })
    }

    pub fn start_with(engine: impl Backend, config: ServerConfig) -> Self {
        let free = Some(([127, 0, 0, 1], 0).into());
        let data_dir = config.data_dir.clone().unwrap_or_else(|| "of-a-test".into());
        // The default depends on the memory of the machine, unless the test has limited that of requests.
        let has_memory_limit = config.limits.as_ref().is_some_and(|limits| limits.in_flight_bytes.is_some());
        let max_value_bytes = config.max_value_bytes.or((!has_memory_limit).then_some(VALUE_BYTES as u64));
        let config = ServerConfig { addr: free, admin_addr: free, max_value_bytes, ..config };
        let settings = Settings::from_config(config).unwrap();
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
