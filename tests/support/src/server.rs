//! `ServerProcess`: a `kvs-server` as a child process, with its log.
//!
//! Invariant: dropping a `ServerProcess` kills the process.

use std::io::{self, BufRead as _, BufReader};
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;

use rustix::process::{Pid, Resource, Rlimit, Signal, kill_process, prlimit};

use crate::network::http_get;
use crate::programs::{clean_command, program};
use crate::waiting::{poll, until};

/// A running `kvs-server`, killed when the test ends.
#[derive(Debug)]
pub struct ServerProcess {
    child: Child,
    log: Arc<Mutex<String>>,
    reader: Option<JoinHandle<()>>,
    /// Whether the background thread reads the server's standard error. `read_log` changes this flag.
    is_read: Arc<AtomicBool>,
    /// The address for clients, once the server listens.
    pub addr: SocketAddr,
    /// The address of the admin port, if it has one.
    pub admin_addr: Option<SocketAddr>,
}

impl ServerProcess {
    /// Starts a server in a directory, on free ports, and waits until it listens.
    pub fn start(directory: &Path, arguments: &[&str]) -> Self {
        let mut command = clean_command(program("kvs-server"));
        command.current_dir(directory).args(["--addr", "127.0.0.1:0", "--admin-addr", "127.0.0.1:0"]).args(arguments);
        Self::spawn(&mut command)
    }

    /// Starts a server in a directory at this address, and waits until it listens.
    pub fn start_at(directory: &Path, addr: &str) -> Self {
        Self::spawn(clean_command(program("kvs-server")).current_dir(directory).args(["--addr", addr]))
    }

    /// Starts a server with this command, and waits until it listens.
    pub fn spawn(command: &mut Command) -> Self {
        Self::launch(command).listening().unwrap()
    }

    /// Starts a server with this command, and returns at once.
    pub fn launch(command: &mut Command) -> Self {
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
        Self { child, log, reader: Some(reader), is_read, addr: unknown, admin_addr: None }
    }

    /// Waits until the log names the server's addresses. An error contains the log.
    pub fn listening(mut self) -> io::Result<Self> {
        let found = poll(|| {
            let log_has_ended = self.reader.as_ref().is_some_and(JoinHandle::is_finished);
            let line = self.log().lines().find(|line| line.contains("is listening")).map(str::to_owned);
            (line.is_some() || log_has_ended).then_some(line)
        });
        let line =
            found.flatten().ok_or_else(|| io::Error::other(format!("the server did not start: {}", self.log())))?;
        let event: serde_json::Value = serde_json::from_str(&line)?;
        let addr = |name: &str| event[name].as_str().map(|text| text.parse().unwrap());
        (self.addr, self.admin_addr) = (addr("addr").unwrap(), addr("admin_addr"));
        Ok(self)
    }

    /// The log so far.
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

    /// The process id.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Sends a signal to the server.
    pub fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.child), signal).unwrap();
    }

    /// Whether the process has exited.
    pub fn has_ended(&mut self) -> io::Result<bool> {
        Ok(self.child.try_wait()?.is_some())
    }

    /// The number of open file descriptors.
    pub fn descriptors(&self) -> io::Result<u64> {
        Ok(std::fs::read_dir(format!("/proc/{}/fd", self.pid()))?.count() as u64)
    }

    /// Sets the soft limit of open files to `count`, and the hard limit to `maximum`.
    pub fn allow_descriptors(&self, count: u64, maximum: u64) -> io::Result<()> {
        let allowed = Rlimit { current: Some(count), maximum: Some(maximum) };
        prlimit(Some(Pid::from_child(&self.child)), Resource::Nofile, allowed)?;
        Ok(())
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

    /// Kills the server with SIGKILL, unless it has exited.
    pub fn kill(self) {
        drop(self);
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

impl Drop for ServerProcess {
    fn drop(&mut self) {
        // The process may already have exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
