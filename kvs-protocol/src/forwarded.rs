//! Describes what a command takes along to the leader of a group, besides its words. FORMAT.md has the JSON.

use serde::{Deserialize, Serialize};

/// What the client's member has recorded for a command.
#[derive(Debug, Clone, Default)]
pub struct ClientContext {
    /// A number for the connection that has sent the command. It is unique among the members of a group.
    pub client: Option<u64>,
    /// `None` unless the command blocks.
    pub attempt: Option<Attempt>,
    /// The stamp of each watched key of a transaction.
    pub stamps: Option<Vec<u64>>,
    /// `None` unless the command may take a job.
    pub hold: Option<Hold>,
}

/// One try of a blocking command whose client takes turns with the clients of other members.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attempt {
    /// The id of the client's member.
    pub member: u64,
    /// Why the command is tried.
    pub cause: AttemptCause,
}

/// Asks that a command keep a copy of the job that it takes, until its client has the job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hold {
    /// A number that no other command of the group has.
    pub id: u64,
    /// The positions of the words that name the queues whose jobs are held.
    pub queues: Vec<usize>,
    /// Whether an element of another key is held too, if the command recognizes it as a job.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub recognizes: bool,
}

/// Why a blocking command is tried.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum AttemptCause {
    /// The client has sent it.
    #[default]
    Sent,
    /// One of its keys has changed.
    Woken,
    /// The client has left an element to an older waiter, which has had enough time to take it.
    Overdue,
}
