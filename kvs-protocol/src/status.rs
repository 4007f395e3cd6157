//! Defines the response to `/status` on the admin port. The server writes it; the operator and the client read it.
//!
//! Invariant: the response of every released server parses. A missing field has its default, and an unknown field or
//! value is ignored.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::events::Event;
use crate::{archive, hand_over, shards};

/// The state of one server.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Status {
    /// The version of the server.
    pub version: String,
    /// The commit, if the build has named one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub commit: Option<String>,
    /// `ready`, or why the server is not ready. A member also needs [`Replication::not_ready`] to be `None`.
    pub state: String,
    /// The address for clients.
    pub addr: Option<SocketAddr>,
    /// Whether clients must use TLS.
    pub tls: bool,
    /// Whether clients must authenticate.
    pub authentication: bool,
    /// The first 16 bits of the SHA-256 of the token file in use, which tell its versions apart. `None` without such a
    /// file, and if a token is so short that these bits would help to guess it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tokens_check: Option<u16>,
    /// The time since the server has last refused a missing or wrong token; `None` if it never has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token_refused_seconds_ago: Option<u64>,
    /// The name of the engine.
    pub engine: String,
    /// The strategy of the thread pool.
    pub pool: String,
    /// The configured number of pool threads.
    pub threads: u32,
    /// When the log is fsynced.
    pub sync: String,
    /// The data directory.
    pub data_dir: String,
    /// The name of the store; on Kubernetes, `namespace/name`. Like both ids, it is `None` until the data is open.
    pub store: Option<String>,
    /// The id that all members share.
    pub store_id: Option<String>,
    /// The id of this server's data directory.
    pub node_id: Option<String>,
    /// The time since the start of the server.
    pub uptime_seconds: u64,
    /// The number of open connections of clients.
    pub connections: i64,
    /// The number of keys; `None` while the server opens its data, and with the engine `sled`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keys: Option<u64>,
    /// Whether writes are refused because the volume is full. Every server reports it.
    pub read_only: Option<bool>,
    /// `Some(true)` if the settings name a cache, which the server evicts before the volume is full.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub evicts: Option<bool>,
    /// `None` while the server opens its data.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub volume: Option<Volume>,
    /// `None` for a server without shards.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shards: Option<shards::Status>,
    /// `None` if the server does not replicate its data, or is still opening it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replication: Option<Replication>,
    /// `None` except for `kvs-server restore --standby`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub standby: Option<hand_over::Following>,
    /// The queues that the settings name.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub queues: Vec<Queue>,
    /// The names in the setting `redeliver`, and those of the other queues that have had holds; `None` without any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub redeliver: Option<Vec<Redelivered>>,
    /// The latest elections, flushes, restores and full volumes, oldest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub events: Vec<Event>,
    /// The further statistics, which depend on the engine.
    #[serde(flatten)]
    pub statistics: Map<String, Value>,
}

/// The file system that holds the data.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Volume {
    /// Its size.
    pub capacity_bytes: u64,
    /// Its free space.
    pub available_bytes: u64,
}

/// A key that the setting `queues` names, or all other queues with one name, such as `queue:*`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Queue {
    /// The number of its database.
    pub database: u8,
    /// Its name.
    pub key: String,
    /// Its elements; `None` for a string, for a key of another shard, and while the store can't be read.
    pub length: Option<u64>,
    /// For a stream with consumer groups, the entries that the slowest group has not received.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub undelivered: Option<u64>,
    /// How long its oldest job has waited at least; `None` if its elements don't wait for a worker.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub oldest_job_age_seconds: Option<u64>,
}

/// A key or a prefix whose popped jobs are held.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Redelivered {
    /// The number of its database.
    pub database: u8,
    /// Its name. That of a prefix ends with `*`.
    pub key: String,
    /// The sums over its queues; `None` while the store can't be read.
    pub jobs: Option<HeldJobs>,
    /// The pops of this server's clients that have got a hold since its start.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub protected: Option<u64>,
}

/// Counts the jobs that were popped, but not confirmed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct HeldJobs {
    /// Those that are held now.
    pub held: u64,
    /// Those that have returned to their queue since the start of this server.
    pub returned: u64,
    /// Those that no longer return.
    pub abandoned: u64,
}

/// One member's view of its group.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Replication {
    /// The address of this member in `members`.
    pub address: String,
    /// The role of this member.
    pub role: Role,
    /// The address of the leader, if there is one.
    pub leader: Option<String>,
    /// The Raft term of this member.
    pub term: u64,
    /// The term and index of the last log entry. An older server with an empty log reports `None`, even in a group.
    pub last_entry: Option<(u64, u64)>,
    /// How many more voters can fail before the group loses its majority. Only the leader reports this.
    pub spare_members: Option<usize>,
    /// The members of the group.
    pub members: Vec<Member>,
    /// Why clients should not use this member; `None` if they can.
    pub not_ready: Option<String>,
    /// On a follower, the committed entries that it has not applied. On the leader, the entries that the slowest member
    /// lacks.
    pub lag: u64,
    /// The lowest level of all members.
    pub level: u32,
    /// Why the member can't found, join or change its group.
    pub problem: Option<String>,
    /// Everything that the group or its archive lacks, as far as this member can tell, in sentences for users.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// The other members that do not respond.
    pub unreachable: Vec<Unreachable>,
    /// The other members that respond.
    pub peers: Vec<Peer>,
    /// The number of elections that this member has seen.
    pub elections: u64,
    /// The number of batches that failed because of the replication.
    pub failed_proposals: u64,
    /// The last report of the archiver; `None` for a store without an archive.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub archive: Option<archive::Progress>,
    /// The successor of a store that serves no key any more.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sealed_for: Option<hand_over::Successor>,
    /// Whether any member of the group is shutting down, and needs the archiver to upload at once.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_stopping_member: bool,
    /// How long this member has delayed its shutdown; `None` unless the archive lacks some of its writes meanwhile.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unarchived_for_ms: Option<u64>,
}

impl Replication {
    /// The members that vote.
    pub fn voters(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| member.votes)
    }
}

/// The role of a member.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Role {
    /// The member determines the order of all writes.
    Leader,
    /// The member does not vote: it is new, or it has lost its data.
    Learner,
    /// The member votes, and follows a leader or waits for one.
    #[default]
    #[serde(other)]
    Follower,
}

/// One member of a group.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Member {
    /// The address at which the other members reach it.
    pub address: String,
    /// Whether it is a voter.
    pub votes: bool,
    /// How many log entries it lacks. Only the leader reports this.
    pub missing_entries: Option<u64>,
    /// How many committed entries it lacks, by the leader's latest report. Every member with a leader reports this.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lag: Option<u64>,
    /// The address at which clients reach it; `None` while it does not respond.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_address: Option<String>,
}

/// Another member that responds.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Peer {
    /// Its address.
    pub address: String,
    /// The level of its server.
    pub level: u32,
    /// The shortest recent round trip to it.
    pub round_trip_seconds: f64,
    /// Its clock minus the clock of this machine.
    pub clock_offset_seconds: Option<f64>,
    /// The time since its last response.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub silent_seconds: Option<f64>,
}

/// Another member that does not respond.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unreachable {
    /// Its address.
    pub address: String,
    /// The kind of the failure.
    pub cause: Cause,
    /// The cause and the next step, for users.
    pub message: String,
}

/// Why a member can't be reached. The most specific cause is first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Cause {
    /// Its release is too old for this member.
    TooOld,
    /// The members have different secrets.
    Secret,
    /// Its name can't be resolved.
    Dns,
    /// The connection times out.
    Timeout,
    /// The connection is refused.
    Refused,
    /// Any other failure.
    #[serde(other)]
    Other,
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn responses_of_older_and_newer_servers_parse() {
        let older = json!({"readOnly": false, "segments": 2, "replication": {"role": "leader", "members": []}});
        let status = Status::deserialize(older).unwrap();
        assert_eq!((status.read_only, status.keys, &status.statistics["segments"]), (Some(false), None, &json!(2)));
        assert_eq!(status.replication, Some(Replication { role: Role::Leader, ..Replication::default() }));

        let unreachable = json!([{"address": "a:1", "cause": "new", "message": ""}]);
        let newer = Replication::deserialize(json!({"role": "new", "new": 1, "unreachable": unreachable})).unwrap();
        assert_eq!((newer.role, newer.unreachable[0].cause), (Role::Follower, Cause::Other));
    }
}
