//! Implements `kvs-server recover`, which marks a member of a replicated store so that it starts a new group at its
//! next start. The command only writes a marker file into the data directory, and does not open the store.

use std::io::{ErrorKind, Write};
use std::path::PathBuf;

use clap::Args;

use super::result::{Verdict, succeed};
use crate::error::ServerError;

/// See [`Command::Recover`](super::Command::Recover).
#[derive(Debug, Args)]
pub struct Recover {
    /// The data directory of the member
    #[arg(long, value_name = "DIR", env = "KVS_DATA_DIR", hide_env_values = true)]
    data_dir: PathBuf,
}

impl Recover {
    pub(crate) fn run(self, out: &mut dyn Write) -> Result<Verdict, ServerError> {
        let place = self.data_dir.display();
        kvs_raft::leave_at_next_start(&self.data_dir).map_err(|error| match error.kind() {
            ErrorKind::NotFound => ServerError::Configuration(format!(
                "{place} does not belong to a member of a replicated store, or has no data; run recover on the member \
                 that still has the data"
            )),
            _ => ServerError::io(format!("cannot write into {place}"), error),
        })?;
        let mut text = format!(
            "restart the server of {place}: it will leave its group and start a new group with its own data\n\
             writes that only other members have will be lost, and these members need empty data directories to join\n\
             if the store was handed over to a standby, the server refuses to start instead\n\
             if the group still has a majority, this splits it in two; to cancel, delete {place}/raft/LEAVE before the \
             restart"
        );
        if kvs_raft::has_found_damage(&self.data_dir) {
            text += "\nwarning: this member has damaged data; cancel and recover an intact member, or run `repair` on this \
                     one before the restart; see the runbook KvsMembersDamaged";
        }
        succeed(out, &text)
    }
}
