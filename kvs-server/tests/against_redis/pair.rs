//! `Pair`: the server and a Redis, which get the same commands. It collects the differences between their replies.

use kvs_testing::Redis;
use tempfile::{TempDir, tempdir};

use super::comparison::{CLEAR_ERRNO, Comparison, is_comparable};
use super::connection::{Command, Connection, Frame};
use crate::support::Process;

/// Starts a server that compacts its log early.
fn start_server(directory: &TempDir, engine: &str) -> Process {
    Process::start(
        directory.path(),
        &["--data-dir", "data", "--engine", engine, "--compaction-threshold-bytes", "200000"],
    )
}

pub(super) struct Pair {
    engine: &'static str,
    /// `None` only during a restart.
    server: Option<Process>,
    directory: TempDir,
    redis: Redis,
    to_server: Connection,
    to_redis: Connection,
    comparison: Comparison,
}

impl Pair {
    /// Starts both servers.
    pub(super) fn start(engine: &'static str) -> Self {
        let directory = tempdir().unwrap();
        // Redis checks timeouts `hz` times a second.
        let (server, redis) = (start_server(&directory, engine), Redis::start(directory.path(), &["--hz", "500"]));
        Self {
            engine,
            to_server: Connection::open(server.addr),
            to_redis: Connection::open(redis.addr),
            server: Some(server),
            directory,
            redis,
            comparison: Comparison::default(),
        }
    }

    /// Sends a command that must succeed to both servers, without comparing the replies.
    pub(super) fn prepare(&mut self, line: &str) {
        for connection in [&mut self.to_redis, &mut self.to_server] {
            let reply = connection.ask(&Command::of(line));
            assert!(reply.error().is_none(), "{line}: {reply}");
        }
    }

    /// Sends a command to both servers, and records a difference. Returns the reply of Redis.
    pub(super) fn compare(&mut self, command: &Command) -> Frame {
        self.comparison.compare(command, || [self.to_redis.ask(command), self.to_server.ask(command)])
    }

    /// Compares several commands. After a difference, empties both servers, so that it causes no further ones.
    pub(super) fn compare_step(&mut self, commands: &[Command]) {
        self.to_redis.ask(&Command::of(CLEAR_ERRNO));
        let before = self.comparison.differences.len();
        for command in commands.iter().filter(|command| is_comparable(command)) {
            self.compare(command);
        }
        if self.comparison.differences.len() > before {
            self.comparison.differences.truncate(before + 1);
            eprintln!("the replies differ in this step:");
            commands.iter().for_each(|command| eprintln!("    {command}"));
            self.prepare("FLUSHALL");
        }
    }

    /// Kills the server with SIGKILL and starts it again. Redis loses what the server keeps only in memory: its
    /// connection and its scripts.
    pub(super) fn kill_and_reopen(&mut self) {
        self.server.take().unwrap().kill();
        let server = self.server.insert(start_server(&self.directory, self.engine));
        self.to_server = Connection::open(server.addr);
        self.to_redis = Connection::open(self.redis.addr);
        self.to_redis.ask(&Command::of("SCRIPT FLUSH"));
    }

    /// New connections to Redis and to the server.
    pub(super) fn connect(&self) -> [Connection; 2] {
        [self.redis.addr, self.server().addr].map(Connection::open)
    }

    pub(super) fn server(&self) -> &Process {
        self.server.as_ref().unwrap()
    }

    /// Fails the test if any replies differed. Otherwise stops the server, and returns its directory.
    pub(super) fn finish(mut self) -> TempDir {
        let (count, engine) = (self.comparison.differences.len(), self.engine);
        assert!(
            count == 0,
            "{count} differences with the engine {engine}:\n{}",
            self.comparison.differences.join("\n")
        );
        self.server.take().unwrap().stop();
        self.directory
    }
}
