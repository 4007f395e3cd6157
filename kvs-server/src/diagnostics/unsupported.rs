//! Logs the first use of each unsupported Redis command, so that an administrator can plan a migration.

use std::collections::BTreeSet;
use std::sync::Mutex;

/// The commands that are already logged. The set needs no size limit, because the names come from a fixed list in
/// `kvs-commands`.
#[derive(Debug, Default)]
pub(crate) struct UnsupportedCommands(Mutex<BTreeSet<&'static str>>);

impl UnsupportedCommands {
    /// Logs the first use of an unsupported command. Includes the name of the client's library, if known.
    pub(crate) fn note(&self, command: &'static str, library: &[u8], connection: u64) {
        if self.0.lock().is_ok_and(|mut logged| logged.insert(command)) {
            let library = (!library.is_empty()).then(|| library.escape_ascii().to_string());
            tracing::warn!(
                command,
                library,
                connection,
                "a client sent a command that this server does not have; docs/redis-compatibility.md names alternatives"
            );
        }
    }
}
