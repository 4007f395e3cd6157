//! Describes the archive in a target for `backups`: the times that it covers and its flushes, or the point that
//! `--until` leads to. `kubectl kvs` reads these objects from the log of a Job.

use kvs_objects::Location;
use kvs_objects::archive::time::Zone;
use kvs_objects::archive::{Begin, Catalogue, Flushed, Start, Timeline, TimelineId, Until};
use kvs_objects::origin::Wanted;
use kvs_protocol::archive::Flush;
use kvs_protocol::hand_over::Successor;
use kvs_protocol::termination::Refusal;
use serde::{Deserialize, Serialize};

use crate::error::{Error, cannot_read};

/// A plan names at most this many flushes.
const MAX_PLANNED_FLUSHES: usize = 40;

/// What an archive has of one store.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Summary {
    store: Option<String>,
    /// The first and the last time of each stretch that can be restored, in milliseconds since 1970.
    ranges_ms: Vec<(u64, u64)>,
    /// The times after the last range that a hole keeps from being restored.
    #[serde(skip_serializing_if = "Option::is_none")]
    open_gap_ms: Option<(u64, u64)>,
    flushes: Vec<ListedFlush>,
    #[serde(default)]
    starts: Vec<ListedStart>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    hand_overs: Vec<ListedHandOver>,
    /// The objects that can't be used.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    damage: Vec<String>,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct ListedHandOver {
    at_ms: u64,
    to: Successor,
    dropped_entries: u64,
}

impl ListedHandOver {
    fn of(timeline: &Timeline) -> Option<Self> {
        let at_ms = timeline.last_time().saturating_sub(1);
        Some(Self { at_ms, to: timeline.hand_over()?.to, dropped_entries: timeline.dropped_entries })
    }

    fn line(&self, zone: &Zone) -> (u64, String) {
        let Self { at_ms, to, dropped_entries } = *self;
        let dropped = (dropped_entries > 0).then(|| format!("; {dropped_entries} later entries were dropped"));
        (at_ms, format!("  end    {}, handed over to {to}{}", zone.exact(at_ms), dropped.unwrap_or_default()))
    }
}

/// The start of a timeline that follows another one.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct ListedStart {
    at_ms: u64,
    timeline: TimelineId,
    start: Start,
    keys: u64,
}

impl ListedStart {
    fn of(timeline: &Timeline) -> Option<Self> {
        let &Begin { at, start, keys, .. } = timeline.begin.as_ref()?;
        Some(Self { at_ms: at, timeline: timeline.id, start, keys })
    }
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct ListedFlush {
    at_ms: u64,
    shard: u32,
    #[serde(flatten)]
    flush: Flush,
}

impl ListedFlush {
    const fn of(flushed: Flushed) -> Self {
        Self { at_ms: flushed.at, shard: flushed.timeline.shard, flush: flushed.flush }
    }

    fn text(&self, zone: &Zone, has_shards: bool) -> String {
        let shard = if has_shards { format!(" in shard {}", self.shard) } else { String::new() };
        format!("{}, {}{shard}", zone.exact(self.at_ms), describe(self.flush))
    }
}

/// The state to which `--until` leads.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Resolved {
    /// Names the point for good.
    pub(crate) until: String,
    pub(crate) at_ms: u64,
    pub(crate) flush: Option<Flush>,
    /// The flushes of the wanted keys after the point.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    later_flushes: Vec<ListedFlush>,
    /// For `before-flush`, the last flush of the wanted keys before the point.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    earlier_flush: Option<ListedFlush>,
    /// The Raft groups that have written the archive. The Job of `kubectl kvs` does not pass them on.
    #[serde(skip)]
    pub(crate) groups: Vec<u64>,
    /// The shards that have a part; empty for a store without shards.
    pub(crate) shards: Vec<u32>,
    /// The size of the largest base.
    pub(crate) bytes: u64,
    pub(crate) store: Option<String>,
}

impl Summary {
    /// One summary for each store with an archive in `target`.
    pub(super) fn all(target: &Location) -> Result<Vec<Self>, Error> {
        let catalogue = read(target)?;
        let mut stores: Vec<Option<&str>> =
            catalogue.timelines.values().filter(|it| it.bases().next().is_some()).map(Timeline::store).collect();
        stores.sort_unstable();
        stores.dedup();
        let summary = |store: Option<&str>| {
            let mut own = catalogue.clone();
            own.timelines.retain(|_, timeline| timeline.store() == store);
            let flushes = own.flushes().into_iter();
            let mut flushes: Vec<_> = flushes.map(ListedFlush::of).collect();
            flushes.sort_by_key(|flush| flush.at_ms);
            let later = own.histories().flat_map(|history| history.0.into_iter().skip(1));
            Self {
                store: store.map(str::to_owned),
                ranges_ms: own.ranges(),
                open_gap_ms: own.open_gap(),
                flushes,
                starts: later.filter_map(ListedStart::of).collect(),
                hand_overs: own.timelines.values().filter_map(ListedHandOver::of).collect(),
                damage: catalogue.damage.clone(),
            }
        };
        Ok(stores.into_iter().map(summary).collect())
    }

    /// The ranges, the starts or gaps between them, and the flushes, in the order of their times.
    pub(crate) fn lines(&self, zone: &Zone) -> Vec<String> {
        let stretch = |word: &str, first: u64, last: u64| {
            (first, format!("  {word:5}  {} to {}", zone.exact(first), zone.exact(last)))
        };
        let ranges = self.ranges_ms.iter().map(|(first, last)| stretch("range", *first, *last));
        let gaps = self.ranges_ms.windows(2).map(|pair| (pair[0].1 + 1, pair[1].0 - 1)).chain(self.open_gap_ms);
        let gaps = gaps.filter(|(first, last)| !self.starts.iter().any(|it| (*first..=*last + 1).contains(&it.at_ms)));
        let starts = self.starts.iter().map(|ListedStart { at_ms, timeline, start, keys }| {
            (
                *at_ms,
                format!(
                    "  start  {}, {} ({keys} keys at that time, in {timeline})",
                    zone.exact(*at_ms),
                    start.describe()
                ),
            )
        });
        let damage = self.damage.iter().map(|damage| (u64::MAX, format!("  error  {damage}")));
        let gaps = gaps.map(|(first, last)| stretch("gap", first, last));
        let has_shards = self.flushes.iter().any(|listed| listed.shard > 0);
        let flushes = self.flushes.iter().map(|it| (it.at_ms, format!("  flush  {}", it.text(zone, has_shards))));
        let mut lines: Vec<_> = starts.chain(ranges).chain(gaps).chain(flushes).chain(damage).collect();
        lines.extend(self.hand_overs.iter().map(|it| it.line(zone)));
        lines.sort_by_key(|(at, _)| *at);
        let title = format!("archive{}:", self.store.as_ref().map(|store| format!(" of {store}")).unwrap_or_default());
        [title].into_iter().chain(lines.into_iter().map(|(_, line)| line)).collect()
    }
}

impl Resolved {
    /// With a `database`, the flushes of the others don't count.
    pub(crate) fn find(
        target: &Location,
        until: Until,
        database: Option<u8>,
        wanted: Wanted<'_>,
        zone: &Zone,
    ) -> Result<Self, Error> {
        let refused = |(refusal, cause): (Refusal, String)| {
            Error::NotRestorable(refusal, format!("cannot go back with the archive in {target}: {cause}"))
        };
        let catalogue = read(target)?.of_store(wanted).map_err(|cause| refused((Refusal::BackupAmbiguous, cause)))?;
        let point = catalogue.resolve_for(database, until, zone).map_err(refused)?;
        let is_wanted =
            |it: &Flushed| it.flush.database.zip(database).is_none_or(|(flushed, wanted)| flushed == wanted);
        let earlier = catalogue.flushes().into_iter().filter(|it| it.at < point.at && is_wanted(it));
        let earlier_flush = point.flush.and(earlier.max_by_key(|it| it.at)).map(ListedFlush::of);
        let bytes = point.parts.iter().map(|part| part.bases[0].bytes).max().unwrap_or(0);
        let store = point.parts.first().and_then(|part| part.bases[0].store.clone());
        Ok(Self {
            until: point.until.to_string(),
            at_ms: point.at,
            flush: point.flush,
            later_flushes: point.later_flushes.iter().copied().map(ListedFlush::of).collect(),
            earlier_flush,
            groups: catalogue.timelines.keys().map(|id| id.group).collect(),
            shards: point.shards(),
            bytes,
            store,
        })
    }

    /// The flags with which `kvs-server restore` restores this state.
    pub(crate) fn server_flags(&self) -> Vec<String> {
        let owner = self.store.iter().map(|store| format!("--from-store={store}"));
        owner.chain([format!("--until={}", self.until)]).collect()
    }

    /// The lines of a plan that name the flushes after the point, and the one that `before-flush` has not chosen.
    pub(crate) fn flush_lines(&self, zone: &Zone) -> Vec<String> {
        let named = self.later_flushes.iter().take(MAX_PLANNED_FLUSHES);
        let mut lines = Vec::from_iter(named.map(|it| format!("flush: {}", it.text(zone, !self.shards.is_empty()))));
        if let more @ 1.. = self.later_flushes.len() - lines.len() {
            lines.push(format!("flush: {more} more, which `backups` lists"));
        }
        if let Some(ListedFlush { at_ms, flush, .. }) = self.earlier_flush {
            let time = zone.exact(at_ms);
            lines.push(format!("earlier flush: {}; --until before-flush@{time} goes back before it", describe(flush)));
        }
        lines
    }

    /// Such as `2026-03-01 14:02:30 UTC, before a flush of 20 keys of all databases`.
    pub(crate) fn describe(&self, zone: &Zone) -> String {
        let flush = self.flush.map(|flush| format!(", before a flush of {}", describe(flush)));
        zone.plain(self.at_ms) + &flush.unwrap_or_default()
    }
}

fn read(target: &Location) -> Result<Catalogue, Error> {
    Catalogue::read(target).map_err(|error| cannot_read(target.shown(), &error))
}

fn describe(Flush { database, keys }: Flush) -> String {
    format!(
        "{keys} keys of {}",
        database.map_or_else(|| "all databases".to_owned(), |number| format!("database {number}"))
    )
}
