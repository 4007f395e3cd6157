//! Finds the writes that a restore of some keys would undo, and selects the keys of `--changed-until`.
//!
//! Invariants:
//! * `--changed-until` fails unless the archive has all changes between its two times. A count that is impossible or
//!   incomplete says so, and never prevents a restore.
//! * A restore that spares later writes reads the versions of the keys first, and fails unless the archive has all
//!   changes up to then. So each later write shows in the archive, or in a version.

use std::time::Duration;

use kvs_objects::archive::changes::counted;
use kvs_objects::archive::later::{LaterWrites, Query};
use kvs_objects::archive::time::{self, Zone};
use kvs_protocol::archive::MAX_LAG_MS;
use serde_json::json;

use super::CHANGES_WAIT;
use super::left_alone::LeftAlone;
use super::plan::{KeyRestore, Undone};
use crate::connection::retry::Retry;
use crate::connection::shards;
use crate::error::Error;
use crate::escape::excerpt;
use crate::recovery::archive::entries_after;
use crate::recovery::backup::archived::Resolved;
use crate::transfer::collection::StoreEndpoint;
use crate::transfer::import::OldKeys;

/// The plan names this many of the keys that lose later writes.
const MAX_NAMED_KEYS: usize = 20;
/// How long a restore that spares later writes waits for the archive. That of idle shards advances once a minute.
const LATER_WRITES_WAIT: Duration = Duration::from_millis(MAX_LAG_MS);
/// How far the clock of the store may be ahead of this machine's.
const CLOCK_MARGIN_MS: u64 = 60_000;
/// The last advice if the later writes can't be found.
const OR_UNDO: &str = "or add --undo-later-writes to overwrite them";

impl KeyRestore<'_> {
    /// Refuses two times in the wrong order, and a second time that would keep no write, before the slow part begins.
    pub(crate) fn check_times(&self, point: Option<&Resolved>) -> Result<(), Error> {
        if self.flags.changed_until.zip(point).is_some_and(|(end, point)| end < first_change_ms(point)) {
            let advice = "give --until the time before the mistake, and --changed-until its end";
            return Err(Error::Usage(format!("--changed-until is not after --until; {advice}")));
        }

        let is_future = |end: &u64| *end > time::now() + CLOCK_MARGIN_MS;
        if let Some(end) = self.flags.changed_until.filter(is_future).filter(|_| self.flags.spares_later_writes()) {
            return Err(Error::Usage(format!(
                "--changed-until is in the future, at {}, so no write would be kept; check its time zone",
                Zone::local().exact(end)
            )));
        }
        Ok(())
    }

    /// Refuses to spare later writes if the archive can't show them, before the slow part begins.
    pub(crate) fn check_later_writes_are_known(&self, is_own_archive: bool) -> Result<(), Error> {
        if is_own_archive || !self.flags.spares_later_writes() {
            return Ok(());
        }
        let cause = "keeping the later writes needs the archive that this store writes";
        Err(Error::Data(format!("nothing was restored: {cause}; check the address and the source, {OR_UNDO}")))
    }

    /// Counts the later writes of the `old` keys, and drops the keys that `--changed-until` does not select or that
    /// are left alone. `history` runs `kvs-server history` with some flags, and can return `max_keys` keys.
    pub(crate) async fn find_undone(
        &mut self,
        old: &mut OldKeys,
        point: Option<&Resolved>,
        max_keys: usize,
        history: impl AsyncFnOnce(Vec<String>) -> Result<String, Error>,
    ) -> Result<Undone, Error> {
        let changed_until_ms = self.flags.changed_until;
        if !self.flags.overwrites() && changed_until_ms.is_none() {
            return Ok(Undone::default());
        }
        let Some(point) = point else { return Ok(not_counted("a backup has no record of them")) };

        let versions = match self.flags.spares_later_writes() {
            true => Some(old.present_versions(&self.session, self.selection.database, self.flags.replace).await?),
            false => None,
        };
        let archived_ms = self.wait_for_last_writes().await;

        let query = Query { selection: self.selection.clone(), changed_until_ms, max_keys };
        let mut later = match history(flags(&query, point)).await.and_then(|text| parse(&text)) {
            Err(error) if changed_until_ms.is_none() && !matches!(error, Error::Reported(_)) => {
                return Ok(not_counted(&error.to_string()));
            }
            later => later?,
        };

        later.incomplete_from_ms = later.incomplete_from_ms.or(later.end_ms.filter(|_| archived_ms.is_none()));
        changed_until_ms.map_or(Ok(()), |end_ms| check_selection(&later, end_ms, max_keys))?;
        if self.flags.spares_later_writes() {
            check_complete(&later, archived_ms, max_keys)?;
        }
        Ok(Undone { versions, ..self.select_and_count(old, later)? })
    }

    /// Waits until the archive has all writes so far. If it has, returns a time that it reaches.
    async fn wait_for_last_writes(&mut self) -> Option<u64> {
        // The clock of this machine may be behind that of the store.
        let asked_ms = StoreEndpoint::new(&self.session).time_ms().await.ok().flatten().unwrap_or_else(time::now);
        let mut retry = Retry::new(if self.flags.spares_later_writes() { LATER_WRITES_WAIT } else { CHANGES_WAIT });
        let has_shards = !matches!(shards::status(&mut self.session).await, Ok(None));

        while let Some(archive) = self.archive().await.filter(|archive| archive.fault(asked_ms).is_none()) {
            // The archive of an idle store advances only once a minute.
            if archive.range_ms.is_some_and(|(_, end)| end >= asked_ms)
                || !has_shards && entries_after(&mut self.session, archive.index).await.is_ok_and(|it| !it.has_changes)
            {
                return Some(archive.range_ms.map_or(0, |(_, end)| end));
            }
            retry.announce("the archive gets the last writes");
            if !retry.pause().await {
                break;
            }
        }
        None
    }

    fn select_and_count(&self, old: &mut OldKeys, mut later: LaterWrites) -> Result<Undone, Error> {
        let (zone, end_ms) = (Zone::local(), self.flags.changed_until);
        let (mut changed_old_keys, mut keys, mut writes, mut named) = (0, 0, 0, Vec::new());
        let mut left_alone = LeftAlone::default();
        old.retain(|key| {
            let found = later.take(key);
            changed_old_keys += u64::from(found.is_some());
            if let Some(own @ 1..) = found {
                keys += 1;
                writes += own;
                if named.len() < MAX_NAMED_KEYS {
                    named.push(format!("  {} ({})", excerpt(key), counted(own, "write")));
                }
                if self.flags.spares_later_writes() {
                    left_alone.0.push(key.to_vec());
                    return false;
                }
            }
            found.is_some() || end_ms.is_none()
        })?;
        let mut lines = Vec::new();
        if let Some(end) = end_ms.map(|end_ms| zone.exact(end_ms)) {
            let mut line = format!("{} changed until {end}", counted(changed_old_keys + later.keys(), "selected key"));
            line.extend(
                (later.keys() > 0)
                    .then(|| format!("; {} of them are new or expired, and stay as they are", later.keys())),
            );
            if changed_old_keys == 0 {
                return Err(Error::Condition(format!("nothing was restored: {line}; `history` lists the changes")));
            }
            lines.push(format!("only: {line}"));
        }
        if !self.flags.overwrites() && !self.flags.spares_later_writes() {
            if self.flags.new_prefix.is_none() {
                lines.push("later writes: also brings back the keys that were removed after --changed-until".into());
            }
            return Ok(Undone { lines, ..Undone::default() });
        }
        let is_exact = later.incomplete_from_ms.is_none() && !later.has_too_many_keys;
        let count = format!(
            "{}{} of {}",
            if is_exact { "" } else { "at least " },
            counted(writes, "write"),
            counted(keys, "key")
        );
        lines.push(match end_ms {
            Some(_) if self.flags.spares_later_writes() => {
                format!("later writes: keeps {count} after --changed-until, and each key that changes from now on")
            }
            Some(_) => format!("later writes: also undoes {count} after --changed-until"),
            None if keys > 1 => format!(
                "later writes: undoes {count}; --changed-until TIME spares the keys that changed only after that time"
            ),
            None => format!("later writes: undoes {count}"),
        });
        let unnamed = keys - named.len() as u64;
        lines.extend(named);
        lines.extend((unnamed > 0).then(|| format!("  and {unnamed} more")));
        if writes > 0 {
            lines.push(
                "note: writes of one key that were committed together, as in a pipeline, count as one".to_owned(),
            );
        }
        let undone_writes = if self.flags.spares_later_writes() { 0 } else { writes };
        Ok(Undone { lines, writes: Some(undone_writes), left_alone, versions: None })
    }
}

/// A point before a flush has the time of the flush.
fn first_change_ms(point: &Resolved) -> u64 {
    point.at_ms + u64::from(point.flush.is_none())
}

fn not_counted(cause: &str) -> Undone {
    let line = format!("later writes: undoes all those of the replaced keys; they can't be counted: {cause}");
    Undone { lines: vec![line], ..Undone::default() }
}

fn flags(query: &Query, point: &Resolved) -> Vec<String> {
    let prefix = if let [only] = query.selection.prefixes()[..] { only } else { b"" };
    let mut flags = vec![
        "--hex".to_owned(),
        format!("--prefix={}", hex::encode(prefix)),
        format!("--db={}", query.selection.database),
        format!("--since={}", Zone::local().exact(first_change_ms(point))),
        format!("--later-writes={}", json!(query)),
    ];
    flags.extend(point.store.as_ref().map(|store| format!("--from-store={store}")));
    flags
}

/// The log of a Job may have other lines too.
fn parse(output: &str) -> Result<LaterWrites, Error> {
    let found = output.lines().find_map(|line| serde_json::from_str(line).ok());
    found.ok_or_else(|| Error::Data("the list of the changed keys arrived incomplete; name a longer prefix".to_owned()))
}

fn check_selection(later: &LaterWrites, end_ms: u64, max_keys: usize) -> Result<(), Error> {
    let cause = match later.incomplete_from_ms.filter(|at_ms| *at_ms < end_ms) {
        Some(at_ms) => format!(
            "the archive may lack changes after {}; check the archiver, or give --changed-until that time",
            Zone::local().exact(at_ms)
        ),
        None if later.has_too_many_keys => {
            format!("over {max_keys} keys have changed; restore longer prefixes in turn")
        }
        None => return Ok(()),
    };
    Err(Error::Data(format!("nothing was restored: {cause}")))
}

/// Fails unless all later writes were counted. `archived_ms` is a time that the store's own archive has reached.
fn check_complete(later: &LaterWrites, archived_ms: Option<u64>, max_keys: usize) -> Result<(), Error> {
    let is_current = archived_ms.is_some() && later.end_ms >= archived_ms;
    let cause = match later.incomplete_from_ms {
        _ if !is_current => {
            "the archive lacks the last writes; check that the archiver runs, and writes this archive".to_owned()
        }
        Some(at_ms) => format!(
            "after {}, the archive has a gap, or over {max_keys} other keys have changed; `history` shows a gap, and longer \
             prefixes select fewer keys",
            Zone::local().exact(at_ms)
        ),
        None => return Ok(()),
    };
    Err(Error::Data(format!("nothing was restored: cannot find all later writes: {cause}; {OR_UNDO}")))
}
