//! Authorizes, logs and runs the requests about a whole group, which only `kvs-client` sends.

use kvs_commands::Scope;
use kvs_commands::json::BACKUP;
use kvs_protocol::archive::LogRequest;
use kvs_protocol::compact::{self, CompactRequest};
use kvs_protocol::maintenance::Maintenance;
use kvs_protocol::{ErrorCode, WireError};

use super::Handler;
use super::group_log::GroupLog;
use super::members::Question;
use crate::access::Session;
use crate::audit;
use crate::responses::peer::Peer;
use crate::responses::reply::Reply;

impl Handler {
    /// The log exposes as much as a backup. A seal needs no further right, because each archiver must be able to seal
    /// its store after a forced hand-over. A forfeit is like a flush.
    pub(crate) fn maintain(&self, request: Maintenance, session: &Session, peer: &Peer) -> Reply {
        let scope = if matches!(request, Maintenance::Log(_)) { Scope::DATABASES } else { Scope::ALL };
        if let Err(refusal) = session.authorize(BACKUP.role(), || scope, || "this command") {
            return Reply::Refused(refusal);
        }
        match &request {
            Maintenance::Log(request) => log_acts(request, session, peer),
            Maintenance::Forfeit {} => audit::act(peer, "forfeit", None, "gives up the keys of a lost shard"),
        }
        GroupLog::serve(self.group_log.as_ref(), request, self.server_info.shards.as_deref())
    }

    /// Blocks until the other members have answered. A compaction removes no key, so it needs the rights of a backup.
    pub(crate) fn compact(&self, request: CompactRequest, session: &Session, peer: &Peer) -> Reply {
        if let Err(refusal) = session.authorize(BACKUP.role(), || Scope::DATABASES, || "compact") {
            return Reply::Refused(refusal);
        }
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
    if let Some(keys) = request.restored {
        audit::act(peer, "restore", None, &format!("has restored {keys} keys"));
    }
}
