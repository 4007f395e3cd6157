//! Derives the map and the next move from the reports of all shards. These functions have no effects.

use kvs_protocol::shards::{Map, Move, Shard, Slots};

use crate::ownership::record::{Aborts, Record, Step};
use crate::peers::shard_messages::Report;

/// After each election that has aborted a move, the next one has half as many slots, at most this many times.
const MAX_HALVINGS: u32 = 6;
/// So many aborts by elections are a problem.
const MANY_ABORTS: u32 = 3;

/// What the coordinator knows about one shard.
pub(super) enum Seen {
    Report(Report),
    /// The shard has not answered for a short time, as during an election.
    Silent,
    /// The shard has not answered for longer, with this cause.
    Unreachable(String),
}

/// The result of a review.
pub(super) struct Review {
    pub(super) map: Map,
    /// Whether all shards that matter have answered, so that the map can't lack a move.
    pub(super) is_complete: bool,
    /// The move to begin once all shards have the map, and the earlier aborts of its source.
    pub(super) next: Option<(Move, u32)>,
}

impl Seen {
    pub(super) fn record(&self) -> Option<&Record> {
        if let Self::Report(report) = self { report.record.as_deref() } else { None }
    }

    /// Why a shard can't own slots. `has_slots` says that the map gives it some.
    pub(super) fn problem(&self, number: u32, has_slots: bool) -> Option<String> {
        match self {
            Self::Unreachable(cause) => Some(format!("shard {number} does not respond: {cause}")),
            Self::Report(Report { record: None, .. }) if has_slots => {
                Some(format!("shard {number} has lost its data; restore its part of a backup, {}", or_forfeit(number)))
            }
            Self::Report(report) => report.obstacle.as_ref().map(|it| format!("shard {number} can't begin: {it}")),
            Self::Silent => None,
        }
    }
}

/// The advice for a lost shard without a backup.
pub(super) fn or_forfeit(number: u32) -> String {
    format!("or give up its keys with `kvs-client forfeit --shard {number}`")
}

/// `shards` has the addresses, and `seen` the reports of these shards, from shard 0 on. `own` is the record of shard 0.
pub(super) fn review(own: &Record, count: u32, shards: Vec<Shard>, seen: &[Seen]) -> Review {
    let records = || seen.iter().filter_map(Seen::record);
    let newest = records().fold(&own.map, |newest, it| if it.map.epoch > newest.epoch { &it.map } else { newest });
    let mut map = Map { epoch: newest.epoch, count, shards, ..Map::default() };
    let last_owner = newest.owners().last().map_or(0, |shard| shard.number);
    let unlisted = (0..=last_owner).skip(map.shards.len());
    map.shards.extend(unlisted.map(|number| Shard { number, ..Shard::default() }));
    for shard in &mut map.shards {
        shard.slots = newest.shard(shard.number).map(|it| it.slots.clone()).unwrap_or_default();
    }
    records().filter(|it| it.map.epoch == newest.epoch).for_each(|it| map.assign(&it.slots, it.number));

    let unknown = Seen::Unreachable("shards.groups does not list it".to_owned());
    let needed: Vec<_> = (map.shards.iter().filter(|shard| shard.number < count || !shard.slots.is_empty()))
        .map(|shard| (shard, seen.get(shard.number as usize).unwrap_or(&unknown)))
        .collect();
    let is_complete = needed.iter().all(|(_, seen)| matches!(seen, Seen::Report(_)));
    let (mut without_owner, mut problem) = (Slots::default(), None);
    for (shard, seen) in &needed {
        let missing = shard.slots.without(&served(shard, seen, is_complete));
        let lost = || format!("shard {} lacks the slots {missing}; restore a newer backup", shard.number);
        let is_lost = is_complete && !missing.is_empty();
        problem =
            problem.or_else(|| seen.problem(shard.number, !shard.slots.is_empty())).or_else(|| is_lost.then(lost));
        without_owner = without_owner.with(&missing);
    }
    let is_idle = records().all(|record| record.step.is_none());
    let next = next_move(&map).map(|plan| (seen.get(plan.source as usize).and_then(Seen::record), plan));
    let aborts = next.as_ref().and_then(|(source, _)| source.and_then(|source| source.aborts.as_ref()));
    let may_begin = is_complete && is_idle && problem.is_none();
    map.problem = problem.or_else(|| describe(aborts?));
    map.without_owner = without_owner;
    map.moving = records().find_map(|record| Some(record.step.as_ref()?.outgoing()?.1.clone()));
    map.is_settled = next.is_none() && is_idle && (is_complete || newest.is_settled);
    let next = next.filter(|_| may_begin).map(|(_, plan)| (shorten(plan, aborts), aborts.map_or(0, |it| it.count)));
    Review { map, is_complete, next }
}

/// The slots that a shard serves, or is about to serve.
fn served(shard: &Shard, seen: &Seen, confirms: bool) -> Slots {
    match seen {
        Seen::Silent => shard.slots.clone(),
        Seen::Report(Report { record: Some(record), is_confirmed, .. }) if *is_confirmed || confirms => {
            match &record.step {
                Some(Step::Importing { plan, .. }) => record.slots.with(&plan.slots),
                _ => record.slots.clone(),
            }
        }
        _ => Slots::default(),
    }
}

/// Moves the highest slots of the first shard that has too many to the first shard that has too few. So no slot moves
/// twice.
fn next_move(map: &Map) -> Option<Move> {
    let source = map.shards.iter().find(|shard| shard.slots.len() > map.share(shard.number))?;
    let target = map.shards.iter().find(|shard| shard.slots.len() < map.share(shard.number))?;
    let count = (source.slots.len() - map.share(source.number)).min(map.share(target.number) - target.slots.len());
    let slots = source.slots.iter().rev().take(count as usize).collect();
    Some(Move { epoch: map.epoch + 1, source: source.number, target: target.number, slots })
}

/// A shorter move is more likely to end between two elections.
fn shorten(plan: Move, aborts: Option<&Aborts>) -> Move {
    let halvings = aborts.filter(|aborts| aborts.cause.is_none()).map_or(0, |aborts| aborts.count.min(MAX_HALVINGS));
    let count = (plan.slots.len() >> halvings).max(1);
    Move { slots: plan.slots.iter().rev().take(count as usize).collect(), ..plan }
}

fn describe(Aborts { count, cause }: &Aborts) -> Option<String> {
    let cause = cause.as_deref().or((*count >= MANY_ABORTS).then_some("its source keeps changing its leader"))?;
    Some(format!("a move was aborted, and will be tried again: {cause}"))
}
