//! Logs the first use of each unsupported Redis command or script, so that an administrator can plan a migration.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

use kvs_protocol::resp::Missing;

/// Maximum number of different scripts that are logged. The limit is needed because some programs generate scripts.
const MAX_SCRIPTS: usize = 100;

#[derive(Debug, Default)]
pub(crate) struct UnsupportedCommands(Mutex<Logged>);

/// The commands and scripts that are already logged.
#[derive(Debug, Default)]
struct Logged {
    /// The logged commands. The set is bounded, because the names come from the protocol's fixed list of unsupported
    /// commands.
    commands: BTreeSet<&'static str>,
    scripts: BTreeSet<String>,
}

impl Logged {
    /// Records a command or script. Returns `true` if it must be logged.
    fn is_new(&mut self, Missing { command, script }: &Missing) -> bool {
        match script {
            None => self.commands.insert(*command),
            Some(script) => self.scripts.len() < MAX_SCRIPTS && self.scripts.insert(script.clone()),
        }
    }
}

impl UnsupportedCommands {
    /// Logs a refused command or script with the client's library, if the client has sent its name.
    pub(crate) fn note(&self, missing: Missing, library: &[u8], connection: u64) {
        if self.0.lock().unwrap_or_else(PoisonError::into_inner).is_new(&missing) {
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
