//! Logs and runs the requests about a whole group, which only `kvs-client` sends.

use kvs_commands::Shards;
use kvs_protocol::archive::LogRequest;
use kvs_protocol::compact::{self, CompactRequest};
use kvs_protocol::events::EventKind;
use kvs_protocol::{ErrorCode, WireError};

use super::Handler;
use super::members::Question;
use crate::access::Session;
use crate::audit;
use crate::responses::peer::Peer;
use crate::responses::reply::Reply;

/// The error of a server without a Raft log.
const NO_LOG: &str = "this server has no Raft log; restart it as a group of one, with the engine kvs and \
                      --replication-members 127.0.0.1:4001 --replication-self 127.0.0.1:4001";

impl Handler {
    /// A seal needs no more rights than reading the log, because each archiver must be able to seal its store after a forced
    /// hand-over.
    pub(super) fn read_log(&self, request: LogRequest, session: &Session, peer: &Peer) -> Reply {
        log_acts(&request, session, peer);
        let Some(log) = &self.group_log else {
            // In a group, the log tells all members of a restore.
            if let keys @ Some(_) = request.restored {
                self.server_info.record(EventKind::Restore { keys });
            }
            return Reply::Refused(WireError::new(ErrorCode::NotSupported, NO_LOG));
        };
        log.stream(request).unwrap_or_else(Reply::Refused)
    }

    /// Blocks until the forfeit is in the log.
    pub(super) fn forfeit(&self, peer: &Peer) -> Reply {
        audit::act(peer, "forfeit", None, "gives up the keys of a lost shard");
        match &self.group_log {
            Some(log) if self.server_info.shards.as_deref().is_some_and(has_lost_data) => {
                log.forfeit().unwrap_or_else(Reply::Refused)
            }
            _ => {
                let message = "this is not a shard that has lost its data; nothing was changed";
                Reply::Refused(WireError::new(ErrorCode::InvalidRequest, message))
            }
        }
    }

    /// Blocks until the other members have answered.
    pub(super) fn compact(&self, request: CompactRequest, peer: &Peer) -> Reply {
        if request.start.is_some() {
            if self.server_info.shards.as_ref().is_some_and(|shards| shards.is_moving()) {
                let message = "slots are moving between shards; compact when they have arrived";
                return Reply::Refused(WireError::new(ErrorCode::Busy, message));
            }
            audit::act(peer, "compact", None, "starts the compaction of a member");
        }
        self.members.ask_all(&Question::Compact(request), compact::SECTION, &self.server_info)
    }
}

fn log_acts(request: &LogRequest, session: &Session, peer: &Peer) {
    // An archiver reads every few seconds.
    if request.after.is_some() && session.begins_to_read_log() {
        audit::act(peer, "log", None, "begins to read the log of all writes");
    }
    if let Some(to) = request.seal {
        audit::act(peer, "hand-over", None, &format!("hands the store over to {to}"));
    }
    if request.adopt_shards {
        audit::act(peer, "adopt-shards", None, "lets this shard 0 replace a former one");
    }
    if let Some(keys) = request.restored {
        audit::act(peer, "restore", None, &format!("has restored {keys} keys"));
    }
}

/// Whether a shard of a store with several shards serves no slot. A restored shard waits for shard 0 in the same way,
/// but has a record of its slots, and so ignores a forfeit.
fn has_lost_data(shards: &Shards) -> bool {
    let status = shards.status();
    shards.is_split() && status.map.is_none() && status.slots.is_empty()
}
