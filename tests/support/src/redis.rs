//! `Redis`: a real Redis server as a child process.

use std::net::{SocketAddr, TcpStream};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use crate::network::free_address;
use crate::programs::tool;
use crate::waiting::until;

/// Debian's package redis-tools has the server under this name. The program acts as a server under any other name.
/// The variable `KVS_REDIS` names another program.
const PROGRAM: &str = "/usr/bin/redis-check-rdb";

/// A running Redis without persistence, killed when the test ends.
#[derive(Debug)]
pub struct Redis {
    child: Child,
    /// Its address, on the loopback interface.
    pub addr: SocketAddr,
}

impl Redis {
    /// Starts Redis in a directory with these settings, and waits until it listens.
    pub fn start(directory: &Path, settings: &[&str]) -> Self {
        Self::spawn(Command::new(std::env::var_os("KVS_REDIS").unwrap_or_else(|| PROGRAM.into())), directory, settings)
    }

    /// Like [`start`](Self::start), for Valkey 9, in which the fields of a hash can expire.
    pub fn start_valkey(directory: &Path, settings: &[&str]) -> Self {
        Self::spawn(Command::new(tool("valkey-server")), directory, settings)
    }

    fn spawn(mut command: Command, directory: &Path, settings: &[&str]) -> Self {
        let addr = free_address();
        command.arg0("redis-server").args(["--bind", "127.0.0.1", "--save", "", "--port", &addr.port().to_string()]);
        // SORT uses the locale.
        command.args(settings).env("LC_ALL", "C").current_dir(directory).stdout(Stdio::null());
        let redis = Self { child: command.spawn().expect("Redis or Valkey is missing; run: scripts/tools test"), addr };
        until("Redis listens", || TcpStream::connect(addr).ok());
        redis
    }
}

impl Drop for Redis {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
