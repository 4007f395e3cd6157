//! `Server`: a `kvs-server` process under test. It is started through a shell, so that a test can set resource limits.
//! It listens on a free loopback port, and writes `data` and `server.log` in the given directory.
//!
//! Invariant: dropping a `Server` kills the process.

use std::fs::File;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use kvs_load::Watched;
use rustix::process::{Pid, Resource, Rlimit, prlimit};

/// How long to wait for a server to start. Includes a margin for a busy machine.
const TIMEOUT: Duration = Duration::from_secs(60);

/// A running server.
#[derive(Debug)]
pub struct Server {
    child: Child,
    log: PathBuf,
    /// The address for clients.
    pub addr: SocketAddr,
}

impl Server {
    /// Starts the program with a data directory on a free port, and waits until it listens. `limits` is a shell command
    /// that runs first, such as `ulimit -n 128`; it may be empty.
    ///
    /// # Errors
    /// If the server does not listen in time; the error contains the server's log.
    pub fn start(program: &Path, directory: &Path, limits: &str, arguments: &[&str]) -> io::Result<Self> {
        if !program.exists() {
            let profile = program.parent().and_then(Path::file_name).unwrap_or_default();
            // Cargo builds the `dev` profile into the directory `debug`.
            let profile = if profile == "debug" { "dev".as_ref() } else { profile };
            let build = format!("cargo build --profile {} -p kvs-server", profile.display());
            let message = format!("{} is missing; build it first: {build}", program.display());
            return Err(io::Error::new(io::ErrorKind::NotFound, message));
        }
        let log = directory.join("server.log");
        let mut command = Command::new("sh");
        let script =
            if limits.is_empty() { "exec \"$0\" \"$@\"".to_owned() } else { format!("{limits} && exec \"$0\" \"$@\"") };
        command.arg("-c").arg(script).arg(program).args(["--addr", "127.0.0.1:0", "--data-dir"]);
        command.arg(directory.join("data")).args(arguments);
        for (name, _) in std::env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with("KVS_")) {
            command.env_remove(name);
        }
        let child = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(File::create(&log)?).spawn()?;
        let mut server = Self { child, log, addr: ([127, 0, 0, 1], 0).into() };
        server.addr = server.wait_until_it_listens()?;
        Ok(server)
    }

    fn wait_until_it_listens(&mut self) -> io::Result<SocketAddr> {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let log = self.log();
            let line = log.lines().find(|line| line.contains("is listening"));
            let event = line.and_then(|line| serde_json::from_str::<serde_json::Value>(line).ok());
            if let Some(addr) = event.as_ref().and_then(|event| event["addr"].as_str()?.parse().ok()) {
                return Ok(addr);
            }
            if self.has_ended()? || Instant::now() > deadline {
                return Err(io::Error::other(format!("the server did not start listening: {log}")));
            }
            std::thread::sleep(Duration::from_millis(5));
        }
    }

    /// The server's log so far.
    #[must_use]
    pub fn log(&self) -> String {
        std::fs::read_to_string(&self.log).unwrap_or_default()
    }

    /// The process, for measurements.
    #[must_use]
    pub fn watched(&self) -> Watched {
        Watched { pid: self.child.id() }
    }

    /// The number of the server's open file descriptors.
    ///
    /// # Errors
    /// If `/proc` can't be read.
    pub fn descriptors(&self) -> io::Result<u64> {
        Ok(std::fs::read_dir(format!("/proc/{}/fd", self.child.id()))?.count() as u64)
    }

    /// Sets the server's soft limit of open files to `count`, and its hard limit to `maximum`.
    ///
    /// # Errors
    /// If the system call fails.
    pub fn allow_descriptors(&self, count: u64, maximum: u64) -> io::Result<()> {
        let allowed = Rlimit { current: Some(count), maximum: Some(maximum) };
        prlimit(Some(Pid::from_child(&self.child)), Resource::Nofile, allowed)?;
        Ok(())
    }

    /// Whether the process has exited.
    ///
    /// # Errors
    /// If its status can't be queried.
    pub fn has_ended(&mut self) -> io::Result<bool> {
        Ok(self.child.try_wait()?.is_some())
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
