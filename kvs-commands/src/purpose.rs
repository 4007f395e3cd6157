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
}

impl Purpose {
    /// Records a command that has succeeded.
    pub(crate) fn record(&self, command: &str, reply: &Value) {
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
            _ => return,
        };
        flag.set(true);
    }

    /// Whether the request has taken an element. A trim does not count, because producers trim. With a push, it moves
    /// the jobs that are due.
    pub(crate) fn is_work(&self) -> bool {
        self.has_taken.get() || self.has_trimmed.get() && self.has_pushed.get()
    }

    /// Whether the request has added no job, as when a worker renews a lock. A transaction may add to a sorted set,
    /// because Celery records its running jobs there.
    pub(crate) fn is_upkeep(&self, is_transaction: bool) -> bool {
        !self.has_pushed.get() && if self.has_script.get() { !self.has_scored.get() } else { is_transaction }
    }
}
