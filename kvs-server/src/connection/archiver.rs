//! Recognizes the requests of the archiver. A stopping member serves only these while it waits for the archive.

use kvs_protocol::Verb;

use super::reader::Received;

/// Whether a request only reads the Raft log.
pub(super) fn reads_log(verb: &Verb) -> bool {
    matches!(verb, Verb::Log(log) if log.seal.is_none())
}

/// Whether the archiver sends such requests. They change no key.
pub(super) fn sends(received: &Received) -> bool {
    let Received::Json { verb, .. } = received else { return false };
    reads_log(verb) || matches!(verb, Verb::Auth { .. } | Verb::Ping | Verb::Info { .. } | Verb::Backup)
}
