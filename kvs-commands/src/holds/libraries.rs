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
        fragile_jobs: None,
    },
    // Celery names the keys of a queue's priorities in each pop. Its `.pidbox` queues have replies to control commands.
    // It records a job through a second connection. If that fails, it drops the job, and closes in order.
    // Other users of its library kombu send the same pops, but their messages have no header `task`.
    Library {
        requests: &[Pattern::PopBeside { mark: "\x06\x16", except: ".pidbox" }],
        names: &["celery*"],
        fragile_jobs: Some(&[r#""delivery_tag""#, r#""task""#]),
    },
    // RQ
    Library { requests: &[Pattern::Pop { prefix: "rq:queue:" }], names: &["rq:queue:*"], fragile_jobs: None },
    // Huey
    Library { requests: &[Pattern::Pop { prefix: "huey.redis." }], names: &["huey.redis.*"], fragile_jobs: None },
];

struct Library {
    /// The requests that take its jobs.
    requests: &'static [Pattern],
    /// Its usual queues, written as in the setting `redeliver`.
    names: &'static [&'static str],
    /// The texts that each of its jobs contains, if a worker may drop its job and then close its connection in order.
    fragile_jobs: Option<&'static [&'static str]>,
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

/// The name of a library's usual queues that stands for this key.
#[must_use]
pub fn usual_name(key: &[u8]) -> Option<&'static str> {
    LIBRARIES.iter().flat_map(|library| library.names).copied().find(|name| stands_for(name, key))
}

/// The positions of the keys from which a pop or a script takes the job of a library. A position may repeat.
pub(super) fn queues(command: &Command) -> impl Iterator<Item = usize> {
    LIBRARIES.iter().flat_map(|library| library.requests).flat_map(|pattern| pattern.queues(command))
}

/// Whether an orderly close is evidence that the client of a pop has the job in this reply.
#[must_use]
pub fn close_confirms(reply: &[u8]) -> bool {
    let mut fragile = LIBRARIES.iter().filter_map(|library| library.fragile_jobs);
    !fragile.any(|texts| texts.iter().all(|text| contains(reply, text)))
}

fn keys(command: &Command) -> impl Iterator<Item = &[u8]> {
    command.key_positions().map(|position| command.word(position))
}

fn contains(bytes: &[u8], part: &str) -> bool {
    memchr::memmem::find(bytes, part.as_bytes()).is_some()
}

fn is_script(form: ScriptName, word: &[u8], sha1: &str, source_bytes: usize) -> bool {
    match form {
        ScriptName::Digest => word.eq_ignore_ascii_case(sha1.as_bytes()),
        ScriptName::Source => word.len() == source_bytes && sha1_smol::Sha1::from(word).hexdigest() == sha1,
        ScriptName::Function => false,
    }
}
