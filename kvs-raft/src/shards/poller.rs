//! Defines `Poller`, with which the leader of shard 0 asks one shard for its report.
//!
//! Invariant: a shard counts as unreachable while the shard 0 in its own map is another group that still runs, or is
//! at other addresses without a user's consent. So a restored copy of shard 0, or a store with a wrong address in its
//! settings, takes over no shard of another store.

use std::time::Duration;

use kvs_protocol::shards::Shard;
use openraft::Instant as _;

use super::leader::{Failure, Leader};
use super::link::Link;
use super::review::Seen;
use crate::base::tasks::{Instant, timeout};
use crate::peers::shard_messages::Report;

pub(super) struct Poller {
    shard: Contact,
    /// The shard 0 that the shard's own map names.
    its_shard_0: Contact,
}

struct Contact {
    link: Link,
    silent_since: Option<Instant>,
}

impl Poller {
    pub(super) fn new(leader: &Leader, number: u32) -> Self {
        let contact = |link| Contact { link, silent_since: None };
        Self { shard: contact(Link::new(leader, number)), its_shard_0: contact(Link::to_namesake(leader)) }
    }

    pub(super) const fn link(&mut self) -> &mut Link {
        &mut self.shard.link
    }

    /// Asks `shard`, which is one of `all`, and waits up to `limit` for each answer.
    pub(super) async fn poll(&mut self, leader: &Leader, shard: &Shard, all: &[Shard], limit: Duration) -> Seen {
        let seen = self.shard.ask(leader, &shard.members, limit).await;
        let Some(others) = members_of_shard_0(&seen).filter(|it| !it.contains(&leader.node.own.address)) else {
            self.its_shard_0.silent_since = None;
            return seen;
        };
        match self.its_shard_0.ask(leader, others, limit).await {
            Seen::Report(Report { record: Some(record), .. })
                if Some(&record.group) != leader.node.frontend.store.group().as_ref() =>
            {
                Seen::Unreachable(format!("it belongs to another store, whose shard 0 runs at {}", others.join(", ")))
            }
            Seen::Silent => Seen::Silent,
            _ if seen.record().is_some_and(|record| leader.needs_consent(record, all)) && !leader.has_consent() => {
                Seen::Unreachable(format!(
                    "it belongs to another store, whose shard 0 was at {}; correct shards.groups, or if this shard 0 \
                     replaces that one for good, run `kvs-client adopt-shards` here",
                    others.join(", ")
                ))
            }
            Seen::Report(_) | Seen::Unreachable(_) => seen,
        }
    }
}

impl Contact {
    async fn ask(&mut self, leader: &Leader, members: &[String], limit: Duration) -> Seen {
        let began = Instant::now();
        let report = timeout(limit, self.link.report(members)).await;
        match report.unwrap_or_else(|error| Err(Failure::Interrupted(error.to_string()))) {
            Ok(report) => {
                self.silent_since = None;
                Seen::Report(report)
            }
            Err(_) if self.silent_since.get_or_insert(began).elapsed() < leader.node.own.timing.outage() => {
                Seen::Silent
            }
            Err(failure) => Seen::Unreachable(failure.into_text()),
        }
    }
}

/// The members of shard 0 in the map of a further shard. A restored shard has those of the store in its backup.
fn members_of_shard_0(seen: &Seen) -> Option<&[String]> {
    let Seen::Report(Report { record: Some(record), is_confirmed: true, .. }) = seen else { return None };
    record.map.shard(0).filter(|_| record.number > 0).map(|shard| &shard.members[..])
}
