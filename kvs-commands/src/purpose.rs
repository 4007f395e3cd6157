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
    /// It has taken a lock, or has written to a hash or a set, where workers keep their state and their results.
    has_noted: Cell<bool>,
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
            "zremrangebyrank" | "zremrangebyscore" if has_found() => &self.has_trimmed,
            "lpush" | "rpush" | "lpushx" | "rpushx" | "linsert" => &self.has_pushed,
            "zadd" if has_found() => &self.has_scored,
            "eval" | "evalsha" => &self.has_script,
            "hset" | "hmset" | "hsetnx" | "hincrby" | "hincrbyfloat" | "sadd" => &self.has_noted,
            "set" if words.iter().skip(3).any(|word| word.eq_ignore_ascii_case(b"nx")) => &self.has_noted,
            _ => return,
        };
        flag.set(true);
    }

    /// Whether the request has taken an element. A trim does not count, because producers trim. With a push, it moves
    /// the jobs that are due.
    pub(crate) fn is_work(&self) -> bool {
        self.has_taken.get() || self.has_trimmed.get() && self.has_pushed.get()
    }

    /// Whether the request has added no job, as when a worker renews a lock. A transaction that writes a hash may add to
    /// a sorted set, because Celery records its running jobs like that.
    pub(crate) fn is_upkeep(&self, is_transaction: bool) -> bool {
        if self.has_pushed.get() {
            false
        } else if self.has_script.get() {
            !self.has_scored.get()
        } else {
            self.has_noted.get() || is_transaction && !self.has_scored.get()
        }
    }
}
