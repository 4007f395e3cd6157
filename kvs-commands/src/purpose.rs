//! `Purpose` judges a request by the commands that it has run, so that a full disk refuses the producers of a queue
//! and still serves its workers.

use std::cell::Cell;

use crate::value::Value;

/// What the commands of one request have done.
#[derive(Default)]
pub(crate) struct Purpose {
    has_taken: Cell<bool>,
    has_trimmed: Cell<bool>,
    has_pushed: Cell<bool>,
    has_scored: Cell<bool>,
    has_script: Cell<bool>,
    has_hashed: Cell<bool>,
    /// It has taken a lock or joined a set, as a worker does when it starts.
    has_joined: Cell<bool>,
}

impl Purpose {
    /// Records a command that has succeeded.
    pub(crate) fn record(&self, command: &str, words: &[&[u8]], reply: &Value) {
        let has_found = || match reply {
            Value::Nil | Value::NilArray | Value::Integer(0) | Value::Blocked(_) => false,
            Value::Array(items) | Value::Set(items) => !items.is_empty(),
            Value::Pairs(pairs) => !pairs.is_empty(),
            _ => true,
        };
        let flag = match command.trim_start_matches('b') {
            "lpop" | "rpop" | "lmpop" | "lmove" | "rpoplpush" | "lrem" | "spop" | "smove" | "srem" if has_found() => {
                &self.has_taken
            }
            "zpopmin" | "zpopmax" | "zmpop" | "zrem" | "hdel" | "xdel" if has_found() => &self.has_taken,
            "xreadgroup" | "xack" | "xclaim" if has_found() => &self.has_taken,
            "zremrangebyrank" | "zremrangebyscore" if has_found() => &self.has_trimmed,
            "lpush" | "rpush" | "lpushx" | "rpushx" | "linsert" => &self.has_pushed,
            "zadd" if has_found() => &self.has_scored,
            "eval" | "evalsha" => &self.has_script,
            "hset" | "hmset" | "hsetnx" | "hincrby" | "hincrbyfloat" => &self.has_hashed,
            "sadd" => &self.has_joined,
            "set" if words.iter().skip(3).any(|word| word.eq_ignore_ascii_case(b"nx")) => &self.has_joined,
            _ => return,
        };
        flag.set(true);
    }

    /// Whether the request has taken an element. A trim does not count, because producers trim. With a push, it moves
    /// the jobs that are due.
    pub(crate) fn is_work(&self) -> bool {
        self.has_taken.get() || self.has_trimmed.get() && self.has_pushed.get()
    }

    /// Whether the request has added no job, as when a worker renews a lock. An addition to a sorted set is usually a
    /// delayed job. But Celery records its running jobs there (a transaction that also writes a hash), and the deadlines
    /// of its workers (a script that writes no hash).
    pub(crate) fn is_upkeep(&self, is_transaction: bool) -> bool {
        let (has_hashed, has_joined) = (self.has_hashed.get(), self.has_joined.get());
        match (self.has_scored.get(), self.has_script.get()) {
            _ if self.has_pushed.get() => false,
            (true, true) => has_joined && !has_hashed,
            (true, false) => has_hashed,
            (false, has_script) => has_script || is_transaction || has_hashed || has_joined,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delayed_jobs_are_told_from_the_records_of_workers() {
        for (commands, is_upkeep) in [
            ("hset", true),
            ("multi zadd hset", true),
            ("eval sadd zadd", true),
            ("set", false),
            ("multi zadd", false),
            ("multi sadd lpush", false),
            ("eval hmset sadd zadd", false),
        ] {
            let purpose = Purpose::default();
            commands.split(' ').for_each(|command| purpose.record(command, &[], &Value::Integer(1)));
            assert_eq!(purpose.is_upkeep(commands.starts_with("multi")), is_upkeep, "{commands}");
        }
    }
}
