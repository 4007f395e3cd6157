//! `Pair`: the server and a Redis, which get the same commands. It collects the differences between their replies.
//!
//! Replies must be equal byte for byte, except for the cases in `agree` and `chance.rs`.

use std::time::{Duration, Instant};

use kvs_testing::Redis;
use tempfile::{TempDir, tempdir};

use super::chance::normalize;
use super::connection::{Command, Connection, Frame};
use super::generator::FIXED_SECONDS;
use crate::support::Process;

/// The end of a script whose error is worded by the interpreter or by a library. Only the code of that error must match.
const ANY_WORDING: &[u8] = b"-- any wording";
/// The resolution of the servers' clocks.
const RESOLUTION: Duration = Duration::from_millis(10);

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
    /// The commands of the last transaction.
    queued: Vec<Command>,
    /// The longest time that both servers together took for one command.
    longest: Duration,
    differences: Vec<String>,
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
            queued: Vec::new(),
            longest: Duration::ZERO,
            differences: Vec::new(),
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
        let begin = Instant::now();
        let (mut expected, mut found) = (self.to_redis.ask(command), self.to_server.ask(command));
        self.longest = self.longest.max(begin.elapsed());
        match (command.name().as_str(), expected.head.as_slice()) {
            ("MULTI", b"+OK") => self.queued.clear(),
            (_, b"+QUEUED") => self.queued.push(command.clone()),
            ("EXEC", _) => {
                let replies = [&mut expected, &mut found].map(|reply| self.queued.iter().zip(&mut reply.items));
                replies.into_iter().flatten().for_each(|(command, reply)| normalize(command, reply));
            }
            _ => [&mut expected, &mut found].into_iter().for_each(|reply| normalize(command, reply)),
        }
        if !self.agree(command, &expected, &found) {
            let queued = self.queued.iter().filter(|_| command.name() == "EXEC");
            let queued: String = queued.map(|command| format!("\n    {command}")).collect();
            self.differences.push(format!("{command}{queued}\n  Redis: {expected}\n  here:  {found}"));
        }
        expected
    }

    /// Compares several commands. After a difference, empties both servers, so that it causes no further ones.
    pub(super) fn compare_step(&mut self, commands: &[Command]) {
        // After any number that is out of range, SORT of Redis 7.0 fails until `errno` is cleared. A cursor clears it.
        self.to_redis.ask(&Command::of("SSCAN missing 0"));
        let before = self.differences.len();
        // Redis 7.2 uses only 32 bits of this index in a small list, and so replaces the wrong element.
        let is_long = |word: &Vec<u8>| str::from_utf8(word).is_ok_and(|it| it.parse::<i64>().is_ok() && it.len() > 9);
        let is_debians = std::env::var_os("KVS_REDIS").is_none();
        for command in commands.iter().filter(|it| is_debians || it.called() != "LSET" || !it.0.iter().any(is_long)) {
            self.compare(command);
        }
        if self.differences.len() > before {
            self.differences.truncate(before + 1);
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
        let (count, engine) = (self.differences.len(), self.engine);
        assert!(count == 0, "{count} differences with the engine {engine}:\n{}", self.differences.join("\n"));
        self.server.take().unwrap().stop();
        self.directory
    }

    /// Whether two replies match. Our error may have advice at its end, and a time may differ by its tolerance.
    fn agree(&self, command: &Command, redis: &Frame, ours: &Frame) -> bool {
        if let (Some(redis), Some(ours)) = (redis.error(), ours.error()) {
            // The server has the words of Redis 7.2 for this error of 7.0.
            let is_free = redis.starts_with(b"ERR Unbalanced XREAD")
                || command.0.get(1).is_some_and(|script| script.ends_with(ANY_WORDING));
            let end = match is_free {
                true => redis.iter().position(|byte| *byte == b' '),
                false => redis.iter().rposition(|byte| !b" .".contains(byte)),
            };
            return ours.starts_with(end.map_or(redis, |end| &redis[..=end]));
        }
        // A negative number is a code, not a time.
        if let (Some(redis @ 0..), Some(ours @ 0..)) = (redis.number(), ours.number()) {
            return redis.abs_diff(ours) <= self.tolerance(command, redis);
        }
        if command.name() == "EXEC" && redis.head == ours.head {
            let replies = redis.items.iter().zip(&ours.items);
            return replies.zip(&self.queued).all(|((redis, ours), command)| self.agree(command, redis, ours));
        }
        // Redis 7.0 prints scores with 17 digits. Later versions print the shortest form, as the server does.
        if command.called().trim_start_matches('B').starts_with('Z') && redis.double().is_some() {
            return redis.double() == ours.double();
        }
        let mut items = redis.items.iter().zip(&ours.items);
        (&redis.head, &redis.payload) == (&ours.head, &ours.payload)
            && items.all(|(redis, ours)| self.agree(command, redis, ours))
    }

    /// By how much a number in a reply may differ. The servers set a time to live at different moments, and read it at
    /// different moments.
    fn tolerance(&self, command: &Command, number: i64) -> u64 {
        let skew_ms = u64::try_from((2 * self.longest + RESOLUTION).as_millis()).unwrap();
        match command.name().as_str() {
            "EXPIRETIME" if FIXED_SECONDS.contains(&number) => 0,
            "PEXPIRETIME" if FIXED_SECONDS.contains(&(number / 1000)) => 0,
            "TTL" | "EXPIRETIME" => skew_ms.div_ceil(1000),
            "PTTL" | "PEXPIRETIME" => skew_ms,
            _ => 0,
        }
    }
}
