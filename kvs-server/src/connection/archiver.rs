//! Recognizes the requests of the archiver. A stopping member serves only these while it waits for the archive.

use kvs_commands::Request;
use kvs_protocol::Verb;
use kvs_protocol::archive::LogRequest;
use kvs_protocol::maintenance::Maintenance;

use super::reader::Received;
use crate::responses::pending::Task;

/// Whether a request reads the Raft log.
pub(super) fn reads_log(task: &Task) -> bool {
    matches!(task, Task::Maintain(Maintenance::Log(log)) if matches!(**log, LogRequest { seal: None, .. }))
}

/// Whether the archiver sends such requests. They change no key.
pub(super) fn sends(received: &Received) -> bool {
    let Received::Json(task, ..) = received else { return false };
    let Task::Run(Request::Verb(verb, _)) = task else { return reads_log(task) };
    matches!(verb, Verb::Auth { .. } | Verb::Ping | Verb::Info { .. } | Verb::Backup)
}
