//! Logs the first use of each unsupported Redis command or script, so that an administrator can plan a migration.

use std::collections::BTreeSet;
use std::sync::Mutex;

use kvs_protocol::resp::Missing;

/// Maximum number of different scripts that are logged. The limit is needed because some programs generate scripts.
const MAX_SCRIPTS: usize = 100;

/// The commands and scripts that are already logged. The set of commands needs no size limit, because the names come
/// from a fixed list in `kvs-protocol`.
#[derive(Debug, Default)]
pub(crate) struct UnsupportedCommands {
    commands: Mutex<BTreeSet<&'static str>>,
    scripts: Mutex<BTreeSet<String>>,
}

impl UnsupportedCommands {
    /// Records a command or script. Returns `true` if it must be logged.
    fn is_new(&self, Missing { command, script }: &Missing) -> bool {
        let Some(script) = script else { return self.commands.lock().is_ok_and(|mut logged| logged.insert(command)) };
        self.scripts.lock().is_ok_and(|mut logged| logged.len() < MAX_SCRIPTS && logged.insert(script.clone()))
    }

    /// Logs the first use of an unsupported command or script. Includes the name of the client's library, if known.
    pub(crate) fn note(&self, missing: Missing, library: &[u8], connection: u64) {
        if self.is_new(&missing) {
            let Missing { command, script } = missing;
            let library = (!library.is_empty()).then(|| library.escape_ascii().to_string());
            tracing::warn!(
                command,
                library,
                script,
                connection,
                "a client sent a command that this server does not have; docs/redis-compatibility.md names alternatives"
            );
        }
    }
}
