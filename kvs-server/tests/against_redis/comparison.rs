//! `Comparison` decides whether the replies of Redis and of the server match.
//!
//! Replies must be equal byte for byte, except for the cases in `agree` and `chance.rs`.

use std::time::{Duration, Instant};

use super::chance::normalize;
use super::connection::{Command, Frame};
use super::generator::{DATABASES, FIXED_SECONDS};
use super::groups;

/// The end of a script whose error is worded by the interpreter or by a library. Only the code of that error must match.
const ANY_WORDING: &[u8] = b"-- any wording";
/// The resolution of the servers' clocks.
const RESOLUTION: Duration = Duration::from_millis(10);
/// After any number that is out of range, SORT of Redis 7.0 fails until `errno` is cleared. A cursor clears it.
pub(super) const CLEAR_ERRNO: &str = "SSCAN missing 0";

/// Whether the command avoids the known faults of Redis.
pub(super) fn is_comparable(command: &Command) -> bool {
    !has_long_index(command) && !saturates_from_far_below(command)
}

/// With `OVERFLOW SAT`, Redis 7.0 sets a signed field to its maximum if the value is near the lowest integer.
fn saturates_from_far_below(command: &Command) -> bool {
    let is_far_below = |word: &[u8]| String::from_utf8_lossy(word).parse().is_ok_and(|it: i64| it < i64::MIN / 2);
    command.called() == "BITFIELD"
        && command.0.iter().any(|word| word.eq_ignore_ascii_case(b"SAT"))
        && command.0.windows(4).any(|words| words[0].eq_ignore_ascii_case(b"SET") && is_far_below(&words[3]))
}

/// Redis 7.2 uses only 32 bits of the index of `LSET` in a small list, and so replaces the wrong element.
fn has_long_index(command: &Command) -> bool {
    let is_long = |word: &Vec<u8>| str::from_utf8(word).is_ok_and(|it| it.parse::<i64>().is_ok() && it.len() > 9);
    let is_debians = std::env::var_os("KVS_REDIS").is_none();
    !is_debians && command.called() == "LSET" && command.0.iter().any(is_long)
}

/// Compares the commands of a test in their order. Several connections may share it, but only one at a time may be in a
/// transaction.
#[derive(Default)]
pub(super) struct Comparison {
    /// The commands of the last transaction.
    queued: Vec<Command>,
    /// The longest time that both servers together took for one command.
    longest: Duration,
    pub(super) differences: Vec<String>,
}

impl Comparison {
    /// Records a difference between the replies that `ask` gets from Redis and from the server. Returns that of Redis.
    pub(super) fn compare(&mut self, command: &Command, ask: impl FnOnce() -> [Frame; 2]) -> Frame {
        let begin = Instant::now();
        let [mut expected, mut found] = ask();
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

/// Compares the keys, values and expiry times of all databases. `compare` returns the reply of Redis.
pub(super) fn compare_databases(mut compare: impl FnMut(&Command) -> Frame) {
    for database in 0..DATABASES {
        compare(&Command::of(&format!("SELECT {database}")));
        for key in compare(&Command::of("KEYS *")).items {
            let (name, rest) = match &compare(&Command::of("TYPE").and(&key.payload)).head[..] {
                b"+hash" => ("HGETALL", ""),
                b"+list" => ("LRANGE", "0 -1"),
                b"+set" => ("SMEMBERS", ""),
                b"+zset" => ("ZRANGE", "0 -1 WITHSCORES"),
                b"+stream" => {
                    compare(&Command::of("EVAL").and(groups::STATE).and("1").and(&key.payload));
                    ("XRANGE", "- +")
                }
                _ => ("GET", ""),
            };
            compare(&Command::of(name).and(&key.payload).and_all(rest));
            compare(&Command::of("PEXPIRETIME").and(&key.payload));
        }
    }
}
