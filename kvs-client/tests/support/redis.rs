//! `Redis` runs a real Redis server as a child process on a loopback port.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use super::{Server, until};

/// Debian's package redis-tools installs the `redis-server` binary under this name. The binary acts as a server if it
/// is started through a link named `redis-server`.
const PROGRAM: &str = "/usr/bin/redis-check-rdb";

/// A running Redis server with persistence disabled. The server is killed when the test ends.
pub struct Redis {
    child: Child,
    pub addr: SocketAddr,
}

impl Redis {
    /// Starts Redis on a free port of the loopback interface, with these settings.
    pub fn start(directory: &Path, settings: &[&str]) -> Self {
        assert!(
            Path::new(PROGRAM).exists(),
            "Redis is missing; run scripts/tools test, or apt-get install redis-tools"
        );
        let program = directory.join("redis-server");
        symlink(PROGRAM, &program).unwrap();
        let addr = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
        let mut command = Command::new(program);
        command.args(["--bind", "127.0.0.1", "--save", "", "--port", &addr.port().to_string()]).args(settings);
        let child = command.current_dir(directory).stdout(Stdio::null()).spawn().unwrap();
        let redis = Self { child, addr };
        until("Redis listens", || TcpStream::connect(addr).ok());
        redis
    }

    /// Runs commands, one per line. Returns the raw replies.
    pub fn run(&self, commands: &str) -> String {
        run_commands(self.addr, commands)
    }
}

/// Runs Redis' commands, one per line, in Redis or in a store. Returns the raw replies.
pub fn run_commands(addr: SocketAddr, commands: &str) -> String {
    let mut stream = TcpStream::connect(addr).unwrap();
    let mut writer = stream.try_clone().unwrap();
    // Write on another thread, because Redis stops reading while its replies are unread.
    let commands = format!("{commands}\nQUIT\n");
    let writing = std::thread::spawn(move || writer.write_all(commands.as_bytes()).unwrap());
    let mut replies = Vec::new();
    stream.read_to_end(&mut replies).unwrap();
    writing.join().unwrap();
    let replies = String::from_utf8_lossy(&replies).into_owned();
    assert!(!replies.lines().any(|line| line.starts_with('-')), "{replies}");
    replies
}

/// Starts Redis with these settings, and a server. Also returns the directory of both.
pub fn servers(settings: &[&str]) -> (Redis, Server, tempfile::TempDir) {
    let directory = tempfile::tempdir().unwrap();
    (Redis::start(directory.path(), settings), Server::start(&directory.path().join("data")), directory)
}

impl Drop for Redis {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
