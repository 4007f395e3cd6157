//! Defines `Bursts`, which sums up the changes of many keys in a few lines. Changes of one kind, such as removals or
//! writes of strings with an expiry, form a *series*. Each millisecond of a series begins as a burst of its own. Then the
//! neighbours with the most similar rates are joined, so the remaining borders are pauses and jumps of the rate.
//!
//! Invariants: memory does not depend on the length of the log. Each change is counted in exactly one line, and is not
//! older than that line.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap, VecDeque};

use super::changes::{Burst, Event, Line};

/// While the log is read, the bursts are joined down to this number whenever there are twice as many.
const KEPT_BURSTS: usize = 4_096;
/// The newest lines about flushes and the archive that are kept.
const MAX_OTHER_LINES: usize = 1_000;
/// How much of a key is printed, in bytes.
const MAX_KEY_BYTES: usize = 200;
/// A write of many keys counts as lasting a millisecond for each, up to this time. So the pauses between the batches of
/// one job are not borders.
const MAX_BATCH_MS: u64 = 100;
/// Lines of different shards that begin within this time are one line, in milliseconds.
const SAME_START_MS: u64 = 1_000;

/// The word of a change, and for a write the type and whether it has an expiry.
type Change = (&'static str, Option<(String, bool)>);

/// A burst with its start.
struct Timed {
    at_ms: u64,
    /// The end of its last batch, which is not after the start of the next burst.
    end_ms: u64,
    burst: Burst,
}

impl Timed {
    fn join(&mut self, next: Self) {
        let burst = &mut self.burst;
        let shared =
            burst.prefix.bytes().zip(next.burst.prefix.bytes()).take_while(|(one, other)| one == other).count();
        burst.prefix.truncate(shared);
        burst.count += next.burst.count;
        if next.burst.until_ms >= burst.until_ms {
            burst.until_ms = next.burst.until_ms;
            burst.last_key = next.burst.last_key;
        }
        self.at_ms = self.at_ms.min(next.at_ms);
        self.end_ms = self.end_ms.max(next.end_ms);
    }

    /// How much worse one steady rate describes two bursts than their own rates do: the loss of log-likelihood for a
    /// Poisson process. The bits of a positive float have the order of its value.
    fn cost_of_joining(&self, next: &Self) -> u64 {
        let fit =
            |count: u64, from: u64, to: u64| count as f64 * (count as f64 / to.saturating_sub(from).max(1) as f64).ln();
        let apart = fit(self.burst.count, self.at_ms, self.end_ms) + fit(next.burst.count, next.at_ms, next.end_ms);
        let joined = fit(self.burst.count + next.burst.count, self.at_ms, next.end_ms);
        (apart - joined).max(f64::MIN_POSITIVE).to_bits()
    }
}

/// The summary of the changes of many keys.
#[derive(Default)]
pub struct Bursts {
    /// The bursts of each kind of change in each shard, oldest first.
    series: BTreeMap<(Change, u32), Vec<Timed>>,
    count: usize,
    others: VecDeque<Line>,
}

impl Bursts {
    /// Adds the next line of a shard. `key` is that of a change.
    pub fn add(&mut self, shard: u32, key: &[u8], Line { at_ms, event }: Line) {
        let word = <&str>::from(&event);
        let first = match event {
            Event::Written(state) => Some(state),
            Event::Removed | Event::Expired | Event::Evicted => None,
            Event::Hidden { .. } => return,
            event => return self.add_other(Line { at_ms, event }),
        };
        let change = (word, first.as_ref().map(|state| (state.kind.clone(), state.expires_at_ms.is_some())));
        let key = key[..key.len().min(MAX_KEY_BYTES)].escape_ascii().to_string();
        let burst = Burst {
            change: word.to_owned(),
            count: 1,
            until_ms: at_ms,
            prefix: key.clone(),
            first_key: key.clone(),
            last_key: key,
            first,
        };
        let new = Timed { at_ms, end_ms: at_ms + 1, burst };
        let series = self.series.entry((change, shard)).or_default();
        // The removals of a flush can follow later changes.
        let place = series.partition_point(|timed| timed.at_ms <= at_ms);
        if let Some(last) = series[..place].last_mut() {
            if last.burst.until_ms >= at_ms {
                last.join(new);
                last.end_ms = last.end_ms.max(last.at_ms + last.burst.count.min(MAX_BATCH_MS));
                return;
            }
            last.end_ms = last.end_ms.min(at_ms);
        }
        series.insert(place, new);
        self.count += 1;
        if self.count >= 2 * KEPT_BURSTS + self.series.len() {
            self.keep_borders(KEPT_BURSTS);
        }
    }

    fn add_other(&mut self, line: Line) {
        self.others.push_back(line);
        if self.others.len() > MAX_OTHER_LINES {
            self.others.pop_front();
        }
    }

    /// Joins neighbours until all series together have at most `borders` borders.
    fn keep_borders(&mut self, borders: usize) {
        // Each series is a linked list. A burst takes in the next one, so the first one stays.
        let mut lists: Vec<Vec<Option<Timed>>> =
            self.series.values_mut().map(|series| series.drain(..).map(Some).collect()).collect();
        let mut links: Vec<Vec<(Option<usize>, usize)>> =
            lists.iter().map(|list| (0..list.len()).map(|at| (at.checked_sub(1), at + 1)).collect()).collect();
        let cost = |list: &[Option<Timed>], at: usize, next: usize| {
            Some(list[at].as_ref()?.cost_of_joining(list.get(next)?.as_ref()?))
        };
        let mut queue = BinaryHeap::new();
        for (number, list) in lists.iter().enumerate() {
            queue.extend((0..list.len()).filter_map(|at| Some(Reverse((cost(list, at, at + 1)?, number, at)))));
        }
        while self.count > borders + lists.len()
            && let Some(Reverse((queued, number, at))) = queue.pop()
        {
            let list = &mut lists[number];
            let links = &mut links[number];
            let (before, next) = links[at];
            if cost(list, at, next) != Some(queued) {
                continue;
            }
            if let Some((taken, burst)) = list[next].take().zip(list[at].as_mut()) {
                burst.join(taken);
            }
            self.count -= 1;
            let after = links[next].1;
            links[at].1 = after;
            if let Some(link) = links.get_mut(after) {
                link.0 = Some(at);
            }
            for at in before.into_iter().chain([at]) {
                queue.extend(cost(list, at, links[at].1).map(|cost| Reverse((cost, number, at))));
            }
        }
        for (series, list) in self.series.values_mut().zip(lists) {
            series.extend(list.into_iter().flatten());
        }
    }

    /// The lines to print, oldest first, with about `borders` more bursts than kinds of changes.
    #[must_use]
    pub fn finish(mut self, borders: usize) -> Vec<Line> {
        let last_shard = self.series.keys().map(|(_, shard)| *shard as usize).max().unwrap_or(0);
        // A mistake begins and ends in each shard.
        self.keep_borders(borders.saturating_add(2 * last_shard).min(2 * KEPT_BURSTS));
        let mut by_change: BTreeMap<Change, Vec<(u32, Timed)>> = BTreeMap::new();
        for ((change, shard), series) in self.series {
            by_change.entry(change).or_default().extend(series.into_iter().map(|timed| (shard, timed)));
        }
        let mut lines = Vec::from(self.others);
        lines.sort_by_key(|line| line.at_ms);
        // Each shard has its own line for a flush, and its own end.
        lines.dedup_by(|next, line| {
            last_shard > 0 && next.event == line.event && next.at_ms - line.at_ms <= SAME_START_MS
        });
        lines.extend(by_change.into_values().flat_map(across_shards));
        lines.sort_by_key(|line| line.at_ms);
        with_times_before(lines)
    }
}

/// Joins the bursts of different shards that begin together.
fn across_shards(mut bursts: Vec<(u32, Timed)>) -> impl Iterator<Item = Line> {
    bursts.sort_by_key(|(_, timed)| timed.at_ms);
    let mut joined: Vec<(Vec<u32>, Timed)> = Vec::new();
    for (shard, timed) in bursts {
        match joined.last_mut() {
            Some((shards, last)) if !shards.contains(&shard) && timed.at_ms - last.at_ms <= SAME_START_MS => {
                shards.push(shard);
                last.join(timed);
            }
            _ => joined.push((vec![shard], timed)),
        }
    }
    joined.into_iter().map(|(_, Timed { at_ms, burst, .. })| Line { at_ms, event: Event::Keys(burst) })
}

/// Puts a line `before` above each line that can be a mistake. An expiry gets none, because a restore omits expired
/// keys: the mistake is the write that has set it.
fn with_times_before(lines: Vec<Line>) -> Vec<Line> {
    let mut all = Vec::new();
    let mut named = None;
    for line in lines {
        let can_be_undone = match &line.event {
            Event::Keys(burst) => burst.change != <&str>::from(&Event::Expired),
            event => *event == Event::Flush,
        };
        if can_be_undone && named.replace(line.at_ms) != Some(line.at_ms) {
            all.push(Line { at_ms: line.at_ms.saturating_sub(1), event: Event::Before });
        }
        all.push(line);
    }
    all
}
