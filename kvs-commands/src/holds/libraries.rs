//! Lists the queue libraries whose jobs are held without a setting, and recognizes their requests.
//!
//! Invariant: the table has only requests that take a job. A semaphore's token that returned would give a lock two holders.

use kvs_protocol::queues::stands_for;

use crate::command::Command;
use crate::row::ScriptName;

const LIBRARIES: &[Library] = &[
    // Sidekiq. Its scripts take a scheduled job, with `ZRANGEBYSCORE` until version 7.0, and then with `ZRANGE`.
    Library {
        requests: &[
            Pattern::Pop { prefix: "queue:" },
            Pattern::Script { sha1: "f4a8a5467f9f4697a26fdfb839476b9ee52e897c", source_bytes: 180 },
            Pattern::Script { sha1: "000a4c2f82df69db1780053377a2c9b0741570e0", source_bytes: 184 },
        ],
        names: &["queue:*", "schedule", "retry"],
        close_confirms: true,
    },
    // Celery names the keys of a queue's priorities in each pop. Its `.pidbox` queues have replies to control commands.
    // It records a job through a second connection. If that fails, it drops the job, and closes in order.
    Library {
        requests: &[Pattern::PopBeside { mark: "\x06\x16", except: ".pidbox" }],
        names: &["celery*"],
        close_confirms: false,
    },
    // RQ
    Library { requests: &[Pattern::Pop { prefix: "rq:queue:" }], names: &["rq:queue:*"], close_confirms: true },
    // Huey
    Library { requests: &[Pattern::Pop { prefix: "huey.redis." }], names: &["huey.redis.*"], close_confirms: true },
];

struct Library {
    /// The requests that take its jobs.
    requests: &'static [Pattern],
    /// Its usual queues, written as in the setting `redeliver`.
    names: &'static [&'static str],
    /// Whether a worker that closes its connection in order still has its job.
    close_confirms: bool,
}

enum Pattern {
    /// `BLPOP` or `BRPOP` of a key with this prefix.
    Pop { prefix: &'static str },
    /// `BLPOP` or `BRPOP` of any key, if one of its keys contains `mark`. Leaves out the keys that contain `except`.
    PopBeside { mark: &'static str, except: &'static str },
    /// A call of this script. Its length saves the digest of other scripts.
    Script { sha1: &'static str, source_bytes: usize },
}

impl Pattern {
    /// The positions of the keys from which a command of this pattern takes a job.
    fn queues(&self, command: &Command) -> Vec<usize> {
        let keys_with = |test: &dyn Fn(&[u8]) -> bool| -> Vec<usize> {
            command.key_positions().filter(|position| test(command.word(*position))).collect()
        };
        match (self, command.row.script) {
            (Self::Pop { prefix }, None) => keys_with(&|key| key.starts_with(prefix.as_bytes())),
            (Self::PopBeside { mark, except }, None) if keys(command).any(|key| contains(key, mark)) => {
                keys_with(&|key| !contains(key, except))
            }
            (Self::Script { sha1, source_bytes }, Some(form))
                if is_script(form, command.word(1), sha1, *source_bytes) =>
            {
                keys_with(&|_| true)
            }
            _ => Vec::new(),
        }
    }
}

impl Library {
    /// Whether a command is one of its requests, or names one of its usual queues.
    fn may_have_sent(&self, command: &Command) -> bool {
        let is_usual = |key| self.names.iter().any(|name| stands_for(name, key));
        keys(command).any(is_usual) || self.requests.iter().any(|pattern| !pattern.queues(command).is_empty())
    }
}

/// The name of a library's usual queues that stands for this key.
#[must_use]
pub fn usual_name(key: &[u8]) -> Option<&'static str> {
    LIBRARIES.iter().flat_map(|library| library.names).copied().find(|name| stands_for(name, key))
}

/// The positions of the keys from which a pop or a script takes the job of a library. A position may repeat.
pub(super) fn queues(command: &Command) -> impl Iterator<Item = usize> {
    LIBRARIES.iter().flat_map(|library| library.requests).flat_map(|pattern| pattern.queues(command))
}

/// Whether an orderly close is evidence that the client of this pop has its job.
pub(super) fn close_confirms(command: &Command) -> bool {
    LIBRARIES.iter().all(|library| library.close_confirms || !library.may_have_sent(command))
}

fn keys(command: &Command) -> impl Iterator<Item = &[u8]> {
    command.key_positions().map(|position| command.word(position))
}

fn contains(key: &[u8], part: &str) -> bool {
    key.windows(part.len()).any(|window| window == part.as_bytes())
}

fn is_script(form: ScriptName, word: &[u8], sha1: &str, source_bytes: usize) -> bool {
    match form {
        ScriptName::Digest => word.eq_ignore_ascii_case(sha1.as_bytes()),
        ScriptName::Source => word.len() == source_bytes && sha1_smol::Sha1::from(word).hexdigest() == sha1,
        ScriptName::Function => false,
    }
}
