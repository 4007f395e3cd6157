//! Runs commands in a real Redis server or in a store.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};

pub use kvs_testing::Redis;

use super::Server;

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
