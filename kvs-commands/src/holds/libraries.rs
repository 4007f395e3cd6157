//! Lists the queue libraries whose jobs are held without a setting, and recognizes their requests, jobs and keys.
//!
//! Invariant: the table has only requests that take a job. A semaphore's token that returned would give a lock two holders.

use std::collections::BTreeMap;

use kvs_engine::Kind;
use kvs_protocol::queues::{queue_of_abandoned, stands_for};
use serde_json::value::RawValue;

use crate::command::Command;
use crate::row::{QueueUse, ScriptName};

// Its scripts take a scheduled job, with `ZRANGEBYSCORE` until version 7.0, and then with `ZRANGE`.
const SIDEKIQ: Library = Library {
    requests: &[
        Pattern::ListPop { name: "queue:*" },
        Pattern::Script { sha1: "f4a8a5467f9f4697a26fdfb839476b9ee52e897c", source_bytes: 180 },
        Pattern::Script { sha1: "000a4c2f82df69db1780053377a2c9b0741570e0", source_bytes: 184 },
    ],
    content: Some(&[&["jid"], &["class"]]),
    names: &["queue:*", "schedule", "retry"],
    namespace: None,
};

// Its `.pidbox` queues have replies to control commands. Other users of its library kombu send the same pops, but their
// messages have no header `task`.
const CELERY: Library = Library {
    requests: &[Pattern::ListPopBeside { mark: "\x06\x16", except: ".pidbox" }],
    content: Some(&[&["properties", "delivery_tag"], &["headers", "task"]]),
    names: &["celery*"],
    namespace: None,
};

const RQ: Library = Library {
    requests: &[Pattern::ListPop { name: "rq:queue:*" }],
    content: None,
    names: &["rq:queue:*"],
    namespace: Some(Namespace { usual: "rq", may_block: true, has_workers_per_queue: true }),
};

const RESQUE: Library = Library {
    requests: &[],
    content: None,
    names: &["resque:queue:*"],
    namespace: Some(Namespace { usual: "resque", may_block: false, has_workers_per_queue: false }),
};

const HUEY: Library = Library {
    requests: &[Pattern::AnyPop { name: "huey.redis.*" }],
    content: None,
    names: &["huey.redis.*"],
    namespace: None,
};

const TASKIQ: Library =
    Library { requests: &[Pattern::ListPop { name: "taskiq" }], content: None, names: &["taskiq"], namespace: None };

const LIBRARIES: [&Library; 6] = [&SIDEKIQ, &CELERY, &RQ, &RESQUE, &HUEY, &TASKIQ];

/// kombu waits on keys with this ending for tokens, which only wake a worker.
const WAKE_KEY_END: &[u8] = b"\x06\x16wake";
/// Celery stores the result of a job under such a key, through a connection that never pops.
const RESULT_KEY_PART: &str = "celery-task-meta-";
/// Lists with these parts have no waiting jobs: Celery's control messages and chords, the running jobs of RQ and of
/// Sidekiq Pro, and Resque's failures.
const OTHER_LIST_PARTS: [&str; 5] = [".pidbox", "celery-task", ":intermediate", "queue:sq|", "resque:failed"];
/// BullMQ keeps running and paused jobs in lists with these endings.
const OTHER_LIST_ENDS: [&[u8]; 2] = [b":active", b":paused"];
/// BullMQ's sorted set of waiting jobs has this ending.
const PRIORITY_SET_END: &[u8] = b":prioritized";

struct Library {
    /// The requests that take its jobs.
    requests: &'static [Pattern],
    /// The paths of the JSON fields that each of its jobs has. They identify a job in `BLPOP` or `BRPOP` of any key.
    content: Option<&'static [&'static [&'static str]]>,
    /// Its usual queues, written as in the setting `redeliver`.
    names: &'static [&'static str],
    namespace: Option<Namespace>,
}

enum Pattern {
    /// `BLPOP` or `BRPOP` of a key for which this name stands.
    ListPop { name: &'static str },
    /// `BLPOP` or `BRPOP` of any key, if one of its keys contains `mark`. Leaves out the keys that contain `except`.
    ListPopBeside { mark: &'static str, except: &'static str },
    /// Any pop of one element from such a key.
    AnyPop { name: &'static str },
    /// A call of this script. Its length saves the digest of other scripts.
    Script { sha1: &'static str, source_bytes: usize },
}

/// A library that pops from the left of keys such as `PREFIX:queue:NAME`. Semaphores have such keys too, so an unusual
/// prefix counts only while the library's set of workers exists.
struct Namespace {
    usual: &'static str,
    /// Whether it sends `BLPOP` as well as `LPOP`.
    may_block: bool,
    /// Whether its workers are in `PREFIX:workers:NAME` instead of `PREFIX:workers`.
    has_workers_per_queue: bool,
}

/// The parts of a key `PREFIX:queue:NAME`.
#[derive(Clone, Copy)]
pub(super) struct Namespaced<'a> {
    pub(super) prefix: &'a [u8],
    pub(super) name: &'a [u8],
}

impl<'a> Namespaced<'a> {
    pub(super) fn of(key: &'a [u8]) -> Option<Self> {
        const MIDDLE: &[u8] = b":queue:";
        let at = memchr::memmem::find(key, MIDDLE)?;
        Some(Self { prefix: &key[..at], name: &key[at + MIDDLE.len()..] })
    }

    /// Whether the prefix is RQ's usual one, possibly inside the prefix of an application.
    pub(super) fn is_usual_for_rq(self) -> bool {
        RQ.namespace.as_ref().is_some_and(|namespace| namespace.is_usual(self))
    }
}

impl Namespace {
    /// Whether the usual prefix is a word of this one, as in `rq`, `shop:rq` or `rq-shop`.
    fn is_usual(&self, key: Namespaced) -> bool {
        key.prefix.split(|byte| !byte.is_ascii_alphanumeric()).any(|word| word == self.usual.as_bytes())
    }

    fn workers(&self, Namespaced { prefix, name }: Namespaced) -> Vec<u8> {
        if self.has_workers_per_queue { [prefix, b":workers:", name].concat() } else { [prefix, b":workers"].concat() }
    }
}

impl Library {
    /// Its namespace, if the library sends this command.
    fn namespace_for(&self, command: &Command) -> Option<&Namespace> {
        let pops_left = command.row.queue_use == Some(QueueUse::PopLeft);
        self.namespace.as_ref().filter(|namespace| pops_left && (namespace.may_block || !command.may_block()))
    }

    /// Whether an element has the names of the library's fields anywhere. This is much cheaper than parsing it.
    fn resembles_job(&self, element: &[u8]) -> bool {
        let has_names = |paths: &[&[&str]]| paths.iter().copied().flatten().all(|name| contains(element, name));
        element.starts_with(b"{") && self.content.is_some_and(has_names)
    }

    fn is_job(&self, element: &[u8]) -> bool {
        self.resembles_job(element) && self.content.into_iter().flatten().all(|path| has_field(element, path))
    }

    fn usual_name(&self, key: &[u8]) -> Option<&'static str> {
        let has_usual_prefix = |namespace: &Namespace| Namespaced::of(key).is_some_and(|key| namespace.is_usual(key));
        let is_in_namespace = self.namespace.as_ref().is_some_and(has_usual_prefix);
        self.names.iter().copied().find(|name| is_in_namespace || stands_for(name, key))
    }
}

impl Pattern {
    /// Adds the positions of the keys from which a command of this pattern takes a job.
    fn add_queues(&self, command: &Command, queues: &mut Vec<usize>) {
        let mut add_keys_with = |test: &dyn Fn(&[u8]) -> bool| {
            queues.extend(command.key_positions().filter(|position| test(command.word(*position))));
        };
        match (self, command.row.script) {
            (Self::ListPop { name }, None) if is_list_pop(command) => {
                add_keys_with(&|key| stands_for(name, key));
            }
            (Self::ListPopBeside { mark, except }, None)
                if is_list_pop(command) && keys(command).any(|key| contains(key, mark) && !has_tokens(key)) =>
            {
                add_keys_with(&|key| !contains(key, except));
            }
            (Self::AnyPop { name }, None) => add_keys_with(&|key| stands_for(name, key)),
            (Self::Script { sha1, source_bytes }, Some(form))
                if is_script(form, command.word(1), sha1, *source_bytes) =>
            {
                add_keys_with(&|_| true);
            }
            _ => {}
        }
    }
}

/// The name of a library's usual queues that stands for this key.
#[must_use]
pub fn usual_name(key: &[u8]) -> Option<&'static str> {
    LIBRARIES.iter().find_map(|library| library.usual_name(key))
}

/// Whether the elements of a queue's key are jobs that wait for a worker, and not scheduled, running or failed ones.
#[must_use]
pub fn has_waiting_jobs(key: &[u8], kind: Kind) -> bool {
    match kind {
        Kind::List => {
            let is_of_bullmq = OTHER_LIST_ENDS.iter().any(|end| key.ends_with(end)) && usual_name(key).is_none();
            let has_other_part = OTHER_LIST_PARTS.iter().any(|part| contains(key, part));
            !(is_of_bullmq || has_other_part || has_tokens(key) || queue_of_abandoned(key).is_some())
        }
        Kind::SortedSet => HUEY.usual_name(key).is_some() || key.ends_with(PRIORITY_SET_END),
        _ => false,
    }
}

/// Whether a key has the result of a job, which its worker stores through a connection that never pops.
pub(crate) fn has_result(key: &[u8]) -> bool {
    contains(key, RESULT_KEY_PART)
}

/// Adds the positions of the keys from which a pop or a script certainly takes the job of a library. A position may repeat.
pub(super) fn add_queues(command: &Command, queues: &mut Vec<usize>) {
    for library in LIBRARIES {
        library.requests.iter().for_each(|pattern| pattern.add_queues(command, queues));
        if let Some(namespace) = library.namespace_for(command) {
            let is_usual = |at: &usize| Namespaced::of(command.word(*at)).is_some_and(|key| namespace.is_usual(key));
            queues.extend(command.key_positions().filter(is_usual));
        }
    }
}

/// Whether a library would take a job from this key with this command, if the user names the key in `redeliver`.
pub(super) fn fits_name(command: &Command, key: &[u8]) -> bool {
    command.row.runs_script() || may_take_unusual_job(command, key)
}

/// Whether the element or the [workers](worker_sets) may show that a pop has taken a job from this key.
pub(super) fn may_take_unusual_job(command: &Command, key: &[u8]) -> bool {
    is_list_pop(command) || command.row.queue_use == Some(QueueUse::PopLeft) && Namespaced::of(key).is_some()
}

/// Whether the content of a popped element shows that it is a job. A pop that does not block is no evidence, because
/// an administrator removes a bad job that way.
pub(super) fn is_job(command: &Command, element: &[u8]) -> bool {
    is_list_pop(command) && LIBRARIES.iter().any(|library| library.is_job(element))
}

/// The keys of the sets of workers that would make each element of this key a job.
pub(super) fn worker_sets(command: &Command, key: &[u8]) -> impl Iterator<Item = Vec<u8>> {
    let namespaces = LIBRARIES.into_iter().filter_map(|library| library.namespace_for(command));
    namespaces.filter_map(move |namespace| Some(namespace.workers(Namespaced::of(key)?)))
}

/// Whether the worker of this job may drop it, and then close its connection in order. Celery does so if it fails to
/// record the job through its second connection.
pub(super) fn may_be_dropped(job: &[u8]) -> bool {
    CELERY.resembles_job(job)
}

/// Whether a key has tokens, which are never held.
pub(super) fn has_tokens(key: &[u8]) -> bool {
    key.ends_with(WAKE_KEY_END)
}

/// Whether the command is `BLPOP` or `BRPOP`.
fn is_list_pop(command: &Command) -> bool {
    matches!(command.row.queue_use, Some(QueueUse::PopLeft | QueueUse::PopRight)) && command.may_block()
}

fn keys(command: &Command) -> impl Iterator<Item = &[u8]> {
    command.key_positions().map(|position| command.word(position))
}

fn contains(bytes: &[u8], part: &str) -> bool {
    memchr::memmem::find(bytes, part.as_bytes()).is_some()
}

fn has_field(json: &[u8], path: &[&str]) -> bool {
    let Some((name, rest)) = path.split_first() else { return true };
    let fields: BTreeMap<String, &RawValue> = serde_json::from_slice(json).unwrap_or_default();
    fields.get(*name).is_some_and(|value| has_field(value.get().as_bytes(), rest))
}

fn is_script(form: ScriptName, word: &[u8], sha1: &str, source_bytes: usize) -> bool {
    match form {
        ScriptName::Digest => word.eq_ignore_ascii_case(sha1.as_bytes()),
        ScriptName::Source => word.len() == source_bytes && sha1_smol::Sha1::from(word).hexdigest() == sha1,
        ScriptName::Function => false,
    }
}
