//! `Process`: one server of a store with shards.
//!
//! Invariants: the server exits with the benchmark, even if the benchmark is killed. It listens only on loopback.

use std::fs::{self, File};
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU16, Ordering};

use kvs_bench::Result;
use kvs_load::{ControlGroup, Watched};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

/// The addresses of a server. Valkey does not use `admin`.
#[derive(Debug, Clone, Copy)]
pub struct Addresses {
    pub client: SocketAddr,
    pub peer: SocketAddr,
    pub admin: SocketAddr,
}

impl Addresses {
    /// Finds free ports. They are below the ephemeral range, where a connection between servers could take them.
    pub fn free() -> Self {
        static NEXT_PORT: AtomicU16 = AtomicU16::new(15_000);
        let free = || loop {
            let addr = SocketAddr::from(([127, 0, 0, 1], NEXT_PORT.fetch_add(1, Ordering::Relaxed)));
            if TcpListener::bind(addr).is_ok() {
                return addr;
            }
        };
        Self { client: free(), peer: free(), admin: free() }
    }
}

/// A running server, which is killed when it is dropped.
pub struct Process {
    pub addresses: Addresses,
    pub directory: PathBuf,
    child: Child,
    limit: Option<ControlGroup>,
}

impl Process {
    /// Starts `program` in `directory`, which gets its log. `arguments` are separated by spaces.
    pub fn start(program: &Path, arguments: &str, directory: &Path, addresses: Addresses) -> Result<Self> {
        let log = File::create(directory.join("log"))?;
        let mut command = Command::new("setpriv");
        command.args(["--pdeathsig", "KILL"]).arg(fs::canonicalize(program)?).args(arguments.split(' '));
        for (name, _) in std::env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with("KVS_")) {
            command.env_remove(name);
        }
        let child = command.current_dir(directory).stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).spawn()?;
        Ok(Self { addresses, directory: directory.to_owned(), child, limit: None })
    }

    /// Limits the CPU time of the server from now on.
    pub fn limit(&mut self, cores: f64) -> Result<()> {
        let group = ControlGroup::with_cpu_limit(&format!("kvs-bench-cpu-{}", self.child.id()), cores)?;
        Ok(fs::write(self.limit.insert(group).procs_file(), self.child.id().to_string())?)
    }

    pub fn watched(&self) -> Watched {
        Watched { pid: self.child.id() }
    }

    /// Makes the server read its configuration file again.
    pub fn reload(&self) -> Result<()> {
        Ok(kill(Pid::from_raw(i32::try_from(self.child.id())?), Signal::SIGHUP)?)
    }

    /// The last line of the log, after the name of the server's directory.
    pub fn end_of_log(&self) -> String {
        let log = fs::read_to_string(self.directory.join("log")).unwrap_or_default();
        format!("{}: {}\n", self.directory.display(), log.lines().last().unwrap_or_default())
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // The process may have exited already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
