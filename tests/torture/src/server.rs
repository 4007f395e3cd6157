//! `Server`: a `kvs-server` process under test. It is started through a shell, so that a test can set resource limits.
//! It listens on a free loopback port, and has its data in `data` below the given directory.
//!
//! Invariant: dropping a `Server` kills the process.

use std::io;
use std::net::SocketAddr;
use std::path::Path;

use kvs_load::Watched;
use kvs_testing::{ServerProcess, clean_command};

/// A running server.
#[derive(Debug)]
pub struct Server {
    process: ServerProcess,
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
        let mut command = clean_command("sh");
        let script =
            if limits.is_empty() { "exec \"$0\" \"$@\"".to_owned() } else { format!("{limits} && exec \"$0\" \"$@\"") };
        command.arg("-c").arg(script).arg(program).args(["--addr", "127.0.0.1:0", "--data-dir"]);
        command.arg(directory.join("data")).args(arguments);
        let process = ServerProcess::launch(&mut command).listening()?;
        Ok(Self { addr: process.addr, process })
    }

    /// The server's log so far.
    #[must_use]
    pub fn log(&self) -> String {
        self.process.log()
    }

    /// The process, for measurements.
    #[must_use]
    pub fn watched(&self) -> Watched {
        Watched { pid: self.process.pid() }
    }

    /// The number of the server's open file descriptors.
    ///
    /// # Errors
    /// If `/proc` can't be read.
    pub fn descriptors(&self) -> io::Result<u64> {
        self.process.descriptors()
    }

    /// Sets the server's soft limit of open files to `count`, and its hard limit to `maximum`.
    ///
    /// # Errors
    /// If the system call fails.
    pub fn allow_descriptors(&self, count: u64, maximum: u64) -> io::Result<()> {
        self.process.allow_descriptors(count, maximum)
    }

    /// Whether the process has exited.
    ///
    /// # Errors
    /// If its status can't be queried.
    pub fn has_ended(&mut self) -> io::Result<bool> {
        self.process.has_ended()
    }
}
