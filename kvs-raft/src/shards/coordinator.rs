//! Runs on the leader of shard 0: polls all shards, sends them the map, and begins one move at a time.
//!
//! The coordinator keeps no state that matters. Its requests are only proposals, which each shard checks against its own
//! record. So a former leader that still sends requests does no harm, and the other shards serve while shard 0 is down.

use std::time::Duration;

use futures::future::join_all;
use kvs_protocol::shards::{Map, Move, Shard, Slots};
use openraft::Instant as _;

use super::leader::Leader;
use super::poller::Poller;
use super::review::{Review, Seen, or_forfeit, review};
use crate::base::platform::random;
use crate::base::tasks::{Instant, sleep};
use crate::ownership::Wanted;
use crate::ownership::record::Record;
use crate::peers::shard_messages::{Ask, Report};

/// The time between two polls while the number of shards changes, and otherwise.
const BUSY_POLL: Duration = Duration::from_millis(100);
const IDLE_POLL: Duration = Duration::from_secs(1);
/// The wait after an aborted move doubles up to this time, because each attempt may fill the target's disk.
const MAX_BACKOFF: Duration = Duration::from_secs(300);

struct Coordinator {
    leader: Leader,
    /// One for each shard, from shard 0 on.
    pollers: Vec<Poller>,
    /// The move that waits after an abort, and when it may begin.
    delayed: Option<(Move, Instant)>,
}

/// Runs until the task is aborted.
pub(super) async fn run(leader: Leader) {
    let mut coordinator = Coordinator { leader, pollers: Vec::new(), delayed: None };
    loop {
        let ownership = coordinator.leader.ownership();
        let is_settled = match (ownership.applied(), ownership.wanted()) {
            (Some(own), wanted) => coordinator.steer(&own.record, own.is_confirmed, wanted.as_deref()).await,
            (None, Some(wanted)) if wanted.count > 1 => coordinator.found(&wanted).await,
            (None, _) => {
                ownership.note(|notes| (notes.problem, notes.is_barred) = (None, false));
                true
            }
        };
        sleep(if is_settled { IDLE_POLL } else { BUSY_POLL }).await;
    }
}

impl Coordinator {
    /// Gives shard 0 its record, with all slots, once it is known that no other shard has one. After a forfeit, the
    /// record has the slots that shard 0 had. Returns `false`.
    async fn found(&mut self, Wanted { count, shards }: &Wanted) -> bool {
        let seen = self.poll(shards, |_| true).await;
        let needed = || seen.iter().zip(0..*count);
        let used = seen.iter().filter_map(Seen::record).max_by_key(|record| record.slots.len());
        let lost = used.map(|Record { number, .. }| {
            format!(
                "shard 0 has no record, but shard {number} has one; check shards.groups, or restore shard 0, {}",
                or_forfeit(0)
            )
        });
        let problem = lost.or_else(|| needed().find_map(|(seen, number)| seen.problem(number, false)));
        let is_complete = needed().all(|(seen, _)| matches!(seen, Seen::Report(_)));
        let may_found = is_complete && problem.is_none();
        self.leader.ownership().note(|notes| {
            notes.is_barred = used.is_some_and(|it| !it.slots.is_empty()) || notes.is_barred && !is_complete;
            log_problem(notes.problem.as_ref(), problem.as_ref());
            notes.problem = problem;
        });
        let Some(group) = self.leader.node.frontend.store.group() else { return false };
        let newest = seen.iter().filter_map(Seen::record).max_by_key(|record| record.map.epoch);
        let first = match newest {
            None if may_found => {
                let mut map = Map { count: *count, shards: shards.clone(), epoch: 1, ..Map::default() };
                map.assign(&Slots::all(), 0);
                Record::new(random(), 0, group, Slots::all(), map)
            }
            // A shard that has not answered may own more than the map says.
            Some(newest) if self.leader.is_forfeited() && seen.iter().all(|it| matches!(it, Seen::Report(_))) => {
                Record::without_keys(newest.store, 0, group, review(newest, *count, shards.clone(), &seen).map)
            }
            _ => return false,
        };
        let _ = self.leader.replace(None, |record, _| Ok(record.unwrap_or(first))).await;
        false
    }

    /// Sends out the current map, and begins the next move. Returns whether nothing is left to do.
    async fn steer(&mut self, own: &Record, is_confirmed: bool, wanted: Option<&Wanted>) -> bool {
        let count = wanted.map_or(if own.slots == Slots::all() { 1 } else { own.map.count }, |wanted| wanted.count);
        let shards = addresses(own, is_confirmed, wanted);
        let has_slots = |number| own.map.shard(number).is_some_and(|shard| !shard.slots.is_empty());
        let seen = self.poll(&shards, |number| number < count || has_slots(number)).await;
        let Review { map, is_complete: confirms, next } = review(own, count, shards, &seen);
        // A shard that serves nothing has no map that could carry the problem.
        let problem = map.problem.clone().filter(|_| !is_confirmed && !confirms);
        self.leader.ownership().note(|notes| {
            log_problem(notes.problem.as_ref().or(own.map.problem.as_ref()), map.problem.as_ref());
            notes.problem = problem;
        });
        if !is_confirmed && !confirms {
            return false;
        }

        let mut adoptions = Vec::new();
        for ((poller, shard), seen) in self.pollers.iter_mut().zip(&map.shards).zip(&seen) {
            let is_outdated = match seen {
                Seen::Report(Report { record: Some(record), is_confirmed: true, .. }) => record.map != map,
                Seen::Report(Report { record: Some(_), .. }) => confirms,
                Seen::Report(Report { obstacle, is_forfeited, .. }) => {
                    obstacle.is_none() && (shard.slots.is_empty() || *is_forfeited)
                }
                Seen::Silent | Seen::Unreachable(_) => false,
            };
            if is_outdated {
                let adopt = Ask::Adopt { map: map.clone(), confirms, has_consent: self.leader.has_consent() };
                adoptions.push(poller.link().send_to(&shard.members, adopt));
            }
        }
        // The next poll shows the effects of the new map, such as a purge after a restore.
        if !join_all(adoptions).await.is_empty() {
            return false;
        }
        if let Some((plan, aborts)) = next {
            self.begin(&map, plan, aborts).await;
        }
        map.is_settled
    }

    async fn begin(&mut self, map: &Map, plan: Move, aborts: u32) {
        if aborts > 0 {
            let backoff = Duration::from_secs(1 << (aborts - 1).min(16)).min(MAX_BACKOFF);
            self.delayed.take_if(|(delayed, _)| *delayed != plan);
            if Instant::now() < self.delayed.get_or_insert_with(|| (plan.clone(), Instant::now() + backoff)).1 {
                return;
            }
        }
        self.delayed = None;
        let source = plan.source as usize;
        if let Err(failure) = self.pollers[source].link().send_to(&map.shards[source].members, Ask::Begin(plan)).await {
            tracing::debug!(shard = source, cause = failure.into_text(), "a move has not begun");
        }
    }

    /// Asks all shards for their reports. Waits only briefly for a shard that is not needed, which may be switched off.
    async fn poll(&mut self, shards: &[Shard], is_needed: impl Fn(u32) -> bool) -> Vec<Seen> {
        self.pollers.truncate(shards.len());
        let new = shards.iter().skip(self.pollers.len());
        self.pollers.extend(new.map(|shard| Poller::new(&self.leader, shard.number)));
        let (leader, timing) = (&self.leader, self.leader.node.own.timing);
        let limit = |shard: &Shard| if is_needed(shard.number) { 2 * timing.outage() } else { timing.silence() };
        let polls: Vec<_> = self
            .pollers
            .iter_mut()
            .zip(shards)
            .map(|(it, shard)| it.poll(leader, shard, shards, limit(shard)))
            .collect();
        join_all(polls).await
    }
}

/// The addresses of the shards from the settings. A shard that they lack keeps its addresses while it owns slots, but
/// not after a restore: those addresses belong to the store that the backup came from.
fn addresses(own: &Record, is_confirmed: bool, wanted: Option<&Wanted>) -> Vec<Shard> {
    let mut shards = wanted.map(|wanted| wanted.shards.clone()).unwrap_or_default();
    let last_owner = own.map.owners().last().map_or(0, |shard| shard.number);
    for number in (0..=last_owner).skip(shards.len()) {
        let stored = own.map.shard(number).filter(|_| is_confirmed);
        shards.push(stored.cloned().unwrap_or_else(|| Shard { number, ..Shard::default() }));
    }
    shards
}

fn log_problem(before: Option<&String>, now: Option<&String>) {
    if let Some(problem) = now.filter(|_| before != now) {
        tracing::warn!(cause = problem, "the shards have a problem");
    }
}
