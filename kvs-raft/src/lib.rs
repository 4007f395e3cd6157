//! Replicates a store across several members with Raft, so that the store survives the loss of a minority of them. A
//! *member* is one server, and the *group* is the Raft cluster that the members form. [`ReplicatedStore`] implements
//! the engine interface for one member.
//!
//! The openraft crate replicates the log, counts votes and commits entries. This crate adds the disk, the network, the
//! timing of elections and the execution of requests. No other crate of this project uses openraft's types.
//!
//! Each member keeps its Raft log and its vote in the subdirectory `raft` of its data directory. It listens for the
//! other members on the TCP port of its configured address. Raft runs on a thread of its own, the *Raft thread*.
//!
//! # Parts
//!
//! Each part imports only the parts below it.
//!
//! | part | contents |
//! |---|---|
//! | `replicated.rs`, `member.rs`, `run.rs` | the engine interface; opening a member; starting its tasks |
//! | `archive` | reads the log for the archiver, and replays it |
//! | `peer_server.rs` | serves the connections of the other members |
//! | `clients` | reports subscribers to the leader, and asks the other members about their clients |
//! | `shards` | moves slots between the groups of a store, and relays their messages |
//! | `group` | founding, membership, elections, rebuilding a member, status |
//! | `execution` | rounds on the leader, forwarding on a follower, confirmation of reads |
//! | `node.rs` | the running openraft node |
//! | `subscribers.rs` | the leader's counts of subscribers |
//! | `peers` | messages between members, connections, probes |
//! | `requests` | the queue between the threads of clients and the Raft thread |
//! | `panics.rs` | makes a panic on the Raft thread fatal |
//! | `storage` | log entries, the log, the vote, the state machine, snapshots |
//! | `ownership` | the slots that this group serves, if it is a shard |
//! | `base` | the machine, tasks, timeouts, levels |
//!
//! # Writes
//!
//! Every member accepts every request, and a follower forwards it to the leader. Clients therefore need no knowledge
//! of the group, and a request to a follower costs one more round trip.
//!
//! The leader runs the queued requests as one *round*, and appends their effects to the log as one entry. When a
//! majority has fsynced the entry, each member applies it to its own [`KvStore`](kvs_engine::KvStore), and the clients
//! get their results. The next round does not wait for that: it reads the unapplied effects from an *overlay*.
//!
//! The log holds effects instead of commands. So a script need not be deterministic, and an older member can apply a
//! command that it does not have. In return, the leader runs all writes, and a small change of a large value logs the
//! whole value.
//!
//! If a follower loses the leader's response, it finds the result in its own log, as a *receipt*. It resends only the
//! requests that have had no effect. Receipts make entries larger, but need no table of clients.
//!
//! # Reads
//!
//! Reads are linearizable. The leader reads from its own store when a majority has acknowledged a heartbeat that was
//! sent after the read arrived. A lease would save this round trip, but would depend on the clocks. A read of a key
//! with a write in progress is queued behind that write. Scans and backups read the store of the member that receives
//! them.
//!
//! A follower sends reads with its term. If the leader serves in that term, and both members are a majority, the leader
//! needs no heartbeat. Most forwarded reads get no receipt, so their values stay out of the log.
//!
//! # Subscribers
//!
//! Each member reports the numbers of its subscribers to the leader, which keeps them in memory and returns its position
//! in the log. A subscription gets the messages between the positions of its two reports.
//!
//! # Log and snapshots
//!
//! Only the log and the vote are fsynced for a request. The store records the last applied entry with its data, and a
//! restart applies the later entries again. Each write thus reaches the disk twice, but waits for one fsync.
//!
//! The log is purged when the store has fsynced its entries. A member that lacks purged entries receives a *snapshot*,
//! a copy of the leader's store. The copy is made only when it is sent, so a healthy group keeps none.
//!
//! # Elections and membership
//!
//! A follower campaigns when it has received neither heartbeats nor *probes* from the leader. Probes come from other
//! threads, so a slow disk causes no election. A leader that stops transfers its leadership first.
//!
//! The members are configured as a list of addresses, and the leader changes the membership until it matches the list.
//! A member that has lost its data joins under a new node id, because its earlier votes and entries are lost. Without
//! a majority, the group serves no writes and no linearizable reads until a user calls [`leave_at_next_start`].
//!
//! Members of two consecutive releases can form a group. Each reports its *level*, and refuses a member whose level is
//! too low.
//!
//! # Tests
//!
//! `simulation` runs real members on one thread, with a virtual clock and a faulty network. A seed determines the order
//! of all events. For that, members reach the network, timers and random numbers only through `base`.

mod archive;
mod base;
mod clients;
#[cfg(test)]
mod compatibility;
mod execution;
mod group;
mod member;
mod node;
mod ownership;
mod panics;
mod peer_server;
mod peers;
mod replicated;
mod requests;
mod run;
mod shards;
#[cfg(test)]
mod simulation;
mod storage;
mod subscribers;

pub use archive::key::{KeyChange, KeyFilter};
pub use archive::replay::{Replay, Replayed};
pub use archive::stopped::StoppedLog;
pub use group::health::Health;
pub use group::recover::found_at_next_start;
pub use group::recover::has_found_damage;
pub use group::recover::leave_at_next_start;
pub use group::repair::MemberRepair;
pub use group::status::{MemberStatus, Role, Status};
pub use member::Group;
pub use ownership::{ShardSettings, Wanted};
pub use replicated::ReplicatedStore;
pub use requests::programs::{Attached, NoPrograms, Programs};
pub use storage::source::record_replaced;
pub use storage::verify::verify_member;
